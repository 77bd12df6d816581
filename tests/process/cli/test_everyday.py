# run-tests: needs nodes sim
"""Everyday use of the command line: get and put, habits from etcdctl, terminals, hints, and the default endpoint."""

import contextlib
import fcntl
import json
import os
import pty
import re
import shutil
import struct
import subprocess
import termios
from pathlib import Path

import pytest

from machines import Namespace
from synod_cluster import (
    LOCAL,
    OK,
    PATIENCE,
    REFUSED,
    SYNOD,
    UNREACHABLE,
    USAGE,
    Cluster,
    LocalCluster,
    free_ports,
    synod,
    wait_for,
)


@pytest.fixture(scope="module")
def c():
    with Cluster(nodes=1) as cluster:
        cluster.start()
        yield cluster


def at_terminal(c, *words, typed=b"", timeout="1m"):
    """Returns what a terminal of 80 columns shows."""
    screen, terminal = pty.openpty()
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("4H", 24, 80, 0, 0))
    command = [SYNOD, *words, "--endpoints", c[1].endpoint, f"--timeout={timeout}"]
    shown = b""
    with subprocess.Popen(command, stdin=terminal, stdout=terminal, stderr=terminal):
        os.close(terminal)
        os.write(screen, typed)
        with contextlib.suppress(OSError):
            while chunk := os.read(screen, 4096):
                shown += chunk
    os.close(screen)
    return shown.decode().replace("\r\n", "\n")


def test_value_raw_and_fail(c):
    for value in "-", "", "-5", "a\n":
        assert c.cli("put", "v", "--value", value, stdin="unread").returncode == OK
        result = c.cli("get", "v", "--raw", "--fail", "--command-timeout=1m", "--dial-timeout=1m")
        assert (result.returncode, result.stdout.decode()) == (OK, value)
    value_only = "--print-value-only"
    for more in "--prefix", "--count-only", "-wjson", "-wtable", f"{value_only} --prefix", f"{value_only} -wjson":
        assert c.cli("get", "missing", *more.split()).returncode == OK
        assert c.cli("get", "missing", *more.split(), "--fail").returncode == REFUSED
    for more in "--raw", value_only, "--raw --prefix --limit=1":
        result = c.cli("get", "missing", *more.split())
        assert (result.returncode, result.stdout) == (REFUSED, b"") and b"'missing'" in result.stderr


def test_ttl_and_table(c):
    c.cli("put", "t/é", "a\nb", "--ttl", "1h")
    c.put("t/longer", "x")
    head, first, second = c.cli("get", "t/", "--prefix", "-w", "table").stdout.decode().splitlines()
    assert head.split() == ["KEY", "MODIFIED", "VERSION", "LEASE", "VALUE"]
    assert [row[head.index("VALUE") :] for row in (first, second)] == ["x", r"a\nb"]
    assert b"TTL(3600s)" in synod("lease", "ttl", second.split()[3], "--endpoints", c[1].endpoint).stdout


def test_a_put_can_keep_the_lease_or_the_value(c):
    def after(*words):
        assert c.cli("put", "kept", *words, "--timeout=1m", stdin="unread").returncode == OK
        return json.loads(c.cli("export", "kept").stdout)

    first = after("1", "--ttl=1h")
    assert after("2", "--ignore-lease") == first | {"value": "2"}
    last = after("--ignore-value", "--ttl=2h")
    assert last["value"] == "2" and last["lease"] != first["lease"]
    assert c.cli("put", "missing", "1", "--ignore-lease").returncode == REFUSED
    for words in ["1", "--ignore-value"], ["1", "--ignore-lease", "--ttl=5"]:
        assert c.cli("put", "kept", *words).returncode == USAGE


