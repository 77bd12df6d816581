"""synod history and synod undo (docs/guide/backup.md)."""

import base64
import contextlib
import itertools
import json
import random
import re
import subprocess
import threading

import pytest

from commands import curl, intercept, relay, wait_refusal
from lying_proxy import UNAVAILABLE, Proxy, RefusalError, changed, encode, get
from synod_cluster import NOT_MET, OK, PATIENCE, REFUSED, SYNOD, TIMED_OUT, USAGE, Cluster, LocalCluster, synod

DATA_LOSS = 15


@pytest.fixture
def c():
    with Cluster(nodes=1) as cluster:
        cluster.start()
        yield cluster


def do(c, *words, code=OK, stdin=None):
    done = synod(*words, "--endpoints", c[1].endpoint, stdin=stdin)
    assert done.returncode == code, done
    return (done.stdout + done.stderr).decode()


def write(c, *lines):
    """Runs the lines as one transaction, and returns its revision."""
    return json.loads(do(c, "txn", "-w", "json", stdin="\n" + "\n".join(lines) + "\n\n\n"))["header"]["revision"]


def state(c):
    answer = json.loads(do(c, "get", "", "--prefix", "-w", "json"))
    decoded = [[base64.b64decode(kv[part]).decode() for part in ("key", "value")] for kv in answer.get("kvs", [])]
    return answer["header"]["revision"], dict(decoded)


def test_a_deleted_folder_comes_back_and_a_later_write_stays(c):
    for line in "put other 1", "put cfg/host a", "put cfg/port 80", "put cfg/port 8080", "del cfg/ --prefix":
        write(c, line)
    write(c, "put cfg/host b")
    assert do(c, "history", "--prefix", "cfg/", "--limit", "3") == (
        "(for earlier changes, raise --limit)\n"
        '5       update "cfg/port" = "8080"\n'
        '6       delete "cfg/host"\n'
        '6       delete "cfg/port"\n'
        '7       create "cfg/host" = "b"\n'
    )
    assert do(c, "undo", "6", code=NOT_MET) == (
        'create "cfg/port" = "8080"\n'
        'skip   "cfg/host": it has changed since, last in revision 7\n'
        f"       'synod undo 6-7 cfg/host --endpoints {c[1].endpoint}' also takes back the later writes to this key\n"
        "would undo revision 6 for 1 key, and skip 1; add --yes to do it\n"
    )
    assert json.loads(do(c, "undo", "5-7", "cfg/host", "-w", "json"))["keys"] == [
        {"key": "Y2ZnL2hvc3Q=", "action": "update", "outcome": "reverted", "current_value": "Yg==", "value": "YQ=="}
    ]
    assert state(c)[0] == 7
    for _ in range(2):
        do(c, "undo", "6", "--yes", code=NOT_MET)
        assert state(c) == (8, {"other": "1", "cfg/host": "b", "cfg/port": "8080"})


def test_undo_takes_back_exactly_the_keys_that_nobody_has_written_since(c):
    chance, states, written = random.Random(1), {1: {}}, {}

    def record(keys):
        revision, now = state(c)
        if revision not in states:
            written[revision] = {key for key in keys if key in now or key in states[revision - 1]}
            states[revision] = now

    for turn in range(45):
        keys = chance.sample("abcdefghijkl", 3)
        write(c, *(f"del {key}" if chance.random() < 0.4 else f"put {key} {chance.randrange(2)}" for key in keys))
        record(keys)
        if turn < 5:
            continue
        now = max(states)
        last = now - chance.randrange(4)
        first = max(2, last - chance.randrange(3))
        before, after = states[first - 1], states[last]
        wrong = {key for key in {*before, *after} if after.get(key) != before.get(key) != states[now].get(key)}
        skipped = {key for key in wrong for revision in range(last + 1, now + 1) if key in written[revision]}
        said = do(c, "undo", f"{first}-{last}", "--yes", code=NOT_MET if skipped else OK)
        assert {line[8] for line in said.splitlines() if line.startswith("skip")} == skipped
        expected = states[now] | {key: before.get(key) for key in wrong - skipped}
        assert state(c)[1] == {key: value for key, value in expected.items() if value}
        record(wrong - skipped)


