"""synod watch, lease, lock and elect: with each other, with etcdctl, and while nodes fail."""

import json
import os
import pty
import select
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from base64 import b64encode
from contextlib import ExitStack, closing, contextmanager

import pytest

from commands import curl, etcdctl, intercept, said
from lying_proxy import Proxy
from slow_machine import scaled, unless_stalled, within
from synod_cluster import (Cluster, Skip, free_ports, synod, wait_for, PATIENCE, SYNOD, OK, REFUSED,
                           USAGE, UNREACHABLE, TIMED_OUT, LOCAL)

# Goes on after SIGTERM, and prints the pid of a grandchild that has left its process group.
STUBBORN = ["sh", "-c", "trap 'echo TERM' TERM; (setsid sleep 99 & echo $!; wait) & wait; wait"]


class Job:
    """A command that runs in the background, at most as long as its cluster."""

    def __init__(self, c, *args, program=SYNOD, stdout=None, at=None, **more):
        self.out = c.jobs.enter_context(tempfile.TemporaryFile())
        self.process = c.jobs.enter_context(subprocess.Popen(
            [program, "--endpoints", at or ",".join(c.endpoints), *args], stdin=subprocess.DEVNULL,
            stdout=stdout or self.out, stderr=subprocess.PIPE, **more))
        c.jobs.callback(self.process.kill)

    def printed(self):
        return os.pread(self.out.fileno(), 1 << 24, 0).decode().split("\n")[:-1]

    def lines(self, count):
        wait_for(lambda: len(self.printed()) >= count, f"{count} lines of {self.process.args}")
        return self.printed()

    def ends(self, code, text="", by=None):
        if by:
            self.process.send_signal(by)
        error = self.process.communicate(timeout=PATIENCE)[1].decode()
        assert self.process.returncode == code and text in error, (self.process, error)


@contextmanager
def cluster(nodes=1, engine="raft"):
    with Cluster(nodes, engine) as c, ExitStack() as c.jobs:
        c.start()
        yield c


def run(c, *args):
    return synod("--endpoints", ",".join(c.endpoints), *args)


def answer(c, *args):
    return json.loads(run(c, "-w", "json", *args).stdout)


def wait_queue(c, name, count):
    wait_for(lambda: answer(c, "get", "--prefix", name).get("count", 0) == count, f"{count} keys")


def wait_watchers(node, count):
    wait_for(lambda: node.metric("etcd_debugging_mvcc_watcher_total") >= count, "the watchers")


def relayed(c, *args, spare=""):
    """A job that reaches node 1 through forward(); gives it and the two sockets."""
    client, job = c.jobs.enter_context(intercept(lambda at: Job(c, *args, at=f"{at},{spare}")))
    server = c.jobs.enter_context(socket.create_connection((c[1].host, c[1].client_port)))
    return job.result(), client, server


def forward(client, server, word):
    """Passes bytes both ways, up to the client's next request with this word."""
    deadline = time.monotonic() + PATIENCE
    while True:
        assert time.monotonic() < deadline, f"no request with {word}"
        source = select.select([client, server], [], [], PATIENCE)[0][0]
        data = source.recv(65536)
        assert data
        (server if source is client else client).sendall(data)
        if source is client and word in data:
            return


def alive(pid):
    return os.path.exists(f"/proc/{pid}")


def test_wrong_usage_and_no_server():
    said(synod("put", "k", "v", "--lease", "0x1"), USAGE, "hexadecimal")
    said(synod("lease", "grant", "soon"), USAGE, "not a TTL")
    said(synod("lease", "timetolive", "1"), USAGE, "lease ttl")
    said(synod("lock", ""), USAGE, "empty")
    said(synod("elect", "e"), USAGE, "--listen")
    for words in "lock l --", "elect e v --":
        said(synod("--endpoints", "127.0.0.1:1", *words.split()), USAGE, "no COMMAND follows --")
    for words in ("watch k", "lock l", "elect e v", "elect -l e", "lease keep-alive 1"):
        said(synod(*words.split(), "--endpoints", "127.0.0.1:1"), UNREACHABLE)


def test_closed_standard_descriptors_are_not_reused():
    for closed in ("<&-", ">&-", "2>&-", "<&- >&- 2>&-"):
        script = f"$0 watch k --endpoints 127.0.0.1:1 {closed}"
        assert subprocess.run(["sh", "-c", script, SYNOD], capture_output=True).returncode == UNREACHABLE


