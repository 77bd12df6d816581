"""A file system that fills up, under one node of a cluster."""

import os
import subprocess

from synod_cluster import Skip, wait_for


class Disk:
    """A file system of its own for one node, in memory."""

    def __init__(self, c, node, size):
        if os.geteuid() != 0:
            raise Skip("needs root, to mount a file system")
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
        result = subprocess.run(["mount", "-o", f"remount,{options}", self.path],
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        return result.returncode == 0

    def leave(self, free):
        """Makes it so large that so many bytes are free; the node may be writing."""
        def shrink():
            stat = os.statvfs(self.path)
            used = (stat.f_blocks - stat.f_bfree) * stat.f_frsize
            return self.remount(f"size={used + free}")
        wait_for(shrink, "the disk to be shrunk", step=0)
