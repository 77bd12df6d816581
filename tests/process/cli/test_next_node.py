"""Commands leave a node whose streams fail, although it still answers their other calls."""

import json
import threading
from contextlib import ExitStack, closing
from itertools import islice

import pytest

from commands import said
from lying_proxy import UNAVAILABLE, Proxy, RefusalError
from slow_machine import rerun_if_slow, unless_stalled
from synod_cluster import LOCAL, OK, REFUSED, Cluster, synod


class Sick(Proxy):
    """Each stream gives `answers` responses, and then fails or hangs."""

    def __init__(self, port, answers, hangs):
        super().__init__(port)
        self.answers, self.hangs, self.streams = answers, hangs, 0

    def fail_after(self, responses):
        self.streams += 1
        yield from islice(responses, self.answers)
        if self.hangs:
            threading.Event().wait()
        raise RefusalError(UNAVAILABLE, b"synod: damaged; try another node")

    def watch(self, request):
        return self.fail_after(super().watch(request))

    def snapshot(self):
        return self.fail_after([{2: [1 << 20], 3: [b"x" * 30000]}])


@pytest.fixture(scope="module")
def c():
    with Cluster(nodes=1) as cluster:
        cluster.start()
        cluster.put("key", "first")
        cluster.put("key", "last")
        yield cluster


@pytest.fixture
def sick(c):
    with ExitStack() as stack:
        yield lambda answers, hangs=False: stack.enter_context(closing(Sick(c[1].client_port, answers, hangs)))


def save(path, nodes, *flags):
    return synod("snapshot", "save", path, "-w", "json", "--endpoints", ",".join(n.endpoint for n in nodes), *flags)


@pytest.mark.parametrize("answers", [0, 1])
def test_a_backup_passes_three_sick_nodes_and_keeps_none_of_their_bytes(c, sick, tmp_path, answers):
    nodes = [sick(answers) for _ in range(3)]
    assert json.loads(said(save(tmp_path / "file", [*nodes, c[1]]), OK))["keys"] == 1
    assert [n.streams for n in nodes] == [1, 1, 1]
    assert b"xxxx" not in (tmp_path / "file").read_bytes()


@pytest.mark.parametrize("answers", [0, 1])
def test_a_backup_leaves_a_node_that_hangs(c, sick, tmp_path, answers):
    def attempt(scale):
        node = sick(answers, hangs=True)
        with unless_stalled(0.1 * scale, disk=True):
            said(save(tmp_path / "file", [node, c[1]], f"--timeout={scale}s"), OK)
            assert node.streams == 1

    rerun_if_slow("a backup with a short timeout", attempt)


@pytest.mark.parametrize("streams", [[3], [1, 1, 1]])
def test_a_backup_gives_up_if_all_nodes_are_sick(sick, tmp_path, streams):
    nodes = [sick(1) for _ in streams]
    said(save(tmp_path / "file", nodes), REFUSED, "nothing was saved", "damaged")
    assert [n.streams for n in nodes] == streams
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("answers", [0, 1])
def test_a_watch_passes_two_sick_nodes(c, sick, answers):
    endpoints = [n.endpoint for n in (sick(answers), sick(answers), c[1])]
    result = c.cli("watch", "key", "--rev", 1, "--exec", "grep -qv last", endpoints=endpoints)
    assert (result.returncode, result.stdout) == (LOCAL, b"PUT\nkey\nfirst\nPUT\nkey\nlast\n")
