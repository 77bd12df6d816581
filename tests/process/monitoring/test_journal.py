"""The priorities that log lines carry when stderr leads to systemd's journal."""

import json
import os
import re
import socket
import subprocess
from pathlib import Path

import pytest

from synod_cluster import LOCAL, PATIENCE, SYNOD, Cluster


def stream(path):
    path.touch()
    return {"JOURNAL_STREAM": f"{path.stat().st_dev}:{path.stat().st_ino}"}


@pytest.mark.parametrize("form", ["text", "json"])
def test_each_line_of_a_node_has_the_priority_of_its_level(form):
    with Cluster(nodes=1) as c:
        c[1].start("--log-format", form, env=stream(Path(c[1].log_path)) | {"ETCD_NAME": "draws a warning"})
        c.wait_ready(1)
        c[1].stop()
        found = {
            (line[:3], json.loads(line[3:])["level"] if form == "json" else line.split()[1].lower())
            for line in c[1].log().splitlines()
        }
    assert found == {("<4>", "warn"), ("<6>", "info")}


@pytest.mark.parametrize(
    ("form", "journal", "start"),
    [
        ("text", "log", "<3>synod serve: "),
        ("json", "log", '<3>{"level":"error",.*"msg":"synod serve: '),
        ("text", "other", "synod serve: "),
    ],
)
def test_the_last_line_has_a_priority_unless_stderr_was_redirected(tmp_path, form, journal, start):
    command = [SYNOD, "serve", "--log-format", form, "--config", tmp_path / "missing"]
    with open(tmp_path / "log", "w") as log:
        env = os.environ | stream(tmp_path / journal)
        assert subprocess.run(command, stderr=log, env=env, timeout=PATIENCE, check=False).returncode == LOCAL
    assert re.match(start, (tmp_path / "log").read_text())


@pytest.mark.parametrize(("output", "stdout"), [("file", "journal"), ("stdout", "file"), ("stdout", "journal")])
def test_log_outputs_has_priorities_only_if_it_leads_to_the_journal(tmp_path, output, stdout):
    env = os.environ | stream(tmp_path / "journal")
    with (
        socket.create_server(("127.0.0.1", 0)) as taken,  # The node ends because its port is in use.
        open(tmp_path / "journal", "a") as err,
        open(tmp_path / stdout, "a") as out,
    ):
        url = f"http://127.0.0.1:{taken.getsockname()[1]}"
        command = [SYNOD, "etcd", "--log-outputs", output, "--listen-peer-urls=http://127.0.0.1:0"]
        command += ["--listen-client-urls", url, "--advertise-client-urls", url]
        subprocess.run(command, stdout=out, stderr=err, cwd=tmp_path, env=env, timeout=PATIENCE, check=False)
    target = stdout if output == "stdout" else output
    lines = (tmp_path / target).read_text().splitlines()
    assert {line.startswith("<") for line in lines} == {target == "journal"}, lines
