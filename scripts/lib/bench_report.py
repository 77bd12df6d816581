"""Turns the results of scripts/bench into tables of Markdown, and into the parts of a page.

Results are {"about": text, "systems": [name], "runs": {work: {system: [one dict for each run]}}}.
They may also have "base", the system ENGINE@COMMIT that ENGINE is checked against.
lab/page/report.js describes parts, and draws them.
"""

import collections
import statistics

import bench_cache
import bench_spread
from bench_links_report import LinksReport

# A figure of a run: its name in the run, its unit, and by what to divide it.
Figure = collections.namedtuple("Figure", "key unit divisor", defaults=[1])
RATE, CPU = Figure("ops_per_second", "/s"), Figure("server_cpu_us_per_op", " µs")
P_50, P_99, P_999 = (Figure(f"{p}_us", " ms", 1000) for p in ("p50", "p99", "p999"))
SECONDS, MEMORY, SHARE = Figure("seconds", " s"), Figure("bytes", " MB", 1e6), Figure("cores", " %", 0.01)
WRITTEN, DISK = Figure("written_per_byte", ""), Figure("disk_per_byte", "")
READ = Figure("read_per_byte", "")
LOOP_CPU, CEILING = Figure("loop_cpu_us_per_op", " µs"), Figure("loop_ops_per_second", "/s")
LOOP_WORKS = {"put": "put, 16 / 256", "connections": "put, 256 / 256", "get": "get, 16 / 256",
              "update": "Kubernetes' updates", "objects: put": "put of 12 kB"}

STEADY_RATE = 1000  # etcd holds this many puts a second with room to spare, even on two slow cores.

# Each of these works has the size of its values, and the milliseconds that are added to a sync.
HEALTH_LOADS = {f"puts of {size:,} bytes, {disk}": (size, sync_ms)
                for disk, sync_ms in (("fast syncs", 0), ("syncs of 20 ms", 20)) for size in (256, 12000, 100000)}

