"""What the live page asks of a node, who may ask it, and `synod why` (docs/guide/monitoring.md)."""

import base64
import contextlib
import copy
import http.client
import json
import os
import re
import signal
import subprocess

from commands import wait_refusal
from synod_cluster import (OK, PATIENCE, REFUSED, SYNOD, UNREACHABLE, USAGE, Cluster, LocalCluster,
                           synod, wait_for)


def ask(node, method, path, body=None, **headers):
    with contextlib.closing(http.client.HTTPConnection(node.endpoint, timeout=PATIENCE)) as connection:
        connection.request(method, path, body, headers)
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read().decode()


def post(node, path, body=None, **headers):
    status, _, text = ask(node, "POST", "/v3/" + path, json.dumps(body or {}), **headers)
    return status, json.loads(text)


def look(node):
    return post(node, "live/look")[1]


def words(node, views, offset_s=0):
    status, why = post(node, "live/why", {"views": views, "utc_offset_s": offset_s})
    assert status == 200, why
    return [why["verdict"], *(f"{'problem' if f.get('problem') else 'warning'}: {f['who']}: {f['text']}"
                              for f in why.get("findings", []))]


def why(c, pattern):
    """Waits until `synod why` prints this; gives its exit code."""
    def says():
        result = c.cli("why")
        return re.fullmatch(pattern, result.stdout.decode().strip()) and result
    return wait_for(says, pattern).returncode


def press(node, member, action, **headers):
    return post(node, "live/process", {"member": member, "action": action}, **headers)


def test_why_tells_who_is_missing_since_when_in_the_words_of_the_page():
    with Cluster() as c:
        assert c.cli("why").returncode == UNREACHABLE
        c.start(1, 2, ready=False)
        assert why(c, r".*is not bootstrapped.*\nproblem: n3: unreachable since \d\d:\d\d or earlier .*") == REFUSED
        c.start()
        assert why(c, "quorum: 3 of 3, leader n.\nnothing is wrong") == OK
        c.put("a", "1", node=1)
        figures = look(c[1])["figures"]
        assert figures["writes"]["count"] == figures["keys"] == "1" and "failed" not in figures["writes"], figures
        bucket, = figures["writes"]["buckets"]  # each bound is at most 2.5 times the one before
        us = int(figures["writes"]["sum_us"])
        assert bucket["count"] == "1" and us <= bucket["upto_us"] <= max(100, 2.5 * us), figures
        c.kill(3)
        assert why(c, r"quorum: 2 of 3, leader n.\nproblem: n3: unreachable since \d\d:\d\d \(connection "
                      r"refused\); start .*\nwarning: cluster: one more failure makes it unavailable.*") == REFUSED
        c.kill(2)
        assert why(c, r"quorum: 1 of 3, no leader.*\nproblem: cluster: no quorum; .*"
                      r"(\nproblem: n.*unreachable since.*refused.*)+") == REFUSED
        far = {"TZ": "FAR-5:30", "SYNOD_ENDPOINTS": c[1].endpoint}
        wait_for(lambda: synod("why", env=far).stdout.decode().splitlines() == words(c[1], [look(c[1])], 19800),
                 "the same words, in another time zone")
        assert not json.loads(c.cli("why", "-w", "json").stdout).get("serves")


def test_nodes_that_have_just_begun_to_hang_are_not_taken_for_healthy():
    with LocalCluster() as c:
        c.command("up", "--detach")
        pids = [c.pid(2), c.pid(3)]
        try:
            for pid in pids:
                os.kill(pid, signal.SIGSTOP)
            result = wait_refusal(lambda: synod("why", "--endpoints", c[1].endpoint, "--timeout", "3s"),
                                  REFUSED, "1 of 3, no leader", "still open")
            assert re.search(r"no leader(.|\n)*n3: unreachable .* still open", result.stdout.decode()), result
            result = synod("cluster", "start", "n2", "--dir", c.dir)
            assert result.returncode != OK and b"cluster stop n2 --kill" in result.stderr, result
        finally:
            for pid in pids:
                os.kill(pid, signal.SIGCONT)


