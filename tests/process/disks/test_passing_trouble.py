"""A trouble hits the files of a lone node, or of all nodes alike, and destroys no byte (docs/guide/disks.md).
When it has passed, the nodes serve again without an operator, with their old ids and states, and with every key."""

import contextlib
import itertools
import re
import shutil
import subprocess
import threading
import time
from pathlib import Path

import pytest

from commands import log_stores
from fault_table import cells, held, strike, write
from file_errors import FileErrors
from repairing import files
from slow_machine import rerun_if_slow, within
from synod_cluster import LOCAL, OK, PATIENCE, USAGE, Cluster, synod, wait_for
from troubled_cluster import DISK_ERROR, UNIT_ENVIRONMENT, Troubled

SECONDS = 4  # A trouble outlasts the retries of a single read.
READS_AGAIN, HAS_LASTED = "will read them again", "if the error stays"


@contextlib.contextmanager
def repeating(*jobs):
    """Calls each job again and again with a counter, in a thread of its own."""
    done = threading.Event()

    def run(job):
        for count in itertools.takewhile(lambda _: not done.wait(0.3), itertools.count()):
            job(count)

    threads = [threading.Thread(target=run, args=(job,)) for job in jobs]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


def clients(c):
    def read(count):
        i = c.ids[count % len(c.ids)]
        c.cli("get", "a", "--prefix", node=i, flags=["--timeout=1s"])
        c.cli("log", "--from", "1", node=i, flags=["--timeout=1s"])

    def change(count):
        i = c.ids[count % len(c.ids)]
        c.try_put(i, f"b-during{count}", "v" * (5000 if count % 2 else 5))
        c.swap(i, "a-7")

    return read, change


def failing(name, kinds, pattern="*"):
    @contextlib.contextmanager
    def trouble(c):
        for errors in c.errors.values():
            errors.hang(kinds, pattern) if name is None else errors.fail(name, kinds, pattern)
        yield lambda: any(errors.met() for errors in c.errors.values())
        for errors in c.errors.values():
            errors.end()

    return trouble


def commands(begin, end):
    """The commands run beside the data directories, once for each node $n."""

    def run(c, line):
        for node in c.nodes.values():
            subprocess.run(["sh", "-ec", f"n={node.name}; {line}"], cwd=c.dir, check=True)

    @contextlib.contextmanager
    def trouble(c):
        run(c, begin)
        yield lambda: True
        run(c, end)

    return trouble


TROUBLES = {
    "read_log": failing("EIO", "r", "/log/*"),
    "read_state": failing("EIO", "r", "/state*"),
    "read_tables": failing("EIO", "r", "/state*.ldb"),
    "read_values": failing("EIO", "r", "/state*.val"),
    "read_manifest": failing("EIO", "r", "/state/MANIFEST-*"),
    "read_key": failing("EIO", "r", "/key"),
    "read_all": failing("EIO", "r"),
    "all_eio": failing("EIO", "rwsocl"),
    "write_eio": failing("EIO", "w"),
    "sync_eio": failing("EIO", "s"),
    "enospc": failing("ENOSPC", "w"),
    "erofs": failing("EROFS", "wc"),
    "eacces": failing("EACCES", "ocl", "/*"),
    "emfile": failing("EMFILE", "o"),
    "enomem": failing("ENOMEM", "ro"),
    "estale": failing("ESTALE", "rwsocl"),
    "frozen": failing(None, "wsc"),
    "dir_away": commands("mv $n $n.away", "rm -rf $n; mv $n.away $n"),
    "log_away": commands("mv $n/log $n.away; mkdir $n/log", "rmdir $n/log; mv $n.away $n/log"),
    "volume_late": commands("mv $n $n.away; mkdir $n", "mv $n $n.empty; mv $n.away $n"),
    "same_current": commands("cp -p $n/state/CURRENT copy; mv copy $n/state/CURRENT", ":"),
}


def table(text):
    return [tuple(cell.split()) for cell in re.split("[,\n]", text.strip())]


