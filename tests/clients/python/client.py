"""Uses three nodes through aetcd, which has one node for each client and no elections."""

import asyncio
import contextlib
import hashlib
import io
import sys

import aetcd


@contextlib.contextmanager
def raises(kind):
    try:
        yield
    except kind:
        return
    raise AssertionError(f"no {kind.__name__}")


async def keys(a, b, c):
    first = (await a.put(b"k/1", b"one")).header.revision
    assert (await b.put(b"k/1", b"\0\xff", prev_kv=True)).prev_kv.value == b"one"
    kv = await c.get(b"k/1")
    assert (kv.value, kv.version, kv.create_revision) == (b"\0\xff", 2, first)
    # More calls than a connection has streams, and more bytes than its windows.
    await asyncio.gather(*(a.put(b"many/%04d" % i, b"x" * 1500) for i in range(2000)))
    await a.put(b"many/large", b"x" * 1_000_000)
    found = await b.get_prefix(b"many/", sort_order="descend")
    assert (found.count, len(found[0].value)) == (2001, 1_000_000)
    assert (await c.delete_prefix(b"many/")).deleted == 2001
    with raises(aetcd.InvalidArgumentError):
        await a.put(b"large", b"x" * 1_600_000)


async def transactions(a, b, _):
    t = a.transactions
    create = [t.version(b"t") == 0], [t.put(b"t", b"1")], [t.get(b"t")]
    assert (await a.transaction(*create))[0]
    succeeded, [[(value, _)]] = await b.transaction(*create)
    assert (succeeded, value) == (False, b"1")
    assert await b.replace(b"t", b"1", b"2") and not await a.replace(b"t", b"1", b"3")


async def watches(a, b, _):
    first = (await a.put(b"w/1", b"old")).header.revision
    watch = await b.watch_prefix(b"w/", start_revision=first, prev_kv=True)
    last = (await a.delete(b"w/1")).header.revision
    events = aiter(watch)
    put, delete = await anext(events), await anext(events)
    assert (put.kind, put.kv.value) == (aetcd.EventKind.PUT, b"old")
    assert (delete.kind, delete.prev_kv.value) == (aetcd.EventKind.DELETE, b"old")
    await watch.cancel()
    await b.compact(last)
    with raises(aetcd.RevisionCompactedError):
        await anext(aiter(await b.watch(b"w/1", start_revision=first)))


async def leases(a, b, c):
    lease = await a.lease(60)
    await b.put(b"l", b"", lease=lease)
    assert (await lease.refresh()).TTL == 60 and await lease.keys() == [b"l"]
    with raises(aetcd.DuplicateLeaseError):
        await c.lease(60, lease_id=lease.id)
    await lease.revoke()
    assert await c.get(b"l") is None and await lease.remaining_ttl() == -1
    put = await a.put(b"l", b"", lease=await a.lease(3))
    expiry = await c.watch_once(b"l", start_revision=put.header.revision + 1)
    assert expiry.kind == aetcd.EventKind.DELETE


async def locks(*clients):
    async def count(client):
        lock = client.lock(b"lock")
        assert await lock.acquire(timeout=None)
        await client.put(b"count", (await client.get(b"count")).value + b"|")
        assert await lock.release()
    await clients[0].put(b"count", b"")
    await asyncio.gather(*map(count, clients * 3))
    assert (await clients[0].get(b"count")).value == b"|" * 9


async def maintenance(a, b, _):
    status = await a.status()
    assert status.version.startswith("3.7.") and status.db_size > 0
    members = [member async for member in a.members()]
    assert sorted(member.name for member in members) == ["n1", "n2", "n3"]
    await a.create_alarm(members[0].id)
    assert [alarm.member_id async for alarm in b.list_alarms()] == [members[0].id]
    with raises(aetcd.ClientError):
        await b.put(b"k", b"")
    await b.disarm_alarm(members[0].id)
    await b.put(b"k", b"")
    await a.defragment()
    await a.hash()
    await a.snapshot(file := io.BytesIO())
    assert hashlib.sha256(file.getvalue()[:-32]).digest() == file.getvalue()[-32:]


async def main():
    async with contextlib.AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(aetcd.Client(*endpoint.split(":")))
                   for endpoint in sys.argv[1:]]
        for step in keys, transactions, watches, leases, locks, maintenance:
            await step(*clients)


asyncio.run(main())
