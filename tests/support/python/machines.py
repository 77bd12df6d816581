"""Machines for programs that insist on fixed addresses and ports.

A machine is a network namespace and a folder. The first one has the address 10.0.0.1, the second 10.0.0.2, and so on.
A bridge joins them, and no route leads anywhere else. They need root or user namespaces.
"""

import contextlib
import shutil
import subprocess
import tempfile
from pathlib import Path

from synod_cluster import PATIENCE, Skip, wait_for

PATIENCE_LARGE = 6 * PATIENCE  # for programs that compute for many seconds before they answer


class Namespace:
    """A network namespace. It lives until `stack` is closed or this process ends."""

    def __init__(self, stack, unshare):
        holder = stack.enter_context(
            subprocess.Popen(
                [*unshare, "sh", "-c", "ip link set lo up && echo && exec cat"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
            )
        )
        if not holder.stdout.readline():
            raise Skip("a network namespace needs root or user namespaces")
        self.pid = holder.pid
        self.enter = ["nsenter", f"--target={self.pid}", "--user", "--net", "--preserve-credentials"]

    def attempt(self, *command, stdin=""):
        """Runs a command to its end, and gives the CompletedProcess."""
        return subprocess.run(
            [*self.enter, *map(str, command)],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=PATIENCE_LARGE,
            check=False,
        )

    def run(self, *command, stdin=""):
        """Runs a command that must succeed, and gives its output."""
        result = self.attempt(*command, stdin=stdin)
        assert result.returncode == 0, f"{' '.join(map(str, command))}\n{result.stdout}{result.stderr}"
        return result.stdout


class Machine(Namespace):
    def __init__(self, stack, bridge, number, folder):
        super().__init__(stack, [*bridge.enter, "unshare", "--net"])
        self.bridge = bridge
        self.name, self.address = f"m{number}", f"10.0.0.{number}"
        self.root = folder / self.name
        self.root.mkdir()
        self.processes = {}
        stack.callback(lambda: self.kill(*self.processes))
        bridge.run(
            "ip",
            "-batch",
            "-",
            stdin=f"link add name {self.name} type veth peer name eth0 netns {self.pid}\n"
            f"link set {self.name} master bridge0 up\n",
        )
        self.run("ip", "-batch", "-", stdin=f"address add {self.address}/24 dev eth0\nlink set eth0 up\n")

    def start(self, name, *command):
        """Starts a process in the background. `name` stands for it in the other methods."""
        assert name not in self.processes, f"{name} runs already on {self.name}"
        with open(self.root / f"{name}.log", "ab") as log:
            self.processes[name] = subprocess.Popen(
                [*self.enter, "setpriv", "--pdeathsig=KILL", *map(str, command)],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd=self.root,
            )

    def kill(self, *names):
        for name in names:
            self.processes[name].kill()
            self.processes.pop(name).wait()

    def stop(self, name):
        """Sends SIGTERM, waits, and gives the exit code."""
        self.processes[name].terminate()
        self.processes[name].wait(PATIENCE_LARGE)
        return self.processes.pop(name).returncode

    def log(self, name):
        return (self.root / f"{name}.log").read_text(errors="replace")

    def wait_for(self, condition, what):
        """Like synod_cluster.wait_for, but fails at once if a process of this machine has ended by itself."""

        def check():
            for name, process in self.processes.items():
                assert process.poll() is None, f"{name} on {self.name} has exited with {process.returncode}"
            return condition()

        return wait_for(check, f"{what} on {self.name}", PATIENCE_LARGE, step=0.3)


@contextlib.contextmanager
def machines(count):
    """Gives a list of new machines. If the test fails, it prints the end of each log."""
    for tool in "ip", "unshare", "nsenter", "setpriv":
        if not shutil.which(tool):
            raise Skip(f"{tool} is not in PATH; install iproute2 and util-linux")
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="synod-test-")))
        bridge = Namespace(stack, ["unshare", "--user", "--map-root-user", "--net"])
        bridge.run("ip", "link", "add", "name", "bridge0", "up", "type", "bridge")
        try:
            yield [Machine(stack, bridge, number, folder) for number in range(1, count + 1)]
        except Exception:
            for log in sorted(folder.glob("*/*.log")):
                lines = log.read_text(errors="replace").splitlines()[-12:]
                print(log.relative_to(folder), *(line[:300] for line in lines), sep="\n    ")
            raise
