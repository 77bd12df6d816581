"""synod-sim verify catches a proxy that lies once, and says what a store kept it from checking."""

import contextlib
from collections.abc import Iterator

import pytest

from lying_proxy import (
    PERMISSION_DENIED,
    UNAVAILABLE,
    UNIMPLEMENTED,
    Message,
    Proxy,
    RefusalError,
    changed,
    decode,
    encode,
    get,
)
from synod_cluster import Cluster, wait_for
from synod_sim import GREEN, RED
from verifier import UNDECIDED, Verifier

# These are field numbers of rpc.proto, and paths of them.
KEY, COMPARE, THEN, SUCCEEDED, RESPONSES, KVS, EVENTS = 1, 1, 2, 2, 3, 2, 11
REVISION, START, FIRST_PUT, FOUND = (1, 3), (1, 3), (THEN, 2), (RESPONSES, 1, KVS)
MOD, VERSION, COUNT, RANGE_END, DELETED, TTL = 3, 4, 4, 2, 2, 1
NOT_FOUND = 5
CALLS = 900  # In this many calls, each kind occurs. The rarest is one in 42.
MISSING = "missed a change.*key "


class Liar(Proxy):
    """Offers each call to `lie`, until that has returned an answer once."""

    lied = False
    calls = 0

    def lie(self, _method: str, _request: Message) -> Message | None:
        return None

    def call(self, method: str, request: Message) -> Message:
        self.calls += 1
        answer = None if self.lied else self.lie(method, request)
        if answer is None:
            return self.forward(method, request)
        self.lied = True
        return answer

    def read(self, key: bytes, revision: int = 0) -> Message:
        return self.forward("KV/Range", {KEY: [key], 4: [revision]})


