"""What scripts/bench measures with objects of the size that Kubernetes stores."""

import contextlib
import os
import re
import resource
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bench_cluster import LONG, RANGE, System, build_go, report
from bench_links import call, revision
from bench_reads import LIST_KEYS, fill_shuffled, history, paged_list, read_bytes, watched_puts, whole_list
from raw_grpc import range_request

Figures = dict[str, Any]

KEYS, VALUE_BYTES, CLIENTS = 200_000, 12_000, 128
SMALL_KEYS, SMALL_BYTES = 50_000, 1_000
GROWTH = 3  # With this many times SMALL_KEYS, the store is far larger than the value cache.
WATCHED_PUTS = 4_000
COMPACTIONS = 8  # while as many puts as there are keys overwrite them
IDLE_CORES = 0.1  # a cluster that uses less has no work left
SETTLE_PAUSES_MAX = 20


def find_etcdctl(etcd: str, folder: str) -> str | None:
    """The program: the one beside etcd, or built from its Go module, or the one in PATH."""
    beside, built = os.path.join(os.path.dirname(etcd), "etcdctl"), os.path.join(folder, "etcdctl")
    if os.access(beside, os.X_OK):
        return beside
    return build_go("go.etcd.io/etcd/etcdctl/v3", built) or shutil.which("etcdctl")


def written_bytes(cluster: System) -> int:
    """What all nodes have sent to the disk, as the kernel counts it."""
    texts = (Path(f"/proc/{node.pid}/io").read_text() for node in cluster.nodes.values())
    return sum(int(re.findall(r"^write_bytes: (\d+)", text, re.MULTILINE)[0]) for text in texts)


def wait_until_idle(cluster: System) -> None:
    """Waits for the work that a load has left behind, but not for ever: a node may scrub its disk."""
    for _ in range(100):
        before = cluster.cpu_seconds()
        time.sleep(0.2)
        if cluster.cpu_seconds() - before < 0.2 * IDLE_CORES:
            return


@contextlib.contextmanager
def costs(cluster: System, run: Figures) -> Iterator[None]:
    """Adds to the figures of a load what it has cost, with the work that it has left behind."""
    cpu, written = cluster.cpu_seconds(), written_bytes(cluster)
    yield
    wait_until_idle(cluster)
    puts = max(run["done"], 1)
    run["server_cpu_us_per_op"] = (cluster.cpu_seconds() - cpu) * 1e6 / puts
    run["written_per_byte"] = (written_bytes(cluster) - written) / (len(cluster.nodes) * puts * VALUE_BYTES)


def fill(cluster: System, keys: int) -> Figures:
    run: Figures = {}
    with costs(cluster, run):
        run.update(
            cluster.run(
                "put",
                total=keys,
                key_space=keys,
                sequential=True,
                value_size=VALUE_BYTES,
                clients=CLIENTS,
                timeout="60s",
            )
        )
    return run


def under_compaction(cluster: System, op: str, calls: int, keys: int, revisions: float) -> Figures:
    """Runs a load on random keys, and compacts after every so many revisions. As in Kubernetes, each
    compaction goes up to the revision that the one before it saw."""
    run: Figures = {}
    leader, refused = cluster.by_rank()[0], 0
    seen = revision(leader)
    with (
        costs(cluster, run),
        cluster.load(op, total=calls, key_space=keys, value_size=VALUE_BYTES, clients=CLIENTS, timeout="60s") as load,
    ):
        while load.poll() is None:
            time.sleep(0.1)
            if (now := revision(leader)) >= seen + revisions:
                # etcd refuses many calls under this load. The next compaction makes up for this one.
                refused = 0 if call(leader, "kv/compaction", {"revision": seen}, LONG) else refused + 1
                assert refused < 3, "three compactions in a row have failed"
                seen = now
        run.update(report(load))
    return run


def backup(cluster: System, program: str, path: str) -> Figures:
    """Saves a snapshot of a follower. Both synod and etcdctl take this command, and sync the file."""

    def cpu_seconds() -> float:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return float(cluster.cpu_seconds() + children.ru_utime + children.ru_stime)

    command = [program, "snapshot", "save", path, "--endpoints", cluster.by_rank()[-1].endpoint]
    cpu, began = cpu_seconds(), time.monotonic()
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return {"seconds": time.monotonic() - began, "cpu_seconds": cpu_seconds() - cpu, "bytes": os.path.getsize(path)}


def files(cluster: System) -> Iterator[str]:
    """Yields the path of each file of each node, apart from its log. The node may delete it at any time."""
    for node in cluster.nodes.values():
        for folder, _, names in os.walk(node.data_dir):
            if os.path.basename(folder) not in ("log", "wal"):
                yield from (os.path.join(folder, name) for name in names)


def warm_page_cache(cluster: System) -> None:
    buffer = bytearray(1 << 20)
    for path in files(cluster):
        with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
            while file.readinto(buffer):
                pass


