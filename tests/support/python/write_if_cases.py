"""The cases of compare-and-swap on the command line, which hold for Synod and for etcd alike.

A test file derives a class from WriteIfCases, and gives it a running cluster as the fixture `c`.
"""

import json
import os
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from commands import intercept, relay, said
from console import blocks
from synod_cluster import CALL_TIMEOUT, NOT_MET, OK, PATIENCE, REFUSED, SYNOD, TIMED_OUT, synod, wait_for

SESSIONS_MAX = 16  # A cluster of Synod must have this as its limits.sessions_max.


def run(c, *words, stdin=None):
    result = synod(*words, "--endpoints", ",".join(c.endpoints), stdin=stdin)
    return result.returncode, result.stdout.decode(), result.stderr.decode()


def kvs(c, key):
    return json.loads(run(c, "get", key, "-wjson")[1]).get("kvs", [])


def leases(c):
    return {int(word, 16) for word in run(c, "lease", "list")[1].splitlines()[1:]}


def run_counter(home, before="", **env):
    """Runs the guide's counter, after the commands `before`, and returns its exit code."""
    (script,) = blocks("docs/guide/command-line.md", "bash")
    patient = f'synod() {{ "{Path(SYNOD).resolve()}" "$@" --timeout {CALL_TIMEOUT}; }}'
    command = ["bash", "-c", f"{patient}\n{before}\n{script}"]
    return subprocess.run(command, cwd=home, env=os.environ | env, timeout=2 * PATIENCE, check=False).returncode


def hang_up(client):
    client.shutdown(socket.SHUT_RDWR)


def stay_silent(_client):
    pass


def lose_response(c, words, word, then=hang_up):
    """Runs a command whose first endpoint swallows the response that contains `word`. Its second one is sound."""
    with intercept(lambda at: synod(*words, "--endpoints", f"{at},{c.endpoints[-1]}")) as (client, future):
        relay(client, c[1], word, lose_answer=True)
        then(client)
        return future.result(PATIENCE)


