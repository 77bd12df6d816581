#!/usr/bin/env python3
"""Runs the commands of docs/operations.md."""

from console import blocks, console
from synod_cluster import SYNOD, run_cases


def test_every_command_of_the_page_works():
    with console() as run:
        run("".join(blocks("docs/operations.md")))


run_cases(globals(), need=(SYNOD, "curl", "etcdctl"))
