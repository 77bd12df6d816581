"""Gives etcd and Synod the same security settings, and expects the same clients and peers to get in."""

import http.client
import json
import os
import re
import ssl
from pathlib import Path

import pytest

from certificates import CA, CERTIFICATES, LEAF, client_context, gets_in, issue_all, openssl, revoke
from real_etcd import etcd_program
from synod_cluster import OK, PATIENCE, SYNOD, Cluster, free_ports, synod, wait_for

pytestmark = pytest.mark.needs("openssl")

CLIENTS = [
    ("node", "a", "ca", LEAF, None),
    ("root", "root", "ca", "subjectAltName=DNS:app.b.test", None),
    ("wildcard", "A", "ca", "subjectAltName=DNS:*.b.test", None),
    ("lookalike", "app.b.test", "ca", "subjectAltName=DNS:a*.b.test,DNS:127.0.0.1", None),
    ("dialler", "a", "ca", "extendedKeyUsage=clientAuth", None),
    ("revoked", "a", "ca", LEAF, None),
    ("by-revoked", "b", "middle", LEAF, None),
]
SIGNED = {name for name, *_ in CLIENTS}
AUTHORITIES = [("ca", "ca", None, CA, None), ("middle", "middle", "ca", CA, None)]
OTHERS = [
    ("stranger", "a", "stranger", LEAF, None),
    ("server", "a", "ca", LEAF + "extendedKeyUsage=serverAuth", None),
    ("other-name", "b", "ca", LEAF, None),
]
OWN = {"cert-file": "pki/node.crt", "key-file": "pki/node.key"}
TLS = OWN | {"trusted-ca-file": "pki/trusted.crt"}
SUITE = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
PUT = {"key": "aw=="}


@pytest.fixture(scope="module")
def pki(tmp_path_factory):
    folder = tmp_path_factory.mktemp("pki")
    issue_all(folder, AUTHORITIES + CLIENTS + OTHERS)
    revoke(folder, "ca", "revoked", "middle")
    openssl(folder, "crl -in crl.pem -outform DER -out crl")
    return folder


@pytest.fixture(scope="module", params=["synod", "etcd"])
def program(request):
    return [os.path.abspath(SYNOD), "etcd"] if request.param == "synod" else [etcd_program("etcd")]


@pytest.fixture
def c(pki):
    with Cluster(nodes=2) as cluster:
        Path(cluster.dir, "pki").symlink_to(pki)
        yield cluster


def start(program, n, settings, scheme="https"):
    """Settings with a section go into a file, and others on the command line."""
    url, peer = f"{scheme}://{n.endpoint}", f"http://{n.host}:{n.peer_port}"
    flags = {"name": n.name, "listen-client-urls": url, "advertise-client-urls": url, "listen-peer-urls": peer}
    flags |= {"initial-advertise-peer-urls": peer, "initial-cluster": f"{n.name}={peer}"} | settings
    if any(isinstance(value, dict) for value in flags.values()):
        Path(n.cluster.dir, "etcd.yaml").write_text(json.dumps(flags))
        flags = {"config-file": "etcd.yaml"}
    n.spawn([*program, *(f"--{name}={value}" for name, value in flags.items())], {"SYNOD_INIT_DELAY": "0"})
    return url


def ask(address, path, body=None, token="", context=None, timeout=PATIENCE):
    """Gives the status and the answer, or 0 without one."""
    if context:
        connection = http.client.HTTPSConnection(address, timeout=timeout, context=context)
    else:
        connection = http.client.HTTPConnection(address, timeout=timeout)
    try:
        method, text = ("GET", None) if body is None else ("POST", json.dumps(body))
        connection.request(method, path, text, {"Authorization": token} if token else {})
        answer = connection.getresponse()
        return answer.status, answer.read()
    except OSError:
        return 0, b""
    finally:
        connection.close()


def wait_healthy(n, context=None):
    wait_for(lambda: ask(n.endpoint, "/health", context=context)[0] == 200, "a healthy node")


def as_user(pki, name, url):
    return ["--endpoints", url, "--cacert", pki / "ca.crt", "--cert", pki / f"{name}.crt", "--key", pki / f"{name}.key"]


