# run-tests: long
"""Three nodes with 128 MiB and a nearly full state survive everything at once.

`make memory-mix` runs many rounds with a fresh seed. The seed decides the loads and the faults, but not their timing.
"""

import base64
import contextlib
import json
import os
import random
import socket
import subprocess
import time

import pytest

from cgroups import MIB, LimitedCluster
from load import BENCH
from shim import start_with_shims
from synod_cluster import OK, PATIENCE, wait_for
from txn_burst import Burst, get, put_and

SEED = int(os.environ.get("MIX_SEED", "1"))
ROUNDS = int(os.environ.get("MIX_ROUNDS", "2"))
LIMIT = 128 * MIB
ROUND_S = 4
ENGINES = ["paxos", "raft", "multipaxos"]
FAULTS = ["slow disk", "hung log", "hung state", "restart", "pause", "no quorum", "none"]


def keys(first, end):
    return {"key": base64.b64encode(first.encode()).decode(), "range_end": base64.b64encode(end.encode()).decode()}


ALL = keys("k", "l")
LARGE = keys("k01", "k1")  # The large values have the only keys of three bytes.

TXNS = [
    put_and(get(b"k1", b"l", limit=120)),
    put_and(*(get(b"k%02d" % (i % 10)) for i in range(120))),
    put_and(get(b"k01"), value=b"v" * 3000),
]


