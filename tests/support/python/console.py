"""Runs the console blocks of a page, and compares what they print where the page shows it.

A machine is a shell with a directory and a loopback address of its own. In an output, "..." stands
for any word, and TOKEN for one that later commands use. A line with only "..." stands for any lines.

A command has to succeed at once, unless its comment tells the reader something else:

    # fails                           It exits with 1, and the output on the page is its error.
    # fails: TEXT                     The same, and its error contains TEXT.
    # repeat until it succeeds        It runs again for as long as it fails.
    # repeat until it shows "TEXT"    It also runs again for as long as its output lacks TEXT.
"""

import contextlib
import functools
import os
import re
import signal
import subprocess
import tempfile
from pathlib import Path

from synod_cluster import PATIENCE, ROOT, SYNOD, wait_for

NETWORK = f"127.{1 + os.getpid() // 256 % 250}.{os.getpid() % 256}."  # in place of 10.0.0.
START = "".join(
    f"db{n}$ synod serve --config ../synod.yaml --node {n} --data-dir ./synod --wait-for-init &\n" for n in (1, 2, 3)
) + f"""\
you$ export SYNOD_ENDPOINTS={NETWORK}1:2379,{NETWORK}2:2379,{NETWORK}3:2379
you$ synod cluster init --timeout 1m
cluster ... is bootstrapped
you$ until synod put greeting hello; do sleep 1; done
OK
"""
# The cluster of docs/guide/production.md, with TLS and users, but without systemd. "you" acts as root.
CLUSTER = f"""\
you$ cp ../production.yaml ../synod.yaml && synod cert --config ../synod.yaml && ln -s you/certs ../synod
you$ export SYNOD_CACERT=$PWD/certs/ca.crt SYNOD_CERT=$PWD/certs/user-root.crt SYNOD_KEY=$PWD/certs/user-root.key
you$ export ETCDCTL_CACERT=$SYNOD_CACERT ETCDCTL_CERT=$SYNOD_CERT ETCDCTL_KEY=$SYNOD_KEY
{START}you$ synod user add root --no-password && synod auth enable
"""
# The same members without TLS, users and other settings.
PLAIN_CLUSTER = START
# Stand-ins for what a page does as root on a node: systemctl stops or starts the node, and chown does nothing.
SYSTEMD = "".join(
    f"db{n}$ chown() {{ :; }}; systemctl() {{ if [ $1 = stop ]; then kill $! && wait $!; "
    f"else synod serve --config ../synod.yaml --node {n} --data-dir ./synod --wait-for-init & fi; }}\n"
    for n in (1, 2, 3)
)


def localized(text):
    """The text with the addresses and paths that stand in for those of real machines."""
    return text.replace("10.0.0.", NETWORK).replace("/etc/", "../").replace("/mnt/", "../").replace("/var/lib/", "./")


def blocks(path, kind="console"):
    page = localized(Path(ROOT, path).read_text())
    found = re.findall(rf"```{kind}\n(.*?)```", page, re.S)
    assert kind != "console" or len(re.findall(r"\w\$ ", page)) == len(steps("".join(found))) > 0
    return found


def steps(text):
    return re.findall(r"^(\w+)\$ (.*)\n((?:(?!\w+\$ ).*\n)*)", text, re.M)


@contextlib.contextmanager
def machine(home, command=("bash",)):
    """A shell. The command must start it in the folder home."""
    home.mkdir(exist_ok=True)
    path = os.path.dirname(os.path.abspath(SYNOD)) + ":" + os.environ["PATH"]
    with open(home / "log", "w", encoding="utf-8") as log:
        shell = subprocess.Popen(command, stdin=subprocess.PIPE, stderr=log, cwd=home, bufsize=0,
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


def run(shell, home, command, patience):
    """Runs a command as its comment says, and gives what it has printed."""
    fails = re.search(r" # fails(?:: (.*))?$", command)
    repeat = re.search(r' # repeat until it (?:succeeds|shows "(.*)")$', command)
    assert fails or repeat or not re.search(" # (fails|repeat)", command), f"unknown comment: {command}"

    def attempt(redirection=""):
        code = home / "code"
        code.write_text("")
        shell.stdin.write(f"{{ {command}\n}} >out {redirection} </dev/null; echo $? >code\n".encode())
        return int(wait_for(code.read_text, command, patience, step=0.01))

    def is_done():
        return attempt() == 0 and one_line(repeat[1] or "") in one_line((home / "out").read_text())

    if fails:
        assert attempt("2>error") == 1 and not (home / "out").read_text(), command
        error = (home / "error").read_text()
        assert (fails[1] or "") in error, f"{command} printed: {error}"
        return error
    if repeat:
        wait_for(is_done, command, patience, step=0.1)
    else:
        assert attempt() == 0, command
    return (home / "out").read_text()


def one_line(text):
    return " ".join(text.split())


def match_output(shown, printed):
    """Compares word by word, because a page may wrap a long line. Only whole lines can be left out."""
    pattern = ""
    for line in shown.splitlines():
        if line == "...":
            pattern += r"(?:^.*\n)*"
        else:
            pattern += "".join(re.escape(word) + r"\s" for word in line.split())
    pattern = pattern.replace(r"\.\.\.", r"\S+").replace("TOKEN", r"(\S+)")
    lines = "".join(one_line(line) + "\n" for line in printed.splitlines() if line.strip())
    return re.fullmatch(pattern or r"(?s:.*)", lines, re.M)


def runner(root, shell_of, patience=PATIENCE):
    """Gives a function that runs a block. The prompt "each" stands for db1, db2 and db3 in turn."""
    token = ""

    def run_block(text):
        nonlocal token
        for prompt, command, shown in steps(text):
            for name in ("db1", "db2", "db3") if prompt == "each" else (prompt,):
                printed = run(shell_of(name), root / name, command.replace("TOKEN", token), patience)
                match = match_output(shown, printed)
                assert match, f"{command} printed: {printed}"
                token = match[1] if match.groups() else token
    return run_block


@contextlib.contextmanager
def console():
    """Gives a function that runs a block. /etc/synod.yaml has the members of docs/guide/production.md."""
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="synod-test-")))
        config = blocks("docs/guide/production.md", "yaml")[0]
        (root / "synod.yaml").write_text(config.split("\nnode:")[0])
        # The nodes share one machine here, so they cannot all listen on 0.0.0.0.
        (root / "production.yaml").write_text(re.sub(r"node:\n  listen_metrics: .*\n", "", config))
        yield runner(root, functools.cache(lambda name: stack.enter_context(machine(root / name))))
