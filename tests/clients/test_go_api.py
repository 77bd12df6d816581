"""Watches, leases, locks and elections, as etcd's official Go client sees them: go/api."""

from go_tests import go_cases
from client_programs import build

test_go = go_cases(build("go-api", "api", "test", "-c", "-vet=off"), on_every_engine="TestFault")
