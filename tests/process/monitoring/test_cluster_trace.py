# run-tests: needs nodes sim
"""`synod cluster trace` draws what real nodes do, and that is what the simulator's nodes do."""

import collections
import json
import re
import shlex
import signal
import subprocess
from pathlib import Path

import pytest

from console import blocks, steps
from synod_cluster import (
    CALL_TIMEOUT,
    OK,
    PATIENCE,
    REFUSED,
    ROOT,
    STEADY,
    SYNOD,
    USAGE,
    Cluster,
    LocalCluster,
    synod,
    wait_for,
)
from synod_sim import GREEN, expect, sim

# No delay of the machine makes a node repeat a message, or hand its leadership over.
PATIENT = {
    "timing": STEADY["timing"] | {"resend_ms": "10s", "retry_ms": "10s"},
    "consensus": {"replace_slow_leader": "false"},
}
# A trace waits a fifth of this for the messages in flight.
TIMEOUT = ("--timeout", f"{4 * PATIENCE:.0f}s")

Line = collections.namedtuple("Line", "time node text")


def lines_of(diagram):
    """A broadcast becomes a line for each receiver."""
    nodes = re.search(r"^ +seconds (.*)", diagram, re.M)[1].split()
    joined = re.sub(r"\n {14}[|# ]+", " ", diagram)
    lines = []
    for time, node, text in re.findall(r"^ +(\d+\.\d{6})  [-<>xo@|# ]+  (\d+) ?(.*)", joined, re.M):
        texts = [text]
        if sent := re.fullmatch(r">(\S+) (.*?)(?: \(lost to (.*)\))?", text):
            receivers = [n for n in nodes if n != node] if sent[1] == "all" else sent[1].split(",")
            texts = [f">{n} {sent[2]}" + " (lost)" * (n in (sent[3] or "").split(",")) for n in receivers]
        lines += [Line(float(time), int(node), each) for each in texts]
    return lines


def unfolded(diagram):
    return "\n".join(line.text for line in lines_of(diagram)) if " seconds " in diagram else ""


def messages(lines, sign=">"):
    """Counts those that are sent, or with "<" those that arrive, by sender, receiver and type."""
    found = collections.Counter()
    for line in lines:
        if words := re.match(rf"{sign}(\d+) (\w+)", line.text):
            ends = line.node, int(words[1])
            found[(*(ends if sign == ">" else reversed(ends)), words[2])] += 1
    return found


def by_role(lines):
    """Counts the messages of a put. Node ids become the roles in that put."""
    sent = messages(lines)
    proposer = next(sender for sender, _, kind in sent if kind in ("accept", "append"))
    found = collections.Counter()
    for (sender, receiver, kind), count in sent.items():
        # A prepare has another connection than the news that its slot is chosen. An acceptor that
        # reads the news first passes it back instead of a promise.
        late = kind == "chosen" and receiver == proposer
        found[sender == proposer, receiver == proposer, "promise" if late else kind] += count
    return found


def trace(c, *command, flags=TIMEOUT, code=OK):
    result = synod("cluster", "trace", "--dir", c.dir, *flags, "--", *command, timeout=4 * PATIENCE)
    assert result.returncode == code, result
    return result.stdout.decode()


def put_at(c, node):
    return "synod", "put", "k", "v", "--endpoints", c[node].endpoint, "--timeout", CALL_TIMEOUT


def wording(text):
    return re.sub(r"\d[\d./]*", "N", text)


@pytest.mark.parametrize("nodes", [3, 5])
def test_a_real_put_has_the_messages_of_a_simulated_one(nodes, tmp_path):
    script = tmp_path / "put.fault"
    script.write_text(Path(ROOT, "docs/learn/one-put.fault").read_text().replace("nodes 3", f"nodes {nodes}"))
    quoted = [shown for _, _, shown in steps(blocks("docs/learn/from-paxos-to-raft.md")[0]) if shown]
    with LocalCluster(nodes, "paxos", PATIENT) as c:
        c.command("up", "--detach")
        for engine, excerpt in zip(("paxos", "multipaxos", "raft"), quoted, strict=True):
            shown = sim("show", "--scenario", script, "-e", engine, "--from", "0.4s", "--to", "0.6s")
            simulated = lines_of(expect(shown, GREEN).stdout)
            forwarded = any("forward" in line.text for line in simulated)
            c.command("engine", engine, "--timeout", CALL_TIMEOUT)
            node = 1 if engine == "paxos" else c.wait_leader()
            node = node % nodes + 1 if forwarded else node
            c.put("k", "first", node=node)
            wait_for(lambda: len({s.get("raftAppliedIndex") for s in c.status().values()}) == 1, "all to apply it")
            trace(c, *put_at(c, node))  # It waits for all earlier messages, too.
            text = trace(c, *put_at(c, node))
            real = lines_of(text)
            assert by_role(real) == by_role(simulated), text
            assert messages(real, "<") == messages(real), text
            syncs = [float(ms) for ms in re.findall(r"sync[^:\n]*: ([\d.]+) ms", text)]
            count, rounds = messages(real).total(), 2 if engine == "paxos" else 1
            assert count == (nodes - 1) * (2 * rounds + 1) + forwarded, text
            assert text.endswith(f"\n{count} messages and {len(syncs)} syncs\n"), text
            assert len(syncs) == nodes and max(syncs) > 0, text
            assert max(map(len, text.splitlines())) <= 80, text
            assert ("#" in text.partition("seconds")[2]) == (engine != "paxos"), text
            said = {wording(line.text) for line in real}
            assert {wording(line.text) for line in lines_of(quoted[0].splitlines()[0] + "\n" + excerpt)} <= said, text