ADMITTED = {
    "no-ca": (OWN, SIGNED | {"stranger", None}),
    "auto-tls": ({"auto-tls": True}, SIGNED | {"stranger", None}),
    "ca": (TLS, SIGNED),
    "redundant-key": ({"client-transport-security": TLS | {"ca-file": "pki/stranger.crt"}}, SIGNED),
    "crl": (TLS | {"client-crl-file": "pki/crl"}, SIGNED - {"revoked", "by-revoked"}),
    "crl-in-file": (
        {"client-transport-security": TLS, "ClientTLSInfo": {"CRLFile": "pki/crl"}},
        SIGNED - {"revoked", "by-revoked"},
    ),
    "names": (
        {"Client-Transport-Security": TLS | {"Allowed-CN": ["a", "root"]}},
        {"node", "root", "dialler", "revoked"},
    ),
    "hosts": (TLS | {"client-cert-allowed-hostname": ".test,app.b.test"}, {"root", "wildcard"}),
    "address": (
        {"client-transport-security": TLS | {"allowed-hostname": ["127.0.0.1"]}},
        {"node", "revoked", "by-revoked"},
    ),
}


@pytest.mark.parametrize(("settings", "admitted"), ADMITTED.values(), ids=ADMITTED)
def test_clients(program, pki, c, settings, admitted):
    url = start(program, c[1], settings)
    wait_for(lambda: gets_in(pki, url, min(admitted & SIGNED)), "the node")
    assert {name for name in SIGNED | {"stranger", None} if gets_in(pki, url, name)} == admitted


def test_chains(program, c):
    folder = Path(c.dir)
    issue_all(folder)
    url = start(program, c[1], {flag: Path(path).name for flag, path in TLS.items()})
    wait_for(lambda: gets_in(folder, url, "node"), "the node")
    wanted = {name: good for name, *_, good in CERTIFICATES if good is not None}
    assert {name: gets_in(folder, url, name) for name in wanted} == wanted


def test_the_chains_that_the_guide_lists_as_differences(program, c):
    directory = "permitted;dirName:inside\n[inside]\nCN=a"
    only_in = [  # The last column says who admits the client.
        ("critical", "c", "ca", CA + "nameConstraints=critical," + directory, None),
        ("inside", "a", "critical", LEAF, "synod"),
        ("optional", "o", "ca", CA + "nameConstraints=" + directory, None),
        ("outside", "b", "optional", LEAF, "etcd"),
        ("domains", "d", "ca", CA + "nameConstraints=excluded;URI:a.test", None),
        ("numeric", "a", "domains", "subjectAltName=URI:spiffe://127.0.0.1/w", "synod"),
        *((name, "a", "ca", LEAF, "synod") for name in ("sha224", "negative")),
    ]
    folder = Path(c.dir)
    issue_all(folder, [AUTHORITIES[0], CLIENTS[0], *only_in])
    url = start(program, c[1], {flag: Path(path).name for flag, path in TLS.items()})
    wait_for(lambda: gets_in(folder, url, "node"), "the node")
    wanted = {name: who == Path(program[0]).name for name, *_, who in only_in if who}
    assert {name: gets_in(folder, url, name) for name in wanted} == wanted


@pytest.mark.parametrize(
    ("settings", "admitted"),
    [
        ({"TLS-min-version": "TLS1.3"}, ["1.3"]),
        ({"tls-max-version": "TLS1.2"}, ["AES128", "AES256"]),
        ({"cipher-suites": [SUITE]}, ["1.3", "AES128"]),
    ],
    ids=["min", "max", "suites"],
)
def test_versions_and_suites(program, pki, c, settings, admitted):
    offers = {name: client_context(pki, None) for name in ("1.3", "AES128", "AES256")}
    offers["1.3"].minimum_version = ssl.TLSVersion.TLSv1_3
    for cipher in "AES128", "AES256":
        offers[cipher].maximum_version = ssl.TLSVersion.TLSv1_2
        offers[cipher].set_ciphers(f"ECDHE+{cipher}")
    start(program, c[1], {"client-transport-security": OWN} | settings)
    wait_for(lambda: ask(c[1].endpoint, "/version", context=offers[admitted[0]])[0], "the node")
    assert [name for name, offer in offers.items() if ask(c[1].endpoint, "/version", context=offer)[0]] == admitted


@pytest.mark.parametrize("gateway", [False, True])
def test_an_http_url_takes_writes_only_with_the_gateway(program, pki, c, gateway):
    plain = f"127.0.0.1:{free_ports(1)[0]}"
    more = {"client-cert-file": "pki/dialler.crt", "client-key-file": "pki/dialler.key", "enable-grpc-gateway": gateway}
    url = start(program, c[1], TLS | more | {"listen-client-http-urls": f"http://{plain}"})
    wait_for(lambda: all(ask(plain, path)[0] == 200 for path in ("/health", "/version", "/metrics")), "the probes")
    assert synod("put", "k", "v", *as_user(pki, "root", url)).returncode == OK
    assert ask(plain, "/v3/kv/put", PUT)[0] == (200 if gateway else 404)
    if not gateway:
        synod("put", "k", "stranger", "--endpoints", plain, "--timeout", "2s")
        assert synod("get", "k", "--raw", *as_user(pki, "root", url)).stdout == b"v"


