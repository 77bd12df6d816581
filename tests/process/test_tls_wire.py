"""What etcd accepts at a port with TLS: Go's certificate chains, and plain HTTP over HTTP/2."""

import base64
import http.client
import json
import socket
import ssl
import subprocess
from pathlib import Path

import pytest

from synod_cluster import OK, PATIENCE, SYNOD, Cluster, synod, wait_for

pytestmark = pytest.mark.needs("curl", "openssl")

CA = "basicConstraints=critical,CA:true\n"
LEAF = "subjectAltName=IP:127.0.0.1,DNS:a.test\n"

# Each is a name, its common name, its issuer, its extensions, and whether it gets in as a client.
# Those without an issuer are trusted. A client shows all of the chain up to them.
CERTIFICATES = [
    ("old", "ca", None, CA, None),
    ("new", "ca", None, CA, None),
    ("node", "root", "old", LEAF, True),
    ("second-authority", "a", "new", LEAF, True),
    ("named-like-issuer", "ca", "new", LEAF, True),
    ("any-purpose", "a", "old", "extendedKeyUsage=anyExtendedKeyUsage", True),
    ("no-signing", "a", "old", "keyUsage=keyEncipherment", True),
    ("rsa-1024", "a", "old", LEAF, True),
    ("narrow", "n", "new", CA[:-1] + ",pathlen:0\nnameConstraints=permitted;DNS:test", None),
    ("inside", "a.example", "narrow", "subjectAltName=DNS:a.test", True),
    ("outside", "a", "narrow", "subjectAltName=DNS:a.example", False),
    ("deep", "d", "narrow", CA, None),
    ("too-deep", "a", "deep", LEAF, False),
    ("by-a-leaf", "a", "node", LEAF, False),
    ("for-servers", "a", "old", "extendedKeyUsage=serverAuth", False),
    ("critical", "a", "old", "1.2.3.4=critical,ASN1:NULL", False),
    ("expired", "a", "new", LEAF, False),
    ("sha1", "a", "old", LEAF, False),
    ("forged", "ca", "forged", CA, None),
    ("foreign", "a", "forged", LEAF, False),
    ("self-signed", "ca", "self-signed", LEAF, False),
    ("early", "a", "new", LEAF, False),
    ("rsa-768", "a", "old", LEAF, False),
    ("netscape", "a", "old", "nsCertType=critical,server", False),
    ("proxy", "a", "old", "proxyCertInfo=critical,language:id-ppl-anyLanguage", False),
    ("pinned", "p", None, LEAF, True),
    ("by-the-pinned", "a", "pinned", LEAF, False),
]
# Each authority has a flaw, so that no client of it gets in. The first two are trusted.
for flawed, parent, flaw in [
    ("expired-root", None, CA),
    ("root-for-servers", None, CA + "extendedKeyUsage=serverAuth"),
    ("expired-ca", "new", CA),
    ("sha1-ca", "new", CA),
    ("rsa-768-ca", "new", CA),
    ("ca-for-servers", "new", CA + "extendedKeyUsage=serverAuth"),
    ("ca-may-not-sign", "new", CA + "keyUsage=digitalSignature"),
    ("ca-without-constraints", "new", "keyUsage=keyCertSign"),
    ("ca-critical", "new", CA + "1.2.3.4=critical,ASN1:NULL"),
    ("ca-excludes", "new", CA + "nameConstraints=excluded;DNS:a.test"),
    ("ca-other-network", "new", CA + "nameConstraints=permitted;IP:10.0.0.0/255.0.0.0"),
]:
    CERTIFICATES += [(flawed, flawed, parent, flaw, None), ("by-" + flawed, "a", flawed, LEAF, False)]
# These are shown by a server. Only the search finds their issuer, because they are named like it.
CERTIFICATES += [
    ("for-clients", "ca", "new", LEAF + "extendedKeyUsage=clientAuth", True),
    ("other-host", "ca", "new", "subjectAltName=IP:127.0.0.2,DNS:a.test", True),
    ("localhost", "ca", "new", "subjectAltName=DNS:localhost", True),
    ("common-name-only", "localhost", "new", "", True),
]
# Only "openssl ca" can make a certificate that is not valid yet.
EARLY = "[early]\ndatabase=index\nnew_certs_dir=.\nrand_serial=yes\npolicy=any\n[any]\nCN=supplied\n"


