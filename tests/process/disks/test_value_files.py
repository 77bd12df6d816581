# run-tests: also in tsan-test
"""Value files in real nodes (docs/internals/storage-format.md)."""

import base64
import json
import re

from console import NETWORK, blocks, console
from synod_cluster import OK, REFUSED, Cluster, synod, wait_for

SETTINGS = {
    "timing": {"election_ms": 300, "gossip_ms": 50},
    "limits": {"log_keep_entries": 8},
    "storage": {"flush_ms": 20, "scrub_pause_ms": 50},
}


def value(number):
    return f"<{number}>" * 3000


def fill(c, count):
    c.start()
    for i in range(count):
        c.put(f"k{i}", value(i))
    wait_for(lambda: c.cli("hash").returncode == OK, "the values to be on all disks")


def flip(node):
    [path] = node.files("state*/*.val")
    with open(path, "r+b") as file:
        file.seek(file.read().index(b"<1>"))
        file.write(b"=")
    return path.name


def test_the_scrubber_finds_a_flipped_bit_and_the_node_rebuilds_its_value_files():
    with Cluster(sections=SETTINGS) as c:
        fill(c, 30)
        name = flip(c[3])
        c[3].says(f"{name} is damaged at offset")
        wait_for(lambda: c[3].files("damaged-*") and c[3].ready(), "the rebuild")
        wait_for(lambda: c.cli("hash").returncode == OK, "equal hashes")
        assert c.get("k1", node=3) == value(1) and c[3].files("state*/*.val")


def test_offline_tools_read_value_files_and_name_a_damaged_one():
    def dump(code):
        done = synod("dump", "state", "--data-dir", c[1].data_dir)
        assert done.returncode == code, done
        assert "unknown" not in [json.loads(line)["type"] for line in done.stdout.splitlines()]
        return [i for i in range(3) if base64.b64encode(value(i).encode()) in done.stdout]

    with Cluster(nodes=1) as c, Cluster(nodes=1) as restored:
        fill(c, 3)
        assert synod("snapshot", "save", f"{c.dir}/backup", "--endpoints", c[1].endpoint).returncode == OK
        c.stop()
        assert dump(OK) == [0, 1, 2]
        name = flip(c[1])
        checked = synod("check", "--data-dir", c[1].data_dir)
        assert checked.returncode == REFUSED and name.encode() in checked.stdout, checked
        assert dump(REFUSED) == [0, 2]
        c[1].files("state/CURRENT")[0].unlink()
        assert dump(REFUSED) == [0, 2]

        assert (
            synod(
                "snapshot",
                "restore",
                f"{c.dir}/backup",
                "--node",
                "1",
                "--config",
                restored.config_path,
                "--data-dir",
                restored[1].data_dir,
            ).returncode
            == OK
        )
        assert restored[1].files("state*/*.val")
        restored.start()
        assert restored.get("k1") == value(1)


def test_the_page_on_stores():
    """Sequence numbers and the names of value files are random, and the size of the segment depends on timing."""
    page = "".join(blocks("docs/internals/stores.md")).replace("127.0.0.1", NETWORK + "1")
    page = re.sub(r"\b\d{17}\b|\b[0-9a-f]{16}(?=\.val)|\b\d+(?= log/)", "...", page)
    with console() as run:
        try:
            run(f"you$ export SYNOD_ENDPOINTS={NETWORK}1:2379\n" + page)
        finally:
            run("you$ synod cluster down; true\n")
