"""Several client addresses, unix sockets, and the port for probes and metrics."""

import contextlib
import http.client
import json
import socket
from pathlib import Path

from synod_cluster import LOCAL, OK, PATIENCE, USAGE, Cluster, free_ports, synod


def http_status(endpoint, path, method="GET"):
    with contextlib.closing(http.client.HTTPConnection(endpoint, timeout=PATIENCE)) as connection:
        connection.request(method, path, "{}" if method == "POST" else None)
        return connection.getresponse().status


def certificates(c):
    certs = f"{c.dir}/certs"
    assert synod("cert", "--config", c.config_path, "--dir", certs).returncode == OK
    return certs, ["--cacert", f"{certs}/ca.crt", "--cert", f"{certs}/user-root.crt", "--key", f"{certs}/user-root.key"]


def test_each_address_of_a_list_serves_with_its_own_scheme():
    with Cluster(nodes=1) as c:
        certs, root = certificates(c)
        plain = [f"http://{c[1].host}:{free_ports(1)[0]}", f"unix://{c.dir}/plain"]
        secure = [f"https://{c[1].endpoint}", f"unixs://{c.dir}/secure"]
        c.sections["node"] = {"listen_client": json.dumps([*plain, *secure, c[1].endpoint])}
        c.write_config()
        c[1].start("--tls-dir", certs)
        c[1].says("leads")
        assert f"unix://{c.dir}/plain has no TLS" in c[1].log()
        for url in plain:
            assert c.cli("put", url, "v", endpoints=[url]).returncode == OK
        for url in secure:
            assert c.cli("put", url, "v", *root, endpoints=[url]).returncode == OK
            refused = c.cli("put", url, "v", *root[:2], "--timeout=2s", endpoints=[url])
            assert b"requires a client certificate" in refused.stderr
        assert c.cli("status", endpoints=plain[1:]).returncode == OK


def test_only_an_abandoned_socket_is_replaced():
    with Cluster(nodes=1) as c:
        path = Path(c.dir, "socket")
        flags = ["--listen-client", f"unix://{path}"]
        path.write_text("precious")
        c[1].start(*flags)
        assert c[1].wait() == LOCAL and "is not a socket" in c[1].log() and path.read_text() == "precious"
        path.unlink()
        with socket.socket(socket.AF_UNIX) as other:
            other.bind(str(path))
            other.listen()
            c[1].start(*flags)
            assert c[1].wait() != OK and "is in use" in c[1].log() and path.is_socket()
        c[1].start(*flags)
        c[1].says("leads")
        assert c.cli("put", "k", "v", endpoints=flags[1:]).returncode == OK
        assert c[1].stop() == OK and not path.exists()


def test_the_metrics_port_serves_only_probes_and_has_places_of_its_own():
    with Cluster(nodes=1, sections={"limits": {"connections_max": 1}}) as c, contextlib.ExitStack() as held:
        port = free_ports(1)[0]
        metrics = f"{c[1].host}:{port}"
        c[1].start("--listen-metrics", metrics)
        c.wait_ready()
        watch = held.enter_context(contextlib.closing(http.client.HTTPConnection(c[1].endpoint, timeout=PATIENCE)))
        watch.request("POST", "/v3/watch", '{"create_request": {"key": "aw=="}}')
        events = watch.getresponse()
        assert b"created" in events.readline()
        idle = [held.enter_context(socket.create_connection((c[1].host, port), PATIENCE)) for _ in range(40)]
        for path in "/health", "/livez", "/readyz", "/readyz/non_learner", "/metrics":
            assert http_status(metrics, path) == 200
        assert idle[0].recv(1) == b""
        for path in "/", "/version", "/v3/kv/range", "/%763/kv/range":
            assert http_status(metrics, path) == 404 and http_status(metrics, path, "POST") == 404
        assert b"serves only probes and metrics" in c.cli("get", "k", endpoints=[metrics]).stderr
        assert c[1].metric("synod_connections_idle_total") == 0  # the probes have taken no place of a client


def test_addresses_that_contradict_the_certificate_are_refused():
    with Cluster(nodes=1) as c:
        certs, _ = certificates(c)
        for flags, code, text in [
            (["--listen-client", f"https://{c[1].endpoint}"], LOCAL, "needs a certificate"),
            (["--listen-metrics", f"unixs://{c.dir}/s"], LOCAL, "needs a certificate"),
            (["--listen-client", f"http://{c[1].endpoint}", "--tls-dir", certs], LOCAL, "would protect nothing"),
            (["--listen-client", f"tcp://{c[1].endpoint}"], USAGE, "the scheme must be"),
        ]:
            c[1].start(*flags)
            assert c[1].wait() == code and text in c[1].log().splitlines()[-1]


def test_a_node_with_a_plain_address_cannot_join_a_cluster_that_demands_certificates():
    with Cluster(nodes=2) as c:
        certs, root = certificates(c)
        first, second = c[1], c[2]
        first.spawn(
            [
                c.program,
                "serve",
                "--init",
                "--init-delay=0",
                "--name=n1",
                "--data-dir",
                first.data_dir,
                f"--peer={first.host}:{first.peer_port}",
                f"--client={first.endpoint}",
                "--tls-dir",
                certs,
            ]
        )
        first.says("leads")
        added = synod(
            "member",
            "add",
            "--name=n2",
            f"--peer={second.host}:{second.peer_port}",
            f"--client={second.endpoint}",
            "--endpoints",
            first.endpoint,
            *root,
        )
        assert added.returncode == OK, added.stderr
        words = added.stdout.decode().split()
        join = [c.program, "serve", "--join", words[words.index("--join") + 1], "--data-dir", second.data_dir]
        second.spawn([*join, "--tls-dir", certs, "--name=n2", f"--listen-client={second.endpoint},unix://{c.dir}/s"])
        assert second.wait() == LOCAL and "would serve its keys in plain text" in second.log()