# start: the nodes start during the trouble. serve: they have clients. scrub: only the scrubber reads.
IN_CI = table("read_log segments start 3, read_values segments serve 1, sync_eio leveldb serve 1")
IN_CI += table("read_tables segments start 3, same_current segments serve 1")
# The manual names these: they may need one restart by hand.
EXCEPTIONS = table("log_away segments start 3, volume_late segments start 3, dir_away leveldb serve 1")
CELLS = EXCEPTIONS + table("""
dir_away segments serve 3, read_log segments start 1, read_log leveldb start 3, read_log segments serve 3
read_log leveldb serve 1, read_state segments start 1, read_state segments start 3, read_state segments serve 1
read_state leveldb serve 3, read_values segments serve 3, read_values segments start 3, read_manifest leveldb start 3
read_key segments start 3, read_all leveldb start 1, read_all segments scrub 3, all_eio segments start 3
all_eio leveldb serve 3, write_eio segments serve 3, write_eio leveldb start 1, sync_eio segments serve 1
sync_eio segments serve 3, enospc leveldb serve 3, enospc segments start 1, erofs segments start 3
erofs leveldb serve 1, eacces segments start 1, eacces leveldb serve 3, emfile leveldb start 3
emfile segments serve 1, enomem segments start 3, enomem leveldb serve 1, estale leveldb start 1
estale segments serve 3, same_current leveldb serve 3, frozen segments serve 3, frozen leveldb start 1
""")


@pytest.mark.parametrize(("trouble", "store", "when", "nodes"), cells(CELLS, IN_CI))
def test_trouble(trouble, store, when, nodes):
    scrubs = {"scrub_bytes_per_second": "8MiB", "scrub_pause_ms": 1000} if when == "scrub" else {}
    with Troubled(int(nodes), store, **scrubs) as c:
        c.prepare()
        if when != "start":
            c.launch()
            c.wait_ready()
        with contextlib.ExitStack() as supervisor:
            with TROUBLES[trouble](c) as met:
                if when == "start":
                    c.launch()
                supervisor.enter_context(repeating(lambda _: c.supervise()))
                with repeating(*(clients(c) if when == "serve" else ())):
                    wait_for(met, "a node to meet the trouble")
                    time.sleep(SECONDS)
            if (trouble, store, when, nodes) in EXCEPTIONS:
                supervisor.close()
                c.kill()
                c.launch()
            c.assert_whole()
        if when != "start" and trouble.startswith(("read", "same")):
            assert not c.exits


@pytest.fixture(scope="module", params=log_stores())
def three(request):
    """The second and the third node keep running."""
    with Troubled(3, request.param) as c:
        c.prepare()
        c.launch(2, 3)
        c.wait_ready(2, 3)
        yield c


def test_only_the_medium_leads_to_healing(three):
    """Each kind of call fails on each file in turn. The node then serves, or exits to be restarted."""
    c = three
    names = {re.sub(r"[0-9a-f]{6,}", "*", str(p.relative_to(c[1].data_dir))) for p in c[1].files("**/*")}
    for name, kind in itertools.product(sorted(names | {"removed", "tls"}), "rol"):
        Path(c[1].log_path).write_text("")
        c.errors[1].fail("ENOMEM", kind, f"/{name}")
        c[1].start("--no-init", env=c.errors[1].environment | UNIT_ENVIRONMENT)
        wait_for(lambda: not c[1].running() or "serving clients" in c[1].log(), "the start", step=0.005)
        assert c[1].process.poll() in (None, DISK_ERROR), (name, kind, c[1].log())
        assert not re.search("damaged|missing|member replace", c[1].log()), (name, kind, c[1].log())
        c[1].kill()
    c.errors[1].end()
    c.launch(1)
    c.assert_whole()
    c.stop(1)


@pytest.mark.parametrize("starts", [12, pytest.param(200, marks=pytest.mark.long)])
def test_restarts_on_a_bad_disk_pile_up_nothing(three, starts):
    c = three
    Path(c[1].log_path).write_text("")
    members = c.cli("member", "list", "-w", "json", node=2).stdout.partition(b"members")[2]
    troubles = [("ENOSPC", "w", "*"), ("EIO", "rwsocl", "*"), ("EIO", "s", "/state/*"), ("EIO", "s", "/log/*")]
    for trouble in [*troubles, ("ENOSPC", "w", "/state/series/*"), ("EIO", "s", "*/MANIFEST-*")]:
        c.errors[1].fail(*trouble)
        counts = []
        for _ in range(starts):
            c.launch(1)
            assert c[1].wait() == DISK_ERROR, trouble
            counts.append(len(c[1].files("**/*")))
        assert counts[-1] <= max(counts[:6]), (trouble, counts)
    assert c.cli("member", "list", "-w", "json", node=2).stdout.partition(b"members")[2] == members
    assert "serving clients" not in c[1].log()  # It has never spoken to the others.
    c.errors[1].end()
    c.launch(1)
    c.assert_whole()
    c.stop(1)


