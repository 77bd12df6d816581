"""Recomputes the first table of a comparison from the file of `synod-sim run --calls`.

    python3 recompute.py calls.jsonl

It follows docs/reference/measures.md, and shares no code with the simulator. It prints one JSON
object, whose keys are columns of the CSV. A measure without a figure is null.
"""

import bisect
import itertools
import json
import math
import sys
from collections import defaultdict
from typing import Any

type Line = dict[str, Any]

FAILED = ("refused", "timed-out")


def pause(run: Line, calls: list[Line], probes: list[Line]) -> int | None:
    if not run["probes"]:
        return None
    ignored = ("del", "compact") if run["limited_space"] else ()
    writes = [call for call in calls if call["write"] and call["op"] not in ignored] + probes
    answered = sorted((w["first_us"], w["end_us"]) for w in writes if w["outcome"] == "answered")
    called = [first for first, _ in answered]
    # The wait for any of answered[i:] ends at ends[i].
    ends = list(itertools.accumulate((end for _, end in reversed(answered)), min, initial=run["to_us"]))[::-1]
    # A wait is longest if it begins just too late for some write, or at the start of the period.
    moments = [run["from_us"], *(first for first in called if run["from_us"] < first < run["to_us"])]
    return int(max(0, *(ends[bisect.bisect_right(called, moment)] - moment for moment in moments)))


def throughput(run: Line, calls: list[Line]) -> float | None:
    done = [call for call in calls if call["outcome"] == "answered" and not call["retried"]]
    count = sum(run["from_us"] <= call["end_us"] <= run["to_us"] for call in done)
    seconds = (run["to_us"] - run["from_us"]) / 1e6
    return count / seconds if seconds > 0 else None


def windows(run: Line, faults: list[Line], calls: list[Line]) -> tuple[list[Line], list[Line]]:
    """Returns the calls that begin during a fault, and those that begin soon after one."""
    calls = [call for call in calls if call["start_us"] < run["to_us"]]
    if not faults:
        return [call for call in calls if call["start_us"] >= run["from_us"]], []
    during, after = [], []
    for call in calls:
        if any(fault["from_us"] <= call["start_us"] < fault["to_us"] for fault in faults):
            during.append(call)
        elif any(0 <= call["start_us"] - fault["to_us"] < 3 * run["election_us"] for fault in faults):
            after.append(call)
    return during, after


def counts(call: Line) -> bool:
    return call["majority"] and not call["local"] and call["outcome"] in ("answered", *FAILED)


def failed_percent(*groups: list[Line]) -> float | None:
    failures = [[call["outcome"] in FAILED for call in group if counts(call)] for group in groups]
    return max((100 * sum(failed) / len(failed) for failed in failures if failed), default=None)


def quantile(calls: list[Line], q: float) -> float | None:
    latencies = sorted(math.inf if c["outcome"] in FAILED else c["end_us"] - c["start_us"] for c in calls)
    if not latencies:
        return None
    position = q * (len(latencies) - 1)
    low, high = latencies[math.floor(position)], latencies[math.ceil(position)]
    return None if math.isinf(high) else low + (high - low) * (position % 1)


def measures(path: str) -> dict[str, float | None]:
    lines: dict[str, list[Line]] = defaultdict(list)
    with open(path, encoding="utf-8-sig") as file:
        for line in map(json.loads, filter(str.strip, file)):
            lines[line["type"]].append(line)
    [run] = lines["run"]
    during, after = windows(run, lines["fault"], lines["call"])
    found = {
        "pause_us": pause(run, lines["call"], lines["probe"]),
        "throughput": throughput(run, lines["call"]),
        "majority_failed_percent": failed_percent(during, after),
    }
    timed = [c for c in during if not c["duplicate"] and (counts(c) or (c["local"] and c["outcome"] == "answered"))]
    for prefix, op in ("majority_put", "put"), ("majority_get", "get"), ("majority", None):
        chosen = [call for call in timed if op in (call["op"], None)]
        found[f"{prefix}_p50_us"] = quantile(chosen, 0.5)
        found[f"{prefix}_p99_us"] = quantile(chosen, 0.99)
    return found


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: recompute.py FILE, where FILE is from `synod-sim run --calls FILE`")
    print(json.dumps(measures(sys.argv[1]), indent=2))
