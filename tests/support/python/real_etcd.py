"""Real etcd: 3.7 from its Go module, and 3.4 from Debian's package. It runs on the nodes of a Cluster."""

import os
import subprocess

import pytest

from as_etcd import peer_url
from client_programs import build, debian_packages
from synod_cluster import Skip


def etcd_program(name):
    """etcd, etcdctl or etcdutl."""
    return build(name, ".", "build", f"go.etcd.io/etcd/{'server' if name == 'etcd' else name}/v3")


def etcd_3_4():
    """The server of Debian 12, with etcdctl beside it."""
    program = os.path.join(debian_packages("etcd-3.4", "etcd-server", "etcd-client"), "usr/bin/etcd")
    if "Version: 3.4." not in subprocess.check_output([program, "--version"], text=True):
        raise Skip("this system's etcd-server is not etcd 3.4")
    return program


@pytest.fixture(scope="module", params=["3.4", "3.7"])
def etcd(request):
    """The server of each release. tests/clients/conftest.py offers this fixture to all its tests."""
    return etcd_3_4() if request.param == "3.4" else etcd_program("etcd")


def identity(node):
    """The flags that etcd and its restore command share."""
    members = ",".join(f"{member.name}={peer_url(member)}" for member in node.cluster.nodes.values())
    return [
        f"--name={node.name}",
        f"--data-dir={node.data_dir}",
        f"--initial-cluster={members}",
        f"--initial-advertise-peer-urls={peer_url(node)}",
    ]


def spawn_etcd(node, program, *flags):
    """Starts the program with etcd's flags as this node, and does not wait."""
    listening = [
        f"--listen-peer-urls={peer_url(node)}",
        f"--listen-client-urls=http://{node.endpoint}",
        f"--advertise-client-urls=http://{node.endpoint}",
    ]
    node.spawn([program, *flags, *identity(node), *listening])


def start_etcd(c, program=None):
    """Starts etcd on all nodes, by default 3.7, and waits until they answer."""
    program = program or etcd_program("etcd")
    for node in c.nodes.values():
        spawn_etcd(node, program)
    c.wait_ready()
