# run-tests: long
"""scripts/install-deps on systems whose package manager, pkg-config and id are stand-ins."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from synod_cluster import ROOT

pytestmark = pytest.mark.needs("cc")

TOOLS = "cc make cmp awk bash patch timeout xargs flock env grep sed paste sort head readlink"
INSTALL = {
    "apt-get": ("apt-get install --no-install-recommends", "libuv1-dev"),
    "dnf": ("dnf install", "libuv-devel"),
    "apk": ("apk add", "libuv-dev"),
    "pacman": ("pacman -Syu --needed", "libuv"),
}


def install_deps(manager, *arguments, user=0, present=None, offered="1.51.0"):
    """Runs the script where libuv has the version `present`, and the package manager brings `offered`."""
    with tempfile.TemporaryDirectory() as folder:
        libuv = Path(folder, "libuv")
        if present:
            libuv.write_text(present + "\n")
        install = f"echo {offered} >{libuv}" if offered else "false"
        scripts = {
            "id": f"echo {user}",
            "python3": "echo 3.13",
            "protoc-c": "",
            "pytest": "",
            "pkg-config": f'[ "$2" != libuv ] || exec sed "" {libuv}; echo 99',
            "cc": f'exec env PATH="{os.environ["PATH"]}" cc "$@"',
            manager: f'case "$*" in *libuv*) echo "ran {manager} $*"; {install}; esac',
        }
        for name, text in scripts.items():
            Path(folder, name).write_text(f"#!/bin/sh\n{text}\n")
            Path(folder, name).chmod(0o755)
        for name in set(TOOLS.split()) - set(scripts):
            Path(folder, name).symlink_to(shutil.which(name))
        done = subprocess.run(
            [f"{ROOT}/scripts/install-deps", *arguments],
            env={"PATH": folder},
            capture_output=True,
            text=True,
            check=False,
        )
    return done.returncode, done.stdout + done.stderr


def test_each_manager_installs_its_own_name_of_a_missing_library():
    for manager, (_, package) in INSTALL.items():
        code, output = install_deps(manager)
        ran = [line.split() for line in output.splitlines() if line.startswith("ran ")]
        assert code == 0 and [(words[1], words[-1]) for words in ran] == [(manager, package)], output


def test_the_command_is_printed_where_it_cannot_run_or_fails():
    for manager, (command, package) in INSTALL.items():
        for code, output in (install_deps(manager, user=1000), install_deps(manager, offered=None)):
            assert code == 1 and output.endswith(f"; as root, run: {command} {package}\n"), output


def test_an_unknown_system_is_told_what_it_lacks():
    code, output = install_deps("zypper")
    assert code == 1 and output.endswith("install by hand, with headers: libuv\n"), output
    assert install_deps("zypper", present="1.100.0")[0] == 0


def test_an_old_version_is_refused_before_and_after_installing():
    for code, output in (install_deps("dnf", present="1.9.1"), install_deps("dnf", offered="1.9.1")):
        assert code == 1 and "libuv is 1.9.1, and Synod needs 1.43 or later" in output, output


def test_the_command_for_optional_packages_is_printed_without_root():
    code, output = install_deps("apk", user=1000, present="1.51.0")
    assert code == 0 and " jq" in output.partition("run as root: apk add")[2], output


@pytest.mark.parametrize(
    ("arguments", "more"), [("bash", ""), ("test", ""), ("jq,tmux", " jq tmux"), ("bash lld", " lld")]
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
