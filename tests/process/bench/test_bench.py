# run-tests: long, also in asan-test, needs nodes sim
"""synod-bench: its open loop hides no stall, and it shows its progress. scripts/bench runs."""

import contextlib
import json
import os
import pty
import re
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import pytest

import bench_summary
from bench_cluster import LONG, System
from commands import intercept, relay
from console import CLUSTER, blocks, console
from load import BENCH
from slow_machine import scaled, unless_stalled
from synod_cluster import PATIENCE, ROOT, SYNOD, Cluster, wait_for


FIRST_KEY = b"0" * 15  # of --sequential


def put(endpoint, words, **streams):
    return subprocess.Popen([BENCH, "put", "--endpoints", endpoint, "--warmup", "0", *words.split()],
                            stdout=subprocess.PIPE, text=True, **streams)


def stalled_until_the_end(words, seconds=2.2):
    """The report of 2,000 puts in two seconds by four clients. The first is held up on its way, and
    all behind it, until all are due."""
    with Cluster(nodes=1) as c:
        c.start()
        flags = f"--rate 1000 --duration 2s --clients 4 --connections 1 --sequential -w json {words}"
        with intercept(lambda at: put(at, flags)) as (client, bench):
            relay(client, c[1], FIRST_KEY, before=lambda: time.sleep(seconds))
        return json.loads(bench.result().communicate(timeout=PATIENCE)[0])


def test_open_loop_charges_a_stall_to_every_call_that_was_due():
    r = stalled_until_the_end(f"--timeout {LONG}s")  # The last call waits for at least 500 syncs.
    assert (r["done"], r["failed"]) == (2000, 0) and r["late"] > 1000, r
    assert r["p50_us"] > 200000, r  # a closed loop would show four slow calls


@scaled
def test_calls_that_time_out_count_in_the_percentiles(scale):
    with unless_stalled(0.25 * scale):  # The first call has to connect and leave within its timeout.
        r = stalled_until_the_end(f"--timeout {500 * scale}ms", 2.1 + 0.5 * scale)
        assert r["done"] + r["failed"] == 2000 and r["failed"] == r["timed_out"] > 1000, r
    assert r["p50_us"] >= 500000 * scale, r


def test_calls_beyond_the_limit_of_a_connection_are_sent_in_order():
    with Cluster(nodes=1, sections={"limits": {"streams_max": 1}}) as c:
        c.start()
        # A client sends up to 100 calls before it knows the limit, and repeats those that are refused.
        flags = f"--clients 200 --connections 1 --total 500 --sequential --timeout {LONG}s"  # Each takes a sync.
        report = put(c[1].endpoint, flags).communicate(timeout=LONG)[0]
        assert re.match(r"put: 500 done, 0 failed in \S+ s: \d+/s\n", report), report
        listed = json.loads(c.cli("get", "k", "--prefix", "-w", "json").stdout)["kvs"]
        revisions = [int(kv["mod_revision"]) for kv in listed][100:]
        assert len(revisions) == 400 and revisions == sorted(revisions)


@scaled
def test_calls_that_time_out_behind_a_full_connection_do_not_make_the_server_unreachable(scale):
    with Cluster(nodes=1) as c, unless_stalled(0.25 * scale):
        c.start()
        c[1].pause()  # its kernel still accepts the connection
        bench = put(c[1].endpoint, f"--clients 200 --connections 1 --total 200 --timeout {500 * scale}ms -w json")
        report = bench.communicate(timeout=PATIENCE)[0]
        c[1].resume()
        assert bench.returncode == 1 and json.loads(report)["timed_out"] == 200, report


def test_gets_of_missing_keys_are_counted_and_fail_if_they_are_all():
    with Cluster(nodes=1) as c:
        c.start()

        def run(words):
            command = [BENCH, *words.split(), "--endpoints", c[1].endpoint, f"--timeout={LONG}s"]
            return subprocess.run(command, capture_output=True, text=True, timeout=LONG)

        for kind in "get", "update":  # Each client makes only its first call, which is a get.
            r = run(f"{kind} --total 10 --key-space 10")
            assert r.returncode == 1 and "10 of 10 gets (100.0 %) found no key" in r.stdout, r
        assert c.status()[1]["header"]["revision"] == 1
        assert run(re.search("'synod-bench (.*)'", r.stderr)[1] + " --value-size 0").returncode == 0
        r = run("get --total 40 --key-space 40 --sequential")
        assert r.returncode == 0 and "30 of 40 gets (75.0 %) found no key" in r.stdout, r
        report = json.loads(run("get --total 40 --key-space 10 -w json").stdout)
        assert (report["gets"], report["missing"]) == (40, 0)


