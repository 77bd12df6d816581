"""Keeps the page cache out of the comparison of `scripts/bench --base`.

The kernel may drop a file's pages at any time, and a round that reads them from the disk says little about the build.
"""

from collections.abc import Callable, Iterable
from typing import Any

Figures = dict[str, Any]
Runs = dict[str, dict[str, list[Figures]]]  # Each work has a list of rounds for each system.

WARM_READ_MAX = 0.02  # A round has lost the cache if more than this share of its bytes came from the disk.
COLD_WORKS = {"objects: cold list"}  # These are meant to read from the disk.


def lost(work: str, run: Figures) -> bool:
    return work not in COLD_WORKS and bool(run.get("read_per_byte", 0) > WARM_READ_MAX)


def repeat(runs: Runs, works: Iterable[str], system: str, experiment: Callable[[], None]) -> None:
    """Repeats the experiment that adds a round to these works, if one of their rounds has lost the cache. A new round
    stays only in place of such a round, and only if it has kept the cache."""
    before = {work: list(runs[work][system]) for work in works if system in runs[work]}
    if not any(lost(work, run) for work, rounds in before.items() for run in rounds):
        return
    experiment()
    for work, rounds in before.items():
        warm = [run for run in runs[work][system][len(rounds) :] if not lost(work, run)]
        runs[work][system] = [warm.pop() if warm and lost(work, run) else run for run in rounds]


def mostly_lost(runs: Runs, work: str, system: str) -> bool:
    rounds = runs.get(work, {}).get(system, [])
    return 2 * sum(lost(work, run) for run in rounds) > len(rounds)


def failures(runs: Runs, base: str) -> list[str]:
    """Returns the works in which only the new build keeps reading from the disk. `base` is ENGINE@COMMIT."""
    system = base.partition("@")[0]
    return [
        work
        for work, rounds in runs.items()
        if base in rounds and mostly_lost(runs, work, system) and not any(lost(work, run) for run in rounds[base])
    ]
