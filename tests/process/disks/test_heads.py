# run-tests: long
"""DIR/heads, by which the start of a large state in format 4 skips its values (docs/internals/storage-format.md)."""

import json
import re
import shutil
import subprocess
from pathlib import Path

from disk_damage import append_hole
from load import BENCH
from stopped_nodes import do, start_in_format_4
from synod_cluster import Cluster, wait_for

VALUE_BYTES, KEYS = 500_000, 700
MISFIT = "does not match the state"


def put(c, count):
    flags = f"--total {count} --key-space {KEYS} --sequential --clients 8 --value-size {VALUE_BYTES} --timeout 60s"
    subprocess.run([BENCH, "put", "--endpoints", c[1].endpoint, *flags.split()], capture_output=True, check=True)


def contents(c):
    """All that the index knows."""
    return json.loads(do(c, "get", "", "--prefix", "--keys-only", "-w", "json"))["kvs"], c.status()[1]["dbSizeInUse"]


def restart_reads_values(c, meanwhile=lambda: None):
    before = contents(c)
    c.kill()
    meanwhile()
    seen = len(c[1].log())
    c.start()
    assert contents(c) == before
    return bool(re.search(r"read \d+ MB of", c[1].log()[seen:]))


def test_a_start_skips_the_values_and_takes_no_cache_that_is_wrong():
    with Cluster(nodes=1, sections={"limits": {"log_keep_bytes": "16MiB"}}) as c:
        heads, old = Path(c[1].data_dir, "heads"), Path(c.dir, "old heads")

        def put_back():
            shutil.rmtree(heads)
            shutil.copytree(old, heads)

        def catch_up():
            for _ in range(KEYS * VALUE_BYTES // 2**24 + 2):  # each flush adds 16 MiB
                c.put("small", "1")
                do(c, "compact", "now", "--physical")

        start_in_format_4(c)
        put(c, KEYS)
        catch_up()
        assert not restart_reads_values(c, lambda: shutil.copytree(heads, old))

        put(c, 20)
        assert not restart_reads_values(c, put_back), "a cache that only lacks new records is good"
        do(c, "del", "k000000000000003")
        do(c, "compact", "now", "--physical")
        assert not restart_reads_values(c)
        assert MISFIT not in c[1].log()

        assert restart_reads_values(c, put_back), "it has records that are deleted"
        assert MISFIT in c[1].log()
        catch_up()
        assert not restart_reads_values(c)

        assert restart_reads_values(c, lambda: (heads / "CURRENT").write_text("nonsense"))
        catch_up()
        assert restart_reads_values(c, lambda: append_hole(c[1], "state*")), "the records need all checks"
        catch_up()
        do(c, "cluster", "format", "5")
        put(c, 20)
        assert not restart_reads_values(c) and heads.exists(), "the old records still need the cache"
        do(c, "defrag")
        c.put("small", "2")
        wait_for(lambda: not heads.exists(), "a converted state to drop the cache")
        assert not restart_reads_values(c)


def test_a_state_that_does_not_open_takes_its_cache_with_it():
    with Cluster(nodes=1) as c:
        heads = Path(c[1].data_dir, "heads")
        c.start()
        c.put("a", "1")
        c.kill()
        shutil.copytree(Path(c[1].data_dir, "state/series"), heads)
        Path(c[1].data_dir, "state/CURRENT").write_text("nonsense")
        c.start()
        assert not heads.exists()