# `against` is None: the marks are for the figure itself. FIRST: for its ratio to that of the first
# system. The name of other work: for the ratio to its figure, or for what a p99.9 lies above its p50.
# A single hiccup in that work would raise its p99.9, and so hide a pause.
Row = collections.namedtuple("Row", "title work figure against must aim", defaults=[None, None])
FIRST = object()
ROWS = (
    Row("CPU per put, 16 connections / 256 clients", "put", CPU, FIRST, 0.10, 0.10),
    Row("CPU per put with TLS", "put with TLS", CPU, FIRST),
    Row("CPU per put with etcd's Go client", "put with Go", CPU, FIRST),
    Row("puts per second, 16 / 256", "put", RATE, FIRST, 7, 8),
    Row("puts per second with TLS", "put with TLS", RATE, FIRST),
    Row("puts per second with etcd's Go client", "put with Go", RATE, FIRST),
    Row("p99 of a put, 64 / 1,000", "tail", P_99, FIRST, 0.25, 0.2),
    Row(f"p99 of a put, at a steady {STEADY_RATE:,} a second", "steady", P_99, FIRST),
    Row("CPU per put, 256 / 256", "connections", CPU, FIRST, 0.16, 0.15),
    Row("p50 of a put, one client at the leader", "one", P_50, FIRST, 0.4, 0.3),
    Row("p50 of a put, one client at a follower", "one at a follower", P_50, FIRST, 0.4, 0.3),
    Row("linearizable gets per second, 16 / 256", "get", RATE, FIRST, 7, 10),
    Row("linearizable gets per second with TLS", "get with TLS", RATE, FIRST),
    Row("CPU per get, 16 / 256", "get", CPU, FIRST, 0.12, 0.08),
    Row("Kubernetes' updates of 4 kB: calls per second, 16 / 128", "update", RATE, FIRST, 3.5, 3.5),
    Row("... p99", "update", P_99, FIRST, 1, 1),
    Row("puts per second with 100 watchers each, 16 / 128", "watch", RATE, FIRST, 3.6, 3.6),
    Row("CPU per resumed watch of a quiet key", "resume", CPU, FIRST, 0.25, 0.1),
    Row("CPU per keep-alive, one client at the leader", "one keep-alive", CPU, FIRST),
    Row("keep-alives per second, 16 / 128", "keep-alive", RATE, FIRST),
    Row("... against as many clients' puts", "keep-alive", RATE, "put of 128 clients", 1, 1),
    Row("CPU per keep-alive, at a steady 5,000 a second", "keep-alive, steady", CPU, FIRST),
    Row("`kill -9` of the leader to the next write", "failover", Figure("seconds", " ms", 0.001), FIRST, 0.1, 0.1),
    *(Row(f"{work}: with a health check, against none", work, RATE, f"{work}, unchecked") for work in HEALTH_LOADS),
    Row("puts of 1 MB per second, 8 / 8", "large", RATE, FIRST, 1.2, 1.5),
    Row("objects of 1 kB: listed per second", "lists: list", RATE, FIRST, 1, 2),
    Row("... CPU per listed object", "lists: list", CPU, FIRST, 1, 1),
    Row("... CPU per object of a repeated list", "lists: repeated list", CPU, FIRST, 1, 1),
    Row("... CPU per event of the history", "lists: history", CPU, FIRST, 1, 1),
    Row("... listed per second, beyond the value cache", "lists: large list", RATE, FIRST, 0.8, 1),
    Row("... CPU per object, beyond the value cache", "lists: large list", CPU, FIRST),
    Row("... listed per second in one response, beyond the cache", "lists: one response", RATE, FIRST),
    Row("... keys of an old revision, listed per second", "lists: old keys", RATE, FIRST, 0.8, 1),
    Row("CPU per key of a paged list after new keys, against none", "pages", CPU, "pages, unchanged", 1.5, 1.5),
    Row("objects of 12 kB: puts per second, 16 / 128", "objects: put", RATE, FIRST, 2.2, 3),
    Row("... CPU per put", "objects: put", CPU, FIRST, 0.4, 0.33),
    Row("... bytes that a node writes for each byte", "objects: put", WRITTEN, FIRST),
    Row("... overwriting under compaction: puts per second", "objects: overwrite", RATE, FIRST, 6, 6),
    Row("... overwriting: CPU per put", "objects: overwrite", CPU, FIRST, 0.21, 0.21),
    Row("... overwriting: bytes that a node writes for each byte", "objects: overwrite", WRITTEN, FIRST),
    Row("... settled disk use for each live byte", "objects: settled", DISK, None, 1.5, 1.5),
    Row("... listed per second, just overwritten", "objects: list", RATE, FIRST, 1, 1),
    Row("... listed per second, empty page cache", "objects: cold list", RATE, FIRST),
    Row("... puts per second, watched with `prev_kv`", "objects: watch", RATE, FIRST),
    Row("... random gets per second, just overwritten", "objects: get", RATE, FIRST, 3.9, 3.9),
    Row("... random gets per second, warm", "objects: warm get", RATE, FIRST, 3.9, 3.9),
    Row("... CPU per get, just overwritten", "objects: get", CPU, FIRST),
    Row("... `kill -9` to the first read", "objects: restart", SECONDS, FIRST, 0.2, 0.2),
    Row("... a backup, by each system's own command", "objects: backup", SECONDS, FIRST, 0.3, 0.3),
    Row("... a backup, by etcdctl", "objects: backup by etcdctl", SECONDS, FIRST),
    Row("p99 of a polite client, alone", "polite", P_99, None),
    Row("... beside 1,000 puts on one connection", "polite, calls", P_99, FIRST, 0.5, 0.5),
    Row("... beside 4,000 puts on 500 connections", "polite, connections", P_99, FIRST, 0.5, 0.5),
    Row("... beside 32 puts of 1 MB", "polite, values", P_99, FIRST, 0.5, 0.5),
    Row("... beside 16 lists of 5 MB", "polite, lists", P_99, FIRST, 0.5, 0.5),
    Row("puts per second with an archiver, against none", "put with an archiver", RATE, "put without an archiver",
        0.9, 0.95),
    Row("... its longest lag", "put with an archiver", Figure("lag_seconds", " s"), None, 1, 0.5),
    Row("a full log: puts per second", "put on segments", RATE, FIRST),
    Row("... on LevelDB, against segments", "put on leveldb", RATE, "put on segments", 0.8, 0.8),
    Row("... on segments, with 64 clients", "put of 64 clients", RATE, FIRST),
    Row("filling the log: puts of 12 kB per second", "fill on segments", RATE, FIRST),
    Row("... on LevelDB, against segments", "fill on leveldb", RATE, "fill on segments"),
    Row("puts per second with Basic Paxos, against this engine", "put with Basic Paxos", RATE, "put with a leader"),
    Row("p99.9 of a probe, alone", "probe", P_999, None),
    Row("... while LevelDB flushes", "probe, flush", P_999, "probe", 50, 20),
    Row("... while the history and LevelDB are compacted", "probe, compaction", P_999, "probe", 50, 20),
    Row("... while a snapshot is sent", "probe, snapshot", P_999, "probe", 50, 20),
    Row("... while 100,000 keys are read", "probe, range", P_999, "probe", 50, 20),
    Row("1,000,000 keys: `kill -9` to the first read", "restart", SECONDS, None, 3, 2),
    Row("1,000,000 keys: peak memory of a node", "memory", MEMORY, None, 300, 250),
    Row("10,000,000 keys: puts, against 10,000 keys", "keys=10000000", RATE, "keys=10000", 0.7, 0.9),
    Row("10,000,000 keys: gets, against 10,000 keys", "keys read=10000000", RATE, "keys read=10000"),
    Row("CPU of an idle cluster, of one core", "idle", SHARE, None, 0.5, 0.3),
    Row("start to the first write", "start", SECONDS, None, 0.4, 0.3),
)
# The points of a curve are the work "NAME=X".
CURVES = (
    ("keys", "keys; puts", (RATE, CPU, P_99)),
    ("keys read", "keys; gets", (RATE, CPU, P_99)),
    ("values", "bytes of a value", (RATE, CPU, P_99)),
    ("nodes", "nodes", (RATE, CPU, P_99)),
    ("clients", "clients", (RATE, CPU, P_99)),
    ("latency", "offered, % of its own closed loop", (RATE, P_50, P_99)),
)
NAMES = {RATE: "rate", CPU: "CPU", P_50: "p50", P_99: "p99"}


