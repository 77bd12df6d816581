# run-tests: sanitized, also in tsan-test
"""Large answers: each way to one, and the pages of `synod get`."""

import json
import subprocess

from synod_cluster import OK, PATIENCE, REFUSED, SYNOD, Cluster
from turns import Measured, reads


def test_every_way_to_a_large_answer_gives_one():
    """A part of the values is in the cache. tests/unit/kv/api/test_api_large.c checks that these answers are
    made in steps, and turns.py measures how long a step takes."""
    with Cluster(nodes=1, sections={"limits": {"values_cache_bytes": "4MiB"}}) as c:
        m = Measured(c)
        ways = reads(m.fill(30000, 256))
        m.grant(15000)
        for name, way in ways.items():
            assert m.ask(*way) > 0, name


def fill(c, keys, value):
    for first in range(0, keys, 100):
        puts = "".join(f"put k{i:05} {value}\n" for i in range(first, first + 100))
        assert c.cli("txn", stdin=f"\n{puts}\n\n").returncode == OK


def test_get_pages_make_one_answer():
    limits = {"response_bytes_max": "64KiB"}
    with Cluster(nodes=1, sections={"limits": limits}) as c:
        c.start()
        fill(c, 500, "v" * 1000)
        keys = [f"k{i:05}".encode() for i in range(500)]
        get = ("get", "--prefix", "k")
        assert c.cli(*get).stdout.split()[::2] == keys
        assert c.cli(*get, "--order", "descend", "--limit", "333").stdout.split()[::2] == \
            keys[:-334:-1]
        for limit in (0, 250, 500):
            paged = json.loads(c.cli(*get, "--keys-only", "--limit", str(limit), "-w", "json").stdout)
            whole = c.cli(*get, "--keys-only", "--limit", str(limit), "--sort-by", "create", "-w", "json")
            assert paged == json.loads(whole.stdout) and paged["count"] == 500
        result = c.cli(*get, "--sort-by", "create")
        assert result.returncode == REFUSED and not result.stdout, result
        for text in (b"--limit", b"vs. 65536", b"limits.response_bytes_max"):
            assert text in result.stderr, result


def get_with_a_pause(c, meanwhile):
    """The first page does not fit into the pipe, so the command waits in it."""
    with subprocess.Popen([SYNOD, "get", "--prefix", "k", "--endpoints", ",".join(c.endpoints)],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as get:
        first = get.stdout.read(1)
        meanwhile()
        out, err = get.communicate(timeout=PATIENCE)
    return get.returncode, (first + out).split()[::2], err


def test_get_keeps_its_revision_at_another_node_or_says_that_it_is_gone():
    with Cluster(nodes=3) as c:
        c.start()
        fill(c, 300, "v" * 8000)

        def change_and_kill():
            assert c.cli("del", "--range", "k00200", "k00250").returncode == OK
            c.kill(1)

        code, keys, err = get_with_a_pause(c, change_and_kill)
        assert code == OK and keys == [f"k{i:05}".encode() for i in range(300)], (code, err)

        def compact():
            c.put("a", "1")
            assert c.cli("compact", "6").returncode == OK

        code, keys, err = get_with_a_pause(c, compact)
        assert code == REFUSED and len(keys) == 16, (code, err)
        assert b"after 16 of 250 keys: revision 5 was compacted" in err, err