def test_short_keys_for_many_are_refused():
    r = subprocess.run([BENCH, "put", "--key-size", "4"], capture_output=True, timeout=PATIENCE)
    assert r.returncode == 2 and b"lower --key-space" in r.stderr, r


def test_a_dead_endpoint_exits_with_3():
    for kind in "put", "watch":
        r = subprocess.run([BENCH, kind, "--endpoints", "127.0.0.1:1"], capture_output=True, timeout=PATIENCE)
        assert r.returncode == 3 and b"cannot reach 127.0.0.1:1: connection refused" in r.stderr, r


def test_terminal_gets_the_progress_and_the_histogram_has_every_call():
    screen, terminal = pty.openpty()
    with Cluster(nodes=1) as c:
        c.start()
        bench = put(c[1].endpoint, f"--clients 2 --duration {PATIENCE:.0f}s", stderr=terminal)
        os.close(terminal)
        shown = b""
        while not re.search(rb"\r.*\] +\d+ %, \d+ s: [1-9]\d*/s", shown):
            shown += os.read(screen, 1000)
        bench.send_signal(signal.SIGINT)
        report = bench.communicate(timeout=PATIENCE)[0]
        bars = re.findall(r"<= +\S+ ms +(\d+)", report)
        assert report.startswith(f"put: {sum(map(int, bars))} done"), report


def test_endpoints_are_those_of_the_other_commands():
    with Cluster(nodes=1) as c:
        c.start()
        subprocess.run([BENCH, "put", "--total", "1"], env={**os.environ, "SYNOD_ENDPOINTS": c[1].endpoint},
                       stdout=subprocess.DEVNULL, check=True)
        assert c[1].metric("etcd_mvcc_put_total") == 1


def script(folder, words, **streams):
    words += " --rounds 1 --scale 0.001 --set timing.election_ms=300"
    return subprocess.Popen([Path(ROOT, "scripts/bench"), "--output", folder, *words.split()],
                            stdout=subprocess.PIPE, text=True, **streams)


def test_script_names_a_mistake_before_it_measures():
    with tempfile.TemporaryDirectory() as folder:
        for mistake, named in (("--set storage.flus=3", "flus"), ("--show none.json", "none.json"),
                               ("--base nowhere", "no commit nowhere")):
            bench = script(folder, f"idle --systems raft {mistake}", stderr=subprocess.PIPE)
            tables, error = bench.communicate(timeout=PATIENCE)
            assert bench.returncode and not tables and named in error and "Traceback" not in error, error


def test_script_prints_its_rows(words="put get one idle limits", last=""):
    with tempfile.TemporaryDirectory() as folder:
        bench = script(folder, f"{words} --seconds 0.1 --systems raft@{SYNOD},multipaxos")
        tables = bench.communicate()[0]
        assert bench.returncode == 0, tables
        assert re.search(r"\| puts per second.*\| [\d,.]+/s.*\| [\d,.]+/s, [\d.]+ x", tables), tables
        assert last in tables and not re.search(r"\b(must|aim|missed)\b", tables), tables
        judged = script(folder, f"--show {folder}/bench.json --marks").communicate()[0]
        assert "| work | must | aim |" in judged and re.search(r"%: (\*\*missed|must met|aim met)", judged), judged
        assert json.loads(Path(folder, "bench.json").read_text())["runs"]["get"]["multipaxos"][0]["done"]
        put_run = json.loads(Path(folder, "bench.json").read_text())["runs"]["put"]["multipaxos"][0]
        if put_run["done"] and not put_run["moved"] and os.path.exists("/proc/self/schedstat"):
            assert 0 < put_run["loop_cpu_us_per_op"] < put_run["server_cpu_us_per_op"], put_run


