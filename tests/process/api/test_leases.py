# run-tests: sanitized
"""Many leases, each with a key, are renewed, and then expire at once while puts go on.

It prints what both cost. For 100,000 leases, as in docs/guide/performance.md:

    ENGINES="raft multipaxos paxos" LEASES=100000 TTL=60 pytest tests/process/api/test_leases.py
"""

import json
import os
import signal
import subprocess
import time

from load import BENCH
from slow_machine import scaled, unless_stalled
from synod_cluster import CALL_TIMEOUT, PATIENCE, Cluster, wait_for

LEASES = int(os.environ.get("LEASES", 1000))
TTL = int(os.environ.get("TTL", 4))
KEYS = "etcd_debugging_mvcc_keys_total"


def bench(c, words):
    return subprocess.Popen([BENCH, *words.split(), "--endpoints", ",".join(c.endpoints),
                             "--warmup", "0", "--timeout", CALL_TIMEOUT, "-w", "json"], stdout=subprocess.PIPE)


def report(process, out=None):
    out = out or process.communicate()[0]
    assert process.returncode == 0, out
    r = json.loads(out)
    cpu = r["server_cpu_us_per_op"] * r["ops_per_second"] / 1e4
    return (f"{r['ops_per_second']:.0f} a second, {cpu:.1f} % of a core; ms: "
            + ", ".join(f"{name} {r[name + '_us'] / 1000:.1f}" for name in ("p50", "p99", "max")))


def renew_and_expire(c, ttl):
    with unless_stalled(ttl / 3, disk=True):  # A renewal has two thirds of the TTL for two syncs.
        renewals = bench(c, f"lease --key-space {LEASES} --ttl {ttl} --rate {3 * LEASES // ttl} "
                            f"--duration {ttl + 1}s --clients 2000")
        out = renewals.communicate()[0]
        assert b"a lease has expired" not in out, out
    print(f"    {c.engine}: keep-alives: {report(renewals, out)}")
    for i in c.ids:
        c[i].pause()
    time.sleep(ttl)  # all timers run out
    for i in c.ids:
        c[i].resume()
    c.wait_ready()
    put_for = "put --key-size 8 --key-space 1 --rate 1000 --duration"
    puts = bench(c, f"{put_for} {3 * PATIENCE:.0f}s")
    try:
        wait_for(lambda: c[1].metric("synod_leases") < LEASES, "the first expiry")
        began = time.monotonic()
        wait_for(lambda: c[1].metric("synod_leases") == 0 and c[1].metric(KEYS) == 1,
                 "the last expiry, and a put", PATIENCE + LEASES / 2000)
    finally:
        puts.send_signal(signal.SIGINT)
    print(f"    {c.engine}: expiry in {time.monotonic() - began:.1f} s; puts: {report(puts)}")
    puts = bench(c, f"{put_for} {TTL * 100}ms")
    print(f"    {c.engine}: puts afterwards: {report(puts)}")
    c.wait_equal()


@scaled
def test_leases_are_renewed_and_expire_at_once(scale):
    for engine in os.environ.get("ENGINES", "paxos").split():
        with Cluster(nodes=3, engine=engine) as c:
            c.start()
            renew_and_expire(c, TTL * scale)
