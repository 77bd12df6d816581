"""docs/guide/etcd.md: its table has every call of etcd, and its commands work, as do those of docs/guide/moving-from-etcd.md."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from libraries import BUILT, HERE, etcd_program, outside_ci
from console import NETWORK, blocks, console
from control_plane import programs
from synod_cluster import ROOT, Skip

for name in "etcd", "etcdctl", "etcdutl":
    etcd_program(name)
os.environ["PATH"] = f"{BUILT}:{os.environ['PATH']}"
KUBERNETES, = blocks("docs/guide/etcd.md")
SAVE, RESTORE, VERIFY, DIGEST, RESTORE_IN_PLACE, COMPARE, BACK = blocks("docs/guide/moving-from-etcd.md")


def test_the_table_has_every_call():
    modules = subprocess.check_output(["go", "list", "-m", "-f", "{{.Dir}}", "go.etcd.io/etcd/api/v3",
                                       "go.etcd.io/etcd/server/v3"], cwd=f"{HERE}/go", text=True)
    protos = "".join(path.read_text() for folder in modules.splitlines()
                     for path in Path(folder).rglob("*.proto"))
    calls = {"Auth" if service == "Auth" else f"{service}.{method}"
             for service, body in re.findall(r"^service (\w+) {(.*?)^}", protos, re.M | re.S)
             for method in re.findall(r"^\s*rpc (\w+)", body, re.M)}
    rows = re.findall(r"^\|(.*?)\|.*\|.*`.*\|$", Path(ROOT, "docs/guide/etcd.md").read_text(), re.M)
    missing = calls - set(re.findall(r"`(.*?)`", "".join(rows)))
    assert "Election.Observe" in calls and not missing, f"no row with a test: {missing}"


@outside_ci
def test_kubernetes_outlives_a_node(monkeypatch):
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{programs()}")
    for tool in "openssl", "curl", "jq":
        if not shutil.which(tool):
            raise Skip(f"{tool} is not in PATH")
    with console() as run:
        run(blocks("docs/guide/operations.md")[0])
        run(KUBERNETES)


OLD = f"{NETWORK}9"
OLD_FLAGS = (f"--name e9 --listen-peer-urls http://{OLD}:2380 --listen-client-urls https://{OLD}:2379 "
             f"--advertise-client-urls https://{OLD}:2379 --cert-file ../certs/node-etcd.crt "
             "--key-file ../certs/node-etcd.key --trusted-ca-file ../certs/ca.crt --client-cert-auth")
START_ETCD = f"""\
db9$ synod cert --config ../synod.yaml --dir ../certs
db9$ synod cert --node etcd --hosts {OLD},{NETWORK}7 --dir ../certs
db9$ etcd {OLD_FLAGS} &
db9$ export ETCDCTL_CACERT=../certs/ca.crt ETCDCTL_CERT=../certs/user-root.crt ETCDCTL_KEY=../certs/user-root.key
db9$ e() {{ etcdctl --endpoints https://{OLD}:2379 "$@"; }}
db9$ until e put plain 1; do sleep 1; done
db9$ e put leased 2 --lease $(e lease grant 600 | cut -d' ' -f2)
db9$ e user add root:secret && e user grant-role root root && e auth enable
"""


def test_synod_takes_the_place_of_etcd():
    with console() as run:
        for block in START_ETCD, SAVE, DIGEST, RESTORE_IN_PLACE:
            run(block)
        run(f"db9$ kill $!; wait; synod etcd {OLD_FLAGS} --data-dir synod &\n")
        run(COMPARE)
        run("you$ etcdctl --endpoints $OLD --user root:secret get '' --prefix\nleased 2 plain 1\n")


def test_keys_leases_and_users_move_to_synod_and_back():
    with console() as run:
        for block in START_ETCD, SAVE, RESTORE, VERIFY:
            run(block)
        run("you$ synod put later 3 --endpoints $NEW\n")
        run(BACK)
        run(VERIFY)
        run("""\
you$ etcdctl --endpoints $NEW --user root:secret get '' --prefix
later 3 leased 2 plain 1
you$ etcdctl --endpoints $NEW lease list
found 1 leases ...
""")