def script_with_loads(folder, words, perl):
    """Runs the script with a synod-bench that runs this code first. A shell or Python would catch SIGINT."""
    program = folder / "synod-bench"
    program.write_text(f"#!/usr/bin/env perl\n{perl}; exec $ENV{{REAL_BENCH}}, @ARGV;\n")
    program.chmod(0o755)
    bench = script(folder, f"{words} --seconds 0.1 --systems raft", stderr=subprocess.PIPE,
                   env={**os.environ, "SYNOD_BENCH": program, "REAL_BENCH": BENCH})
    error = bench.communicate()[1]
    return bench.returncode, error


def test_script_waits_for_a_flood_that_begins_late(tmp_path):
    status, error = script_with_loads(tmp_path, "flood", "sleep 2 if grep /--connections=500/, @ARGV")
    assert status == 0, error
    runs = json.loads((tmp_path / "bench.json").read_text())["runs"]
    assert runs["polite, connections"]["raft"][0]["flood_per_second"] > 0, runs


def test_script_ends_with_the_cause_of_a_broken_measurement(tmp_path):
    status, error = script_with_loads(tmp_path, "put", "exit 9")
    assert status == 1 and error.endswith("  raft: AssertionError: synod-bench has ended with 9\n"), error


def test_script_replaces_only_the_results_of_a_page(tmp_path):
    original = "Before.\n<!-- begin of the results -->\nbackup\n<!-- end of the results -->\nAfter.\n"
    runs = {"etcd": [{"ops_per_second": 100, "p99_us": 9000}],
            "raft": [{"ops_per_second": 400, "p99_us": 3000, "loop_cpu_us_per_op": 20, "loop_ops_per_second": 50000}]}
    runs = {system: 3 * rounds for system, rounds in runs.items()}
    results, page = tmp_path / "bench.json", tmp_path / "page"
    results.write_text(json.dumps({"about": "A run.", "systems": list(runs), "runs": {"update": runs}}))

    def written_into(text):
        page.write_text(text)
        bench = script(tmp_path, f"--show {results} --into {page}")
        bench.communicate(timeout=PATIENCE)
        return bench.returncode, page.read_text()

    status, text = written_into(original)
    before, tables, after = re.split(r"<!-- \w+ of the results -->", text)
    assert status == 0 and [before, after] == re.split(r"<!-- \w+ of the results -->", original)[::2]
    assert "| 100/s ±0% | 400/s ±0%, 4.00 x |" in tables and "| 20.0 µs ±0%, 50,000/s ±0% |" in tables
    assert "backup" not in tables
    assert written_into("Another page.\n") == (1, "Another page.\n")


def test_script_writes_both_tables_of_the_manual_or_neither(tmp_path):
    rates = {"etcd": 1000, "raft@abc": 7000, "raft": 4000, "multipaxos": 3000, "paxos": 2000}
    figures = {"p50_us": 500, "p99_us": 9000, "server_cpu_us_per_op": 20, "seconds": 0.1}
    runs = {work: {system: [{**figures, "ops_per_second": rate * x} for x in (0.9, 1, 1.1)]
                   for system, rate in rates.items()} for work, _ in bench_summary.ROWS.values()}
    runs["get"]["paxos"][0]["failed"] = 5
    originals = [Path(ROOT, name).read_text() for name in ("README.md", "docs/guide/performance.md")]
    results, pages = tmp_path / "bench.json", [tmp_path / "readme", tmp_path / "page"]

    def written():
        results.write_text(json.dumps({"about": "A run.", "systems": list(rates), "base": "raft@abc", "runs": runs}))
        for path, text in zip(pages, originals):
            path.write_text(text)
        bench = script(tmp_path, f"--show {results} --into {pages[0]} --into {pages[1]}", stderr=subprocess.PIPE)
        return bench.communicate(timeout=PATIENCE)[1], [path.read_text() for path in pages]

    error, (readme, page) = written()
    assert not error and "| etcd | Raft | Basic Paxos | Multi-Paxos |" in readme
    assert "| 256-byte gets | 1,000 | 4,000 | 2,000 (5 calls failed) | 3,000 |" in readme
    assert "| 12 kB puts, log on LevelDB | 1,000/s ±10% | 4,000/s ±10% | 2,000/s ±10% | 3,000/s ±10% |" in page
    for new, old in zip((readme, page), originals):
        assert re.split(r"<!-- \w+ of the \w+ -->", new)[::2] == re.split(r"<!-- \w+ of the \w+ -->", old)[::2]
    del runs["failover"]["paxos"]
    error, texts = written()
    assert 'lack "failover after `kill -9`" for paxos' in error and texts == originals, error


