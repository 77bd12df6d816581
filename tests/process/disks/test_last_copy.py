"""One accident hits a lone node, or all nodes alike (docs/guide/disks.md). The logs are trimmed, so
the states are the last copy of the data. Each cell of the table has to keep two rules:

- The nodes notice, and no command that only looks stops one of them or hides a key.
- The steps that the messages name lead to a store with every key that still exists.
"""

import re
import subprocess
from pathlib import Path

import pytest

from commands import log_stores
from fault_table import b64, cells, fill, held, post, strike
from load import BENCH
from synod_cluster import OK, ROOT, SYNOD, Cluster, synod, wait_for

# Every key has to come back: from the files, from the node while it still runs, or not at all.
DISK, MEMORY, GONE = "disk", "memory", "gone"

# An accident is a command in the data directory. Then come the outcomes for a running and a stopped node.
ACCIDENTS = {
    "dir_deleted": ('rm -r "$PWD"', MEMORY, GONE),
    "log_deleted": ("rm -r log", DISK, DISK),
    "marker_deleted": ("rm -f log/CURRENT log/SEGMENTS", DISK, DISK),
    "entries_deleted": ("rm -f log/*.ldb log/*.seg", DISK, DISK),
    "entries_emptied": ("truncate -c -s 0 log/*.ldb log/*.seg", DISK, DISK),
    "entry_flipped": ("flip <a-38> log/*", DISK, DISK),
    "state_deleted": ("rm -r state", MEMORY, GONE),
    "tables_emptied": ("truncate -s 0 state/series/*.ldb", GONE, GONE),
    "values_deleted": ("rm state/*.val", GONE, GONE),
    "wal_deleted": ("find . -name '*.log' -delete", DISK, DISK),
    "wal_emptied": ("find . -name '*.log' -exec truncate -s 0 {} +", DISK, DISK),
    "wal_echoed": ("for f in $(find . -name '*.log'); do echo >$f; done", DISK, DISK),
    "wal_gzipped": ("find . -name '*.log' -exec gzip {} +", DISK, DISK),
}
STORES = log_stores()
IN_CI = {
    ("wal_deleted", "leveldb", "kill", 3),
    ("wal_echoed", "leveldb", "kill", 1),
    ("wal_emptied", "segments", "stopped", 1),
    ("dir_deleted", "segments", "kill", 3),
    ("entry_flipped", "segments", "term", 1),
    ("tables_emptied", "leveldb", "term", 1),
}
# With "term" and "kill", the nodes run during the accident, and later get that signal.
CELLS = [
    *((a, store, when, 1) for a in ACCIDENTS for store in STORES for when in ("term", "kill", "stopped")),
    *((a, "segments", when, nodes) for a in ACCIDENTS for when, nodes in (("term", 3), ("stopped", 5))),
]

COMMANDS = ["status", "why", "log", "log --from 1", "hash", "get a --prefix", "export", "snapshot save -"]
ROUTES = re.findall(r'\{"(live/\w+)"', Path(ROOT, "kv/api/http/api_gateway.c").read_text())
NOTICED = "saved its rows|has found damage|log was deleted"


def cluster(nodes, store):
    limits = {"log_keep_entries": 16, "values_cache_bytes": 0}
    storage = {"log": store, "scrub_bytes_per_second": 0}
    return Cluster(nodes=nodes, sections={"timing": {"gossip_ms": 50}, "limits": limits, "storage": storage})


def watch(node, key, **more):
    """Returns the first response with events, or the one that ends the watch."""
    answers = post(node, "watch", create_request={"key": b64(key), "start_revision": 2, **more})
    return next(a["result"] for a in answers if {"events", "canceled"} & a["result"].keys())


def compare(node, key, **more):
    return next(post(node, "kv/txn", compare=[{"key": b64(key), "target": "VALUE", "value": ""}], **more))


def last_page_of_log(node):
    page = {"next": 1}
    while "next" in page:
        page = next(post(node, "live/log", to=1000, **{"from": page["next"]}))
    return page


def look(c):
    before = held(c[1])
    for command in COMMANDS:
        synod(*command.split(), "--endpoints", c[1].endpoint, "--timeout", "1s")
    archive = "archive", "run", f"{c.dir}/archive", "--endpoints", c[1].endpoint
    subprocess.run(["timeout", "-k1", "1", SYNOD, *archive], capture_output=True, check=False)
    for route in ROUTES:
        next(post(c[1], route, to=1000))
    watch(c[1], "a", range_end=b64("c"))
    assert c.running() == c.ids
    assert held(c[1]) == before


def starts(c, *ids):
    """Starts these nodes, and returns whether they serve. Otherwise they are killed."""
    for i in ids:
        Path(c[i].log_path).write_text("")
        c[i].start("--no-init")

    def refuses(node):
        return not node.running() or re.search("none can heal|has no state|has no data, and waits", node.log())

    wait_for(lambda: all(refuses(c[i]) for i in ids) or c[1].ready(), "the nodes to serve or to refuse")
    if all(refuses(c[i]) for i in ids):
        c.kill()
    return c[1].running()


def assert_whole(c, keys, revision):
    c.wait_ready(1)
    assert held(c[1]) == keys
    assert int(next(post(c[1], "kv/put", key=b64("z")))["header"]["revision"]) > revision


def assert_restores(backup, keys, revision):
    with Cluster(nodes=1) as new:
        flags = "-c", new.config_path, "--node", 1, "--data-dir", new[1].data_dir
        assert synod("snapshot", "restore", backup, *flags).returncode == OK
        new.start()
        assert_whole(new, keys, revision)


