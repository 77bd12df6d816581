"""`synod why` warns of each certificate that a node depends on (docs/guide/tls.md)."""

import re
import subprocess
from pathlib import Path

import pytest

from synod_cluster import OK, Cluster, synod, wait_for

pytestmark = pytest.mark.needs("openssl")


def issue(c, folder, days=365):
    assert synod("cert", "--dir", f"{c.dir}/{folder}", "--config", c.config_path, "--days", days).returncode == OK


def edition(c, folder, days):
    """Returns the CA of this folder with another end, which is in the past for negative days."""
    Path(c.dir, "index").write_text("")
    Path(c.dir, "ca.cnf").write_text(
        "[ca]\ndatabase=index\nnew_certs_dir=.\nserial=serial\npolicy=any\nx509_extensions=signs\n"
        "[any]\ncommonName=optional\n[signs]\nbasicConstraints=CA:true\n"
    )
    script = f"""openssl ca -batch -config ca.cnf -name ca -notext -md sha256 -rand_serial -preserveDN \
        -cert {folder}/ca.crt -keyfile {folder}/ca.key -ss_cert {folder}/ca.crt \
        -startdate 200101000000Z -enddate $(date -ud '{days} days' +%y%m%d%H%M%SZ)"""
    return subprocess.check_output(script, shell=True, cwd=c.dir, text=True)


def days_left(result):
    """Returns the days that each certificate in a warning has left, with 0 for one that has expired."""
    assert result.returncode == OK, result
    found = re.findall(r"warning: n1: (.*) (?:expires within (\d+) h|has expired)", result.stdout.decode())
    return {name: round(int(hours or 0) / 24) for name, hours in found}


def trust(c, *authorities, **settings):
    Path(c.dir, "peers.crt").write_text("".join(authorities))
    c.sections["tls"] = {"peer_cert": "own/node-n1.crt", "peer_key": "own/node-n1.key", "peer_ca": "peers.crt"}
    c.sections["tls"] |= settings
    c.write_config()


def test_all_four_files_are_named_and_the_exit_code_stays_zero():
    with Cluster(nodes=1) as c:
        issue(c, "clients", days=2)
        issue(c, "own", days=4)
        Path(c.dir, "ca.crt").write_text(edition(c, "clients", 3))
        files = {"cert": "clients/node-n1.crt", "key": "clients/node-n1.key", "ca": "ca.crt"}
        trust(c, edition(c, "own", 5), client_certs="optional", **files)
        c[1].start()
        flags = ["--cacert", f"{c.dir}/clients/ca.crt"]
        wait_for(lambda: c.cli("get", "k", flags=flags).returncode == OK, "a read")
        expected = {"the certificate": 2, "a CA in tls.ca": 3, "the peer certificate": 4, "a CA in tls.peer_ca": 5}
        assert days_left(c.cli("why", flags=flags)) == expected


@pytest.mark.parametrize(
    ("authorities", "days"),
    [
        pytest.param([("own", 99), ("other", 7)], 7, id="any CA may have signed a peer"),
        pytest.param([("own", 3), ("own", 99)], None, id="a reissued CA does not count"),
        pytest.param([("other", -1), ("own", 7)], 7, id="a leftover hides nothing"),
        pytest.param([("own", -1), ("other", 99)], 0, id="the node's own CA is no leftover"),
        pytest.param([("other", -1)], 0, id="the only CA is no leftover"),
    ],
)
def test_which_ca_of_a_file_counts(authorities, days):
    with Cluster(nodes=1) as c:
        issue(c, "own")
        issue(c, "other")
        trust(c, *(edition(c, *authority) for authority in authorities))
        c.start()
        assert days_left(c.cli("why")).get("a CA in tls.peer_ca") == days
