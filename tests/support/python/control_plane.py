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

from machines import PATIENCE_LARGE, machines
from synod_cluster import ROOT, SYNOD, Skip

CONTROLLERS = "kube-controller-manager", "kube-scheduler"
# With these flags, a slow machine neither ends a controller nor makes a node count as unreachable.
LONG_LEASE = ["--leader-elect-lease-duration=10m", "--leader-elect-renew-deadline=9m"]
PATIENT = {"kube-controller-manager": [*LONG_LEASE, "--node-monitor-grace-period=1h"], "kube-scheduler": LONG_LEASE}


@functools.cache
def programs():
    """Installs Kubernetes from conda-forge, and gives the folder of its programs."""
    if not (shutil.which("curl") and any(map(shutil.which, ("micromamba", "mamba", "conda")))):
        raise Skip("Kubernetes needs curl, and micromamba, mamba or conda")
    kubeadm = subprocess.check_output(
        [f"{ROOT}/scripts/with-tools", "sh", "-c", "command -v kubeadm"],
        text=True,
        env=os.environ | {"TOOLS_LIST": f"{ROOT}/tests/support/kubernetes.yaml"},
    )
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
        self.link = machine.root / "etcd"
        self.use_store(SYNOD)

    def use_store(self, program, without=()):
        """Chooses what runs under the name etcd. It does not get the flags that begin with a text of `without`."""
        self.link.unlink(missing_ok=True)
        self.link.symlink_to(program)
        self.without = without

    # ---- kubeadm

    def kubeadm_command(self, words):
        return [self.programs / "kubeadm", "--rootfs", self.machine.root, *words.split()]

    def phase(self, words):
        self.machine.run(*self.kubeadm_command(f"{words} --config /kubeadm.yaml"))

    def version(self):
        """Unless it is told this, kubeadm asks the internet for the newest version."""
        return self.machine.run(*self.kubeadm_command("version -o short")).strip()

    def init(self):
        """Writes the certificates, kubeconfigs and manifests of a cluster's first machine."""
        m = self.machine
        (m.root / "kubeadm.yaml").write_text(
            document(
                "InitConfiguration", localAPIEndpoint={"advertiseAddress": m.address}, nodeRegistration={"name": m.name}
            )
            + document(
                "ClusterConfiguration", kubernetesVersion=self.version(), controlPlaneEndpoint=f"{m.address}:6443"
            )
        )
        for words in "certs all", "kubeconfig all", "etcd local", "control-plane all":
            self.phase(f"init phase {words}")

    def prepare_for_joins(self):
        """Stores what `kubeadm join` reads from the API server of the first machine."""
        self.add_node(self.machine.name)
        self.phase("init phase upload-config all")
        self.phase("init phase bootstrap-token")
        self.create_mirror_pods(self)

    def create_mirror_pods(self, first):
        """kubeadm finds the members by the annotations of these pods, which a kubelet would create."""
        for name in "etcd", "kube-apiserver":
            pod = self.manifest(name)
            pod["metadata"]["name"] += f"-{self.machine.name}"
            pod["metadata"]["annotations"]["kubernetes.io/config.mirror"] = "1"
            pod["spec"]["nodeName"] = self.machine.name
            first.create(pod)

    def join(self, first):
        """Runs the phases of `kubeadm join --control-plane` that concern etcd. kubeadm adds a learner, writes its
        manifest, promotes it when it has caught up, and waits until all members are healthy."""
        m = self.machine
        (self.etc / "pki/etcd").mkdir(parents=True)
        for pattern in "ca.*", "sa.*", "front-proxy-ca.*", "etcd/ca.*":
            for file in first.etc.glob(f"pki/{pattern}"):
                shutil.copy(file, self.etc / file.relative_to(first.etc))
        shutil.copy(first.kubeconfig, self.kubeconfig)
        (m.root / "kubeadm.yaml").write_text(
            document(
                "JoinConfiguration",
                nodeRegistration={"name": m.name},
                controlPlane={"localAPIEndpoint": {"advertiseAddress": m.address}},
                discovery={"file": {"kubeConfigPath": "/etc/kubernetes/super-admin.conf"}},
            )
        )
        self.phase("join phase control-plane-prepare all")
        m.start("kubeadm", *self.kubeadm_command("join phase etcd-join --config /kubeadm.yaml"))
        m.wait_for((self.etc / "manifests/etcd.yaml").exists, "the manifest of etcd")
        m.start("etcd", self.link, *self.flags("etcd"))
        assert m.processes["kubeadm"].wait(PATIENCE_LARGE) == 0
        del m.processes["kubeadm"]
        self.create_mirror_pods(first)

    def leave(self, first):
        """Lets `kubeadm reset` remove this machine's member. It only warns if it fails, so the caller must check."""
        m = self.machine
        # kubeadm takes the machine's name from the kubelet's certificate, and wants a Node of that name.
        m.run(
            *self.kubeadm_command(
                f"init phase kubeconfig kubelet --kubernetes-version={self.version()} "
                f"--node-name={m.name} --apiserver-advertise-address={first.machine.address}"
            )
        )
        first.add_node(m.name)
        first.kubectl("annotate", "node", m.name, "kubeadm.alpha.kubernetes.io/cri-socket=unix:///none")
        m.run(*self.kubeadm_command("reset phase remove-etcd-member --kubeconfig /etc/kubernetes/super-admin.conf"))

    # ---- The static pods

    def manifest(self, name):
        return json.loads(
            self.kubectl(
                "patch", "--local", "--patch={}", "--output=json", f"--filename={self.etc}/manifests/{name}.yaml"
            )
        )

    def flags(self, name):
        """The flags in a manifest, with their paths moved into the machine's folder."""
        command = self.manifest(name)["spec"]["containers"][0]["command"]
        return [
            flag.replace("=/", f"={self.machine.root}/", 1)
            for flag in command[1:]
            if name != "etcd" or not flag.startswith(self.without)
        ]

    def start(self, *names):
        """Starts these static pods, and waits for their probes."""
        for name in names:
            self.machine.start(
                name, self.link if name == "etcd" else self.programs / name, *self.flags(name), *PATIENT.get(name, ())
            )
        for name in names:
            self.wait_for_probes(name)

    def answers(self, url):
        """Whether the kubelet would count this probe as passed. It checks no certificate, and shows none."""
        return (
            self.machine.attempt("curl", "--noproxy", "*", "--insecure", "--fail", "--max-time", 15, url).returncode
            == 0
        )

    def wait_for_probes(self, name):
        container = self.manifest(name)["spec"]["containers"][0]
        ports = {port["name"]: port["containerPort"] for port in container["ports"]}
        for kind in "startupProbe", "livenessProbe", "readinessProbe":
            if get := container.get(kind, {}).get("httpGet"):
                url = f"{get['scheme'].lower()}://{get['host']}:{ports[get['port']]}{get['path']}"
                self.machine.wait_for(functools.partial(self.answers, url), f"the {kind} of {name}")

    # ---- The API

    def kubectl_command(self, *words):
        return [
            self.programs / "kubectl",
            f"--kubeconfig={self.kubeconfig}",
            f"--cache-dir={self.machine.root}/cache",
            *words,
        ]

    def kubectl(self, *words, stdin=""):
        return self.machine.run(*self.kubectl_command(*words), stdin=stdin)

    def get(self, *words):
        return json.loads(self.kubectl("get", "--output=json", *words))

    def create(self, *objects):
        self.kubectl("create", "--validate=false", "--filename=-", stdin="\n".join(map(json.dumps, objects)))

    def add_node(self, name, labels=None):
        """Registers a node that is ready and has room for pods."""
        room = {"cpu": "64", "memory": "256Gi", "pods": "110"}
        self.create(
            {
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **(labels or {})}},
                "status": {"capacity": room, "conditions": [{"type": "Ready", "status": "True"}]},
            }
        )


@contextlib.contextmanager
def kubernetes(*, controllers=True):
    """Gives a ControlPlane on one machine, whose store is one node of Synod."""
    with machines(1) as (machine,):
        k = ControlPlane(machine)
        k.init()
        k.start("etcd")
        k.start("kube-apiserver")
        if controllers:
            k.start(*CONTROLLERS)
        yield k
