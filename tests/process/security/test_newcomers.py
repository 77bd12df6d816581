"""Without tls.peer_ca, tls.ca judges initial members and joiners without a token (docs/guide/tls.md)."""

import http.client
import json
import shutil
from pathlib import Path

import pytest

from certificates import CA, client_context, issue_all, revoke
from synod_cluster import LOCAL, OK, PATIENCE, Cluster, synod, wait_for

pytestmark = pytest.mark.needs("openssl")

SERVER = "extendedKeyUsage=serverAuth\n"
PEER, CLIENT, ELSEWHERE = (f"subjectAltName=IP:127.0.0.{n}\n" for n in (1, 2, 3))
CERTIFICATES = [
    ("ca", "ca", None, CA, None),
    ("other-ca", "other", "other-ca", CA, None),
    ("root", "root", "ca", "", None),
    ("good", "node", "ca", SERVER + PEER, None),
    ("second", "node", "ca", SERVER + PEER, None),
    ("expired", "node", "ca", SERVER + PEER, None),
    ("named", "node", "ca", SERVER + "subjectAltName=DNS:localhost\n", None),
    ("client-host", "node", "ca", SERVER + CLIENT, None),
    ("elsewhere", "node", "ca", SERVER + ELSEWHERE, None),
    ("foreign", "node", "other-ca", SERVER + PEER, None),
    ("user", "app", "ca", "", None),
    ("user-with-host", "app", "ca", CLIENT, None),
]
BOOTSTRAPPED = "cluster is bootstrapped"


@pytest.fixture(scope="module", name="certs")
def all_certificates(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certs")
    issue_all(folder, CERTIFICATES)
    revoke(folder, "ca", "second")
    return folder


class Nodes(Cluster):
    """Peers are at 127.0.0.1, and n2's clients at 127.0.0.2. The file lists the first `listed` nodes."""

    def __init__(self, certs, listed=2, **tls):
        super().__init__(
            nodes=2, sections={"tls": {"cert": "'{name}.pem'", "key": "'{name}.pem'", "ca": certs / "ca.crt"} | tls}
        )
        self.certs, self.client = certs, f"127.0.0.2:{self[2].client_port}"
        lines = Path(self.config_path).read_text().replace(self[2].endpoint, self.client).splitlines(True)
        Path(self.config_path).write_text("".join(line for line in lines if listed == 2 or "id: 2" not in line))

    def give(self, number, name):
        text = "".join((self.certs / f"{name}.{end}").read_text() for end in ("key", "crt"))
        Path(self.dir, f"n{number}.pem").write_text(text)

    def begin(self, *names):
        for number, name in enumerate(names, 1):
            self.give(number, name)
            self[number].start()

    def invite(self, host="127.0.0.1"):
        """Does what 'etcdctl member add' does."""
        self[1].says("(n1) leads")
        connection = http.client.HTTPSConnection(
            self[1].endpoint, timeout=PATIENCE, context=client_context(self.certs, "root")
        )
        body = {"peerURLs": [f"https://{host}:{self[2].peer_port}"], "isLearner": True}
        connection.request("POST", "/v3/cluster/member/add", json.dumps(body))
        assert connection.getresponse().status == 200
        connection.close()

    def join(self, name, *more, host="127.0.0.1"):
        self[2].kill()
        self.give(2, name)
        self[2].spawn(
            [
                self.program,
                "serve",
                f"--join=127.0.0.1:{self[1].peer_port}",
                "--name=n2",
                "--data-dir=n2",
                f"--peer={host}:{self[2].peer_port}",
                f"--client={self.client}",
                *more,
            ]
        )

    def check(self):
        done = synod("serve", "--check", "--config", self.config_path, "--node", 1)
        assert done.returncode == OK, done
        return done.stderr.decode()


@pytest.mark.parametrize("tls", [{}, {"peer_cert": "'{name}.pem'", "peer_key": "'{name}.pem'"}])
def test_an_initial_member_needs_a_certificate_for_one_of_its_hosts(certs, tls):
    with Nodes(certs, **tls) as c:
        c.begin("good", "foreign")
        c[1].says("(/CN=node) is not valid for a server under tls.ca")
        c[2].says("it refuses t")
        for name, reason in ("user", "(/CN=app) is not valid for"), ("elsewhere", "(/CN=node) is not valid for"):
            c[2].kill()
            c.give(2, name)
            c[2].start()
            c[1].says(reason + " 127.0.0.1,127.0.0.2")
        assert BOOTSTRAPPED not in c[1].log() + c[2].log()
        c.give(2, "client-host")
        c[1].says(BOOTSTRAPPED)


@pytest.mark.parametrize("tls", [{}, {"peer_cert": "'{name}.pem'", "peer_key": "'{name}.pem'", "peer_ca": "ca.crt"}])
@pytest.mark.parametrize(
    ("invited", "own", "wrong", "right"),
    [("localhost", "127.0.0.1", "good", "named"), ("127.0.0.1", "localhost", "named", "good")],
)
def test_a_joiner_that_spells_its_host_otherwise_needs_a_certificate_for_the_invited_one(
    certs, tls, invited, own, wrong, right
):
    with Nodes(certs, listed=1, **tls) as c:
        shutil.copy(certs / "ca.crt", c.dir)
        c.begin("good")
        c.invite(invited)
        c.join(wrong, "--config", c.config_path, host=own)
        c[1].says(f"is not valid for {invited}")
        assert "joined cluster" not in c[2].log()
        c.join(right, "--config", c.config_path, host=own)
        c[2].says("joined cluster")


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("foreign", "is not valid for a server under tls.ca"),
        ("second", "certificate revoked"),
        ("elsewhere", "is not valid for 127.0.0.1"),
        ("user", "is not valid for 127.0.0.1"),
        ("user-with-host", "is not valid for 127.0.0.1"),
    ],
)
def test_a_joiner_with_a_wrong_certificate_leaves_the_invitation_open(certs, name, reason):
    with Nodes(certs, listed=1, crl=certs / "crl.pem") as c:
        c.begin("good")
        c.invite()
        c.join(name, "--config", c.config_path)
        c[1].says(reason)
        assert "joined cluster" not in c[2].log()
        c.join("client-host" if name == "user-with-host" else "good", "--config", c.config_path)
        c[2].says("joined cluster")