class WriteIfCases:
    has_sessions: bool

    def test_a_condition_that_holds_prints_like_a_plain_write(self, c):
        assert run(c, "put", "a", "", "--if-absent") == (OK, "OK\n", "")
        assert run(c, "put", "a", "2", "--if-value", "", "--prev-kv") == (OK, "OK\na\n\n", "")
        (old,) = kvs(c, "a")
        response = json.loads(run(c, "put", "a", "3", f"--if-revision={old['mod_revision']}", "--prev-kv", "-wjson")[1])
        assert response["prev_kv"] == old and "cluster_id" in response["header"]
        assert response["header"]["revision"] == kvs(c, "a")[0]["mod_revision"]
        assert run(c, "del", "a", "--if-value", "3", "--prev-kv") == (OK, "1\na\n3\n", "")
        revision = json.loads(run(c, "put", "a", "4", "--if-revision=0", "-wjson")[1])["header"]["revision"]
        assert json.loads(run(c, "del", "a", f"--if-revision={revision}", "-wjson")[1])["deleted"] == 1
        assert kvs(c, "a") == []

    @pytest.mark.parametrize("write", ["put b x", "del b"])
    def test_a_condition_that_fails_changes_nothing_and_names_the_revision(self, c, write):
        c.put("b", "secret")
        (before,) = kvs(c, "b")
        revision = before["mod_revision"]
        conditions = ["--if-value=other", "--if-value=", "--if-revision=0", f"--if-revision={revision + 1}"]
        for condition in conditions + ["--if-absent"] * write.startswith("put"):
            words = *write.split(), condition
            assert "secret" not in said(c.cli(*words), NOT_MET, f"its revision is {revision}\n")
        assert run(c, *words, "--prev-kv")[:2] == (NOT_MET, "b\nsecret\n")
        assert json.loads(run(c, *words, "--prev-kv", "-wjson")[1])["kvs"] == [before]
        (kv,) = json.loads(run(c, *words, "-wjson")[1])["kvs"]
        assert kv["mod_revision"] == revision and "value" not in kv
        assert kvs(c, "b") == [before]
        c.cli("del", "b")
        said(c.cli(*write.split(), "--if-value="), NOT_MET, "does not exist; its revision is 0")
        assert kvs(c, "b") == []

    def test_a_condition_that_fails_revokes_only_the_lease_of_its_ttl(self, c):
        assert run(c, "put", "c", "1", "--if-absent", "--ttl=1h")[0] == OK
        lease = run(c, "lease", "grant", "3600")[1].split()[1]
        before = leases(c)
        assert {int(lease, 16), kvs(c, "c")[0]["lease"]} <= before
        for flag in "--ttl=1h", f"--lease={lease}":
            assert run(c, "put", "c", "2", "--if-absent", flag)[0] == NOT_MET
        wait_for(lambda: leases(c) == before, "every node to apply the revocation")
        assert run(c, "put", "c", "2", "--if-value=1", f"--lease={lease}")[0] == OK
        assert run(c, "put", "c", "3", "--if-value=2", "--ignore-lease")[0] == OK
        assert kvs(c, "c")[0]["lease"] == int(lease, 16)
        assert run(c, "put", "c", "4", "--if-value=3", "--lease=abc")[0] == REFUSED

    @pytest.mark.parametrize(("failure", "printed"), [("", ""), ("get never\n", "\n")])
    def test_txn_exits_with_8_if_its_failure_branch_writes_nothing(self, c, failure, printed):
        script = f'create("never") > "0"\n\nput never 1\n\n{failure}'
        assert run(c, "txn", stdin=script) == (NOT_MET, f"FAILURE\n{printed}", "")

    def test_txn_whose_failure_branch_writes_exits_with_8_only_on_request(self, c):
        script = 'create("e") = "0"\n\nput e 1\n\nput lost 1\n'
        assert run(c, "txn", "--fail", stdin=script) == (OK, "SUCCESS\n\nOK\n", "")
        assert run(c, "txn", stdin=script) == (OK, "FAILURE\n\nOK\n", "")
        assert run(c, "txn", "--fail", stdin=script) == (NOT_MET, "FAILURE\n\nOK\n", "")
        code, out, _ = run(c, "txn", "--fail", "-wjson", stdin=script)
        assert code == NOT_MET and "succeeded" not in json.loads(out)
        assert kvs(c, "lost")[0]["version"] == 3

    @pytest.mark.parametrize(
        ("write", "then"),
        [("put f new", hang_up), ("del f", hang_up), pytest.param("put f new", stay_silent, marks=pytest.mark.long)],
    )
    def test_a_write_whose_response_is_lost_does_not_lose_against_itself(self, c, write, then):
        """The command can turn to a second endpoint, either at once or when the first is late."""
        c.put("f", "the old value")
        words = *write.split(), "--if-value=the old value", "--prev-kv"
        result = lose_response(c, words, b"the old value", then)
        assert result.returncode == (OK if self.has_sessions else TIMED_OUT), result
        assert c.get("f") == ("new" if write.startswith("put") else None)

    def test_a_write_that_has_lost_does_not_win_with_its_second_copy(self, c):
        c.put("g", "the other value")
        words = "put", "g", "new", "--if-absent", "--prev-kv"
        result = lose_response(c, words, b"the other value")
        assert result.returncode == (NOT_MET if self.has_sessions else TIMED_OUT), result
        assert c.get("g") == "the other value"

    def test_an_unknown_outcome_keeps_the_lease(self, c):
        def evict_and_hang_up(client):
            """Synod, too, can then no longer tell what became of the first copy."""
            for _ in range(SESSIONS_MAX):
                c.put("another session", "1")
            hang_up(client)

        c.put("h", "the old value")
        words = "put", "h", "new", "--if-value=the old value", "--prev-kv", "--ttl=1h"
        said(lose_response(c, words, b"the old value", evict_and_hang_up), TIMED_OUT, "outcome is unknown")
        assert c.get("h") == "new" and kvs(c, "h")[0]["lease"] in leases(c)

    @pytest.mark.needs("jq")
    def test_the_counter_of_the_guide_is_exact(self, c, tmp_path):
        with ThreadPoolExecutor(4) as pool:
            runs = [pool.submit(run_counter, tmp_path, SYNOD_ENDPOINTS=",".join(c.endpoints)) for _ in range(8)]
        assert [future.result() for future in runs] == [OK] * 8
        assert c.get("visits") == "8"
