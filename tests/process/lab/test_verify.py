"""synod-sim verify judges a running cluster, and leaves it as it was."""

import json
import re

import pytest

from synod_cluster import OK, Cluster, LocalCluster, free_ports, synod, wait_for
from synod_sim import GREEN, RED, USAGE, expect, sim
from verifier import UNDECIDED, Verifier, across_lost_disk

PATIENT = ("--timeout", "60s")


def keys(c):
    return c.cli("get", "", "--prefix", "--keys-only").stdout.decode().split()


def test_killed_leader_is_green_and_other_keys_and_their_history_stay():
    with Cluster() as c:
        c.start()
        for key in "r0", "r0", "/synod-verify/mine":
            c.put(key, "kept")
        with Verifier(c, "--history", "history.jsonl", *PATIENT) as v:
            v.wait_each_kind()
            c.kill(c.wait_leader())
            v.counts("failed")
            v.interrupt()
            v.ends(GREEN, "Lost writes: none of [1-9]", "Linearizable: yes", "Timeline: synod-verify.html")
        assert keys(c) == ["/synod-verify/mine", "r0"]
        assert c.get("r0") == "kept"
        assert b"kept" in c.cli("get", "r0", "--rev", "2").stdout
        assert json.loads((v.folder / "synod-verify.json").read_text())["verdict"] == "green"
        expect(sim("check", v.folder / "history.jsonl"), GREEN)


def test_lost_disk_is_red_with_its_lost_writes():
    with Cluster(1) as c, across_lost_disk(c, *PATIENT) as v:
        v.ends(RED, "Stopped: an answer was wrong", "Lost writes: at least [1-9]", "Linearizable: NO")
        assert keys(c) == []


def test_store_that_stays_down_has_no_verdict_and_the_advice_removes_the_keys():
    with Cluster(1) as c:
        c.start()
        with Verifier(c, *PATIENT) as v:
            v.wait_changed_key()
            c.kill()
            v.interrupt()
            wait_for(lambda: "Stopped" in v.output(), "the load to end")
            v.interrupt()
            v.ends(UNDECIDED, "could NOT be removed", "Lost writes: not checked", "No verdict")
        c.start()
        assert keys(c) != []
        assert c.cli(*re.search("run: synod (.*)", v.output())[1].split()).returncode == OK
        assert keys(c) == []


def test_summary_says_that_no_write_succeeded_under_the_fault():
    with Cluster(1) as c:
        c.start()
        with Verifier(c, *PATIENT) as v:
            v.wait_each_kind()
            c.kill()
            wait_for(lambda: len(re.findall(r"^ *\d+s +0 +0 +[1-9]", v.output(), re.M)) >= 3, "an outage")
            v.interrupt()
            wait_for(lambda: "Stopped" in v.output(), "the load to end")
            c.start()
            v.ends(GREEN, r"Outage: no write succeeded from [\d.]+ s to the end")


def test_quota_lowers_the_budget_then_stops_the_load_and_then_refuses_it():
    with Cluster(1, sections={"limits": {"quota_bytes": "1MiB"}}) as c:
        c.start()
        with Verifier(c, "--rate", "3000", *PATIENT) as v:
            v.ends(GREEN, r"budget of 0\.1\d* MiB", "the byte budget is spent")
        with Verifier(c, "--rate", "10", *PATIENT) as v:
            v.wait_changed_key()
            c.put("large", "x" * 790_000)
            v.ends(GREEN, "the store is getting full")
        expect(sim("verify", "--endpoints", c[1].endpoint, *PATIENT), USAGE, err="75 % of its quota")


def test_user_with_one_prefix_over_tls():
    with LocalCluster(1) as c:
        c.command("up", "--detach", "--tls")
        files = {"cacert": "ca.crt", "cert": "user-root.crt", "key": "user-root.key"}
        tls = [f"--{flag}={c.dir}/certs/{name}" for flag, name in files.items()]
        for command in (
            "user add root:top",
            "user grant-role root root",
            "user add app:sesame",
            "role add app",
            "role grant-permission app readwrite /app/ --prefix",
            "user grant-role app app",
            "auth enable",
        ):
            assert synod(*command.split(), "--endpoints", c[1].endpoint, *tls).returncode == OK, command
        verify = ("verify", "--endpoints", c[1].endpoint, *tls, *PATIENT)
        expect(sim(*verify, "--user", "app:wrong"), USAGE, err="authentication failed")
        expect(sim(*verify, "--user", "app:sesame"), USAGE, err="permission denied.*--prefix")
        with Verifier(c, *tls, *PATIENT, "--user", "app:sesame", "--prefix", "/app/", "--budget", "10KiB") as v:
            v.ends(GREEN, "The keys are removed")
        assert "sesame" not in (v.folder / "synod-verify.html").read_text()


def test_endpoints_must_answer_and_be_one_cluster():
    with Cluster(1, name="a") as a, Cluster(1, name="b") as b:
        a.start()
        b.start()
        closed = f"127.0.0.1:{free_ports(1)[0]}"
        for other, text in (b[1].endpoint, "different clusters"), (closed, f"cannot read at {closed}"):
            expect(sim("verify", "--endpoints", f"{a[1].endpoint},{other}", *PATIENT), USAGE, err=text)


@pytest.mark.parametrize(
    ("count", "flags", "text"),
    [(8, [], "at most 7 nodes"), (1, ["--prefix", "x" * 201], "at most 200 bytes"), (1, ["--budget", "0"], "above 0")],
)
def test_bad_flags_name_their_limit(count, flags, text):
    endpoints = ",".join(f"127.0.0.1:{port}" for port in free_ports(count))
    expect(sim("verify", "--endpoints", endpoints, *flags), USAGE, err=text)
