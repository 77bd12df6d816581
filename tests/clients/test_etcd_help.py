"""Holds the table of `synod etcd` against what the real etcd 3.4 and 3.7 say of their flags."""

import re
import subprocess

from etcd_flags import flag_table
from real_etcd import etcd_program

TABLE = {name: (fate, default) for fate, rows in flag_table().items() for names, _ in rows for name, default in names}
# The help of etcd has no section for these.
DURABILITY = {"--data-dir", "--wal-dir", "--initial-cluster-state", "--initial-cluster-token"}


def flags_in_help(program):
    """By name: the section, and the default or None."""
    text = subprocess.check_output([program, "--help"], stderr=subprocess.STDOUT, text=True)
    section, flags = "", {}
    for line in text.splitlines():
        section = line if re.fullmatch(r"\w.*:", line) else section
        if found := re.match(r"  (?:etcd )?(--[\w-]+)(?: '?(.*?)'?)?$", line):
            flags[found[1]] = section, found[2]
    assert len(flags) > 70, text
    return flags


def test_each_flag_has_a_row_and_none_for_security_or_durability_is_ignored(etcd):
    flags = flags_in_help(etcd)
    assert not flags.keys() - TABLE.keys()
    guarded = {name for name, (section, _) in flags.items() if section in ("Security:", "Auth:", "Unsafe feature:")}
    assert {"--cert-file", "--auth-token", "--force-new-cluster"} < guarded
    assert not [name for name in guarded | DURABILITY if "no effect" in TABLE[name][0]]


def test_the_defaults_are_those_of_etcd_3_7():
    flags = flags_in_help(etcd_program("etcd"))
    ours = {name: default for name, (_, default) in TABLE.items() if default and name in flags}
    assert ours.pop("--enable-grpc-gateway") == "true"  # The help of etcd does not name this default.
    assert len(ours) > 25 and ours == {name: flags[name][1] for name in ours}
