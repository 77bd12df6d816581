"""The table of commands against bad endpoints, on real etcd, which must never get a write twice."""

import pytest

from bad_endpoints import FAULTS, WRITERS, Table
from real_etcd import etcd_3_4, start_etcd
from synod_cluster import Cluster


@pytest.fixture(scope="module")
def table():
    with Cluster() as c:
        start_etcd(c, etcd_3_4())
        yield Table(c, etcd=True)


@pytest.mark.parametrize("fault", FAULTS)
def test_every_command_succeeds_unless_a_write_is_in_doubt(table, fault):
    table.check_row(fault)


def test_a_write_that_hangs_goes_to_no_other_endpoint(table):
    table.check_row("write hangs", WRITERS)
