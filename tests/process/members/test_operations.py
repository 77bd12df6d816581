"""The life of one cluster without systemd, with what each command prints: members come, go, heal and move, and a
repair ends it. test_packages.py runs the recipes of docs/guide/operations.md under systemd, with TLS and users."""

import pytest

from console import PLAIN_CLUSTER, console, localized

pytestmark = pytest.mark.needs("etcdctl")

LIFE = """\
db1$ synod version
synod ... (etcd API 3.7.0, formats up to 7)
you$ until synod cluster format | grep -v '?'; do sleep 1; done
the cluster runs format 7; its members know up to: n1 7, n2 7, n3 7
you$ synod cluster format 7
the cluster runs format 7; its members know up to: n1 ... n2 ... n3 ...
you$ synod cluster engine multipaxos
configuration 1 runs multipaxos, starting at log entry ...
you$ synod member lead n2
member 2 (n2) leads
you$ synod member add --peer 10.0.0.4:2380 --client 10.0.0.4:2379
member 4 (n4) is added in configuration 2
before: 3 of 3 voters ready; the cluster survives 1 failure
after:  3 of 3 voters ready; the cluster survives 1 failure
Run this on the new machine with --data-dir DIR, or put its flags into SYNOD_FLAGS in
... The join token works only once:
synod serve --join TOKEN --name n4 --peer 10.0.0.4:2380 --client 10.0.0.4:2379
db4$ synod serve --join TOKEN --name n4 --peer 10.0.0.4:2380 --client 10.0.0.4:2379 --data-dir /var/lib/synod &
you$ until synod member list | grep 'n4 .* ready'; do sleep 1; done
4   n4    10.0.0.4:2380  10.0.0.4:2379  ready  standby: its vote alone would make the number of voters even
you$ synod member remove n1
member 1 (n1) is removed in configuration 4
before: 3 of 3 voters ready; the cluster survives 1 failure
after:  3 of 3 voters ready; the cluster survives 1 failure
db1$ wait $!
you$ export SYNOD_ENDPOINTS=10.0.0.2:2379,10.0.0.3:2379,10.0.0.4:2379
you$ synod member remove n3 --force --dry-run
member 3 (n3) would be removed; nothing was changed
before: 3 of 3 voters ready; the cluster survives 1 failure
after:  2 of 2 voters ready; the cluster survives 0 failures
db3$ kill -9 $!
you$ synod member replace n3 --peer 10.0.0.5:2380 --client 10.0.0.5:2379
member 3 (n3) is replaced by member 5 in configuration 5
before: 2 of 3 voters ready; the cluster survives 0 failures
after:  2 of 2 voters ready; the cluster survives 0 failures
Run this on the new machine with --data-dir DIR, or put its flags into SYNOD_FLAGS in
... The join token works only once:
synod serve --join TOKEN --name n3 --peer 10.0.0.5:2380 --client 10.0.0.5:2379
db5$ synod serve --join TOKEN --name n3 --peer 10.0.0.5:2380 --client 10.0.0.5:2379 --data-dir /var/lib/synod &
you$ until synod member list | grep '3 of 3 voters'; do sleep 1; done
configuration 7 (multipaxos), as member 2 sees it: 3 of 3 voters ready, 2 needed
db4$ kill $! && wait $!
db4$ echo garbage > /var/lib/synod/log/SEGMENTS
db4$ synod serve --data-dir /var/lib/synod &
you$ until synod member list | grep '^6 .* ready  *voter'; do sleep 1; done
6   n4    10.0.0.4:2380  10.0.0.4:2379  ready  voter
db4$ ls -d /var/lib/synod/damaged-*
/var/lib/synod/damaged-...
db5$ kill $! && wait $!
you$ synod member update n3 --peer 10.0.0.6:2380 --client 10.0.0.6:2379
member 5 (n3) is updated in configuration ...
before: 2 of 3 voters ready; the cluster survives 0 failures
after:  2 of 3 voters ready; the cluster survives 0 failures
Restart that node with these flags added: --listen-peer 10.0.0.6:2380 --listen-client 10.0.0.6:2379
If it is running now and has no --listen flags, a plain restart is enough.
db5$ synod serve --data-dir /var/lib/synod --listen-peer 10.0.0.6:2380 --listen-client 10.0.0.6:2379 &
you$ until synod get greeting --endpoints 10.0.0.6:2379; do sleep 1; done
greeting
hello
you$ export ETCDCTL_API=3 ETCDCTL_ENDPOINTS=10.0.0.2:2379
you$ until etcdctl member add n7 --peer-urls http://10.0.0.7:2380 --learner; do sleep 1; done
db7$ synod serve --join 10.0.0.2:2380 --name n7 --peer 10.0.0.7:2380 --client 10.0.0.7:2379 --data-dir /var/lib/synod &
you$ until etcdctl member promote 7; do sleep 1; done
db5$ kill -9 $!
db7$ kill -9 $!
db2$ kill $! && wait $!
db4$ kill $! && wait $!
db4$ mkdir /mnt/n4 && cp -r /var/lib/synod/{log,state*,members} /mnt/n4
db2$ synod repair plan --data-dir /var/lib/synod /mnt/n4 | tail -4
may be lost: every index from ... on, with writes that were acknowledged
revisions:   leap ahead by the clock, at least by a million; the history is compacted
Nothing was changed. If no other member can be brought back, run:
synod repair apply --plan TOKEN --data-dir /var/lib/synod /mnt/n4
db2$ synod repair apply --plan TOKEN --data-dir /var/lib/synod /mnt/n4 --yes
db2$ synod serve --data-dir /var/lib/synod &
you$ export SYNOD_ENDPOINTS=10.0.0.2:2379
you$ until synod get greeting; do sleep 1; done
greeting
hello
you$ synod member add --name n4 --peer 10.0.0.4:2380 --client 10.0.0.4:2379 | tail -1
synod serve --join TOKEN --name n4 --peer 10.0.0.4:2380 --client 10.0.0.4:2379
db4$ synod serve --join TOKEN --name n4 --peer 10.0.0.4:2380 --client 10.0.0.4:2379 --data-dir /var/lib/synod &
you$ until synod member list | grep 'n4 .* ready'; do sleep 1; done
8   n4    10.0.0.4:2380  10.0.0.4:2379  ready  standby: its vote alone would make the number of voters even
"""


def test_the_life_of_a_cluster():
    with console() as run:
        run(PLAIN_CLUSTER + localized(LIFE))