def test_a_large_undo_that_is_interrupted_ends_with_a_second_run(c):
    for part in range(3):
        write(c, *(f"put k{part}{n:02} old" for n in range(100)))
    old = state(c)[1]
    revision = write(c, "del k --prefix")
    assert do(c, "history", "k", "--prefix").endswith(f'{revision:<7} delete 300 keys, from "k000" to "k299"\n')

    def alarm(action):
        curl(c[1], "maintenance/alarm", action=action, memberID=1, alarm="NOSPACE")

    with intercept(lambda at: synod("undo", revision, "--yes", "--endpoints", at)) as (client, future):
        relay(client, c[1], b"k150\x12\x03old", before=lambda: alarm("ACTIVATE"))
        first = future.result(PATIENCE)
    alarm("DEACTIVATE")
    assert first.returncode == REFUSED and b"stopped after 100 keys; do not compact" in first.stderr, first
    assert b"first raise the quota" in first.stderr and b"nothing was done" not in first.stderr, first
    assert b"etcd also needs 'synod alarm disarm --endpoints " in first.stderr, first
    assert do(c, "undo", revision, "--yes").endswith("for 200 keys; 100 already had the old state\n")
    assert state(c)[1] == old


@pytest.mark.parametrize("halfway", [False, True])
@pytest.mark.parametrize(
    "command", ["undo 5 --yes", "revert k --prefix --revision 4 --yes", "del k --prefix --in-parts"]
)
def test_a_refused_command_says_that_nothing_was_done_only_before_its_first_write(c, command, halfway):
    for part in range(3):
        write(c, *(f"put k{part}{n:02} old" for n in range(100)))
    write(c, *(f"put k{n:03} wrong" for n in range(0, 256, 2)))

    class Refusing(Proxy):
        def call(self, method, request):
            has_written = self.forward("KV/Range", {1: [b"k"]})[1] != header
            if has_written or (not halfway and method in ("KV/Txn", "KV/DeleteRange")):
                raise RefusalError(DATA_LOSS, b"etcdserver: corrupt cluster")
            return super().call(method, request)

    with contextlib.closing(Refusing(c[1].client_port)) as proxy:
        header = proxy.forward("KV/Range", {1: [b"k"]})[1]
        done = synod(*command.split(), "--endpoints", proxy.endpoint)
    assert done.returncode == REFUSED and b"; 'synod alarm list --endpoints " in done.stderr, done
    assert bool(re.search(rb"stopped after (100|16) keys; run it again", done.stderr)) == halfway, done
    assert (b"; nothing was done; " in done.stderr) != halfway, done


@pytest.mark.long
def test_a_command_that_loses_its_node_after_a_write_does_not_exit_as_unreachable(c):
    write(c, *(f"put k{n:02} v" for n in range(20)))
    with intercept(lambda at: synod("del", "k", "--prefix", "--in-parts", "--endpoints", at)) as (client, future):
        relay(client, c[1], b"\x18\x80\x01", before=c[1].kill)  # The second page has a limit of 128 keys.
    done = future.result()
    assert done.returncode == TIMED_OUT and b"after 16 keys" in done.stderr and b"nothing" not in done.stderr, done


def paste(said):
    """Runs the first command that a message prints."""
    words = re.search(r"'synod (.* --endpoints .*)' (also|still)", said)[1]
    return subprocess.run(["sh", "-c", f'"$0" {words}', SYNOD], capture_output=True, text=True, check=True).stdout


@pytest.mark.parametrize("key", ["config", "-it's $HOME"])
@pytest.mark.parametrize("later", ['put "{}" worse', 'del "{}"'])
def test_the_command_for_a_skipped_key_takes_back_only_that_key(c, key, later):
    for line in f'put "{key}" good', f'put "{key}" bad', "put other 1", later.format(key):
        write(c, line)
    shown = paste(do(c, "undo", "3", code=NOT_MET))
    assert '"good"\nwould undo revisions 3-5 for 1 key;' in shown


def test_undo_reads_only_the_changed_keys_and_etcd_is_not_asked_for_fragments(c):
    answers, fragments, as_etcd = [], set(), False

    class Listening(Proxy):
        def call(self, method, request):
            answers.append(super().call(method, request))
            return {n: value for n, value in answers[-1].items() if n < 1000 or not as_etcd}

        def watch(self, request):
            if 1 not in request:  # It is a progress request.
                return iter(finished.wait, True)
            fragments.add((as_etcd, bool(get(request, 1, 8))))
            return super().watch(request)

    finished = threading.Event()
    for part in range(3):
        write(c, *(f"put k{part}{n:02} unwanted" for n in range(100)))
    write(c, "put a 1", "put z 1")
    write(c, *(f"put z{n} 1" for n in range(128)))
    with contextlib.closing(Listening(c[1].client_port)) as proxy:
        for as_etcd, revisions, summary in (False, "5", b"for 2 keys"), (True, "5-6", b"for 130 keys"):
            assert summary in synod("undo", revisions, "--endpoints", proxy.endpoint).stdout, as_etcd
        finished.set()
    assert "unwanted" not in repr(answers) and fragments == {(False, True), (True, False)}


