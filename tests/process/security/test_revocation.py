"""A reload closes the connections whose certificate is revoked or no longer trusted, and only those."""

import http.client
import select
import signal
import ssl
from pathlib import Path

import pytest

from certificates import CA, LEAF, client_context, gets_in, issue_all, openssl, revoke
from synod_cluster import LOCAL, OK, PATIENCE, Cluster, synod, wait_for

pytestmark = pytest.mark.needs("openssl")

CERTIFICATES = [
    ("ca", "ca", None, CA, None),
    ("old", "old", None, CA, None),
    ("middle", "middle", "ca", CA, None),
    ("below", "below", "middle", LEAF, None),
    ("of-old", "of-old", "old", LEAF, None),
] + [(name, name, "ca", LEAF, None) for name in ("n1", "n2", "n3", "lost", "kept")]


def prepare(c):
    folder = Path(c.dir)
    issue_all(folder, CERTIFICATES)
    revoke(folder, "ca")
    return folder


def reload(c, files):
    c.sections["tls"] = files
    c.write_config()
    for node in c.nodes.values():
        node.signal(signal.SIGHUP)


def ask(connection):
    connection.request("GET", "/version")
    response = connection.getresponse()
    return response.read() and response.status


def is_closed(connection):
    return bool(select.select([connection.sock], [], [], 0)[0])


def test_clients_lose_their_connections_with_their_certificates():
    files = {"cert": "n1.crt", "key": "n1.key", "ca": "trusted.crt", "crl": "crl.pem", "client_certs": "optional"}
    with Cluster(nodes=1, sections={"tls": files}) as c:
        folder = prepare(c)
        c[1].start()
        wait_for(lambda: gets_in(folder, c[1].endpoint, "kept"), "the node")
        clients = {}
        # The node checks only some connections in each turn, so the revoked ones come after many.
        for name, count in ("kept", 100), (None, 1), ("lost", 100), ("below", 1), ("of-old", 1):
            context = client_context(folder, name)
            clients[name] = [
                http.client.HTTPSConnection(c[1].endpoint, timeout=PATIENCE, context=context) for _ in range(count)
            ]
            assert all(ask(connection) == 200 for connection in clients[name])

        def only_these_are_closed(*names):
            for name in names:
                closed = clients.pop(name)
                wait_for(lambda closed=closed: all(map(is_closed, closed)), f"the connections of {name} to close")
            assert all(ask(connection) == 200 for rest in clients.values() for connection in rest)

        openssl(folder, "x509 -in old.crt -key old.key -days 0 -out old.crt")
        (folder / "trusted.crt").write_text((folder / "ca.crt").read_text() + (folder / "old.crt").read_text())
        wait_for(lambda: not gets_in(folder, c[1].endpoint, "of-old"), "the expiry, which closes no connection")
        revoke(folder, "ca", "lost", "middle")
        only_these_are_closed("lost", "below")
        (folder / "trusted.crt").write_text((folder / "ca.crt").read_text())
        only_these_are_closed("of-old")
        c[1].says("its certificate is now revoked or no longer trusted")


def test_a_handshake_that_spans_the_reload_gets_no_answer():
    files = {"cert": "n1.crt", "key": "n1.key", "ca": "ca.crt", "crl": "crl.pem"}
    with Cluster(nodes=1, sections={"tls": files, "timing": {"handshake_timeout_ms": "60s"}}) as c:
        folder = prepare(c)
        c[1].start()
        wait_for(lambda: gets_in(folder, c[1].endpoint, "lost"), "the node")
        early = http.client.HTTPConnection(c[1].endpoint, timeout=PATIENCE)
        early.connect()
        assert gets_in(folder, c[1].endpoint, "lost")  # So the node has accepted the earlier one.
        revoke(folder, "ca", "lost")
        c[1].says("the TLS files have changed: new")
        early.sock = client_context(folder, "lost").wrap_socket(early.sock)
        with pytest.raises(OSError):
            ask(early)


