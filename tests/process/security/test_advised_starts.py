"""Another account reads nothing through a command line that a message or the manual advises for starting a node,
unless that advice says that it opens the node."""

import os
import re
import subprocess
from pathlib import Path

import pytest

from synod_cluster import PATIENCE, ROOT, SYNOD, Skip

pytestmark = pytest.mark.needs("setpriv", "unshare", "ip")

# The script runs in its own network, and all of its processes end with it. $1 prepares, and $2 starts the node.
SCRIPT = r"""
ip link set lo up
ln -s "$ROOT/cluster-configs" . && ln -s "$(command -v synod)" etcd && cp cluster-configs/nodes-3.yaml cluster.yaml
store() {
  synod serve "$@" 2>store.log &
  until synod put a 1; do sleep 0.1; done
}
stop() { kill $! && wait $!; }
backup() { store --data-dir old --init && synod snapshot save backup.snap && stop; }
advice() { "$@" 2>&1 | grep -o "synod serve[^']*" | head -n 1; }
token() { advice "$@" | cut -d' ' -f4; }
eval "$1" >&2
eval "$2 2>node.log &"
until address=$(grep -oP 'serving clients on \K[0-9.:]+' node.log); do kill -0 $! || exec cat node.log; sleep 0.1; done
for uid in 0 61001; do
  setpriv --reuid $uid bash -c 'exec 3<>"/dev/tcp/$0" && printf "$1" >&3 && tail -n 1 <&3 && echo' "${address/://}" \
    'POST /v3/maintenance/status HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}'
done
"""
LOCAL = "synod cluster up -d; "
JOINER = "--peer 127.0.0.4:2380 --client 127.0.0.4:2379"
WITHOUT_N3 = LOCAL + "synod cluster stop n3 --kill; rm -r synod-data/n3; "
REPLACE_N3 = "until TOKEN=$(token synod member replace n3 %s); [ $TOKEN ]; do sleep 0.1; done"
RESTORE = "backup; synod snapshot restore backup.snap "

# What has to exist before a command of the manual works. The first row whose words the command has counts.
PREPARATIONS = {
    "--local-cluster": WITHOUT_N3 + REPLACE_N3 % "",
    "TOKEN --name n3": WITHOUT_N3 + REPLACE_N3 % "--peer 127.0.0.3:2380 --client 127.0.0.3:2379",
    "TOKEN --name n4": LOCAL + f"TOKEN=$(token synod member add {JOINER})",
    "--join 127.0.0.1": LOCAL + "curl -fs 127.0.0.1:2379/v3/cluster/member/add -d "
    """'{"peerURLs": ["http://127.0.0.4:2380"], "isLearner": true}'""",
    "survivor": "store --data-dir survivor --init; stop",
    "rescued.yaml": "i=1; sed 's/name: n\\([0-9]\\)/name: synod-\\1/' cluster.yaml >rescued.yaml; "
    + RESTORE
    + "--config rescued.yaml --node synod-1 --data-dir rescued-1",
    "new/n1": RESTORE + "--config cluster.yaml --node 1 --data-dir new/n1",
    "--node n2": RESTORE + "--config cluster.yaml --node n2 --data-dir var/lib/synod",
    "--config-file": "mkdir -p etc/etcd; echo 'name: a' >etc/etcd/etcd.conf.yml",
    "": "",
}
# Each of these leaves the command that a message advises in $line.
MESSAGES = {
    "member add": f"store; line=$(advice synod member add --learner {JOINER}); mkdir new; cd new",
    "member add, local": LOCAL + f"line=$(advice synod member add {JOINER})",
    "member replace, local": WITHOUT_N3 + 'until line=$(advice synod member replace n3); [ "$line" ]; do :; done',
    "snapshot restore": "backup; line=$(advice synod snapshot restore backup.snap)",
    "snapshot restore --data-dir": "backup; line=$(advice synod snapshot restore backup.snap --data-dir new)",
    "cluster up beside a store": "store; stop; line=$(advice synod cluster up -d)",
    "serve beside a cluster": LOCAL + 'synod cluster down; line=$(synod serve 2>&1 | grep -o "synod cluster up[^\']*");'
    ' $line -d; line="tail -f synod-data/n1.log >&2"',
}
# The pages that advise etcd's flags say this.
OPENS = "also the other accounts of its machine"
COMMAND = re.compile(
    r"^(?:\w+\$|#| )* *(?:build/)?((?:synod serve|synod etcd|\./etcd)(?: [^&\n]*?)?)(?: 2>.*| &.*)?$", re.M
)


def manual():
    """Gives each command that starts a node, with its page. It leaves out those that the page shortens."""
    pages = [
        page
        for files in ("README.md", "docs/**/*.md", "cluster-configs/*.yaml")
        for page in sorted(Path(ROOT).glob(files))
    ]
    found = {line: page for page in pages for line in COMMAND.findall(page.read_text())}
    return [pytest.param(line, page, id=line) for line, page in found.items() if not re.search(r"--check|\.\.\.", line)]


def another_account_is_served(folder, preparation, command):
    if os.getuid() != 0:
        raise Skip("needs root")
    path = f"{Path(SYNOD).resolve().parent}:{os.environ['PATH']}"
    result = subprocess.run(
        ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", "-ec", SCRIPT, "-", preparation, command],
        cwd=folder,
        env={"PATH": path, "ROOT": ROOT, "SYNOD_INIT_DELAY": "0"},
        capture_output=True,
        text=True,
        timeout=3 * PATIENCE,
        check=False,
    )
    answers = result.stdout.split("\n", 1)
    assert result.returncode == 0 and '"header"' in answers[0], result
    assert ('"header"' in answers[1]) != ("serves only its owner" in answers[1] or "another account" in answers[1])
    return '"header"' in answers[1]


@pytest.mark.needs("curl")
@pytest.mark.parametrize(("line", "page"), manual())
def test_a_command_of_the_manual(tmp_path, line, page):
    command = line.replace("10.0.0.", "127.0.0.").replace(" /", " ./")
    preparation = next(steps for words, steps in PREPARATIONS.items() if words in command)
    says_so = "synod serve" not in line and OPENS in " ".join(page.read_text().split())
    assert another_account_is_served(tmp_path, preparation, command.replace("TOKEN", "$TOKEN")) == says_so


@pytest.mark.parametrize("message", MESSAGES)
def test_a_command_of_a_message(tmp_path, message):
    assert not another_account_is_served(tmp_path, MESSAGES[message], 'eval "$line"')


@pytest.mark.parametrize(("defaults", "opens"), [("", True), ("SYNOD_ALLOW_LOCAL=0", False)])
def test_the_command_of_the_unit(tmp_path, defaults, opens):
    unit = Path(ROOT, "cluster-configs/synod.service").read_text()
    variables = " ".join(re.findall("^Environment=(.*)", unit, re.M))
    command = re.search("^ExecStart=/usr/local/bin/(.*)", unit, re.M)[1].replace(" /", " ./")
    preparation = "mkdir etc; cp cluster-configs/nodes-1.yaml etc/synod.yaml"
    assert another_account_is_served(tmp_path, preparation, f"{variables} {defaults} {command}") == opens
