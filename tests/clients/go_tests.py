"""Builds the programs of go/, and runs Go tests: each in a process of its own, with new clusters.

pytest's -k chooses tests, and ENGINE the engine.
"""

import functools
import os
import re
import select
import socketserver
import subprocess
import threading
import traceback
from collections import Counter

import pytest

from commands import Newcomer, done, wait_members
from synod_cluster import OK, ROOT, Cluster, synod

ENGINES = os.environ.get("ENGINE", "").split() or ("raft", "multipaxos", "paxos")
VERDICTS = {"PASS": "passed", "FAIL": "failed", "SKIP": "skipped"}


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


def run_test(program, environment, test, engine):
    """Returns the output if it has failed, and the verdicts of the subtests that have none of their own."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Orders) as server:
        server.engine, server.failures = engine, ""
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        result = subprocess.run([program, "-test.v", f"-test.run=^{test}$", "-test.timeout=15m"],
                                errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                cwd=ROOT, env={**os.environ, **environment, "ENGINE": engine,
                                               "CLUSTERS": "%s:%d" % server.server_address})
        server.shutdown()
    cases = re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+) \(", result.stdout, re.MULTILINE)
    counts = Counter(VERDICTS[verdict] for verdict, name in cases
                     if not any(other.startswith(name + "/") for _, other in cases))
    if result.returncode == 0 and not server.failures:
        return None, counts
    return result.stdout + server.failures, counts | Counter(failed=1)


def go_cases(program, on_every_engine=(), **environment):
    """Returns a case that has the tests of the program as its parameters. The engines take turns,
    except in the tests whose names begin with on_every_engine."""
    tests = subprocess.check_output([program, "-test.list=^Test"], text=True).split()
    runs = [(test, engine) for i, test in enumerate(reversed(tests))  # those of watches are long
            for engine in ENGINES
            if test.startswith(on_every_engine) or engine == ENGINES[i % len(ENGINES)]]
    assert runs, f"{program} has no tests"

    @pytest.mark.parametrize("test, engine", runs)
    def case(test, engine, go_results, record_property):
        failure, counts = go_results[test, engine].result()
        record_property("subtests", counts)
        if failure is not None:
            pytest.fail(failure, pytrace=False)

    case.run = functools.partial(run_test, program, environment)
    return case
