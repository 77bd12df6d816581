"""`synod why` points out a far leader, and the command that it prints helps (docs/guide/networks.md)."""

import re

from synod_cluster import CALL_TIMEOUT, OK, LocalCluster, synod, wait_for


def test_the_printed_command_moves_the_lead_away_from_a_far_node():
    with LocalCluster(3) as c:

        def why(pattern):
            result = synod("why", "--dir", c.dir)
            return result.returncode == OK and re.search(pattern, result.stdout.decode())

        def far_leader():
            """On a busy machine, the lead may move by itself."""
            synod("member", "lead", "n3", "--dir", c.dir)
            return why(r"warning: n3: leads from far away.* \d+ ms .*'synod (member update (n[12]) --priority 1) --dir")

        c.command("up", "--detach")
        c.command("slow", "n3", "20ms")
        command, nearer = wait_for(far_leader, "a warning about n3").groups()
        assert synod(*command.split(), "--dir", c.dir, "--timeout", CALL_TIMEOUT).returncode == OK
        wait_for(lambda: why(f"leader {nearer}\nnothing is wrong"), f"{nearer} to lead")