def issue_all(folder):
    def openssl(words):
        subprocess.run(["openssl", *words.split()], cwd=folder, check=True, capture_output=True)

    chains = {}
    for name, common, issuer, extensions, _ in CERTIFICATES:
        kind, *details = name.split("-")
        key = f"rsa:{details[0]}" if kind == "rsa" else "ec -pkeyopt ec_paramgen_curve:P-256"
        openssl(f"req -newkey {key} -nodes -keyout {name}.key -subj /CN={common} -out csr")
        (folder / "ext").write_text(extensions + "\nauthorityKeyIdentifier=none\n")
        own = issuer in (None, name)
        signer = f"-key {name}.key" if own else f"-CA {issuer}.crt -CAkey {issuer}.key"
        more = {"expired": "-days 0", "sha1": "-sha1"}.get(kind, "")
        command = f"x509 -req {signer} {more}"
        if kind == "early":
            (folder / "early.cnf").write_text(EARLY)
            (folder / "index").touch()
            command = f"ca -config early.cnf -name early -cert {issuer}.crt -keyfile {issuer}.key "
            command += "-batch -notext -md sha256 -startdate 20900101000000Z -enddate 20910101000000Z"
        openssl(f"{command} -in csr -extfile ext -out {name}.crt")
        text = (folder / f"{name}.crt").read_text()
        if issuer is None:
            with (folder / "trusted.crt").open("a") as trusted:
                trusted.write(text)
        else:
            chains[name] = text + chains.get(issuer, "")
            (folder / f"{name}.crt").write_text(chains[name])


def curl(folder, url, *words):
    own = ["--cert", "node.crt", "--key", "node.key"]
    command = ["curl", "-sk", "-w", " %{http_version} %{http_code}", *own, url, *words]
    done = subprocess.run(command, cwd=folder, capture_output=True, timeout=PATIENCE, check=False)
    return done.stdout.decode()


def gets_in(folder, url, name):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ciphers("DEFAULT:@SECLEVEL=0")  # so that the client shows weak certificates, too
    context.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")
    address = url.removeprefix("https://")
    connection = http.client.HTTPSConnection(address, timeout=PATIENCE, context=context)
    try:
        connection.request("GET", "/version")
        return connection.getresponse().status == 200
    except (ssl.SSLError, ConnectionError):
        return False
    finally:
        connection.close()


def check_chains(folder, url):
    wanted = {name: good for name, *_, good in CERTIFICATES if good is not None}
    assert {n: gets_in(folder, url, n) for n in wanted} == wanted
    hello = ["openssl", "s_client", "-connect", url.removeprefix("https://")]
    told = subprocess.run(hello, input=b"", capture_output=True, timeout=PATIENCE, check=False)
    assert b"Acceptable client certificate CA names" in told.stdout
    cbc = ["--tls-max", "1.2", "--ciphers", "ECDHE-ECDSA-AES128-SHA", "--http1.1"]
    assert curl(folder, url + "/version", *cbc).endswith(" 200")


@pytest.fixture(scope="module", name="port")
def secure_port():
    files = {"cert": "node.crt", "key": "node.key", "ca": "trusted.crt"}
    with Cluster(nodes=1, sections={"tls": files}) as c:
        folder, url = Path(c.dir), "https://" + c[1].endpoint
        issue_all(folder)
        c[1].start()
        wait_for(lambda: curl(folder, url + "/readyz").endswith(" 200"), "the node")
        yield folder, url


def test_chains_are_judged_as_in_etcd(port):
    check_chains(*port)


@pytest.mark.parametrize(
    ("name", "host", "accepted"),
    [
        ("named-like-issuer", "127.0.0.1", True),
        ("named-like-issuer", "localhost", False),
        ("localhost", "localhost", True),
        ("localhost", "127.0.0.1", False),
        ("other-host", "127.0.0.1", False),
        ("common-name-only", "localhost", False),
        ("for-clients", "127.0.0.1", False),
        ("foreign", "127.0.0.1", False),
    ],
)
def test_a_client_judges_the_host_and_the_purpose(port, name, host, accepted):
    folder, _ = port
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / f"{name}.crt", folder / f"{name}.key")
    context.set_alpn_protocols(["h2"])
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE)
        endpoint = f"https://{host}:{server.getsockname()[1]}"
        command = [SYNOD, "get", "a", "--endpoints", endpoint, "--cacert", folder / "trusted.crt"]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as client:
            try:
                context.wrap_socket(server.accept()[0], server_side=True).close()
                shaken = True
            except (ssl.SSLError, ConnectionError):
                shaken = False
            finally:
                client.kill()
    assert shaken == accepted


