"""What scripts/bench-scale measures on one store, and its table."""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from bench_cluster import PUT, RANGE, System, ask
from bench_objects import VALUE_BYTES, drop_from_cache, fill, under_compaction
from commands import Newcomer
from raw_grpc import put_request, range_request
from synod_cluster import SYNOD, Node, wait_for

Figures = dict[str, float]

HOURS = 4 * 3600  # seconds; more than any step should take
COMPACTIONS = 8  # during the pattern
LAST_KEY = range_request(b"last", b"")


def gigabytes_needed(nodes: int, gigabytes: float, calls: int) -> float:
    """Each node has the values, what the pattern writes, its log and its reserve. Then there is one backup."""
    written = calls / 2 * VALUE_BYTES / 1e9
    return (nodes + 1) * gigabytes * 1.02 + nodes * (written + 1) + written / 2


class Measurement:
    """The steps on one store. They add to `figures`."""

    def __init__(self, gigabytes: float) -> None:
        self.keys = max(1, round(gigabytes * 1e9 / VALUE_BYTES))
        self.figures: Figures = {"gigabytes": gigabytes, "keys": self.keys, "memory": 0}

    def note(self, name: str, value: float) -> None:
        self.figures[name] = value
        print(f"{self.figures['gigabytes']:g} GB, {name}: {value:,.2f}", file=sys.stderr)

    def note_memory(self, cluster: System) -> None:
        self.figures["memory"] = max(self.figures["memory"], cluster.peak_bytes() / 1e6)

    @contextlib.contextmanager
    def timed(self, name: str, node: Node | None = None) -> Iterator[None]:
        """Times a step, and then shows what this node has logged about its progress meanwhile."""
        seen = len(node.log()) if node and os.path.exists(node.log_path) else 0
        began = time.monotonic()
        yield
        self.note(name, time.monotonic() - began)
        for line in re.findall(r".* \d+ MB of .*\n", node.log()[seen:] if node else ""):
            sys.stderr.write(line)

    def fill(self, cluster: System) -> None:
        run = fill(cluster, self.keys)
        assert not run["failed"], run
        self.note("fill CPU", run["server_cpu_us_per_op"])

    def pattern(self, cluster: System, calls: int) -> None:
        """Each node has a watcher of all keys, as it would with an API server on its machine."""
        with contextlib.ExitStack() as stack:
            watchers = []
            for node in cluster.nodes.values():
                watch = [SYNOD, "watch", "k", "--prefix", "--prev-kv", "--endpoints", node.endpoint]
                watchers.append(stack.enter_context(subprocess.Popen(watch, stdout=subprocess.DEVNULL)))
                stack.callback(watchers[-1].kill)
            wait_for(
                lambda: all(n.metric("etcd_debugging_mvcc_watcher_total") for n in cluster.nodes.values()),
                "the watchers",
            )
            run = under_compaction(cluster, "update", calls, self.keys, calls / 2 / COMPACTIONS)
            assert all(watcher.poll() is None for watcher in watchers), "a watcher has ended"
        assert not run["failed"], run
        self.note("CPU", run["server_cpu_us_per_op"])
        self.note("rate", run["ops_per_second"])
        self.note("p99", run["p99_us"] / 1000)
        self.note("disk", sum(file.stat().st_size for file in Path(cluster[1].data_dir).rglob("*")) / 1e9)

    @staticmethod
    def wait_for_all_keys(node: Node) -> None:
        wait_for(lambda: b"written" in ask(node, RANGE, LAST_KEY), f"{node.name} to have all keys", HOURS, 0.05)

    def restart(self, cluster: System) -> None:
        assert ask(cluster[1], PUT, put_request(b"last", b"written"))
        self.note_memory(cluster)
        cluster.kill(1)
        drop_from_cache(cluster[1].data_dir)
        with self.timed("restart", cluster[1]):
            cluster[1].start()
            self.wait_for_all_keys(cluster[1])

    def backup(self, cluster: System, path: str) -> None:
        drop_from_cache(cluster[1].data_dir)
        with self.timed("backup"):
            run("snapshot", "save", path, "--endpoints", cluster[1].endpoint, "--timeout", "60s")
        self.note_memory(cluster)

    def replace(self, cluster: System) -> None:
        lost = cluster.by_rank()[-1]
        lost.kill()
        shutil.rmtree(lost.data_dir)
        for number in cluster.running():
            drop_from_cache(cluster[number].data_dir)
        new = Newcomer(cluster)
        with self.timed("replace", new):
            new.invite("replace", str(lost.id)).start()
            self.wait_for_all_keys(new)
        del cluster.nodes[lost.id]
        self.note_memory(cluster)

    def restore(self, cluster: System, path: str) -> None:
        with self.timed("restore"):
            run(
                "snapshot",
                "restore",
                path,
                "--keep-history",
                "--config",
                cluster.config_path,
                "--node",
                "1",
                "--data-dir",
                cluster[1].data_dir,
            )
        cluster[1].start()
        self.wait_for_all_keys(cluster[1])
        self.note_memory(cluster)


