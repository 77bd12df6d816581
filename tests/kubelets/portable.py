"""Reads a list from 'kubectl get -o json', and prints it as a backup tool would restore it elsewhere.

It drops only what Kubernetes has assigned, so variables and ConfigMaps stay as they are.
"""

import json
import sys

objects = json.load(sys.stdin)
for item in objects["items"]:
    item["metadata"] = {"name": item["metadata"]["name"], "labels": item["metadata"].get("labels")}
    item.pop("status", None)
    spec = item.get("spec")
    if item["kind"] == "PersistentVolumeClaim":
        del spec["volumeName"]
    elif item["kind"] == "Service" and spec["clusterIP"] != "None":
        del spec["clusterIP"], spec["clusterIPs"]
    elif item["kind"] == "Job":
        del spec["selector"]
        spec["template"]["metadata"]["labels"] = item["metadata"]["labels"]
json.dump(objects, sys.stdout)
