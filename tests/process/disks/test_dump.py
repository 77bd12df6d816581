# run-tests: long, also in asan-test
"""`synod inspect`, `dump` and `check` on the files of real nodes (docs/guide/repair.md and
docs/internals/leveldb.md).

test_damage.py, here and in tests/crash, compares the verdict of a check with what a start does.
"""

import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import urllib.request
from base64 import b64decode, b64encode
from pathlib import Path

import pytest

from commands import fails_with, said
from console import CLUSTER, NETWORK, SYSTEMD, blocks, console, localized
from load import Load
from synod_cluster import (LOCAL, OK, REFUSED, STEADY, SYNOD, TIMED_OUT, USAGE, Cluster, Skip,
                           synod, wait_for)

pytestmark = pytest.mark.needs("jq")

SMALL = {"log_write_buffer_bytes": 65536, "state_write_buffer_bytes": 65536, "reserve": "false"}
LOOKS = (["check"], ["dump", "log"], ["dump", "state"], ["dump", "leveldb", "--keys"])


def dump(node, *words, code=OK):
    result = synod("dump", *words, "--data-dir", node.data_dir)
    assert result.returncode == code, result.stderr
    return [json.loads(line) for line in result.stdout.splitlines()]


def draw(database, *words, code=OK):
    result = synod("dump", "leveldb", "--data-dir", str(database), *words)
    assert result.returncode == code, result
    return (result.stdout + result.stderr).decode()


def of(lines, kind):
    return [line for line in lines if line["type"] == kind]


def post(node, path, body):
    with urllib.request.urlopen(f"http://{node.endpoint}/v3/{path}", json.dumps(body).encode()) as answer:
        return json.loads(answer.readline())


def inspect(node, *sentences):
    result = synod("inspect", node.data_dir)
    text = " ".join(result.stdout.decode().split())
    assert result.returncode == OK and all(re.search(s, text) for s in sentences), (result, sentences)
    return text


def tree(top):
    """ctime shows a change of mode, too."""
    return {p: (p.stat().st_mtime_ns, p.stat().st_ctime_ns, p.is_file() and p.read_bytes())
            for p in [Path(top), *Path(top).rglob("*")]}


def flushed(node):
    last = node.metric("synod_log_last_index")
    wait_for(lambda: node.metric("synod_state_durable_index") >= last, "the flush")


def filled(log):
    """One node that is stopped, with 200 keys. The restart has put half of them into tables."""
    c = Cluster(nodes=1, sections={"storage": {"log": log, "reserve": "false"}})
    for half in range(2):
        c.start()
        for i in range(100):
            post(c[1], "kv/put", {"key": b64encode(b"key%d%02d" % (half, i)).decode(), "value": "AAAA" * 100})
        flushed(c[1])
        c.kill()
    return c


