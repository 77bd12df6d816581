# run-tests: also in tsan-test
"""A node that was away beyond the others' logs catches up by a snapshot (docs/internals/state-transfer.md).

    SNAPSHOT_MB=1000 SNAPSHOT_KILLS=20 pytest tests/process/members/test_snapshot.py -k random_moments
    SNAPSHOT_MB=1000 pytest tests/process/members/test_snapshot.py -k cost
"""

import contextlib
import os
import random
import select
import shutil
import signal
import socket
import statistics
import threading
import time

from left_behind import AWAY, LONG, MB, SIZE, bench, cluster, leave_behind, metric
from load import Load, check
from small_disk import Disk
from synod_cluster import LOCAL, OK, Cluster, Skip, free_ports, synod, wait_for

KILLS = int(os.environ.get("SNAPSHOT_KILLS", 2))
RECEIVED = "synod_snapshot_received_bytes"
SENDER = "synod_snapshot_sender"


def wait_received(c, size):
    """Gives the sender; 0: the snapshot is installed already."""
    wait_for(lambda: metric(c[AWAY], RECEIVED) >= size, f"{size} bytes of a snapshot", LONG, 0.02)
    return metric(c[AWAY], SENDER)


def databases(node):
    return sorted(name for name in os.listdir(node.data_dir) if name.startswith("state"))


def return_by_one_snapshot(c):
    leave_behind(c, MB)
    load = Load(c, nodes=[1, 2])
    c.start(AWAY)
    load.stop()
    check(c)
    assert metric(c[AWAY], "synod_snapshots_installed_total") == 1


def catches_up(engine, next_engine):
    with cluster(engine) as c:
        c.start()
        for database in ("state2", "state"):
            if database == "state":
                c.kill(AWAY)
                result = synod("cluster", "engine", next_engine, "--endpoints", c[1].endpoint)
                assert result.returncode == OK, result
            return_by_one_snapshot(c)
            assert databases(c[AWAY]) == [database]
        assert c[AWAY].log().count("installed the snapshot of node") == 2
        assert "sending a snapshot to node 3" in c[1].log() + c[2].log()
        c.kill(1)
        c.restart(AWAY)
        c.put("it", "votes", node=AWAY)
        assert c.status()[AWAY]["synod_engine"] == next_engine
        check(c)


def test_raft_catches_up_also_across_a_change():
    catches_up("raft", "paxos")


def test_paxos_catches_up_also_across_a_change():
    catches_up("paxos", "multipaxos")


def test_multipaxos_catches_up_also_across_a_change():
    catches_up("multipaxos", "raft")


