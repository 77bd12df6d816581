"""The steps of `synod repair`, as an operator takes them."""

from pathlib import Path

from commands import Newcomer, wait_members
from synod_cluster import OK, synod, wait_for

FAST = {"timing": {"gossip_ms": 50, "reconnect_max_ms": 200}}


def plan(*nodes):
    return synod("repair", "plan", "--data-dir", *[getattr(n, "data_dir", n) for n in nodes])


def planned(*nodes):
    """The words of the command that the plan prints."""
    result = plan(*nodes)
    assert result.returncode == OK, result
    return result.stdout.decode().splitlines()[-1].split()[1:]


def repair(c, heir, *others):
    assert synod(*planned(heir, *others), "--yes").returncode == OK
    c.start(heir.id, ready=False)
    wait_for(heir.ready, "the heir")


def files(node):
    return {p: p.read_bytes() for p in Path(node.data_dir).rglob("*") if p.is_file()}


def grow(c, *data_dirs):
    """Adds two nodes to the one that runs."""
    voters = c.running()
    for data_dir in (*data_dirs, None, None)[:2]:
        node = Newcomer(c).invite()
        node.data_dir = data_dir or node.data_dir
        node.start()
        wait_for(node.ready, "the new node")
        voters.append(node.id)
    wait_members(c, voters)
    c.wait_equal()