@pytest.mark.parametrize("from_flag", [False, True])
def test_a_first_list_reloads_but_stays_until_a_restart(from_flag):
    files = {} if from_flag else {"cert": "n1.crt", "key": "n1.key", "ca": "ca.crt"}
    with Cluster(nodes=1, sections={"tls": files}) as c:
        folder = prepare(c)
        for end in "key", "crt":
            (folder / f"node-n1.{end}").symlink_to(f"n1.{end}")
        c[1].start(*(["--tls-dir", c.dir] if from_flag else []))
        wait_for(lambda: gets_in(folder, c[1].endpoint, "lost"), "the node")
        early = http.client.HTTPSConnection(c[1].endpoint, timeout=PATIENCE, context=client_context(folder, "lost"))
        assert ask(early) == 200
        (folder / "crl.pem").write_text("")
        reload(c, files | {"crl": "crl.pem"})
        c[1].says("not a complete revocation list")
        revoke(folder, "ca", "lost")
        wait_for(lambda: is_closed(early), "the revocation")
        reload(c, files | {"peer_cert": "a", "peer_key": "a", "peer_ca": "a", "peer_crl": "a"})
        c[1].says('tls.crl from crl.pem to "" needs a restart')
        c[1].says('tls.peer_crl from "" to a needs a restart')
        assert gets_in(folder, c[1].endpoint, "kept") and not gets_in(folder, c[1].endpoint, "lost")


@pytest.mark.parametrize(
    ("mistake", "metric", "finding"),
    [
        ({"crls": "crl.pem"}, "synod_config_reload_failed", "the last reload failed"),
        ({"crl": "typo.pem"}, "synod_tls_files_refused", "refuses its TLS files"),
        ({"crl": "crl.pem", "key": "n2.key"}, "synod_tls_files_refused", "refuses its TLS files"),
        ({"peer_crl": "ca.crt"}, "synod_tls_peer_files_refused", "refuses its TLS files"),
    ],
)
def test_a_reload_that_shuts_nobody_out_fails_and_shows_until_one_succeeds(mistake, metric, finding):
    def reload_with(more):
        c.sections["tls"] = files | more
        c.write_config()
        return synod("serve", "--reload", str(c[1].process.pid)).returncode

    def trouble():
        login = f"--cacert={folder}/ca.crt", f"--cert={folder}/kept.crt", f"--key={folder}/kept.key"
        why = synod("why", "--endpoints", c[1].endpoint, *login).stdout.decode()
        context = client_context(folder, "kept")
        connection = http.client.HTTPSConnection(c[1].endpoint, timeout=PATIENCE, context=context)
        connection.request("GET", "/metrics")
        is_problem = any(line.startswith("problem: n1") and finding in line for line in why.splitlines())
        return is_problem, f"\n{metric} 1\n" in connection.getresponse().read().decode()

    files = {"cert": "n1.crt", "key": "n1.key", "ca": "ca.crt", "peer_cert": "n1.crt", "peer_key": "n1.key"}
    files["peer_ca"] = "ca.crt"
    with Cluster(nodes=1, sections={"tls": files}) as c:
        folder = prepare(c)
        revoke(folder, "ca", "lost")
        c[1].start()
        wait_for(lambda: gets_in(folder, c[1].endpoint, "lost"), "the node")
        assert reload_with(mistake) == LOCAL
        assert gets_in(folder, c[1].endpoint, "lost") and trouble() == (True, True)
        assert reload_with({"crl": "crl.pem", "peer_crl": "crl.pem"}) == OK
        assert not gets_in(folder, c[1].endpoint, "lost") and trouble() == (False, False)


def test_a_node_without_a_configuration_file_answers_for_its_tls_files():
    with Cluster(nodes=1) as c:
        folder = prepare(c)
        for end in "key", "crt":
            (folder / f"node-n1.{end}").symlink_to(f"n1.{end}")
        addresses = f"--peer={c[1].host}:{c[1].peer_port}", f"--client={c[1].endpoint}"
        c[1].spawn([c.program, "serve", "--name=n1", "--tls-dir", c.dir, *addresses])
        wait_for(lambda: gets_in(folder, c[1].endpoint, "kept"), "the node")
        key = (folder / "n1.key").read_text()
        for text, code in (key[:50], LOCAL), (key[:50], LOCAL), (key, OK):
            (folder / "next.key").write_text(text)
            (folder / "next.key").replace(folder / "n1.key")
            assert synod("serve", "--reload", str(c[1].process.pid)).returncode == code
        wait_for(lambda: c[1].log().count("keeps the old ones") >= 2, "the reason of each failed reload")