def drop_from_cache(folder: str) -> None:
    """Takes a Synod node's state out of the page cache. etcd maps its file, and reads all of it at the start."""
    for path in [*Path(folder).rglob("*.ldb"), *Path(folder).rglob("*.val")]:
        with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:  # a node may delete a table
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def disk_per_byte(cluster: System, keys: int) -> float:
    """The space that a node's state takes for each byte of the live values."""
    blocks = 0
    for path in files(cluster):
        with contextlib.suppress(FileNotFoundError):
            blocks += os.stat(path).st_blocks
    return blocks * 512 / (len(cluster.nodes) * keys * VALUE_BYTES)


def settle(cluster: System, keys: int, pause: float) -> Figures:
    """Compacts the whole history, and waits until the nodes are idle and their disk use has stopped changing."""
    leader, began = cluster.by_rank()[0], time.monotonic()
    assert call(leader, "kv/compaction", {"revision": revision(leader), "physical": True}, LONG), "cannot compact"
    for _ in range(SETTLE_PAUSES_MAX):
        before = disk_per_byte(cluster, keys)
        time.sleep(pause)
        wait_until_idle(cluster)
        if abs((after := disk_per_byte(cluster, keys)) - before) < before / 1000:
            return {"disk_per_byte": after, "seconds": time.monotonic() - began}
    raise TimeoutError("the disk use has not settled")


def restart(cluster: System, value_bytes: int) -> Figures:
    cluster.kill()
    seconds, answer = cluster.start_until(RANGE, range_request(b"k" + b"0" * 15, b""))
    assert len(answer) > value_bytes, "the first key is missing"
    wait_until_idle(cluster)
    return {"seconds": seconds}


def gets(cluster: System, keys: int, seconds: float) -> Figures:
    read = read_bytes(cluster)
    run = cluster.run("get", key_space=keys, clients=CLIENTS, duration=f"{max(seconds * 1000, 1):.0f}ms", warmup=0)
    return {**run, "read_per_byte": (read_bytes(cluster) - read) / (max(run["done"], 1) * VALUE_BYTES)}


def measure_small(cluster: System, keys: int) -> Iterator[tuple[str, Figures]]:
    """Reads values that are too small for value files, from a store that fits the value cache and from a larger one."""
    fill_shuffled(cluster.by_rank()[0], keys, SMALL_BYTES)
    wait_until_idle(cluster)
    restart(cluster, SMALL_BYTES)
    warm_page_cache(cluster)
    *others, last = cluster.by_rank()
    yield "lists: list", paged_list(cluster, others, keys, SMALL_BYTES)
    yield "lists: repeated list", paged_list(cluster, others, keys, SMALL_BYTES)
    yield "lists: history", history(cluster, last, keys, SMALL_BYTES)

    old = revision(cluster.by_rank()[0])
    fill_shuffled(cluster.by_rank()[0], GROWTH * keys, SMALL_BYTES)
    wait_until_idle(cluster)
    restart(cluster, SMALL_BYTES)
    warm_page_cache(cluster)
    nodes = cluster.by_rank()[:2]
    yield "lists: old keys", whole_list(cluster, nodes, keys, SMALL_BYTES, keys_at=old)
    yield "lists: large list", paged_list(cluster, nodes, GROWTH * keys, SMALL_BYTES)
    yield "lists: one response", whole_list(cluster, nodes, (GROWTH - 1) * keys, SMALL_BYTES)


def measure(cluster: System, keys: int, seconds: float, etcdctl: str | None) -> Iterator[tuple[str, Figures]]:
    """Yields the name and the figures of each work. Each load of gets runs for `seconds`."""
    listed = min(keys, LIST_KEYS)
    yield "objects: put", fill(cluster, keys)
    yield "objects: overwrite", under_compaction(cluster, "put", keys, keys, keys / COMPACTIONS)
    yield "objects: list", paged_list(cluster, cluster.by_rank(), listed, VALUE_BYTES)
    yield "objects: watch", watched_puts(cluster, min(keys, WATCHED_PUTS), VALUE_BYTES, key_space=keys, clients=CLIENTS)
    wait_until_idle(cluster)
    yield "objects: get", gets(cluster, keys, seconds)
    warm_page_cache(cluster)
    yield "objects: warm get", gets(cluster, keys, seconds)
    yield "objects: settled", settle(cluster, keys, seconds)
    own = etcdctl if cluster.engine == "etcd" else cluster.program
    backups: dict[str, Figures] = {}
    for work, program in (("objects: backup", own), ("objects: backup by etcdctl", etcdctl)):
        if program is not None:
            if program not in backups:
                with tempfile.TemporaryDirectory() as folder:
                    backups[program] = backup(cluster, program, os.path.join(folder, "backup"))
                os.sync()
            yield work, backups[program]
    yield "objects: restart", restart(cluster, VALUE_BYTES)
    if cluster.engine != "etcd":
        for node in cluster.nodes.values():
            drop_from_cache(node.data_dir)
        yield "objects: cold list", paged_list(cluster, cluster.by_rank(), listed, VALUE_BYTES)
