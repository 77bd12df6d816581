"""Judges what bench_links.py has measured against its targets. bench_report.py turns the rows into tables."""

import statistics
from collections.abc import Callable, Iterator

Figures = dict[str, float]
Runs = dict[str, dict[str, list[Figures]]]  # by work, then by system
Table = tuple[str, list[str], list[list[str]]]  # title, head, rows
# What a cell says, and whether it meets its target; None means that the target does not apply.
Verdict = tuple[str, bool | None]

WIRE_PER_PAYLOAD_MAX, SHARE_MIN, BURST_FACTOR, BURST_EXTRA_SECONDS = 1.2, 0.8, 1.5, 1.0
LOOPBACK_NOISE = 0.05  # two runs of one program differ by about this much
TROUBLES = {"elections": "elections", "disconnects": "lost connections", "failures": "failed calls"}


def troubles(run: Figures) -> str:
    return "".join(f", {words}: {run[name]:,.0f}" for name, words in TROUBLES.items() if run.get(name))


def typical(rounds: list[Figures]) -> Figures:
    """Returns the medians of the rounds, but the worst count of each trouble."""
    figures = {}
    for name, first in rounds[0].items():
        values = [run[name] for run in rounds]
        if name in ("elections", "disconnects", "failures"):
            figures[name] = max(values)
        elif isinstance(first, (int, float)):
            figures[name] = min(values) if name == "recovered" else statistics.median(values)
    return figures


class LinksReport:
    def __init__(self, runs: Runs, judged: bool) -> None:
        """If `judged` is false, the tables have only the results, without targets and verdicts."""
        self.runs, self.judged = runs, judged

    def median(self, work: str, system: str, figure: str) -> float | None:
        values = [run[figure] for run in self.runs.get(work, {}).get(system, [])]
        return statistics.median(values) if values else None

    def wire(self, work: str, system: str, run: Figures) -> Verdict:
        return f"{run['wire_per_payload']:.2f} x", run["wire_per_payload"] <= WIRE_PER_PAYLOAD_MAX

    def sustained(self, work: str, system: str, run: Figures) -> Verdict:
        link = run["link_bytes_per_second"]
        allowed = min(link, self.median("stream on loopback", system, "bytes_per_second") or link)
        share = run["bytes_per_second"] / allowed
        text = f"{share:.0%}{'' if allowed == link else ' of loopback'}{troubles(run)}"
        return text, None if system.partition("@")[0] == "paxos" else share >= SHARE_MIN and not run["elections"]

    def burst(self, work: str, system: str, run: Figures) -> Verdict:
        limit = BURST_FACTOR * run["wire_seconds"] + BURST_EXTRA_SECONDS
        scale = f"of {limit:.1f} s" if self.judged else f"({run['wire_seconds']:.1f} s on the wire)"
        text = f"{'' if run['recovered'] else 'over '}{run['seconds']:.1f} s {scale}{troubles(run)}"
        return text, bool(run["recovered"]) and run["seconds"] <= limit

    def catch_up(self, work: str, system: str, run: Figures) -> Verdict:
        text = f"{'' if run['recovered'] else 'below '}{run['share']:.0%}"
        if run["snapshots"] != work.endswith("snapshot"):
            text += f", snapshots: {run['snapshots']:.0f}"
        return text, bool(run["recovered"]) and run["share"] >= SHARE_MIN

    def loopback(self, work: str, system: str, run: Figures) -> Verdict:
        """Compares ENGINE with ENGINE@PROGRAM, if that was measured too."""
        figures = "ops_per_second", "server_cpu_us_per_op"
        rate, cpu = (self.median(work, system, figure) or 0 for figure in figures)
        baseline = next((other for other in self.runs[work] if other.startswith(system + "@")), "")
        old_rate, old_cpu = (self.median(work, baseline, figure) for figure in figures)
        if not old_rate or not old_cpu:
            return f"{rate:,.0f}/s, {cpu:.1f} µs", None
        met = rate >= old_rate * (1 - LOOPBACK_NOISE) and cpu <= old_cpu * (1 + LOOPBACK_NOISE)
        return f"{rate:,.0f}/s ({rate / old_rate:.2f} x), {cpu:.1f} µs ({cpu / old_cpu:.2f} x)", met

    def table(self, title: str, target: str, name: str, judge: Callable[[str, str, Figures], Verdict]) -> Table:
        """One row for each work "NAME: LABEL". Only this build's engines are held to the targets."""
        title = f"{title}: {target}" if self.judged else title
        works = [work for work in self.runs if work.startswith(name + ": ")]
        systems = list(dict.fromkeys(system for work in works for system in self.runs[work]))

        def cell(work: str, system: str) -> str:
            if system not in self.runs[work]:
                return ""
            text, met = judge(work, system, typical(self.runs[work][system]))
            if not self.judged or met is None or system == "etcd" or "@" in system:
                return text
            return f"{text}: {'met' if met else 'missed'}"

        return (
            title,
            [title, *systems],
            [[work.partition(": ")[2], *(cell(work, s) for s in systems)] for work in works],
        )

    def tables(self) -> Iterator[Table]:
        share = f"at least {SHARE_MIN:.0%}"
        yield self.table("bytes sent per payload byte", f"at most {WIRE_PER_PAYLOAD_MAX}", "sustained", self.wire)
        yield self.table("sustained puts, share of the link", f"{share}, no election", "sustained", self.sustained)
        yield self.table("recovery from a burst", f"{BURST_FACTOR} x its time on the wire + 1 s", "burst", self.burst)
        yield self.table("catching up, share of the link", share, "catch-up", self.catch_up)
        yield self.table("puts and their CPU on loopback", "no worse than the baseline", "loopback", self.loopback)
