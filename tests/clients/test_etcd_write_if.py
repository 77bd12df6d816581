"""Compare-and-swap on the command line, against real etcd, which would apply a second copy of a write."""

import pytest

from real_etcd import etcd_3_4, start_etcd
from synod_cluster import Cluster
from write_if_cases import WriteIfCases


@pytest.fixture(scope="module")
def c():
    with Cluster() as cluster:
        start_etcd(cluster, etcd_3_4())
        yield cluster


class TestEtcd(WriteIfCases):
    has_sessions = False
