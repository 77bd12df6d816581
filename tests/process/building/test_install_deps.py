# run-tests: long
"""scripts/install-deps on systems whose package manager, pkg-config and id are stand-ins."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from synod_cluster import ROOT

pytestmark = pytest.mark.needs("cc")

TOOLS = "cc make cmp awk bash patch timeout xargs flock env grep sed paste sort head readlink true"
INSTALL = {
    "apt-get": ("apt-get install --no-install-recommends", "libuv1-dev"),
    "dnf": ("dnf install", "libuv-devel"),
    "apk": ("apk add", "libuv-dev"),
    "pacman": ("pacman -Syu --needed", "libuv"),
}
# How each package manager is asked for its version of libuv, and how it answers.
OFFERS = {
    "apt-get": ("policy libuv1-dev", "libuv1-dev:\\n  Installed: (none)\\n  Candidate: 2:%s-1ubuntu2.1"),
    "dnf": ("-q repoquery *libuv-devel", "%s"),
    "apk": ("search *libuv-dev", "libuv-dev-%s-r0"),
    "pacman": ("-Si libuv", "Name            : libuv\\nVersion         : %s-1"),
}
REFUSING_SUDO = {"sudo": 'echo "ran sudo $*"; exit 1'}


def install_deps(manager, *arguments, user=0, present=None, offered="1.51.0", tells=True, programs=None, conda=False):
    """Runs the script where libuv has the version `present`, and the package manager brings `offered`.

    The manager `tells` that version beforehand, or does so only after an "update". `programs` are further stand-ins.
    """
    with tempfile.TemporaryDirectory() as folder:
        libuv, lists = Path(folder, "libuv"), Path(folder, "lists")
        if present:
            libuv.write_text(present + "\n")
        if offered and tells is True:
            lists.touch()
        question, answer = OFFERS.get(manager, ("none", ""))
        tell = f'[ -e {lists} ] && printf "{answer}\\n" {offered}'
        update = f": >{lists}" if tells == "update" else "false"
        install = f"echo {offered} >{libuv}" if offered else "false"
        manager_script = f"""case "$*" in
            {question.replace(" ", "?")}) {tell} ;;
            update*) {update} ;;
            *libuv*) echo "ran {manager} $*"; {install} ;;
        esac"""
        scripts = {
            "id": f"echo {user}",
            "python3": "echo 99",
            "protoc-c": "",
            "pkg-config": f'[ "$2" != libuv ] || exec sed "" {libuv}; echo 99',
            "cc": f'exec env PATH="{os.environ["PATH"]}" cc "$@"',
            "apt-cache": manager_script,
            manager: manager_script,
            **(programs or {}),
        }
        for name, text in scripts.items():
            Path(folder, name).write_text(f"#!/bin/sh\n{text}\n")
            Path(folder, name).chmod(0o755)
        for name in set(TOOLS.split()) - set(scripts):
            Path(folder, name).symlink_to(shutil.which(name))
        done = subprocess.run(
            [f"{ROOT}/scripts/install-deps", *arguments],
            env={"PATH": folder, "CONDA_PREFIX": folder if conda else "/opt/conda"},
            capture_output=True,
            text=True,
            check=False,
        )
    return done.returncode, done.stdout + done.stderr


def make_plan(*words):
    return subprocess.check_output(["make", "-n", *words], cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True)


def programs_run(output):
    return [line.split()[1] for line in output.splitlines() if line.startswith("ran ")]


def refusal(result, conda="conda"):
    """Checks that the script has failed and shown the way without root, and returns its output."""
    code, output = result
    assert code == 1 and "docs/guide/install.md" in output, output
    manual = Path(ROOT, "docs/guide/install.md").read_text()
    for words in "env create -f scripts/environment.yaml", "activate synod":
        assert f"\n    {conda} {words} " in output, output
        assert f"\nconda {words} " in manual
    return output


@pytest.mark.parametrize("manager", INSTALL)
@pytest.mark.parametrize("tells", [True, False])
def test_each_manager_installs_its_own_name_of_a_missing_library(manager, tells):
    code, output = install_deps(manager, tells=tells)
    ran = [line.split() for line in output.splitlines() if line.startswith("ran ")]
    assert code == 0 and [(words[1], INSTALL[manager][1] in words) for words in ran] == [(manager, True)], output


@pytest.mark.parametrize("manager", INSTALL)
@pytest.mark.parametrize(
    "system",
    [{"user": 1000}, {"user": 1000, "programs": REFUSING_SUDO}, {"offered": None}],
    ids=["no sudo", "sudo refuses", "no network or no such package"],
)
def test_the_commands_are_printed_where_installing_is_impossible(manager, system):
    output = refusal(install_deps(manager, **system))
    assert f"run as root:\n    {' '.join(INSTALL[manager])}\n" in output, output
    assert ("EPEL and CRB" in output) == (manager == "dnf"), output


def test_the_commands_name_the_conda_that_is_there():
    refusal(install_deps("apt-get", user=1000, programs={"micromamba": ""}), conda="micromamba")


def test_an_unknown_system_is_told_what_it_lacks():
    assert "by hand, with their headers: libuv\n" in refusal(install_deps("zypper"))
    assert install_deps("zypper", present="1.100.0")[0] == 0


def test_the_check_of_a_build_shows_both_ways():
    assert "missing: libuv; run: make deps\n" in refusal(install_deps("apt-get", "--check"))


def test_a_package_that_does_not_help_is_reported():
    assert "still missing after the installation: libuv\n" in refusal(install_deps("apk", programs={"apk": ""}))


@pytest.mark.parametrize(
    ("program", "old", "needed"), [("cc", "12", "16"), ("python3", "3.14", "3.15")], ids=["compiler", "python"]
)
def test_an_old_toolchain_is_refused_before_anything_is_installed(program, old, needed):
    rest = f'exec env PATH="{os.environ["PATH"]}" {program} "$@"'
    script = f'case "$*" in *version*) echo {old} ;; *) {rest} ;; esac'
    output = refusal(install_deps("apt-get", programs={program: script}))
    assert f"{program} is {old}, and Synod needs {needed} or later" in output and not programs_run(output), output


def test_only_what_runs_python_asks_for_it():
    system = {"present": "1.51.0", "programs": {"python3": "echo 3.11"}}
    for target, refused in ("cluster", False), ("compare", True), ("playground", True), ("test-deps", True):
        plan = make_plan(target, "BRIEF_SUBMAKE=true")
        code, output = install_deps("apt-get", *plan.splitlines()[0].split()[1:3], **system)
        assert (code != 0, "python3 is 3.11" in output) == (refused, refused), (target, output)
    assert install_deps("apt-get", "--check", **system)[0] == 0
    assert "python3 is 3.11" in refusal(install_deps("apt-get", "--only", "python3", "--check", **system))


def test_optional_packages_come_with_the_others_and_cannot_keep_them_out(tmp_path):
    code, output = install_deps("apt-get", "--only", "jq,tmux")
    assert (code, programs_run(output)) == (0, ["apt-get"]) and "libuv1-dev jq tmux\nran" in output, output
    programs = {
        "apk": f'case "$*" in *jq*) exit 1 ;; add*) echo "$*" >>{tmp_path}/installed ;; esac',
        "pkg-config": f'[ -e {tmp_path}/installed -o "$2" != libuv ] && echo 99',
    }
    code, output = install_deps("apk", "--only", "jq,tmux", programs=programs)
    assert code == 0 and "continuing without jq" in output, output
    assert [line.split()[-1] for line in (tmp_path / "installed").read_text().splitlines()] == ["libuv-dev", "tmux"]


def make_with(folder, *words):
    """Runs make with the build in this folder, and with its programs first in PATH."""
    command = ["make", "-C", ROOT, "CC=cc", *(f"{name}={folder}/{name}" for name in ("OUT", "BIN", "LIB")), *words]
    env = {"PATH": f"{folder}/bin:{os.environ['PATH']}"}
    return subprocess.run(command, env=env, capture_output=True, text=True, check=False)


def add_program(path, script):
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


@pytest.mark.parametrize("folder", ["OUT", "LIB"])
@pytest.mark.parametrize(("compiler", "cause"), [("echo 13", "cc is 13, and Synod needs"), ("exit 127", "missing: cc")])
def test_the_compiler_under_sudo_compiles_nothing_again_and_is_refused_for_the_rest(tmp_path, folder, compiler, cause):
    built = [f"{tmp_path}/OUT/flags", f"{tmp_path}/{folder}/obj/base/err.o"]
    make_with(tmp_path, *built).check_returncode()
    add_program(tmp_path / "bin/cc", compiler)
    done = make_with(tmp_path, *built)
    assert done.returncode == 0 and "err.c" not in done.stdout, done
    done = make_with(tmp_path, f"{tmp_path}/{folder}/obj/base/buf.o", "SUDO_USER=ann")
    assert done.returncode != 0 and cause in done.stderr and "run make without sudo first" in done.stderr, done


@pytest.mark.parametrize("goal", ["all", "install"])
def test_a_full_build_is_refused_before_it_writes_anything(tmp_path, goal):
    add_program(tmp_path / "bin/python3", "echo 3.11")
    done = make_with(tmp_path, "-j4", goal, f"PREFIX={tmp_path}/home")
    assert done.returncode != 0 and "python3 is 3.11" in done.stderr and os.listdir(tmp_path) == ["bin"], done


@pytest.mark.parametrize("program", ["cc", "ldd"], ids=["in the environment", "under sudo"])
def test_a_conda_build_is_refused_at_once_for_all_but_its_user(tmp_path, program):
    (tmp_path / "conda-meta").mkdir()
    add_program(tmp_path / "bin" / program, f"echo 'libuv.so.1 => {tmp_path}/bin/libuv.so.1'")
    allowed = [f"install PREFIX={tmp_path}/home", "install-library", "uninstall"]
    for words in "deb", "rpm", "install", "install PREFIX=/usr", "install PREFIX=/opt/synod", *allowed:
        done = make_with(tmp_path, "--question", "MAKE=false", *words.split())
        assert ("scripts/install-toolchain (see" in done.stderr) == (words not in allowed), (words, done)


def test_a_compiler_from_conda_forge_with_the_libraries_of_the_system_may_build_packages(tmp_path):
    (tmp_path / "conda-meta").mkdir()
    add_program(tmp_path / "bin/ldd", f"echo 'libgcc_s.so.1 => {tmp_path}/bin/libgcc_s.so.1'")
    assert "conda environment" not in make_with(tmp_path, "--question", "MAKE=false", "deb").stderr


def test_clang_has_a_minimum_of_its_own():
    output = refusal(install_deps("apt-get", programs={"cc": '[ "$1" = --version ] && echo clang || echo 17'}))
    assert "cc is 17, and Synod needs 22 or later" in output, output


def test_an_old_version_is_refused_before_and_after_installing():
    for result in install_deps("dnf", present="1.9.1"), install_deps("dnf", offered="1.9.1", tells=False):
        assert "libuv is 1.9.1, and Synod needs 1.43 or later" in refusal(result)


@pytest.mark.parametrize(
    ("manager", "system"),
    [*((name, {"user": 1000, "programs": REFUSING_SUDO}) for name in INSTALL), ("apt-get", {"tells": "update"})],
)
def test_an_old_offer_is_refused_before_sudo_or_an_installation(manager, system):
    output = refusal(install_deps(manager, offered="1.9.1", **system))
    assert f"{manager} offers {INSTALL[manager][1]} 1.9.1, and Synod needs 1.43 or later" in output, output
    assert not programs_run(output) and "as root" not in output, output


def test_an_old_offer_of_nghttp2_is_installed_because_it_may_have_the_fixes():
    programs = {
        "cc": f'case "$*" in *nghttp2*) exit 1; esac; exec env PATH="{os.environ["PATH"]}" cc "$@"',
        "pkg-config": '[ "$2" != libnghttp2 ] && echo 99',
        "apt-cache": "echo '  Candidate: 1.52.0-1'",
        "apt-get": 'echo "ran apt-get $*"',
    }
    _, output = install_deps("apt-get", "--only", "bash", programs=programs)
    assert re.search("^ran apt-get install .* libnghttp2-dev$", output, re.M), output


@pytest.mark.parametrize(("present", "expected_code"), [(None, 1), ("1.51.0", 0)])
def test_a_user_whom_sudo_refuses_is_asked_once_and_never_under_conda(present, expected_code):
    for conda, expected in (False, ["sudo"]), (True, []):
        code, output = install_deps("apt-get", user=1000, present=present, programs=REFUSING_SUDO, conda=conda)
        assert (code, programs_run(output)) == (expected_code, expected), output


def test_a_user_whom_sudo_accepts_gets_the_packages():
    code, output = install_deps("apt-get", user=1000, programs={"sudo": 'exec "$@"'})
    assert (code, programs_run(output)) == (0, ["apt-get"]), output


def test_a_chosen_test_installs_nothing_if_its_requirements_are_there():
    plan = make_plan("test-deps", "T=map")
    script, *arguments = plan.split()
    assert script == "scripts/install-deps"
    result = install_deps("apt-get", *arguments, user=1000, present="1.51.0", programs=REFUSING_SUDO)
    assert result == (0, "deps: all packages are installed\n")


def test_the_command_for_optional_packages_is_printed_without_root():
    code, output = install_deps("apk", user=1000, present="1.51.0")
    assert code == 0 and " jq" in output.partition("run as root: apk add")[2], output


@pytest.mark.parametrize(
    ("arguments", "more"), [("bash", ""), ("test", ""), ("jq,tmux", " jq tmux"), ("bash fish", " fish")]
)
def test_only_installs_what_the_build_needs_and_what_is_named(arguments: str, more: str) -> None:
    code, output = install_deps("apt-get", "--only", *arguments.split())
    assert code == 0 and f"deps: missing: libuv1-dev{more}\n" in output, output


def check_with(flags):
    with tempfile.TemporaryDirectory() as folder:
        command = ["make", "-s", "-C", ROOT, f"OUT={folder}", f"CFLAGS={flags}", f"{folder}/flags"]
        return subprocess.run(command, capture_output=True, text=True, check=False)


def test_flags_of_a_packager_do_not_spoil_the_probes():
    done = check_with("""-Werror=format-security -DA='"a (b)"' -MD -pedantic-errors -I '/no such'""")
    assert done.returncode == 0, done
    done = check_with("-mno-such-option")
    assert done.returncode != 0 and "-mno-such-option" in done.stderr, done


@pytest.mark.needs("ld.gold")
def test_the_tests_use_gold_only_if_it_accepts_the_flags_of_the_compiler(tmp_path):
    def plan(compiler):
        return make_plan(f"CC={compiler}", f"OUT={tmp_path}", f"{tmp_path}/tests/unit/base/test_map")

    assert "-fuse-ld=gold" in plan("cc")
    assert "-fuse-ld=gold" not in plan("cc -Wl,-disable-new-dtags")  # as conda-forge's compiler passes it
