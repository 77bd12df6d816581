# run-tests: runs alone
"""A lone kube-apiserver loses no write on a slow disk, although its own health check runs beside the writes."""

import base64
import json
import sys
from types import SimpleNamespace

import steady_writer
from control_plane import ControlPlane
from machines import machines
from shim import Shim

RATE, SECONDS, SYNC_MS = 15, 60, 20


def test_steady_writes_beside_the_health_check_all_succeed():
    with machines(1) as (m,):
        k = ControlPlane(m)
        k.init()
        shim = Shim(SimpleNamespace(name="etcd", data_dir=k.data_dir, cluster=SimpleNamespace(dir=m.root)))
        m.start("etcd", "env", *map("=".join, shim.environment().items()), k.link, *k.flags("etcd"))
        k.wait_for_probes("etcd")
        k.start("kube-apiserver")
        user = json.loads(k.kubectl("config", "view", "--raw", "--output=json"))["users"][0]["user"]
        (k.etc / "pki/writer.pem").write_bytes(b"".join(map(base64.b64decode, user.values())))

        shim.delay_syncs(SYNC_MS)
        url = f"https://{m.address}:6443"
        outcomes = json.loads(m.run(sys.executable, steady_writer.__file__, url, k.etc / "pki", RATE, SECONDS))
        assert outcomes == {"Created": RATE * SECONDS}, json.dumps(outcomes, indent=1)

        lines = m.run("curl", "--noproxy", "*", "http://127.0.0.1:2381/metrics").splitlines()
        syncs = dict(line.split("_seconds_")[1].split() for line in lines if line.startswith("etcd_disk_wal_fsync_"))
        assert int(syncs["count"]) - int(syncs['bucket{le="0.016"}']) >= SECONDS, "the disk was not slow"
