# run-tests: needs library
"""libsynod-consensus as it is installed, and docs/learn/udp-example.c on it (docs/learn/library.md).

The library is the same for every BUILD. tests/unit/consensus/test_host.c runs its host under the sanitizers.
"""

import atexit
import os
import random
import re
import shutil
import socket
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from synod_cluster import ROOT, free_ports, wait_for

EXAMPLE = Path(ROOT, "docs/learn/udp-example.c")
TOP = Path(tempfile.mkdtemp(prefix="synod-library-"))
atexit.register(shutil.rmtree, TOP)
LIB, INCLUDE = TOP / "opt/s/lib64", TOP / "opt/s/inc"
ENV = {**os.environ, "MAKEFLAGS": "", "PKG_CONFIG_PATH": f"{LIB}/pkgconfig",
       "PKG_CONFIG_SYSROOT_DIR": str(TOP), "LD_LIBRARY_PATH": str(LIB)}
CC = "cc -std=c11 -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Werror"
CFLAGS = "$(pkg-config --cflags synod-consensus)"
SHARED = "$(pkg-config --cflags --libs synod-consensus)"
STATIC = "-static $(pkg-config --static --cflags --libs synod-consensus)"
IP = "127.0.0.2"  # free_ports holds the UDP ports of 127.0.0.1

# Linked into the example. It loses and repeats datagrams. It also does what kill -9 cannot: it
# notices a datagram that leaves while a write is not synced, and a journal that is read from the cache.
# The last line meets a name of ours.
WEATHER = """
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/types.h>
static int dirty;
ssize_t __real_write(int, const void *, size_t);
ssize_t __real_sendto(int, const void *, size_t, int, const void *, unsigned);
int __real_fsync(int);
ssize_t __wrap_write(int fd, const void *p, size_t n) { dirty = fd; return __real_write(fd, p, n); }
int __wrap_fsync(int fd) { dirty = dirty == fd ? 0 : dirty; return __real_fsync(fd); }
ssize_t __wrap_sendto(int fd, const void *p, size_t n, int flags, const void *to, unsigned size) {
    if (dirty) abort();
    for (int i = 1 + (rand() % 10 == 0) - (rand() % 20 == 0); i > 0; i--)
        __real_sendto(fd, p, n, flags, to, size);
    return (ssize_t) n;
}
static int uncached = -1;
void *__real_mmap(void *, size_t, int, int, int, off_t);
int __wrap_posix_fadvise(int fd, off_t at, off_t n, int how) { uncached = !at && !n && how == POSIX_FADV_DONTNEED ? fd : -1; return 0; }
void *__wrap_mmap(void *p, size_t n, int prot, int flags, int fd, off_t at) {
    if (fd >= 0 && fd != uncached) abort();
    return __real_mmap(p, n, prot, flags, fd, at);
}
void xcalloc(void) { abort(); } void buf_append(void) { abort(); } void crc32c(void) { abort(); }
"""


