"""/metrics has what etcd's dashboard and alerts ask for, and the figures follow what happens."""

import re
import subprocess
import time
import urllib.request
from pathlib import Path

from raw_grpc import Caller, put_request
from synod_cluster import OK, ROOT, STEADY, SYNOD, Cluster, wait_for

CALL = "grpc_method grpc_service grpc_type"
# All that contrib/mixin of etcd 3.7 uses, with the type and the labels that etcd gives it.
MIXIN = {
    "etcd_disk_backend_commit_duration_seconds": ("histogram", ""),
    "etcd_disk_wal_fsync_duration_seconds": ("histogram", ""),
    "etcd_mvcc_db_total_size_in_bytes": ("gauge", ""),
    "etcd_mvcc_db_total_size_in_use_in_bytes": ("gauge", ""),
    "etcd_network_client_grpc_received_bytes_total": ("counter", ""),
    "etcd_network_client_grpc_sent_bytes_total": ("counter", ""),
    "etcd_network_peer_received_bytes_total": ("counter", "From"),
    "etcd_network_peer_round_trip_time_seconds": ("histogram", "To"),
    "etcd_network_peer_sent_bytes_total": ("counter", "To"),
    "etcd_network_peer_sent_failures_total": ("counter", "To"),
    "etcd_server_has_leader": ("gauge", ""),
    "etcd_server_leader_changes_seen_total": ("counter", ""),
    "etcd_server_proposals_failed_total": ("counter", ""),
    "etcd_server_quota_backend_bytes": ("gauge", ""),
    "grpc_server_handled_total": ("counter", "grpc_code " + CALL),
    "grpc_server_handling_seconds": ("histogram", CALL),
    "grpc_server_started_total": ("counter", CALL),
    "process_resident_memory_bytes": ("gauge", ""),
}
LABEL = r'(\w+)="([^"]*)"'


class Scrape:
    """One answer of a node. Each series must come once, behind its help and its type."""

    def __init__(self, node):
        self.types, self.series = {}, {}
        for family in node.http("/metrics")[1].split("# HELP ")[1:]:
            help_line, type_line, *lines = family.splitlines()
            _, _, name, kind = type_line.split()
            assert help_line.startswith(name + " ") and name not in self.types, help_line
            self.types[name] = kind
            suffix = "(?:_bucket|_sum|_count)" if kind == "histogram" else ""
            for line in lines:
                match = re.fullmatch(rf"({name}{suffix})(?:{{(.+)}})? ([\d.]+)", line)
                assert match, line
                key = match[1], frozenset(re.findall(LABEL, match[2] or ""))
                assert key not in self.series, line
                self.series[key] = float(match[3])

    def __call__(self, name, **labels):
        """The sum of the series that have these labels; None if there is none."""
        wanted = {(k, str(v)) for k, v in labels.items()}
        values = [v for (n, has), v in self.series.items() if n == name and wanted <= has]
        return sum(values) if values else None


def test_names_types_and_labels_are_etcds():
    with Cluster(nodes=3, engine="paxos", sections=STEADY) as c:
        c.start()
        m = Scrape(c[1])
        for name, (kind, labels) in MIXIN.items():
            assert m.types[name] == kind, name
            name += "_count" if kind == "histogram" else ""
            found = {" ".join(sorted(dict(has))) for n, has in m.series if n == name}
            assert found == {labels}, (name, found)
        assert m("etcd_server_id", server_id=1) == 1
        assert m("etcd_server_has_leader") == 1 and m("etcd_server_is_leader") == 0
        assert m("etcd_server_proposals_failed_total") == 0
        assert m("grpc_server_handled_total", grpc_method="Put", grpc_code="Unavailable") == 0
        assert m("grpc_server_started_total", grpc_method="Lock", grpc_type="unary") == 0
        assert m("grpc_server_started_total", grpc_method="RangeStream",
                 grpc_type="server_stream") == 0
        assert 0 < m("process_open_fds") < m("process_max_fds")
        assert m("process_cpu_seconds_total") > 0 and m("process_resident_memory_bytes") > 2**20
        assert abs(m("process_start_time_seconds") - time.time()) < 600


