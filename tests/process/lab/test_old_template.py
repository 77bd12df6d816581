# run-tests: needs broken-engines
"""An engine that was copied from the template of release 1.8.0 still passes `make contract`.

tests/releases/template-1.8.0.txt is that release's lab/engines/template.c, and must never change.
mk/lab.mk builds it as the engine old-copy.
"""

import os
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PROGRAMS = Path(os.environ.get("BUILD_DIR", ROOT / "build/release")) / "broken"


def test_a_copy_of_the_released_template_breaks_no_rule():
    result = subprocess.run(
        ["scripts/contract", "old-copy", "--seeds", "3"],
        cwd=ROOT,
        env={**os.environ, "BUILD_DIR": str(PROGRAMS), "SYNOD_SIM": str(PROGRAMS / "synod-sim")},
        text=True,
        capture_output=True,
        check=False,
    )
    text = result.stdout + result.stderr
    assert result.returncode == 0, text
    assert re.search(r" (\d\d) of \1 contract tests pass", text), text
    assert "3 of 3 runs" in text, text
