#!/usr/bin/env python3
"""Makes the data directories that test_migrate.py reads, with the program of release 0.1.0.

    SYNOD=/path/to/0.1.0/build/synod tests/releases/record_0_1_0_data.py

For each engine, 0.1.0/ENGINE.tar.xz holds a cluster of three nodes that were killed one after another:

    behind/        missed all writes after the last flush of the states
    follower/      has stored every acknowledged write, but does not know that the last one is committed
    leader/        also has a put that no other node has stored, except under Basic Paxos
    old-copy/      behind/, before the others trimmed their logs
    twin/          a node with the id of behind/, from another cluster of the same name
    expected.json  what the cluster answered after its last acknowledged write

0.1.0/single.tar.xz holds two clusters of one node:

    large/         its log has 48 MiB of values that its state lacks, and a put of a session that had expired
                   under limits.sessions_max 16. expected.json is about this one
    unused/        has no entry at all
"""

import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support/python"))
from raw_grpc import message, put_request
from synod_cluster import OK, TIMED_OUT, Cluster, wait_for

NO_FLUSH = {"flush_ms": "1m", "flush_bytes": "64MiB"}


def run(c, node, line, stdin=None):
    result = c.cli(*line.split(), node=node, stdin=stdin, flags=["-w", "json"])
    assert result.returncode == OK, result
    return json.loads(result.stdout)


def put_in_session(node, sequence, key):
    """A put that the cluster applies once, however often a client sends it. Returns the answer, if any."""
    headers = ["content-type: application/grpc", f"synod-session: {2**63 + 7}", f"synod-sequence: {sequence}"]
    command = ["curl", "-s", "--http2-prior-knowledge", "--data-binary", "@-", *(f"-H{h}" for h in headers)]
    url = f"http://{node.endpoint}/etcdserverpb.KV/Put"
    body = message(put_request(key, b"1"))
    return subprocess.run([*command, url], input=body, capture_output=True, check=True).stdout


def flush_and_restart_without_flushes(c):
    c.wait_equal()
    wait_for(lambda: all(s["synod_durable_index"] == s["raftAppliedIndex"] for s in c.status().values()), "flushes")
    c.stop()
    c.sections["storage"] = c.sections.get("storage", {}) | NO_FLUSH
    c.write_config()
    c.start()


def answers(c, node, first_revision):
    status = c.status()[node]
    revision = status["header"]["revision"]
    history = {r: run(c, node, f"get a --from-key --rev {r}")["kvs"] for r in range(first_revision, revision + 1)}
    return {"revision": revision, "state_hash": status["synod_state_hash"], "history": history}


def write_before_the_flush(c):
    for i in range(30):
        c.put(f"k{i % 3}", str(i), node=1 + i % 3)
    assert put_in_session(c[1], 1, b"once")
    run(c, 1, "compact 20")


def write_after_the_flush(c, node):
    assert put_in_session(c[node], 1, b"once")  # the state has this one already
    assert put_in_session(c[node], 2, b"again")
    assert put_in_session(c[node], 2, b"again")
    assert run(c, node, "txn", 'value("k0") = "27"\n\nput k0 new\nput k3 new\n\nput k0 wrong\n\n')["succeeded"]
    assert not run(c, node, "txn", 'value("k3") = "old"\n\nput k3 wrong\n\ndel k1\n\n').get("succeeded")
    run(c, node, "compact 30")
    run(c, node, "del k2 k4")
    run(c, node, "put last acknowledged")


def record_cluster(engine, folder):
    sections = {"limits": {"log_keep_entries": 8}, "timing": {"gossip_ms": 10, "election_ms": 2000}}
    with Cluster(engine=engine, sections=sections) as c:
        c.start()
        c.put("early", "1")
        c.stop()
        c.save_data(Path(c.dir, "early"))
        c.start()
        write_before_the_flush(c)
        flush_and_restart_without_flushes(c)
        leader = 1 if engine == "paxos" else c.wait_leader()
        follower, behind = (i for i in c.ids if i != leader)
        c.kill(behind)
        write_after_the_flush(c, leader)
        (folder / "expected.json").write_text(json.dumps(answers(c, leader, 30)))
        c.kill(follower)
        assert c.cli("put", "never", "1", node=leader, flags=["--timeout", "300ms"]).returncode == TIMED_OUT
        c.kill()
        for name, number in ("leader", leader), ("follower", follower), ("behind", behind):
            shutil.copytree(c[number].data_dir, folder / name)
        shutil.copytree(Path(c.dir, "early", c[behind].name), folder / "old-copy")
    with Cluster(engine=engine) as twin:
        twin.start()
        for i in range(40):
            twin.put("twin", str(i))
        flush_and_restart_without_flushes(twin)
        twin.kill()
        shutil.copytree(twin[behind].data_dir, folder / "twin")


def record_single(folder):
    buffers = {"log_write_buffer_bytes": "1MiB", "state_write_buffer_bytes": "1MiB"}
    with Cluster(nodes=1, sections={"storage": buffers | NO_FLUSH, "limits": {"sessions_max": 16}}) as c:
        c.start()
        assert put_in_session(c[1], 1, b"first")
        for i in range(96):
            c.put(f"k{i}", "x" * 2**19)
        assert not put_in_session(c[1], 2, b"expired")
        assert run(c, 1, "txn", 'value("k1") > "x"\n\nput compared right\n\nput compared wrong\n\n')["succeeded"]
        (folder / "expected.json").write_text(json.dumps(answers(c, 1, 100)))
        c.kill()
        shutil.copytree(c[1].data_dir, folder / "large")
    with Cluster(nodes=1, engine="paxos") as c:
        c.start()
        c.stop()
        shutil.copytree(c[1].data_dir, folder / "unused")


def without_owner(member):
    """Also leaves out LevelDB's diary, which has paths of this machine."""
    member.uid = member.gid = 0
    member.uname = member.gname = ""
    return None if Path(member.name).name in ("LOG", "LOG.old") else member


def main():
    for name in "raft", "multipaxos", "paxos", "single":
        with tempfile.TemporaryDirectory() as folder:
            if name == "single":
                record_single(Path(folder))
            else:
                record_cluster(name, Path(folder))
            with tarfile.open(Path(__file__).parent / "0.1.0" / f"{name}.tar.xz", "w:xz") as archive:
                for path in sorted(Path(folder).iterdir()):
                    archive.add(path, path.name, filter=without_owner)


if __name__ == "__main__":
    main()