def test_watch_prints_events_until_compacted_or_unread():
    with cluster() as c:
        for words in ("put a 1", "put a 2", "put b 3", "del a"):
            run(c, *words.split())
        assert Job(c, "watch", "a", "b", "--rev", "3", "--prev-kv").lines(10) == [
            "PUT", "a", "1", "a", "2", "DELETE", "a", "2", "a", ""]
        first = json.loads(Job(c, "watch", "b", "--rev", "1", "-w", "json").lines(1)[0])
        assert first["Events"][0]["kv"]["mod_revision"] == 4, first
        said(run(c, "watch", "b", "a"), REFUSED, "range is empty")
        run(c, "compact", 4)
        said(run(c, "watch", "a", "--rev", 2), REFUSED, "revision 2 has been compacted", "--rev 4")
        piped = Job(c, "watch", "b", "--rev", "4", stdout=subprocess.PIPE).process
        assert piped.stdout.readline() == b"PUT\n"
        piped.stdout.close()
        assert piped.wait(PATIENCE) == LOCAL


@pytest.mark.long
def test_watch_of_a_quiet_key_resumes_after_a_compaction():
    with cluster() as c:
        job, client, server = relayed(c, "watch", "quiet", "--rev", "1", spare=c[1].endpoint)
        forward(client, server, b"quiet\x18\x01")  # the watch: key and start_revision
        c.put("other", "1")
        c.put("other", "2")
        for _ in range(2):  # it asks for the progress between two checks
            forward(client, server, b"quiet\x48\x01")  # key and count_only
        said(run(c, "compact", 3), OK)
        c.put("quiet", "v")
        client.close()
        assert job.lines(3) == ["PUT", "quiet", "v"]


def test_watch_exec_gets_each_event():
    with cluster() as c:
        for value in ("$(x) y", "a\0b", "v" * 200_000):
            c.put("k", value)
        run(c, "del", "k")
        r = run(c, "watch", "k", "--rev", 1, "--exec",
                'value=$(env | sed -n "s/^SYNOD_WATCH_VALU.=//p"); '  # The command does not name that variable.
                'echo "$SYNOD_WATCH_REVISION $SYNOD_WATCH_KEY $value $(wc -c)" >&2;'
                "test $SYNOD_WATCH_EVENT_TYPE = PUT")
        first, warning, *events, last = r.stderr.decode().splitlines()
        assert [first, *events] == ["2 k $(x) y 6", "3 k  3", "4 k  200000", "5 k  0"], r
        assert "warning: SYNOD_WATCH_VALUE cannot be set for revision 3" in warning
        assert r.returncode == LOCAL and "--rev 5" in last, last


@pytest.mark.parametrize("unfit", [b"a\0b", b"a" * 65537], ids=["zero", "large"])
@pytest.mark.parametrize(("part", "other"), [("KEY", "VALUE"), ("VALUE", "KEY")])
def test_watch_exec_runs_no_command_that_names_a_missing_variable(part, other, unfit):
    with cluster() as c:
        for content in b"a" * 65536, unfit, unfit:
            curl(c[1], "kv/put", **{part.lower(): b64encode(content).decode(), other.lower(): "YQ=="})
        for word, runs in [(f"$SYNOD_WATCH_{part}", 1), (f"${{SYNOD_WATCH_{part}:-}}", 1),
                           (f"$SYNOD_WATCH_{other} $SYNOD_WATCH_{part}_2 $MY_SYNOD_WATCH_{part}", 3)]:
            r = run(c, "watch", "a", "--prefix", "--rev", 1, "--exec",
                    f': "{word}"; echo RAN >&2; test $SYNOD_WATCH_REVISION != 4')
            assert r.returncode == LOCAL and r.stderr.count(b"RAN") == runs, r.stderr
            assert r.stderr.count(f"SYNOD_WATCH_{part} cannot be set for revision 3".encode()) == 1, r.stderr
            assert r.stderr.count(b"cannot be set") == 1, r.stderr


