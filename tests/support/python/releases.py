"""The earlier releases that tests/upgrade-from names."""

from pathlib import Path

from synod_cluster import ROOT


def upgrade_sources():
    """Returns the commit of each version, oldest first."""
    lines = Path(ROOT, "tests/upgrade-from").read_text().splitlines()
    return dict(line.split() for line in lines if not line.startswith("#"))
