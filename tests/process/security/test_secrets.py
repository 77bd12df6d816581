"""No password is empty, and other accounts see no secret in a file or in the list of processes."""

import os
import stat
import subprocess
from pathlib import Path

import pytest

from gateway_calls import post
from synod_cluster import OK, SYNOD, Cluster, LocalCluster, free_ports, synod, wait_for


@pytest.fixture(autouse=True)
def usual_umask():
    before = os.umask(0o022)
    yield
    os.umask(before)


def command_line(pid):
    return Path(f"/proc/{pid}/cmdline").read_text()


def readable_by_others(folder):
    for path in Path(folder).iterdir():
        mode = path.stat().st_mode
        if stat.S_ISDIR(mode) and mode & 0o011:
            yield from readable_by_others(path)
        elif stat.S_ISREG(mode) and mode & 0o044:
            yield path


def test_an_empty_password_never_logs_in():
    with Cluster(nodes=1, sections={"auth": {"bcrypt_cost": 4}}) as c:
        c.start()
        for name, password in ("root", ""), ("ada", "x"):
            assert post(c[1], "auth/user/add", {"name": name, "password": password})[0] == 200
        assert synod("auth", "enable", "--endpoints", c[1].endpoint).returncode == OK
        status, reply = post(c[1], "auth/authenticate", {"name": "root", "password": ""})
        assert status == 400 and "authentication failed" in reply["message"], reply
        assert "token" in post(c[1], "auth/authenticate", {"name": "ada", "password": "x"})[1]


def test_other_accounts_find_no_key_in_a_local_cluster():
    with LocalCluster(nodes=2) as c:
        Path(c[1].log_path).write_text("slow request: Put key=hidden\n")  # as release 1.9.0 left it
        c.command("up", "--detach")
        c.put("hidden", "hidden")
        c.command("down")
        readable = list(readable_by_others(c.dir))
        assert Path(c.config_path) in readable and Path(c[2].log_path) not in readable
        assert [path for path in readable if b"hidden" in path.read_bytes()] == []


def test_the_log_file_of_etcds_flags_is_private():
    with Cluster(nodes=1) as c:
        client, peer = (f"http://127.0.0.1:{port}" for port in free_ports(2))
        c[1].spawn(
            [
                SYNOD,
                "etcd",
                "--log-outputs=etcd.log",
                f"--listen-peer-urls={peer}",
                f"--listen-client-urls={client}",
                f"--advertise-client-urls={client}",
            ]
        )
        log = Path(c.dir, "etcd.log")
        wait_for(log.exists, "the log")
        assert stat.S_IMODE(log.stat().st_mode) == 0o600


def test_the_list_of_processes_shows_no_join_token_and_no_new_password():
    with Cluster(nodes=1) as c:
        c.start()
        peer, client = (f"127.0.0.1:{port}" for port in free_ports(2))
        member = "--name=n2", f"--peer={peer}", f"--client={client}"
        added = synod("member", "add", *member, "--endpoints", c[1].endpoint)
        join = added.stdout.decode().splitlines()[-1].split()[1:]
        c[1].pause()  # so that both commands have to wait
        for words, secret in (join, join[2]), (["user", "add", "ada:lovelace", "--timeout=1h"], "lovelace"):
            environment = os.environ | {"SYNOD_ENDPOINTS": c[1].endpoint}
            with subprocess.Popen([SYNOD, *words], cwd=c.dir, env=environment) as process:
                try:
                    wait_for(lambda: "********" in command_line(process.pid), "the secret to be overwritten")
                    assert secret not in command_line(process.pid)
                finally:
                    process.kill()