def test_words_for_partitions_and_for_bad_views():
    def view(node, hears, leader=0, **more):
        members = [{"id": i, "name": f"n{i}", "client": f"h{i}:1", "peer": f"h{i}:2", "ready": True,
                    "answers": i in hears, "heard_us": (86400 + 60 * node) * 10**6} for i in (1, 2, 3)]
        return {"status": {"header": {"cluster_id": 1}},
                "known": {"engine": "raft", "node": node, "leader": leader, "members": members,
                          "wall_us": 87000 * 10**6} | more}

    def has(views, *parts):
        text = "\n".join(words(c[1], views, -3600))
        assert all(part in text for part in parts), text

    with Cluster(nodes=1) as c:
        c.start()
        has([view(1, [1, 2]), view(2, [1, 2])], "2 of 3, no leader", "cluster: no leader;")
        has([view(1, [1, 2]), view(2, [2])], "1 of 3, no leader", "cluster: no quorum;",
            "n3: unreachable since 23:02;", "n2: no messages from n1 since 23:02, although that node is running")
        has([view(1, [1], wall_us=200000 * 10**6)], "n2, n3: unreachable since 1970-01-01 23:01;")
        has([view(1, [1, 2, 3], 1)], "leader n1", "warning: n2: no response from h2:1, but its peers hear it")
        has([view(1, [1]), view(2, [2, 3], 2), view(3, [2, 3], 2, contested=True)], "2 of 3, leader n2",
            "n3: the state differs")
        good = look(c[1])
        for views in [], [{}], [{"status": {}, "known": {}}], [good] * 33, [good | {"cluster": "x" * 300000}]:
            assert post(c[1], "live/why", {"views": views})[0] == 400
        crowd = copy.deepcopy(good)
        crowd["known"]["members"] = [{"id": i, "disconnected": True, "heard_us": 2**64 - 1} for i in range(300)]
        assert len(words(c[1], [crowd] * 32, -2**31)) <= 257


def test_only_the_clusters_own_page_may_call_and_only_to_read():
    with Cluster(nodes=2) as c:
        c.start()
        n, port = c[1], c[1].client_port
        status, headers, text = ask(n, "GET", "/")
        policy = headers["Content-Security-Policy"]
        assert status == 200 and "live.js" in text and "unsafe" not in policy, policy
        assert "frame-ancestors 'none'" in policy and policy.endswith(" http://".join(["'self'", *c.endpoints]))
        assert ask(n, "GET", "/live.js")[1]["X-Content-Type-Options"] == "nosniff"
        assert ask(n, "POST", "/")[0] == 405

        def from_page(origin, host=n.endpoint, path="kv/range", method="POST"):
            status, headers, _ = ask(n, method, "/v3/" + path, '{"key": "YQ=="}', Origin=origin, Host=host)
            assert status != 200 or headers["Access-Control-Allow-Origin"] == origin
            return status, "Access-Control-Allow-Origin" in headers

        for own in f"http://{n.endpoint}", f"http://{c[2].endpoint}", f"http://localhost:{c[2].client_port}":
            assert from_page(own) == from_page(own, method="OPTIONS") == (200, True)
            for path in "kv/put", "kv/txn", "kv/deleterange", "auth/disable", "maintenance/snapshot":
                assert from_page(own, path=path)[0] == 403
        for tunnel in "localhost:8080", "10.1.2.3", "[::1]:8080":
            assert from_page(f"http://{tunnel}", tunnel) == (200, True)
            assert from_page(f"http://{tunnel}") == (403, False)
        for rebound in f"evil.example:{port}", f"127.0.0.1.evil.example:{port}", "localhost.evil.example":
            assert from_page(f"http://{rebound}", rebound) == (403, False)
        for foreign in "null", "", "http://", f"https://{n.endpoint}", f"http://{n.endpoint}.evil.example":
            assert from_page(foreign) == from_page(foreign, method="OPTIONS") == (403, False)
        assert c.get("a") is None


def test_buttons_are_refused_outside_a_local_cluster():
    def refused(text):
        wait_for(lambda: c[1].http("/livez")[0] == 200, "the node")
        status, error = press(c[1], 1, "KILL")
        assert status == 403 and text in error["message"] and "processes" not in look(c[1]), error
        assert c[1].stop() == OK

    with Cluster(nodes=1) as c:
        local = ["--local-cluster", c.dir]
        c[1].start()
        refused("only 'synod cluster up'")
        c[1].start(*local, env={"NOTIFY_SOCKET": "@synod-test-nobody"})
        refused("only 'synod cluster up'")
        c[1].start(*local, "--listen-client", f"http://0.0.0.0:{c[1].client_port}")
        refused("on loopback")
    with Cluster(nodes=2) as c:
        c[2].host = "far..away"  # no name server is asked for a name with an empty label
        c.write_config()
        c[1].start("--local-cluster", c.dir)
        refused("non-loopback address")


