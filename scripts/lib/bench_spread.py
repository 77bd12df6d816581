"""What the rounds of a measurement support: how many digits, and whether two results differ."""

import math
import statistics

Rounds = list[float]

ROUNDS_MIN = 3  # Fewer rounds say nothing about the spread.
SPREAD_MIN = 0.01  # Rounds that agree better than this have been lucky.


def spread(rounds: Rounds) -> float:
    """Returns half the range, as a share of the median."""
    return (max(rounds) - min(rounds)) / 2 / (statistics.median(rounds) or 1)


def enough(*results: Rounds) -> bool:
    return all(len(rounds) >= ROUNDS_MIN for rounds in results)


def rounded(value: float, share: float) -> str:
    """Shows a value that is uncertain by this share. It ends with the first uncertain digit, or with the third."""
    if value <= 0:
        return "0"
    first = math.floor(math.log10(value))
    last = min(first, math.floor(math.log10(value * max(share, SPREAD_MIN))))
    return f"{round(value, -last):,.{max(0, -last)}f}"


def ratio(rounds: Rounds, base: Rounds) -> str:
    """Shows the ratio of the medians. It has two digits if the spread is unknown."""
    share = math.hypot(spread(rounds), spread(base)) if enough(rounds, base) else 0.1
    return rounded(statistics.median(rounds) / statistics.median(base), share)


def exceeds(high: Rounds, low: Rounds) -> bool:
    """Returns whether one median lies above the other by more than their two spreads together."""
    bottom = statistics.median(high) * (1 - max(spread(high), SPREAD_MIN))
    return bottom > statistics.median(low) * (1 + max(spread(low), SPREAD_MIN))
