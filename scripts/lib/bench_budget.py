"""Sorts the samples of `perf record -g` into layers."""

import collections
import glob
import os
import re
import subprocess

from synod_cluster import ROOT

# A sample in the kernel belongs to the first of these that matches anywhere in its stack.
KERNEL = (
    ("kernel: page faults", r"page_fault|do_mem_abort"),
    ("kernel: fdatasync", r"sys_f(data)?sync"),
    ("kernel: sockets", r"\b(tcp_|sock_)"),
    ("kernel: files", r"\b(vfs_|do_writev|do_pwritev|do_unlinkat).*(ext4|xfs|btrfs)|(ext4|xfs|btrfs)_"),
    ("kernel: waiting and waking", r"futex|epoll|eventfd|schedule"),
    ("kernel: other", r""),
)
# Any other sample belongs to the folder of its function, or to the first of these that matches
# "FUNCTION (LIBRARY)".
LIBRARIES = (
    ("LevelDB", r"leveldb|snappy|libstdc\+\+"),
    ("nghttp2", r"nghttp2"),
    ("TLS", r"libssl|libcrypto"),
    ("protobuf-c", r"protobuf"),
    ("malloc", r"alloc|free|unlink_chunk|tcache"),
    ("memcpy, memcmp, memset", r"mem(cpy|move|cmp|set)"),
    ("libuv, other libc", r""),
)


def folders_of_functions():
    objects = os.path.join(ROOT, "build", "release", "obj")
    paths = [p for p in glob.glob("**/*.o", root_dir=objects, recursive=True)
             if not p.startswith(("lab/", "tests/", "tools/bench/", "tools/cli", "gen/"))]
    table = subprocess.check_output(["nm", "-A", "--defined-only", *paths], cwd=objects, text=True)
    return {name: folder for folder, name in re.findall(r"^(kv/\w+|\w+)/\S+ [tT] (\S+)$", table, re.M)}


def shares(profile):
    """{layer: its share of all samples}"""
    folders, samples = folders_of_functions(), collections.Counter()
    text = subprocess.check_output(["perf", "script", "-F", "ip,sym,dso", "-i", profile], text=True)
    for stack in filter(None, map(str.strip, text.split("\n\n"))):
        top = stack.partition("\n")[0].partition(" ")[2]
        rules, where = (KERNEL, stack) if "[kernel" in top else (LIBRARIES, top)
        own = rules is LIBRARIES and ".so" not in top and folders.get(top.partition(" ")[0])
        samples[f"`{own}/`" if own else next(name for name, rule in rules if re.search(rule, where))] += 1
    return {layer: count / samples.total() for layer, count in samples.items()}