@scaled
def test_lease_commands(scale):
    ttl = 2 * scale
    with cluster() as c, unless_stalled(ttl / 2, disk=True):  # The keeper gives a renewal that long.
        with within(ttl):
            kept, left = (said(run(c, "lease", "grant", s), OK).split()[1] for s in (ttl, ttl + 1))
            keeper = Job(c, "lease", "keep-alive", kept, "-w", "json")
            said(run(c, "put", "k/kept", "v", "--lease", kept), OK)
            assert c.cli("txn", stdin=f"\nput k/left v --lease={left}\n").returncode == OK
        wait_queue(c, "k/left", 0)
        listed, shown = run(c, "lease", "list"), run(c, "lease", "ttl", kept, "--keys")
        assert b"already expired" not in shown.stdout, "the keeper has lost its lease"
        assert json.loads(keeper.lines(2)[1])["TTL"] == ttl
        assert listed.stdout.decode() == f"found 1 leases\n{kept}\n"
        said(shown, OK, f"TTL({ttl}s)", "attached keys([k/kept])")
        said(run(c, "lease", "ttl", left), OK, f"lease {left} already expired")
        run(c, "lease", "revoke", kept)
        keeper.ends(REFUSED, "expired or was revoked")
        lasting = said(run(c, "lease", "grant", 600), OK).split()[1]
        said(run(c, "lease", "revoke", lasting), OK, "revoked")
        said(run(c, "lease", "revoke", lasting), REFUSED, "lease not found")


def test_lock_runs_one_command_at_a_time_and_passes_its_status():
    with cluster() as c:
        script = 'echo $SYNOD_LOCK_REV >> $0; sleep 0.02; echo $ETCD_LOCK_REV >> $0; exit 42'
        for job in [Job(c, "lock", "l", "--", "sh", "-c", script, c.dir + "/f") for _ in range(8)]:
            job.ends(42)
        with open(c.dir + "/f") as f:
            tokens = [int(line) for line in f]
        assert tokens == sorted(tokens) and len(set(tokens)) == 8, tokens
        said(run(c, "lock", "l", "no-such-program"), 127, "cannot run 'no-such-program'")
        assert "leases" not in answer(c, "lease", "list")


def test_waiter_queues_again_when_its_node_dies_and_not_when_its_turn_comes():
    with cluster() as c:
        lease = run(c, "lease", "grant", "600").stdout.split()[1].decode()
        said(run(c, "put", "e/first", "a", "--lease", lease), OK)
        waiter = Job(c, "elect", "e", "b", "--ttl", "60")
        wait_queue(c, "e/", 2)

        def last():
            return answer(c, "get", "--prefix", "e/", "--sort-by", "create")["kvs"][-1]["lease"]

        old = last()
        c.kill(1)
        time.sleep(0.5)  # the outage: the first tries to revoke the old lease fail
        c.start()
        wait_for(lambda: last() not in (old, int(lease, 16)), "a new place")
        new = last()
        assert answer(c, "get", "--prefix", "e/")["count"] == 2  # the old key is gone
        said(run(c, "lease", "revoke", lease), OK)
        assert waiter.lines(2) == [f"e/{new:x}", "b"]


def test_lock_is_released_on_signals():
    with cluster() as c:
        holder = Job(c, "lock", "l", "--ttl", "1h", "-w", "json")
        assert json.loads(holder.lines(1)[0])["header"]["revision"] == 2
        quitter = Job(c, "lock", "l", "--ttl", "1h")
        heir = Job(c, "lock", "l", "--ttl", "1h", "--", "sh", "-c", "sleep 99 & echo $!; wait")
        wait_queue(c, "l/", 3)
        quitter.ends(128 + signal.SIGTERM, by=signal.SIGTERM)
        holder.ends(OK, by=signal.SIGTERM)
        pid, = heir.lines(1)
        heir.ends(128 + signal.SIGTERM, by=signal.SIGTERM)
        assert not alive(pid) and "leases" not in answer(c, "lease", "list")


def test_lock_dies_of_ctrl_c_so_that_a_script_stops():
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a job would inherit SIG_IGN
    with cluster() as c:
        job = Job(c, "lock", "l", "--", "sh", "-c", "echo; exec sleep 99")
        job.lines(1)
        job.ends(-signal.SIGINT, by=signal.SIGINT)
        assert "leases" not in answer(c, "lease", "list")