def test_figures_follow_calls():
    put = {"grpc_service": "etcdserverpb.KV", "grpc_method": "Put", "grpc_type": "unary"}
    watch = {"grpc_service": "etcdserverpb.Watch", "grpc_type": "bidi_stream"}
    with Cluster(nodes=1, sections={"limits": {"quota_bytes": 0}}) as c:
        c.start()
        before = Scrape(c[1])
        assert before("etcd_server_quota_backend_bytes") is None
        with Caller(c[1].client_port) as caller:
            for i in range(5):
                caller.call(put_request(b"k%d" % i, b"v"))
            caller.call(put_request(b"", b"no key"))
        m = Scrape(c[1])
        for name, more in (("etcd_server_proposals_applied_total", 5),
                           ("etcd_server_proposals_committed_total", 5),
                           ("etcd_server_proposals_pending", 0), ("etcd_mvcc_put_total", 5),
                           ("etcd_debugging_mvcc_keys_total", 5),
                           ("etcd_network_client_grpc_received_bytes_total", 5 * 7 + 10)):
            assert m(name) == before(name) + more, name
        for name in ("etcd_network_client_grpc_sent_bytes_total",
                     "etcd_disk_wal_fsync_duration_seconds_count",
                     "etcd_disk_wal_fsync_duration_seconds_sum"):
            assert m(name) > before(name), name
        assert m("grpc_server_started_total", **put) == 6
        assert m("grpc_server_handled_total", grpc_code="OK", **put) == 5
        assert m("grpc_server_handled_total", grpc_code="InvalidArgument", **put) == 1
        assert m("grpc_server_handling_seconds_bucket", le="+Inf", **put) == 6
        assert m("grpc_server_handling_seconds_sum", **put) > 0
        wait_for(lambda: Scrape(c[1])("etcd_disk_backend_commit_duration_seconds_sum"), "a flush")

        urllib.request.urlopen(f"http://{c[1].endpoint}/v3/kv/put", b'{"key": "YQ=="}').close()
        assert Scrape(c[1])("grpc_server_handled_total", grpc_code="OK", **put) == 6

        with subprocess.Popen([SYNOD, "watch", "--endpoints", c[1].endpoint, "k"]) as watcher:
            try:
                wait_for(lambda: Scrape(c[1])("grpc_server_started_total", **watch), "the stream")
            finally:
                watcher.kill()
        wait_for(lambda: Scrape(c[1])("grpc_server_handled_total", grpc_code="Canceled", **watch),
                 "its end, which is no failure")
        assert Scrape(c[1])("grpc_server_handling_seconds_count", **watch) is None

        assert c.cli("lock", "name", "true").returncode == OK
        m = Scrape(c[1])
        assert m("etcd_debugging_lease_granted_total") == 1
        assert m("etcd_debugging_lease_revoked_total") == 1
        assert m("etcd_debugging_server_lease_expired_total") == 0


def test_a_full_quota_shows_as_etcds_alert_expects():
    with Cluster(nodes=1, sections={"limits": {"quota_bytes": "1MiB"}}) as c:
        c.start()
        assert Scrape(c[1])("synod_alarms") == 0
        c.put("k", "v" * 2**20)  # its files are compressed, and smaller
        m = wait_for(lambda: (m := Scrape(c[1]))("synod_alarms", type="NOSPACE") and m, "the alarm")
        assert m("etcd_mvcc_db_total_size_in_bytes") > m("etcd_server_quota_backend_bytes") == 2**20


def test_no_alert_fires_for_a_real_etcd_in_the_same_prometheus():
    rules = re.findall(r"expr: (.*)", Path(ROOT, "cluster-configs/synod-alerts.yaml").read_text())
    assert rules and [rule for rule in rules if not re.search(r'\bsynod_|\{job=~"\.\*synod\.\*"\}', rule)] == []


def test_figures_follow_peers():
    trips = "etcd_network_peer_round_trip_time_seconds"
    failures = "etcd_network_peer_sent_failures_total"
    with Cluster(nodes=3, engine="paxos", sections={"timing": {"gossip_ms": 50}}) as c:
        c.start()
        before = Scrape(c[1])
        c.put("k", "v" * 100000, node=1)
        sent = Scrape(c[1])("etcd_network_peer_sent_bytes_total", To=2)
        assert sent > 100000
        wait_for(lambda: Scrape(c[2])("etcd_network_peer_received_bytes_total", From=1) > 100000,
                 "the value to arrive")
        wait_for(lambda: Scrape(c[1])("synod_peer_applied_index", peer=2), "the peer to say so")
        wait_for(lambda: Scrape(c[1])(trips + "_bucket", To=2, le=0.8192), "a round trip without a pause")

        m = Scrape(c[1])
        long_trips = m(trips + "_count", To=2) - m(trips + "_bucket", To=2, le=0.8192)

        def a_pause_shows():
            """Round trips are samples, so a single pause may fall between two of them."""
            c[2].pause()
            wait_for(lambda: Scrape(c[1])("synod_peer_silent_seconds", peer=2), "a second of silence")
            count = Scrape(c[1])(trips + "_count", To=2)
            c[2].resume()
            m = wait_for(lambda: (m := Scrape(c[1]))(trips + "_count", To=2) > count + 1 and m, "echoes")
            return m(trips + "_count", To=2) - long_trips > m(trips + "_bucket", To=2, le=0.8192)
        wait_for(a_pause_shows, "a long round trip")

        c.kill(3)
        wait_for(lambda: Scrape(c[1])(failures, To=3) > before(failures, To=3), "lost messages")
        m = Scrape(c[1])
        assert m(failures, To=2) == before(failures, To=2)
        assert [m("etcd_network_active_peers", Local=1, Remote=i) for i in (2, 3)] == [1, 0]
        assert m("etcd_network_disconnected_peers_total", Remote=3) >= 1

        c.kill(2)

        def counts_as_failed(*words):
            assert c.cli(*words, node=1, flags=["--timeout", "200ms"]).returncode != OK
            wait_for(lambda: Scrape(c[1])("synod_calls") == 0, "the call to end")
            return Scrape(c[1])("etcd_server_proposals_failed_total")

        assert not counts_as_failed("get", "k")
        wait_for(lambda: counts_as_failed("put", "k", "v"), "a put that arrives before its timeout")
        assert Scrape(c[1])("etcd_server_proposals_pending") == 0