def test_a_joiner_without_tls_is_told_what_to_type(certs):
    with Nodes(certs, listed=1) as c:
        c.begin("good")
        c.invite()
        c.join("good")
        assert c[2].wait() == LOCAL and "repeat this command with --tls-dir" in c[2].log()


@pytest.mark.parametrize("own", ["expired", "second"])
def test_an_expired_or_revoked_certificate_of_the_member_lets_no_stranger_in(certs, own):
    with Nodes(certs, listed=1, crl=certs / "crl.pem") as c:
        c.begin(own)
        c.invite()
        c.join("foreign", "--config", c.config_path)
        c[1].says("is not valid for a server under tls.ca")


def test_members_that_know_each_other_need_no_certificate_and_an_empty_one_still_stops(certs):
    with Nodes(certs) as c:
        c.begin("good", "good")
        for n in c.nodes.values():
            n.says(BOOTSTRAPPED)
        c.kill()
        Path(c[2].log_path).unlink()
        c.begin("expired", "expired")
        c[2].says("connected to node 1")
        c[2].kill()
        shutil.rmtree(c[2].data_dir)
        c[2].start()
        assert c[2].wait() == LOCAL and "has no data, but its cluster does" in c[2].log()


def test_with_another_ca_for_servers_the_cluster_bootstraps_and_check_advises_peer_ca(certs):
    with Nodes(certs, cert=certs / "foreign.crt", key=certs / "foreign.key") as c:
        assert "set tls.peer_cert, tls.peer_key and tls.peer_ca" in c.check()
        c.start(ready=False)
        wait_for(lambda: all(BOOTSTRAPPED in n.log() for n in c.nodes.values()), "the bootstrap")
    with Nodes(certs, cert=certs / "good.crt", key=certs / "good.key") as c:
        assert "tls.peer_ca" not in c.check()