def test_lock_leaves_the_terminal_to_its_command():
    with cluster() as c:
        pid, terminal = pty.fork()
        if pid == 0:
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            os.execv(SYNOD, [SYNOD, "lock", "l", "--endpoints", c[1].endpoint, "--", "sh", "-c",
                             ("trap 'exit 9' INT; read x; setsid sleep 99 & echo got $x; echo $!;"
                              "while :; do :; done")])
        with open(terminal, "r+b", buffering=0) as f:
            f.write(b"it\n")
            assert b"got it\r\n" in f
            left_behind = int(f.readline())
            f.write(b"\x03")
            assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 9
        assert not alive(left_behind)


def test_ctrl_c_reaches_a_command_in_another_process_group():
    with cluster() as c:
        pid, terminal = pty.fork()
        if pid == 0:
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            os.execv(SYNOD, [SYNOD, "lock", "l", "--endpoints", c[1].endpoint, "--", "timeout", str(PATIENCE),
                             "sh", "-c", "echo ready; exec sleep 999"])
        with open(terminal, "r+b", buffering=0) as f:
            assert b"ready\r\n" in f
            f.write(b"\x03")
            assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGINT


def test_a_command_that_ends_by_itself_may_leave_a_daemon():
    with cluster() as c:
        pid = int(run(c, "lock", "l", "--", "sh", "-c", "sleep 99 >&- 2>&- & echo $!").stdout)
        with open(f"/proc/{pid}/stat") as f:
            assert f.read().split()[2] != "Z"
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize("words", ["lock l", "elect e v"])
def test_a_sigkill_for_the_whole_process_group_leaves_no_child(words):
    with cluster() as c:
        script = "setsid sh -c 'echo $$; exec sleep 99' 2>&- & wait"
        job = Job(c, *words.split(), "--ttl=1h", "--", "sh", "-c", script, start_new_session=True)
        pid, = job.lines(1)
        os.killpg(job.process.pid, signal.SIGKILL)
        job.ends(-signal.SIGKILL)  # This also waits for the guard, which shares stderr.
        assert not alive(pid)


@pytest.mark.parametrize("words", ["lock l", "elect e v"])
def test_the_guard_has_a_command_line_of_its_own_and_its_death_leaves_no_child(words):
    with cluster() as c:
        job = Job(c, *words.split(), "--", "sh", "-c", "sleep 99 2>&- & echo $PPID; echo $!; wait")
        guard, child = job.lines(2)
        with open(f"/proc/{guard}/cmdline") as f:
            assert f.read().rstrip("\0") == "lock-guard"
        os.kill(int(guard), signal.SIGKILL)
        job.ends(128 + signal.SIGKILL)
        assert not alive(child)


@pytest.mark.parametrize("words", ["lock l", "elect e v"])
def test_the_death_of_the_guard_spares_processes_from_before_the_exec(words, tmp_path):
    """One bystander is a child, and the other an orphan that the command line inherits while it holds the lock."""
    entry = tmp_path / "entry"
    entry.write_text('#!/bin/sh\nsleep 99 2>&- & echo $!\nsleep 99 2>&- & echo $!\n'
                     f'{{ until [ -e {tmp_path}/go ]; do sleep 0.05; done; sleep 99 & echo $!; }} 2>&- & echo $!\n'
                     f'exec "{SYNOD}" "$@"\n')
    entry.chmod(0o700)
    with cluster() as c:
        job = Job(c, *words.split(), "--", "sh", "-c", "sleep 99 2>&- & echo $PPID; echo $!; wait", program=entry)
        helper, marker, parent, guard, child = job.lines(5)
        (tmp_path / "go").touch()
        orphan = job.lines(6)[5]
        wait_for(lambda: not os.path.exists(f"/proc/{parent}"), "the orphan's parent to be reaped")
        os.kill(int(marker), signal.SIGKILL)
        wait_for(lambda: not os.path.exists(f"/proc/{marker}"), "another look at the children")
        os.kill(int(guard), signal.SIGKILL)
        job.ends(128 + signal.SIGKILL)
        survivors = [pid for pid in (helper, orphan, child) if alive(pid)]
        for pid in survivors:
            os.kill(int(pid), signal.SIGKILL)
        assert survivors == [helper, orphan]


@pytest.mark.parametrize("words", ["lock s -- echo ran", "lock s --wait=0", "elect s v", "elect s --listen"])
def test_an_ordinary_key_in_the_queue_is_named(words):
    with cluster() as c:
        c.put("s/pears", "12")
        said(run(c, *words.split()), REFUSED, "'s/pears' is an ordinary key")
        assert answer(c, "get", "--prefix", "s/")["count"] == 1 and "leases" not in answer(c, "lease", "list")


