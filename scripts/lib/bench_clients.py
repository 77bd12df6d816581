"""What scripts/bench measures of calls as applications send them: with TLS, or with etcd's Go client."""

import json
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from bench_cluster import System
from certificates import CA, LEAF, issue_all
from synod_cluster import free_ports

Figures = dict[str, Any]


def with_tls(cluster: System, keys: int, gets: dict[str, str], puts: dict[str, str]) -> Iterator[tuple[str, Figures]]:
    """Starts the cluster with a second port on each node, which requires a client certificate, and loads those."""
    issue_all(Path(cluster.dir), [("ca", "ca", None, CA, None), ("node", "node", "ca", LEAF, True)])
    ca, cert, key = (f"{cluster.dir}/{name}" for name in ("ca.crt", "node.crt", "node.key"))
    cluster.sections = {**cluster.sections, "tls": {"ca": ca, "cert": cert, "key": key}}
    cluster.write_config()
    flags = ["--listen-client"]
    if cluster.engine == "etcd":
        flags = ["--trusted-ca-file", ca, "--cert-file", cert, "--key-file", key, "--listen-client-urls"]
    urls = [f"https://127.0.0.1:{port}" for port in free_ports(len(cluster.nodes))]
    for node, url in zip(cluster.nodes.values(), urls, strict=True):
        node.start(*flags, f"http://{node.endpoint},{url}")
    cluster.wait_ready()
    tls = {"endpoints": ",".join(urls), "cacert": ca, "cert": cert, "key": key}
    fill = cluster.run("put", total=keys, key_space=keys, sequential=True, **tls)
    assert not fill["failed"], fill
    yield "get with TLS", cluster.run("get", key_space=keys, **tls, **gets)
    yield "put with TLS", cluster.run("put", **tls, **puts)


def with_go(cluster: System, program: str, timed: dict[str, str]) -> Figures:
    """Runs the program of tests/clients/go/bench."""
    nodes = cluster.by_rank()
    command = [program, *(f"--{name}={value}" for name, value in timed.items()), *(node.endpoint for node in nodes)]
    with cluster.health_check(nodes), subprocess.Popen(command, stdout=subprocess.PIPE) as load:
        assert load.stdout is not None
        assert load.stdout.readline(), "the Go client has failed"
        cpu = cluster.cpu_seconds()
        run = json.loads(load.stdout.readline())
        return {**run, "server_cpu_us_per_op": (cluster.cpu_seconds() - cpu) * 1e6 / max(run["done"], 1)}
