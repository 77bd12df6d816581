"""What disks do: a crash tears files (D8), parts of a directory are lost (D5), the disk is full (K8,
D7) or read-only. test_damage.py has damage to each file. A node either refuses to start, with one line that names the file or what is
missing, or serves what is right: every acknowledged write, on every node.
"""

import glob
import os
import re
import shutil

from load import Load, check
from small_disk import Disk
from synod_cluster import LOCAL, Cluster, wait_for

# Small buffers: many segments, write-ahead files and tables after little data.
SMALL = {"timing": {"election_ms": 300},
         "storage": {"log_write_buffer_bytes": 65536, "state_write_buffer_bytes": 65536,
                     "reserve": "false"}}
NO_RESERVE = {"storage": {"reserve": "false"}}
LOG_LINE = re.compile(r"^\d{4}-\d\d-\d\dT\S+ (ERROR|WARN|INFO|DEBUG) ")
VICTIM = 3
# The one advice about damaged data (kv/disk/remedy.h). An empty directory in its place would be short of
# votes, promises and perhaps the second copy of a write.
REMEDY = "restore a copy of its data directory made after it last ran"
BLOCK_SIZE = 32768  # of LevelDB's write-ahead files


def last_words(node, *words):
    """The node ended by itself: one line that is no log line, with these words, and exit code 5."""
    code = node.wait()
    lines = [line for line in node.log().splitlines() if not LOG_LINE.match(line)]
    assert code == LOCAL and len(lines) == 1, (code, lines)
    for word in words:
        assert word in lines[0], f"'{word}' is not in: {lines[0]}"
    return lines[0]


class Image(Cluster):
    """A cluster that was killed at rest, as it is on disk; may be put back any number of times."""

    def __init__(self, engine, writes, sections):
        super().__init__(nodes=3, engine=engine, sections={**sections, "node": {"heal": "ask"}})
        self.image = os.path.join(self.dir, "image")
        try:
            self._make(writes)
        except BaseException:
            self.close()
            raise

    def _make(self, writes):
        self.start()
        load = Load(self, rate=4000)
        load.wait(writes)
        load.stop()
        self.rows = check(self, load)
        self.kill()
        self.save_data(self.image)

    def put_back(self):
        self.kill()
        self.restore_data(self.image)
        for n in self.nodes.values():
            open(n.log_path, "wb").close()  # another life: its epochs are used again

    def try_start(self):
        """True when the victim serves; False when it refused to."""
        n = self[VICTIM]
        n.start("--no-init")
        wait_for(lambda: not n.running() or "serving clients" in n.log(), "the victim to decide")
        return "serving clients" in n.log()


# ---- Damage: functions of the bytes of a file

def cut(where):
    return lambda data: data[:int(len(data) * where)]


def empty(data):
    return b""


def files_of(c, database, pattern):
    return glob.glob(os.path.join(c[VICTIM].data_dir, database, pattern))


def newest(c, database, pattern):
    """The newest file of that kind at the victim's that holds anything."""
    files = [f for f in files_of(c, database, pattern) if os.path.getsize(f) > 0]
    assert files, f"the image has no {database}/{pattern}: write more"
    return max(files)


def change_file(path, change):
    with open(path, "rb") as f:
        data = change(f.read())
    with open(path, "wb") as f:
        f.write(data)


def serve_rightly(c):
    """The victim runs; with the others, everything acknowledged is there on all of them."""
    c.start(*[i for i in c.ids if i != VICTIM])
    c.wait_ready(VICTIM)
    assert check(c) == c.rows


# ---- What a crash leaves

def torn_header(data):
    return data + b"\x01\x02\x03"


def torn(data):
    """The beginning of a record that fills its block (LevelDB's log format)."""
    size = BLOCK_SIZE - len(data) % BLOCK_SIZE - 7
    if size < 200:
        return torn_header(data)
    return data + b"\x01\x02\x03\x04" + size.to_bytes(2, "little") + b"\x01" + os.urandom(100)


def zeros(data):
    """A file that was grown and not written."""
    return data + bytes(1000)