def test_an_ordinary_key_is_found_behind_other_clients_and_harmless_behind_us():
    with cluster() as c:
        lease = answer(c, "lease", "grant", "600")["ID"]
        puts = "".join(f"put s/{i}/{lease:x} v --lease={lease:x}\n" for i in range(20))
        assert c.cli("txn", stdin=f"\n{puts}").returncode == OK
        said(run(c, "put", "s/cached", "1", f"--lease={lease:x}"), OK)
        early = Job(c, "lock", "s", "--ttl=1h", "--", "true")
        wait_queue(c, "s/", 22)
        c.put("s/pears", "12")
        Job(c, "lock", "s", "--ttl=1h").ends(REFUSED, "'s/pears' is an ordinary key")
        assert b"the lease of 's/cached'" in early.process.stderr.readline()
        said(run(c, "lease", "revoke", f"{lease:x}"), OK)
        early.ends(OK)


def test_elect_runs_its_command_only_while_it_leads():
    with cluster() as c:
        first = Job(c, "elect", "e", "ada", "--", *STUBBORN)
        pid, = first.lines(1)
        second = Job(c, "elect", "e", "bob", "--", "sh", "-c", 'echo $SYNOD_LOCK_KEY "$@"; exit 9', "-", "--ttl", "-h")
        wait_queue(c, "e/", 2)
        key, value = Job(c, "elect", "e", "--listen").lines(2)
        assert value == "ada" and not second.printed()
        said(run(c, "del", key), OK)
        first.ends(REFUSED, "stopped the command")
        second.ends(9)
        own_key, *flags = second.lines(1)[0].split()
        assert own_key.startswith("e/") and flags == ["--ttl", "-h"]
        assert not alive(pid) and "leases" not in answer(c, "lease", "list")
        assert Job(c, "elect", "dash", "--", "-5").lines(2)[1] == "-5"
        assert Job(c, "elect", "--", "plain", "word").lines(2)[1] == "word"


def take_over(c, name, pid, ttl):
    """The next holder of the lock must find this process gone. It is killed a tenth of the TTL before
    the lease can expire, so only a stall of that length excuses an overlap."""
    with unless_stalled(ttl / 10):
        result = run(c, "lock", name, "--", "test", "!", "-e", f"/proc/{pid}")
        assert result.returncode != 1 or result.stderr, "the command still ran when the next holder began"
    assert result.returncode == OK, result


@scaled
def test_lock_stops_its_command_before_the_next_holder_begins(scale):
    ttl = 3 * scale
    with cluster() as c:
        with within(0.8 * ttl):  # a holder gives up after so long without a renewal
            killed, frozen, robbed = jobs = [Job(c, "lock", name, "--ttl", str(ttl), "--", *STUBBORN)
                                             for name in "abc"]
            pids = [job.lines(1)[0] for job in jobs]
            killed.ends(-signal.SIGKILL, by=signal.SIGKILL)
            assert killed.printed() == pids[:1] and not alive(pids[0])
            frozen.process.send_signal(signal.SIGSTOP)
            with unless_stalled(ttl / 10):  # The shell has that long to print its word.
                run(c, "del", "--prefix", "c/")
                robbed.ends(REFUSED, "its key was deleted")
                assert robbed.printed()[1:] == ["TERM"], "no SIGTERM came before the SIGKILL"
        assert not alive(pids[2])
        take_over(c, "b", pids[1], ttl)
        frozen.ends(TIMED_OUT, "could not renew", by=signal.SIGCONT)


@pytest.mark.long
@scaled
def test_lock_counts_from_the_sending_of_a_keep_alive(scale):
    ttl = 3 * scale
    with cluster() as c:
        with within(0.8 * ttl):  # a holder gives up after so long without a renewal
            job, client, server = relayed(c, "lock", "late", "--ttl", str(ttl), "--timeout", "1h", "--", *STUBBORN)
            for _ in range(5):  # it reads its key after each keep-alive
                forward(client, server, b"late/")
            pid, = job.lines(1)
            forward(client, server, b"")  # the next keep-alive
            time.sleep(0.4 * ttl)  # the fault: a slow answer, and then none
            client.sendall(server.recv(65536))
        take_over(c, "late", pid, ttl)


