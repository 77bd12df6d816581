# run-tests: needs nothing
"""scripts/check-docs knows every page and section that a released program, unit, package or chart names."""

import re
import subprocess
from pathlib import Path

import pytest

from synod_cluster import ROOT

RELEASES = re.findall(r"^([\d.]+) (\w+)$", Path(ROOT, "tests/upgrade-from").read_text(), re.M)
PROGRAMS = "base", "consensus", "kv", "lab", "net", "proto"
PATH = r"docs/[\w/-]+\.\w+(?:#[\w-]+)?"


def lines_with_links(commit, *paths):
    command = "git", "grep", "-h", "docs/", commit, "--", *paths, ":!*.md"
    return subprocess.check_output(command, cwd=ROOT, text=True).splitlines()


def links_of(commit):
    """A program shows only its strings, while users also read the comments of the files in cluster-configs."""
    strings = [line for line in lines_with_links(commit, *PROGRAMS) if not re.match(r"\s*(/?\*|//|#|<!--)", line)]
    text = "\n".join([line.split("/*")[0] for line in strings] + lines_with_links(commit, "cluster-configs"))
    titled = re.findall(rf"'([\w ]+)' in ({PATH})", text)
    return {*re.findall(PATH, text), *(f"{page}#{title.lower().replace(' ', '-')}" for title, page in titled)}


@pytest.mark.needs("git", f"{ROOT}/.git")
@pytest.mark.parametrize("commit", [pytest.param(commit, id=version) for version, commit in RELEASES])
def test_the_list_has_every_link_of_a_release(commit):
    listed = re.search(r"^RELEASED_LINKS = \((.*?)^\)", Path(ROOT, "scripts/check-docs").read_text(), re.M | re.S)[1]
    links = links_of(commit)
    assert links
    assert links - set(re.findall(PATH, listed)) == set()