def test_wait_limits_only_the_wait_and_leaves_nothing_behind(c):
    here = "--endpoints", c[1].endpoint, "--timeout=1m"
    holder = [SYNOD, "lock", "job", "--wait=0", "--ttl=1h", *here, "--", "sh", "-c", "echo held; cat"]
    with subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holding:
        assert holding.stdout.readline() == b"held\n"
        leases = synod("lease", "list", *here).stdout
        for words in "lock job --wait=0", "lock job --wait=500ms echo ran", "elect job me --wait=0":
            result = synod(*here, *words.replace("job", "job --ttl=1h").split())
            assert (result.returncode, result.stdout) == (REFUSED, b"") and b"gave up" in result.stderr
            assert c.cli("get", "job/", "--prefix", "--count-only").stdout == b"1\n"
            assert synod("lease", "list", *here).stdout == leases
        waiter = subprocess.Popen([SYNOD, "lock", "job", "--wait=1h", *here, "true"])
        wait_for(lambda: c.cli("get", "job/", "--prefix", "--count-only").stdout == b"2\n", "the waiter")
    assert (holding.returncode, waiter.wait(PATIENCE)) == (OK, OK)


def test_a_repeated_flag_gets_a_note_and_the_last_value_wins(c):
    for command, flag, advice in (
        ("get", "endpoints", "commas"),
        ("cert", "hosts", "commas"),
        ("repair plan", "data-dir", "plain arguments"),
        ("dump log", "data-dir", "once for each"),
        ("get", "password", "counts"),
    ):
        said = synod(*command.split(), f"--{flag}=secret1", f"--{flag}=secret2", "--help").stderr.decode()
        assert f"--{flag} is repeated" in said and advice in said and "secret" not in said
    assert synod("get", "-w", "JSON", "-w", "JSON", "--help").stderr == b""
    assert b"is repeated" in synod("get", "-w", "JSON", "-w", "table", "--help").stderr
    assert c.cli("put", "twice", "--value=1", "--value=2").returncode == OK
    result = c.cli("get", "twice", "--raw", "--endpoints", c[1].endpoint)
    assert (result.stdout, result.stderr) == (b"2", b"")


def test_errors_advise_only_what_fits_and_keep_the_users_text(c):
    for words in "k v --cas", "--cas k v", "k --cas --value v", "k v --ttl=x", "k v --lease":
        result = c.cli("put", *words.split())
        assert result.returncode == USAGE and b"put -- before" not in result.stderr
    for key in "synod status", "see 'synod why' now":
        assert c.cli("get", key, "--fail").stderr.decode().endswith(f"'{key}'\n")


def test_a_terminal_gets_the_outcome_and_the_next_step_on_their_own_lines():
    with Cluster(nodes=1) as frozen:
        frozen.start()
        frozen[1].pause()
        shown = at_terminal(frozen, "put", "k", "v", timeout="1s")
        assert re.search(r"\n(the outcome is unknown.*\nsee 'synod status|nothing was done\n)", shown), shown
        frozen[1].resume()
        assert "\n'synod status " in at_terminal(frozen, "get", "k", "--rev", str(2**62))
        assert frozen.cli("get", "k", "--rev", 2**62).stderr.count(b"\n") == 1


def test_columns_line_up_in_any_script(c):
    widths = {"w/ok": 4, "w/日本": 6, "w/✅": 4, "w/สวัสดี": 6, "w/नमस्ते": 6}
    for key in widths:
        c.put(key, "x")
    head, *rows = c.cli("get", "w/", "--prefix", "-w", "table").stdout.decode().splitlines()
    cells = [re.match(r"(\S+)( +)", row) for row in rows]
    assert [widths[cell[1]] + len(cell[2]) for cell in cells] == [head.index("MODIFIED")] * len(widths)


