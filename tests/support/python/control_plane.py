"""A real Kubernetes control plane, from the certificates and manifests that kubeadm writes.

    with kubernetes() as k:
        k.kubectl("create", "namespace", "a")

There is no kubelet and no container, so pods are scheduled but never run. ControlPlane does the kubelet's work for the
static pods: it runs their commands on a machine of machines.py, and asks their probes.
"""

import contextlib
import functools
import json
import os
import shutil
import subprocess
from pathlib import Path

from machines import machines
from synod_cluster import ROOT, SYNOD, Skip

CONTROLLERS = "kube-controller-manager", "kube-scheduler"


@functools.cache
def programs():
    """Installs Kubernetes from conda-forge, and gives the folder of its programs."""
    if not (shutil.which("curl") and any(map(shutil.which, ("micromamba", "mamba", "conda")))):
        raise Skip("Kubernetes needs curl, and micromamba, mamba or conda")
    kubeadm = subprocess.check_output([f"{ROOT}/scripts/with-tools", "sh", "-c", "command -v kubeadm"], text=True,
                                      env=os.environ | {"TOOLS_LIST": f"{ROOT}/tests/support/kubernetes.yaml"})
    return Path(kubeadm).parent


def document(kind, **fields):
    return "---\n" + json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": kind, **fields}) + "\n"


class ControlPlane:
    """One machine of a control plane. Its folder is the root directory of kubeadm."""

    def __init__(self, machine):
        self.machine = machine
        self.programs = programs()
        self.etc = machine.root / "etc/kubernetes"
        self.data_dir = machine.root / "var/lib/etcd"
        self.kubeconfig = self.etc / "super-admin.conf"
        self.link = machine.root / "etcd"  # Synod under the name etcd
        self.link.symlink_to(SYNOD)

    # ---- kubeadm

    def kubeadm_command(self, words):
        return [self.programs / "kubeadm", "--rootfs", self.machine.root, *words.split()]

    def phase(self, words):
        self.machine.run(*self.kubeadm_command(f"{words} --config /kubeadm.yaml"))

    def init(self):
        """Writes the certificates, kubeconfigs and manifests of a cluster's first machine."""
        m = self.machine
        version = m.run(*self.kubeadm_command("version -o short")).strip()
        (m.root / "kubeadm.yaml").write_text(
            document("InitConfiguration", localAPIEndpoint={"advertiseAddress": m.address},
                     nodeRegistration={"name": m.name})
            + document("ClusterConfiguration", kubernetesVersion=version, encryptionAlgorithm="ECDSA-P256"))
        for words in "certs all", "kubeconfig all", "etcd local", "control-plane all":
            self.phase(f"init phase {words}")

    # ---- The static pods

    def manifest(self, name):
        return json.loads(self.kubectl("patch", "--local", "--patch={}", "--output=json",
                                       f"--filename={self.etc}/manifests/{name}.yaml"))

    def flags(self, name):
        """The flags in a manifest, with their paths moved into the machine's folder."""
        command = self.manifest(name)["spec"]["containers"][0]["command"]
        return [flag.replace("=/", f"={self.machine.root}/", 1) for flag in command[1:]]

    def start(self, *names):
        """Starts these static pods, and waits for their probes. Synod takes the place of etcd."""
        for name in names:
            self.machine.start(name, self.link if name == "etcd" else self.programs / name, *self.flags(name))
        for name in names:
            self.wait_for_probes(name)

    def answers(self, url):
        """Whether the kubelet would count this probe as passed. It checks no certificate, and shows none."""
        return self.machine.attempt("curl", "--noproxy", "*", "--insecure", "--fail", "--max-time", 15,
                                    url).returncode == 0

    def wait_for_probes(self, name):
        container = self.manifest(name)["spec"]["containers"][0]
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        for kind in "startupProbe", "livenessProbe", "readinessProbe":
            if get := container.get(kind, {}).get("httpGet"):
                url = f"{get['scheme'].lower()}://{get['host']}:{ports[get['port']]}{get['path']}"
                self.machine.wait_for(functools.partial(self.answers, url), f"the {kind} of {name}")

    # ---- The API

    def kubectl_command(self, *words):
        return [self.programs / "kubectl", f"--kubeconfig={self.kubeconfig}",
                f"--cache-dir={self.machine.root}/cache", *words]

    def kubectl(self, *words, stdin=""):
        return self.machine.run(*self.kubectl_command(*words), stdin=stdin)

    def get(self, *words):
        return json.loads(self.kubectl("get", "--output=json", *words))

    def create(self, *objects):
        self.kubectl("create", "--validate=false", "--filename=-", stdin="\n".join(map(json.dumps, objects)))

    def add_node(self, name, labels=None):
        """Registers a node that is ready and has room for pods. Nothing renews its lease, so the controller manager
        marks it as unreachable after about a minute."""
        room = {"cpu": "64", "memory": "256Gi", "pods": "110"}
        self.create({"apiVersion": "v1", "kind": "Node",
                     "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **(labels or {})}},
                     "status": {"capacity": room, "conditions": [{"type": "Ready", "status": "True"}]}})


@contextlib.contextmanager
def kubernetes(*, controllers=True):
    """Gives a ControlPlane on one machine, whose store is one node of Synod."""
    with machines(1) as (machine,):
        k = ControlPlane(machine)
        k.init()
        flags = [flag for flag in k.flags("etcd") if not flag.startswith(("--peer-", "--listen-metrics", "--listen-cl"))]
        machine.start("etcd", k.link, *(flag.replace("https", "http") if ":2380" in flag else flag for flag in flags),
                      "--listen-client-urls=https://127.0.0.1:2379")
        k.start("kube-apiserver")
        if controllers:
            k.start(*CONTROLLERS)
        yield k
