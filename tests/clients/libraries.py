"""Builds a program that uses a client library, and runs it on three new nodes of each engine.

ENGINE chooses the engine. ENGINE=etcd runs etcd 3.7.4 in Synod's place, to test the test.
"""

import contextlib
import fcntl
import os
import shutil
import subprocess

import pytest

from go_tests import BUILT, ENGINES, HERE, build
from synod_cluster import PATIENCE, Cluster, Skip


def need(package, *tools):
    """Skips the module unless these tools are there."""
    for tool in tools:
        if not shutil.which(tool):
            raise Skip(f"{tool} is not in PATH; install {package}")


def prepare(folder, *command, **environment):
    """Runs a command in a folder of tests/clients, or of the build."""
    if subprocess.run(command, cwd=os.path.join(HERE, folder),
                      env={**os.environ, **environment}).returncode != 0:
        pytest.fail(f"cannot build the client: {' '.join(command)} failed")


def output_folder(name):
    os.makedirs(os.path.join(BUILT, name), exist_ok=True)
    return os.path.join(BUILT, name)


def etcd_program(name):
    """etcd, etcdctl or etcdutl."""
    return build(name, ".", "build", f"go.etcd.io/etcd/{'server' if name == 'etcd' else name}/v3")


def debian_packages(name, *packages):
    """Unpacks these packages, and those that they need and this system lacks. Installing them would start a service.
    Gives the folder."""
    folder = output_folder(name)
    with open(os.path.join(folder, "lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # several test files run side by side
        if not os.path.exists(os.path.join(folder, "complete")):
            need("apt", "apt-get", "dpkg-deb")
            prepare(folder, "sh", "-ec", """
                apt-get -qq download $({ printf '%s\\n' "$@"
                    apt-get --simulate --no-install-recommends install "$@" | awk '/^Inst/ { print $2 }'; } | sort -u)
                for package in *.deb; do dpkg-deb -x "$package" .; done
                rm *.deb && touch complete""", "sh", *packages)
    return folder


def etcd_3_4():
    """The server of Debian 12, with etcdctl beside it."""
    program = os.path.join(debian_packages("etcd-3.4", "etcd-server", "etcd-client"), "usr/bin/etcd")
    if "Version: 3.4." not in subprocess.check_output([program, "--version"], text=True):
        raise Skip("this system's etcd-server is not etcd 3.4")
    return program


def start_etcd(c, etcd=None):
    etcd = etcd or etcd_program("etcd")
    peers = {n.name: f"http://{n.host}:{n.peer_port}" for n in c.nodes.values()}
    for n in c.nodes.values():
        with open(n.log_path, "ab") as log:
            n.process = subprocess.Popen(
                [etcd, "--name", n.name, "--data-dir", n.data_dir,
                 "--initial-cluster", ",".join(map("=".join, peers.items())),
                 "--listen-peer-urls", peers[n.name],
                 "--initial-advertise-peer-urls", peers[n.name],
                 "--listen-client-urls", f"http://{n.endpoint}",
                 "--advertise-client-urls", f"http://{n.endpoint}"], stderr=log)
    c.wait_ready()


@contextlib.contextmanager
def three_nodes(engine):
    with Cluster(engine=engine) as c:
        if engine == "etcd":
            start_etcd(c)
        else:
            c.start()
        yield c


def on_each_engine(*command, **environment):
    """Returns a case that runs the program, which gets the endpoints as HOST:PORT and passes by exit 0."""
    @pytest.mark.parametrize("engine", ENGINES)
    def run(engine):
        with three_nodes(engine) as c:
            subprocess.run([*command, *c.endpoints], cwd=HERE, env={**os.environ, **environment},
                           timeout=4 * PATIENCE, check=True)
    return run
