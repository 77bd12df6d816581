"""What the tables of faults share: their cells, a store whose log is trimmed, and ways to read and to harm it."""

import base64
import http.client
import json
import subprocess

import pytest

from synod_cluster import PATIENCE, wait_for


def cells(table, in_ci):
    """Returns the parameters of a table's test. CI runs the cells `in_ci`, and a release runs all."""
    return [pytest.param(*cell, marks=() if cell in in_ci else pytest.mark.long) for cell in sorted({*table, *in_ci})]


def b64(text):
    return base64.b64encode(text.encode()).decode()


def post(node, route, **body):
    """Yields each message of the answer."""
    connection = http.client.HTTPConnection(node.endpoint, timeout=PATIENCE)
    try:
        connection.request("POST", f"/v3/{route}", json.dumps(body))
        yield from map(json.loads, connection.getresponse())
    finally:
        connection.close()


def write(c, keys):
    """Returns the last revision, once all states have it on disk."""
    for key, value in keys.items():
        header = next(post(c[1], "kv/put", key=b64(key), value=b64(value)))["header"]
    index = c[1].metric("etcd_server_proposals_applied_total")
    wait_for(lambda: all(c[i].metric("synod_state_durable_index") >= index for i in c.ids), "the flush")
    return int(header["revision"])


def fill(c, large=True, log_buffered=False):
    """The old keys are then only in tables and value files, and the new ones in write buffers.

    The first trim after a start moves the log's buffer into a table, unless `log_buffered` puts that trim off.
    """
    old = {f"a-{i}": f"<a-{i}>" * (1000 if large and i == 7 else 1) for i in range(40)}
    new = {f"b-{i}": "new" for i in range(3)}
    c.start()
    write(c, old)
    wait_for(lambda: all(c[i].metric("synod_log_first_index") > 12 for i in c.ids), "the trim")
    c.stop()
    if log_buffered:
        c.sections["limits"]["log_keep_entries"] = 1000
        c.write_config()
    c.start()
    return old | new, write(c, new)


def held(node):
    answer = next(post(node, "kv/range", key=b64("a"), range_end=b64("c"), serializable=True))
    kvs = answer.get("kvs", [])
    return {base64.b64decode(kv["key"]).decode(): base64.b64decode(kv.get("value", "")).decode() for kv in kvs}


def strike(node, command):
    if not command.startswith("flip"):
        # A running node may create or delete a file meanwhile, which fails the command.
        wait_for(lambda: subprocess.call(command, shell=True, cwd=node.data_dir) == 0, "the accident")
        return
    _, text, pattern = command.split()
    path = next(p for p in sorted(node.files(pattern)) if text.encode() in p.read_bytes())
    with open(path, "r+b") as f:
        f.seek(f.read().rindex(text.encode()))
        f.write(b"=")
