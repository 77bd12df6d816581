# run-tests: starts first
"""One file or directory of a stopped node is damaged (D5, D8). The node serves what was acknowledged,
or heals, or ends with one line that names the file and a remedy.

The cluster depends on that node: the last writes are on it and on node 1, which stays down. And all
nodes were killed, so no peer remembers how far it was.

    CASE=17 pytest tests/process/disks/test_damage.py -k raft      runs one case of one cluster
"""

import collections
import os
import pathlib
import random
import re
import shutil

from load import Load, check, read_all
from synod_cluster import LOCAL, OK, REFUSED, Cluster, synod, wait_for

VICTIM = 3
LOG_LINE = re.compile(r"^\d{4}-\d\d-\d\dT\S+ (ERROR|WARN|INFO|DEBUG) ")
STATE = ["state*" + below for below in ("/CURRENT", "/MANIFEST-*", "/*.log", "/*.ldb", "/owner", "",
                                        "/series/MANIFEST-*", "/series/*.log", "/series/*.ldb", "/series")]
KINDS = ("flipped", "cut", "deleted", "older", "swapped", "peer", "stranger")
outcomes = collections.Counter()


def settings(log, heal="auto"):
    return {"timing": {"election_ms": 200, "gossip_ms": 50, "reconnect_max_ms": 100},
            "node": {"heal": heal}, "limits": {"log_keep_entries": 256},
            "storage": {"log": log, "log_write_buffer_bytes": 65536, "state_write_buffer_bytes": 65536,
                        "reserve": "false"}}


def write(c, count):
    load = Load(c, rate=4000)
    load.wait(count)
    load.stop()
    wait_flushed(c)


def wait_flushed(c):
    c.wait_equal()
    last = c[VICTIM].metric("synod_log_last_index")
    wait_for(lambda: all(c[i].metric("synod_state_durable_index") >= last for i in c.ids), "the flushes")


def fill(c):
    """Up to the last writes; the restart makes tables."""
    c.start()
    write(c, 1500)
    c.restart()
    write(c, 300)
    # The large value makes a value file, and both leave rows in the series' write-ahead file.
    for size in (40000, 100):
        c.put(f"size{size}", "x" * size)
        wait_flushed(c)


def copy_resting(node, to):
    """A copy from the node's present life: a start would begin new files."""
    node.pause()
    wait_for(lambda: all(" T " in stat.read_text() for stat in
                         pathlib.Path(f"/proc/{node.pid}/task").glob("*/stat")), "its threads to stop")
    shutil.copytree(node.data_dir, to)
    node.resume()


def make_images(c, log):
    """Gives the revision and the rows that were acknowledged."""
    with Cluster(engine=c.engine, sections=settings(log)) as other:
        fill(other)
        other.kill()
        shutil.copytree(other[VICTIM].data_dir, os.path.join(c.dir, "stranger"))
    fill(c)
    copy_resting(c[VICTIM], os.path.join(c.dir, "older"))
    c.kill(2)
    for i in range(3):
        c.put(f"last{i}", "only on nodes 1 and 3", node=VICTIM)
    rows = check(c)
    c.kill()
    c.save_data(os.path.join(c.dir, "image"))
    shutil.copytree(c[1].data_dir, os.path.join(c.dir, "peer"))
    return rows


def find(top, pattern):
    """The newest that holds anything; of segments, the `first`, or the one with the `last` write."""
    found = sorted(p for p in pathlib.Path(top).glob(pattern.replace("first", "*").replace("last", "*"))
                   if p.stat().st_size > 0)
    if "last" in pattern:
        found = [p for p in found if b"last2" in p.read_bytes()] or found
    assert found, f"{top} has no {pattern}"
    return found[0 if "first" in pattern else -1]


def damage(c, pattern, kind, rng):
    """Gives the paths that it has changed."""
    top = pathlib.Path(c[VICTIM].data_dir)
    path = find(top, pattern)
    if kind in ("older", "peer", "stranger"):
        source = pathlib.Path(c.dir, kind, path.relative_to(top))
        source = source if source.exists() else find(os.path.join(c.dir, kind), pattern)
    if path.is_dir():
        shutil.rmtree(path)
        if kind in ("older", "peer", "stranger"):
            shutil.copytree(source, path)
        return [path]
    data = bytearray(path.read_bytes())
    if kind == "deleted":
        path.unlink()
    elif kind == "flipped":
        data[rng.randrange(len(data))] ^= 1 << rng.randrange(8)
        path.write_bytes(data)
    elif kind == "cut":
        path.write_bytes(data[:rng.choice((rng.randrange(len(data)), len(data) - 10))])
    elif kind == "swapped":
        others = sorted(p for p in top.rglob("*") if p.is_file() and p != path and p.name[:2] != "LO")
        other = rng.choice([p for p in others if p.suffix == path.suffix] or others)
        path.write_bytes(other.read_bytes())
        other.write_bytes(data)
        return [path, other]
    else:
        path.write_bytes(source.read_bytes())
    return [path]


def answers(c):
    return c.cli("get", "last2", node=VICTIM, flags=["--timeout", "200ms"]).returncode == OK


def names_one(line, node, paths):
    """The file, or its database. tests/crash/test_damage.c has the exact rule."""
    tops = [p.relative_to(node.data_dir).parts[0] for p in paths]
    assert "has no log" in line or any(f"{node.data_dir}/{top}" in line for top in tops), line


