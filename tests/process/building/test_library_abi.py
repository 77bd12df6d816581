# run-tests: needs library
"""Programs that were linked against a released libsynod-consensus keep working (docs/learn/library.md).

The last commit in tests/upgrade-from pins the interface, so the comparison holds on every architecture.
"""

import os
import re
import select
import socket
import subprocess

import pytest

from releases import upgrade_sources
from synod_cluster import ROOT, free_ports, wait_for

pytestmark = pytest.mark.needs("git", "gcc", "readelf", "/sbin/ldconfig")

*_, LAST = upgrade_sources()
GROWING = {"FORMAT_NEWEST", "TRACE_KINDS"}  # These end lists that may get longer.


def sh(folder, command):
    return subprocess.check_output(["sh", "-ec", command], cwd=folder, env={**os.environ, "MAKEFLAGS": ""}, text=True)


@pytest.fixture(scope="module")
def new(tmp_path_factory):
    prefix = tmp_path_factory.mktemp("new")
    sh(ROOT, f"make -s -o library -o build/lib/consensus.o install-library PREFIX={prefix}")
    return prefix


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    prefix = tmp_path_factory.mktemp(LAST)
    sources = "Makefile mk scripts base consensus docs/learn/udp-example.c"
    sh(ROOT, f"git archive {upgrade_sources()[LAST]} {sources} | tar -xmC {prefix}")
    sh(prefix, f"make -s install-library PREFIX={prefix} CFLAGS_release=-O0 WERROR=")
    return prefix


def debug_entries(prefix):
    """Returns the DWARF entries of the installed headers by their offsets."""
    headers = sorted(prefix.glob("include/synod/*/*.h"))
    (prefix / "all.c").write_text("".join(f'#include "{header}"\n' for header in headers))
    sh(prefix, "gcc -c -g -fno-eliminate-unused-debug-types -Iinclude -aux-info functions all.c")
    dump = sh(prefix, "LC_ALL=C readelf --debug-dump=info all.o")
    entries, parents = {}, {-1: {"children": []}}
    for depth, offset, tag, body in re.findall(r"<(\d+)><(\w+)>.*DW_TAG_(\w+)\)\n((?:  .*\n)*)", dump):
        entry = dict(re.findall(r"DW_AT_(\w+).*: (.*)", body), tag=tag, children=[])
        entries[f"<0x{offset}>"] = parents[int(depth)] = entry
        parents[int(depth) - 1]["children"].append(entry)
    return entries


def interface(prefix):
    """Returns the size of each struct, the offset and type of each field, the constants and the prototypes."""
    entries = debug_entries(prefix)

    def type_of(entry):
        if not (kind := entries.get(entry.get("type"))):
            return entry.get("upper_bound", "void")
        return kind.get("name") or f"{kind['tag']}({', '.join(map(type_of, [kind, *kind['children']]))})"

    def fields(name, struct, base):
        for field in struct["children"]:
            offset, kind = base + int(field.get("data_member_location", "0"), 0), entries[field["type"]]
            path = f"{name}.{field['name']}" if "name" in field else name
            if kind["tag"] in {"structure_type", "union_type"} and "name" not in kind:
                yield from fields(path, kind, offset)
            else:
                yield path, (offset, type_of(field))

    prototypes = re.findall(r"/synod/.* extern (.*?(\w+) \(.*)", (prefix / "functions").read_text())
    found = {f"{name}()": prototype for prototype, name in prototypes}
    for entry in entries.values():
        if entry["tag"] == "enumerator" and entry["name"] not in GROWING:
            found[entry["name"]] = entry["const_value"]
        elif entry["tag"] in {"structure_type", "union_type"} and "name" in entry and entry["children"]:
            members = dict(fields(entry["name"], entry, 0))
            # A new field may not even take padding, which old programs leave undefined.
            found |= members | {entry["name"]: (entry["byte_size"], {offset for offset, _ in members.values()})}
    return found


def test_sizes_offsets_constants_and_functions_are_as_released(old, new):
    released, now = interface(old), interface(new)
    assert {"message", "message.ctx", "ENGINE_RAFT", "consensus_step()"} <= released.keys()
    changed = {name: (was, now.get(name)) for name, was in released.items() if now.get(name) != was}
    new_fields = sorted(name for name in now.keys() - released.keys() if name.split(".")[0] in changed)
    assert not changed, (
        "what the headers in mk/library.mk have released cannot change or grow; add a function instead; "
        f"new fields: {new_fields}"
    )


@pytest.mark.parametrize("engine", ["paxos", "multipaxos", "raft"])
def test_a_linked_program_goes_on_with_its_journal_after_an_upgrade(old, new, engine, tmp_path):
    def ask(word):
        address = "127.0.0.2", free_ports(1)[0]  # free_ports holds the UDP ports of 127.0.0.1.
        command = ["./example", engine, ".", "1", f"{address[0]}:{address[1]}"]
        with (
            subprocess.Popen(command, cwd=tmp_path, env={"LD_LIBRARY_PATH": "lib"}) as node,
            socket.socket(type=socket.SOCK_DGRAM) as client,
        ):

            def answer():
                assert node.poll() is None
                client.sendto(f"number {word}\n".encode(), address)
                return select.select([client], [], [], 0.05)[0] and client.recv(100)

            try:
                return int(wait_for(answer, "an answer", step=0).split()[-1])
            finally:
                node.kill()

    sh(old, f"cp -a lib {tmp_path}; cc -Iinclude docs/learn/*.c -Llib -lsynod-consensus -o {tmp_path}/example")
    first = ask("before")
    # rpm installs the new files, then removes the other old ones, and runs ldconfig after each step.
    sh(tmp_path, f"cp -a --remove-destination {new}/lib .; /sbin/ldconfig -n lib")
    for file in old.glob("lib/*.so.*"):
        if not (new / "lib" / file.name).exists():
            (tmp_path / "lib" / file.name).unlink()
    sh(tmp_path, "/sbin/ldconfig -n lib")
    assert ask("after") > first == ask("before")