def test_buttons_work_without_a_quorum_and_ctrl_c_stops_what_they_started():
    with LocalCluster() as c, open(os.path.join(c.dir, "up"), "w+") as out:
        def said(text):
            wait_for(lambda: out.seek(0) or text in out.read(), text)

        up = subprocess.Popen([SYNOD, "cluster", "up", "--dir", c.dir], stdout=out, stderr=out)
        said("Ctrl-C stops")
        assert look(c[1])["processes"]
        assert press(c[1], 9, "STOP")[0] == press(c[1], 2, "NONE")[0] == press(c[1], 2, 7)[0] == 400
        assert press(c[1], 2, "KILL", Origin="http://10.1.2.3", Host="10.1.2.3")[0] == 403  # by a proxy
        assert synod("cluster", "stop", "n9", "--dir", c.dir).returncode == USAGE
        assert press(c[1], 2, "KILL")[0] == press(c[1], 3, "STOP", Origin=f"http://{c[2].endpoint}")[0] == 200
        said("n2 (node 2) was killed by signal 9")
        said("n3 (node 3) exited with code 0")
        for action in "STOP", "KILL":
            assert "does not stop itself" in press(c[1], 1, action)[1]["message"]
        assert press(c[1], 2, "START")[0] == 200
        said("n2 is running again")
        files = f"/proc/{c.pid(2)}/fd"
        for fd in os.listdir(files):
            with contextlib.suppress(FileNotFoundError):
                assert f"{c.dir}/n1" not in os.readlink(f"{files}/{fd}")
        assert c.pid(1), "node 1 has lost its lock"
        c.put("a", "1")
        up.send_signal(signal.SIGINT)
        up.wait(PATIENCE)
        assert not any(c.pid(i) for i in c.ids)
        c.command("start", "n3")
        assert why(c, "quorum: 1 of 3(.|\n)*") == REFUSED


def test_users_see_their_own_watchers_and_only_root_has_buttons():
    with LocalCluster() as c, contextlib.ExitStack() as stack:
        c.command("up", "--detach")
        for command in ("user add root:r", "user add ada:a", "role add app", "user grant-role ada app",
                        "role grant-permission app read app/ --prefix", "auth enable"):
            assert synod(*command.split(), "--endpoints", c[1].endpoint).returncode == OK
        root, ada = ({"Authorization": post(c[1], "auth/authenticate", {"name": name, "password": name[0]})[1]["token"]}
                     for name in ("root", "ada"))

        def watch(user, *keys):
            connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection(c[1].endpoint)))
            connection.request("POST", "/v3/watch", "".join(
                json.dumps({"create_request": {"key": base64.b64encode(key).decode()}}) for key in keys), user)
            answer = stack.enter_context(connection.getresponse())
            assert all(json.loads(answer.readline())["result"]["created"] for _ in keys)

        def watchers(user):
            answer = post(c[1], "live/watchers", **user)[1]
            return sorted(base64.b64decode(w["key"]) for w in answer["watchers"]), answer.get("more", False)

        watch(ada, b"app/mine", b"refused")
        watch(root, b"secret", b"x" * 1000)
        assert watchers(ada) == ([b"app/mine"], False)
        assert watchers(root) == ([b"app/mine", b"secret", b"x" * 256], False)
        watch(root, *[b"many"] * 200)
        assert len(watchers(root)[0]) == 200 and watchers(root)[1] and watchers(ada) == ([b"app/mine"], False)
        assert "user name is empty" in post(c[1], "live/watchers")[1]["message"]
        assert "user name is empty" in press(c[1], 2, "KILL")[1]["message"]
        assert press(c[1], 2, "KILL", **ada)[0] == 403 and "a client requested" not in c[1].log()
        assert press(c[1], 2, "KILL", **root)[0] == press(c[1], 3, "KILL", **root)[0] == 200
        assert why(c, "quorum: 1 of 3(.|\n)*") == REFUSED
        view = look(c[1])
        assert view["auth"] and "synod_state_hash" not in view["status"]
        assert press(c[1], 2, "START", **root)[0] == 200
        wait_for(c[2].ready, "node 2")