def run(*words: str) -> None:
    """Runs a command of synod, whose progress goes to the terminal."""
    subprocess.run([SYNOD, *words], stdout=subprocess.DEVNULL, check=True)


def measure(nodes: int, gigabytes: float, calls: int) -> Figures:
    steps = Measurement(gigabytes)
    settings = {"limits": {"quota_bytes": round(gigabytes_needed(1, gigabytes, calls) * 1e9)}}
    with tempfile.TemporaryDirectory() as folder:
        backup = os.path.join(folder, "backup")
        with System("raft", None, nodes, settings) as cluster:
            cluster.start_until(PUT, put_request(b"first", b"written"))
            steps.fill(cluster)
            steps.pattern(cluster, calls)
            steps.restart(cluster)
            steps.backup(cluster, backup)
            if nodes > 1:
                steps.replace(cluster)
        with System("raft", None, 1, settings) as cluster:
            steps.restore(cluster, backup)
    return steps.figures


class Row(NamedTuple):
    title: str
    figure: str
    unit: str
    ratio_max: float | None = None
    value_max: float | None = None


ROWS = (
    Row("keys", "keys", ""),
    Row("CPU per put of the fill", "fill CPU", " µs"),
    Row("the pattern: CPU per call", "CPU", " µs", ratio_max=1.5),
    Row("... calls a second", "rate", ""),
    Row("... p99", "p99", " ms"),
    Row("... disk of a node after it", "disk", " GB"),
    Row("peak memory of a node", "memory", " MB", value_max=1000),
    Row("`kill -9` to the first read", "restart", " s", ratio_max=10),
    Row("backup", "backup", " s", ratio_max=10),
    Row("replacing a member", "replace", " s", ratio_max=10),
    Row("restore", "restore", " s", ratio_max=10),
)


def markdown(small: Figures, large: Figures) -> str:
    def line(row: Row) -> str:
        values = small[row.figure], large[row.figure]
        ratio = values[1] / values[0]
        mark = ""
        if row.ratio_max is not None:
            mark = f"{row.ratio_max} x: {'met' if ratio <= row.ratio_max else '**missed**'}"
        if row.value_max is not None:
            mark = f"{row.value_max:,}{row.unit}: {'met' if values[1] <= row.value_max else '**missed**'}"
        cells = (f"{value:,.{0 if value >= 100 else 1}f}{row.unit}" for value in values)
        return f"| {row.title} | {' | '.join(cells)} | {ratio:.2f} x | {mark} |\n"

    head = f"| | {small['gigabytes']:g} GB | {large['gigabytes']:g} GB | ratio | at most |\n" + "|---" * 5 + "|\n"
    return head + "".join(line(row) for row in ROWS if row.figure in small)
