# run-tests: also in long
"""Compare-and-swap on the command line. tests/clients runs the shared cases on etcd."""

import pytest

from commands import said
from synod_cluster import NOT_MET, TIMED_OUT, USAGE, Cluster
from write_if_cases import SESSIONS_MAX, WriteIfCases, hang_up, kvs, lose_response, run, run_counter


@pytest.fixture(scope="module")
def c():
    with Cluster(nodes=1, sections={"limits": {"sessions_max": SESSIONS_MAX}}) as cluster:
        cluster.start()
        yield cluster


class TestSynod(WriteIfCases):
    has_sessions = True


def test_two_conditions_or_a_range_are_wrong_usage(c):
    c.put("d", "1")
    said(c.cli("put", "d", "2", "--if-absent", "--if-value=1"), USAGE, "only one of")
    said(c.cli("put", "d", "2", "--if-revision="), USAGE, "--if-revision")
    said(c.cli("del", "d", "--if-revision=1", "--if-value=1"), USAGE, "only one of")
    for more in "z", "", "--prefix", "--from-key", "--in-parts":
        said(c.cli("del", "d", more, "--if-value=1"), USAGE, "for one key")
    assert c.get("d") == "1"


def test_a_long_key_is_not_cut_into_the_name_of_another(c):
    code, _, error = run(c, "put", "x" + "é" * 1000, "1", "--if-value=0")
    assert code == NOT_MET and error.endswith("because the key does not exist; its revision is 0\n")


def test_a_first_write_whose_session_is_evicted_applies_once_and_is_not_called_lost(c):
    def evict_and_hang_up(client):
        for _ in range(SESSIONS_MAX):
            c.put("another session", "1")
        hang_up(client)

    c.put("i", "the old value")
    words = "put", "i", "new", "--if-value=the old value", "--prev-kv"
    result = lose_response(c, words, b"the old value", evict_and_hang_up)
    assert (result.returncode, result.stdout) == (TIMED_OUT, b""), result
    assert c.get("i") == "new" and kvs(c, "i")[0]["version"] == 2


# run_counter takes its script from "docs/guide/command-line.md". The quotes let T= find these cases.
@pytest.mark.needs("jq")
def test_the_counter_of_the_guide_repeats_only_after_8(tmp_path):
    stand_in = """synod() {
      if [ "$1" = get ]; then echo {}; return; fi
      echo >>puts
      case $(wc -l <puts) in 1) return 8 ;; 2) return 4 ;; esac
    }"""
    assert run_counter(tmp_path, stand_in) == TIMED_OUT
    assert (tmp_path / "puts").read_text() == "\n\n"


@pytest.mark.needs("jq")
def test_the_counter_of_the_guide_leaves_other_text_alone(tmp_path):
    with Cluster(nodes=1) as c:
        c.start()
        c.put("visits", "many")
        assert run_counter(tmp_path, SYNOD_ENDPOINTS=c[1].endpoint) != 0
        assert c.get("visits") == "many"
