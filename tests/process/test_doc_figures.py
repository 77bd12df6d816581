# run-tests: long
"""The README's comparison is what synod-sim measures. `make check-doc-figures` also checks the manual."""

import os
import subprocess

import pytest

from synod_cluster import ROOT


@pytest.mark.skipif("CI" in os.environ, reason="it takes over two minutes of CPU")
def test_the_table_of_the_readme_is_up_to_date():
    subprocess.run([f"{ROOT}/scripts/doc-figures", "--check", "--only", "readme"], check=True)