class DroppedPut(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        return self.forward(method, changed(request, KEY, to=b"astray")) if method == "KV/Put" else None


class DoubledPut(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        return self.forward(method, request) and self.forward(method, request) if method == "KV/Put" else None


class HalfTransaction(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        if method != "KV/Txn" or COMPARE in request or not get(request, *FIRST_PUT):
            return None
        half = changed(request, *FIRST_PUT, KEY, to=b"astray")
        return self.forward(method, {THEN: half[THEN] + request[THEN][1:]})


class AppliedRefusal(Liar):
    def lie(self, method: str, request: Message) -> None:
        if method == "KV/Put":
            self.forward(method, request)
            self.lied = True
            raise RefusalError(PERMISSION_DENIED)


class RefusalThatFailsACompare(Liar):
    """Applies a refused put just before a comparison of its key, which shows only that the key has changed."""

    def __init__(self, port: int) -> None:
        self.refused: dict[bytes, Message] = {}
        super().__init__(port)

    def lie(self, method: str, request: Message) -> Message | None:
        if method == "KV/Put":
            self.refused[get(request, KEY)] = request
            raise RefusalError(PERMISSION_DENIED)
        put = self.refused.pop(get(request, COMPARE, 3), None) if method == "KV/Txn" else None
        return put and self.forward("KV/Put", put) and self.forward(method, request)


class StaleFailedCompare(Liar):
    def call(self, method: str, request: Message) -> Message:
        answer = self.forward(method, request)
        if self.lied or method != "KV/Txn" or SUCCEEDED in answer or (get(answer, *FOUND, VERSION) or 0) < 2:
            return answer
        older = self.read(get(answer, *FOUND, KEY), get(answer, *FOUND, MOD) - 1)
        self.lied = True
        return changed(answer, *FOUND, to=get(older, KVS))


class WrongVersion(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        answer = self.forward(method, request) if method == "KV/Range" else {}
        return changed(answer, KVS, VERSION, to=get(answer, KVS, VERSION) + 1) if KVS in answer else None


class SplitLease(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        keys = (
            self.forward("Lease/LeaseTimeToLive", {**request, 2: [1]}).get(5, []) if method.endswith("Revoke") else []
        )
        if len(keys) < 2:
            return None
        self.forward("KV/DeleteRange", {KEY: keys[:1]})
        return self.forward(method, request)


class IgnoredDelete(Liar):
    """Says that an existing key was absent. It does so often, since a race may excuse one answer."""

    deleted = 0

    def call(self, method: str, request: Message) -> Message:
        if method != "KV/DeleteRange" or RANGE_END in request:
            return super().call(method, request)
        found = KVS in self.read(get(request, KEY))
        self.lied |= found
        return {**self.forward(method, {KEY: [b"absent"]}), DELETED: [self.deleted * found]}


class FeignedDelete(IgnoredDelete):
    deleted = 1

    def forward(self, method: str, request: Message) -> Message:
        return super().forward("KV/Put" if request == {KEY: [b"absent"]} else method, request)


class WrongDeleted(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        single = method == "KV/DeleteRange" and RANGE_END not in request
        return {**self.forward(method, request), DELETED: [2]} if single else None


class WrongCount(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        answer = self.forward(method, request) if method == "KV/Range" else {}
        return {**answer, COUNT: [0]} if KVS in answer else None


class WatchLiar(Liar):
    """Garbles the first events of each watch, since verify may have left any one watch already."""

    def garble(self, events: list[bytes]) -> list[list[bytes]]:
        """Returns the events of each response to send, or nothing to wait for more events."""
        raise NotImplementedError

    def watch(self, request: Message) -> Iterator[Message]:
        responses, events = super().watch(request), []
        yield next(responses)
        for response in responses:
            events += response.get(EVENTS, [])
            if len(events) > 2 and (batches := self.garble(events)):
                yield from ({**response, EVENTS: batch} for batch in batches)
                yield from responses


class DroppedEvent(WatchLiar):
    def garble(self, events: list[bytes]) -> list[list[bytes]]:
        return [events[:1] + events[2:]]


class RepeatedEvent(WatchLiar):
    def garble(self, events: list[bytes]) -> list[list[bytes]]:
        return [events, events[-1:]]


class SwappedEvents(WatchLiar):
    def garble(self, events: list[bytes]) -> list[list[bytes]]:
        return [[events[1], events[0], *events[2:]]]


class SplitRevision(WatchLiar):
    def garble(self, events: list[bytes]) -> list[list[bytes]]:
        revisions = {get(decode(event), 2, MOD) for event in events}
        return [[event] for event in events] if len(revisions) < len(events) else []


class EmptyEvent(WatchLiar):
    def garble(self, _events: list[bytes]) -> list[list[bytes]]:
        return [[encode({})]]


class LateResume(Liar):
    first = 0

    def watch(self, request: Message) -> Iterator[Message]:
        start = get(request, *START)
        self.first = self.first or start
        return super().watch(changed(request, *START, to=start + (start != self.first)))


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(1) as c:
        c.start()
        yield c


@contextlib.contextmanager
def verify(c: Cluster, *proxies: Proxy) -> Iterator[Verifier]:
    try:
        with Verifier(c, "--rate", "2000", "--timeout", "60s", endpoints=[p.endpoint for p in proxies]) as v:
            yield v
    finally:
        for proxy in proxies:
            proxy.close()


@pytest.mark.parametrize(
    ("liar", "text"),
    [
        (DroppedPut, MISSING + "[rd]"),
        (DoubledPut, "applied twice"),
        (HalfTransaction, MISSING + "t"),
        (AppliedRefusal, "refused write took effect"),
        (RefusalThatFailsACompare, "refused write took effect"),
        (StaleFailedCompare, MISSING),
        (WrongVersion, "another version"),
        (SplitLease, "of the same lease"),
        (IgnoredDelete, "answered a delete: key d. does not exist"),
        (FeignedDelete, MISSING + "d"),
        (WrongDeleted, "`deleted` is 2"),
        (WrongCount, "`count` is 0"),
        (DroppedEvent, MISSING),
        (RepeatedEvent, "an earlier event"),
        (SwappedEvents, MISSING + "|an earlier event"),
        (SplitRevision, MISSING + "|an earlier event"),
        (EmptyEvent, "that nobody wrote"),
        (LateResume, MISSING),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_lie_is_red(cluster: Cluster, liar: type[Liar], text: str) -> None:
    proxy = liar(cluster[1].client_port)
    with verify(cluster, proxy) as v:
        if liar in (
            AppliedRefusal,
            RefusalThatFailsACompare,
            SplitLease,
            IgnoredDelete,
        ):  # These show at the end, while the others stop the load.
            wait_for(lambda: proxy.lied, "the lie")
            calls = proxy.calls
            wait_for(lambda: proxy.calls > calls + 100, "later writes")
            v.interrupt()
        v.ends(RED, f"(?s)Linearizable: NO.*({text})", r"\n  At \S+ s, node 1 ", r"\n  Last fault: ")


class IgnoredCleanup(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        cleans = method == "KV/DeleteRange" and RANGE_END in request and self.calls > 100
        return self.clean(request) if cleans else None

    def clean(self, _request: Message) -> Message:
        return self.forward("KV/DeleteRange", {KEY: [b"absent"]})


class WriteAfterCleanup(IgnoredCleanup):
    def clean(self, request: Message) -> Message:
        answer = self.forward("KV/DeleteRange", request)
        self.forward("KV/Put", {KEY: [get(request, KEY) + b"r0"]})
        return answer


class NoSingleDeletes(Liar):
    def lie(self, method: str, request: Message) -> None:
        if method == "KV/DeleteRange" and RANGE_END not in request:
            raise RefusalError(UNIMPLEMENTED)


class NoExpiry(Liar):
    def call(self, method: str, request: Message) -> Message:
        return super().call(method, {TTL: [3600]} if method.endswith("Grant") else request)


class ExpiryBeforeEachRevoke(Liar):
    def lie(self, method: str, request: Message) -> None:
        if method.endswith("Revoke"):
            self.forward(method, request)
            raise RefusalError(NOT_FOUND, b"etcdserver: requested lease not found")


class LostRevokeAnswers(Liar):
    def lie(self, method: str, request: Message) -> None:
        if method.endswith("Revoke"):
            self.forward(method, request)
            raise RefusalError(UNAVAILABLE)


class NoWatchesOrLeases(Liar):
    def lie(self, method: str, _request: Message) -> None:
        if method.startswith("Lease/"):
            raise RefusalError(UNIMPLEMENTED)

    def watch(self, _request: Message) -> Iterator[Message]:
        raise RefusalError(UNIMPLEMENTED)


class NoTransactions(Liar):
    def lie(self, method: str, _request: Message) -> None:
        if method == "KV/Txn":
            raise RefusalError(UNIMPLEMENTED)


class NoReadOnlyTransactions(Liar):
    def lie(self, method: str, request: Message) -> None:
        if method == "KV/Txn" and 1 not in request and get(request, 2, 1):
            raise RefusalError(UNIMPLEMENTED)


class NoResumesOrRevokes(Liar):
    first = 0

    def lie(self, method: str, _request: Message) -> None:
        if "Revoke" in method:
            raise RefusalError(UNIMPLEMENTED)

    def watch(self, request: Message) -> Iterator[Message]:
        self.first = self.first or get(request, 1, 3)
        if get(request, 1, 3) != self.first:
            raise RefusalError(UNIMPLEMENTED)
        return super().watch(request)


class OtherWriterAndLostAnswers(Liar):
    def lie(self, method: str, request: Message) -> None:
        if self.calls % 20 == 0 and method in ("KV/Put", "KV/Txn", "KV/DeleteRange"):
            self.forward("KV/Put", {KEY: [b"other"]})
            self.forward(method, request)
            raise RefusalError(UNAVAILABLE)


class CompactionBeforeWatches(Liar):
    def lie(self, method: str, request: Message) -> Message | None:
        if self.calls < CALLS - 100:
            return None
        self.forward("KV/Compact", {1: [get(self.read(b"any"), *REVISION)]})
        return self.forward(method, request)

    def watch(self, request: Message) -> Iterator[Message]:
        wait_for(lambda: self.lied, "the compaction", progress=lambda: self.calls)
        return super().watch(request)


@pytest.mark.parametrize(
    ("store", "code", "texts"),
    [
        (OtherWriterAndLostAnswers, GREEN, ["Lost writes: none of", "Watches: [1-9]", "Leases: [1-9]"]),
        (IgnoredCleanup, RED, ["could NOT be removed", "delete left keys behind"]),
        (WriteAfterCleanup, GREEN, [r"The keys are removed\.", "Deletes: [1-9]"]),
        (NoSingleDeletes, GREEN, ["Not checked: deletes"]),
        (NoExpiry, GREEN, [r"[1-9]\d* by a revoke and 0 by expiry", "Not checked: expiry"]),
        (ExpiryBeforeEachRevoke, GREEN, ["; 0 by a revoke and [1-9]"]),
        (LostRevokeAnswers, GREEN, [r"Leases: [1-9]\d* ended, .*, and [1-9]\d* by either, after a revoke"]),
        (NoWatchesOrLeases, GREEN, ["Not checked: watches.* node 1", "Not checked: leases", "not checked for [1-9]"]),
        (CompactionBeforeWatches, GREEN, ["Not checked: events that a compaction", "not checked for [1-9]"]),
        (NoResumesOrRevokes, GREEN, ["Not checked: resuming", "Not checked: revokes"]),
        (NoReadOnlyTransactions, UNDECIDED, ["No verdict: no read-only transaction was ever answered"]),
        (NoTransactions, UNDECIDED, ["No verdict: no compare-and-swap was ever answered"]),
    ],
    ids=lambda value: getattr(value, "__name__", ""),
)
def test_verdict_says_what_was_checked(cluster: Cluster, store: type[Liar], code: int, texts: list[str]) -> None:
    proxy = store(cluster[1].client_port)
    with verify(cluster, proxy) as v:
        wait_for(lambda: proxy.calls > CALLS, "enough calls", progress=lambda: proxy.calls)
        v.interrupt()
        v.ends(code, *texts)


class DownAfterTheStart(NoWatchesOrLeases):
    def lie(self, _method: str, _request: Message) -> None:
        if self.calls > 1:
            raise RefusalError(UNAVAILABLE)


def test_endpoint_that_never_answers_is_named_and_green(cluster: Cluster) -> None:
    port = cluster[1].client_port
    up, down = Liar(port), DownAfterTheStart(port)
    with verify(cluster, up, down) as v:
        wait_for(lambda: up.calls > CALLS, "enough calls", progress=lambda: up.calls)
        v.interrupt()
        v.ends(GREEN, rf"Never answered: node 2 \({down.endpoint}\)\.", "Lost writes: none of")
