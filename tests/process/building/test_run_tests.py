"""A test's folder and its run-tests line decide when it runs, and what it needs (tests/README.md)."""

import re
import subprocess
from pathlib import Path

import pytest

from synod_cluster import ROOT

TIERS = "quick,rest,sanitized,long,clients,pages"
PAGE, MISSING_PAGE = (f"{name}.md" for name in ("page", "missing"))
RUNNER = "scripts/run-tests", "scripts/lib/plan_tests.awk", "tests/defaults"
FILES = {
    "tests/unit/kv/state/test_plain.c": "",
    "tests/unit/base/test_seeded.c": "/*\n * run-tests: also in long and soak\n */\n",
    "tests/unit/base/test_slow.c": "/* run-tests: long */\n",
    "tests/process/cli/test_marked.py": "@pytest.mark." + "long\n",  # Whole, it would mark this file.
    "tests/process/cli/test_reader.py": f'# run-tests: long, also in asan-test, needs sim\nblocks("{PAGE}")\n',
    "tests/process/disks/test_zebra.py": "# run-tests: starts first\n",
    "tests/clients/test_client.py": f'blocks("{PAGE}")\n',
    "scripts/check-docs": "",
    PAGE: "",
}


def run_tests(root, *words):
    return subprocess.run([Path(root, "scripts/run-tests"), *words], capture_output=True, text=True, check=False)


def printed(root, *words):
    done = run_tests(root, *words)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.split()


def add(tree, name, text):
    (tree / name).parent.mkdir(parents=True, exist_ok=True)
    (tree / name).write_text(text)


@pytest.fixture
def tree(tmp_path):
    subprocess.run(["cp", "--parents", *RUNNER, tmp_path], cwd=ROOT, check=True)
    for name, text in FILES.items():
        add(tmp_path, name, text)
    return tmp_path


@pytest.mark.parametrize(
    ("words", "names"),
    [
        ("--only quick", "plain seeded check-docs"),
        ("--only rest", "zebra marked"),
        ("--only long", "marked reader seeded slow"),
        ("--only soak", "seeded"),
        ("--only asan-quick", "plain seeded"),
        ("--only asan-test", "zebra marked reader plain seeded"),
        ("process/cli", "marked reader"),
        ("kv/state test_slow", "plain slow"),
        ("--only clients test_client", "client"),
        ("process/test_zebra.py unit/test_plain.c", "zebra plain"),
        (PAGE, "client reader check-docs"),
        (f"./{PAGE} ./tests/unit/kv", "client reader plain check-docs"),
    ],
)
def test_groups_and_patterns_choose_these_tests_in_this_order(tree, words, names):
    sources = printed(tree, "--list", *words.split())
    assert [Path(source).stem.removeprefix("test_") for source in sources] == names.split()


def test_the_needs_of_a_file_replace_those_of_its_folder(tree):
    assert printed(tree, "--needs", "test_marked") == ["nodes"]
    assert printed(tree, "--needs", "test_reader") == ["sim"]
    assert printed(tree, "--needs", "test_plain") == ["tests/unit/kv/state/test_plain.c"]


@pytest.mark.parametrize(
    ("name", "text", "error"),
    [
        ("tests/process/test_new.py", "", "belongs to no tier"),
        ("tests/unit/test_new.c", "", "belongs to no tier"),
        ("tests/new/test_new.sh", "", "belongs to no tier"),
        ("tests/lab/test_new.c", "/* run-tests: lnog */\n", "cannot read 'lnog'"),
        ("tests/lab/test_new.c", "/* run-tests: quick, long */\n", "cannot read 'long'"),
        ("tests/lab/test_new.c", "/* run-tests: also in nothing */\n", "cannot read 'also in nothing'"),
        ("tests/lab/test_new.c", "/* run-tests: quick */\n/* run-tests: long */\n", "a second run-tests line"),
    ],
)
def test_a_test_without_a_clear_tier_stops_every_run(tree, name, text, error):
    add(tree, name, text)
    done = run_tests(tree, "test_plain")
    assert (done.returncode, done.stdout) == (2, "")
    assert f"{name}: " in done.stderr and error in done.stderr


@pytest.mark.parametrize(("words", "error"), [("--only quik", "no such group"), (MISSING_PAGE, "no such page")])
def test_a_misspelled_group_or_page_is_refused(tree, words, error):
    done = run_tests(tree, *words.split())
    assert done.returncode == 2 and error in done.stderr


@pytest.mark.parametrize("words", ["test_plain test_plian", "test_plain test_client", "--only clients client typo"])
def test_a_word_that_chooses_nothing_is_refused_although_another_chooses_a_test(tree, words):
    done = run_tests(tree, "--list", *words.split())
    assert (done.returncode, done.stdout) == (2, "")
    assert f"{words.split()[-1]}: this word chooses no test" in done.stderr


def test_make_knows_every_need():
    rules = "".join(path.read_text() for path in [Path(ROOT, "Makefile"), *Path(ROOT, "mk").glob("*.mk")])
    needs = {need for need in printed(ROOT, "--needs", "--only", TIERS) if not need.endswith(".c")}
    assert "nodes" in needs
    assert not [need for need in needs if not re.search(rf"^(NEEDS_{need} :=|{need}:)", rules, re.M)]


def test_each_test_that_takes_a_seed_gets_fresh_ones():
    sources = [source for source in printed(ROOT, "--list", "--only", TIERS) if source.endswith(".c")]
    seeded = {source for source in sources if "seed_offset()" in Path(ROOT, source).read_text()}
    assert seeded and seeded <= set(printed(ROOT, "--list", "--only", "soak"))


def test_no_test_imports_from_another():
    imports = re.compile(r"^\s*(from|import) test_", re.M)
    assert not [path for path in Path(ROOT, "tests").rglob("test_*.py") if imports.search(path.read_text())]


def test_unit_tests_follow_the_source_and_the_map_has_every_subject():
    folders = {Path(source).parent for source in printed(ROOT, "--list", "--only", TIERS)}
    units = [folder.relative_to("tests/unit") for folder in folders if folder.is_relative_to("tests/unit")]
    assert units and all(Path(ROOT, unit).is_dir() for unit in units), units
    subjects = {folder.name for folder in folders if folder.is_relative_to("tests/process")}
    assert subjects == set(re.findall(r"^\| `process/(\w+)`", Path(ROOT, "tests/README.md").read_text(), re.M))