def contents(top, pattern):
    return {p.relative_to(d.parent): p.read_bytes() for d in top.glob(pattern) for p in d.rglob("*") if p.is_file()}


def judge(c, rows, paths, heal):
    """`synod check` must have foretold what the start does."""
    checked = synod("check", "--data-dir", c[VICTIM].data_dir)
    report = checked.stdout.decode()
    top = pathlib.Path(c[VICTIM].data_dir)
    states, log = contents(top, "state*"), contents(top, "log")
    outcome = start(c, rows, paths, heal)
    if outcome == "refuse":
        assert contents(top, "state*") == states
        assert contents(top, "log") == log
    elif outcome != "serve" and "Startup may miss" not in report:
        assert contents(top, "damaged-*/state*") == states
    foretold = ("serve" if "is sound.\n" in report else "rebuild the state" if "rebuilds the state" in report
                else "heal" if "it heals" in report else "refuse")
    assert checked.returncode == (OK if foretold == "serve" else REFUSED), checked
    if foretold != "serve":
        names_one(report, c[VICTIM], paths)
    # A start does not read every block of a table; the scrubber does.
    assert (outcome == (foretold if heal == "auto" or foretold == "serve" else "refuse") or
            outcome == "serve" and ".ldb is damaged" in report), (outcome, report)
    return outcome


def start(c, rows, paths, heal):
    node = c[VICTIM]
    c[2].start()
    node.start("--no-init")
    wait_for(lambda: not node.running() or re.search("healing:|has no state", node.log()) or answers(c),
             "the node to serve, heal or end")
    if not node.running():
        [line] = [line for line in node.log().splitlines() if not LOG_LINE.match(line)]
        assert node.wait() == LOCAL and re.search("; run '(synod member replace n3|touch )", line), line
        assert heal == "ask" or "its key is lost" in line, line
        names_one(line, node, paths)
        return "refuse"
    if answers(c):  # with the votes of nodes 2 and 3
        assert read_all(c, VICTIM) == rows, "acknowledged writes are lost"
    c[1].start()
    c.wait_ready()
    assert check(c) == rows
    errors = [line for line in node.log().splitlines() if " ERROR " in line]
    if not errors:
        return "serve"
    names_one(errors[0], node, paths)
    return "heal" if "healing:" in node.log() else "rebuild the state"


def sweep(engine, log, cases):
    with Cluster(engine=engine, sections=settings(log)) as c:
        rows = make_images(c, log)
        for number, (pattern, kind) in enumerate(cases):
            if os.environ.get("CASE", str(number)) != str(number):
                continue
            heal = "ask" if number % 4 == 3 else "auto"
            c.kill()
            c.restore_data(os.path.join(c.dir, "image"))
            for n in c.nodes.values():
                open(n.log_path, "wb").close()
            c.sections = settings(log, heal)
            c.write_config()
            try:
                outcomes[judge(c, rows, damage(c, pattern, kind, random.Random(number)), heal)] += 1
            except AssertionError as e:
                raise AssertionError(f"CASE={number}, {pattern}: {kind}, heal: {heal}: {e}") from e
    print(f"# outcomes so far: {', '.join(f'{n} {what}' for what, n in outcomes.most_common())}")


def in_turn(patterns, first=0):
    return [(pattern, KINDS[(first + i) % len(KINDS)]) for i, pattern in enumerate(patterns)]


def test_raft_segments():
    sweep("raft", "segments", in_turn(["log/last.seg"] * 7 + ["log/first.seg"] * 3 + ["log/SEGMENTS"] * 4) +
          [("log", kind) for kind in ("older", "peer", "stranger")] + [("log/last.seg", "older")])


def test_multipaxos_leveldb():
    sweep("multipaxos", "leveldb",
          in_turn(["log/*.log"] * 7 + ["log/*.ldb", "log/MANIFEST-*", "log/CURRENT"] * 3))


def test_paxos_state_and_small_files():
    sweep("paxos", "segments", in_turn(STATE, 1) + in_turn(STATE[1:], 5) +
          [("key", "flipped"), ("key", "stranger"), ("members", "stranger"), ("members", "cut"),
           ("written", "peer"), ("written", "flipped"), ("state*/series", "stranger"),
           ("state*/*.val", "deleted"), ("state*/*.val", "peer")])


def test_a_foreign_state_that_is_ahead_of_the_log_costs_no_id():
    with Cluster(sections=settings("segments")) as c, Cluster(sections=settings("segments")) as other:
        other.start()
        write(other, 300)
        other.kill()
        c.start()
        c.put("last2", "ours")
        rows = check(c)
        c.kill()
        state = pathlib.Path(c[VICTIM].data_dir, "state")
        shutil.rmtree(state)
        shutil.copytree(find(other[VICTIM].data_dir, "state*"), state)
        assert judge(c, rows, [state], "auto") == "rebuild the state"


def test_a_foreign_card_does_not_say_where_the_node_listens():
    with Cluster(nodes=1) as c, Cluster(nodes=1) as other:
        for cluster in (c, other):
            cluster.start()
            wait_for(pathlib.Path(cluster[1].data_dir, "members").exists, "the card")
            cluster.kill()
        shutil.copy(os.path.join(other[1].data_dir, "members"), c[1].data_dir)
        result = synod("serve", "--data-dir", c[1].data_dir)
        assert result.returncode == LOCAL and b"members" in result.stderr and b"--config" in result.stderr