def number(x):
    """Three digits at least."""
    return f"{x:,.0f}" if abs(x) >= 100 else f"{x:.1f}" if abs(x) >= 10 else f"{x:.2f}"


def table(title, head, rows):
    """A cell is its text, or that and the number behind it."""
    def cell(text, value=None):
        return {"text": text, **({} if value is None else {"value": value}), **({"tone": "bad"} if "missed" in text else {})}
    return rows and {"kind": "table", "title": title,
                     "columns": [{"title": text, "numbers": i > 0} for i, text in enumerate(head)],
                     "rows": [[cell(c) if isinstance(c, str) else cell(*c) for c in row] for row in rows]}


def markdown(part):
    if part["kind"] == "list":
        return "".join(f"- {item}\n" for item in part["items"])
    rows = [[c["title"] for c in part["columns"]], *([c["text"] for c in row] for row in part["rows"])]
    head, *lines = (f"| {' | '.join(row)} |\n".replace(": missed", ": **missed**") for row in rows)
    return head + "|" + "---|" * len(rows[0]) + "\n" + "".join(lines)


class Report:
    def __init__(self, results, judged=False, published=False):
        """If `judged` is true, the tables also hold each result against the project's marks. If `published` is
        true, they leave out the ratios that have too few rounds."""
        self.judged, self.published, self.base = judged, published, results.get("base")
        self.about, self.systems, self.all = results["about"], results["systems"], results["runs"]

    def runs(self, work, system):
        return self.all.get(work, {}).get(system, [])

    def rounds(self, work: str, system: str, figure: Figure) -> bench_spread.Rounds:
        return [run[figure.key] / figure.divisor for run in self.runs(work, system) if figure.key in run]

    def median(self, work, system, figure):
        values = self.rounds(work, system, figure)
        return statistics.median(values) if values else None

    def text(self, work, system, figure):
        value = self.median(work, system, figure)
        return "" if value is None else number(value) + figure.unit

    def failed(self, work, system):
        count = sum(run.get("failed", 0) for run in self.runs(work, system))
        return f" ({count:,} calls failed)" if count else ""

    def text_with_spread(self, work: str, system: str, figure: Figure) -> str:
        rounds, text = self.rounds(work, system, figure), self.text(work, system, figure)
        if len(rounds) > 1:
            median = bench_spread.rounded(statistics.median(rounds), 0)
            text = f"{median}{figure.unit} ±{bench_spread.spread(rounds):.0%}"
        read = self.median(work, system, READ) or 0
        return text + (f" (disk {read:.0%})" if read > bench_cache.WARM_READ_MAX and figure is RATE else "")

    def ratio(self, rounds: bench_spread.Rounds, base: bench_spread.Rounds) -> str:
        shown = rounds and base and statistics.median(base) and (bench_spread.enough(rounds, base) or not self.published)
        return f", {bench_spread.ratio(rounds, base)} x" if shown else ""

    def cell(self, row, system):
        value = self.median(row.work, system, row.figure)
        if value is None:
            return ""
        text = self.text_with_spread(row.work, system, row.figure)
        failed = self.failed(row.work, system)
        judged = self.judged and row.must is not None and system != "etcd"
        if row.against is not None:
            first = row.against is FIRST
            other = (row.work, self.systems[0]) if first else (row.against, system)
            base = self.median(*other, P_50 if row.figure is P_999 else row.figure)
            if not base or first and system == self.systems[0]:
                return text + failed
            judged = judged and (not first or self.systems[0] == "etcd")
            value = value - base if row.figure is P_999 else value / base
            text += (f", {value:+.1f} ms" if row.figure is P_999
                     else self.ratio(self.rounds(row.work, system, row.figure), self.rounds(*other, row.figure)))
        if judged:
            must, aim = (value >= mark if row.figure is RATE else value <= mark for mark in (row.must, row.aim))
            text += ": missed" if failed or not must else ": aim met" if aim else ": must met"
        return text + failed

    def results(self):
        def mark(row, x):
            form = "{}" + row.figure.unit if row.against is None else "+{} ms" if row.figure is P_999 else "{} x"
            return "" if x is None else form.format(x)
        names = ["must", "aim"] if self.judged else []
        return table("Results", ["work", *names, *self.systems],
                     [[row.title, *(mark(row, getattr(row, name)) for name in names),
                       *((self.cell(row, s), self.median(row.work, s, row.figure)) for s in self.systems)]
                      for row in ROWS if row.work in self.all])

    def regressions(self) -> list[str]:
        """Names each row that is worse than at the base commit by more than the spread."""
        if not self.base:
            return []
        system, _, commit = self.base.partition("@")
        failed = bench_cache.failures(self.all, self.base)
        cold = [work for work in self.all if any(bench_cache.mostly_lost(self.all, work, s) for s in (system, self.base))]
        lines = [f'Worse than {commit}: only the new build keeps reading from the disk in "{work}".' if work in failed
                 else f'Not checked against {commit}: "{work}" has lost the page cache.' for work in cold]
        heading, checked = "", []
        for row in ROWS:
            heading = heading if row.title.startswith("...") else row.title.partition(":")[0]
            now, then = (self.rounds(row.work, s, row.figure) for s in (system, self.base))
            checked += [bench_spread.enough(now, then)] if now and then else []
            if row.work in cold:
                continue
            if bench_spread.enough(now, then) and bench_spread.exceeds(*((then, now) if row.figure is RATE else (now, then))):
                lines.append(f"Worse than {commit}: {row.title.replace('...', heading + ':')}{self.ratio(now, then)}.")
        if not checked or not all(checked):
            lines.append(f"Rows with fewer than {bench_spread.ROUNDS_MIN} rounds were not checked against {commit}.")
        return lines or [f"No row is worse than at {commit} by more than its spread."]

    def loops(self):
        """What a call costs the busiest event loop, and the rate at which that loop would fill a core."""
        systems = [s for s in self.systems if s not in ("etcd", self.base)]
        rows = [[title, *(", ".join(filter(None, (self.text_with_spread(work, s, f) for f in (LOOP_CPU, CEILING))))
                          for s in systems)]
                for work, title in LOOP_WORKS.items()]
        return table("The event loop", ["busiest event loop: CPU per call, ceiling", *systems],
                     [row for row in rows if any(row[1:])])

    def notes(self):
        """Which rows became worse, what the probes have seen happen, and which calls have failed."""
        lines = self.regressions()
        lines += [f"{s}, {work}: {run['proof']}." for work, systems in self.all.items()
                  for s in systems for run in systems[s] if "proof" in run]
        for s in self.systems:
            runs = [run for work in self.all for run in self.runs(work, s) if "failed" in run]
            done, failed, timed_out = (sum(run[key] for run in runs) for key in ("done", "failed", "timed_out"))
            why = next((f" The first: {run['first_failure']}" for run in runs if "first_failure" in run), "")
            if runs:
                lines.append(f"{s}: {done + failed:,} calls, {failed:,} failed, {timed_out:,} of them timed out.{why}")
        return lines and {"kind": "list", "items": lines}

    def points(self, curve):
        return sorted((int(work.partition("=")[2]), work) for work in self.all if work.startswith(curve + "="))

    def curve(self, name, title, figures):
        points = self.points(name)
        systems = [s for s in self.systems if any(self.runs(work, s) for _, work in points)]
        return table(f"Curve: {name}",
                     [title, *(f"{s}: {', '.join(NAMES[f] for f in figures)}" for s in systems)],
                     [[f"{x:,}", *(", ".join(self.text(work, s, f) for f in figures) + self.failed(work, s)
                                   for s in systems)] for x, work in points])

    def limits(self):
        """A put at the leader needs two round trips and one durable write."""
        if "limits" not in self.all:
            return None
        us = {name: self.median("limits", "machine", Figure(name, ""))
              for name in self.runs("limits", "machine")[0]}
        rows = [[name, (f"{number(value)} µs", value)] for name, value in us.items()]
        for how in ("alone", "three at once"):
            floor = 2 * us["round trip on loopback"] + us[f"durable write in place, {how}"]
            ratios = [f"; {s} takes {self.median('one', s, P_50) * 1000 / floor:.1f} x" for s in self.systems
                      if self.runs("one", s)]
            rows.append([f"a put: two round trips and a write in place, {how}",
                         (f"{number(floor)} µs{''.join(ratios)}", floor)])
        return table("Limits of the machine", ["limit of the machine", "median"], rows)

    def budget(self):
        runs = {s: runs[0] for s, runs in self.all.get("budget", {}).items()}
        shares = sum((collections.Counter(run["layers"]) for run in runs.values()), collections.Counter())
        return table("CPU by layer",
                     ["layer", *(f"{s}: of {number(run[CPU.key])} µs a put" for s, run in runs.items())],
                     [[layer, *(f"{run['layers'].get(layer, 0) * run[CPU.key]:.1f} µs, {run['layers'].get(layer, 0):.0%}"
                                for run in runs.values())] for layer, _ in shares.most_common()])

    def tables(self):
        parts = (self.results(), self.notes(), self.loops(), self.budget(), self.limits(),
                 *(self.curve(*curve) for curve in CURVES))
        links = LinksReport(self.all, self.judged).tables()
        return list(filter(None, (*parts, *(table(*rows) for rows in links))))

    def markdown(self):
        return "\n".join([self.about + "\n", *map(markdown, self.tables())])

    def summary(self):
        """The part of the report that --into writes between the marks of the results."""
        return "\n".join([self.about + "\n", *map(markdown, filter(None, (self.results(), self.notes(), self.loops())))])

    def charts(self):
        """Latency against throughput, and the rate along each other curve."""
        def chart(curve, title, x, y, figures, point):
            colours = list(dict.fromkeys(["paxos", "multipaxos", "raft", *self.systems]))  # as in compare.js
            series = [{"name": f"{s} {NAMES[f]}", "colour": colours.index(s) % 8, "dashed": f is P_99,
                       "points": [point(at, work, s, f) for at, work in self.points(curve) if self.runs(work, s)]}
                      for s in self.systems for f in figures]
            return self.points(curve) and {"kind": "line", "title": title, "x": x, "y": y, "series": series}
        charts = [chart("latency", "Latency of a put against throughput, open loop",
                        {"title": "puts per second", "min": 0}, {"title": "latency", "time": True, "log": True},
                        (P_50, P_99), lambda _, work, s, f: [self.median(work, s, RATE), self.median(work, s, f) * 1000])]
        charts += [chart(name, f"Rate by {title}", {"title": title, "log": name != "nodes"},
                         {"title": "calls per second", "min": 0}, (RATE,), lambda x, work, s, f: [x, self.median(work, s, f)])
                   for name, title, _ in CURVES if name != "latency"]
        return list(filter(None, charts))

    def page(self):
        """What a page needs beside the results."""
        return {"title": "Synod: speed, side by side", "lead": self.about.partition("`: ")[2],
                "parts": self.charts() + self.tables()}
