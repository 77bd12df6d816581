"""docs/etcd.md: its table has every call of etcd, and its commands work."""

import json
import os
import re
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from libraries import BUILT, HERE, etcd_program, start_etcd
from console import NETWORK, blocks, console
from synod_cluster import PATIENCE, ROOT, Cluster, Skip, wait_for

for name in "etcd", "etcdctl", "etcdutl":
    etcd_program(name)
os.environ["PATH"] = f"{BUILT}:{os.environ['PATH']}"
KUBERNETES, TO_SYNOD, TO_ETCD, COPY, CUT_OVER = blocks("docs/etcd.md")


def test_the_table_has_every_call():
    modules = subprocess.check_output(["go", "list", "-m", "-f", "{{.Dir}}", "go.etcd.io/etcd/api/v3",
                                       "go.etcd.io/etcd/server/v3"], cwd=f"{HERE}/go", text=True)
    protos = "".join(path.read_text() for folder in modules.splitlines()
                     for path in Path(folder).rglob("*.proto"))
    calls = {"Auth" if service == "Auth" else f"{service}.{method}"
             for service, body in re.findall(r"^service (\w+) {(.*?)^}", protos, re.M | re.S)
             for method in re.findall(r"^\s*rpc (\w+)", body, re.M)}
    rows = re.findall(r"^\|(.*?)\|.*\|.*`.*\|$", Path(ROOT, "docs/etcd.md").read_text(), re.M)
    missing = calls - set(re.findall(r"`(.*?)`", "".join(rows)))
    assert "Election.Observe" in calls and not missing, f"no row with a test: {missing}"


def test_kubernetes_outlives_a_node():
    for tool in "kube-apiserver", "openssl", "curl", "jq":
        if not shutil.which(tool):
            raise Skip(f"{tool} is not in PATH")
    with console() as run:
        run(blocks("docs/operations.md")[0])
        run(KUBERNETES)


def etcdctl(machine, *words):
    return subprocess.run(["etcdctl", "--endpoints", f"{NETWORK}{machine}:2379",
                           f"--dial-timeout={PATIENCE}s", f"--command-timeout={PATIENCE}s", *words],
                          capture_output=True, text=True)


def move(run, start, old, new):
    """A client writes until the cut-over. Gives the keys that it leaves."""
    stop, written = threading.Event(), []

    def write():
        while not stop.is_set():
            key = f"from{old}/{len(written)}"
            assert etcdctl(old, "put", key, key).returncode == 0
            written.append(key)

    def more_writes():
        count = len(written) + 5
        wait_for(lambda: len(written) > count or writer.done(), "more writes")

    lease = etcdctl(old, "lease", "grant", "600").stdout.split()[1]
    etcdctl(old, "put", "leased", "v", "--lease", lease)
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            run(start)
            more_writes()
            run(COPY)
            wait_for(lambda: etcdctl(new, "get", "leased").stdout, "the first pass")
            more_writes()
        finally:
            stop.set()
        writer.result()
    run(CUT_OVER)
    last = json.loads(etcdctl(old, "get", "k", "-w", "json").stdout)["header"]["revision"]
    copies = json.loads(etcdctl(new, "get", "", "--prefix", "-w", "json").stdout)["kvs"]
    assert min(kv["create_revision"] for kv in copies) > last
    assert "compacted" in etcdctl(new, "watch", "k", f"--rev={last + 1}").stderr
    return written


def test_keys_move_to_synod_and_back():
    with Cluster(nodes=1) as etcd, console() as run:
        etcd[1].host, etcd[1].client_port = f"{NETWORK}9", 2379
        start_etcd(etcd)
        written = move(run, TO_SYNOD, 9, 1) + move(run, TO_ETCD, 1, 7)
        found = etcdctl(7, "get", "", "--prefix", "--keys-only").stdout.split()
        assert found == sorted([*written, "moved-to"]), found
