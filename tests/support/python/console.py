"""Runs the console blocks of a page, and compares what they print where the page shows it.

A machine is a shell with a directory and a loopback address of its own. In an output, "..." stands
for any word, and TOKEN for one that later commands use.
"""

import contextlib
import os
import re
import signal
import subprocess
import tempfile
from pathlib import Path

from synod_cluster import ROOT, SYNOD, wait_for

NETWORK = f"127.{1 + os.getpid() // 256 % 250}.{os.getpid() % 256}."  # in place of 10.0.0.


def blocks(path, kind="console"):
    page = Path(ROOT, path).read_text().replace("10.0.0.", NETWORK)
    page = page.replace("/etc/", "../").replace("/mnt/", "../").replace("/var/lib/", "./")
    found = re.findall(rf"```{kind}\n(.*?)```", page, re.S)
    assert kind != "console" or len(re.findall(r"\w\$ ", page)) == len(steps("".join(found))) > 0
    return found


def steps(text):
    return re.findall(r"^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", text, re.M)


@contextlib.contextmanager
def machine(home):
    home.mkdir()
    path = os.path.dirname(os.path.abspath(SYNOD)) + ":" + os.environ["PATH"]
    with open(home / "log", "w", encoding="utf-8") as log:
        shell = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stderr=log, cwd=home, bufsize=0,
                                 env={"PATH": path, "SYNOD_INIT_DELAY": "0"}, start_new_session=True)
    try:
        shell.stdin.write(b"sleep() { command sleep 0.1; }\n")
        yield shell
    except Exception:
        print(home.name, *(home / "log").read_text().splitlines()[-10:], sep="\n    ")
        raise
    finally:
        os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()


def run(shell, home, command):
    code = home / "code"
    code.write_text("")
    shell.stdin.write(f"{{ {command}\n}} >out </dev/null; echo $? >code\n".encode())
    assert wait_for(code.read_text, command, step=0.01) == "0\n", command
    return " ".join((home / "out").read_text().split())


@contextlib.contextmanager
def console():
    """Gives a function that runs a block. /etc/synod.yaml is that of docs/guide/operations.md."""
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="synod-test-")))
        (root / "synod.yaml").write_text(blocks("docs/guide/operations.md", "yaml")[0])
        shells, token = {}, ""

        def run_block(text):
            nonlocal token
            for name, command, shown in steps(text):
                if name not in shells:
                    shells[name] = stack.enter_context(machine(root / name))
                printed = run(shells[name], root / name, command.replace("TOKEN", token))
                pattern = re.escape(" ".join(shown.split())).replace(r"\.\.\.", r"\S+")
                match = re.fullmatch(pattern.replace("TOKEN", r"(\S+)") or ".*", printed)
                assert match, f"{command} printed: {printed}"
                token = match[1] if match.groups() else token
        yield run_block