def every_kind(engine, log, other):
    sections = {"storage": {"log": log, "reserve": "false"}, "timing": {"compaction_ms": 100},
                "limits": {"history_keep_ms": 3600000}}
    with Cluster(nodes=1, engine=engine, sections=sections) as c:
        node = c[1]

        def run(*words):
            result = synod(*words, "--endpoints", node.endpoint)
            assert result.returncode == OK, result
        c.start()
        lease = str(2**62 + 1)
        requests = [("lease/grant", {"ID": lease, "TTL": "600"}),
                    ("kv/put", {"key": "AP8=", "value": "/w==", "lease": lease}),
                    ("kv/txn", {"success": [{"request_put": {"key": "Yg==", "value": "Yw=="}}]}),
                    ("kv/deleterange", {"key": "Yg=="})]
        for path, body in requests:
            post(node, path, body)
        post(node, "lease/keepalive", {"ID": lease})
        run("put", "by", "a session")
        kvs = post(node, "kv/range", {"key": "AA==", "range_end": "AA=="})["kvs"]
        run("cluster", "engine", other)
        post(node, "maintenance/alarm", {"action": "ACTIVATE", "memberID": "7", "alarm": "NOSPACE"})
        for words in ("user add root:first", "user grant-role root root", "role add app",
                      "role grant-permission app read by"):
            run(*words.split())
        post(node, "auth/user/changepw", {"name": "root", "password": "second"})
        run("auth", "enable")
        last = node.metric("synod_log_last_index")
        wait_for(lambda: node.metric("synod_state_durable_index") > last, "a tick")
        for words in LOOKS[:3]:
            said(synod(*words, "--data-dir", node.data_dir), LOCAL, "is running")
        c.kill()
        os.chmod(Path(node.data_dir, "key"), 0o640)  # a start would change that
        before = tree(node.data_dir)

        lines = dump(node, "log")
        assert lines[0] == {"type": "identity", "node": 1, "cluster": "test", "engine": engine}
        assert [line.get("engine") for line in of(lines, "configuration")] == [None, other]
        entries = of(lines, "entry")
        assert [e["configuration"]["engine"] for e in entries if e["kind"] == "stop_sign"] == [other]
        assert bool(of(lines, "promise")) == (other == "paxos") and of(lines, "hard_state")
        commands = [command for entry in entries for command in entry["commands"]]
        shown = [command["request"] for command in commands]
        assert all(any(body.items() <= request.items() for request in shown) for _, body in requests), shown
        assert [k["request"]["ids"] for k in commands if k["name"] == "LeaseRenew"] == [[lease]]
        assert of(dump(node, "log", "--from", "3", "--to", "4"), "entry") == entries[2:4]

        rows = dump(node, "state")
        assert {row["type"] for row in rows} >= {"meta", "alarms", "timeline", "record", "client_session",
                                                 "lease_head", "lease", "lease_journal", "auth", "node_session"}
        records = of(rows, "record")
        assert [r["tombstone"] for r in records] == [False, False, True, False]
        assert [records[0]["kv"], records[3]["kv"]] == kvs and of(rows, "lease")[0]["id"] == lease
        assert of(rows, "auth")[0]["permissions"] == [{"name": "app", "perm": {"key": "Ynk="}}]

        [auth] = of(dump(node, "state", "--secrets"), "auth")
        open_log = json.dumps(dump(node, "log", "--secrets"))
        closed = json.dumps([lines, rows, dump(node, "leveldb", "--keys")])
        assert auth["token_key"] in open_log and auth["token_key"] not in closed
        assert auth["users"][0]["password_hash"] not in closed
        assert open_log.count("hashedPassword") == 2 and "hashedPassword" not in closed
        inspect(node, f"stopped. It is node 1 of cluster 'test', which has 1 member and runs {other}",
                "changed 1 time", "with 2 keys",
                r'"\\x00\\xff" is "\\xff", since revision \d+ "by" is "a session"',
                "1 lease and 1 alarm. Clients must log in")
        assert b"is sound" in synod("check", "--data-dir", node.data_dir).stdout
        assert tree(node.data_dir) == before


def test_every_kind_of_line_from_segments():
    every_kind("raft", "segments", "paxos")


def test_every_kind_of_line_from_a_log_on_leveldb():
    every_kind("multipaxos", "leveldb", "raft")


def test_a_read_only_file_system_and_a_closed_pipe():
    with filled("segments") as c:
        top = c[1].data_dir
        for words in LOOKS[1:]:
            reading, writing = os.pipe()
            os.close(reading)
            result = subprocess.run([SYNOD, *words, "--data-dir", top], stdout=writing, stderr=subprocess.PIPE)
            os.close(writing)
            assert (result.returncode, result.stderr) == (LOCAL, b""), result
            said(synod(*words, "--data-dir", top + "/nothing"), LOCAL, "--data-dir")
        inside = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind -o ro "$0" "$0" && exec "$@"', top]
        if not shutil.which("unshare") or subprocess.run([*inside, "true"], capture_output=True).returncode:
            raise Skip("needs unshare and user namespaces")
        for words in LOOKS:
            result = subprocess.run([*inside, SYNOD, *words, "--data-dir", top], capture_output=True)
            assert (result.returncode, result.stdout) == (OK, synod(*words, "--data-dir", top).stdout), result.stderr


