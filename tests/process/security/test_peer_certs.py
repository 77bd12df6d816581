"""Peers that must show a certificate of an authority (docs/guide/tls.md)."""

import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from synod_cluster import LOCAL, OK, Cluster, synod


def issue(c, authority, *words):
    assert synod("cert", "--dir", f"{c.dir}/{authority}", *words).returncode == OK


def install(c, name, stem):
    """Gives a node the certificate and the key whose paths begin with `stem`."""
    for end in "key", "crt":
        shutil.copy(f"{c.dir}/{stem}.{end}", f"{c.dir}/{name}.{end}")


def demand_certificates(c, **more):
    issue(c, "good", "--config", c.config_path)
    for n in c.nodes.values():
        install(c, n.name, f"good/node-{n.name}")
    c.sections["tls"] = {"peer_cert": "'{name}.crt'", "peer_key": "'{name}.key'", "peer_ca": "good/ca.crt"} | more
    c.write_config()


@pytest.mark.long
def test_a_peer_counts_only_with_a_good_certificate_and_takes_a_new_one_while_it_runs():
    with Cluster(nodes=2) as c:
        demand_certificates(c, peer_names="[n1, n2, root]", peer_hosts="[unused, localhost]")
        issue(c, "other", "--node", "n2", "--hosts", c[2].host)
        issue(c, "good", "--node", "n9", "--hosts", c[2].host)
        install(c, "n2", "other/node-n2")
        c.start(ready=False)
        c[1].says("(/CN=n2) is not valid for a server under tls.peer_ca")
        c[2].says("it refuses this node's certificate")
        for stem, reason in ("user-root", "unsuitable certificate purpose"), ("node-n9", "is not in tls.peer_names"):
            install(c, "n2", f"good/{stem}")
            c[1].says(reason)
        assert "cluster is bootstrapped" not in c[1].log() + c[2].log()
        config = Path(c.config_path)
        config.write_text(config.read_text().replace("'{name}.", "'good/node-{name}."))
        c[2].signal(signal.SIGHUP)
        c.wait_ready()
        assert c[2].metric("synod_tls_peer_certificate_expiry_seconds") > 0
        ca_expiry = c[2].metric("synod_tls_peer_ca_expiry_seconds")
        assert ca_expiry > c[2].metric("synod_tls_peer_certificate_expiry_seconds")
        assert c[2].metric("synod_tls_peer_files_refused") == 0


def test_a_joiner_without_a_certificate_does_not_spend_its_invitation():
    with Cluster(nodes=2) as c:
        demand_certificates(c)
        first, second = c[1], c[2]
        text = Path(c.config_path).read_text()
        Path(c.config_path).write_text("".join(line for line in text.splitlines(True) if "id: 2" not in line))
        c.start(1)
        addresses = [f"--peer={second.host}:{second.peer_port}", f"--client={second.endpoint}"]
        added = synod("member", "add", "--name=n2", *addresses, "--endpoints", first.endpoint)
        words = added.stdout.decode().split()
        join = [c.program, "serve", "--join", words[words.index("--join") + 1], "--name=n2", "--data-dir=n2"]
        second.spawn(join)
        first.says("it presents no certificate")
        second.says("it requires a peer certificate")
        second.kill()
        assert "has joined" not in first.log()
        second.spawn([*join, "--config", c.config_path])
        c.wait_ready()


@pytest.mark.parametrize(
    ("settings", "text"),
    [
        ({"peer_ca": "ca.crt"}, "tls.peer_ca needs tls.peer_cert"),
        ({"peer_cert": "a", "peer_key": "b", "peer_names": "n"}, "tls.peer_names needs tls.peer_ca"),
        ({"peer_cert": "a", "peer_key": "b"}, "cannot read a"),
    ],
)
def test_settings_that_would_protect_nothing_are_refused(settings, text):
    with Cluster(nodes=1, sections={"tls": settings}) as c:
        for flag in "--check", "--init":
            refused = subprocess.run(
                [c.program, "serve", "--config", c.config_path, flag], capture_output=True, cwd=c.dir, check=False
            )
            assert refused.returncode == LOCAL and text in refused.stderr.decode()
