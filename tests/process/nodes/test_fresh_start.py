"""A `cluster up --fresh` that cannot start its cluster deletes nothing (docs/guide/local-cluster.md)."""

import socket
from pathlib import Path

import pytest

from synod_cluster import LOCAL, OK, PORT_IN_USE, LocalCluster, free_ports, synod


@pytest.fixture(scope="module")
def old():
    with LocalCluster(nodes=1) as c:
        c.command("up", "-d", "--config", c.config_path)
        c.put("k", "precious")
        assert synod("snapshot", "save", f"{c.dir}/backup", "--dir", c.dir).returncode == OK
        c.command("down")
        yield c


def files_of(c):
    return {path: path.is_file() and path.read_bytes() for path in Path(c.dir).rglob("*")}


def fresh(c, folder, text, *flags, busy=None):
    """The new cluster has one node, unless the text lists others. Words in capitals are replaced."""
    if "members" not in text:
        text += "\ncluster: {members: [{id: 1, name: n1, peer: 'PEER', client: 'CLIENT'}]}"
    names = "CLIENT", "PEER", "OTHER", "ANOTHER", "METRICS"
    ports = dict(zip(names, free_ports(len(names)), strict=True))
    for name in sorted(names, key=len, reverse=True):
        text = text.replace(name, f"127.0.0.1:{ports[name]}")
    (folder / "new.yaml").write_text(text.replace("DIR", c.dir))
    with socket.create_server(("127.0.0.1", ports.get(busy, 0))):
        return synod("cluster", "up", "-d", "--fresh", "--config", folder / "new.yaml", "--dir", c.dir, *flags)


TWO = """cluster:
  members: [{id: 1, name: n1, peer: 'PEER', client: 'CLIENT'}, {id: 2, name: n2, peer: 'OTHER', client: 'ANOTHER'}]
"""
OBSTACLES = [
    ("", "CLIENT", PORT_IN_USE, "the address is in use"),
    ("", "PEER", PORT_IN_USE, "the address is in use"),
    (TWO, "ANOTHER", PORT_IN_USE, "n2 cannot listen"),
    ("node: {listen_client: 'CLIENT,OTHER'}", "OTHER", PORT_IN_USE, "the address is in use"),
    ("node: {listen_metrics: 'METRICS'}", "METRICS", PORT_IN_USE, "the address is in use"),
    (TWO + "node: {listen_metrics: 'METRICS'}", None, PORT_IN_USE, "at the same address"),
    ("node: {listen_peer: '192.0.2.1:2380'}", None, LOCAL, "does not have the address"),
    ("tls: {cert: DIR/missing.crt, key: DIR/missing.key}", None, LOCAL, "missing.crt"),
    ("tls: {peer_cert: DIR/missing.crt, peer_key: DIR/missing.key}", None, LOCAL, "missing.crt"),
    (TWO + "node: {trace: 'DIR/missing/{name}'}", None, LOCAL, "No such file"),
    (TWO.replace("n2", "backup"), None, LOCAL, "File exists"),
    ("node: {trace: DIR}", None, LOCAL, "Is a directory"),
    ("node: {listen_client: 'CLIENT,unix://DIR/missing/socket'}", None, LOCAL, "No such file"),
    ("node: {listen_client: 'CLIENT,unix://DIR/backup'}", None, LOCAL, "File exists"),
]


@pytest.mark.parametrize(("text", "busy", "code", "cause"), OBSTACLES)
def test_a_start_that_cannot_succeed_changes_no_file(old, tmp_path, text, busy, code, cause):
    before = files_of(old)
    for flags in [], ["--restore", f"{old.dir}/backup"]:
        done = fresh(old, tmp_path, text, *flags, busy=busy)
        assert done.returncode == code and cause in done.stderr.decode(), done
        assert b"nothing was deleted" in done.stderr and files_of(old) == before


@pytest.mark.parametrize("text", ["node: {trace: DIR}", "storage: {state: memory}"])
def test_a_refused_start_with_tls_leaves_no_certificate_for_the_old_cluster(old, tmp_path, text):
    before = files_of(old)
    done = fresh(old, tmp_path, text, "--tls", "--restore", f"{old.dir}/backup")
    assert done.returncode == LOCAL and files_of(old) == before, done


def test_the_check_knows_the_directories_and_certificates_that_the_start_creates(tmp_path):
    with LocalCluster(nodes=1) as c:
        c.command("up", "-d", "--config", c.config_path)
        c.command("down")
        done = fresh(c, tmp_path, TWO + "node: {trace: 'DIR/{name}/trace'}", "--tls")
        assert done.returncode == OK and Path(c.dir, "n2/trace").exists(), done
        assert b"deleted the old data in " in done.stderr
        c.command("down")
        before = files_of(c)  # A refusal removes only the certificate of the new name.
        assert fresh(c, tmp_path, TWO.replace("n2", "n3") + "node: {trace: DIR}").returncode == LOCAL
        assert files_of(c) == before