def test_nodes_that_are_only_in_the_file_do_not_pass_for_members():
    with LocalCluster(1) as local:
        local.command("up", "--detach")
        file = Path(local.dir, "cluster.yaml")
        peer, client = free_ports(2)
        added = f'    - {{id: 2, name: n2, peer: "127.0.0.1:{peer}", client: "127.0.0.1:{client}"}}\n'
        file.write_text(re.sub(r".*id: 1.*\n", lambda line: line[0] + added, file.read_text()))
        for words in "restart", "start n2", "up --detach", "status":
            result = synod("cluster", *words.split(), "--dir", local.dir)
            assert result.returncode == LOCAL and b"not members (n2)" in result.stderr, result
        local.command("stop", "n1")
        result = synod("cluster", "status", "--dir", local.dir)
        assert result.returncode == UNREACHABLE and b"not members (n2)" in result.stderr, result
        local.command("start", "n1")
        local.command("engine", "paxos", "--timeout=1m")
        wait_for(lambda: b"n2 is skipped" in synod("cluster", "status", "--dir", local.dir).stderr, "the note")
        assert not Path(local.dir, "n2").exists()


def test_a_terminal_learns_the_revision_of_a_delete_and_that_slots_are_none(c):
    for flags in [], ["--in-parts"]:
        c.put("folder/a", "1")
        last = json.loads(c.cli("put", "folder/b", "1", "-w", "json").stdout)["header"]["revision"]
        assert f"this was revision {last + 1};" in at_terminal(c, "del", "--prefix", "folder/", *flags)
    assert "Slots are not revisions" in at_terminal(c, "log")


def test_a_flag_needs_its_whole_name(c):
    c.put("zz", "1")
    for line in "del z --pref", "del zz --time 5s", "del zz --time=5s", "put zz 2 --ignore-l":
        result = c.cli(*line.split())
        assert result.returncode == USAGE and b"; did you mean --" in result.stderr, result
    assert c.cli("get", "zz", "--timeout=5s", "--rev", "0").stdout == b"zz\n1\n"


def test_habits_of_etcdctl_draw_a_note(c):
    watch = "watch", "--endpoints", c[1].endpoint, "--prefix"
    assert b"--exec" in synod(*watch, "a", "--", "date").stderr
    assert b"--exec" not in synod(*watch, "--", "-a", "-b").stderr


def test_only_a_terminal_gets_escapes(c):
    key, value = "e\x1b[2J\n", "é\r\x9b\x7f\nline"
    c.put(key, value)
    assert c.cli("get", key).stdout.decode() == f"{key}\n{value}\n"
    assert at_terminal(c, "get", key) == "e\\x1b[2J\\n\né\\x0d\\u009b\\x7f\nline\n"
    assert at_terminal(c, "get", key, "--raw") == value
    assert "\x1b" not in at_terminal(c, "get", key + "?", "--fail")
    line = at_terminal(c, "export", key).split("\n")[0]
    assert line.isprintable()
    assert json.loads(line) == {"key": key, "value": value}
    synod("user", "add", "u\x1b\n:pw", "--endpoints", c[1].endpoint)
    assert at_terminal(c, "user", "list") == "u\\x1b\\n\n"


def test_a_terminal_gets_prompts_and_lines_that_fit(c):
    assert "Ctrl-D" in at_terminal(c, "put", "typed", "-", typed=b"1\n\x04")
    assert c.get("typed") == "1\n"
    assert "the compares" in at_terminal(c, "txn", typed=b"# it's a comment\n\n # another\nput typed #2\n\x04")
    assert c.get("typed") == "#2"
    status, usage = at_terminal(c, "status"), at_terminal(c, "get", "--help")
    assert max(map(len, (status + usage).splitlines())) <= 80
    assert re.search("n1 +raft +leader", status)
    assert usage.split() == synod("get", "--help").stdout.decode().split()
    assert "SCRUB" in at_terminal(c, "status", "-w", "table")


def test_a_node_without_a_quorum_is_explained_in_80_columns():
    with Cluster(nodes=2) as pair:
        pair.start()
        pair.kill(2)
        shown = wait_for(lambda: "!" in (text := at_terminal(pair, "status")) and text, "a remark")
        assert re.search(r" n1 .*B\n  ! ", shown), shown
        said = wait_for(lambda: "no quorum" in (text := at_terminal(pair, "why")) and text, "no quorum")
        assert "1 of 2, no leader: requests wait until 2 voters" in said
        assert max(map(len, said.splitlines())) <= 80, said


