"""HTTP/1.1 on the client port, beside gRPC: health, version and metrics as probes ask for them."""

import http.client
import json
import socket
import urllib.request

from synod_cluster import PATIENCE, STEADY, Cluster, wait_for

TRUE = {"health": "true", "reason": ""}


def get(node, path, method="GET"):
    """(status, body) of a request on a connection of its own."""
    c = http.client.HTTPConnection("127.0.0.1", node.client_port, timeout=PATIENCE)
    try:
        c.request(method, path)
        answer = c.getresponse()
        return answer.status, answer.read().decode()
    finally:
        c.close()


def test_probes_get_etcds_answers():
    with Cluster(nodes=3, sections=STEADY) as c:
        c.start()
        for n in c.nodes.values():
            status, body = get(n, "/health")
            assert status == 200 and json.loads(body) == TRUE
            assert get(n, "/livez") == (200, "ok\n") and get(n, "/readyz") == (200, "ok\n")
            assert json.loads(get(n, "/version")[1]) == {
                "etcdserver": "3.7.0", "etcdcluster": "3.7.0", "storage": "3.7.0"}
        assert c.status()[1]["version"] == "3.7.0"
        assert get(c[1], "/health", "HEAD") == (200, "")
        assert get(c[1], "/health", "POST")[0] == 405
        assert get(c[1], "/nothing")[0] == 404


def test_alarms_and_single_checks():
    def alarm(kind):
        body = json.dumps({"action": "ACTIVATE", "memberID": 1, "alarm": kind}).encode()
        urllib.request.urlopen(f"http://{n.endpoint}/v3/maintenance/alarm", body, PATIENCE).close()
    with Cluster(nodes=1) as c:
        c.start()
        n = c[1]
        assert get(n, "/livez?verbose") == (200, "[+]serializable_read ok\nok\n")
        assert get(n, "/readyz?exclude=serializable_read&verbose=&exclude=non_learner") == (
            200, "[+]data_corruption ok\n[+]linearizable_read ok\nok\n")
        assert get(n, "/livez/non_learner")[0] == 404
        alarm("NOSPACE")
        for query in ("", "serializable=true", "exclude=NOSPACES", "excluded=NOSPACE"):
            assert get(n, f"/health?{query}") == (503, '{"health":"false","reason":"ALARM NOSPACE"}')
        assert get(n, "/health?exclude=NOSPACE")[0] == get(n, "/readyz")[0] == 200
        alarm("CORRUPT")
        assert json.loads(get(n, "/health?exclude=NOSPACE")[1])["reason"] == "ALARM CORRUPT"
        assert get(n, "/readyz/data_corruption") == (503, "[-]data_corruption failed: alarm activated: CORRUPT\n")
        assert get(n, "/readyz")[0] == 503
        assert get(n, "/readyz?exclude=data_corruption") == get(n, "/livez") == (200, "ok\n")


def test_a_node_without_a_quorum_is_ill_and_alive():
    for engine in ("raft", "multipaxos", "paxos"):
        with Cluster(nodes=3, engine=engine) as c:
            c.start()
            leader = c.wait_leader() if engine != "paxos" else 3
            n, other = [c[i] for i in c.ids if i != leader]  # it is left with a leader that is gone
            c.kill(leader, other.id)
            wait_for(lambda: get(n, "/health")[0] == 503, "the node to miss the others")
            assert json.loads(get(n, "/health")[1]) == {"health": "false", "reason": "RAFT NO LEADER"}
            assert get(n, "/readyz")[0] == 503
            assert get(n, "/readyz?exclude=linearizable_read")[0] == 200
            assert n.metric("etcd_server_has_leader") == 0
            # A node that is restarted for want of the others does not bring them back.
            assert get(n, "/livez")[0] == 200
            assert get(n, "/health?exclude=NOSPACE&serializable=true")[0] == 200
            c.start(other.id)
            wait_for(lambda: get(n, "/health")[0] == 200, "the node to be well again")


def test_requests_come_in_any_pieces_beside_grpc():
    """One byte at a time, and many at once; neither disturbs gRPC on the same port."""
    request = b"GET /health HTTP/1.1\r\nHost: x\r\n\r\n"
    last = request.replace(b"x\r\n", b"x\r\nConnection: close\r\n")
    with Cluster(nodes=1) as c:
        c.start()
        with socket.create_connection(("127.0.0.1", c[1].client_port), timeout=PATIENCE) as s:
            s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for i in range(len(request)):
                s.sendall(request[i:i + 1])
                if i == len(request) // 2:
                    c.put("a", "1")
            assert s.recv(65536).endswith(json.dumps(TRUE, separators=(",", ":")).encode())
            s.sendall((request + request.replace(b"health", b"metrics")) * 500 + last)
            answer = b""
            while more := s.recv(65536):
                answer += more
        assert answer.count(b"HTTP/1.1 200 OK\r\n") == 1001
        assert answer.count(b"# HELP synod_info") == 500
        with socket.create_connection(("127.0.0.1", c[1].client_port), timeout=PATIENCE) as s:
            s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            hello = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
            for i in range(len(hello)):
                s.sendall(hello[i:i + 1])
            assert s.recv(65536)[3] == 4  # the SETTINGS of an HTTP/2 server
        assert c.get("a") == "1"