def test_a_semicolon_in_a_path_does_not_cut_the_cause(tmp_path):
    database = tmp_path / "old; copy"
    database.mkdir()
    (database / "CURRENT").write_text("nonsense")
    result = synod("dump", "leveldb", "--data-dir", str(database))
    [damage] = of(map(json.loads, result.stdout.splitlines()), "damage")
    assert damage["text"].startswith(str(database))
    assert damage["text"].endswith("/CURRENT is damaged: it does not name a MANIFEST")


def test_a_dump_goes_on_behind_damage():
    def keys(lines):
        kvs = [line["kv"] for line in of(lines, "record")]
        kvs += [k["request"] for e in of(lines, "entry") for k in e["commands"] if k["name"] == "PutRequest"]
        return {b64decode(kv["key"]) for kv in kvs}

    # How many keys may go with one byte: those of an entry, a block, or a batch of the state.
    for log, cases in (("segments", {"log/*.seg": 1, "state/series/*.ldb": 15, "state/series/*.log": 100,
                                     "state/CURRENT": 0}),
                       ("leveldb", {"log/*.ldb": 15, "log/*.log": 1})):
        with filled(log) as c:
            for pattern, most in cases.items():
                part = pattern.split("/")[0]
                path = max(Path(c[1].data_dir).glob(pattern), key=lambda p: p.stat().st_size)
                sound = path.read_bytes()
                data = bytearray(sound)
                data[max(0, data.find(b"key020"), data.find(b"key120"))] ^= 1
                path.write_bytes(data)
                lines = dump(c[1], part, code=REFUSED)
                [damage] = of(lines, "damage")
                assert path.name in damage["text"], damage
                assert min(1, most) <= 200 - len(keys(lines)) <= most, (pattern, keys(lines))
                if path.suffix != ".seg":
                    assert path.name in of(dump(c[1], "leveldb", code=REFUSED), "damage")[0]["text"]
                result = synod("check", "--data-dir", c[1].data_dir)
                assert result.returncode == REFUSED and path.name.encode() in result.stdout, result
                told = synod("inspect", c[1].data_dir)
                assert (told.returncode, told.stdout) == (REFUSED, result.stdout), told
                path.write_bytes(sound)


def test_check_advises_a_node_without_log_and_member_file():
    with Cluster(nodes=1) as c:
        c.start()
        c.put("key", "value")
        c.kill()
        shutil.rmtree(Path(c[1].data_dir, "log"))
        Path(c[1].data_dir, "members").unlink(missing_ok=True)
        for result in synod("check", "--data-dir", c[1].data_dir), synod("inspect", c[1].data_dir):
            assert result.returncode == REFUSED and b"synod member replace NAME" in result.stdout, result


def assert_consistent(lines):
    """The edits add up to the version, and the blocks of each table to its file."""
    for version in of(lines, "version"):
        own = [line for line in lines if line["db"] == version["db"]]
        live = set()
        for edit in of(own, "edit"):
            live -= {(f["level"], f["number"]) for f in edit["deleted_files"]}
            live |= {(f["level"], f["number"]) for f in edit["new_files"]}
        files = {(level["level"], f["number"]): f for level in version["levels"] for f in level["files"]}
        assert live == set(files)
        assert len(files) == len([t for t in own if t["type"] in ("table", "gone") and t["file"].endswith("ldb")])
        for table in of(own, "table"):
            named = files[table["level"], int(table["file"][:-4])]
            inside = [line for line in own if line["file"] == table["file"]]
            assert sum(b["size"] + 5 for b in of(inside, "block")) + 48 == table["size"] == named["file_size"]
            keys = of(inside, "key")
            assert named["smallest"].items() <= keys[0].items() and named["largest"].items() <= keys[-1].items()