def der(first, *parts):
    contents = b"".join(parts)
    return (
        bytes([first, 0x84, *len(contents).to_bytes(4)] if len(contents) > 127 else [first, len(contents)]) + contents
    )


def list_of(serials, padding=0):
    """Gives a revocation list in DER, whose signature has `padding` bytes."""
    date, algorithm = der(0x17, b"260101000000Z"), der(0x30, bytes.fromhex("06082a8648ce3d040302"))
    entries = (der(0x30, der(2, n.to_bytes(n.bit_length() // 8 + 1, signed=True)), date) for n in serials)
    body = der(0x30, algorithm, der(0x30), date, der(0x30, *entries))
    return der(0x30, body, algorithm, der(3, bytes(1 + padding)))


def pem(data):
    return ssl.DER_cert_to_PEM_cert(data).replace("CERTIFICATE", "X509 CRL").encode()


def serial_of(folder, name):
    openssl(folder, f"x509 -in {name}.crt -noout -serial -out serial")
    return int((folder / "serial").read_text().removeprefix("serial="), 16)


def test_a_list_may_have_16_mib_and_a_broken_one_is_refused():
    with Cluster(nodes=1, sections={"tls": {"cert": "n1.crt", "key": "n1.key", "ca": "ca.crt", "crl": "crl"}}) as c:
        folder = prepare(c)
        lost, kept = serial_of(folder, "lost"), serial_of(folder, "kept")
        serials = [*range(kept - 20_000, kept), -kept, lost, *range(kept + 1, kept + 20_000)]
        short, other = list_of([lost]), list_of([1])
        full = list_of(serials, (16 << 20) - len(list_of(serials, 200)) + 200)
        for text in full, pem(list_of(serials)), other + short, pem(other) + b"# and\n" + pem(short):
            (folder / "crl").write_bytes(text)
            c[1].start()
            wait_for(lambda: gets_in(folder, c[1].endpoint, "kept"), "the node")
            assert not gets_in(folder, c[1].endpoint, "lost")
            c.stop()
        certificate = ssl.PEM_cert_to_DER_cert((folder / "ca.crt").read_text())
        hidden = short.replace(b"Z\x30", b"Z\x31", 1)  # The entries have a wrong tag.
        broken = short[:-1], other + short[:-1], pem(other) + pem(short)[:-30], pem(short[:-1]), certificate, hidden
        causes = dict.fromkeys(broken, "not a complete revocation list") | {full + b"\0": "the limit of 16 MiB"}
        for text, cause in causes.items():
            (folder / "crl").write_bytes(text)
            c[1].start()
            assert c[1].wait() == LOCAL and cause in c[1].log().splitlines()[-1]


def test_a_revoked_peer_is_disconnected_until_it_has_a_new_certificate():
    files = {"peer_cert": "'{name}.crt'", "peer_key": "'{name}.key'", "peer_ca": "ca.crt"}
    with Cluster(nodes=3, sections={"tls": files}) as c:
        folder = prepare(c)
        c.start()
        reload(c, files | {"peer_crl": "crl.pem"})
        revoke(folder, "ca", "n3")
        for i in 1, 2:
            c[i].says("disconnected node 3 (n3): its certificate is revoked")
        wait_for(lambda: c.cli("put", "k", "later", node=1).returncode == 0, "a put")
        c[1].says("certificate revoked")
        assert c.get("k", node=3, serializable=True) is None
        assert "disconnected node 2" not in c[1].log()
        for end in "key", "crt":
            (folder / f"n3.{end}").write_text((folder / f"kept.{end}").read_text())
        wait_for(lambda: c.get("k", node=3, serializable=True) == "later", "n3 to catch up")
