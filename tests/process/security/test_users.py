# run-tests: also in tsan-test
"""Users and roles on real nodes, with synod, etcdctl and the JSON gateway (docs/guide/auth.md)."""

import contextlib
import json
import os
import pty
import re
import select
import shutil
import signal
import select
import socket
import subprocess
import termios
import threading
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from commands import Newcomer, etcdctl, fails_with, intercept, relay, said, wait_refusal
from console import CLUSTER, blocks, console
from gateway_calls import answer, b64, post, request, send
from healing import FAST, back, damage
from left_behind import AWAY, bench, cluster, leave_behind
from load import BENCH
from slow_machine import scaled, within
from synod_cluster import OK, PATIENCE, REFUSED, ROOT, SYNOD, USAGE, Cluster, Skip, synod, wait_for

DENIED, NOBODY, BAD_TOKEN = "permission denied", "user name is empty", "invalid auth token"
MINE, THEIRS = {"key": b64("app/a")}, {"key": b64("top/secret")}
MY_LEASE, THEIR_LEASE = 1, 2
# Of NAME-pw, at the lowest cost: each command logs in.
HASHES = {"root": "$2b$04$Ei3ynffLJxEJwhdcddZzZ.XkontdEBlFY4Wh3JYqvmZ7.69YUwTIK",
          "ada": "$2b$04$KWS4N3UmickcgLO6kFjdV.H26r14enjEsKhfeCeXSQjGsM.I8kAf6"}


def as_user(user):
    return f"Authorization: {user}\r\n" if user else ""


def login(node, name):
    return ask(node, "", "auth/authenticate", name=name, password=f"{name}-pw")["token"]


def ask(node, token, path, **body):
    status, reply = post(node, path, body, as_user(token))
    assert status == 200, (path, reply)
    return reply


def stream(node, token, path, **body):
    return answer(send(node, request(path, body, as_user(token))))


def run(c, line, user="root", **more):
    """`synod LINE`; the helpers of other tests are root, too, by the environment."""
    endpoints = ",".join(c[i].endpoint for i in c.running())
    patience = [] if "--timeout" in line else ["--timeout", "25s"]
    return synod(*line.split(), *patience, "--endpoints", endpoints, **more,
                 env={"SYNOD_USER": user, "SYNOD_PASSWORD": f"{user}-pw"})


def do(c, *lines):
    for line in lines:
        assert (done := run(c, line)).returncode == OK, done


@contextlib.contextmanager
def guarded(c):
    """ada may read and write app/. Gives the cluster and the tokens of root and ada."""
    with c:
        c.start()
        for name, hashed in HASHES.items():
            ask(c[1], "", "auth/user/add", name=name, hashedPassword=b64(hashed))
        do(c, "role add app", "user grant-role ada app",
           "role grant-permission app readwrite app/ --prefix", "put old kept", "auth enable")
        os.environ["SYNOD_USER"] = "root:root-pw"
        try:
            yield c, login(c[1], "root"), login(c[1], "ada")
        finally:
            del os.environ["SYNOD_USER"]


