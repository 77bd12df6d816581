"""A file system that fills up, under one node of a cluster."""

import ctypes
import errno
import os
import subprocess

from synod_cluster import Skip, wait_for


def become_root():
    """In a name space of this process and its children, which ends with them."""
    new_user, new_mounts = 0x10000000, 0x20000
    maps = {"setgroups": "deny", "uid_map": f"0 {os.geteuid()} 1", "gid_map": f"0 {os.getegid()} 1"}
    try:
        if ctypes.CDLL(None, use_errno=True).unshare(new_user | new_mounts) != 0:
            raise OSError(ctypes.get_errno(), "unshare")
        for name, text in maps.items():
            with open(f"/proc/self/{name}", "w", encoding="ascii") as f:
                f.write(text)
    except OSError as e:
        raise Skip(f"needs root or user name spaces, to mount a file system: {e}") from e


class Disk:
    """A file system of its own for one node, in memory."""

    def __init__(self, c, node, size):
        if os.geteuid() != 0:
            become_root()
        self.path = os.path.join(c.dir, f"disk{node}")
        self.size = size
        os.mkdir(self.path)
        result = subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", self.path],
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if result.returncode != 0:
            raise Skip(f"mounting is not allowed here: {result.stdout.decode().strip()}")
        c[node].data_dir = os.path.join(self.path, c[node].name)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        subprocess.run(["umount", "-l", self.path], check=True)

    def remount(self, options):
        """False when it cannot be: what is on it is larger than it would become."""
        result = subprocess.run(["mount", "--options-mode", "ignore", "-o", f"remount,{options}", self.path],
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return result.returncode == 0

    def fill(self, free):
        """Another program takes all but so many bytes."""
        with open(os.path.join(self.path, "stranger"), "ab", buffering=0) as f:
            try:
                while True:
                    f.write(bytes(1 << 20))
            except OSError as e:
                assert e.errno == errno.ENOSPC
            f.truncate(f.tell() - free)

    def leave(self, free):
        """Makes it so large that so many bytes are free; the node may be writing."""
        def shrink():
            stat = os.statvfs(self.path)
            used = (stat.f_blocks - stat.f_bfree) * stat.f_frsize
            return self.remount(f"size={used + free}")
        wait_for(shrink, "the disk to be shrunk", step=0)
