"""Starts Synod's nodes from etcd's command line."""

import os
from pathlib import Path

from synod_cluster import SYNOD


def peer_url(n):
    return f"http://{n.host}:{n.peer_port}"


def flags_of(n, scheme="http"):
    return {
        "name": n.name,
        "data-dir": n.data_dir,
        "listen-client-urls": f"{scheme}://{n.endpoint}",
        "advertise-client-urls": f"{scheme}://{n.endpoint}",
        "listen-peer-urls": peer_url(n),
        "initial-advertise-peer-urls": peer_url(n),
    }


def words(flags):
    return [f"--{name}={value}" for name, value in flags.items()]


def link(c):
    path = Path(c.dir, "etcd")
    if not path.exists():
        path.symlink_to(os.path.abspath(SYNOD))
    return str(path)


def start_member(c, n, *more):
    members = ",".join(f"{m.name}={peer_url(m)}" for m in c.nodes.values())
    n.spawn([link(c), *words(flags_of(n)), f"--initial-cluster={members}", *more])


def start_as_etcd(node, members, *flags):
    client, peer = f"http://{node.endpoint}", f"http://{node.host}:{node.peer_port}"
    initial = ",".join(f"{n.name}=http://{n.host}:{n.peer_port}" for n in members)
    node.spawn([SYNOD, "etcd", f"--name={node.name}", f"--data-dir={node.data_dir}", f"--initial-cluster={initial}",
                f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", *flags])  # fmt: skip
