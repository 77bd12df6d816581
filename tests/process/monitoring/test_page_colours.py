# run-tests: needs nothing
"""The colours of pages can be read, in light and dark. tests/pages looks at whole pages."""

import pathlib
import re

STYLE = (pathlib.Path(__file__).resolve().parents[3] / "lab/page/page.css").read_text(encoding="utf-8")


def luminance(colour):
    parts = [int(colour[i:i + 2], 16) / 255 for i in (1, 3, 5)]
    r, g, b = [c / 12.92 if c <= 0.04045 else ((c + 0.055) / 1.055) ** 2.4 for c in parts]
    return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05


def test_contrast():
    """WCAG 2.2, 1.4.3 and 1.4.11, in light and dark."""
    colours = {name: pair for name, *pair in re.findall(r"--(\w+): light-dark\((#\w{6}), (#\w{6})\)", STYLE)}
    lines = ["c%d" % i for i in range(8)] + ["span"]
    texts = "ink dim link good bad warn elect log answer refuse ask".split()
    for one, two, least in ([(t, "bg", 4.5) for t in texts] + [(t, "card", 4.5) for t in texts[:6]] +
                            [(t, t + "bg", 4.5) for t in texts[3:6]] + [(c, "bg", 3) for c in lines]):
        for a, b in zip(colours[one], colours[two]):
            a, b = luminance(a), luminance(b)
            assert max(a, b) / min(a, b) >= least, f"{one} is hard to see on {two}"