def test_a_terminal_gets_fitted_tables_and_a_note_for_no_result(c):
    c.put("wide/日本", "語" * 700)
    c.put("wide/abcd", "x" * 700)
    rows = at_terminal(c, "get", "wide/", "--prefix", "-w", "table").splitlines()[1:]
    assert [row.split("  ")[1].isdigit() and row.endswith("...") for row in rows] == [True, True], rows
    assert [len(row.encode("shift_jis")) for row in rows] == [80, 79]  # It has one byte for each column.
    assert b"x" * 700 in c.cli("get", "wide/abcd", "-w", "table", "--consistency", "serializable").stdout
    assert "give --prefix" in at_terminal(c, "get", "wide*")
    assert "are a range" in at_terminal(c, "get", "wide/abcd", "color")
    assert c.cli("get", "wide*").stderr == b""
    error = at_terminal(c, "get", "a", "--rev", "1000000")
    assert max(map(len, error.splitlines())) <= 80
    assert f"'synod status --endpoints {c[1].endpoint}'" in error


def test_ls_lists_one_level_and_skips_the_keys_below(c):
    keys = ["ls/", "ls//x", "ls/a", "ls/a.", "ls/a0", *(f"ls/{d}/{'x' * 100}/{i}" for d in "az" for i in range(2000))]
    keys += [f"ls/m{i}{tail}" for i in range(100) for tail in ("", "/1", "/2")]
    assert c.cli("import", stdin=json.dumps([{"key": key, "value": ""} for key in keys])).returncode == OK
    before = c[1].metric("etcd_network_client_grpc_sent_bytes_total")
    assert c.cli("ls", "ls/").stdout.decode().split() == sorted({re.match("ls/[^/]*/?", key)[0] for key in keys})
    assert c[1].metric("etcd_network_client_grpc_sent_bytes_total") - before < 2000 * 100, "it has read a folder"
    assert b"ls/" in c.cli("ls").stdout.split()
    assert json.loads(c.cli("ls", "ls", "-w", "json").stdout) == {"entries": [{"key": "bHMv", "folder": True}]}
    assert json.loads(c.cli("ls", "--rev", "1", "-w", "json").stdout) == {"entries": []}