def test_etcd_is_asked_for_fragments_if_a_whole_response_takes_too_long(c):
    class FarEtcd(Proxy):
        def call(self, method, request):
            return {n: value for n, value in super().call(method, request).items() if n < 1000}

        def watch(self, request):
            if 1 in request and get(request, 1, 8):  # It asks for fragments.
                yield from super().watch(request)
            elif 1 in request:
                stalled.append(request)
                yield next(super().watch(request))
                yield b"\0\1\0\0\0"  # This announces a message of 16 MiB.
            finished.wait()

    finished, stalled = threading.Event(), []
    write(c, "put k v")
    with contextlib.closing(FarEtcd(c[1].client_port)) as proxy:
        done = synod("undo", "2", "--timeout=3s", "--endpoints", proxy.endpoint)
        listed = synod("history", "k", "--timeout=3s", "--endpoints", proxy.endpoint)
        finished.set()
    assert done.returncode == OK and b"for 1 key" in done.stdout, done
    assert listed.returncode == OK and len(stalled) == 2, "each command waits only once"


def test_low_memory_is_not_called_a_compaction(c):
    reason = b"synod: the node has too little memory for the events of one revision"

    class Short(Proxy):
        def watch(self, _request):
            yield {1: [b""], 4: [1], 5: [4], 6: [reason]}  # It cancels the watch at revision 3.

    for line in "put app/k old", "del app/k":
        write(c, line)
    with contextlib.closing(Short(c[1].client_port)) as proxy:
        for words in "history app/ --prefix", "history app/k", "undo 3 --yes", "undo 3 app/k":
            done = synod(*words.split(), "--endpoints", proxy.endpoint)
            said = done.stderr.decode()
            assert done.returncode == REFUSED and "too little memory for the events of revision 3" in said, done
            assert "compact" not in said and "discards all later writes" in said, done
            shown = paste(said.replace(proxy.endpoint, c[1].endpoint))
            assert shown.startswith('create "app/k" = "old"\nwould revert 1 key to revision 2')


def test_history_lists_the_changes_beside_a_revision_that_is_too_large(c):
    class Short(Proxy):
        def watch(self, request):
            first = get(request, 1, 3) if 1 in request else 4
            if first > 3:
                yield from super().watch(request)
                return
            if first == 2 and get(request, 1, 1) == b"k":
                yield {1: [b""], 11: [encode({2: [encode({1: [b"k"], 3: [2]})]})]}
            yield {1: [b""], 4: [1], 5: [4], 6: [b"synod: too little memory"]}  # It cancels the watch at revision 3.

    def history(*words):
        done = synod("history", *words, "--endpoints", proxy.endpoint)
        return done.returncode, [int(n) for n in re.findall(rb"(?m)^\d+", done.stdout)], done.stdout

    for key in "k", "kk", "kk", "kk":
        write(c, f"put {key} v")
    with contextlib.closing(Short(c[1].client_port)) as proxy:
        for limit in 20, 0:
            code, listed, said = history("kk", "--limit", limit)
            assert (code, listed) == (REFUSED, [4, 5]) and b"revision 3 cannot be read" in said, said
        assert history("kk", "--limit", 2)[:2] == (OK, [4, 5])
        assert history("k", "--limit", 0)[:2] == (REFUSED, [2])
        assert json.loads(history("kk", "-w", "json")[2])["more"]


def test_a_key_that_is_written_while_undo_runs_is_skipped(c):
    write(c, "put k old")
    revision = write(c, "put k wrong")
    with intercept(lambda at: synod("undo", revision, "--yes", "--endpoints", at)) as (client, future):
        relay(client, c[1], b"\x12\x03old", before=lambda: c.put("k", "theirs"))
        done = future.result(PATIENCE)
    assert done.returncode == NOT_MET and c.get("k") == "theirs", done


def test_the_keys_of_a_revoked_lease_come_back_only_with_detach(c):
    lease = do(c, "lease", "grant", "600").split()[1]
    do(c, "put", "k", "v", "--lease", lease)
    do(c, "lease", "revoke", lease)
    assert "its lease has ended" in do(c, "undo", "3", "--yes", code=NOT_MET)
    do(c, "undo", "3", "--yes", "--detach")
    do(c, "undo", "3", "--yes")
    assert state(c) == (4, {"k": "v"})