def sh(command):
    done = subprocess.run(command, shell=True, cwd=TOP, env=ENV, text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    assert done.returncode == 0, f"{command}\n{done.stdout}"
    return done.stdout


def install():
    if not LIB.exists():
        sh(f"make -C '{ROOT}' -o library install-library DESTDIR={TOP} PREFIX=/opt/s "
           "LIBDIR=/opt/s/lib64 INCLUDEDIR=/opt/s/inc")
    return sorted(h.relative_to(INCLUDE) for h in INCLUDE.rglob("*.h"))


def test_each_header_compiles_alone_beside_a_foreign_base():
    headers = install()
    for i, header in enumerate(headers):
        decoy = TOP / header.relative_to("synod")
        decoy.parent.mkdir(exist_ok=True)
        decoy.write_text("#error not ours\n")
        (TOP / f"alone{i}.c").write_text(f"#include <{header}>\nextern int something;\n")
    sh(f"{CC} -pedantic -I. {CFLAGS} -fsyntax-only alone*.c")
    if shutil.which("c++"):
        sh(f"c++ -std=c++11 -Wall -Wextra -Werror -I. {CFLAGS} -fsyntax-only -x c++ alone*.c")


def test_it_exports_what_the_headers_declare_and_needs_only_libc():
    includes = "".join(f"#include <{header}>\n" for header in install())
    (TOP / "all.c").write_text(includes)
    code = sh(f"cc -E {CFLAGS} all.c")
    ours = "".join(re.findall(r'^# \d+ "[^"]*/inc/synod/.*\n((?:(?!# \d).*\n)*)', code, re.M))
    inline = set(re.findall(r"^static inline [^(]*\b(\w+)\(", ours, re.M))
    declared = set(re.findall(r"\b(\w+)\((?:void\)|(?:const |struct |enum )*\w+ \**\w+[,)[])", ours))
    wanted = {f"synod_{name}" for name in declared - inline - {"sizeof"}}
    assert "synod_consensus_step" in wanted
    for what in f"-D {LIB}/libsynod-consensus.so", f"-g {LIB}/libsynod-consensus.a":
        found = set(re.findall(r"^\w+ \w (\S+)$", sh(f"nm --defined-only {what}"), re.M))
        assert found == wanted, found ^ wanted
    dynamic = sh(f"readelf -d {LIB}/libsynod-consensus.so")
    assert all(re.match(r"libc\.|ld", name) for name in re.findall(r"NEEDED.*\[(.*)\]", dynamic))

    # C++ links, and the header and pkg-config tell one version.
    (TOP / "version.c").write_text(includes + """#include <stdio.h>
        int main(void) { printf("%s %s", SYNOD_VERSION, engine_name(engine_by_id(ENGINE_RAFT))); }""")
    sh(f"{'c++ -x c++' if shutil.which('c++') else CC} version.c {SHARED} -o version")
    version = sh("pkg-config --modversion synod-consensus").strip()
    assert sh("./version") == f"{version} raft"
    assert "soname: [libsynod-consensus.so.1.3]" in dynamic


class Three:
    """Three nodes of the example, and a client that remembers every answer."""

    def __init__(self, engine, ports):
        self.engine, self.ports, self.running, self.numbers = engine, ports, {}, {}
        self.client = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.client.settimeout(0.1)

    def start(self, *nodes):
        for node in nodes:
            folder = TOP / f"{self.engine}{node}"
            folder.mkdir(exist_ok=True)
            program = TOP / ("static" if node == 1 else "shared")
            self.running[node] = subprocess.Popen(
                [program, self.engine, folder, str(node), *(f"{IP}:{p}" for p in self.ports)], env=ENV)

    def kill(self, *nodes):
        for node in nodes:
            self.running[node].kill()
        ends = {node: self.running.pop(node).wait() for node in nodes}
        assert set(ends.values()) <= {-9}, f"{self.engine}: ended before the kill: {ends}"

    def send(self, node, datagram):
        self.client.sendto(datagram, (IP, self.ports[node - 1]))

    def ask(self, node, words):
        """Each word must get the number that it had, and no other word's."""
        missing = set(words)

        def answered():
            assert all(p.poll() is None for p in self.running.values()), "a node has ended"
            for word in missing:
                self.send(node, f"number {word}\n".encode())
            self.send(node, random.randbytes(random.choice((0, 3, 40, 1232, 60000))))
            try:
                while missing:
                    word, _, number = self.client.recv(100).decode().split()
                    assert self.numbers.setdefault(word, number) == number, word
                    missing.discard(word)
            except socket.timeout:
                pass
            return not missing

        wait_for(answered, f"answers of {self.engine} node {node}", step=0)
        assert len(set(self.numbers.values())) == len(self.numbers), self.numbers

    def run(self):
        try:
            self.start(1, 2, 3)
            for node in 1, 2, 3:  # one of them leads; each has to catch up on many datagrams
                self.ask(node, [f"before-{node}"])
                self.send(node, b"number under-way-%d" % node)
                self.kill(node)
                self.ask(node % 3 + 1, [f"{node}-{i:060}" for i in range(60)])
                self.start(node)
            self.kill(1, 2, 3)
            with open(TOP / f"{self.engine}3/journal", "ab") as journal:
                journal.write(b"a record that a power cut has torn")
            self.start(2, 3)
            self.ask(3, ["after-all"])  # takes the number of a word that was lost
            self.ask(3, list(self.numbers))
            self.kill(2, 3)
            self.start(1, 3)
            self.ask(1, ["last"])
        finally:
            self.kill(*self.running)


def test_the_example_keeps_every_answer_through_kills():
    assert len(EXAMPLE.read_text().splitlines()) <= 100
    install()
    (TOP / "weather.c").write_text(WEATHER)
    sh(f"{CC} -O2 {CFLAGS} -c '{EXAMPLE}' weather.c")
    link = "cc udp-example.o weather.o -Wl,--wrap=write,--wrap=fsync,--wrap=sendto,--wrap=mmap,--wrap=posix_fadvise"
    sh(f"{link} {SHARED} -o shared && {link} {STATIC} -o static")
    assert "libsynod-consensus.so" in sh("readelf -d shared")
    clusters = [Three(engine, free_ports(3)) for engine in ("paxos", "multipaxos", "raft")]
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(Three.run, clusters))
