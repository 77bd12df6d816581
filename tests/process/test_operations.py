#!/usr/bin/env python3
"""Runs the commands of docs/operations.md, and compares what they print where the page shows it.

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

from synod_cluster import ROOT, SYNOD, run_cases, wait_for


@contextlib.contextmanager
def machine(home):
    home.mkdir()
    path = os.path.dirname(os.path.abspath(SYNOD)) + ":" + os.environ["PATH"]
    with open(home / "log", "w", encoding="utf-8") as log:
        shell = subprocess.Popen(["bash"], stdin=subprocess.PIPE, stderr=log, cwd=home, bufsize=0,
                                 env={"PATH": path}, start_new_session=True)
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


def test_every_command_of_the_page_works():
    page = Path(ROOT, "docs/operations.md").read_text()
    page = page.replace("10.0.0.", f"127.{1 + os.getpid() // 256 % 250}.{os.getpid() % 256}.")
    page = page.replace("/etc/", "../").replace("/var/lib/", "./")
    blocks = "".join(re.findall(r"```console\n(.*?)```", page, re.S))
    steps = re.findall(r"^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", blocks, re.M)
    assert len(steps) == page.count("$ ") > 0
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="synod-test-")))
        (root / "synod.yaml").write_text(re.search(r"```yaml\n(.*?)```", page, re.S)[1])
        shells = {name: stack.enter_context(machine(root / name)) for name in {s[0] for s in steps}}
        token = ""
        for name, command, shown in steps:
            printed = run(shells[name], root / name, command.replace("TOKEN", token))
            pattern = re.escape(" ".join(shown.split())).replace(r"\.\.\.", r"\S+")
            match = re.fullmatch(pattern.replace("TOKEN", r"(\S+)") or ".*", printed)
            assert match, f"{command} printed: {printed}"
            token = match[1] if match.groups() else token


run_cases(globals(), need=(SYNOD, "curl", "etcdctl"))
