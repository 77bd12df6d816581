"""synod revert, from the cluster's history, a backup and an archive (docs/guide/backup.md)."""

import base64
import json
import random
import subprocess

import pytest

from commands import curl, intercept, relay, said
from synod_cluster import NOT_MET, OK, PATIENCE, REFUSED, SYNOD, USAGE, Cluster, synod, wait_for

FIRST_PAGE = b"\x18\x10"  # the limit of 16 keys in a RangeRequest
FIRST_WRITE = b"vanishing"  # a key that no request names earlier
WATCH = b"\x2a\x01\x00"  # the filter NOPUT in a WatchCreateRequest


@pytest.fixture
def c():
    with Cluster(nodes=1, sections={"limits": {"txn_ops_max": 40, "request_bytes_max": "64KiB"}}) as cluster:
        cluster.start()
        yield cluster


def do(c, *words, code=OK, stdin=None):
    done = synod(*words, "--endpoints", c[1].endpoint, stdin=stdin)
    assert done.returncode == code, done
    return (done.stdout + done.stderr).decode()


def state(c):
    """The revision, and the value and lease of each key."""
    answer = json.loads(do(c, "get", "", "--prefix", "-w", "json"))
    return answer["header"]["revision"], {
        base64.b64decode(kv["key"]).decode(): (base64.b64decode(kv.get("value", "")).decode(), kv.get("lease"))
        for kv in answer.get("kvs", [])
    }


def grant(c):
    return do(c, "lease", "grant", "600").split()[1]


def revert_all(c, revision, before_call, meanwhile):
    """Calls meanwhile() before the first call of the revert that contains these bytes."""
    words = "revert", "", "--prefix", "--all", "--revision", revision, "--yes", "--endpoints"
    with intercept(lambda at: synod(*words, at)) as (client, future):
        relay(client, c[1], before_call, before=meanwhile)
        return future.result(PATIENCE)


def test_random_histories_revert_to_any_revision(c):
    chance, states = random.Random(1), []
    for _ in range(24):
        keys = chance.sample([f"{folder}/{n:03}" for folder in "abc" for n in range(120)], 40)
        lines = [f"del {key}" if chance.random() < 0.3 else f"put {key} {chance.randrange(3)}" for key in keys]
        do(c, "txn", stdin="\n" + "\n".join(lines) + "\n\n\n")
        states.append(state(c))
    for revision, then in chance.sample(states, 6):
        prefix = chance.choice(["", "b/"])
        before = state(c)
        wanted = {key: kv for key, kv in before[1].items() if not key.startswith(prefix)} | {
            key: kv for key, kv in then.items() if key.startswith(prefix)
        }
        differing = sorted({key for key, _ in wanted.items() ^ before[1].items()})
        shown = json.loads(do(c, "revert", prefix, "--prefix", "--all", "--revision", revision, "-w", "json"))
        assert [base64.b64decode(step["key"]).decode() for step in shown["keys"]] == differing != []
        assert state(c) == before
        written = json.loads(
            do(c, "revert", prefix, "--prefix", "--all", "--revision", revision, "-w", "json", "--yes")
        )
        for key in shown["keys"]:
            assert key.pop("value", None) or key["action"] == "delete"
            assert key.pop("current_value", None) or key["action"] == "create"
        assert written == shown | {"written": True}
        assert state(c)[1] == wanted


def test_watchers_see_a_small_revert_as_one_new_revision(c):
    for key in "a", "b\x1b", "same":
        c.put(key, "old")
    then = state(c)[0]
    do(c, "del", "a")
    c.put("b\x1b", "new")
    c.put("c", "new")
    now = state(c)[0]
    lines = 'create "a"\nupdate "b\\u001b"\ndelete "c"\n'
    preview = 'create "a" = "old"\nupdate "b\\u001b": "new" -> "old"\ndelete "c", now "new"\n'
    assert (
        do(c, "revert", "", "--prefix", "--all", "--revision", then)
        == f"{preview}would revert 3 keys to revision {then}; add --yes to do it\n"
    )
    assert (
        do(c, "revert", "--range", "a", "z", "--revision", then, "--yes")
        == f"{lines}reverted 3 keys to revision {then}\n"
    )
    with subprocess.Popen(
        [SYNOD, "watch", "", "--prefix", "--rev", str(now + 1), "-w", "json", "--endpoints", c[1].endpoint],
        stdout=subprocess.PIPE,
    ) as watch:
        events = json.loads(watch.stdout.readline())["Events"]
        watch.terminate()
    assert [event["kv"]["mod_revision"] for event in events] == [now + 1] * 3