def recovers(c, keys, revision):
    """Follows the messages of stopped nodes. Whatever then serves must have all keys."""
    if starts(c, *c.ids):
        assert_whole(c, keys, revision)
        return True
    said = c[1].log()
    if "repair plan" in said:
        plan = synod("repair", "plan", "--data-dir", *(c[i].data_dir for i in c.ids))
        said += plan.stderr.decode()
        if plan.returncode == OK:
            assert synod(*plan.stdout.decode().splitlines()[-1].split()[1:], "--yes").returncode == OK
            assert starts(c, 1)
            assert_whole(c, keys, revision)
            return True
    if "snapshot save FILE --data-dir DIR --accept-loss" in said:
        folder = min(c[1].files("damaged-*")) if "damaged-DATE" in said and c[1].files("damaged-*") else c[1].data_dir
        if synod("snapshot", "save", f"{c.dir}/stopped.snap", "--data-dir", folder, "--accept-loss").returncode == OK:
            assert_restores(f"{c.dir}/stopped.snap", keys, revision)
            return True
    assert re.search("restore a backup|snapshot restore|has no data", said), said
    return False


@pytest.mark.parametrize(("accident", "store", "when", "nodes"), cells(CELLS, IN_CI))
def test_accident(accident, store, when, nodes):
    command, if_running, if_stopped = ACCIDENTS[accident]
    outcome = if_stopped if when == "stopped" else if_running
    with cluster(nodes, store) as c:
        large = outcome != MEMORY  # A node does not keep its value files open.
        keys, revision = fill(c, large, log_buffered=accident.startswith("wal") and when != "stopped")
        if when == "stopped":
            c.stop()
        for node in c.nodes.values():
            strike(node, command)
        if when != "stopped":
            for node in c.nodes.values():
                if accident == "entry_flipped":  # Only a read or a scrub finds it.
                    assert "damaged" in last_page_of_log(node)["message"]
                wait_for(lambda node=node: re.search(NOTICED, node.log()), "the node to notice")
            databases = 3 if store == "leveldb" else 2
            if accident.startswith("wal"):
                wait_for(lambda: all(c[i].log().count("saved its rows") >= databases for i in c.ids), "all rescues")
            else:
                assert re.search(b"damaged|deleted", c.cli("why").stdout)
            look(c)
        if outcome == MEMORY:
            assert held(c[1]) == keys
            if nodes == 1:  # Others need a quorum for a backup.
                assert synod("snapshot", "save", f"{c.dir}/live.snap", "--endpoints", c[1].endpoint).returncode == OK
                assert_restores(f"{c.dir}/live.snap", keys, revision)
        if when == "kill":
            c.kill()
        c.stop()
        assert recovers(c, keys, revision) or outcome != DISK


def test_a_damaged_value_fails_only_what_needs_it():
    with cluster(1, STORES[0]) as c:
        fill(c)
        strike(c[1], "flip <a-7> state/*.val")
        assert "damaged" in watch(c[1], "a-7")["cancel_reason"]
        assert watch(c[1], "a-8")["events"]
        assert "damaged" in compare(c[1], "a-7")["message"]
        assert "header" in compare(c[1], "a-8")
        c.put("k", "v")
        assert c[1].ready()

        # A write cannot do without the value.
        c.cli("txn", "--timeout=1s", stdin='value("a-7") = "x"\n\nput k a\n\nput k b\n\n')
        wait_for(lambda: "damage in its state blocks" in c[1].http("/readyz")[1], "the probe to fail")
        why = c.cli("why").stdout.decode()
        assert "--consistency s" in why
        assert "hangs" not in why
        assert c.get("k", serializable=True) == "v"
        assert c.get("a-8", serializable=True) == "<a-8>"


def test_a_large_put_after_the_loss_of_the_state_leaves_the_keys_readable():
    with cluster(1, STORES[0]) as c:
        keys, _ = fill(c, large=False)
        strike(c[1], ACCIDENTS["state_deleted"][0])
        c.put("k", "v" * 5000)
        wait_for(lambda: not c[1].running() or "damage in its state blocks" in c[1].log(), "the flush to fail")
        assert c[1].running()
        assert held(c[1]) == keys


def test_a_stop_saves_the_last_write_and_the_buffer_of_a_lost_file():
    with Cluster(nodes=1, sections={"storage": {"log": "leveldb", "flush_ms": "60s"}}) as c:
        c.start()
        c.put("a", "1")
        strike(c[1], ACCIDENTS["wal_deleted"][0])
        c.stop()
        assert synod("snapshot", "save", f"{c.dir}/backup", "--data-dir", c[1].data_dir).returncode == OK
        assert_restores(f"{c.dir}/backup", {"a": "1"}, 2)
        assert starts(c, 1)


@pytest.mark.long
@pytest.mark.parametrize("store", STORES)
def test_healthy_nodes_raise_no_alarm(store):
    storage = {"log": store, "scrub_pause_ms": 1000, "state_write_buffer_bytes": 65536, "log_write_buffer_bytes": 65536}
    with Cluster(sections={"storage": storage, "limits": {"log_keep_entries": 16}}) as c:
        c.start()
        for size in [1500, 5000] * 4:
            c.kill(3)
            load = BENCH, "put", "--endpoints", c[1].endpoint, "--total", "3000", "--rate", "1000", "--timeout", "30"
            with subprocess.Popen([*load, "--value-size", str(size)], stdout=subprocess.DEVNULL) as bench:
                while bench.poll() is None:
                    for command in "compact now", "defrag", "snapshot save -":
                        synod(*command.split(), "--endpoints", c[1].endpoint)
            assert bench.returncode == OK
            c.start(3)
        assert "installed the snapshot" in c[3].log()
        assert "defragmented" in c[1].log()
        assert not any(re.search(NOTICED, c[i].log()) for i in c.ids)