def test_a_client_url_has_no_gateway_if_that_is_off(program, c):
    start(program, c[1], {"enable-grpc-gateway": False}, "http")
    wait_healthy(c[1])
    assert [ask(c[1].endpoint, f"/{version}/kv/put", PUT)[0] for version in ("v3", "v3beta")] == [404, 404]


def enable_users(n, context=None):
    wait_healthy(n, context)
    for path, body in [
        ("user/add", {"name": "root", "password": "pw"}),
        ("user/grant", {"user": "root", "role": "root"}),
        ("enable", {}),
    ]:
        assert ask(n.endpoint, f"/v3/auth/{path}", body, context=context)[0] == 200


@pytest.mark.parametrize("names_user", [False, True])
def test_a_certificate_logs_in_only_with_client_cert_auth(program, pki, c, names_user):
    url = start(program, c[1], TLS | {"client-cert-auth": names_user})
    enable_users(c[1], client_context(pki, "node"))
    assert (synod("put", "k", "v", *as_user(pki, "root", url)).returncode == OK) == names_user
    assert synod("put", "k", "v", *as_user(pki, "node", url)).returncode != OK


@pytest.mark.parametrize(
    ("settings", "pause_s"),
    [({"auth-token-ttl": 1}, 3), ({"auth-token": "jwt,priv-key=pki/node.key,sign-method=ES256,ttl=2s"}, 0.05)],
    ids=["simple-when-idle", "jwt-while-used"],
)
def test_a_token_expires(program, c, settings, pause_s):
    def working_token():
        answer = ask(c[1].endpoint, "/v3/auth/authenticate", {"name": "root", "password": "pw"})[1]
        token = json.loads(answer)["token"]
        return ask(c[1].endpoint, "/v3/kv/put", PUT, token)[0] == 200 and token

    start(program, c[1], settings, "http")
    enable_users(c[1])
    token = wait_for(working_token, "a login")
    wait_for(lambda: ask(c[1].endpoint, "/v3/kv/put", PUT, token)[0] == 401, "the token's end", step=pause_s)


def test_passwords_are_stored_with_the_bcrypt_cost(program, c):
    def costs():
        files = [path for path in Path(c.dir, "n1.etcd").rglob("*") if path.is_file()]
        return {cost for path in files for cost in re.findall(rb"\$2[ab]\$(\d\d)\$", path.read_bytes())}

    start(program, c[1], {"bcrypt-cost": 5}, "http")
    enable_users(c[1])
    c[1].process.terminate()
    c[1].process.wait(PATIENCE)
    assert costs() == {b"05"}


@pytest.mark.parametrize(
    ("demand", "own", "outgoing", "admitted"),
    [
        ({"peer-cert-allowed-cn": "a", "peer-crl-file": "pki/crl"}, "server", "dialler", True),
        ({}, "stranger", None, False),
        ({}, "node", "stranger", False),
        ({}, "node", "server", False),
        ({"peer-crl-file": "pki/crl"}, "revoked", None, False),
        ({"peer-crl-file": "pki/crl"}, "node", "revoked", False),
        ({"peer-cert-allowed-cn": "a"}, "other-name", None, False),
        ({"peer-cert-allowed-cn": "a"}, "node", "other-name", False),
        ({"peer-cert-allowed-hostname": "a.test"}, "node", "dialler", False),
    ],
)
def test_peers(program, c, demand, own, outgoing, admitted):
    def refused():
        return re.search(r"its certificate \(|rejected connection.*(certificate|revoked)", c[1].log()) is not None

    shown = {"peer-cert-file": f"pki/{own}.crt", "peer-key-file": f"pki/{own}.key"}
    if outgoing:
        shown |= {"peer-client-cert-file": f"pki/{outgoing}.crt", "peer-client-key-file": f"pki/{outgoing}.key"}
    urls = {n.name: f"https://{n.host}:{n.peer_port}" for n in c.nodes.values()}
    common = {f"peer-{flag}": path for flag, path in TLS.items()}
    common["initial-cluster"] = ",".join(f"{name}={url}" for name, url in urls.items())
    for n, more in (c[1], demand), (c[2], shown):
        addresses = dict.fromkeys(["listen-peer-urls", "initial-advertise-peer-urls"], urls[n.name])
        start(program, n, common | addresses | more, "http")
    wait_for(lambda: refused() or ask(c[1].endpoint, "/health", timeout=1)[0] == 200, "a verdict")
    assert refused() != admitted
