"""What the machine allows: the median time of a durable write and of a round trip, in microseconds."""

import multiprocessing
import os
import signal
import socket
import statistics
import tempfile
import time

MESSAGE = b"x" * 300  # about one put
FILE_BYTES = 4 << 20


def median_us(action, seconds):
    times, end = [], time.monotonic() + seconds
    while not times or time.monotonic() < end:
        began = time.perf_counter()
        action(len(times))
        times.append(time.perf_counter() - began)
    return statistics.median(times) * 1e6


def write_us(seconds, in_place):
    """A write and its fdatasync. In place, the file system has no size or block to record."""
    with tempfile.TemporaryFile() as file:
        fd = file.fileno()
        for at in range(0, FILE_BYTES if in_place else 0, 4096):  # so the kernel keeps small pages
            os.pwrite(fd, bytes(4096), at)
        os.fsync(fd)

        def write(n):
            os.pwrite(fd, MESSAGE, n * len(MESSAGE) % FILE_BYTES)
            os.fdatasync(fd)
        return median_us(write, seconds)


def echo(address):
    with socket.create_connection(address) as s:
        while data := s.recv(4096):
            s.sendall(data)


def leave_signals_to_the_parent():
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)


def measure(seconds):
    limits = {}
    with multiprocessing.get_context("fork").Pool(3, leave_signals_to_the_parent) as pool:
        for how, in_place in (("in place", True), ("appended", False)):
            limits[f"durable write {how}, alone"] = write_us(seconds, in_place)
            limits[f"durable write {how}, three at once"] = statistics.median(
                pool.starmap(write_us, [(seconds, in_place)] * 3, chunksize=1))
        with socket.create_server(("127.0.0.1", 0)) as server:
            pool.apply_async(echo, [server.getsockname()])
            with server.accept()[0] as s:
                limits["round trip on loopback"] = median_us(
                    lambda _: (s.sendall(MESSAGE), s.recv(4096)), seconds)
    return limits
