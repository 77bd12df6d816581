"""Builds the programs of go/, and runs Go tests: each in a process of its own, with new clusters.

Words on the command line choose tests. ENGINE chooses the engine.
"""

import fcntl
import os
import re
import select
import shutil
import socketserver
import subprocess
import sys
import tempfile
import threading
import traceback
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "process"))

from commands import Newcomer, done, wait_members
from synod_cluster import OK, ROOT, Cluster, synod

BUILT = os.path.join(ROOT, "build", "clients")
ENGINES = os.environ.get("ENGINE", "").split() or ("raft", "multipaxos", "paxos")
QUICKLY = ("-gcflags=all=-l -dwarf=false", "-ldflags=-s")  # there are 1,000 packages to compile
AT_ONCE = 4  # most of the time a test waits


def build(name, folder, verb, *words):
    """Runs `go VERB WORDS` in go/FOLDER; gives the path of the program."""
    if not shutil.which("go"):
        print("skipped: go is not in PATH; install Go 1.26 or later from https://go.dev/dl")
        sys.exit(77)
    program = os.path.join(BUILT, name)
    with open(__file__, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # else the scripts compile the same packages side by side
        command = ["go", verb, "-buildvcs=false", *QUICKLY, "-o", program, *words]
        if subprocess.run(command, cwd=os.path.join(HERE, "go", folder),
                          env={"GOGC": "400", **os.environ}).returncode != 0:
            sys.exit(f"cannot build {name}: it needs Go 1.26 or later, and a Go module proxy")
    return program


def change_engine(cluster, engine):
    result = synod("cluster", "engine", engine, "--endpoints", ",".join(cluster.endpoints))
    assert result.returncode == OK, result.stderr


class Orders(socketserver.StreamRequestHandler):
    """The other end of go/cluster: a connection is a cluster, and a line calls a method."""

    doomed = False

    def handle(self):
        try:
            with Cluster(engine=self.server.engine) as self.c:
                for line in self.rfile:
                    order, *words = line.decode().split()
                    getattr(self, order)(*words)
                    self.answer()
                for node in self.nodes:
                    assert node.running(), f"{node.name} has ended"
        except Exception:
            self.server.failures += traceback.format_exc()

    def answer(self):
        leader = self.c.leader()
        self.nodes = [self.c[i] for i in sorted(self.c.running(), key=lambda i: i == leader)]
        self.wfile.write(f"{' '.join(n.endpoint for n in self.nodes)}\n".encode())
        while self.doomed and not select.select([self.connection], [], [], 0.001)[0]:
            if self.nodes[-1].metric("etcd_debugging_mvcc_current_revision") > 1:
                self.kill()
                self.doomed = False

    def start(self, progress_ms, *limits):
        """limits: KEY=VALUE"""
        self.c.sections = {"timing": {"election_ms": 300, "watch_progress_ms": progress_ms}}
        if limits:
            self.c.sections["limits"] = dict(limit.split("=") for limit in limits)
        for node in self.c.nodes.values():  # or clusters that start at once may pick the same port
            node.host = "127.1.%d.%d" % divmod(self.client_address[1], 256)
        self.c.write_config()
        self.c.start()

    def start_doomed(self, progress_ms):
        """The leader dies as soon as it has applied a write."""
        self.start(progress_ms)
        self.doomed = True

    def kill(self, count=1):
        """The last nodes of the last answer, so the leader first."""
        for _ in range(int(count)):
            self.nodes.pop().kill()

    def kill_node(self, number):
        self.c[int(number)].kill()

    def revive(self):
        self.c.start()

    def roll(self):
        self.c.roll(lambda: None)

    def engine(self, name):
        change_engine(self.c, name)

    def replace(self):
        """The oldest member."""
        voters, oldest = self.c.ids, min(self.c.ids)
        new = Newcomer(self.c).invite()
        new.start()
        wait_members(self.c, voters, [new.id])
        done(self.c, "remove", oldest)
        self.c[oldest].wait()
        del self.c.nodes[oldest]
        wait_members(self.c, self.c.ids)


def run_test(program, test, engine):
    """Counts the verdicts of its cases: the subtests that have none of their own."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Orders) as server:
        server.engine, server.failures = engine, ""
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        result = subprocess.run([program, "-test.v", f"-test.run=^{test}$", "-test.timeout=15m"],
                                errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                env={**os.environ, "ENGINE": engine,
                                     "CLUSTERS": "%s:%d" % server.server_address})
        server.shutdown()
    cases = re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+) \((.*)\)", result.stdout, re.MULTILINE)
    counts = Counter(verdict for verdict, name, _ in cases
                     if not any(other.startswith(name + "/") for _, other, _ in cases))
    if result.returncode != 0 or server.failures:
        counts["FAIL"] = counts["FAIL"] or 1
        print(f"{result.stdout}{server.failures}failed {test} on {engine}", flush=True)
    elif cases:
        print(f"passed {test} on {engine}: {counts['PASS']} in {cases[0][2]}", flush=True)
    return counts


def run_tests(program, on_every_engine=()):
    """The engines take turns, but for the tests whose names begin with on_every_engine. Prints and
    exits as scripts/run-tests wants it."""
    tests = subprocess.check_output([program, "-test.list=^Test"], text=True).split()
    runs = [(test, engine) for i, test in enumerate(reversed(tests))  # those of watches are long
            for engine in ENGINES
            if test.startswith(on_every_engine) or engine == ENGINES[i % len(ENGINES)]
            if any(word in test for word in sys.argv[1:] or [""])]
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory, ThreadPoolExecutor(AT_ONCE) as pool:
        tempfile.tempdir = os.environ["TMPDIR"] = memory  # or a busy disk makes an election too long
        counts = sum(pool.map(lambda run: run_test(program, *run), runs), Counter())
    print(f"{counts['PASS']} passed, {counts['FAIL']} failed, {counts['SKIP']} skipped")
    sys.exit(1 if counts["FAIL"] or not counts["PASS"] else 0)
