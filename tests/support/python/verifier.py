"""`synod-sim verify` in the background, while a test breaks its cluster."""

import contextlib
import re
import signal
import subprocess
from pathlib import Path

from synod_cluster import PATIENCE, wait_for
from synod_sim import SIM

UNDECIDED = 3


class Verifier:
    def __init__(self, cluster, *flags, endpoints=None):
        self.folder = Path(cluster.dir)
        command = [SIM, "verify", "--endpoints", ",".join(endpoints or cluster.endpoints), *flags]
        with (self.folder / "verify.out").open("w") as out:
            self.process = subprocess.Popen(command, stdout=out, stderr=out, cwd=self.folder)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        self.process.kill()
        self.process.wait()
        if failure:
            print(self.output())

    def output(self):
        return (self.folder / "verify.out").read_text()

    def counts(self, column, least=1):
        """Waits until the lines from now on add up to this many "writes", "reads" or "failed" calls."""
        start = len(self.output())
        line = re.compile(r"^ *\d+s +(?P<writes>\d+) +(?P<reads>\d+) +(?P<failed>\d+) ", re.M)

        def total():
            return sum(int(m[column]) for m in line.finditer(self.output(), start))

        wait_for(lambda: total() >= least, column, progress=total)

    def wait_changed_key(self):
        """Waits until a write has changed a key. The column also counts failed comparisons and deletes of
        missing keys, but about half of the writes are puts."""
        self.counts("writes", 30)

    def wait_each_kind(self):
        """Waits until each kind of call has been answered, because a kind that only fails leaves no verdict.
        The rarest kind is one in 22 reads, so fewer than one in 100 million runs miss it."""
        self.counts("reads", 400)

    def interrupt(self):
        self.process.send_signal(signal.SIGINT)

    def ends(self, code, *patterns):
        assert self.process.wait(PATIENCE) == code
        for pattern in patterns:
            assert re.search(pattern, self.output()), pattern


@contextlib.contextmanager
def across_lost_disk(c, *flags):
    """Starts the cluster, and gives a verifier under which it has gone back to its empty state."""
    empty = Path(c.dir, "empty")
    c.start()
    c.stop()
    c.save_data(empty)
    c.start()
    with Verifier(c, *flags) as v:
        v.counts("writes", 40)
        c.kill()
        c.restore_data(empty)
        c.start()
        yield v
