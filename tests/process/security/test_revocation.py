"""A reload closes the connections whose certificate is revoked or no longer trusted, and only those."""

from pathlib import Path

import pytest

from certificates import CA, LEAF, issue_all, revoke
from synod_cluster import Cluster, wait_for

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


def test_a_revoked_peer_is_disconnected_until_it_has_a_new_certificate():
    files = {"peer_cert": "'{name}.crt'", "peer_key": "'{name}.key'", "peer_ca": "ca.crt", "peer_crl": "crl.pem"}
    with Cluster(nodes=3, sections={"tls": files}) as c:
        folder = prepare(c)
        c.start()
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