class Mix:
    def __init__(self, c):
        self.c = c
        self.random = random.Random(SEED)
        self.shims = start_with_shims(c)
        self.stack = contextlib.ExitStack()  # ends the clients and the fault of a round
        self.readers = []
        self.bursts = []
        self.peak = self.received = self.answered = 0

    def revision(self):
        return int(min(self.c[i].metric("etcd_debugging_mvcc_current_revision") for i in self.c.running()))

    def fill(self):
        node = self.c[1]
        seed = 0
        while node.metric("synod_state_memory_bytes") < 0.93 * node.metric("synod_state_memory_max_bytes"):
            seed += 1
            assert self.c.put_keys(seed, 2000)
            self.c.wait_equal()

    def bench(self, flags):
        nodes = self.random.sample(self.c.endpoints, self.random.choice([1, 3]))
        print(flags, "at", len(nodes))
        command = [BENCH, *flags.split(), "--endpoints", ",".join(nodes), "--duration=1h", f"--seed={SEED}"]
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)

    def reader(self, path, request):
        """Starts a client that reads fast, slowly or not at all."""
        node = self.c[self.random.choice(self.c.running())]
        client = self.stack.enter_context(socket.create_connection((node.host, node.client_port), PATIENCE))
        body = json.dumps(request)
        client.sendall(
            f"POST /v3/{path} HTTP/1.1\r\nHost: {node.endpoint}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
        )
        client.setblocking(False)
        self.readers.append((client, self.random.choice([0, 0, 2000, 20000, MIB])))

    def start_clients(self):
        choice = self.random.choice
        revision = self.revision()
        self.bench(f"put --key-space 1000 --value-size {choice([8, 256, 3000])} --clients {choice([1, 64, 512])}")
        large = "--key-space 10 --key-size 3"
        self.bench(f"put {large} --value-size {choice([100000, 1000000, 1500000])} --clients {choice([4, 16, 64])}")
        self.bench(f"get {large} --consistency {choice('ls')} --clients {choice([4, 256])}")
        self.readers = []
        for _ in range(30):
            self.reader("kv/range", choice([ALL, LARGE, ALL | {"limit": 500}]))
            start = {"prev_kv": choice([False, True]), "start_revision": revision - self.random.randrange(200)}
            self.reader("watch", {"create_request": choice([ALL, LARGE]) | start})
        self.reader("kv/compaction", {"revision": revision - 200})
        self.bursts = []
        for _ in range(6):
            burst = Burst(self.c[choice(self.c.running())], [choice(TXNS)] * 1000, reads=choice([False, True]))
            self.bursts.append(self.stack.enter_context(contextlib.closing(burst)))

    def start_fault(self, fault):
        number = self.random.choice(self.c.ids)
        shim = self.shims[number]
        print(fault, "at node", number)
        if fault == "slow disk":
            shim.delay_syncs(300)
            self.stack.callback(shim.delay_syncs, 0)
        elif fault.startswith("hung"):
            shim.hang(fault.split()[1])
            self.stack.callback(shim.hang, None)
        elif fault == "restart":
            self.c[number].kill()
            self.run(1)
            shim.start()
        elif fault != "none":
            for i in [number] if fault == "pause" else set(self.c.ids) - {number}:
                self.c[i].pause()
                self.stack.callback(self.c[i].resume)

    def run(self, seconds):
        for _ in range(20 * seconds):
            for client, size in self.readers:
                with contextlib.suppress(OSError):  # Nothing has come, or the node has ended the call.
                    self.received += len(client.recv(size))
            for burst in self.bursts:
                burst.pump()
                self.answered = max(self.answered, len(burst.answered))
            self.peak = max(self.peak, *(group.held() for group in self.c.groups.values()))
            assert self.c.oom_kills() == 0 and self.peak <= LIMIT
            time.sleep(0.05)

    def round(self, fault):
        self.peak = 0
        with self.stack:
            self.start_clients()
            self.run(1)
            self.start_fault(fault)
            self.run(ROUND_S - 1)
        self.c.wait_ready(timeout=4 * PATIENCE)
        print(f"peak {self.peak // MIB} MiB, revision {self.revision()}, {self.received // MIB} MiB read so far")

    def make_room(self):
        assert self.c.cli("compact", "now", flags=["--timeout", f"{PATIENCE:.0f}s"]).returncode == OK
        wait_for(lambda: not self.c.has_alarm(), "the alarm to clear")

    def need_an_absent_member(self):
        """Stops a member until the logs have left it behind, and then another one."""
        c = self.c
        absent, failing, sender = self.random.sample(c.ids, 3)
        print("long absence of node", absent)
        c.wait_equal()
        last = c[absent].metric("synod_log_last_index") + 20
        c[absent].kill()
        flags = "put --key-space 10 --key-size 3 --value-size 1000000 --total 40 --clients 2 --timeout 5m"
        while c[sender].metric("synod_log_first_index") <= last:
            subprocess.run([BENCH, *flags.split(), "--endpoints", c[sender].endpoint], capture_output=True, check=True)
        c[failing].kill()
        self.shims[absent].start()
        wait_for(lambda: c[absent].http("/livez")[0] == 200, "the member to start")
        self.peak = 0

        def serves():
            self.run(1)
            return c[absent].ready()

        with self.stack:
            self.start_clients()
            wait_for(serves, "the member to catch up", timeout=8 * PATIENCE)
        c[absent].says("has unloaded that state")
        print(f"peak {self.peak // MIB} MiB")
        self.shims[failing].start()
        c.wait_ready(timeout=4 * PATIENCE)


@pytest.mark.parametrize("store", ["segments", "leveldb"])
def test_no_node_is_killed_and_puts_work_at_the_end(store):
    sections = {"storage": {"log": store}, "timing": {"request_timeout_ms": "5m"}}
    with LimitedCluster(LIMIT, engine=ENGINES[SEED % 3], sections=sections) as c:
        print(f"MIX_SEED={SEED}: {c.engine}")
        mix = Mix(c)
        mix.fill()
        faults = mix.random.sample(FAULTS, len(FAULTS))
        for i in range(ROUNDS):
            mix.round(faults[i % len(faults)])
        mix.make_room()
        mix.need_an_absent_member()
        mix.make_room()
        for i in c.ids:
            c.put("last", "x" * 1500000, node=i, flags=["--timeout", f"{PATIENCE:.0f}s"])
        c.wait_equal()
        assert c.oom_kills() == 0 and c.running() == c.ids and mix.received > 0 and mix.answered > 0
