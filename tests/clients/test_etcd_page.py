"""docs/guide/etcd.md: its table has every call of etcd, and the commands that move data work."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from client_programs import BUILT, HERE
from console import NETWORK, PLAIN_CLUSTER, SYSTEMD, blocks, console, localized
from control_plane import programs
from real_etcd import etcd_program
from synod_cluster import ROOT, Skip

for name in "etcd", "etcdctl", "etcdutl":
    etcd_program(name)
os.environ["PATH"] = f"{BUILT}:{os.environ['PATH']}"
SAVE, RESTORE, VERIFY, LIST_KEYS, RESTORE_IN_PLACE, COMPARE, BACK = blocks("docs/guide/etcd.md")[4:]
# Where each call of etcd's API is tested.
CALLS_BY_TEST = {
    "clients/go/differ": "KV.Range KV.RangeStream KV.Put KV.DeleteRange KV.Txn KV.Compact Lease.LeaseGrant "
                         "Lease.LeaseRevoke Lease.LeaseTimeToLive Lease.LeaseLeases Auth",
    "clients/go/api/watch_test.go": "Watch.Watch",
    "clients/go/api/lock_test.go": "Lock.Lock Lock.Unlock Election.Campaign Election.Proclaim Election.Leader "
                                   "Election.Observe Election.Resign",
    "clients/test_etcdctl_commands.py": "Lease.LeaseKeepAlive Maintenance.Status Maintenance.MoveLeader",
    "process/members/test_members.py": "Cluster.MemberList Cluster.MemberAdd Cluster.MemberRemove Cluster.MemberUpdate "
                               "Cluster.MemberPromote",
    "process/disks/test_maintenance.py": "Maintenance.Hash Maintenance.HashKV Maintenance.Defragment "
                                   "Maintenance.Snapshot Maintenance.Downgrade",
    "process/disks/test_space.py": "Maintenance.Alarm",
}


def test_the_table_has_every_call():
    modules = subprocess.check_output(["go", "list", "-m", "-f", "{{.Dir}}", "go.etcd.io/etcd/api/v3",
                                       "go.etcd.io/etcd/server/v3"], cwd=f"{HERE}/go", text=True)
    protos = "".join(path.read_text() for folder in modules.splitlines()
                     for path in Path(folder).rglob("*.proto"))
    calls = {"Auth" if service == "Auth" else f"{service}.{method}"
             for service, body in re.findall(r"^service (\w+) {(.*?)^}", protos, re.M | re.S)
             for method in re.findall(r"^\s*rpc (\w+)", body, re.M)}
    rows = re.findall(r"^\| `(\w+)` \|(.*)\|$", Path(ROOT, "docs/guide/etcd.md").read_text(), re.M)
    listed = {"Auth" if service == "Auth" else f"{service}.{word}"
              for service, text in rows for word in re.findall(r"\w+", text)}
    assert "Election.Observe" in calls and not calls - listed, f"not in the table: {calls - listed}"
    untested = calls - set(" ".join(CALLS_BY_TEST.values()).split())
    assert not untested, f"no test is named for {untested}"
    assert all(Path(ROOT, "tests", path).exists() for path in CALLS_BY_TEST)


# An API server uses the cluster, and a node is killed under a watch.
KUBERNETES = localized(r"""
you$ openssl genrsa -out accounts.key && echo secret,admin,1,system:masters >tokens
you$ kube-apiserver --etcd-servers http://10.0.0.1:2379,http://10.0.0.2:2379,http://10.0.0.3:2379 --bind-address 10.0.0.8 --endpoint-reconciler-type none --cert-dir certs --token-auth-file tokens --service-account-issuer https://example.org --service-account-key-file accounts.key --service-account-signing-key-file accounts.key &
you$ api() { curl -fsSN --cacert certs/apiserver.crt --oauth2-bearer secret "https://10.0.0.8:6443/api/v1/namespaces/default$@"; }
you$ until api; do sleep 1; done
you$ api '/configmaps?watch=1' >events &
you$ api /configmaps --json '{"metadata": {"name": "before"}}'
db1$ kill -9 $!
you$ until api /configmaps/after; do api /configmaps --json '{"metadata": {"name": "after"}}'; done
you$ api /configmaps | jq -r '.items[].metadata.name'
after
before
you$ until grep -q after events; do sleep 1; done; jq -r '.type + " " + .object.metadata.name' events
ADDED before
ADDED after
""")


def test_kubernetes_outlives_a_node(monkeypatch):
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{programs()}")
    for tool in "openssl", "curl", "jq":
        if not shutil.which(tool):
            raise Skip(f"{tool} is not in PATH")
    with console() as run:
        run(PLAIN_CLUSTER)
        run(KUBERNETES)


OLD = f"{NETWORK}9"
OLD_FLAGS = (f"--name e9 --listen-peer-urls http://{OLD}:2380 --listen-client-urls https://{OLD}:2379 "
             f"--advertise-client-urls https://{OLD}:2379 --cert-file ../certs/node-etcd.crt "
             "--key-file ../certs/node-etcd.key --trusted-ca-file ../certs/ca.crt --client-cert-auth")
START_ETCD = f"""\
you$ cp ../production.yaml ../synod.yaml && ln -s ../certs certs && ln -s certs ../synod && ln -s certs ../etcd
db9$ synod cert --config ../synod.yaml --dir ../certs
db9$ synod cert --node etcd --hosts {OLD},{NETWORK}7 --dir ../certs
db9$ etcd {OLD_FLAGS} &
db9$ export ETCDCTL_CACERT=../certs/ca.crt ETCDCTL_CERT=../certs/user-root.crt ETCDCTL_KEY=../certs/user-root.key
db9$ e() {{ etcdctl --endpoints https://{OLD}:2379 "$@"; }}
db9$ until e put plain 1; do sleep 1; done
db9$ e put leased 2 --lease $(e lease grant 600 | cut -d' ' -f2)
db9$ e user add root:secret && e user grant-role root root && e auth enable
"""


def move_in_place(run, after_the_snapshot):
    for block in START_ETCD, SAVE, after_the_snapshot, LIST_KEYS, "db9$ kill $!; wait\n", RESTORE_IN_PLACE:
        run(block)
    run(f"db9$ synod etcd {OLD_FLAGS} --data-dir synod &\n")


def test_synod_takes_the_place_of_etcd():
    with console() as run:
        move_in_place(run, "db9$ true\n")
        run(COMPARE)
        run("you$ etcdctl --endpoints $OLD --user root:secret get '' --prefix\nleased 2 plain 1\n")


def test_the_move_in_place_shows_a_write_after_the_snapshot():
    with console() as run:
        move_in_place(run, "you$ etcdctl --endpoints $OLD put late 3\n")
        run(COMPARE.replace("echo same\nsame\n", "echo same || echo differs\n1,2d0\n< late\n< 3\ndiffers\n"))


def test_keys_leases_and_users_move_to_synod_and_back():
    with console() as run:
        # test_packages.py runs these steps with the real synod-setup.
        setup = "each$ ln -s ../synod.yaml .; synod-setup() { systemctl start synod; }\n"
        for block in START_ETCD, SYSTEMD, setup, SAVE, RESTORE, VERIFY:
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
