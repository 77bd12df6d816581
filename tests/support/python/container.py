"""A throwaway copy of this machine that has booted with systemd, for tests that install packages.

An overlay in memory takes all writes to the root. The container has its own mounts, processes,
network and cgroup, and it dies with the test.
"""

import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from console import machine, runner
from synod_cluster import Skip, wait_for

PATIENCE = 120.0
# $1: an empty folder. $2: the folder that appears as /mnt. The rest are flags for systemd-nspawn.
# No service of this machine starts there.
# An image for Docker may forbid packages to stop services, and dpkg to unpack documents. man-db is slow.
BOOT = """set -e
mount -t cgroup2 none /sys/fs/cgroup
mount -t tmpfs none /run
mount -t tmpfs none "$1"
cd "$1"
mkdir upper work root
mount -t overlay none -o lowerdir=/,upperdir=upper,workdir=work root
rm -rf root/etc/systemd/system/* root/etc/rc?.d root/etc/fstab
rm -f root/usr/sbin/policy-rc.d root/etc/dpkg/dpkg.cfg.d/* root/var/lib/man-db/auto-update
shared=$2
shift 2
exec systemd-nspawn --quiet --register=no --keep-unit --link-journal=no --private-network --console=pipe \
  --directory=root --bind-ro="$shared:/mnt" "$@" --boot systemd.unit=basic.target systemd.firstboot=no
"""
# The machines run no ssh server, so a function stands in for `scp FILE... ADDRESS:`.
LOGIN = """export HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin DEBIAN_FRONTEND=noninteractive; cd
scp() { local to=${!#}; cp "${@:1:$#-1}" "/homes/${to%:}/"; }
"""


class Shell:
    def __init__(self, pid):
        self.pid = pid
        self.enter = [shutil.which("nsenter"), "--all", "--root", "--wd", "--target", pid]

    def __call__(self, script):
        """Runs a script in the container, wants exit 0, and gives all its output."""
        done = subprocess.run([*self.enter, "sh", "-ec", script],
                              env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, text=True, timeout=PATIENCE,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert done.returncode == 0, f"{script}\nexit {done.returncode}: {done.stdout}"
        return done.stdout.strip()


def own_cgroup():
    mount = re.search(r"^\S+ (\S+) cgroup2 ", Path("/proc/mounts").read_text(), re.M)
    path = re.search("^0::(.*)", Path("/proc/self/cgroup").read_text(), re.M)
    if not (mount and path):
        raise Skip("systemd needs cgroup2")
    try:
        return Path(tempfile.mkdtemp(prefix="synod-test-", dir=mount[1] + path[1]))
    except OSError as error:
        raise Skip(f"systemd needs a cgroup of its own: {error}") from None


def remove_cgroup(cgroup):
    """False while processes are still dying in it."""
    with contextlib.suppress(OSError):
        for folder, _, _ in os.walk(cgroup, topdown=False):
            os.rmdir(folder)
    return not cgroup.exists()


@contextlib.contextmanager
def container(shared, *flags):
    """Gives a Shell in the container."""
    if os.geteuid() != 0 or not shutil.which("systemd-nspawn"):
        raise Skip("a container needs root and systemd-nspawn")
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        log = stack.enter_context(tempfile.TemporaryFile("w+", errors="replace"))
        cgroup = own_cgroup()
        stack.callback(wait_for, lambda: remove_cgroup(cgroup), "the end of the container", PATIENCE)
        process = subprocess.Popen(
            ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', cgroup, "setpriv", "--pdeathsig=KILL",
             "unshare", "--cgroup", "--pid", "--mount-proc", "--kill-child", "sh", "-c", BOOT, "sh", folder, shared,
             *flags],
            stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        stack.callback(process.wait)
        stack.callback(process.kill)

        def systemd():
            if process.poll() is not None:
                log.seek(0)
                raise Skip("this machine boots no container: " + " ".join(log.read().split())[-300:])
            with contextlib.suppress(OSError):
                for pid in (cgroup / "payload/init.scope/cgroup.procs").read_text().split():
                    if Path(f"/proc/{pid}/root/run/systemd/private").exists():
                        return pid
            return None
        pid = wait_for(systemd, "systemd", PATIENCE)
        assert not os.path.samefile(f"/proc/{pid}/root", "/")
        sh = Shell(pid)
        sh("systemctl start basic.target")
        sh("rm -rf /usr/local/* /etc/synod* /etc/default/synod* /var/lib/synod*; userdel synod || true")
        yield sh


@contextlib.contextmanager
def containers(shared, addresses):
    """Gives a function that runs console blocks as root in containers on one network, and a Shell for each.

    addresses has the addresses of each prompt's machine. A bridge in the first container joins them all.
    """
    with contextlib.ExitStack() as stack:
        homes = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="synod-test-")))
        machines, shells = {}, {}
        for name, own in addresses.items():
            (homes / name).mkdir()
            sh = machines[name] = stack.enter_context(
                container(shared, f"--bind={homes / name}:/root", f"--bind={homes}:/homes"))
            first = next(iter(machines.values()))
            if sh is first:
                sh("ip link add bridge0 up type bridge")
            subprocess.run(["nsenter", "--net", "--target", first.pid, "ip", "link", "add", "name", name, "up",
                            "master", "bridge0", "type", "veth", "peer", "name", "eth0", "netns", sh.pid], check=True)
            sh("ip link set eth0 up")
            for address in own:
                sh(f"ip address add {address}/24 dev eth0")
                (homes / address).symlink_to(name)
            shells[name] = stack.enter_context(machine(homes / name, [*sh.enter, "bash"]))
            shells[name].stdin.write(LOGIN.encode())
        try:
            yield runner(homes, shells.__getitem__, PATIENCE), machines
        except Exception:
            for name, sh in machines.items():
                print(name, sh("journalctl --no-pager --output=cat --lines=15 --unit=synod --unit=synod-archive"), sep="\n")
            raise
