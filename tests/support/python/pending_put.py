"""A put that waits at a node without a quorum, for as long as a test wants."""

import contextlib
import subprocess

from synod_cluster import SYNOD


@contextlib.contextmanager
def put_in_flight(node, key, value):
    """Killing the client keeps it from sending the put again."""
    command = [SYNOD, "put", key, value, "--endpoints", node.endpoint, "--timeout", "10m"]
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as client:
        try:
            yield
        finally:
            client.kill()