@pytest.mark.long
def test_holders_give_up_without_a_cluster():
    with cluster() as c:
        jobs = [Job(c, "lock", "l", "--ttl", "2", "--", *STUBBORN),
                Job(c, "elect", "e", "v", "--ttl", "2", "--timeout", "1h")]
        pid, _ = [job.lines(1)[0] for job in jobs]
        c[1].pause()
        for job in jobs:
            job.ends(TIMED_OUT, "could not renew")
        assert not alive(pid)


def test_etcdctl_shares_watches_leases_locks_and_elections():
    if not shutil.which("etcdctl"):
        raise Skip("etcdctl is not there")
    with cluster() as c:
        lease = etcdctl(c, "lease", "grant", "600").split()[1]
        run(c, "put", "k", "v", "--lease", lease)
        for words in (["list"], ["keep-alive", "--once", lease]):
            assert run(c, "lease", *words).stdout.decode() == etcdctl(c, "lease", *words)
        etcdctl(c, "lease", "revoke", lease)
        watch = ["watch", "k", "--rev", "1", "--prev-kv"]
        assert Job(c, *watch).lines(8) == Job(c, *watch, program="etcdctl").lines(8)
        for words in (["lock", "l"], ["elect", "e", "v"]):
            queue = []
            for program in (SYNOD, "etcdctl", SYNOD):
                queue.append(Job(c, *words, program=program))
                wait_queue(c, words[1], len(queue))
            while queue:
                first = queue.pop(0)
                for program in (SYNOD, "etcdctl"):
                    leader = Job(c, "elect", "-l", words[1], program=program).lines(1)[0]
                    assert leader == first.lines(1)[0]
                assert not any(job.printed() for job in queue)
                first.ends(OK, by=signal.SIGTERM)


def candidates(c):
    return set(c.cli("get", "e/", "--prefix", "--keys-only", node=2).stdout.split())


def outlast(engine, fault):
    """All commands begin at node 1, which then fails."""
    with cluster(3, engine) as c:
        busy, quiet = Job(c, "watch", "k", "--prefix"), Job(c, "watch", "k2")
        wait_watchers(c[1], 2)
        leader, listener = Job(c, "elect", "e", "first", "--ttl", "1h"), Job(c, "elect", "e", "--listen")
        leader.lines(2), listener.lines(2)
        heir = Job(c, "elect", "e", "second", "--ttl", "1h")
        holder = Job(c, "lock", "l", "--ttl", "1h", "--", *STUBBORN)
        wait_queue(c, "e/", 2)
        c.put("k1", "1")
        busy.lines(3), holder.lines(1)
        before = candidates(c)
        fault(c)
        c.put("k2", "2", node=2)
        assert quiet.lines(3) == ["PUT", "k2", "2"]
        assert busy.lines(6) == ["PUT", "k1", "1", "PUT", "k2", "2"]
        wait_for(lambda: candidates(c) - before, "the heir to queue with a new lease")
        assert not heir.printed()
        leader.ends(OK, by=signal.SIGTERM)
        assert listener.lines(4) == leader.lines(2) + heir.lines(2)
        Job(c, "lease", "keep-alive", heir.printed()[0][2:], "--once").ends(OK)
        assert alive(*holder.printed())


def cut_off(c):
    """Nodes 2 and 3 move to ports that node 1 does not know, and look for it in the wrong place."""
    for node, port in zip(c.nodes.values(), free_ports(3)):
        node.peer_port = port
    c.write_config()
    c.restart(2, 3)


def test_commands_outlast_a_killed_node():
    outlast("raft", lambda c: c.kill(1))


@pytest.mark.long
def test_commands_outlast_a_frozen_node():
    outlast("multipaxos", lambda c: c[1].pause())


@pytest.mark.long
def test_commands_outlast_a_node_that_is_cut_off():
    outlast("paxos", cut_off)


def test_lease_ids_survive_a_parser_that_has_only_doubles():
    with cluster() as c:
        held = json.loads(Job(c, "lock", "job", "--ttl", "600", "-w", "json").lines(1)[0])
        said(run(c, "put", "t", "v", "--ttl", "600"), OK)
        keys = held["kvs"] + answer(c, "get", "t")["kvs"]
        for lease in answer(c, "lease", "grant", "600")["ID"], *(key["lease"] for key in keys):
            said(run(c, "put", "k", "v", "--lease", f"{int(float(lease)):x}"), OK)
            said(run(c, "lease", "ttl", lease), USAGE, f"give {lease:016x}")


