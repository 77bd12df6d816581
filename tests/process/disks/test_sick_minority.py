"""One sick node is never worse for clients than a dead one (docs/guide/guarantees.md).

In each cell of the table, node 1 of three falls sick. Clients know all three endpoints, with the sick one first.
A running watch gets every event once, a held lock stays held, and each command gives the right data at its first run.
"""

import base64
import contextlib
import functools
import json
import random
import re
import resource
import shutil
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from fault_table import b64, cells, post, strike, write
from file_errors import FileErrors
from host_faults import HostFaults
from slow_machine import rerun_if_slow, unless_stalled
from small_disk import Disk
from synod_cluster import CALL_TIMEOUT, OK, PATIENCE, SYNOD, Cluster, synod, wait_for

MIB = 1 << 20
LOCK_TTL = 20  # seconds


def crowd(cell, free_mib):
    cell.disk.fill(free_mib * MIB)
    wait_for(lambda: "is filling up" in cell.sick.log() or not cell.sick.running(), "the node to measure its disk")


def cut(cell, links):
    Path(cell.dir, "cluster.faults").write_text(f"1 0 0 {links} :a cut\n")
    for node in cell.nodes.values():
        assert "a cut" in str(next(post(node, "live/look")))  # That call makes the node read the file.
    wait_for(lambda: b"nothing is wrong" not in cell.cli("why").stdout, "the cut to show")


def flip_log(cell):
    # A write replaces the log's last block from memory, which would undo a flip there.
    cell.put("later", "x" * 8192 + "<later>")
    wait_for(lambda: any(b"<later>" in path.read_bytes() for path in cell.sick.files("log/*.seg")), "the entry")
    strike(cell.sick, "flip <last> log/*.seg")
    cell.sick.says("damage")


