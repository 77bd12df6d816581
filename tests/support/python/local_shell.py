"""A user's shell for local clusters, in a network of its own, so the default ports are free."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from machines import Namespace
from synod_cluster import OK, ROOT, SYNOD, synod

BIN = Path(SYNOD).resolve().parent


class Shell:
    def __init__(self, net: Namespace, home: Path) -> None:
        self.net, self.home = net, home
        unset = [f"-u{name}" for name in os.environ if name.startswith(("SYNOD_", "MAKE", "MFLAGS"))]
        self.prefix = ["env", *unset, "-C", str(home), f"PATH={BIN}:{os.environ['PATH']}", "sh", "-ec"]

    def __call__(self, line: str, code: int = OK) -> str:
        result = self.net.attempt(*self.prefix, f"exec 2>&1; {line}")
        assert result.returncode == code, result
        return result.stdout

    def make(self, variables: str, code: int = OK, env: str = "") -> str:
        """Runs the last command of `make cluster`, so nothing is installed or built."""
        recipe = self(f"{env} make -snC '{ROOT}' cluster BRIEF_SUBMAKE=: DETACH=1 {variables}")
        return self("MAKELEVEL=1 " + recipe[recipe.index("synod cluster up") :], code)


def shell_in(home: Path) -> Iterator[Shell]:
    """The body of a fixture, which stops all clusters at its end."""
    with contextlib.ExitStack() as stack:
        yield Shell(Namespace(stack, ["unshare", "--user", "--map-root-user", "--net"]), home)
        for file in home.rglob("cluster.yaml"):
            synod("cluster", "down", "--dir", file.parent)