def unwritten(data):
    """The last tenth of a segment's records never reached the disk: blank sectors are there."""
    sectors = [data[at:at + 512] for at in range(0, len(data), 512)]
    end = next(i for i, sector in enumerate(sectors) if not any(sector[4:]))
    return data[:end * 9 // 10 * 512] + sectors[end] * (end // 10 + 2)


def crash_tails(engine, log="segments"):
    """D8: an incomplete record at the end was never acknowledged; the node starts without it. And a
    state that is behind the log is replayed; a log that lost its tail is stale. If its witness
    is lost too (a disk that lied about a sync), the other nodes fill it."""
    # Large buffers: all of the state is in its write-ahead file, and may go back to nothing.
    with Image(engine, 1500, {"timing": SMALL["timing"], "storage": {"log": log}}) as c:
        tail, lose = ("*.seg", unwritten) if log == "segments" else ("*.log", cut(0.9))
        for change in (torn, torn_header, zeros):
            c.put_back()
            change_file(max(files_of(c, "log", tail)), change)
            change_file(newest(c, "state", "*.log"), change)
            change_file(newest(c, "state/series", "*.log"), change)
            assert c.try_start(), f"{change.__name__}: {c[VICTIM].log()}"
            serve_rightly(c)
        c.put_back()
        change_file(newest(c, "state", "*.log"), empty)
        assert c.try_start(), c[VICTIM].log()
        serve_rightly(c)
        for witness in (True, False):
            c.put_back()
            change_file(newest(c, "state", "*.log"), empty)
            change_file(max(files_of(c, "log", tail)), lose)
            if not witness:
                os.unlink(os.path.join(c[VICTIM].data_dir, "written"))
            assert c.try_start() != witness, c[VICTIM].log()
            assert witness == ("log is stale" in c[VICTIM].log())
        serve_rightly(c)


def test_raft_torn_and_lost_tails():
    crash_tails("raft")


def test_multipaxos_torn_and_lost_tails():
    crash_tails("multipaxos", "leveldb")


def test_paxos_torn_and_lost_tails():
    crash_tails("paxos")


# ---- Parts that are gone

def test_lost_parts_are_told():
    # The state's buffer is large: all of it is in its write-ahead file.
    sections = {"timing": SMALL["timing"], "limits": {"log_keep_entries": 64}}
    with Image("raft", 2000, sections) as c:
        data = c[VICTIM].data_dir
        for part, words in (("log", ("has no log", "promises", REMEDY)),
                            ("key", ("key is missing", "from a copy")),  # of any age
                            ("state", ("state: there is no such directory", "/rebuild", REMEDY)),
                            ("", ("has no data", "--init", "must not come back empty",
                                  REMEDY))):  # D3
            c.put_back()
            path = os.path.join(data, part)
            (os.unlink if os.path.isfile(path) else shutil.rmtree)(path)
            assert not c.try_start()
            last_words(c[VICTIM], data, *words)
            open(c[VICTIM].log_path, "wb").close()
            assert not c.try_start()  # nothing was made in its place
            last_words(c[VICTIM], data, *words)
        c.put_back()
        for name in os.listdir(os.path.join(data, "log")):
            os.unlink(os.path.join(data, "log", name))
        assert not c.try_start()
        last_words(c[VICTIM], data, "has no log", "promises", REMEDY)
        # An emptied state under a trimmed log still has records, which are set aside.
        c.put_back()
        change_file(newest(c, "state", "*.log"), empty)
        assert not c.try_start()
        last_words(c[VICTIM], data, "ends at entry 0", "/rebuild")
        open(os.path.join(data, "rebuild"), "wb").close()
        assert c.try_start() and "this node has no state" in c[VICTIM].log()
        assert files_of(c, "damaged-*/state/series", "*.log")
        serve_rightly(c)


def test_a_node_that_lost_its_data_does_not_come_back_empty():
    """D3: it would vote and promise again what it has forgotten."""
    with Cluster(nodes=3) as c:
        c.start()
        c.kill(3)
        c.put("acknowledged", "kept", node=1)
        c.kill(1, 2)
        shutil.rmtree(c[2].data_dir)
        c[2].start("--no-init")
        assert c[2].wait() == LOCAL
        last_words(c[2], c[2].data_dir, "has no data", "--init", REMEDY)
        assert not os.path.exists(c[2].data_dir), "something was made in its place"
        c.restart(1, 3)
        assert c.get("acknowledged", node=3) == "kept"


# ---- Full and read-only disks

def full_disk(engine):
    """K8, D6, D7: the node stops with the reason wherever the space ends, says so again while there
    is none, and catches up when there is; the others go on."""
    with Cluster(nodes=3, engine=engine, sections=SMALL) as c, Disk(c, VICTIM, "64m") as disk:
        c.start()
        load = Load(c, rate=2000, nodes=[i for i in c.ids if i != VICTIM])
        load.wait(200)
        for free in (8192, 100000, 400000):
            disk.leave(free)
            wait_for(lambda: not c[VICTIM].running(), "the full disk to stop the node")
            last_words(c[VICTIM], disk.path, "no space left on the device")
            load.wait(200)
            open(c[VICTIM].log_path, "wb").close()
            disk.leave(0)
            c[VICTIM].start()
            last_words(c[VICTIM], disk.path, "No space left on device", "free space")
            assert disk.remount("size=64m")
            open(c[VICTIM].log_path, "wb").close()
            c.start(VICTIM)
        load.stop()
        check(c, load)
        c.kill()


def test_raft_full_disk():
    full_disk("raft")


def test_multipaxos_full_disk():
    full_disk("multipaxos")


def test_paxos_full_disk():
    full_disk("paxos")


def test_a_node_is_not_half_made_on_a_full_disk():
    with Cluster(nodes=1, sections=NO_RESERVE) as c, Disk(c, 1, "4k") as disk:
        for size in (4, 8, 12, 16, 24, 32):
            assert disk.remount(f"size={size}k")
            open(c[1].log_path, "wb").close()
            c[1].start("--init")
            wait_for(lambda: not c[1].running() or "serving clients" in c[1].log(), "the node")
            if c[1].running():
                break
            last_words(c[1], disk.path, "space")
        assert size > 4
        c[1].kill()
        assert disk.remount("size=4m")
        c[1].start("--init")
        c.wait_ready()
        c.put("a", "1")
        assert c.get("a") == "1"
        c.kill()


def test_read_only_disk_is_told():
    with Cluster(nodes=1, sections=NO_RESERVE) as c, Disk(c, 1, "4m") as disk:
        c.start()
        c.put("a", "1")
        assert c.stop() == {1: 0}
        assert disk.remount("ro")
        c[1].start()
        last_words(c[1], disk.path, "Read-only file system")
        assert disk.remount("rw")
        c.start()
        assert c.get("a") == "1"
        c.kill()