@pytest.mark.long
@pytest.mark.parametrize(("pattern", "peers"), [("/log/*", [2]), ("/state*", [])])
def test_a_node_changes_no_file_until_it_has_seen_its_peers(pattern, peers):
    with Troubled(3) as c:
        c.prepare()
        before = files(c[1])
        c.errors[1].fail("EIO", "r", pattern)
        c.launch(1, *peers)
        wait_for(lambda: c[1].log().count(HAS_LASTED) >= 2, "the node to go on waiting", 3 * PATIENCE)
        assert files(c[1]) == before
        assert c[1].stop() == OK


@pytest.mark.long
def test_a_peer_that_cannot_read_its_state_is_no_reason_to_heal():
    with Troubled(3) as c:
        c.prepare()
        c.launch(2, 3)
        c.wait_ready(2, 3)
        with TROUBLES["read_values"](c):
            c.swap(2, "a-7")
            c[2].says("cannot read a file")
            c[3].says("cannot read a file")
            c.launch(1)
            wait_for(lambda: c[1].log().count(HAS_LASTED) >= 2, "the node to go on waiting", 3 * PATIENCE)
        c.assert_whole()


@pytest.mark.long
@pytest.mark.parametrize("when", ["start", "serve"])
def test_one_node_of_three_sits_out_a_short_trouble(when):
    def attempt(_):
        with Troubled(3) as c:
            c.prepare()
            c.launch()
            c.wait_ready()
            with within(10):
                c.errors[1].fail("EIO", "r", "/state*.val")
                if when == "start":
                    c.kill(1)
                    c.launch(1)
                c.swap(2, "a-7")
                c[1].says(READS_AGAIN if when == "start" else "cannot read a file")
                c.errors[1].end()
                c.assert_whole()

    rerun_if_slow("a short trouble", attempt)


@pytest.mark.long
@pytest.mark.parametrize("heal", ["auto", "ask"])
def test_a_running_node_heals_if_its_error_lasts(heal):
    with Troubled(3) as c:
        c.sections["node"] = {"heal": heal}
        c.write_config()
        c.prepare()
        c.launch()
        c.wait_ready()
        c.errors[1].fail("EIO", "r", "/state/" + c[1].files("state/*.val")[0].name)
        c.swap(2, "a-7")
        if heal == "ask":
            assert c[1].wait(3 * PATIENCE) == LOCAL
            Path(c[1].data_dir, "rebuild").touch()
            c.launch(1)
        wait_for(lambda: c[1].files("damaged-*") and c.serves(), "the node to heal", 3 * PATIENCE, 0.5)
        assert held(c[1]).items() >= c.keys.items()
        [marker] = c[1].files("damaged-*/expendable")
        wait_for(marker.read_bytes, "the node to name itself as the owner of the old state")


@pytest.mark.long
@pytest.mark.parametrize("pattern", ["/log/*.seg", "/state*.val"])
def test_a_node_whose_new_files_fail_too_heals_only_once(pattern):
    with Troubled(3, scrub_bytes_per_second="8MiB", scrub_pause_ms=1000) as c:
        c.prepare()
        c.errors[1].fail("EIO", "r", pattern)
        c.launch()
        wait_for(lambda: c[1].files("damaged-*"), "the node to heal", 3 * PATIENCE)
        time.sleep(30)  # A second healing would begin after about 15 seconds.
        c.errors[1].end()
        wait_for(c.serves, "all nodes to serve", 3 * PATIENCE, 0.5)
        assert len(c[1].files("damaged-*")) == 1


@pytest.mark.long
def test_a_node_that_holds_back_does_not_keep_a_blocked_one_from_healing():
    with Troubled(3) as c:
        c.prepare()
        Path(c[1].data_dir, "damaged-recently").mkdir()
        c.launch()
        c.wait_ready()
        write(c, {"other": "<other>" * 1000})
        [old] = (p for p in c[1].files("state/*.val") if b"<a-7>" in p.read_bytes())
        c.errors[1].fail("EIO", "r", f"/state/{old.name}")
        c.cli("get", "a-7", "--timeout=1s", node=1)
        c[1].says("cannot read a file")
        strike(c[2], "flip <other> state/*.val")
        c.swap(3, "other")
        wait_for(lambda: c[2].files("damaged-*"), "the blocked node to heal", 4 * PATIENCE)