def flip_log_that_a_peer_needs(cell):
    cell.stop(3)
    cell.put("missed", "<missed>")
    for i in range(4):
        cell.put(f"later/{i}", "x" * (MIB // 2))
    cell.stop(1)
    cell.start(1)
    cell.lead(1)
    strike(cell.sick, "flip <missed> log/*.seg")
    cell.start(3)
    cell.sick.says("damage")


def rebuild(cell):
    cell.stop(1)
    strike(cell.sick, "touch rebuild")
    cell.sick.start()


def fill_memory(cell):
    puts = ([{"request_put": {"key": b64(f"many/{i}/{k}".ljust(4200))}} for k in range(100)] for i in range(200))
    assert any("space exceeded" in str(next(post(cell[2], "kv/txn", success=batch))) for batch in puts)


def leak_watchers(cell):
    streams = [post(cell.sick, "watch", create_request={"key": b64("leak")}) for _ in range(60)]
    answers = [next(cell.stack.enter_context(contextlib.closing(stream))) for stream in streams]
    assert "too many requests" in str(answers[-1])


def expire(cell):
    cell.stop(1)
    cell.cert("--node", "n1", "--hosts", cell.sick.host, "--days", 0)
    cell.sick.start()
    cell.sick.says("clients will refuse")


# Each sickness has what happens to the node, and what the cell has to prepare for that.
SICKNESSES = {
    "dead": (lambda c: c.sick.kill(), ""),
    "frozen": (lambda c: c.sick.pause(), ""),
    "disk-low": (lambda c: crowd(c, 30), "disk"),
    "disk-full": (lambda c: crowd(c, 0), "disk"),
    "log-disk-low": (lambda c: crowd(c, 5), "disk log-apart"),
    "read-only": (lambda c: c.errors.fail("EROFS", "wsc"), "errors"),
    "read-errors": (lambda c: c.errors.fail("EIO", "r"), "errors"),
    "hung-reads": (lambda c: c.errors.hang("r"), "errors"),
    "hung-disk": (lambda c: c.errors.hang("ws"), "errors"),
    "slow-disk": (lambda c: c.errors.delay(250, "ws"), "errors"),
    "flipped-value": (lambda c: [strike(c.sick, f"flip <{key}> state/*.val") for key in LARGE], "damage"),
    "flipped-table": (lambda c: strike(c.sick, "flip <SMALL> state/**/*.ldb"), "tables damage"),
    "flipped-log": (flip_log, ""),
    "flipped-needed-log": (flip_log_that_a_peer_needs, ""),
    "state-deleted": (lambda c: strike(c.sick, "rm -r state"), "damage"),
    "log-renamed": (lambda c: strike(c.sick, "mv log/* .."), ""),
    "rebuilding": (rebuild, ""),
    "no-descriptors": (lambda c: resource.prlimit(c.sick.pid, resource.RLIMIT_NOFILE, (8, 8)), ""),
    "small-memory": (fill_memory, ""),
    "watchers-full": (leak_watchers, ""),
    "cut-off": (lambda c: cut(c, "1>2 2>1 1>3 3>1"), ""),
    "one-link-cut": (lambda c: cut(c, "1>2 2>1"), ""),
    "one-way": (lambda c: cut(c, "1>2 1>3"), ""),
    "small-mtu": (lambda c: c.host.begin("small-mtu"), "host"),
    "wrong-clock": (lambda c: c.host.begin("wrong-clock"), "host tls"),
    "expired-cert": (expire, "tls"),
}
SETTINGS = {  # These are for the sick node alone.
    "flipped-log": ("storage", {"scrub_bytes_per_second": "8MiB", "scrub_pause_ms": "1s"}),
    "flipped-needed-log": ("limits", {"log_keep_entries": 2000, "log_keep_bytes": "64MiB"}),
    "rebuilding": ("limits", {"snapshot_bytes_per_second": "64KiB"}),
    "small-memory": ("limits", {"memory_bytes": "64MiB"}),
    "watchers-full": ("limits", {"watchers_max": 50}),
}
EXCEPTIONS = {  # The manual names these refusals. All else has to work.
    "small-memory": "database space exceeded",
    "watchers-full": "too many requests",
}
LARGE = "data/large", "old/large", "swap", "w/large"
CLIENTS = "put", "get", "cold", "list", "export", "snapshot", "replay", "swap", "watch", "new_lock", "sound_nodes"
AS_LEADER = "dead frozen disk-low hung-disk slow-disk log-renamed no-descriptors cut-off one-way hung-reads"
# The role "paxos" is a node of Basic Paxos. A node heals soon after it meets damage, so the last word says which
# client meets it first.
CELLS = [
    *((sickness, "follower", "all") for sickness in SICKNESSES if sickness != "flipped-needed-log"),
    *((sickness, "leader", "all") for sickness in [*AS_LEADER.split(), "flipped-needed-log"]),
    *((sickness, "paxos", "all") for sickness in ("dead", "disk-low", "hung-disk", "cut-off")),
    *(("flipped-value", "follower", first) for first in ("cold", "list", "snapshot", "watch")),
    ("flipped-value", "leader", "swap"),
    ("flipped-value", "paxos", "replay"),
    ("flipped-table", "follower", "export"),
    ("flipped-table", "leader", "snapshot"),
    ("read-errors", "follower", "cold"),
    ("read-errors", "leader", "watch"),
    ("hung-reads", "follower", "snapshot"),
    ("hung-reads", "follower", "watch"),
]
IN_CI = [
    ("flipped-value", "follower", "watch"),
    ("flipped-value", "follower", "snapshot"),
    ("disk-low", "leader", "all"),
]


class Command:
    """A client that runs until its cell ends."""

    def __init__(self, cell, line, *more, at=None):
        self.line, self.excuse = line, EXCEPTIONS.get(cell.sickness)
        flags = "--endpoints", at or ",".join(cell.endpoints), "--timeout", CALL_TIMEOUT, *cell.tls
        with tempfile.NamedTemporaryFile(dir=cell.dir, delete=False) as out:
            self.path = Path(out.name)
            command = [SYNOD, *line.split(), *flags, *more]
            self.process = subprocess.Popen(command, cwd=cell.dir, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        cell.stack.enter_context(self.process)
        cell.stack.callback(self.process.kill)

    def text(self):
        return self.path.read_text(errors="replace")

    def expect(self, code, texts):
        text = self.text()
        right = self.process.poll() == code and all(wanted in text for wanted in texts)
        excused = self.excuse is not None and self.excuse in text
        assert right or excused, f"synod {self.line}: exit code {self.process.poll()}: {text[-400:]}"

    def gives(self, *texts):
        self.process.wait(3 * PATIENCE)
        self.expect(OK, texts)

    def shows(self, text):
        wait_for(lambda: self.process.poll() is not None or text in self.text(), f"synod {self.line}", 2 * PATIENCE)
        self.expect(None, [text])


class Cell(Cluster):
    def __init__(self, sickness, role):
        self.timing = {}  # The node has to give up a call before its client does, as it does by default.
        limits = {"values_cache_bytes": 0, "log_keep_bytes": MIB, "call_bytes_max": 2 * MIB}
        storage = {"state_cache_bytes": "64KiB", "state_write_buffer_bytes": MIB, "scrub_bytes_per_second": 0}
        super().__init__(engine="paxos" if role == "paxos" else "raft", sections={"limits": limits, "storage": storage})
        self.sickness, self.sick, self.needs = sickness, self[1], SICKNESSES[sickness][1].split()
        self.stack, self.tls = contextlib.ExitStack(), []

    def close(self):
        self.kill()
        self.stack.close()
        super().close()

    def cli(self, *args, flags=(), **more):
        return super().cli(*args, flags=[*flags, *self.tls], **more)

    def cert(self, *flags):
        assert synod("cert", "--dir", f"{self.dir}/certs", *flags).returncode == OK

    def lead(self, number):
        words = "member", "lead", f"n{number}", "--endpoints", self[2].endpoint, *self.tls
        wait_for(lambda: self.engine == "paxos" or synod(*words).returncode == OK, "the leader")

    def prepare(self):
        flags, environment = ["--local-cluster", self.dir], {}
        if "disk" in self.needs:
            own = Path(self.sick.data_dir)
            self.disk = self.stack.enter_context(Disk(self, 1, "160m"))
            if "log-apart" in self.needs:
                own.mkdir()
                Path(self.sick.data_dir).mkdir()
                (own / "log").symlink_to(self.sick.data_dir)
                self.sick.data_dir = str(own)
                flags.append("--init")
        if "errors" in self.needs:
            self.errors = FileErrors(self.sick)
            environment = self.errors.environment
        if "host" in self.needs:
            self.host = HostFaults(self.sick)
            environment = self.host.environment
        if "tls" in self.needs:
            self.cert("--config", self.config_path)
            flags += ["--tls-dir", "certs"]
            for flag, name in ("--cacert", "ca.crt"), ("--cert", "user-root.crt"), ("--key", "user-root.key"):
                self.tls += [flag, f"{self.dir}/certs/{name}"]
        for node in self[2], self[3]:
            node.start = functools.partial(node.start, *flags, config=self.config_path)
        section, settings = SETTINGS.get(self.sickness, ("limits", {}))
        self.sections[section] |= settings
        self.config_path = f"{self.dir}/sick.yaml"
        self.write_config()
        self.sick.start = functools.partial(self.sick.start, *flags, env=environment)

    def fill(self):
        """Returns the values, once the sick node has them on disk. Those with marks lie in the middle of the store."""
        rng = random.Random(1)

        def noise(size):
            return base64.b64encode(rng.randbytes(size * 3 // 4)).decode()

        values = {f"data/a{i}": noise(MIB // 2) for i in range(3)}
        # A block of random text is not compressed, so LevelDB does not cache it.
        filler = range(12 if "tables" in self.needs else 0)
        values |= {key: f"<{key}>{noise(5000)}" for key in LARGE} | {f"data/r{i}": noise(1900) for i in filler}
        values |= {"data/small": "<SMALL>" + noise(1900)} | {f"data/t{i}": noise(1900) for i in filler}
        values |= {f"data/z{i}": noise(MIB // 2) for i in range(3)} | {"last": "<last>", "w/0": "<begun>"}
        for key, value in values.items():
            self.put(key, value, node=1)

        def status():
            return json.loads(self.cli("status", node=1, flags=["-w", "json"]).stdout)[0]["Status"]

        index = status()["raftAppliedIndex"]
        wait_for(lambda: status().get("synod_durable_index", 0) >= index, "the flush")
        if "tables" in self.needs:
            self.stop(1)
            self.start(1)
        return values


class Clients:
    """The watch and the lock that begin before the sickness, and a method for each of CLIENTS."""

    def __init__(self, cell, values):
        self.cell, self.values = cell, values
        self.run = functools.partial(Command, cell)
        self.data = [value for key, value in values.items() if key.startswith("data/")]
        self.watcher = self.run(f"watch w/ --prefix --prev-kv --rev {len(values) + 1}")
        self.holder = self.run(f"lock held --ttl {LOCK_TTL}")
        self.watcher.shows("<begun>")
        self.holder.shows("held/")

    def put(self):
        self.run("put new 1").gives("OK")

    def get(self):
        self.run("get last").gives("<last>")

    def cold(self):
        for key in "data/large", "data/small":
            self.run(f"get {key}").gives(self.values[key])

    def list(self):
        self.run("get data/ --prefix").gives(*self.data)

    def export(self):
        self.run("export data/").gives(*self.data)

    def snapshot(self):
        self.run("snapshot save backup.snap").gives()
        assert synod("snapshot", "status", f"{self.cell.dir}/backup.snap").returncode == OK

    def replay(self):
        self.run("watch old/ --prefix --rev 2").shows(self.values["old/large"])

    def swap(self):
        self.run("put swap 2 --prev-kv").gives(self.values["swap"])

    def watch(self):
        """The events are deletes, because an alarm allows those."""
        for key in "w/large", "w/0":
            self.run(f"del {key}", at=self.cell[3].endpoint).gives()
        self.watcher.shows("DELETE\nw/0")
        text = self.watcher.text()
        assert [text.count(part) for part in ("PUT\nw/", "DELETE\nw/", self.values["w/large"])] == [1, 2, 1]

    def new_lock(self):
        self.run(f"lock new --ttl {LOCK_TTL}", "--", "echo", "inside").gives("inside")

    def sound_nodes(self):
        for endpoint in self.cell.endpoints[1:]:
            self.run("put sound 1 --ttl 60", at=endpoint).gives()
            self.run("get data/large", at=endpoint).gives(self.values["data/large"])

    def lock(self):
        """Waits until the holder has renewed its lease."""
        lease = re.search(r"held/(\w+)", self.holder.text())[1]
        left = []

        def renewed():
            self.holder.expect(None, [])
            words = "lease", "ttl", lease, "-w", "json", "--endpoints", self.cell[3].endpoint, *self.cell.tls
            left.append(int(re.search(rb'(?i)"ttl": ?"?(-?\d+)', synod(*words).stdout)[1]))
            assert left[-1] >= 0, "the lock is lost"
            return left[-1] > min(left)

        wait_for(renewed, "the lock to be renewed", step=0.3)


def try_cell(sickness, role, first):
    with Cell(sickness, role) as cell:
        cell.prepare()
        cell.start()
        values = cell.fill()
        cell.lead(1 if role == "leader" else 2)
        clients = Clients(cell, values)
        SICKNESSES[sickness][0](cell)
        if first != "all":
            getattr(clients, first)()
        names = [name for name in CLIENTS if name != first]
        if (sickness, role, first) not in IN_CI:
            names.append("lock")
        with ThreadPoolExecutor(len(names)) as pool:
            results = {name: pool.submit(getattr(clients, name)) for name in names}
        faults = [f"{name}: {result.exception()}" for name, result in results.items() if result.exception()]
        assert not faults, "\n".join(faults)
        clients.holder.expect(None, [])
        assert {2, 3} <= set(cell.running())
        if "damage" in cell.needs:
            cell.sick.says("damage")
        if "errors" in cell.needs:
            assert cell.errors.met()


@pytest.mark.parametrize(("sickness", "role", "first"), cells(CELLS, IN_CI))
def test_sickness(sickness, role, first):
    def attempt(_scale):
        with unless_stalled(0.5, disk=True):  # On a machine that stalls, more than one node is sick.
            try_cell(sickness, role, first)

    rerun_if_slow(sickness, attempt)


@contextlib.contextmanager
def cold_cluster(nodes, stuck_ms, count):
    """Gives a cluster with this many values that are only in its value files, and the FileErrors of its nodes."""
    sections = {
        "timing": {"disk_stuck_ms": stuck_ms},
        "limits": {"values_cache_bytes": 0},
        "storage": {"scrub_bytes_per_second": 0},
    }
    with Cluster(nodes=nodes, sections=sections) as c:
        errors = [FileErrors(node) for node in c.nodes.values()]
        for own in errors:
            own.node.start(env=own.environment)
        c.wait_ready()
        write(c, {f"k{i * 37 % count}": "x" * 3000 for i in range(count)})
        yield c, errors


def replay(node):
    """Returns the stream of a watcher that needs the first value."""
    stream = post(node, "watch", create_request={"key": b64("k0"), "start_revision": 2})
    assert next(stream)["result"]["created"]
    return stream


@pytest.mark.parametrize(("nodes", "sick"), cells([(1, 1), (3, 3)], [(3, 1)]))
def test_node_whose_reads_hang_says_so_until_they_return(nodes, sick):
    with cold_cluster(nodes, 1000, 3) as (c, errors):
        for own in errors[:sick]:
            own.hang("r", "/state*.val")
        streams = [replay(own.node) for own in errors[:sick]]
        wait_for(lambda: all("hangs" in own.node.http("/readyz")[1] for own in errors[:sick]), "/readyz to fail")
        assert c[1].metric("synod_disk_hangs") == 1
        if sick < nodes:
            assert "try another node" in next(streams[0])["error"]["message"]
        for own in errors:
            own.end()
        wait_for(lambda: all(node.ready() for node in c.nodes.values()), "/readyz")
        assert next(streams[0] if nodes == 1 else replay(c[1]))["result"]["events"]


@pytest.mark.long
@pytest.mark.parametrize("order", ["KEY", "VALUE"])
@pytest.mark.parametrize("nodes", [1, 3])
def test_large_list_on_slow_disks_is_no_hang(nodes, order):
    def count(node):
        request = {"key": b64("k"), "range_end": b64("l"), "sort_target": order, "sort_order": "ASCEND"}
        return len(next(post(node, "kv/range", **request))["kvs"])

    def attempt(_scale):
        with unless_stalled(0.4, disk=True), cold_cluster(nodes, 1000, 60) as (c, errors):
            for own in errors:
                own.delay(150, "r", "/state*.val")
            began = time.monotonic()
            with ThreadPoolExecutor(nodes) as pool:
                assert list(pool.map(count, c.nodes.values())) == [60] * nodes
            assert time.monotonic() - began > 6, "the disk was not slow"
            assert not any("hangs" in node.log() for node in c.nodes.values())

    rerun_if_slow("the list", attempt)


@pytest.mark.long
@pytest.mark.parametrize("command", ["hash", "snapshot save FILE"])
def test_hash_or_backup_that_waits_for_the_disk_leaves_the_node_ready(command, tmp_path):
    def attempt(_scale):
        with unless_stalled(0.1, disk=True), cold_cluster(1, 300, 3) as (c, errors), ThreadPoolExecutor(1) as pool:
            errors[0].hang("r", "/state*.val")
            words = command.replace("FILE", str(tmp_path / "backup")).split()
            result = pool.submit(synod, *words, "--endpoints", c[1].endpoint, "--timeout=60s")
            wait_for(lambda: errors[0].met() or result.done(), "the read")
            assert not result.done(), result.result()
            time.sleep(6)  # That is twenty times disk_stuck_ms.
            ready = c[1].http("/readyz")
            errors[0].end()
            assert ready[0] == 200, ready
            assert result.result().returncode == 0
            assert "hangs" not in c[1].log()

    rerun_if_slow(command, attempt)


def compare_and_put(node, **keys):
    """Every node needs the values of these keys to apply this write."""
    compare = {"target": "VALUE", "value": b64("x" * 3000)} | {name: b64(key) for name, key in keys.items()}
    return next(post(node, "kv/txn", compare=[compare], success=[{"request_put": {"key": b64("w")}}]))


@pytest.mark.long
def test_write_that_waits_for_slow_reads_is_not_stuck():
    def attempt(_scale):
        with unless_stalled(0.4, disk=True), cold_cluster(1, 1000, 30) as (c, errors):
            errors[0].delay(400, "r", "/state*.val")
            assert compare_and_put(c[1], key="k", range_end="l")["succeeded"]
            assert errors[0].met()
            assert "stuck" not in c[1].log()

    rerun_if_slow("the write", attempt)


@pytest.mark.long
@pytest.mark.parametrize("engine", ["paxos", "multipaxos", "raft"])
@pytest.mark.parametrize("reads", ["fail", "hang"])
def test_node_that_cannot_apply_does_not_fill_its_disk_and_catches_up(reads, engine):
    disk_mib = 128
    sections = {
        "timing": {"disk_stuck_ms": 1000},
        "limits": {"values_cache_bytes": 0, "log_keep_bytes": "2MiB", "call_bytes_max": "4MiB"},
        "storage": {"scrub_bytes_per_second": 0},
    }
    with Cluster(nodes=3, engine=engine, sections=sections) as c, Disk(c, 1, disk_mib * MIB):
        errors = FileErrors(c[1])
        c[1].start(env=errors.environment)
        c.start(2, 3)
        c.wait_ready()
        write(c, {"k0": "x" * 3000, "small": "v"})
        c.stop(1)  # After a restart, the values are only in the files.
        c[1].start(env=errors.environment)
        c.wait_ready()
        if reads == "fail":
            errors.fail("EACCES", "r", "/state*.val")
        else:
            errors.hang("r", "/state*.val")
        assert compare_and_put(c[2], key="k0")["succeeded"]
        wait_for(lambda: c[1].http("/readyz")[0] != 200, "the node to notice")

        # The store stays small, but the entries would not fit the disk.
        for _ in range(2 * disk_mib):
            answer = next(post(c[2], "kv/put", key=b64("hot"), value=b64("h" * (MIB // 2))))
            assert "header" in answer, answer
            next(post(c[2], "kv/compaction", revision=answer["header"]["revision"]))
        assert c[1].running()
        assert b"NOSPACE" not in c.cli("alarm", "list", node=2).stdout
        assert not c[1].files("state2")  # It could not install a snapshot.
        assert shutil.disk_usage(c[1].data_dir).free > disk_mib * MIB // 2  # It has room to apply its log.
        assert b"one more failure" in c.cli("why").stdout
        assert c.cli("get", "small", "--consistency=s", "--timeout=1s", node=1).returncode != 0

        errors.end()
        wait_for(c[1].ready, "the node to catch up", 3 * PATIENCE)
        c.wait_equal()
        assert c.get("hot", node=1) == "h" * (MIB // 2)
        assert not c[1].files("damaged-*")


def test_node_that_cannot_apply_serves_its_old_copy_only_if_the_others_may_not_serve():
    def answers():
        return "kvs" in next(post(c[1], "kv/range", key=b64("k1"), keys_only=True, serializable=True))

    with cold_cluster(3, 500, 3) as (c, errors):
        errors[0].fail("EACCES", "r", "/state*.val")
        assert answers()
        assert compare_and_put(c[2], key="k0")["succeeded"]
        wait_for(lambda: not answers(), "the refusal")
        for probe in "/livez", "/livez/serializable_read", "/health?serializable=true":
            assert c[1].http(probe)[0] == 200
        wait_for(lambda: b"one more failure" in c.cli("why").stdout, "the warning")
        c.kill(3)
        wait_for(answers, "the old copy, once the others are no quorum")
        c.start(3)
        wait_for(lambda: not answers(), "the refusal")
        errors[0].end()
        wait_for(answers, "the node to go on")


@contextlib.contextmanager
def etcdctl_watch(c, *watchers):
    """Runs these watchers on one stream at node 1, and gives a function that waits for a text in the output.

    etcdctl knows all endpoints, and picks one at random, so it may need several starts.
    """
    path = Path(c.dir, "etcdctl.out")

    def shows(text):
        wait_for(lambda: text in path.read_text() or "cancel" in path.read_text(), "the event")
        assert "cancel" not in path.read_text()
        return path.read_text()

    for _ in range(40):
        command = ["etcdctl", "--endpoints", ",".join(c.endpoints), "watch", "-i"]
        with open(path, "w") as out, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=out, stderr=out) as child:
            try:
                child.stdin.write("".join(f"watch {words}\n" for words in watchers).encode())
                child.stdin.flush()
                wait_for(lambda: len(watchers) in watcher_counts(c), "the watchers")
                if watcher_counts(c)[0] > 0:
                    yield shows
                    return
            finally:
                child.kill()
        wait_for(lambda: not any(watcher_counts(c)), "the watchers to end")
    pytest.fail("etcdctl never chose node 1")


def watcher_counts(c):
    return [node.metric("etcd_debugging_mvcc_watcher_total") for node in c.nodes.values()]


@pytest.mark.long
@pytest.mark.needs("etcdctl")
@pytest.mark.parametrize("needed_by", ["watcher", "write"])
def test_etcdctl_resumes_both_watchers_of_a_stream_after_an_unreadable_value(needed_by):
    def attempt(_scale):
        watchers = "k0 --prev-kv", "b"
        with unless_stalled(0.5), cold_cluster(3, 2000, 3) as (c, errors), etcdctl_watch(c, *watchers) as shows:
            errors[0].fail("EMFILE", "r", "/state*.val")
            if needed_by == "write":
                assert compare_and_put(c[2], key="k0")["succeeded"]
                wait_for(lambda: watcher_counts(c)[0] == 0, "the stream to end")
            for key in "k0", "b":
                c.put(key, f"<{key}>", node=2)
                text = shows(f"<{key}>")
            assert [text.count(part) for part in ("PUT", "x" * 3000)] == [2, 1]
            assert errors[0].met()
            errors[0].end()
            wait_for(c[1].ready, "/readyz")
            assert "hangs" not in c[1].log()

    rerun_if_slow("the watch", attempt)


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
def test_client_of_one_node_without_descriptors_is_canceled_in_the_end(nodes):
    with cold_cluster(nodes, CALL_TIMEOUT, 3) as (c, errors):
        errors[0].fail("EMFILE", "r", "/state*.val")
        answers = []

        def canceled():
            answers.append(next(replay(c[1])))
            return "result" in answers[-1]

        wait_for(canceled, "the cancellation", 2 * PATIENCE, step=0)
        assert answers[-1]["result"]["canceled"]
        assert len(answers) == 1 if nodes == 1 else 1 < len(answers) < 70
        answers.append(next(post(c[1], "kv/range", key=b64("k0"))))
        assert all("cannot read its data" in str(answer) for answer in answers)
        errors[0].end()
        assert next(replay(c[1]))["result"]["events"]