@contextlib.contextmanager
def started(c, *words):
    """A command of ada that runs for long."""
    command = [SYNOD, *words, "--user", "ada:ada-pw", "--endpoints", ",".join(c.endpoints)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as p:
        watchdog = threading.Timer(4 * PATIENCE, p.kill)
        watchdog.start()
        try:
            yield p
        finally:
            watchdog.cancel()
            p.kill()


AFTER_THE_PAGE = """\
you$ echo s3cret | synod user add admin && synod user grant-role admin root
User admin created
Role root is granted to user admin
you$ synod role add app && synod role grant-permission app readwrite app/ --prefix
Role app created
Role app updated
you$ synod user grant-role ada app
you$ export SYNOD_USER=ada SYNOD_PASSWORD=lovelace
you$ synod lock app/backup -- echo working
working
you$ synod user get ada --detail
User: ada
Role app
KV Read: [app/, app0) (prefix app/)
KV Write: [app/, app0) (prefix app/)
you$ synod user revoke-role ada app --user admin:s3cret
Role app is revoked from user ada
"""


def test_the_walk_through_of_the_page():
    if not shutil.which("curl") or not shutil.which("jq"):
        raise Skip("curl or jq is not in PATH")
    with console() as run_block:
        run_block(CLUSTER + "".join(blocks("docs/guide/auth.md")) + AFTER_THE_PAGE)


def forbidden_calls():
    """Each would show or change a key outside app/, or needs root."""
    beyond = [THEIRS, {**MINE, "range_end": b64("app1")}, {**MINE, "range_end": b64("\0")},
              {"key": b64("app"), "range_end": b64("app0")}]
    reads = [{**r, **how} for r in beyond for how in
             ({}, {"serializable": True}, {"count_only": True}, {"keys_only": True}, {"revision": 2})]
    puts = [THEIRS, {**THEIRS, "ignore_value": True}, {**MINE, "lease": THEIR_LEASE},
            {"key": b64("drop/box"), "prev_kv": True}, {"key": b64("news")}]
    deletes = [*beyond, {"key": b64("drop/box"), "prev_kv": True}, {"key": b64("news")}]
    txns = [{"compare": [r]} for r in [*beyond, {"key": b64("drop/box"), "target": "VALUE"}]]
    for path, name, bodies in (("range", "range", reads), ("put", "put", puts),
                               ("deleterange", "delete_range", deletes)):
        yield from ((f"kv/{path}", body) for body in bodies)
        txns += [{branch: [{"request_range": MINE}, {f"request_{name}": body}]}
                 for body in bodies for branch in ("success", "failure")]
    for _ in range(3):
        yield from (("kv/txn", txn) for txn in txns)
        txns = [{("success", "failure")[i % 2]: [{"request_txn": txn}]} for i, txn in enumerate(txns)]
    for path in "lease/revoke", "lease/timetolive", "kv/lease/revoke", "kv/lease/timetolive":
        yield path, {"ID": THEIR_LEASE, "keys": True}
    yield "lease/keepalive", {"ID": THEIR_LEASE}
    yield from ((path, {}) for path in ("lease/leases", "kv/lease/leases"))
    for name in b64("top"), b64("drop"):  # a waiter learns of the others, so writing is not enough
        yield from ((path, {"name": name, "lease": MY_LEASE}) for path in
                    ("lock/lock", "election/campaign", "election/leader", "election/observe"))
    leader = {"leader": {"name": b64("top"), **THEIRS, "rev": 3, "lease": THEIR_LEASE}}
    yield from (("election/proclaim", leader), ("election/resign", leader), ("lock/unlock", THEIRS))
    yield from (("watch", {"create_request": {**r, "start_revision": 1}}) for r in beyond)
    yield "kv/compaction", {"revision": 2}
    yield "maintenance/alarm", {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": 1}
    routes = re.findall(r'\{"((?:auth|cluster|maintenance)/.*?|live/process)",', Path(ROOT, "kv/api/http/api_gateway.c").read_text())
    everything = {"name": "root", "user": "ada", "role": "root", "password": "x", "ID": 1, "targetID": 1,
                  "perm": THEIRS, **THEIRS, "peerURLs": ["http://127.0.0.1:1"]}
    yield from ((path, everything) for path in routes if path not in (
        "auth/status", "auth/authenticate", "cluster/member/list", "maintenance/status",
        "maintenance/alarm", "maintenance/downgrade"))


def test_no_call_shows_or_changes_what_its_user_may_not():
    with guarded(Cluster(sections=FAST)) as (c, root, ada):
        do(c, "role grant-permission app write drop/ --prefix", "role grant-permission app read news")
        for lease in MY_LEASE, THEIR_LEASE:
            ask(c[1], root, "lease/grant", ID=lease, TTL=600)
        ask(c[1], root, "kv/put", **THEIRS, value=b64("withheld"), lease=THEIR_LEASE)
        ask(c[1], root, "kv/put", key=b64("drop/box"), value=b64("withheld"))
        c.wait_equal()

        def everything():
            keys = ask(c[1], root, "kv/range", key=b64("\0"), range_end=b64("\0"))
            return keys["kvs"], ask(c[1], root, "auth/status")["authRevision"]
        before, wrong = everything(), []
        forged = ada[:-3] + ("0" if ada[-3] != "0" else "1") + ada[-2:]
        for i, (path, body) in enumerate(forbidden_calls()):
            for token, why in (ada, DENIED), ("", NOBODY), (forged, BAD_TOKEN):
                with stream(c[1 + i % 3], token, path, **body) as reply:
                    line = reply.readline().decode()
                if why not in line or re.search('"(kvs?|prev_kvs?|keys|events|blob|hash)"', line):
                    wrong.append((path, body, why, line))
        assert i > 250 and not wrong, "\n".join(map(str, wrong[:20]))
        assert everything() == before
        for path, body in (("kv/put", {**MINE, "lease": MY_LEASE}), ("kv/put", {"key": b64("drop/a")}),
                           ("kv/txn", {"compare": [MINE], "failure": [{"request_range": {"key": b64("news")}}]}),
                           ("lease/timetolive", {"ID": MY_LEASE, "keys": True}),
                           ("lock/lock", {"name": b64("app/lock"), "lease": MY_LEASE}),
                           ("election/campaign", {"name": b64("app/boss"), "lease": MY_LEASE}),
                           ("lease/revoke", {"ID": MY_LEASE})):
            ask(c[2], ada, path, **body)
        pages = "".join(c[1].http(path)[1] for path in ("/metrics", "/health", "/")) + c[1].log()
        assert not re.search("withheld|top/secret|root-pw|ada-pw", pages)


def test_nothing_slips_through_while_a_role_comes_and_goes():
    """A key holds "hidden" only while ada lacks the role, and then it must stay so."""
    with guarded(Cluster(sections=FAST)) as (c, root, ada), ThreadPoolExecutor(6) as pool:
        seen, ending = set(), threading.Event()
        key = {"key": b64("app/e/k")}
        nested = {"success": [{"request_txn": {"compare": [key], "success": [{"request_range": key}],
                                               "failure": [{"request_range": key}]}}]}
        calls = [("kv/range", key), ("kv/range", {**key, "serializable": True}), ("kv/txn", nested),
                 ("kv/put", {**key, "value": b64("ada"), "prev_kv": True}),
                 ("watch", {"create_request": key}), ("election/observe", {"name": b64("app/e")})]

        def attack(index, path, body):
            turn = 0
            while not ending.is_set():
                turn += 1
                with stream(c[1 + turn % 3], ada, path, **body) as reply:
                    for line in reply:
                        assert b64("hidden").encode() not in line, (path, line)
                        denied = DENIED.encode() in line
                        assert denied or b'"error"' not in line, (path, line)
                        seen.add((index, denied))
                        if denied:
                            break

        def until_all(denied):
            wait_for(lambda: all((i, denied) in seen or a.done() for i, a in enumerate(attacks)),
                     f"all calls to be denied: {denied}", step=0.002)
            seen.clear()
        attacks = [pool.submit(attack, i, *call) for i, call in enumerate(calls)]
        try:
            for turn in range(30):
                node = c[1 + turn % 3]
                until_all(False)
                ask(node, root, "auth/user/revoke", name="ada", role="app")
                ask(node, root, "kv/put", **key, value=b64("hidden"))
                until_all(True)
                for i in c.ids:  # with the role back, ada may read the past, too
                    ask(c[i], root, "kv/range", **key)
                old = ask(node, root, "kv/put", **key, value=b64("open"), prev_kv=True)["prev_kv"]
                assert b64decode(old["value"]) == b"hidden"
                ask(node, root, "auth/user/grant", user="ada", role="app")
        finally:
            ending.set()
            run(c, "user revoke-role ada app")  # ends the streams
        for attack in attacks:
            attack.result()


def test_a_token_works_after_a_snapshot_a_restart_a_join_and_healing():
    with guarded(cluster("multipaxos")) as (c, root, ada):
        def works(node):
            c.wait_ready(node.id)
            ask(node, bob, "kv/put", **MINE)
            assert DENIED in post(node, "kv/range", THEIRS, as_user(bob))[1]["message"]
            assert BAD_TOKEN in post(node, "kv/range", MINE, as_user(ada))[1]["message"]
        c.kill(AWAY)
        do(c, "user add bob:bob-pw", "user grant-role bob app", "user passwd ada:another")
        bob = login(c[1], "bob")
        leave_behind(c, 1 << 20)
        c.start(AWAY)
        assert c[AWAY].metric("synod_snapshots_installed_total") == 1
        works(c[AWAY])
        c.restart()
        works(c[2])
        wait_for(lambda: c[3].files("members"), "the card")
        damage(c[3])
        c[3].start()
        back(c, c[3], 4)
        works(c[3])
        new = Newcomer(c)
        said(run(c, "member add " + " ".join(new.addresses), user="bob"), REFUSED, DENIED, "role root")
        new.id = c.nodes.pop(4).id + 1
        c.nodes[new.id] = new
        new.invite().start()
        works(new)
        c.wait_equal()


def test_a_new_node_shows_nobody_the_time_before_auth():
    with Cluster() as c:
        c.start()
        do(c, "put top/secret hidden")
        bench(c, "--total", 4000, "--value-size", 4000, "--clients", 64)
        new = Newcomer(c).invite()
        do(c, "user add root:root-pw", "auth enable")
        new.start()

        def refused():
            with contextlib.suppress(OSError):
                reply = post(new, "kv/range", {**THEIRS, "serializable": True})[1]
                assert "kvs" not in reply, reply
                return reply.get("message", "").endswith(NOBODY)
        wait_for(refused, "the new node to refuse", PATIENCE, 0)


def test_a_flood_of_logins_leaves_turns_to_other_addresses():
    with guarded(Cluster(nodes=1)) as (c, _, _), contextlib.ExitStack() as stack:
        flood = [stack.enter_context(socket.create_connection(
            (c[1].host, c[1].client_port), PATIENCE, ("127.0.0.2", 0))) for _ in range(600)]
        for s in flood:
            s.sendall(request("auth/authenticate", {"name": "eve"}))
        answered = select.poll()
        for s in flood:
            answered.register(s, select.POLLIN)
        before = len(wait_for(lambda: answered.poll(0), "the first hash"))
        login(c[1], "ada")
        assert len(answered.poll(0)) - before < len(flood) / 2


def test_a_zero_byte_cuts_no_name_or_password_short():
    with guarded(Cluster(nodes=1)) as (c, root, _):
        for path, body in [("user/changepw", {"name": "root\0eve", "password": "mine"}),
                           ("user/add", {"name": "bob", "password": "\0long and random"}),
                           ("user/grant", {"user": "ada", "role": "root\0of/ada"})]:
            assert post(c[1], "auth/" + path, body, as_user(root))[0] != 200, body


def test_a_write_whose_answer_is_lost_is_applied_once():
    with guarded(Cluster(sections=FAST)) as (c, root, _):
        def put(endpoint):
            return synod("put", "app/a", "new", "--prev-kv", "--user", "ada:ada-pw", "--timeout", "25s",
                         "--endpoints", f"{endpoint},{c[2].endpoint}")
        do(c, "put app/a first")
        with intercept(put) as (client, future):
            relay(client, c[1], b"first", lose_answer=True)
            client.close()
            assert future.result().stdout == b"OK\napp/a\nfirst\n", future.result()
        assert ask(c[1], root, "kv/range", **MINE)["kvs"][0]["version"] == "2"


@scaled
def test_long_commands_log_in_again_and_end_when_they_may_not(scale):
    ttl = 6 * scale  # the leader gives up after 0.8 of it without a renewal
    with guarded(Cluster(sections=FAST)) as (c, root, _), within(0.8 * ttl):
        ask(c[1], root, "lease/grant", ID=MY_LEASE, TTL=ttl)
        ask(c[1], root, "kv/put", **MINE, lease=MY_LEASE)
        with (started(c, "lease", "keep-alive", str(MY_LEASE)) as keeper,
              started(c, "watch", "app/w", "--rev", "1") as watcher,
              started(c, "elect", "app/e", "--listen") as listener,
              started(c, "elect", "app/e", "ada", "--ttl", str(ttl)) as leader):
            assert leader.stdout.readline() == listener.stdout.readline() != ""
            assert b"ada-pw" not in Path(f"/proc/{leader.pid}/cmdline").read_bytes()
            for value in "1", "2":
                ask(c[1], root, "kv/put", key=b64("app/w"), value=b64(value))
                assert [watcher.stdout.readline() for _ in range(3)] == ["PUT\n", "app/w\n", value + "\n"]
                assert "keepalived" in keeper.stdout.readline()
                if value == "1":
                    do(c, "user passwd ada:ada-pw")  # ends her tokens
            assert all(p.poll() is None for p in (keeper, watcher, listener, leader))
            do(c, "user revoke-role ada app")
            for p in keeper, watcher, listener, leader:
                last = p.stderr.read()
                assert p.wait() == REFUSED and DENIED in last, (p.args, last)


def test_commands_say_what_to_do_and_status_needs_no_quorum():
    with guarded(Cluster(sections=FAST)) as (c, _, _):
        for line, user, *words in (
                ("get a", "", NOBODY, "--user NAME"), ("watch a", "", NOBODY, "--user NAME"),
                ("get a", "eve", "authentication failed", "synod user passwd"),
                ("get a", "ada", DENIED, "the user ada", "synod user get ada", "role grant-permission"),
                ("lock top", "ada", DENIED),
                ("watch top", "ada", DENIED), ("cluster engine paxos", "ada", DENIED),
                ("member lead 2", "ada", DENIED), ("compact 2", "ada", DENIED),
                ("user grant-role ada nil", "root", "synod role add"),
                ("user delete root", "root", "synod auth disable")):
            said(run(c, line, user), REFUSED, *words)
        for line in "hash", "defrag":
            fails_with(lambda: run(c, line, "ada"), REFUSED, "role root")
        wait_for(lambda: run(c, "hash").returncode == OK, "all members to answer in time")
        do(c, "cluster engine multipaxos", "compact now", "alarm list")
        assert json.loads(run(c, "user list -w json").stdout)["users"] == ["ada", "root"]
        bench = [BENCH, "put", "--total", "50", "--connections", "2", "--endpoints", c[1].endpoint, "--user"]
        assert subprocess.run([*bench, "root:root-pw"], capture_output=True).returncode == OK
        assert subprocess.run([*bench, "root:x"], capture_output=True).returncode == USAGE
        c.kill(2, 3)
        for user in "", "ada":
            wait_for(lambda: run(c, "member list --timeout 2s", user).returncode == OK, "the list")
            wait_refusal(lambda: run(c, "status --timeout 2s", user), REFUSED, "quorum: 1 of 3")
        said(wait_refusal(lambda: run(c, "put app/a 1 --timeout 500ms", "ada"), REFUSED, "nothing was done"), REFUSED)


def test_a_local_cluster_starts_again_without_a_login():
    with Cluster(nodes=1) as c:
        local = ["--dir", os.path.join(c.dir, "local")]
        try:
            assert synod("cluster", "up", "--config", c.config_path, "--detach", *local).returncode == OK
            for line in "user add root:pw", "auth enable":
                assert synod(*line.split(), "--endpoints", c[1].endpoint).returncode == OK
            for line in "down", "up --detach":
                assert (done := synod("cluster", *line.split(), *local)).returncode == OK, done
            wait_for(lambda: synod("cluster", "status", *local).returncode == OK, "a good status")
        finally:
            synod("cluster", "down", *local)


def at_terminal(c, line, *typed):
    """Gives the exit code and all that the terminal showed."""
    pid, terminal = pty.fork()
    if pid == 0:
        os.execv(SYNOD, [SYNOD, *line.split(), "--endpoints", c[1].endpoint, "--timeout", "25s"])
    shown = b""
    for prompts, text in enumerate(typed):
        while len(re.findall(rb"assword of \w+: ", shown)) <= prompts:
            assert select.select([terminal], [], [], PATIENCE)[0], shown
            shown += os.read(terminal, 1000)
        os.write(terminal, text)
    with contextlib.suppress(OSError):  # its end
        while True:
            shown += os.read(terminal, 1000)
    assert termios.tcgetattr(terminal)[3] & termios.ECHO and b"-pw" not in shown, shown
    os.close(terminal)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def test_a_password_comes_from_the_terminal_or_from_stdin():
    with guarded(Cluster(nodes=1)) as (c, _, _):
        assert at_terminal(c, "get app/a --user ada", b"ada-pw\n") == OK
        assert at_terminal(c, "get app/a --user ada", b"ada\x03") == -signal.SIGINT
        assert at_terminal(c, "user add bob", b"bob-pw\n", b"bop-pw\n") == USAGE
        assert at_terminal(c, "user add bob", b"bob-pw\n", b"bob-pw\n") == OK
        said(run(c, "user passwd bob", stdin=""), USAGE, "empty")
        said(run(c, "user passwd bob", stdin="a: b\n"), OK)
        assert run(c, "user get bob --user bob --password -", stdin="a: b").returncode == OK
        said(run(c, "put app/a - --user ada --password -", stdin="ada-pw\nvalue\n"), OK)
        assert c.get("app/a") == "value\n"


def test_etcdctl_manages_users_and_is_held_to_them():
    if not shutil.which("etcdctl"):
        raise Skip("etcdctl is not in PATH")
    with guarded(Cluster(nodes=1)) as (c, _, _):
        def ctl(user, line, **more):
            return etcdctl(c, "--user", f"{user}:{user}-pw", *line.split(), **more)
        for line in ("user add bob:bob-pw", "role add r", "role grant-permission r read b/ --prefix",
                     "role grant-permission r write k", "role grant-permission r readwrite x --from-key",
                     "user grant-role bob r", "put b/1 1"):
            ctl("root", line)
        for line in "user list", "role list", "role get r", "user get bob --detail":
            assert ctl("root", line) == run(c, line).stdout.decode(), line
        assert ctl("bob", "get b/ --prefix") == "b/1\n1\n"
        assert ctl("bob", "lock x echo held") == "held\n"
        for line in "get b --prefix", "put b/1 2", "del k --prev-kv", "user list", "lock b", "elect b v":
            assert DENIED in ctl("bob", line, code=1), line
        assert DENIED in ctl("bob", "txn", stdin="\nget b/1\n\nget old\n\n", code=1)
        assert NOBODY in etcdctl(c, "get", "old", code=1)
        ctl("root", "auth disable")
        assert etcdctl(c, "get", "old") == ctl("bob", "get old") == "old\nkept\n"
