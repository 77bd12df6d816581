# run-tests: needs all
"""The present build has everything that a release has offered (docs/guide/upgrades.md).

tests/releases/interface.txt lists what each release added. Never take a line out: if a test
here fails, bring the item back.
"""

import contextlib
import os
import re
from pathlib import Path

import interface
from synod_cluster import OK, ROOT, SYNOD, Cluster, Timeout, synod, wait_for

BUILD = interface.Build(ROOT, os.path.dirname(SYNOD))
RELEASES = interface.recorded()


def released(kind, releases=RELEASES):
    return {line.split(" ", 1)[1] for release in releases for line in RELEASES[release] if line.startswith(f"{kind} ")}


def assert_none_missing(kind, present):
    expected = released(kind)
    assert expected, f"no release lists a {kind}"
    missing = sorted(expected - present)
    assert not missing, "released, but gone:" + "".join(f"\n    {kind} {item[:200]}" for item in missing)


def test_commands():
    assert_none_missing("command", interface.commands(BUILD))


def test_flags():
    assert_none_missing("flag", interface.flags(BUILD))


def test_environment_variables():
    assert_none_missing("variable", interface.variables(BUILD))


def test_settings():
    # A file can give each setting only one value, so each release gets its own file.
    accepted = [interface.settings(BUILD, released("setting", [release])) for release in RELEASES]
    assert_none_missing("setting", set().union(*accepted))


def test_json_fields():
    assert_none_missing("field", interface.fields(BUILD))


def test_fields_of_the_client_api():
    assert_none_missing("message", interface.messages(BUILD))


def test_routes():
    assert_none_missing("route", interface.routes(BUILD, released("route")))


def test_metrics():
    with BUILD.cluster(3) as c:
        c.put("a", "1")
        with contextlib.suppress(Timeout):
            wait_for(lambda: released("metric") <= interface.metrics_of(c), "the metrics about peers")
        assert_none_missing("metric", interface.metrics_of(c))


def test_names_of_fault_scripts():
    assert_none_missing("fault", interface.faults(BUILD))


def test_fault_scripts_still_parse():
    assert_none_missing("script", interface.scripts(BUILD, released("script")))


def test_library_functions():
    assert_none_missing("function", interface.functions(BUILD))


def test_headers_and_example_files():
    assert_none_missing("file", interface.files(BUILD))


def test_make_targets():
    assert_none_missing("target", interface.targets(BUILD))


def test_each_release_that_upgrades_start_from_has_its_list():
    for version in interface.upgrade_sources():
        assert version in RELEASES, "run: tests/releases/interface.py CHECKOUT >> tests/releases/interface.txt"


def test_example_file_of_an_engine_keeps_its_name_engine_and_addresses():
    """The default data directory is made from the names of the cluster and the node."""

    def lines(name):
        text = Path(ROOT, "cluster-configs", f"{name}.yaml").read_text()
        return [line.split(" #")[0] for line in text.splitlines() if not line.startswith("#")]

    for nodes in 1, 3, 5:
        members = lines(f"nodes-{nodes}")[3:]
        for engine in "raft", "multipaxos", "paxos":
            name = f"{engine}-{nodes}"
            assert lines(name) == ["cluster:", f"  name: {name}", f"  engine: {engine}", *members]


def test_released_example_files_keep_all_history():
    """Whoever runs with one of them would lose old revisions by an upgrade."""
    for name in "nodes-1", "nodes-3", "nodes-5", "compose-nodes":
        text = Path(ROOT, "cluster-configs", f"{name}.yaml").read_text()
        assert not re.search(r"^[^#\n]*history_keep", text, re.M), name


def test_members_prints_the_table_of_0_1_0():
    with Cluster(nodes=1) as c:
        c.start()
        result = synod("members", "--endpoints", c[1].endpoint)
        assert result.returncode == OK, result
        assert [line.split() for line in result.stdout.decode().splitlines()] == [
            ["ID", "NAME", "PEER", "CLIENT", "LEARNER"],
            ["1", "n1", f"http://127.0.0.1:{c[1].peer_port}", f"http://{c[1].endpoint}", "no"],
        ]