def test_summary_measures_every_row_of_the_manual(tmp_path):
    bench = script(tmp_path, "summary --seconds 0.1 --systems paxos")
    bench.communicate()
    runs = json.loads((tmp_path / "bench.json").read_text())["runs"]
    assert bench.returncode == 0
    assert all(figure.key in runs[work]["paxos"][0] for work, figure in bench_summary.ROWS.values()), runs


def test_script_measures_the_p99_at_a_fixed_rate(tmp_path):
    bench = script(tmp_path, "steady --seconds 0.5 --systems raft")
    printed = bench.communicate()[0]
    run = json.loads((tmp_path / "bench.json").read_text())["runs"]["steady"]["raft"][0]
    assert bench.returncode == 0 and "| p99 of a put, at a steady 1,000 a second |" in printed, printed
    # The schedule has 500 puts, after 125 of the warm-up. One of those counts too if it ends late.
    assert 500 <= run["done"] + run["failed"] <= 625, run


def test_script_publishes_only_what_the_rounds_support(tmp_path: Path) -> None:
    def rounds(*figures: tuple[float, float]) -> list[dict[str, float]]:
        return [{"ops_per_second": rate, "server_cpu_us_per_op": cpu} for rate, cpu in figures]

    steady = rounds((1000, 10), (1010, 10), (990, 10))
    runs = {"put": rounds((595, 5), (450, 5), (750, 5)), "get": rounds((900, 12), (700, 12), (1100, 12)),
            "objects: warm get": [{"ops_per_second": 500, "read_per_byte": 0.4}]}
    results, page = tmp_path / "bench.json", tmp_path / "page"
    results.write_text(json.dumps({"about": "", "systems": ["raft@abc", "raft"], "base": "raft@abc",
                                   "runs": {work: {"raft@abc": steady, "raft": now} for work, now in runs.items()}}))
    page.write_text("<!-- begin of the results -->\n<!-- end of the results -->\n")
    script(tmp_path, f"--show {results} --into {page}").communicate(timeout=PATIENCE)
    text = page.read_text()
    assert "| 595/s ±25%, 0.6 x |" in text and "| 500/s (disk 40%) |" in text and "fewer than 3 rounds" in text, text
    assert re.findall(r"Worse than abc: (.*?),", text) == ["puts per second", "CPU per get"], text


def test_script_prints_all_that_it_has():
    """A short log lets the probe reach its snapshot soon, but has to hold the whole load of the row `archive`."""
    test_script_prints_its_rows("rows keys values nodes clients latency limits --set limits.log_keep_bytes=64MiB "
                                "--set storage.state_write_buffer_bytes=1MiB",
                                "multipaxos, probe, snapshot: a node took")


def test_probe_counts_compactions_from_before_a_snapshot():
    with System("raft", None, 1, {}) as c:
        log = Path(c[1].data_dir, "state/LOG")
        log.parent.mkdir(parents=True)
        log.write_text("10:00:01 Compacted 4 files\n10:00:02 Compacted 4 files\n")
        count = c.diary_counter("Compacted ")
        log.write_text(log.read_text() + "10:00:03 Compacting 4 files\n10:00:04 Compacted 4 files\n")
        assert count() == 1
        log.write_text("10:00:05 Compacted 4 files\n")
        assert count() == 2


def runs_in(cmdline, folder):
    with contextlib.suppress(OSError):  # it has ended
        return f"{folder}/data-".encode() in cmdline.read_bytes()


def test_script_leaves_nothing_behind_when_it_is_ended():
    with tempfile.TemporaryDirectory() as folder:
        bench = script(folder, "idle --seconds 600 --systems raft")
        wait_for(lambda: len(list(Path(folder).glob("data-*/*/n?/members"))) == 3, "a cluster")
        nodes = [path.parent for path in Path("/proc").glob("[0-9]*/cmdline") if runs_in(path, folder)]
        bench.terminate()
        bench.communicate(timeout=PATIENCE)
        assert len(nodes) == 3 and not any(node.exists() for node in nodes)
        assert not list(Path(folder).glob("data-*"))


def test_the_commands_of_the_performance_page():
    with console() as run:
        run("".join([CLUSTER, *blocks("docs/guide/performance.md")]))
