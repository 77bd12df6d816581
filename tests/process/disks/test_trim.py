"""One of three nodes is down, and the others are written to as fast as they go. Their logs never
take more than twice limits.log_keep_bytes, and their memory does not grow with what is written.

With the default settings of a node:

    ENGINES="paxos multipaxos raft" KEEP_MB=256 BUFFER_MB=64 WRITE_MB=2048 pytest tests/process/disks/test_trim.py
"""

import json
import os
import re
import subprocess
import threading
import time

import pytest

from load import BENCH
from synod_cluster import Cluster, wait_for

MB = 1 << 20
KEEP = int(os.environ.get("KEEP_MB", 64)) * MB
WRITE = int(os.environ.get("WRITE_MB", 192)) * MB
VALUE = int(os.environ.get("VALUE_BYTES", 4096))
BUFFER = int(os.environ.get("BUFFER_MB", 4)) * MB
ENGINES = os.environ.get("ENGINES", "paxos").split()  # the one with promises in its log, too
LOGS = os.environ.get("LOGS", "segments leveldb").split()
SECTIONS = {"limits": {"log_keep_bytes": KEEP, "log_memory_bytes": BUFFER,
                       "values_cache_bytes": BUFFER, "state_unwritten_bytes_max": BUFFER},
            "storage": {"state_write_buffer_bytes": BUFFER, "state_cache_bytes": BUFFER}}
# Those five, a second write buffer of the state and two of the log; twice, as malloc keeps what a
# thread has freed for that thread. Then the rest of the program.
MEMORY_MAX = 2 * (6 * BUFFER + KEEP // 2) + 48 * MB


def size_of(node, database):
    while True:
        try:
            return sum(f.stat().st_size for f in os.scandir(f"{node.data_dir}/{database}"))
        except FileNotFoundError:  # deleted between the two calls
            assert os.path.isdir(f"{node.data_dir}/{database}")


def memory_of(node):
    """Without the files that LevelDB maps: those pages are the kernel's cache."""
    with open(f"/proc/{node.pid}/status", encoding="utf-8") as f:
        return int(re.search(r"RssAnon:\s*(\d+)", f.read()).group(1)) * 1024


def compact_until(c, done):
    while not done.wait(0.25):
        answer = c.cli("get", "none", node=1, flags=["-w", "json"]).stdout
        if answer:
            c.cli("compact", json.loads(answer)["header"]["revision"], node=1)


def load(c, nodes):
    """Overwrites few keys and compacts. Gives the report of the load, and the peaks in bytes."""
    bench = subprocess.Popen(
        [BENCH, "put", "--endpoints", ",".join(n.endpoint for n in nodes), "--key-space", "100",
         "--value-size", str(VALUE), "--total", str(WRITE // VALUE), "--timeout", "60s",
         "-w", "json"], stdout=subprocess.PIPE)
    done = threading.Event()
    compactor = threading.Thread(target=compact_until, args=(c, done))
    compactor.start()
    samples = []
    try:
        while bench.poll() is None and not done.wait(0.05):
            samples += [(size_of(n, "log"), size_of(n, "state") + size_of(n, "state/series"), memory_of(n))
                        for n in nodes]
    finally:
        bench.kill()
        done.set()
        compactor.join()
    report = json.loads(bench.communicate()[0])
    return report, map(max, zip(*samples))


def stays_bounded(engine, store):
    sections = {**SECTIONS, "storage": {**SECTIONS["storage"], "log": store}}
    with Cluster(engine=engine, sections=sections) as c:
        c.start()
        c.stop(3)
        c.wait_ready(1, 2)
        report, (log, state, memory) = load(c, [c[1], c[2]])
        print(f"  {engine}, {store}: log {log // MB} MiB, state {state // MB} MiB, memory {memory // MB} MiB; "
              f"{report['ops_per_second']:.0f} puts/s, {report['server_cpu_us_per_op']:.0f} us of "
              f"CPU each, p99 {report['p99_us'] // 1000} ms, worst {report['max_us'] // 1000} ms")
        assert report["failed"] == 0, report
        assert KEEP <= log <= 2 * KEEP
        assert memory <= MEMORY_MAX or os.environ.get("BUILD") == "asan"  # which keeps freed blocks


def test_disk_and_memory_stay_bounded():
    for engine in ENGINES:
        for store in LOGS:
            stays_bounded(engine, store)


def files_of_log(node):
    try:
        return {f.name: (f.stat().st_size, f.stat().st_mtime_ns) for f in os.scandir(f"{node.data_dir}/log")}
    except FileNotFoundError:
        return None


@pytest.mark.parametrize("store", LOGS)
@pytest.mark.parametrize("entry_size", [50000, pytest.param(1000000, marks=pytest.mark.long)])
def test_idle_log_shrinks_to_a_lowered_limit_and_then_writes_nothing(store, entry_size):
    sections = {"limits": {"batch_commands_max": 1}, "storage": {"log": store, "log_write_buffer_bytes": 16 * MB}}
    with Cluster(nodes=1, sections=sections) as c:
        c.start()
        subprocess.run([BENCH, "put", "--endpoints", c[1].endpoint, "--key-space", "10", "--warmup", "0", "--clients", "8",
                        "--value-size", str(entry_size), "--total", str(120 * MB // entry_size)],
                       stdout=subprocess.DEVNULL, check=True)
        c.put("last", "1")
        c.stop()
        assert size_of(c[1], "log") > 100 * MB
        c.sections["limits"]["log_keep_bytes"] = 2 * MB
        c.write_config()
        c.start()
        wait_for(lambda: size_of(c[1], "log") < 20 * MB, "the log to shrink")

        def is_quiet():
            before = files_of_log(c[1])
            time.sleep(1.5)  # The node looks for leftovers once a second.
            return before is not None and files_of_log(c[1]) == before

        wait_for(is_quiet, "the writes to end")
        c.restart()
        assert c.get("last") == "1"