def test_keys_whose_lease_has_ended_come_back_only_with_detach(c):
    alive, ended = grant(c), grant(c)
    do(c, "put", "alive", "1", "--lease", alive)
    do(c, "put", "ended", "1", "--lease", ended)
    then, keys = state(c)
    do(c, "del", "alive")
    do(c, "lease", "revoke", ended)
    assert 'skip   "ended": its lease has ended' in do(
        c, "revert", "", "--prefix", "--all", "--revision", then, "--yes", code=NOT_MET
    )
    assert state(c)[1] == {"alive": keys["alive"]}
    assert '"ended" without its lease' in do(
        c, "revert", "", "--prefix", "--all", "--revision", then, "--yes", "--detach"
    )
    assert state(c)[1] == {"alive": keys["alive"], "ended": ("1", None)}
    assert "reverted 0 keys" in do(c, "revert", "", "--prefix", "--all", "--revision", then, "--yes", "--detach")


@pytest.mark.parametrize("command", ["undo 3", "revert k --revision 2"])
@pytest.mark.parametrize("later", ["del k", "put k bad"])
def test_a_key_whose_lease_has_ended_is_a_condition_that_is_not_met(c, command, later):
    lease = grant(c)
    for line in f"put k old --lease {lease}", later, f"lease revoke {lease}":
        do(c, *line.split())
    for flags in [], ["--yes"]:
        assert "skip" in do(c, *command.split(), *flags, code=NOT_MET).splitlines()[-1]


@pytest.mark.parametrize("command", ["undo 3", "revert k --prefix --revision 2"])
def test_keys_with_a_live_lease_are_marked_and_counted(c, command):
    lease = f"--lease={grant(c)}"
    before = f"put k/freed 1 {lease}", f"put k/held 1 {lease}", "put k/plain 1", "put k/taken 1"
    after = "put k/freed 2", f"put k/held 2 {lease}", "put k/plain 2", f"put k/taken 2 {lease}", f"put k/new 2 {lease}"
    for lines in before, after:
        do(c, "txn", stdin="\n" + "\n".join(lines) + "\n\n\n")
    leased = ["k/held", "k/new", "k/taken"]
    steps = json.loads(do(c, *command.split(), "-w", "json"))["keys"]
    assert [base64.b64decode(step["key"]).decode() for step in steps if step.get("live_lease")] == leased
    for flags in [], ["--yes"]:
        *lines, last = do(c, *command.split(), *flags).splitlines()
        assert [line.split('"')[1] for line in lines if line.endswith(" [live lease]")] == leased
        assert "5 keys" in last and "; 3 with a live lease" in last


@pytest.mark.parametrize("command", ["revert k --from", "snapshot restore"])
def test_a_local_time_that_happens_twice_is_refused(c, command, tmp_path):
    env = {"TZ": "CET-1CEST,M3.5.0,M10.5.0/3", "SYNOD_ENDPOINTS": c[1].endpoint}
    done = synod(*command.split(), tmp_path, "--time", "2026-10-25 02:30", env=env)
    said(done, USAGE, "'2026-10-25 02:30+02:00' for the first time, or '2026-10-25 02:30+01:00'")


def test_detach_leaves_a_key_its_live_lease(c):
    ended, live = grant(c), grant(c)
    for key in "changed", "same":
        do(c, "put", key, "old", "--lease", ended)
    then = state(c)[0]
    do(c, "lease", "revoke", ended)
    do(c, "put", "changed", "new", "--lease", live)
    do(c, "put", "same", "old", "--lease", live)
    assert "with its current lease" in do(c, "revert", "", "--prefix", "--all", "--revision", then, "--yes", "--detach")
    assert state(c)[1] == dict.fromkeys(["changed", "same"], ("old", int(live, 16)))


def test_the_backup_of_another_cluster_needs_a_flag(c, tmp_path):
    revert = "revert", "k", "--from", tmp_path / "backup"
    do(c, "snapshot", "save", tmp_path / "backup")
    assert "cluster" not in do(c, *revert, "--yes")
    with Cluster(nodes=1) as other:
        other.start()
        other.put("k", "mine")
        assert "is from another cluster" in do(other, *revert)
        assert "add --other-cluster" in do(other, *revert, "--yes", code=REFUSED)
        assert other.get("k") == "mine"
        do(other, *revert, "--yes", "--other-cluster")
        assert state(other)[1] == {}


@pytest.mark.parametrize("before_call", [FIRST_PAGE, FIRST_WRITE])
def test_keys_that_change_while_it_runs_are_left_alone(c, before_call):
    lease = grant(c)
    do(c, "put", "held", "old", "--lease", lease)
    for key in "missing", "quiet", "updated", "vanishing":
        c.put(key, "old")
    then = state(c)[0]
    do(c, "del", "--range", "held", "n")
    for key in "quiet", "unwanted", "updated", "vanishing":
        c.put(key, "bad")

    def meanwhile():
        for key in "missing", "unwanted", "updated", "young":
            c.put(key, "theirs")
        do(c, "del", "vanishing")
        do(c, "lease", "revoke", lease)
        if before_call == FIRST_WRITE:
            do(c, "compact", "now")

    done = revert_all(c, then, before_call, meanwhile)
    assert done.returncode == REFUSED and done.stdout.count(b"changed while this command ran") == 4, done
    assert b'"held": its lease has ended' in done.stdout
    assert {key: value for key, (value, _) in state(c)[1].items()} == {
        "missing": "theirs",
        "quiet": "old",
        "unwanted": "theirs",
        "updated": "theirs",
        "young": "theirs",
    }