def test_one_snapshot_is_enough_when_the_logs_keep_fewer_entries_than_a_transfer_lasts():
    with cluster("raft", rate=MB // 2) as c:
        c.sections["limits"].update(log_keep_bytes=64 * MB, log_keep_entries=10)
        c.write_config()
        c.start()
        return_by_one_snapshot(c)


def test_start_deletes_the_other_state_only_if_its_own_fits():
    with cluster("raft") as c:
        c.start()
        wait_for(lambda: metric(c[AWAY], "synod_state_durable_index"), "a state on disk")
        leave_behind(c, MB)
        state, state2, old = (os.path.join(c[AWAY].data_dir, n) for n in ("state", "state2", "old"))
        shutil.copytree(state, old)
        c.start(AWAY)
        c.kill(AWAY)
        os.rename(state2, state)
        os.rename(old, state2)
        c.sections["node"] = {"heal": "ask"}
        c.write_config()
        c[AWAY].start()
        assert c[AWAY].wait() == LOCAL
        for move in ((state2, old), (state, state2), (old, state)):
            os.rename(*move)
        c.start(AWAY)
        assert databases(c[AWAY]) == ["state2"]
        check(c)


def relay(listener, port, cuts):
    """Passes connections on to the port, and cuts each after one MB."""
    def serve(near):
        with contextlib.suppress(OSError), near, socket.create_connection(("127.0.0.1", port)) as far:
            passed = 0
            while passed < MB:
                source = select.select([near, far], [], [])[0][0]
                data = source.recv(65536)
                if not data:
                    return
                (far if source is near else near).sendall(data)
                passed += len(data)
            cuts.append(passed)
    with contextlib.suppress(OSError):
        while True:
            threading.Thread(target=serve, args=listener.accept()[:1], daemon=True).start()


def test_transfer_goes_on_after_a_cut():
    """No connection lives long enough for all of it."""
    with cluster("raft") as c:
        c.start()
        leave_behind(c, SIZE)
        with socket.create_server(("127.0.0.1", c[AWAY].peer_port)) as listener:
            port, cuts = free_ports(1)[0], []
            c.sections["node"] = {"listen_peer": f"127.0.0.1:{port}"}
            c.write_config()
            threading.Thread(target=relay, args=(listener, port, cuts), daemon=True).start()
            c.start(AWAY)
            check(c)
            assert len(cuts) >= 2


def test_transfer_shows_and_either_end_stops_in_the_middle():
    with cluster("multipaxos", rate=100000) as c:
        c.start()
        leave_behind(c, SIZE)
        c[AWAY].start()
        sender = wait_received(c, 1)
        assert f"MB of a snapshot from node {sender}" in c.cli("status").stdout.decode()
        for path in ("/health", "/readyz"):
            code, text = c[AWAY].http(path)
            assert code == 503 and "catching up by a snapshot" in text
        assert c[AWAY].http("/health?serializable=true")[0] == 200
        assert metric(c[sender], 'etcd_network_snapshot_send_inflights_total{To="3"}') == 1
        c.put("the client", "moves on", endpoints=c.endpoints[::-1])
        assert c[AWAY].stop() == OK and c[sender].stop() == OK
        assert databases(c[AWAY]) == ["state"]


def test_another_peer_sends_when_the_sender_dies():
    with cluster("multipaxos", rate=65536) as c:  # the first sender would need most of a minute
        c.start()
        leave_behind(c, SIZE)
        c[AWAY].start()
        sender = wait_received(c, 1)
        c.kill(sender)
        c.sections["limits"]["snapshot_bytes_per_second"] = 100 * MB
        c.write_config()
        c[AWAY].signal(signal.SIGHUP)
        c.wait_ready(AWAY)
        assert f"abandoned the snapshot from node {sender}" in c[AWAY].log()
        check(c)


def test_receiver_with_a_full_disk_waits_and_goes_on_when_there_is_space():
    with cluster("raft") as c, Disk(c, AWAY, "1m") as disk:
        c.start()
        leave_behind(c, SIZE)
        c[AWAY].start()
        c[AWAY].says("is waiting for a snapshot, for which the disk")
        assert databases(c[AWAY]) == ["state"]
        assert disk.remount("size=24m")
        c.wait_ready(AWAY)
        check(c)
        c.kill()


def test_kills_at_random_moments_end_with_equal_states():
    """Receiver and sender in turn. One kill in four comes around the switch."""
    with cluster("raft", rate=4 * SIZE) as c:
        c.start()
        for kill in range(KILLS):
            leave_behind(c, SIZE if kill == 0 else MB)
            load = Load(c, rate=100, nodes=[1, 2]) if kill % 2 == 0 else None
            c[AWAY].start()
            sender = wait_received(c, 1) or 1
            victim = AWAY if load else sender
            if random.random() < 0.25:
                wait_for(lambda: not metric(c[sender], 'etcd_network_snapshot_send_inflights_total{To="3"}'),
                         "the last chunk", LONG, 0.005)
                time.sleep(random.uniform(0, 0.1))
            else:
                wait_received(c, random.randrange(SIZE))
            received = metric(c[AWAY], RECEIVED)
            c.restart(victim, ready=False)
            c.wait_ready(timeout=LONG)
            if load:
                load.stop()
            print(f"# killed node {victim} at {received // MB} MB: all have state {c.wait_equal()}",
                  flush=True)
            assert len(databases(c[AWAY])) == 1


def heap(node):
    """Without the tables, which LevelDB maps from the page cache."""
    with open(f"/proc/{node.pid}/status", encoding="ascii") as f:
        return next(int(line.split()[1]) * 1024 for line in f if line.startswith("RssAnon"))


def cost_in_memory(c):
    """Without load, so that all growth is the transfer's."""
    c.restart(1, 2, ready=False)
    c.wait_ready(1, 2, timeout=LONG)
    c[AWAY].start()
    before = {i: heap(c[i]) for i in c.ids}
    sender = wait_received(c, 1)
    began, grown = time.monotonic(), []
    wait_for(lambda: grown.append([heap(c[i]) - before[i] for i in (sender, AWAY)]) or
             not metric(c[AWAY], SENDER), "the snapshot", LONG)
    there, here = map(max, zip(*grown))
    print(f"# {metric(c[AWAY], RECEIVED) // MB} MB in {time.monotonic() - began:.0f} s; the sender "
          f"grew by {there // MB} MB, the receiver by {here // MB} MB with the index of the keys")
    assert max(there, here) <= 64 * MB


def cost_in_latency(c):
    """In turns, so that the noise of the machine hits both alike."""
    def p99():
        return bench(c, "--rate", 2000, "--duration", "4s", "--warmup", "500ms")["p99_us"]
    without, during, rates = [], [], []
    for _ in range(9):
        without.append(p99())
        c[AWAY].start()
        wait_received(c, 1)
        began, received = time.monotonic(), metric(c[AWAY], RECEIVED)
        during.append(p99())
        rates.append((metric(c[AWAY], RECEIVED) - received) / MB / (time.monotonic() - began))
        assert metric(c[AWAY], SENDER) != 0, "the transfer ended too soon: raise SNAPSHOT_MB"
        assert c[AWAY].stop() == OK
    ratio = statistics.median(during) / statistics.median(without)
    print(f"# p99 in us without a transfer {without}, with one {during}; "
          f"medians: {ratio:.2f} x, at {statistics.median(rates):.0f} MB/s", flush=True)
    return ratio


def test_cost_of_a_transfer_with_the_default_settings():
    if "SNAPSHOT_MB" not in os.environ:
        raise Skip("a measurement: set SNAPSHOT_MB")
    with Cluster() as c:
        c.start()
        leave_behind(c, SIZE)
        ratio = cost_in_latency(c)
        cost_in_memory(c)
        c.wait_equal(LONG)
        assert ratio <= 2
