"""Runs the commands of docs/guide/operations.md."""

import pytest

from console import blocks, console

pytestmark = pytest.mark.needs("curl", "etcdctl")


def test_every_command_of_the_page_works():
    with console() as run:
        run("".join(blocks("docs/guide/operations.md")))


def test_the_nightly_backup_keeps_14_files_and_deletes_none_if_it_fails():
    _, endpoints, line = blocks("docs/guide/operations.md", "cron")[0].splitlines()
    night = f"env {endpoints} sh -c '{line.split(' root ')[1]}'"
    count = "you$ ls ../backups | wc -l; ls ../backups | head -1\n"
    with console() as run:
        run("you$ mkdir ../backups && touch ../backups/2001-01-{01..20}.snap\n"
            f"you$ ! {night}\n{count}20 2001-01-01.snap\n")
        run(blocks("docs/guide/operations.md")[0] + f"you$ {night}\n{count}14 2001-01-08.snap\n")
