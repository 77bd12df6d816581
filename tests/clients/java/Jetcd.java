import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.*;
import io.etcd.jetcd.common.exception.CompactedException;
import io.etcd.jetcd.election.*;
import io.etcd.jetcd.op.*;
import io.etcd.jetcd.options.*;
import io.etcd.jetcd.support.Observers;
import io.etcd.jetcd.watch.WatchEvent;
import java.io.ByteArrayOutputStream;
import java.security.MessageDigest;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.IntStream;

/** Uses three nodes through jetcd. */
public class Jetcd {
    static final GetOption PREFIX = GetOption.builder().isPrefix(true).build();
    static Client client;
    static KV kv;

    public static void main(String[] words) {
        String[] urls = Arrays.stream(words).map(word -> "http://" + word).toArray(String[]::new);
        try {
            client = Client.builder().endpoints(urls).loadBalancerPolicy("round_robin").build();
            kv = client.getKVClient();
            keys();
            transactions();
            watches();
            leases();
            locks();
            elections();
            maintenance(urls);
        } catch (Throwable e) {
            e.printStackTrace();
            System.exit(1);
        }
        System.exit(0);
    }

    static ByteSequence b(String text) {
        return ByteSequence.from(text, UTF_8);
    }

    static void equal(Object wanted, Object found) {
        if (!wanted.equals(found)) {
            throw new AssertionError("wanted " + wanted + ", found " + found);
        }
    }

    static long put(String key, String value) {
        return kv.put(b(key), b(value)).join().getHeader().getRevision();
    }

    static long grant() {
        return client.getLeaseClient().grant(60).join().getID();
    }

    static void keys() {
        var old = GetOption.builder().withRevision(put("k", "one")).build();
        put("k", "two");
        equal(2L, kv.get(b("k")).join().getKvs().get(0).getVersion());
        equal(b("one"), kv.get(b("k"), old).join().getKvs().get(0).getValue());
        // More calls than a connection has streams, and more bytes than its windows.
        IntStream.range(0, 3300).mapToObj(i -> kv.put(b("many/" + i), b("x".repeat(500))))
            .toList().forEach(CompletableFuture::join);
        put("many/large", "x".repeat(1_000_000));
        equal(1_000_000, kv.get(b("many/"), PREFIX).join().getKvs().get(3300).getValue().size());
        var all = DeleteOption.builder().isPrefix(true).build();
        equal(3301L, kv.delete(b("many/"), all).join().getDeleted());
    }

    static void transactions() {
        var create = kv.txn().If(new Cmp(b("t"), Cmp.Op.EQUAL, CmpTarget.version(0)))
            .Then(Op.put(b("t"), b("1"), PutOption.DEFAULT))
            .Else(Op.get(b("t"), GetOption.DEFAULT));
        equal(true, create.commit().join().isSucceeded());
        equal(b("1"), create.commit().join().getGetResponses().get(0).getKvs().get(0).getValue());
    }

    static void watches() throws InterruptedException {
        var from = WatchOption.builder().isPrefix(true).withPrevKV(true)
            .withRevision(put("w/1", "old")).build();
        var events = new LinkedBlockingQueue<WatchEvent>();
        Watch watch = client.getWatchClient();
        try (var watcher = watch.watch(b("w/"), from, r -> events.addAll(r.getEvents()))) {
            equal(b("old"), events.take().getKeyValue().getValue());
            kv.delete(b("w/1")).join();
            WatchEvent event = events.take();
            equal(WatchEvent.EventType.DELETE, event.getEventType());
            equal(b("old"), event.getPrevKV().getValue());
        }
        kv.compact(put("k", "")).join();
        // A watch is no linearizable read. After these, each node knows of the compaction.
        IntStream.range(0, 3).forEach(i -> kv.get(b("k")).join());
        var errors = new LinkedBlockingQueue<Throwable>();
        try (var watcher = watch.watch(b("w/"), from, r -> {}, (Throwable e) -> errors.add(e))) {
            equal(CompactedException.class, errors.take().getClass());
        }
    }

    static void leases() throws InterruptedException {
        Lease leases = client.getLeaseClient();
        long id = grant();
        kv.put(b("l"), b(""), PutOption.builder().withLeaseId(id).build()).join();
        var renewals = new LinkedBlockingQueue<Long>();
        try (var renewing = leases.keepAlive(id, Observers.observer(r -> renewals.add(r.getTTL())))) {
            equal(60L, renewals.take());
        }
        equal(60L, leases.keepAliveOnce(id).join().getTTL());
        var withKeys = LeaseOption.builder().withAttachedKeys().build();
        equal(List.of(b("l")), leases.timeToLive(id, withKeys).join().getKeys());
        leases.revoke(id).join();
        equal(0L, kv.get(b("l")).join().getCount());
    }

    static void locks() {
        Lock locks = client.getLockClient();
        ByteSequence held = locks.lock(b("lock"), grant()).join().getKey();
        var waiter = locks.lock(b("lock"), grant());
        while (kv.get(b("lock/"), PREFIX).join().getCount() < 2) {}
        equal(false, waiter.isDone());
        locks.unlock(held).join();
        equal(waiter.join().getKey(), kv.get(b("lock/"), PREFIX).join().getKvs().get(0).getKey());
    }

    static void elections() throws InterruptedException {
        Election election = client.getElectionClient();
        LeaderKey first = election.campaign(b("e"), grant(), b("a")).join().getLeader();
        var second = election.campaign(b("e"), grant(), b("c"));
        var seen = new LinkedBlockingQueue<Object>();
        election.observe(b("e"), new Election.Listener() {
            public void onNext(LeaderResponse r) { seen.add(r.getKv().getValue()); }
            public void onError(Throwable e) { seen.add(e); }
            public void onCompleted() { seen.add("the end"); }
        });
        equal(b("a"), seen.take());
        election.proclaim(first, b("b")).join();
        equal(b("b"), seen.take());
        election.resign(first).join();
        equal(second.join().getLeader().getKey(), election.leader(b("e")).join().getKv().getKey());
        equal(b("c"), seen.take());
        equal(NoLeaderException.class,
              election.leader(b("none")).handle((r, e) -> e.getCause()).join().getClass());
    }

    static void maintenance(String[] urls) throws Exception {
        Maintenance maintenance = client.getMaintenanceClient();
        equal(3, client.getClusterClient().listMember().join().getMembers().size());
        equal(List.of(), maintenance.listAlarms().join().getAlarms());
        long revision = put("k", "");
        var hashes = new HashSet<Object>();
        for (String url : urls) {
            while (maintenance.statusMember(url).join().getHeader().getRevision() < revision) {}
            maintenance.defragmentMember(url).join();
            hashes.add(maintenance.hashKV(url, revision).join().getHash());
        }
        equal(1, hashes.size());
        var file = new ByteArrayOutputStream();
        int end = maintenance.snapshot(file).join().intValue() - 32;
        byte[] bytes = file.toByteArray();
        equal(true, Arrays.equals(MessageDigest.getInstance("SHA-256").digest(Arrays.copyOf(bytes, end)),
                                  Arrays.copyOfRange(bytes, end, bytes.length)));
    }
}
