"""etcd3 of npm, on grpc-js: node/client.js."""

import shutil

from libraries import on_each_engine
from client_programs import HERE, need, output_folder, prepare

need("nodejs and npm", "node", "npm")
out = shutil.copytree(f"{HERE}/node", output_folder("node"), dirs_exist_ok=True)
prepare(out, "npm", "ci", "--ignore-scripts", "--prefer-offline", "--no-audit")
test_client = on_each_engine("node", f"{out}/client.js")
