"""Under a real memory limit, a reader gets its whole answer or a refusal, and the node lives."""

import base64
import json
import subprocess
import urllib.error
import urllib.request

import pytest

import raw_grpc
from cgroups import MIB, LimitedCluster
from load import BENCH
from synod_cluster import OK, PATIENCE, REFUSED, wait_for

KEYS, VALUE = 120, 1000000


def text(data):
    return base64.b64encode(data).decode()


ALL = {"key": text(b"k"), "range_end": text(b"l")}


def post(c, path, **request):
    return urllib.request.urlopen(f"http://{c[1].endpoint}/v3/{path}", json.dumps(request).encode(), 4 * PATIENCE)


def call(c, path, **request):
    with post(c, path, **request) as response:
        return json.load(response)


def first_news(c, **request):
    with post(c, "watch", create_request=request) as stream:
        assert json.loads(stream.readline())["result"]["created"]
        return json.loads(stream.readline())["result"]


@pytest.fixture
def c():
    """One node whose values exceed its memory."""
    with LimitedCluster(96 * MIB, nodes=1, sections={"timing": {"request_timeout_ms": "5m"}}) as cluster:
        cluster.start()
        flags = f"--sequential --timeout=5m --clients 1 --total {KEYS} --value-size {VALUE}"
        subprocess.run([BENCH, "put", "--endpoints", cluster[1].endpoint, *flags.split()], check=True)
        yield cluster
        assert cluster.oom_kills() == 0


def keys_of(c):
    return [kv["key"] for kv in call(c, "kv/range", **ALL, keys_only=True)["kvs"]]


def test_only_the_watch_that_does_not_fit_is_canceled(c):
    keys = keys_of(c)
    deleted = call(c, "kv/deleterange", **ALL, prev_kv=True)
    assert len(deleted["prev_kvs"]) == KEYS
    revision = int(deleted["header"]["revision"])

    news = first_news(c, **ALL, prev_kv=True, start_revision=revision)
    assert news["canceled"] and int(news["compact_revision"]) == revision + 1, news
    c[1].says(f"too little memory for its events of revision {revision}")
    result = c.cli("watch", "k", "--prefix", "--prev-kv", "--rev", str(revision))
    assert result.returncode == REFUSED and b"too little memory" in result.stderr, result

    # These events are three times as large as their pool.
    news = first_news(c, key=keys[0], range_end=keys[20], prev_kv=True, start_revision=revision)
    assert [event["prev_kv"] for event in news["events"]] == deleted["prev_kvs"][:20]


def test_sorting_and_comparing_values_stay_within_the_limit(c):
    get = ("get", "k", "--prefix", "--keys-only", "--sort-by", "value")
    result = c.cli(*get)
    assert result.returncode == REFUSED and b"too little memory" in result.stderr, result
    wait_for(lambda: c[1].memory()[0] < 64 * MIB, "the borrowed memory to return")
    result = c.cli(*get, "--limit", "20")
    assert result.returncode == OK and len(result.stdout.split()) == 20, result

    compares = [{"key": key, "target": "VALUE", "result": "NOT_EQUAL", "value": text(b"x")} for key in keys_of(c)]
    for success in ([], [{"request_put": {"key": text(b"a")}}]):
        assert call(c, "kv/txn", compare=compares, success=success)["succeeded"]


def test_a_transaction_that_rewrites_too_many_values_is_refused(c):
    puts = [{"request_put": {"key": key, "ignore_value": True}} for key in keys_of(c)]
    with pytest.raises(urllib.error.HTTPError) as refusal:
        call(c, "kv/txn", success=puts)
    assert b"lacks the memory" in refusal.value.read()
    assert call(c, "kv/txn", success=puts[:15])["succeeded"]

    # The same puts, each in a call of its own, arrive at once and all succeed.
    revision = int(call(c, "kv/range", key=text(b"a"))["header"]["revision"])
    requests = [raw_grpc.put_request(base64.b64decode(key), b"") + b"\x28\x01" for key in keys_of(c)]
    with raw_grpc.Caller(int(c[1].endpoint.rpartition(":")[2])) as caller:
        caller.socket.sendall(b"".join(raw_grpc.call(2 * i + 1, raw_grpc.message(r)) for i, r in enumerate(requests)))
        wait_for(lambda: c[1].metric("etcd_debugging_mvcc_current_revision") == revision + KEYS, "all puts")