def test_a_decimal_lease_id_is_wrong_usage_unless_it_also_names_a_lease():
    commands = "lease ttl", "lease ttl -w json", "lease keep-alive --once", "put k v --lease", "lease revoke"
    with cluster() as c:
        lease = answer(c, "lease", "grant", "600")["ID"]
        for words in commands:
            result = run(c, *words.split(), lease)
            said(result, USAGE, f"give {lease:016x}")
            assert result.stdout == b""
        grant = json.dumps({"TTL": 600, "ID": "%d" % 0x5000000000000000}).encode()
        urllib.request.urlopen(f"http://{c[1].endpoint}/v3/lease/grant", grant, PATIENCE).close()
        for words in commands:
            result = run(c, *words.split(), "5000000000000000")
            assert (result.returncode, result.stderr) == (OK, b"")
        said(run(c, "lease", "revoke", f"{lease:016x}"), OK)
        assert b"already expired" in run(c, "lease", "ttl", f"{lease:016x}").stdout


# Once the file SLEPT exists, the machine seems to have been suspended for a day.
SLEEPY_CLOCK = """
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *t) {
    int result = syscall(SYS_clock_gettime, clock, t);
    t->tv_sec += clock == CLOCK_BOOTTIME && access(SLEPT, F_OK) == 0 ? 86400 : 0;
    return result;
}
"""


def use_sleepy_clock(tmp_path, monkeypatch):
    """Gives that clock to the programs that start from now on, and returns the path of SLEPT."""
    slept, clock = tmp_path / "slept", tmp_path / "clock.so"
    subprocess.run(["cc", "-shared", "-fPIC", f'-DSLEPT="{slept}"', "-o", clock, "-xc", "-"],
                   input=SLEEPY_CLOCK.encode(), check=True)
    monkeypatch.setenv("LD_PRELOAD", str(clock))
    monkeypatch.setenv("ASAN_OPTIONS", "verify_asan_link_order=0", prepend=":")
    return slept


class StuckLock(Proxy):
    """Never answers a Lock call. A day passes while the client looks who is ahead of it."""

    def __init__(self, port, slept):
        super().__init__(port)
        self.slept, self.methods = slept, set()

    def call(self, method, request):
        self.methods.add(method)
        if method.endswith("Lock/Lock"):
            self.turn.release()  # This call must not hold up the others.
            threading.Event().wait()
        if method == "KV/Range":
            self.slept.touch()
        return self.forward(method, request)


@pytest.mark.needs("cc")
def test_the_wait_for_a_free_lock_ends_with_the_timeout(tmp_path, monkeypatch):
    with cluster() as c, closing(StuckLock(c[1].client_port, use_sleepy_clock(tmp_path, monkeypatch))) as proxy:
        result = c.cli("lock", "job", "--wait=0", "--timeout=1h", "--ttl=100h", endpoints=[proxy.endpoint])
        said(result, TIMED_OUT, "gave up waiting for 'job': no response")
        assert "Lease/LeaseRevoke" in proxy.methods and "Lease/LeaseKeepAlive" not in proxy.methods


@pytest.mark.long
@pytest.mark.needs("cc")
def test_holders_give_up_when_they_wake_after_their_deadline(tmp_path, monkeypatch):
    with cluster() as c:
        slept = use_sleepy_clock(tmp_path, monkeypatch)
        holder = Job(c, "lock", "job", "--ttl=1h", "--timeout=1h", "--", *STUBBORN)
        leader = Job(c, "elect", "boss", "me", "--ttl=1h", "--timeout=1h")
        grandchild = holder.lines(1)[0]
        leader.lines(2)
        holder.process.send_signal(signal.SIGSTOP)  # The guard has to notice by itself.
        c[1].pause()
        time.sleep(2.2)  # The leader's next keep-alive gets stuck.
        slept.touch()
        wait_for(lambda: not os.path.exists(f"/proc/{grandchild}"), "the command to be killed")
        holder.ends(TIMED_OUT, "lost 'job'", by=signal.SIGCONT)
        leader.ends(TIMED_OUT, "lost 'boss'")