def test_history_finds_the_last_changes_before_a_long_silence_and_after_a_compaction(c):
    def revisions(key, limit):
        answer = json.loads(do(c, "history", key, "--limit", limit, "-w", "json"))
        return [event["kv"]["mod_revision"] for event in answer["events"]], answer["more"], answer["compact_revision"]

    assert "(no changes" in do(c, "history", "busy")
    for key, count in ("busy", 1500), ("other", 400):  # Revision 1501 is the last that changes `busy`.
        with contextlib.closing(Proxy(c[1].client_port)) as client:
            for _ in range(count):
                client.forward("KV/Put", {1: [key.encode()], 2: [b"v"]})
    assert revisions("busy", 5) == ([*range(1497, 1502)], True, 0)
    assert revisions("busy", 0) == revisions("busy", 1500) == ([*range(2, 1502)], False, 0)
    do(c, "compact", "1499")
    assert revisions("busy", 0) == revisions("busy", 3) == ([1500, 1501], False, 1499)
    assert "has been compacted" in do(c, "undo", "1499", code=REFUSED)
    do(c, "undo", "1500-1501")
    do(c, "compact", "now")
    assert (
        do(c, "history", "busy") == "(the history up to revision 1901 has been compacted; nothing has changed since)\n"
    )


def test_undo_gets_through_a_low_limit_of_operations():
    with Cluster(nodes=1, sections={"limits": {"txn_ops_max": 5}}) as c:
        c.start()
        for part in range(6):
            write(c, *(f"put k{part}{n} old" for n in range(5)))
        old = state(c)[1]
        do(c, "undo", write(c, "del k --prefix"), "--yes")
        assert state(c)[1] == old


def test_values_stay_short_and_show_their_difference(c):
    c.put("k", "ä" * 50 + "\x1bA")
    c.put("k", "ä" * 50 + "\x1bB")
    do(c, "put", "k", "-", stdin=b"\xff\x00")
    listed = do(c, "history", "k").splitlines()
    assert listed[1:] == [f'3       update "k" = "{"ä" * 20}"... (102 bytes)', '4       update "k" = (binary, 2 bytes)']
    assert do(c, "revert", "k", "--revision", "2").startswith('update "k": (binary, 2 bytes) -> "ää')
    do(c, "undo", "4", "--yes")
    c.put("k", "ä" * 50 + "\x1bA")
    assert '..."ääääää\\u001bA" (102 bytes) -> ..."ääääää\\u001bB"' in do(c, "undo", "6")


def test_wrong_arguments_change_nothing(c):
    c.put("k", "v")
    for words in ["1"], ["x"], ["3-2"], ["2-"], ["2", ""], ["2", "--prefix"], ["2", "", "--prefix"]:
        do(c, "undo", "--yes", *words, code=USAGE)
    assert "only at revision 2" in do(c, "undo", "3", "--yes", code=REFUSED)
    assert "none of these keys changed" in do(c, "undo", "2", "other", "--yes", code=REFUSED)
    assert state(c) == (2, {"k": "v"})


@pytest.mark.parametrize("version", ["3.3.27", "3.4.9", "3.4.30", "3.5.12"])
def test_old_etcd_is_refused(c, version):
    class OldEtcd(Proxy):
        def call(self, method, request):
            answer = super().call(method, request)
            return changed(answer, 2, to=version.encode()) if method == "Maintenance/Status" else answer

    c.put("k", "v")
    with contextlib.closing(OldEtcd(c[1].client_port)) as proxy:
        for words in ["history", "k"], ["undo", "2", "--yes"]:
            done = synod(*words, "--endpoints", proxy.endpoint)
            assert done.returncode == REFUSED and b"etcd before 3.4.31" in done.stderr, done
            assert b"use 'synod watch KEY --rev N" in done.stderr, done
    assert c.get("k") == "v"


def test_a_watch_that_breaks_inside_a_revision_loses_and_repeats_no_change(c):
    create, fragment, events = 1, 7, 11  # These are the numbers of protobuf fields.
    watches, finished = itertools.count(), threading.Event()

    class Breaking(Proxy):
        def watch(self, request):
            if create not in request:  # A response to a progress request could overtake the events.
                finished.wait()
                return
            sent = next(watches) % 3 + 1  # Two watches in a row break, and the third is whole.
            for response in super().watch(request):
                if events in response and sent < 3:
                    yield {**response, events: response[events][:sent], fragment: [1]}
                    raise RefusalError(UNAVAILABLE)
                yield response

    write(c, *(f"put k{n} v" for n in range(4)))
    with contextlib.closing(Breaking(c[1].client_port)) as proxy:
        done = synod("history", "k", "--prefix", "--endpoints", proxy.endpoint)
        finished.set()
    assert done.stdout.decode() == "".join(f'2       create "k{n}" = "v"\n' for n in range(4)), done
    assert next(watches) == 6


def test_a_node_that_is_cut_off_gives_no_history():
    with LocalCluster() as c:
        c.command("up", "--detach")
        c.put("k", "v")
        c.command("isolate", "n1")
        wait_refusal(lambda: synod("history", "k", "--endpoints", c[1].endpoint), REFUSED, "no quorum")
