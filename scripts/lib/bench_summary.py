"""The tables that `scripts/bench --into` writes into the README and docs/guide/performance.md."""

import re
import sys
from pathlib import Path
from typing import Any

from bench_report import CPU, P_50, P_99, RATE, STEADY_RATE, Figure, Report
from bench_spread import rounded

NAMES = ["one", "steady", "get", "watch", "resume", "lists", "leveldb", "tls", "failover"]  # These give the rows below.
COLUMNS = {"etcd": "etcd", "raft": "Raft", "paxos": "Basic Paxos", "multipaxos": "Multi-Paxos"}
ROWS = {
    "256-byte puts": ("put on segments", RATE),
    "256-byte puts, log on LevelDB": ("put on leveldb", RATE),
    "256-byte puts, 64 clients": ("put of 64 clients", RATE),
    "256-byte puts with TLS": ("put with TLS", RATE),
    "12 kB puts": ("fill on segments", RATE),
    "12 kB puts, log on LevelDB": ("fill on leveldb", RATE),
    "puts with 100 watchers each": ("watch", RATE),
    "256-byte gets": ("get", RATE),
    "256-byte gets with TLS": ("get with TLS", RATE),
    "keys listed, store within the cache": ("lists: list", RATE),
    "keys listed, store beyond the cache": ("lists: large list", RATE),
    "median put latency, one client": ("one", P_50),
    f"p99 put latency at {STEADY_RATE:,} puts/s": ("steady", P_99),
    "p99 put latency, 256 clients": ("put on segments", P_99),
    "CPU time per put": ("put on segments", CPU),
    "CPU time per resumed watch": ("resume", CPU),
    "CPU time per keep-alive, one client": ("one keep-alive", CPU),
    "failover after `kill -9`": ("failover", Figure("seconds", " ms", 0.001)),
}
HEADLINES = [
    "256-byte puts, log on LevelDB",
    "256-byte puts",
    "256-byte gets",
    "keys listed, store within the cache",
    "keys listed, store beyond the cache",
]
MARKED = re.compile(r"(<!-- begin of the (summary|headlines|results) -->\n).*?(<!-- end of the \2 -->\n)", re.DOTALL)


def cell(report: Any, title: str, system: str, *, spread: bool) -> str:
    work, figure = ROWS[title]
    if system == "etcd" and work.endswith("leveldb"):
        return cell(report, title.removesuffix(", log on LevelDB"), system, spread=spread)
    median = report.median(work, system, figure)
    if median is None:
        sys.exit(f'bench: these results lack "{title}" for {system}; run: scripts/bench summary')
    text = report.text_with_spread(work, system, figure) if spread else rounded(median, 0)
    return f"{text}{report.failed(work, system)}"


def table(report: Report, corner: str, titles: list[str], *, spread: bool) -> str:
    rows = [[title, *(cell(report, title, system, spread=spread) for system in COLUMNS)] for title in titles]
    head, *lines = (f"| {' | '.join(row)} |\n" for row in [[corner, *COLUMNS.values()], *rows])
    return f"{head}|---|{'--:|' * len(COLUMNS)}\n{''.join(lines)}"


def section(report: Any, kind: str) -> str:
    if kind == "headlines":
        return table(report, "per second", HEADLINES, spread=False).replace("puts |", "puts, log on segments |")
    if kind == "summary":
        return f"{table(report, 'load', list(ROWS), spread=True)}\nMeasured with {report.about}\n"
    return str(report.summary())


def write_into(paths: list[str], report: Report) -> None:
    """Replaces the marked part of each page. If a mark or a result is missing, no page changes."""
    texts = {}
    for path in map(Path, paths):
        old = path.read_text("utf-8", "surrogateescape")
        texts[path], count = MARKED.subn(lambda mark: f"{mark[1]}\n{section(report, mark[2])}\n{mark[3]}", old)
        if not count:
            sys.exit(
                f"bench: {path} needs a line <!-- begin of the results -->, and after it a line "
                "<!-- end of the results -->; for a shorter table, write summary or headlines in place of results"
            )
    for path, text in texts.items():
        path.write_text(text, "utf-8", "surrogateescape")
