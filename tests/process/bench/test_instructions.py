# run-tests: long, needs bench-calls
"""A put and a get cost as many instructions as tests/bench/instructions.json says, within 5 %.

    pytest tests/process/bench/test_instructions.py                  compares
    SYNOD_RECORD=1 pytest tests/process/bench/test_instructions.py   writes the file

Callgrind counts the fixed run of tests/bench/bench_calls.c, and leaves its profiles in
build/release/callgrind. The counts depend on the compiler, its flags, the libraries and the routines
that the C library picks for the CPU. So they are compared only where all of these are as recorded.
"""

import json
import os
import platform
import re
import subprocess

import pytest

from synod_cluster import ROOT

pytestmark = pytest.mark.needs("valgrind")

BUILD_DIR = os.environ.get("BUILD_DIR") or os.path.join(ROOT, "build", "release")
PROGRAM = os.path.join(BUILD_DIR, "tests", "bench", "bench_calls")
RECORD = os.path.join(ROOT, "tests", "bench", "instructions.json")
AGAIN = "SYNOD_RECORD=1 pytest tests/process/bench/test_instructions.py"
TOLERANCE = 0.05


def output(*command):
    return subprocess.check_output(command, text=True).strip()


def this_platform():
    with open(os.path.join(BUILD_DIR, "flags"), encoding="utf-8") as f:
        compiler, _, flags = f.read().partition(" -")
    with open("/proc/cpuinfo", encoding="utf-8") as f:
        avx2 = " avx2" if " avx2" in f.read() else ""  # valgrind shows all these as the same CPU
    macros = output(*compiler.split(), "-E", "-dM", "-x", "c", os.devnull)
    return {"cpu": platform.machine() + avx2,
            "compiler": re.search(r'__VERSION__ "(.*)"', macros)[1],
            "flags": " ".join(f for f in f"-{flags}".split() if not f.startswith("-W") and f != "-g1"),
            "libc": " ".join(platform.libc_ver()),
            "nghttp2": output("pkg-config", "--modversion", "libnghttp2"),
            "protobuf-c": output("pkg-config", "--modversion", "libprotobuf-c")}


def count():
    """{"raft put": instructions of all three nodes for one call, ...}"""
    folder = os.path.join(BUILD_DIR, "callgrind")
    os.makedirs(folder, exist_ok=True)
    counts = {}
    for engine in ("raft", "multipaxos"):
        for call in ("put", "get"):
            profile = os.path.join(folder, f"{engine}.{call}")
            calls = output("valgrind", "-q", "--tool=callgrind", "--toggle-collect=counted_work",
                           f"--callgrind-out-file={profile}", PROGRAM, engine, call).split()[0]
            with open(profile, encoding="utf-8") as f:
                total = re.search(r"^totals: (\d+)", f.read(), re.M)[1]
            counts[f"{engine} {call}"] = int(total) // int(calls)
    return counts


def recorded():
    with open(RECORD, encoding="utf-8") as f:
        return json.load(f)


def record():
    subprocess.run(["make", "-s", os.path.relpath(PROGRAM, ROOT)], cwd=ROOT, check=True)
    text = json.dumps({"platform": this_platform(), "instructions": count()}, indent=2)
    with open(RECORD, "w", encoding="utf-8") as file:
        print(text, file=file)


def test_calls_cost_what_is_recorded():
    if os.environ.get("SYNOD_RECORD"):
        record()
    for what, here in this_platform().items():
        if here != recorded()["platform"][what]:
            pytest.skip(f"the record is for {what} '{recorded()['platform'][what]}', not '{here}'")
    changes = []
    for call, now in count().items():
        changes.append(now / recorded()["instructions"][call] - 1)
        print(f"{call}: {now:,} instructions, {changes[-1]:+.1%}")
    assert max(changes) <= TOLERANCE, (
        f"a call has become dearer; callgrind_annotate {BUILD_DIR}/callgrind/raft.put shows where. "
        f"If that is worth it, say why in the commit and run: {AGAIN}")
    assert min(changes) >= -TOLERANCE, (
        f"a call has become cheaper, so the record would let a loss pass. Run: {AGAIN}")