@pytest.mark.parametrize("engine", ["paxos", "multipaxos", "raft"])
def test_messages_name_their_epoch_and_slot_and_five_lanes_fit(engine, tmp_path):
    script = tmp_path / "cut.fault"
    script.write_text("scenario 2\nnodes 5\nlength 4s\nclients 2 rate 5\nmix put 1\nat 1s isolate 5 for 2s\n")
    text = expect(sim("show", "--scenario", script, "-e", engine, "--from", "0.5s", "--max", 5000), GREEN).stdout
    assert max(map(len, text.splitlines()[1:])) <= 80
    for row in text.partition("seconds")[2].splitlines()[1:]:
        assert set(row[14:31:4]) <= set("|#o@"), row
    named = re.findall(r"(?m)\d(?:[<>]\S+ (?:prepare|promise|accept|accepted|append)| promises| accepts)\b(.*)", text)
    epoch = r"t\d+" if engine == "raft" else r"b\d+\.\d"
    assert named and all(re.match(rf" {epoch} (from )?slots? \d", rest) for rest in named), text
    assert re.search(rf"-x.  \d>all (accept|append|prepare) {epoch} slot \d+ \(lost to 5\)", text), text
    assert engine != "multipaxos" or re.search(rf"(?m)empty accepted {epoch}$", text), text


def test_a_trace_shows_an_election_and_what_is_lost():
    with LocalCluster(sections=STEADY) as c:
        c.command("up", "--detach")
        old = c.wait_leader()
        survivor = old % 3 + 1
        kill = shlex.join([SYNOD, "cluster", "stop", f"n{old}", "--kill", "--dir", c.dir])
        put = shlex.join([SYNOD, *put_at(c, survivor)[1:]])
        text = trace(c, "sh", "-c", f"{kill} && {put} && exit 7", flags=(*TIMEOUT, "--max", 5000), code=7)
        lines = lines_of(text)
        assert [line.node for line in lines if line.text == "! unreachable"] == [old], text
        assert [line.node for line in lines if line.text.startswith("* leader of")][-1] == c.wait_leader(), text
        assert any(re.fullmatch(r">\d vote t\d+", line.text) for line in lines), text
        assert re.search(rf">{old} vote_request t\d+ up to slot \d+ \(lost\)", unfolded(text)), text
        assert "heartbeat" not in text and "gossip" not in text, text
        assert not re.search(r"empty append.*lost", text), text
        assert f"at least {messages(lines).total()} messages" in text, text
        assert re.search(rf"Events of n{old} may be missing: .*\nat least \d+ messages", text), text

        get = "synod", "get", "k", "--endpoints", c[c.wait_leader()].endpoint, "--timeout", CALL_TIMEOUT
        assert "which only --all shows" in trace(c, *get)
        assert re.search(r">\d heartbeat_reply", trace(c, *get, flags=(*TIMEOUT, "--all", "--max", 5000)))


@pytest.mark.parametrize(("engine", "kind"), [("raft", "append"), ("multipaxos", "accept")])
def test_an_empty_message_is_drawn_only_if_it_arrives(engine, kind):
    with LocalCluster(engine=engine, sections=STEADY) as c:
        c.command("up", "--detach")
        leader = c.wait_leader()
        away = leader % 3 + 1
        c.command("isolate", f"n{away}")
        flags, probe, put = (*TIMEOUT, "--max", 5000, "--for", "1s"), f">{away} empty {kind}", put_at(c, leader)
        wait_for(lambda: probe in unfolded(trace(c, *put, flags=(*flags, "--all"))), "the leader to ask again")
        assert not re.search(rf">{away} (empty|{kind}(?! \S+ slot))", unfolded(trace(c, *put, flags=flags)))
        heal = shlex.join([SYNOD, "cluster", "heal", "--dir", c.dir])
        get = shlex.join([SYNOD, "get", "k", "--endpoints", c[away].endpoint, "--timeout", CALL_TIMEOUT])
        text = trace(c, "sh", "-c", f"{heal} && {get}", flags=flags)
        assert unfolded(text).count(probe) <= text.count(f"<{leader} empty {kind}"), text
        assert re.search(rf"\b{messages(lines_of(text)).total()} messages and", text), text


