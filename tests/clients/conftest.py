"""The fixtures for real etcd, and for the cases that go_tests.go_cases makes."""

import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest

from real_etcd import etcd  # noqa: F401

AT_ONCE = 4  # A Go test waits most of the time.


@pytest.fixture(scope="module")
def go_results(request):
    """Runs the module's chosen Go tests side by side. Gives the future result of each test and engine."""
    chosen = [item for item in request.session.items if item.module is request.module]
    # The nodes keep their data in memory, because a busy disk would make an election too long.
    with tempfile.TemporaryDirectory(dir="/dev/shm") as memory, pytest.MonkeyPatch.context() as patch:
        patch.setattr(tempfile, "tempdir", memory)
        patch.setenv("TMPDIR", memory)
        pool = ThreadPoolExecutor(AT_ONCE)
        futures = {}
        for item in chosen:
            run = item.callspec.params["test"], item.callspec.params["engine"]
            futures[run] = pool.submit(item.function.run, *run)
        yield futures
        pool.shutdown(cancel_futures=True)