def test_leveldb_beside_a_running_node():
    with Cluster(nodes=1, sections={"storage": {"log": "leveldb", **SMALL}}) as c:
        c.start()
        load = Load(c, rate=4000)
        for _ in range(5):
            load.wait(600)
            lines = dump(c[1], "leveldb", "--keys")
            assert_consistent(lines)
            for row in [line for line in of(lines, "key") if line["db"] == "state/series"][:1]:
                assert "put of" in draw(c[1].data_dir + "/state/series", "--lookup", row["key"])
            assert "= Version" in draw(c[1].data_dir + "/log", "--versions")
        load.stop()
        assert [v["db"] for v in of(lines, "version")] == ["log", "state", "state/series"] and of(lines, "table")

        # The pipe holds this dump up, while a defragment replaces the tables of the records.
        flushed(c[1])
        command = [SYNOD, "dump", "leveldb", "--keys", "--data-dir", c[1].data_dir + "/state/series"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as slow:
            first = slow.stdout.readline()
            assert c.cli("defrag").returncode == OK
            lines = [json.loads(line) for line in [first, *slow.stdout]]
        assert slow.returncode == OK and of(lines, "gone")
        assert_consistent(lines)


def test_drawings_of_files_that_are_torn_replaced_or_damaged():
    with filled("segments") as c:
        db, old = Path(c[1].data_dir, "state/series"), Path(c.dir, "old")
        first = ["--lookup", "72%016x%08x" % (2, 0)]
        drawn = [draw(db, "--versions"), draw(db, *first)]
        assert "filter   there is none" in drawn[1] and "put of" in drawn[1]
        [manifest], [log], [table] = (list(db.glob(name)) for name in ("MANIFEST-*", "*.log", "*.ldb"))
        for path in manifest, log:  # 13 bytes of a record of 100, which fits into its block
            path.write_bytes(path.read_bytes() + b"\1\2\3\4" + bytes([100, 0, 1]) + b"x" * 13)
        assert [draw(db, "--versions"), draw(db, *first)] == drawn

        # A lease on the write-ahead file holds the lookup up, until its table is gone.
        shutil.copytree(db, old)
        c.start()
        assert c.cli("defrag").returncode == OK and not table.exists()
        c.kill()
        held = open(old / log.name, "wb")
        fcntl.fcntl(held, fcntl.F_SETSIG, signal.SIGURG)  # SIGIO would end this process.
        fcntl.fcntl(held, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        with subprocess.Popen([SYNOD, "dump", "leveldb", "--data-dir", old, *first], stdout=subprocess.PIPE) as slow:
            with held:
                wait_for(lambda: fcntl.fcntl(held, fcntl.F_GETLEASE) != fcntl.F_WRLCK, "the lookup to open the file")
                shutil.rmtree(old)
                shutil.copytree(db, old)
            assert slow.stdout.read().decode() == draw(db, *first)
        assert slow.returncode == OK

        assert "--versions" in draw(db, "--table", table.stem, code=LOCAL)
        assert "state/series" in draw(c[1].data_dir, "--versions", code=LOCAL)
        for words in ["--lookup", "7"], ["--lookup", "key1"], ["--lookup", "00" * 257], ["--versions", *first]:
            assert "--lookup" in draw(db, *words, code=USAGE)
        [table] = db.glob("*.ldb")
        table.write_bytes(table.read_bytes().replace(b"key000", b"key001"))
        for words in first, ["--table", str(int(table.stem))]:
            assert f"{table.name} is damaged at offset 0" in draw(db, *words, code=REFUSED)


def test_inspect_tells_the_word_and_the_open_slots_of_each_engine():
    """The last node of three takes a put that cannot be chosen."""
    patient = {"storage": {"reserve": "false"}, **STEADY}
    for engine, word, last in (
            ("raft", r"Its term is (\d+)\. In that term it has voted for node {id},", r'accepted term \1 put b=2'),
            ("multipaxos", r"promised ballot (\d+\.{id}) ", r'accepted ballot \1 put b=2'),
            ("paxos", r"reserved the rounds below \d+, and will refuse them", r'applied ballot \S+ put a=1')):
        with Cluster(nodes=3, engine=engine, sections=patient) as c:
            c.start()
            for words in (["user", "add", "root:secret"], ["put", "a", "1"]):
                result = synod(*words, "--endpoints", c[1].endpoint)
                assert result.returncode == OK, result
            node = c[1] if engine == "paxos" else c[c.wait_leader()]
            wait_for(lambda: '"a" is "1"' in inspect(node, "a node that is running", f"runs {engine}"), "the flush")
            c.kill(*(i for i in c.ids if c[i] is not node))
            fails_with(lambda: synod("put", "b", "2", "--endpoints", node.endpoint, "--timeout", "1s"),
                       TIMED_OUT, "outcome is unknown")
            wanted = f"{word}.*{last} The state".replace("{id}", str(node.id))
            wait_for(lambda: re.search(wanted, inspect(node)), "the write")
            c.kill()
            before = tree(node.data_dir)
            told = inspect(node, "is stopped", "on disk: 2 of 3", wanted, "with 1 key", r"auth user add root \d",
                           *(f" {p.name} " for p in Path(node.data_dir).iterdir()))
            assert ("is open" in told) == (engine != "paxos") and tree(node.data_dir) == before, told
            said(synod("inspect", os.path.dirname(node.data_dir)), LOCAL, "directory of one node")


def test_inspect_beside_a_busy_node():
    for log in ("segments", "leveldb"):
        with Cluster(nodes=1, sections={"storage": {"log": log, "reserve": "false"}}) as c:
            c.start()
            load = Load(c, rate=2000)
            for _ in range(5):
                load.wait(200)
                inspect(c[1], "a node that is running", r"The log ends with: \d+ .* put ")
            load.stop()


# Continues the page: a damaged copy, the identity of a log, and the tables of a running node.
AFTER_THE_PAGE = localized(r"""
db3$ cp -a ./synod copy
db3$ printf damage | dd of=copy/log/0000000001.seg bs=1 seek=600 conv=notrunc
db3$ synod check --data-dir copy; echo "exit code $?"
copy is damaged.
cannot open copy/log: 0000000001.seg is damaged: the sector at offset 512 does not match its checksum
Start the node: it heals as soon as the others have a quorum.
If node.heal is ask, it exits instead; run 'synod member replace n3 --endpoints https://10.0.0.1:2379,https://10.0.0.2:2379' and then, with this --data-dir,
the command that it prints, or restore a copy of its data directory made after it last ran;
if no quorum is left, see 'synod repair plan'.
exit code 1
db3$ synod dump log --data-dir ./synod | head -1
{"type":"identity","node":3,"cluster":"shop","engine":"raft"}
you$ synod defrag --endpoints 10.0.0.1:2379
db1$ synod dump leveldb --data-dir ./synod/state/series | jq -c 'select(.type == "block") | {kind, rows}' | head -3
{"kind":"metaindex","rows":0}
{"kind":"index","rows":1}
{"kind":"data","rows":...}
""")


def test_the_commands_of_the_page():
    *while_stopped, start = blocks("docs/guide/repair.md")
    with console() as run:
        for block in CLUSTER, SYSTEMD, "you$ synod hash\n", *while_stopped, AFTER_THE_PAGE, start:
            run(block)
        run(localized("you$ until synod get greeting --endpoints 10.0.0.3:2379; do sleep 1; done\n"))


def test_the_page_on_leveldb():
    """Its sequence numbers, of 17 digits, are random. Then the node goes on without filters."""
    page = re.sub(r"\b\d{17}\b", "...", "".join(blocks("docs/internals/leveldb.md"))).replace("127.0.0.1", NETWORK + "1")
    with console() as run:
        try:
            run(f"you$ export SYNOD_ENDPOINTS={NETWORK}1:2379\n" + page)
            run(f"""you$ synod check --data-dir synod-data/n1
you$ sed -i /filter/d lab.yaml && synod cluster up --config lab.yaml --detach
you$ synod get key72
key72 {0:080}
you$ synod defrag
you$ draw | jq -r 'select(.type == "block") | .kind' | sort -u
data index metaindex
""")
        finally:
            run("you$ synod cluster down; true\n")
