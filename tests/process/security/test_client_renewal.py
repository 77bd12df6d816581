"""Commands that run for months follow their certificates, and say why they wait."""

import contextlib
import os
import shutil
import subprocess
from pathlib import Path

from synod_cluster import OK, PATIENCE, SYNOD, Cluster, synod, wait_for

# Each command, and words that it prints again once it has reconnected.
COMMANDS = {
    "watch k --rev 1": "resuming at",
    "elect e --listen": "resuming at",
    "lease keep-alive {lease}": "keepalived",
    "archive run {dir}/archive": "following ",
    "lock held --ttl 1h": None,
}


def test_commands_take_renewed_files_and_keep_the_old_ones_until_then():
    def install(authority, *folders):
        for folder in folders:
            shutil.copytree(top / authority, top / folder, dirs_exist_ok=True)

    def flags(folder):
        files = {"cacert": "ca.crt", "cert": "user-root.crt", "key": "user-root.key"}
        return [
            f"--endpoints={c[1].endpoint}",
            f"--timeout={PATIENCE / 3:.0f}s",  # A request in flight reports its failure only after this.
            *(f"--{k}={top / folder / v}" for k, v in files.items()),
        ]

    def all_say(text=None):
        for command, (process, log) in running.items():
            words = text or COMMANDS[command] or ""
            wait_for(
                lambda w=words, f=log, p=process: w in f.read_text() or p.poll() is not None, f"{command}: {words}"
            )
            assert process.poll() is None, log.read_text()

    def stop_node():
        c[1].kill()
        all_say("connection refused")
        for command, (_, log) in running.items():
            if COMMANDS[command]:  # The lock may not have reconnected, and would not repeat its reason.
                os.truncate(log, 0)

    tls = {"cert": "node/node-n1.crt", "key": "node/node-n1.key", "ca": "node/ca.crt"}
    with Cluster(1, sections={"tls": tls}) as c, contextlib.ExitStack() as stack:
        top, running = Path(c.dir), {}
        for authority in "old", "new":
            assert synod("cert", "--dir", top / authority, "--config", c.config_path).returncode == OK
        install("old", "node", "client")
        c[1].start()
        wait_for(lambda: synod("put", "k", "v", *flags("old")).returncode == OK, "a put")
        assert synod("put", "e/leader", "v", "--ttl", "1h", *flags("old")).returncode == OK
        lease = synod("lease", "grant", "30", *flags("old")).stdout.split()[1].decode()
        for number, command in enumerate(COMMANDS):
            log = top / f"command{number}.txt"
            words = command.format(lease=lease, dir=top).split()
            with log.open("a") as out:
                process = subprocess.Popen([SYNOD, *words, *flags("client")], stdout=out, stderr=out)
            stack.callback(stack.enter_context(process).kill)
            running[command] = process, log
        all_say("\n")
        wait_for(lambda: "added the base" in running["archive run {dir}/archive"][1].read_text(), "a base")

        stop_node()
        shutil.copy(top / "new/user-root.key", top / "client")
        c[1].start()
        all_say("keeping the previous TLS files")
        all_say()

        stop_node()
        install("old", "client")
        install("new", "node")
        c[1].start()
        all_say("--cacert")
        install("new", "client")
        all_say()
        running["lock held --ttl 1h"][0].terminate()
        wait_for(lambda: synod("get", "held/", "--prefix", "--count-only", *flags("new")).stdout == b"0\n", "a release")
