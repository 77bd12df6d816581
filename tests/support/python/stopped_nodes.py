"""Prepares the data directories of nodes, for tests that damage, back up or repair them."""

import hashlib
import re
from pathlib import Path

from synod_cluster import OK, Cluster, synod, wait_for

SETTINGS = {
    "timing": {"election_ms": 300, "gossip_ms": 50},
    "limits": {"log_keep_entries": 8},
    "storage": {"flush_ms": 20, "reserve": "false"},
}
LONG_S = 600  # One call converts the whole state, which takes hundreds of syncs.
KEYS = {f"k{i:02}": f"<{i}>" * (1000 if i % 8 == 0 else 1) for i in range(24)}


def do(c, *words):
    done = synod(*words, "--endpoints", c[1].endpoint, "--timeout", f"{LONG_S}s", timeout=LONG_S + 5)
    assert done.returncode == OK, done
    return done.stdout


def start_in_format_4(c):
    """A restored cluster has the format that its backup names."""
    backup = Path(c.dir, "backup")
    with Cluster(nodes=1) as empty:
        empty.start()
        do(empty, "snapshot", "save", backup)
    body = re.sub(rb"cluster format: \d", b"cluster format: 4", backup.read_bytes()[:-32])
    backup.write_bytes(body + hashlib.sha256(body).digest())
    done = synod("snapshot", "restore", backup, "--node", "1", "--config", c.config_path, "--data-dir", c[1].data_dir)
    assert done.returncode == OK, done
    c.start()


def fill(c, keys):
    """Leaves all nodes killed, with these keys in the write-ahead files of their states, and trimmed logs."""
    c.start()
    before = c[1].metric("etcd_server_proposals_applied_total")
    for key, value in keys.items():
        c.put(key, value)
    c.wait_equal()
    wait_for(lambda: c.cli("hash").returncode == OK, "the flush")
    wait_for(lambda: all(c[i].metric("synod_log_first_index") > before + 4 for i in c.ids), "the trim")
    c.kill()


def reset(c):
    c.kill()
    c.restore_data(Path(c.dir, "saved"))
    for path in Path(c.dir, "backup"), *(Path(c[i].log_path) for i in c.ids):
        path.unlink(missing_ok=True)
    return c


def has_keys(c, late=True):
    assert c.cli("get", "k", "--prefix", "--print-value-only", node=1).stdout.decode().split() == [*KEYS.values()]
    assert c.get("late23", node=1) == ("v" if late else None)
