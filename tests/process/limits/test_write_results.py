# run-tests: long
"""Under a real memory limit, bursts of transactions that write and read only wait, and the node lives."""

import contextlib
import subprocess

import pytest

from cgroups import MIB, LimitedCluster
from load import BENCH
from synod_cluster import OK, PATIENCE, wait_for
from txn_burst import Burst, get, put_and

LIST = get(b"k", b"l", limit=120)
GETS = [get(b"k%03d" % i) for i in range(120)]


@pytest.fixture
def c():
    with LimitedCluster(64 * MIB, nodes=1) as cluster:
        cluster.start()
        flags = "--sequential --timeout=5m --total 120 --key-space 120 --key-size 4 --value-size 200"
        subprocess.run([BENCH, "put", "--endpoints", cluster[1].endpoint, *flags.split()], check=True)
        yield cluster
        assert cluster.oom_kills() == 0


def pump_until(bursts, condition, what):
    def step():
        for burst in bursts:
            burst.pump()
        return condition()

    wait_for(step, what, timeout=8 * PATIENCE, step=0.001)


@pytest.mark.parametrize(
    ("txn", "connections"),
    [
        (put_and(LIST), 2),
        (put_and(*GETS), 2),
        (put_and(LIST, value=b"v" * 10000), 2),
        (put_and(LIST, value=b"v" * 10000), 20),
    ],
    ids=range(4),
)
def test_clients_that_read_get_every_response(c, txn, connections):
    calls = 2000 // connections
    with contextlib.ExitStack() as stack:
        bursts = [Burst(c[1], [txn] * calls, reads=True) for _ in range(connections)]
        for burst in bursts:
            stack.callback(burst.close)
        pump_until(bursts, lambda: all(burst.done() for burst in bursts), "the responses")
        for burst in bursts:
            assert not burst.closed and len(burst.answered) == calls
            assert burst.received > calls * 120 * 200


def test_clients_that_read_nothing_are_closed_and_others_go_on(c):
    with contextlib.ExitStack() as stack:
        deaf = [Burst(c[1], [put_and(LIST)] * 30, reads=False) for _ in range(150)]
        for burst in deaf:
            stack.callback(burst.close)
        pump_until(deaf, lambda: not any(burst.output or burst.unsent for burst in deaf), "the requests to leave")
        assert c.cli("put", "plain", "1").returncode == OK
        swap = stack.enter_context(contextlib.closing(Burst(c[1], [put_and(GETS[0])] * 100, reads=True)))
        pump_until([*deaf, swap], swap.done, "the small responses")
        assert not swap.closed and len(swap.answered) == 100
        pump_until(deaf, lambda: any(burst.closed for burst in deaf), "a connection to be closed")
        honest = stack.enter_context(contextlib.closing(Burst(c[1], [put_and(LIST)] * 100, reads=True)))
        pump_until([*deaf, honest], honest.done, "the responses")
        assert not honest.closed and len(honest.answered) == 100
        c[1].says("has stopped reading")