def test_a_watch_ends_when_another_store_takes_the_address():
    with Cluster(nodes=1) as c:
        c.start()
        c.put("k", "1")
        command = [SYNOD, "watch", "k", "--rev=1", "--endpoints", c[1].endpoint, "--timeout=1m"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as watch:
            try:
                assert watch.stdout.readline() == b"PUT\n"
                c.kill(1)
                shutil.rmtree(c[1].data_dir)
                c.start()
                assert b"(the cluster ID has changed)" in watch.communicate(timeout=PATIENCE)[1]
                assert watch.returncode == REFUSED
            finally:
                watch.kill()


def test_mistakes_get_the_right_hint(c):
    for line, hint in [
        ("put n -5", "put -- before"),
        ("put a b --value c", "only one of"),
        ("put a b --ttl 5 --lease 1", "only one of"),
        ("get a --prefix --raw", "one value"),
        ("get a --json", "-w json"),
        ("export -o file", "> FILE"),
        ("get a --hex", "base64"),
        ("get --prefix", '--prefix ""'),
        ("compare", "synod-sim compare"),
        ("--verbose", "unknown flag"),
        ("txn -i", "always asks"),
        ("txn", "an empty line must come before"),
    ]:
        result = c.cli(*line.split(), stdin="put a 1\n")
        assert result.returncode == USAGE, result
        assert hint in result.stderr.decode(), result
    assert b"txn_ops_max (128" in c.cli("txn", stdin="\n" + "get a\n" * 129).stderr
    assert b"cluster stop --kill" in synod("cluster", "kill", "n1").stderr
    assert b"cluster heal" in synod("cluster", "unpause", "n1").stderr
    assert synod("-v").stdout == synod("version").stdout
    assert synod("inspect", "--data-dir", c[1].data_dir).returncode == OK


def test_completion_knows_nodes_and_the_simulator(c):
    def offered(program, *words):
        text = subprocess.check_output([program, "completion", "bash", "--", *words], text=True)
        return [line.split("\t")[0] for line in text.splitlines()]

    sim = Path(SYNOD).with_name("synod-sim")
    assert offered(SYNOD, "cluster", "stop", f"--dir={c.dir}", "n") == ["n1"]
    assert offered(SYNOD, "cluster", "isolate", f"--dir={c.dir}", "l") == ["leader"]
    assert offered(SYNOD, "cluster", "partition", f"--dir={c.dir}", "leader,n") == ["leader,n1"]
    assert offered(SYNOD, "serve", "--config", c.config_path, "--node", "") == ["n1"]
    assert offered(sim, "sw") == ["sweep"]
    assert offered(sim, "run", "--eng") == ["--engine"]
    assert offered(sim, "run", "--engine", "m") == ["multipaxos"]
    for command in "compare", "run":
        assert "crash-leader" in offered(sim, command, "crash-l")
    for words in (SYNOD, "cluster", "up"), (sim, "run"):
        assert offered(*words, "--store", "") == ["leveldb", "segments"]
    assert offered(SYNOD, "--dir", c.dir, "--endpoints", "") == ["n1"]


def test_the_default_endpoint_leads_to_its_local_cluster_and_no_other(c, tmp_path):
    with contextlib.ExitStack() as stack:
        net = Namespace(stack, ["unshare", "--user", "--map-root-user", "--net"])
        plain = "env", "-u", "SYNOD_ENDPOINTS"

        def cluster(name, *words):
            net.run(*plain, "-C", tmp_path, SYNOD, "cluster", *words, "--dir", name)

        def ask(*words):
            return net.attempt(*plain, SYNOD, *words)

        cluster("a b", "up", "--detach", "--engine", "paxos")
        stack.callback(cluster, "a b", "down")
        assert ask("put", "k", "v", "--timeout=1m").returncode == OK
        for folder, code in (tmp_path / "a b", OK), (c.dir, USAGE):
            assert net.attempt(*plain, f"SYNOD_CLUSTER_DIR={folder}", SYNOD, "cluster", "engine").returncode == code
        cluster("a b", "stop", "n1", "--kill")
        assert ask("get", "k", "--raw", "--timeout=1m").stdout == "v"
        assert ask("get", "k", "--endpoints=127.0.0.1:2379").returncode == UNREACHABLE

        cluster("a b", "stop", "n2", "--kill")
        assert re.findall(r"^127\S+ +\d +(n\d)", ask("status", "--timeout=1m").stdout, re.M) == ["n1", "n2", "n3"]
        wait_for(lambda: "after 0.5 s: no quorum" in ask("get", "k", "--command-timeout=0.5s").stderr, "the cause")

        other = stack.enter_context(subprocess.Popen([*net.enter, SYNOD, "serve"], cwd=tmp_path))
        stack.callback(other.kill)
        wait_for(lambda: ask("get", "k", "--endpoints=127.0.0.1:2379").returncode == OK, "the other store")
        assert [row["Endpoint"] for row in json.loads(ask("status", "-wjson").stdout)] == ["127.0.0.1:2379"]


def test_a_printed_command_can_be_pasted(c, tmp_path):
    target = tmp_path / 'it\'s $5 "a" `b` \\ !c'
    assert synod("snapshot", "save", tmp_path / "s", "--endpoints", c[1].endpoint).returncode == OK
    told = synod("snapshot", "restore", tmp_path / "s", "--data-dir", target).stdout.decode()
    words = re.search("synod serve (.*)", told)[1]
    assert subprocess.check_output(["sh", "-c", f"printf '%s|' {words}"], text=True) == f"--data-dir|{target}|"
