"""What a node says about files that it cannot use, and that it leaves them alone."""

import base64
import http.client
import json
import resource

import pytest

from stopped_nodes import SETTINGS
from synod_cluster import LOCAL, OK, PATIENCE, REFUSED, Cluster, synod, wait_for

KEYS = 24


def value(number, repeats=20000):
    return f"<{number}>" * repeats


def fill(c, repeats=20000):
    """Leaves node 1 stopped, with a trimmed log and all keys in its state."""
    for i in range(KEYS):
        c.put(f"k{i:02}\n", value(i, repeats))
    wait_for(lambda: c.cli("hash").returncode == OK, "the values to be on all disks")
    wait_for(lambda: c[1].metric("synod_log_first_index") > 4, "the trim")
    c[1].kill()  # A clean stop would leave the write-ahead files empty.


def contents(node, pattern):
    return {p.relative_to(d): p.read_bytes() for d in node.files(pattern) for p in d.rglob("*") if p.is_file()}


def test_a_node_serves_all_keys_once_an_emptied_file_is_back():
    with Cluster(nodes=1, sections=SETTINGS) as c:
        c.start()
        c.restart()
        fill(c)
        for pattern in "state/*.log", "state/series/*.log":
            path = max(c[1].files(pattern))
            kept = path.read_bytes()
            path.write_bytes(b"")
            before = contents(c[1], "state"), contents(c[1], "log")
            c[1].start()
            assert c[1].wait() == LOCAL
            assert (contents(c[1], "state"), contents(c[1], "log")) == before
            path.write_bytes(kept)
        c.start()
        assert all(c.get(f"k{i:02}\n") == value(i) for i in range(KEYS))


@pytest.mark.parametrize(("repeats", "pattern"), [(1, "state*/*.log"), (1000, "state*/**/*.log")])
def test_a_state_that_has_lost_all_flushes_is_not_taken_for_an_empty_one(repeats, pattern):
    with Cluster(sections=SETTINGS) as c:
        c[1].start()
        c[1].says("serving clients")
        c[1].stop()  # The next start puts the empty state into a table.
        c.start()
        fill(c, repeats)
        for path in c[1].files(pattern):
            path.write_bytes(b"")
        before = contents(c[1], "state*")
        assert synod("check", "--data-dir", c[1].data_dir).returncode == REFUSED
        c.start(1)
        assert c.get("k01\n", node=1) == value(1, repeats)
        assert contents(c[1], "damaged-*/state*") == before


def test_a_list_that_meets_damage_says_so_and_the_log_names_the_key_once():
    def list_meets_damage():
        error = c.cli("get", "k", "--prefix", flags=["--timeout", "300ms"]).stderr
        assert b"compact" not in error, error
        return b"is damaged" in error

    with Cluster(nodes=1, sections=SETTINGS) as c:
        c.start()
        fill(c)
        for path in c[1].files("state/*.val"):
            path.write_bytes(path.read_bytes().replace(b"<20>", b"=20>", 1))
        c.start()
        for _ in range(2):
            wait_for(list_meets_damage, "the list to fail")
        c[1].stop()
        assert c[1].log().count('the value of the key "k20\\x0a" at revision') == 1


def test_the_log_also_names_a_key_that_was_lost_with_its_small_value():
    with Cluster(nodes=1, sections=SETTINGS | {"limits": {"log_keep_entries": 8, "values_cache_bytes": 0}}) as c:
        c.start()
        fill(c, 300)
        c.start()
        for path in c[1].files("state/series/*.ldb"):
            with path.open("r+b") as file:
                file.write(b"damage")
        wait_for(lambda: b"is damaged" in c.cli("get", "k00\n", flags=["--timeout", "300ms"]).stderr, "the get to fail")
        c[1].says('the value of the key "k00\\x0a" at revision')


def test_a_read_without_file_descriptors_advises_raising_the_limit():
    with Cluster(nodes=1, sections=SETTINGS) as c:
        c.start()
        fill(c)
        c.start()
        connection = http.client.HTTPConnection(c[1].endpoint, timeout=PATIENCE)
        connection.request("GET", "/version")
        connection.getresponse().read()
        limits = resource.prlimit(c[1].pid, resource.RLIMIT_NOFILE)
        resource.prlimit(c[1].pid, resource.RLIMIT_NOFILE, (10, limits[1]))  # The event loop holds the lower ones.
        connection.request("POST", "/v3/kv/range", json.dumps({"key": base64.b64encode(b"k00\n").decode()}))
        assert connection.getresponse().status == 503
        connection.close()
        c[1].says("ulimit -n")
        resource.prlimit(c[1].pid, resource.RLIMIT_NOFILE, limits)
        assert c.get("k00\n")
        assert "member replace" not in c[1].log() and "has found damage" not in c[1].log()