@pytest.mark.long
def test_a_whole_log_rebuilds_an_unreadable_state_without_peers():
    with Troubled(1) as c:
        c.start()
        write(c, {"a": "v" * 5000})
        c.stop()
        c.errors[1].fail("EIO", "r", "/state/" + c[1].files("state/*.val")[0].name)
        c.launch()
        c.wait_ready(timeout=3 * PATIENCE)
        assert c[1].files("damaged-*")
        assert held(c[1]) == {"a": "v" * 5000}


@pytest.mark.long
def test_a_node_that_only_reads_outlasts_a_volume_that_is_away():
    with Troubled(1) as c:
        c.prepare()
        c.launch()
        c.wait_ready()
        write(c, {"k": "v"})
        with failing("EIO", "rs")(c):
            assert c.cli("get", "a-7", "--timeout=1s").returncode != OK
            wait_for(lambda: c[1].metric("synod_scrub_rounds_total") >= 2, "two rounds of the scrubber")
        c.assert_whole()


def small_files(node):
    """A file that is written again gets a new inode and a new time."""
    stats = (Path(node.data_dir, name).stat() for name in ("key", "members"))
    return [(stat.st_ino, stat.st_mtime_ns) for stat in stats]


def await_rounds(node, count):
    goal = node.metric("synod_scrub_rounds_total") + count
    wait_for(lambda: node.metric("synod_scrub_rounds_total") >= goal, "rounds of the scrubber")


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.long)])
def test_a_read_error_in_doubt_causes_no_write(nodes):
    def attempt(_):
        with Troubled(nodes, scrub_bytes_per_second="8MiB", scrub_pause_ms=500) as c:
            c.prepare()
            c.launch()
            c.wait_ready()
            await_rounds(c[1], 1)
            before = small_files(c[1])
            with within(10):
                c.errors[1].fail("EIO", "r")
                c[1].says("cannot read a file")
                await_rounds(c[1], 2)
                c.errors[1].end()
                c.assert_whole()
                assert small_files(c[1]) == before

    rerun_if_slow("a short trouble", attempt)


@pytest.mark.parametrize("name", ["key", pytest.param("members", marks=pytest.mark.long)])
def test_a_small_file_is_written_again_if_only_it_cannot_be_read(name):
    with Troubled(1, scrub_bytes_per_second="8MiB", scrub_pause_ms=100) as c:
        c.prepare()
        c.launch()
        c.wait_ready()
        before = small_files(c[1])
        c.errors[1].fail("EIO", "r", f"/{name}")
        wait_for(lambda: small_files(c[1]) != before, "the file to be written again")


@pytest.mark.long
def test_small_files_that_are_lost_during_a_doubt_do_not_keep_a_node_from_healing():
    with Troubled(3) as c:
        c.prepare()
        c.launch()
        c.wait_ready()
        c.errors[1].fail("EIO", "r", "/state/" + c[1].files("state/*.val")[0].name)
        c.swap(2, "a-7")
        c[1].says("cannot read a file")
        strike(c[1], "rm key members")
        wait_for(lambda: c[1].files("damaged-*") and c.serves(), "the node to heal", 3 * PATIENCE, 0.5)
        assert "requesting a new id" not in c[1].log()


@pytest.mark.long
def test_healing_from_wrong_bytes_writes_no_small_file():
    """Another directory may have taken the place of the node's own."""
    with Troubled(3) as c:
        c.prepare()
        c.launch()
        c.wait_ready()
        assert c.get("a-7", node=1)
        strike(c[1], "flip <a-7> state/*.val")
        strike(c[1], "n=$PWD; mv $n $n.away; mkdir $n")
        c.cli("get", "a-7", "--timeout=1s", node=1)
        c[1].says("has no data, but its cluster does")
        assert "requesting a new id" not in c[1].log()


@pytest.mark.long
def test_a_node_reopens_a_file_whose_descriptor_stays_bad():
    with Troubled(1) as c:
        c.prepare()
        c.launch()
        c.wait_ready()
        assert c.get("a-7")
        strike(c[1], "for f in state/*.val; do ln $f same; mv $f dead; mv same $f; done")
        c.errors[1].fail("EIO", "r", "/dead")
        c.swap(1, "a-7")
        c[1].says("opens it again")
        c.assert_whole()


