# run-tests: long
"""Follows the rescue procedure of docs/guide/disks.md on real damage, with the commands of that page."""

import contextlib
import json
import os
import shutil
from pathlib import Path

import pytest

from console import NETWORK, blocks, machine, runner
from fault_table import b64, fill, held, strike, write
from synod_cluster import OK, Cluster, synod, wait_for

pytestmark = pytest.mark.needs("jq")

BACK_UP, WAIT, COPY, GET, DUMP, IMPORT = blocks("docs/guide/disks.md")
(COPY_AGAIN,) = blocks("docs/guide/disks.md", "sh")
FLIP_VALUE = "flip <a-7> state/*.val"


@contextlib.contextmanager
def cluster(nodes, heal="auto"):
    """Gives nodes that soon trim their logs and scrub, and a function that runs a block of the page."""
    sections = {
        "node": {"heal": heal},
        "timing": {"gossip_ms": 50, "grace_ms": 500},
        "limits": {"log_keep_entries": 16, "values_cache_bytes": 0},
        "storage": {"scrub_pause_ms": "1s"},
    }
    with Cluster(nodes=nodes, sections=sections) as c, machine(Path(c.dir, "you")) as shell:
        run_block = runner(Path(c.dir), lambda _: shell)

        def run(text):
            for i in c.ids:
                text = text.replace(f"{NETWORK}{i}:2379", c[i].endpoint)
            run_block(text.replace("db1$", "you$").replace("./synod", c[1].data_dir))

        run(f"you$ export SYNOD_ENDPOINTS={','.join(c.endpoints)}\n")
        yield c, run


def damage(c, accident, *ids):
    """Strikes these nodes, and waits until they have noticed. None of them can heal before all are struck."""
    for node in c.nodes.values():
        node.pause()
    for i in ids:
        strike(c[i], accident)
    for i in ids:
        c[i].resume()
    for i in ids:
        c[i].says("has found damage")
    for i in set(c.ids) - set(ids):
        c[i].resume()


def restore(c, name):
    c.kill()
    for node in c.nodes.values():
        shutil.rmtree(node.data_dir)
        flags = "-c", c.config_path, "--node", node.id, "--data-dir", node.data_dir
        assert synod("snapshot", "restore", Path(c.dir, "you", name), *flags).returncode == OK
    c.start()


def failing(block):
    """Makes the last command of a block succeed only if it fails."""
    return block.rstrip() + "; [ $? != 0 ]\n"


@pytest.mark.parametrize("accident", [FLIP_VALUE, "flip <a-38> log/*"])
def test_one_damaged_node_heals(accident):
    with cluster(3) as (c, run):
        keys, _ = fill(c)
        damage(c, accident, 1)
        run(BACK_UP)
        wait_for(lambda: c[1].files("damaged-*"), "the node to heal")
        run(WAIT)
        assert held(c[1]) == keys


def test_two_damaged_nodes_that_ask_are_rebuilt_in_turn():
    with cluster(3, heal="ask") as (c, run):
        keys, _ = fill(c)
        damage(c, FLIP_VALUE, 1, 3)
        run(BACK_UP)
        for i in 1, 3:
            c.stop(i)
            Path(c[i].data_dir, "rebuild").touch()
            c.start(i)
            assert held(c[i]) == keys
        run(WAIT)


def test_nodes_whose_states_are_all_deleted_still_give_a_backup():
    with cluster(3) as (c, run):
        keys, _ = fill(c, large=False)
        damage(c, "rm -r state", *c.ids)
        run(BACK_UP)
        restore(c, "rescue.snap")
        assert held(c[1]) == keys


def test_a_copy_gives_a_backup_without_a_quorum():
    with cluster(3) as (c, run):
        keys, _ = fill(c)
        c.kill(2, 3)
        run(COPY)
        restore(c, "rescue.snap")
        assert held(c[1]) == keys


def test_a_backup_succeeds_without_the_damaged_key():
    with cluster(3) as (c, run):
        keys, _ = fill(c)
        damage(c, FLIP_VALUE, *c.ids)
        run(failing(BACK_UP) + failing(GET))
        c[1].says('the value of the key "a-7"')
        run("you$ synod del a-7 && synod compact now\n")
        run(BACK_UP.rstrip() + "   # repeat until it succeeds\n")
        restore(c, "rescue.snap")
        del keys["a-7"]
        assert held(c[1]) == keys


@pytest.mark.parametrize("source", ["node", "directory", "copy"])
def test_saved_keys_update_an_older_backup(source):
    with cluster(1) as (c, run):
        keys, _ = fill(c, large=source != "node")
        run("""\
you$ synod snapshot save old.snap && synod put b-leased x --ttl 1h
you$ synod put b-deleted x && synod del b-deleted
""")
        later = {"a-2": "changed", "b-empty": "", "b-later": "new"}
        write(c, later)
        if source == "node":
            damage(c, "rm -r state", 1)
            run(GET)
        else:
            damage(c, FLIP_VALUE, 1)
            run(failing(COPY))
            # That is what cp leaves of a table with a bad sector.
            tables = [path.relative_to(c[1].data_dir) for path in c[1].files("state/*/*.ldb")]
            assert tables
            for table in tables:
                os.truncate(Path(c.dir, "you/copy", table), 512)
        if source == "directory":
            c.kill()
            run(DUMP)
        elif source == "copy":
            run("".join("you$ " + COPY_AGAIN.replace("FILE", str(table)) for table in tables))
            run(DUMP.replace("./synod", "copy"))
        saved = {kv["key"] for kv in json.loads(Path(c.dir, "you/keys.json").read_text())["kvs"]}
        assert saved >= {b64(key) for key in keys if key != "a-7"}
        restore(c, "old.snap")
        run(IMPORT)
        assert held(c[1]) == keys | later
