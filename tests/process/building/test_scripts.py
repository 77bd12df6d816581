# run-tests: long
"""The scripts explain themselves, and the build bears what a user's machine brings along."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from synod_cluster import PATIENCE, ROOT

ENTRIES = sorted(path for path in Path(ROOT, "scripts").glob("[a-z]*"))


def run(*command, cwd=ROOT, **variables):
    env = {"PATH": os.environ["PATH"], **variables}
    return subprocess.run(command, cwd=cwd, env=env, capture_output=True, text=True, timeout=PATIENCE, check=False)


@pytest.mark.parametrize("name", [path.name for path in ENTRIES if path.is_file() and path.suffix != ".yaml"])
def test_help_prints_the_description_of_the_script(name, tmp_path):
    script = Path(ROOT, "scripts", name)
    done = run(script, "--help", cwd=tmp_path)
    assert (done.returncode, done.stderr) == (0, "")
    first_words = script.read_text().splitlines()[1].strip('#" ').split()[:5]
    assert " ".join(first_words) in " ".join(done.stdout.split())
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("command", ["break", "pack-wasm", "check-style --what", "check-docs nowhere"])
def test_wrong_arguments_get_the_usage(command):
    done = run(*f"scripts/{command}".split())
    assert done.returncode == 2 and f"    scripts/{command.split()[0]} " in done.stderr


def test_the_index_names_every_entry():
    named = re.findall(r"`([\w.-]+)`", Path(ROOT, "scripts/README.md").read_text())
    assert set(named) - {"--help"} == {path.name for path in ENTRIES}


@pytest.mark.needs("git")
def test_git_for_windows_keeps_all_bytes(tmp_path):
    files = {"script": b"#!/bin/sh\n", "input.yaml": b"a: 1\r\n"}
    shutil.copy(Path(ROOT, ".gitattributes"), tmp_path)
    for name, data in files.items():
        (tmp_path / name).write_bytes(data)
    for words in "init", "add .", "checkout-index -a --prefix=clone/":
        run("git", "-c", "core.autocrlf=true", *words.split(), cwd=tmp_path).check_returncode()
    assert {name: (tmp_path / "clone" / name).read_bytes() for name in files} == files


@pytest.mark.needs("git", f"{ROOT}/.git")
def test_exported_variables_count_only_where_they_fit():
    def plan(words, **variables):
        done = run("make", "-n", "MAKE=:", "V=1", *words.split(), **variables)
        assert done.returncode == 0, done
        return done.stdout

    assert "--store" not in plan("compare", STORE="leveldb") + plan("compare REAL=1", STORE="/srv/shop")
    assert "--store 'leveldb'" in plan("compare REAL=1", STORE="leveldb")
    assert "--store" not in plan("cluster", STORE="/srv/shop")
    assert "--store 'segments'" in plan("cluster", STORE="segments")
    assert "--base" not in plan("bench", BASE="/opt/app")
    assert "--base" in plan("bench", BASE="HEAD")
    assert "--base 'typo'" in plan("bench BASE=typo", BASE="HEAD")


def test_only_the_deprecation_of_protoc_c_is_hidden(tmp_path):
    def generate(rest):
        warning = "[libprotobuf WARNING protoc-gen-c/main.cc:44] `protoc-c` is deprecated. Please use `protoc` instead!"
        (tmp_path / "protoc-c").write_text(f"echo '{warning}' >&2; {rest}")
        return run("make", f"OUT={tmp_path}", f"PROTOC_C=sh {tmp_path}/protoc-c", tmp_path / "gen/proto/rpc.pb-c.c")

    good, bad = generate("true"), generate("echo a syntax error >&2; false")
    assert (good.returncode, good.stderr) == (0, "")
    assert bad.returncode != 0 and bad.stderr.startswith("a syntax error\n")


@pytest.mark.parametrize("status", [0, 1])
def test_a_real_comparison_keeps_the_simulated_page_and_publishes_its_data(tmp_path, status):
    (tmp_path / "compare.html").write_text("simulated")
    sim = tmp_path / "synod-sim"
    writes = "until [ $1 = --output ]; do shift; done; printf real | tee $2.html $2.json >$2.csv"
    sim.write_text(f"#!/bin/sh\n{writes}\nexit {status}\n")
    sim.chmod(0o755)
    done = run("make", "compare", "REAL=1", f"BIN={tmp_path}", "BRIEF_SUBMAKE=true")
    assert (done.returncode == 0) == (status == 0), done
    names = "compare.html", "compare-real.html", "compare.json", "compare.csv"
    assert [(tmp_path / name).read_text() for name in names] == ["simulated", "real", "real", "real"]


def imitate(folder, **programs):
    """Writes shell scripts with these names, and returns a PATH that finds them first."""
    for name, text in programs.items():
        (folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (folder / name).chmod(0o755)
    return f"{folder}:{os.environ['PATH']}"


@pytest.mark.parametrize(("uname", "os_name"), [("Darwin", ""), ("MINGW64_NT-10.0", "Windows_NT"), ("", "Windows_NT")])
def test_another_system_is_told_what_to_do(tmp_path, uname, os_name):
    done = run("make", "help", PATH=imitate(tmp_path, uname=f"echo {uname}"), OS=os_name)
    (sentence,) = (done.stdout + done.stderr).splitlines()
    assert done.returncode != 0 and "needs Linux" in sentence and "docs/guide/install.md" in sentence


def test_the_playground_finds_its_target_and_sysroot(tmp_path):
    def probe(accepted):
        path = imitate(tmp_path, clang=f'case "$*" in {accepted}" -include"*) ;; *) echo no libc >&2; false; esac')
        sysroots = f"WASM_SYSROOTS=/nowhere /usr {tmp_path}"
        return run("make", "WASM_CC=clang", f"WASM={tmp_path}", sysroots, tmp_path / "flags", PATH=path)

    for target in "wasm32-wasip1", "wasm32-wasi":
        for flags in f"--target={target}", f"--target={target} --sysroot={tmp_path}":
            assert probe(f'"{flags}"').stderr == ""
            assert (tmp_path / "flags").read_text().startswith(f"clang {flags} -std")
    probe("*")
    assert (tmp_path / "flags").read_text().startswith("clang --target=wasm32-wasip1 -std")
    done = probe("nothing")
    assert done.returncode != 0 and "no libc" in done.stderr and "WASM_CC=" in done.stderr


def test_make_test_installs_chart_js_and_a_later_build_picks_it_up(tmp_path):
    assert "Chart.js" in run("make", "-n", "test-deps").stdout
    library, embedded = tmp_path / "chart.js", tmp_path / "obj/gen/embed/chart_library.o"
    command = ["make", f"OUT={tmp_path}", f"CHART_JS={library}", embedded]
    run(*command).check_returncode()
    library.write_text("the new charts")
    os.utime(library, (1, 1))  # A package brings files with old dates.
    run(*command).check_returncode()
    assert b"the new charts\0" in embedded.read_bytes()


@pytest.mark.parametrize(
    ("failing", "status", "last_line"),
    [
        ("nothing", 0, "2 passed, 0 failed"),
        (" true", 0, "skipped, because a new system needs root"),
        ("debootstrap", 0, "skipped, because Debian testing cannot be installed"),
        ("apt-get install", 0, "skipped, because Debian testing cannot be installed"),
        ("make test", 1, "1 passed, 1 failed"),
    ],
)
def test_new_debian_is_skipped_only_without_a_system(tmp_path, failing, status, last_line):
    run("cp", "--parents", "scripts/new-debian", "scripts/skip-part", tmp_path).check_returncode()
    unshare = f'case "$*" in *"{failing}"*) false ;; *"tar -x"* | *"cat >"*) cat >/dev/null; esac'
    path = imitate(tmp_path, id="echo 0", git="", cp="", debootstrap="", unshare=unshare)
    done = run("scripts/new-debian", "test", "compare", cwd=tmp_path, PATH=path, TMPDIR=tmp_path)
    assert done.returncode == status and done.stdout.splitlines()[-1].startswith(last_line), done
    assert not list(tmp_path.glob("synod-debian.*"))


def test_help_fits_one_screen_and_names_the_command_for_the_rest():
    short, full = (run("make", target).stdout for target in ("help", "help-all"))
    assert len(short.splitlines()) < 24 and max(map(len, short.splitlines())) <= 80, short
    assert "make help-all" in short and "make release-check" in full


@pytest.mark.needs("micromamba")
@pytest.mark.parametrize("changed", ["size.h", ".clang-tidy", "flags"])
def test_lint_trusts_a_verdict_only_while_all_its_inputs_stay(tmp_path, changed):
    files = {
        "a.c": '#include "size.h"\n\nint f(int x) { return x == SIZE; }\n',
        "size.h": "#ifndef SIZE\n#define SIZE 1\n#endif\n",
        ".clang-tidy": "Checks: -*,misc-redundant-expression\nWarningsAsErrors: '*'\n",
        "flags": "",
    }
    broken = {
        "size.h": "#define SIZE missing\n",
        ".clang-tidy": "Checks: -*,readability-identifier-length\nWarningsAsErrors: '*'\n",
        "flags": "-DSIZE=missing",
    }
    commit = "git init -q && git -c user.name=a -c user.email=a@localhost commit -q --allow-empty -m start"
    run("sh", "-c", commit, cwd=tmp_path).check_returncode()

    def lint(files):
        for name, text in files.items():
            (tmp_path / name).write_text(text)
        script = ["env", f"XDG_CACHE_HOME={tmp_path}/.git", "scripts/lint", f"--root={tmp_path}"]
        script += ["--exempt-commit=HEAD", f"--cflags={files['flags']}"]
        return subprocess.run(["scripts/with-tools", *script], cwd=ROOT, check=False).returncode

    assert lint(files) == 0 and len(list(tmp_path.glob(".git/synod/tidy/*"))) == 2
    assert [lint(files | {changed: broken[changed]}) for _ in range(2)] == [1, 1]