def test_a_lack_of_descriptors_blocks_a_node_only_while_it_lasts():
    with Troubled(1) as c:
        c.prepare()
        c.launch()
        c.wait_ready()
        c.errors[1].fail("EMFILE", "o", "/state*.val")
        c.swap(1, "a-7")
        wait_for(lambda: "cannot read its state" in c[1].http("/readyz")[1], "the probe to fail")
        why = c.cli("why").stdout.decode()
        assert "cannot read its state" in why
        assert "damage" not in why + c[1].log()
        assert c[1].metric("synod_disk_unreadable") == 1
        assert "ulimit -n" in c[1].log()
        c.errors[1].end()
        c.assert_whole()
        assert c.get("k") == "b"


@pytest.mark.parametrize("lost", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_node_reopens_a_state_whose_compaction_could_not_read(lost):
    """If a write-ahead file is lost meanwhile, some rows are only in memory, and the state has to stay open."""
    with Troubled(1, state_write_buffer_bytes=65536) as c:
        c.prepare()
        c.launch()
        c.wait_ready()
        c.errors[1].fail("EIO", "r", "/state*.ldb")  # LevelDB reads each table that it has written.
        count = itertools.count()
        wait_for(
            lambda: not c.try_put(1, f"b-late{next(count)}", "v" * 1900) and "blocks this node" in c[1].log(),
            "the flush to fail",
            step=0,
            progress=lambda: min(len(c.keys), 1000),
        )
        if lost:
            strike(c[1], "find state -name '*.log' -delete")
        c.errors[1].end()
        if lost:
            c[1].says("has found damage")
            time.sleep(SECONDS)
            assert "opens it again" not in c[1].log()
            assert held(c[1]).items() >= c.keys.items()
        else:
            c.assert_whole()
            assert "opens it again" in c[1].log()


def test_only_a_disk_error_gets_the_code_that_the_unit_asks_for():
    with Troubled(1) as c:
        c.prepare()

        def code(*flags, **environment):
            Path(c[1].log_path).write_text("")
            c[1].start(*flags, env=c.errors[1].environment | environment)
            return c[1].wait()

        for trouble in ("ENOSPC", "w"), ("EIO", "s"), ("EMFILE", "o"), ("EIO", "l", "/log/*"):
            c.errors[1].fail(*trouble)
            assert code() == LOCAL
            assert code(**UNIT_ENVIRONMENT) == DISK_ERROR
        assert c[1].log().index("start the node again") < c[1].log().index("repair plan")
        c.errors[1].end()
        for text in "2", "126", "yes":
            assert code(SYNOD_DISK_EXIT_CODE=text) == USAGE
        assert code("--trace", f"{c.dir}/no/trace", **UNIT_ENVIRONMENT) == LOCAL
        assert code("--listen-client", f"unix://{c.config_path}", **UNIT_ENVIRONMENT) == LOCAL
        assert synod("serve", "--init", "--data-dir", f"{c.config_path}/x", env=UNIT_ENVIRONMENT).returncode == LOCAL
        strike(c[1], "flip <a-39> log/*")
        assert code(**UNIT_ENVIRONMENT) == LOCAL


@pytest.mark.long
def test_a_refused_copy_stays_down_although_it_cannot_read():
    with Troubled(3) as c, Cluster(nodes=1) as other:
        c.prepare()
        copy = other[1]
        shutil.copytree(c[1].data_dir, copy.data_dir)
        c.start()
        errors = FileErrors(copy)
        errors.fail("EIO", "r", "/log/*")
        flags = "--listen-client", copy.endpoint, "--listen-peer", f"{copy.host}:{copy.peer_port}"
        copy.start(*flags, config=c.config_path, env=errors.environment | UNIT_ENVIRONMENT)
        assert copy.wait(3 * PATIENCE) == LOCAL
        assert "running elsewhere" in copy.log()


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.long)])
def test_a_table_that_is_away_at_its_first_read_has_not_lost_its_rows(nodes):
    with Troubled(nodes) as c:
        c.prepare()
        c.launch()
        c.wait_ready()
        with TROUBLES["dir_away"](c):
            assert c.cli("get", "a-20", node=1, flags=["--timeout=1s"]).returncode != OK
            c.swap(1, "a-20")
            c[1].says("its directory was moved")
            wait_for(lambda: not c[1].ready(), "the probe to fail")
            assert c.running() == c.ids
        c.assert_whole()
