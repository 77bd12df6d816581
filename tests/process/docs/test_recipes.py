"""Runs the scripts of docs/guide/recipes.md word for word, with TLS and users, and makes them fail.

The TTL is short, so a slow machine may lose further leases. Every check allows for that.
"""

import contextlib
import json
import os
import signal
import subprocess
from base64 import b64decode
from pathlib import Path

import pytest

from console import CLUSTER, START, blocks, console
from synod_cluster import PATIENCE, wait_for

pytestmark = pytest.mark.needs("jq", "setpriv")

PAGE = "docs/guide/recipes.md"
(FIRST_TASK,) = blocks(PAGE)


class Application:
    """The admin machine of the production guide, with the page's scripts in its home directory."""

    def __init__(self, run, environment):
        self.run = run
        self.env = {**environment, "TTL": "2"}
        self.home = Path(environment["PWD"])
        self.started = []
        for script in blocks(PAGE, "bash"):
            (self.home / script.split()[1].rstrip(":")).write_text(script)

    def call(self, *command, check=True):
        return subprocess.run(
            command, cwd=self.home, env=self.env, stdout=subprocess.PIPE, text=True, check=check, timeout=2 * PATIENCE
        )

    def synod(self, *words):
        return self.call("synod", *words, "--timeout", f"{PATIENCE}s").stdout

    def get(self, key):
        return self.synod("get", key).removeprefix(f"{key}\n").removesuffix("\n")

    def submit(self, task, text):
        return self.call("bash", "submit.sh", task, text, check=False).returncode

    def start(self, name, *command):
        """Starts a script in a process group of its own. What it prints goes to the file `name`."""
        with open(self.home / name, "w", encoding="utf-8") as log:
            self.started.append(
                subprocess.Popen(
                    ["bash", *command], cwd=self.home, env=self.env, stdout=log, stderr=log, start_new_session=True
                )
            )
        return self.started[-1]

    def read(self, name):
        return (self.home / name).read_text() if (self.home / name).exists() else ""

    def restart_nodes(self):
        for name, line in zip(("db1", "db2", "db3"), START.splitlines(), strict=False):
            self.run(f"{name}$ kill -9 $!; wait\n{line}\n")
        for endpoint in self.env["SYNOD_ENDPOINTS"].split(","):
            self.run(f"you$ until synod get app/ --endpoints {endpoint}; do sleep 1; done\n")


@contextlib.contextmanager
def paused(script):
    os.killpg(script.pid, signal.SIGSTOP)
    yield
    os.killpg(script.pid, signal.SIGCONT)


@pytest.fixture
def app(tmp_path):
    (add_user,) = (block for block in blocks("docs/guide/production.md") if "synod user add app" in block)
    with console() as run:
        run(f"{CLUSTER}{add_user}you$ jq -n env >{tmp_path}/env\n")
        application = Application(run, json.loads((tmp_path / "env").read_text()))
        yield application
        for script in application.started:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(script.pid, signal.SIGKILL)
            script.wait()


def test_the_commands_of_the_page(app):
    app.run(FIRST_TASK)
    assert app.submit("1", "a retry after the task has finished") == 1
    text = 'two\nlines, "quoted" \\ \t\b\f é'
    assert app.submit("2", text) == 0
    assert wait_for(lambda: app.get("app/result/2"), "the result") == 'TWO\nLINES, "QUOTED" \\ \t\b\f é'
    assert not app.synod("get", "--prefix", "app/queue/task/")


@pytest.mark.long
def test_discovery_follows_deaths_pauses_restarts_and_compactions(app):
    def expect(*addresses):
        wait_for(lambda: app.read("web.list").split() == list(addresses), f"the list {addresses}")

    first, second = (app.start(name, "register.sh", f"{name}:80") for name in "ab")
    app.synod("put", "app/web/old:80", "up")
    consumer = app.start("consumer", "discover.sh")
    expect("a:80", "b:80", "old:80")
    first.kill()  # only the shell, so its keep-alive has to notice
    expect("b:80", "old:80")
    with paused(second):
        expect("old:80")
    expect("b:80", "old:80")

    with paused(consumer):
        app.restart_nodes()
        app.synod("put", "app/web/c:80", "up")
    expect("b:80", "c:80", "old:80")
    assert "compacted" not in app.read("consumer")

    with paused(consumer):
        app.restart_nodes()
        app.synod("del", "app/web/c:80")
        app.synod("del", "app/web/old:80")
        app.synod("put", "app/web/d:80", "up")
        app.run("you$ synod compact now --cert certs/user-root.crt --key certs/user-root.key --timeout 1m\n")
        for endpoint in app.env["SYNOD_ENDPOINTS"].split(","):  # each node has applied the compaction
            app.synod("get", "app/web/", "--endpoints", endpoint)
    expect("b:80", "d:80")
    assert "compacted" in app.read("consumer")


@pytest.mark.long
def test_a_paused_leader_is_fenced_off(app):
    def expect(name):
        wait_for(lambda: app.get("app/report").startswith(name), f"a report of {name}")

    ada = app.start("ada", "lead.sh", "ada")
    expect("ada")
    with paused(ada):
        bob = app.start("bob", "lead.sh", "bob")
        expect("bob")
    wait_for(lambda: "stepping down" in app.read("ada"), "the old leader's next write")
    bob.kill()
    expect("ada")

    tokens, revision = [], 0
    while kvs := json.loads(app.synod("get", "app/report", "--rev", str(revision), "-w", "json")).get("kvs"):
        tokens.append(int(b64decode(kvs[0]["value"]).split(b":")[1]))
        revision = kvs[0]["mod_revision"] - 1
    assert len(set(tokens)) >= 3 and tokens == sorted(tokens, reverse=True), tokens


@pytest.mark.long
def test_tasks_return_from_dead_slow_and_failing_workers(app):
    def start_slow_worker(name, task):
        """Returns when the worker runs the task, which it finishes once the file `go` exists."""
        wait = "until [ -e go ] || [ ! -e lib.sh ]; do sleep 0.1; done"  # also ends if the test is over
        worker = app.start(name, "work.sh", name, "sh", "-c", f"echo running >&2; {wait}; echo {name}")
        assert app.submit(task, "input") == 0
        wait_for(lambda: "running" in app.read(name), f"{name} to run its task")
        return worker

    start_slow_worker("dead", "1").kill()
    wait_for(lambda: not app.get("app/queue/claim/1"), "the claim to expire")
    slow = start_slow_worker("slow", "2")
    with paused(slow):
        assert app.submit("0", "poison") == 0
        app.start("healthy", "work.sh", "healthy", "grep", "-v", "poison")
        wait_for(lambda: app.get("app/result/1") and app.get("app/result/2"), "both results")
        wait_for(lambda: app.read("healthy").count("gave up 0") >= 2, "the failing task to return")
        app.synod("del", "app/queue/task/0")
        (app.home / "go").touch()
    wait_for(lambda: "gave up" in app.read("slow"), "the slow worker's result")
    assert app.synod("get", "--prefix", "app/result/", "--print-value-only").split() == ["input", "input"]
    assert not app.synod("get", "--prefix", "app/queue/task/")