def test_the_total_counts_the_drawn_syncs_even_if_they_ran_as_one():
    with LocalCluster(1, "paxos") as c:
        c.command("up", "--detach")
        bench = f"{SYNOD}-bench", "put", "--endpoints", c[1].endpoint, "--total", "400", "--clients", "20"

        def combined():
            text = trace(c, *bench, flags=(*TIMEOUT, "--max", 5000))
            drawn = len(re.findall(r"sync[^:\n]*: [\d.]+ ms", text))
            assert text.endswith(f" and {drawn} syncs\n"), text
            return (found := re.search(r"the disks did only (\d+)", text)) and int(found[1]) < drawn

        wait_for(combined, "two writes to share a sync")


def test_a_stalled_reader_delays_no_node_and_learns_what_it_has_missed():
    with LocalCluster(1) as c:
        c.command("up", "--detach")
        command = [SYNOD, "cluster", "trace", "--dir", c.dir, *TIMEOUT, "--max", "7", "--"]
        with subprocess.Popen(
            [*command, "sh", "-c", "echo ready; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as reader:
            assert reader.stdout.readline() == "ready\n"
            reader.send_signal(signal.SIGSTOP)
            try:
                bench = [Path(SYNOD).with_name("synod-bench"), "put", "--endpoints", c[1].endpoint, "--total", "5000"]
                subprocess.run(bench, check=True, capture_output=True, timeout=2 * PATIENCE)
            finally:
                reader.send_signal(signal.SIGCONT)
            text = reader.communicate(timeout=2 * PATIENCE)[0]
        assert len(lines_of(text)) == 7, text
        assert re.search(r"first 7 of \d+ events.*\nn1 dropped \d+ events .*\nat least 0 messages and", text), text


def test_ctrl_c_ends_a_trace_and_the_node_stops_recording():
    with LocalCluster(1) as c:
        c.command("up", "--detach")
        # A node records until twice the timeout has passed since the last call.
        brief = "cluster", "trace", "--dir", c.dir, "--for", "10ms", "--timeout", "1s"
        wait_for(lambda: b"0 messages and" in synod(*brief).stdout, "a trace with a short timeout")
        wait_for(lambda: c[1].log().rfind("the trace has ended") > c[1].log().rfind("started a trace"), "its end")
        command = [SYNOD, "cluster", "trace", "--dir", c.dir, *TIMEOUT, "--for", "1h", "--", *put_at(c, 1)]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as reader:
            assert reader.stdout.readline() == "OK\n"
            reader.terminate()
            text = reader.communicate(timeout=PATIENCE)[0]
        assert reader.returncode in (OK, 128 + signal.SIGTERM)  # The put may not have exited yet.
        assert "-> OK" in text


def test_only_root_may_trace_and_only_a_local_cluster(tmp_path):
    def refused(code, text, *words):
        result = synod("cluster", "trace", *words)
        assert (result.returncode, result.stdout) == (code, b"") and text in result.stderr.decode(), result

    mark = "--", "touch", tmp_path / "ran"
    with Cluster(1) as c:
        c.start()
        refused(REFUSED, "synod serve --trace FILE", "--endpoints", c[1].endpoint, *mark)
    with LocalCluster(1) as c:
        c.command("up", "--detach")
        here = "--dir", c.dir, *TIMEOUT
        refused(USAGE, "give a command after --", *here)
        refused(USAGE, "put -- before the command", *here, "synod", "get", "k")
        refused(USAGE, "between 1 and 5000", *here, "--max", 0, *mark)
        refused(USAGE, "no JSON output", *here, "-w", "json", *mark)
        for words in "user add root:r", "user add ada:a", "auth enable":
            assert synod(*words.split(), *here).returncode == OK
        refused(REFUSED, "give --user NAME", *here, *mark)
        refused(REFUSED, "may not do this", *here, "--user", "ada:a", *mark)
        assert not (tmp_path / "ran").exists()
        text = trace(c, *put_at(c, 1), "--user", "root:r", flags=(*TIMEOUT, "--user", "root:r"))
        assert "-> OK" in text


def test_in_a_trace_file_no_message_arrives_before_it_leaves():
    with Cluster(engine="paxos", trace=True) as c:
        c.start()
        for number in range(5):
            c.put("k", str(number), node=1)
        c.stop()
        events = [json.loads(line) for n in c.nodes.values() for line in Path(n.trace_path).read_text().splitlines()]
    first = {}
    for event in sorted(events, key=lambda e: (e["t"], e["event"] in ("send", "write"))):
        if event["event"] in ("send", "receive"):
            key = tuple(event.get(field) for field in ("message", "from", "to", "epoch", "index", "last"))
            first.setdefault(key, event["event"])
        elif event["event"] in ("write", "durable"):
            first.setdefault((event["node"], event["ctx"]), event["event"])
    assert set(first.values()) == {"send", "write"}