@pytest.mark.parametrize("when", ["planning", "writing", "compacted"])
def test_a_key_that_comes_and_goes_while_it_runs_stays_deleted(c, when):
    keys = [f"k{n:03}" for n in range(120)]
    for part in keys[:40], keys[40:80], keys[80:]:
        do(c, "txn", stdin="\n" + "".join(f"put {key} old\n" for key in part) + "\n\n")
    then = state(c)[0]
    do(c, "del", "k", "--prefix")

    def meanwhile():
        c.put("k110", "theirs")
        do(c, "del", "k110")
        if when == "compacted":
            c.put("later", "1")
            do(c, "compact", "now")

    done = revert_all(c, then, {"planning": FIRST_PAGE, "writing": b"k099", "compacted": WATCH}[when], meanwhile)
    if when == "compacted":  # it must go on, because no other run could read the old values
        assert done.returncode == OK and b"warning: cannot watch" in done.stderr, done
        assert list(state(c)[1]) == [*keys, "later"]
    else:
        assert done.returncode == REFUSED and b'"k110": it changed' in done.stdout and not done.stderr, done
        assert list(state(c)[1]) == [key for key in keys if key != "k110"]


def test_a_value_that_fits_no_transaction_is_reported_and_the_rest_goes_on(c):
    large = "k" * 2000
    for key, size in ("a", 40000), ("b", 40000), (large, 63000), ("z", 1):
        c.put(key, "v" * size)
    then, keys = state(c)
    do(c, "del", "", "--prefix", "--all")
    assert "too large for a transaction" in do(
        c, "revert", "", "--prefix", "--all", "--revision", then, "--yes", code=REFUSED
    )
    assert state(c)[1] == {key: kv for key, kv in keys.items() if key != large}


def test_a_key_that_the_user_may_not_write_is_named_and_the_rest_goes_on(c):
    lease = grant(c)
    for key in "app/leased", "other":
        do(c, "put", key, "1", "--lease", lease)
    c.put("app/plain", "1")
    then = state(c)[0]
    do(c, "del", "app/", "--prefix")
    for line in "user add root:pw", "user add u:pw", "role add r", "role grant-permission r readwrite app/ --prefix":
        do(c, *line.split())
    do(c, "user", "grant-role", "u", "r")
    do(c, "auth", "enable")
    assert "add --prefix" in do(c, "revert", "app/", "--revision", then, "--user", "u:pw")
    for flags in (), ("--yes",):
        said = do(c, "revert", "app/", "--prefix", "--revision", then, *flags, "--user", "u:pw", code=REFUSED)
        assert said.startswith('create "app/plain"') and 'skip   "app/leased": this user may not write it' in said


def test_a_full_cluster_still_shows_the_plan(c):
    c.put("k", "old")
    then = state(c)[0]
    do(c, "del", "k")
    assert curl(c[1], "maintenance/alarm", action="ACTIVATE", memberID=1, alarm="NOSPACE")["alarms"]
    assert do(c, "revert", "k", "--revision", then).startswith('create "k" = "old"\nwould revert 1 key')
    assert "space exceeded" in do(c, "revert", "k", "--revision", then, "--yes", code=REFUSED)


def test_a_compacted_revision_comes_from_a_backup_or_an_archive(c, tmp_path):
    archive, backup = tmp_path / "archive", tmp_path / "backup"

    def archived():
        listed = synod("archive", "list", archive, "-w", "json")
        return listed.returncode == OK and any(
            part["last_revision"] == state(c)[0] for part in json.loads(listed.stdout)["ranges"]
        )

    with subprocess.Popen([SYNOD, "archive", "run", archive, "--endpoints", c[1].endpoint]) as archiver:
        try:
            c.put("k", "first")
            wait_for(archived, "the archive")
            first = state(c)[0]
            when = json.loads(synod("archive", "list", archive, "-w", "json").stdout)["ranges"][0]["last_time"]
            c.put("k", "second")
            do(c, "snapshot", "save", backup)
            c.put("k", "third")
            wait_for(archived, "the archive")
        finally:
            archiver.terminate()
    do(c, "del", "k")
    do(c, "compact", "now")
    assert "--from a backup or an archive" in do(c, "revert", "k", "--revision", first, code=REFUSED)
    for flags, value in [
        ((backup,), "second"),
        ((backup, "--revision", first), "first"),
        ((archive,), "third"),
        ((archive, "--time", when), "first"),
        ((archive, "--revision", first + 1), "second"),
    ]:
        do(c, "revert", "k", "--yes", "--from", *flags)
        assert c.get("k") == value


def test_wrong_arguments_name_their_cause(c):
    for flags, code, cause in [
        ((), USAGE, "give --revision"),
        (("--time", "@1"), USAGE, "needs --from"),
        (("--revision", 0), USAGE, "first revision is 1"),
        (("--revision", 99), REFUSED, "has not reached revision 99"),
    ]:
        assert cause in do(c, "revert", "k", *flags, code=code)