@pytest.mark.parametrize(("flag", "version"), [("--http1.1", "1.1"), ("--http2", "2")])
def test_paths_and_guards_are_the_same_in_both_versions(port, flag, version):
    folder, url = port
    value = base64.b64encode(b"v" * 1000000).decode()
    (folder / "large").write_text(json.dumps({"key": "YQ==", "value": value}))
    (folder / "huge").write_text(json.dumps({"key": "YQ==", "value": value[:-4] * 3}))
    for path, words, status, text in [
        ("/health", ["-i"], 200, " GMT\r\n"),
        ("/metrics", ["-I"], 200, "text/plain"),
        ("/", ["-i"], 200, "default-src 'none'"),
        ("/", ["-XOPTIONS"], 200, ""),
        ("/health", ["-iXPUT"], 405, "GET, HEAD"),
        ("/%72eadyz?%76erbose", [], 200, "[+]non_learner"),
        ("//a/../v3/./watch?b", ["-i", "--path-as-is"], 307, ": /v3/watch?b\r\n"),
        ("/health", ["-HA: " + "a" * 17000], 431, ""),
        ("/v3/kv/put", ["-d@large"], 200, "revision"),
        ("/v3/kv/range", ['-d{"key": "YQ=="}'], 200, value),
        ("/v3/kv/put", ["-d@huge"], 429, ""),
        ("/v3/kv/put", ["-d@large", "-HOrigin: https://a.example"], 403, ""),
        ("/v3/kv/put", ["-d{}", "-HOrigin: " + url], 403, "a web page from that origin may not"),
        ("/v3/live/look", ["-d{}", "-HOrigin: " + url], 200, ""),
        ("/v3/watch", ['-d{"create_request": {"key": "YQ=="}}', "-HGrpc-Timeout: 50m"], 0, "deadline"),
    ]:
        answer = curl(folder, url + path, flag, *words)
        assert text in answer, (path, answer[-300:])
        assert status == 0 or answer.endswith(f" {version} {status}"), (path, answer[-300:])


def test_a_page_cannot_call_grpc(port):
    folder, url = port
    words = ["-id", "", "-HContent-Type: application/grpc", "-HOrigin: " + url]
    assert "grpc-status: 7" in curl(folder, url + "/etcdserverpb.KV/Put", *words)


def test_a_certificate_names_no_user_in_json(port):
    folder, url = port
    flags = ["--endpoints", url, "--cacert", folder / "trusted.crt"]
    flags += ["--cert", folder / "node.crt", "--key", folder / "node.key"]
    for command in ["user add root --no-password", "role add root", "user grant-role root root"]:
        synod(*command.split(), *flags)
    assert synod("auth", "enable", *flags).returncode == OK
    answer = curl(folder, url + "/v3/kv/range", "--http2", '-d{"key": "YQ=="}')
    assert synod("auth", "disable", *flags).returncode == OK
    assert "user name is empty" in answer


def test_a_large_event_is_one_chunk(port):
    folder, url = port
    value = base64.b64encode(b"w" * 300000).decode()
    (folder / "event").write_text(json.dumps({"key": "Yg==", "value": value}))
    assert curl(folder, url + "/v3/kv/put", "-d@event").endswith(" 200")
    request = json.dumps({"create_request": {"key": "Yg==", "start_revision": 1}})
    command = ["curl", "-skN", "--http1.1", "--raw", "--cert", "node.crt", "--key", "node.key"]
    command += ["-m", str(PATIENCE), url + "/v3/watch", "-d", request]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.PIPE) as watch:
        chunks = [watch.stdout.read(int(watch.stdout.readline(), 16) + 2) for _ in range(2)]
        watch.kill()
    assert chunks[1].endswith(b"}\n\r\n")
    assert json.loads(chunks[1])["result"]["events"][0]["kv"]["value"] == value
