"""A command's write applies once beside a table of sessions that turns over (docs/guide/guarantees.md)."""

import contextlib
import json
import socket
import threading

import pytest

from commands import said
from synod_cluster import OK, Cluster, LocalCluster, wait_for

SESSIONS = 16
SMALL = {"limits": {"sessions_max": SESSIONS}}
VALUE = "the-value"


def turn_over(c, node=1):
    for i in range(2 * SESSIONS):
        c.put("other", str(i), node=node)


def version(c, key):
    return json.loads(c.cli("get", key, "-w", "json").stdout)["kvs"][0]["version"]


@contextlib.contextmanager
def proxy(node, before_write):
    """Yields the endpoint of a proxy that calls `before_write` whenever VALUE is about to pass it."""

    def carry(source, sink, upward):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if upward and VALUE.encode() in data:
                    before_write()
                sink.sendall(data)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                client = sockets.enter_context(listener.accept()[0])
                server = sockets.enter_context(socket.create_connection((node.host, node.client_port)))
                for ends in (client, server, True), (server, client, False):
                    threading.Thread(target=carry, args=ends, daemon=True).start()

    with contextlib.ExitStack() as sockets:
        listener = sockets.enter_context(socket.create_server(("127.0.0.1", 0)))
        threading.Thread(target=accept, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"


def test_a_late_copy_is_refused_after_an_eviction_and_a_restart():
    held, release = threading.Event(), threading.Event()

    def hold():
        held.set()
        release.wait()

    with Cluster(nodes=1, sections=SMALL) as c:
        c.start()
        turn_over(c)
        c.restart(1)
        with proxy(c[1], hold) as slow:
            c.put("k", VALUE, endpoints=[slow, c[1].endpoint], flags=["--timeout=9s"])
            assert held.is_set()
            c.put("k", "newer")
            turn_over(c)
            last = c[1].metric("synod_log_last_index")
            release.set()
            wait_for(lambda: c[1].metric("synod_log_last_index") > last, "the late copy in the log")
        assert (c.get("k"), version(c, "k")) == ("newer", 2)


def test_a_client_that_is_slower_than_the_table_still_writes_once():
    with Cluster(nodes=1, sections=SMALL) as c:
        c.start()
        with proxy(c[1], lambda: turn_over(c)) as slow:
            c.put("k", VALUE, endpoints=[slow], flags=["--timeout=1h"])
        assert version(c, "k") == 1


@pytest.mark.parametrize("fault", ["isolate n1", "slow n1 5s"])
def test_a_first_endpoint_that_is_cut_off_or_lags_costs_no_write(fault):
    with LocalCluster(sections=SMALL) as c:
        c.command("up", "--detach")
        c.command(*fault.split())
        wait_for(lambda: c.status()[1].get("synod_date_is_old"), "the node to miss the others")
        turn_over(c, node=2)
        said(c.cli("put", "k", VALUE, flags=["--timeout=1h"]), OK)
