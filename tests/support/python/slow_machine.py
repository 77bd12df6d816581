"""For cases that need a timer to run out in one step, and not to run out in another.

Such a case wants a short timer, so that it ends soon, and a long one, so that a slow machine is in
time. It therefore takes a factor for its timers, and marks the steps that race with them:

    @scaled
    def test_a_lease_expires(scale):
        with within(2 * scale):
            ...grant a lease of 2 * scale seconds, and attach a key...
        ...wait until the key is gone...

A failure inside `within` counts at once if the block was in time. Otherwise it proves nothing, and
the case runs again with longer timers. It fails if the longest ones are not enough.
"""

import contextlib
import time
from collections.abc import Callable, Iterator

SCALES = (1, 3, 9)


class TooSlowError(AssertionError):
    """A step lost its race with a timer of the case."""


@contextlib.contextmanager
def within(seconds: float) -> Iterator[None]:
    """Marks a block that is sure to succeed only if it takes less than this."""
    began = time.monotonic()
    try:
        yield
    except Exception as error:
        took = time.monotonic() - began
        if took < seconds:
            raise
        raise TooSlowError(f"a step that has {seconds:g} s failed after {took:.1f} s") from error


def scaled(case: Callable[..., None]) -> Callable[..., None]:
    """Gives the case the factor for its timers, as its last argument."""

    def run(*arguments: object) -> None:
        for scale in SCALES[:-1]:
            try:
                case(*arguments, scale)
                return
            except TooSlowError as error:
                print(f"# {case.__name__} runs again with longer timers: {error}", flush=True)
        case(*arguments, SCALES[-1])

    return run
