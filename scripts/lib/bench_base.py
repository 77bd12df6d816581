"""Builds the commit that `scripts/bench --base` compares with."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from synod_cluster import ROOT


def build(name: str, folder: str) -> tuple[str, str]:
    """Returns the commit's short hash and the path of its synod, which stays in `folder` for the next run."""
    if not shutil.which("git"):
        sys.exit(f"bench: there is no commit {name}, because git is missing")
    find = ["git", "rev-parse", "--verify", "--short=8", "--end-of-options", f"{name}^{{commit}}"]
    commit = subprocess.run(find, cwd=ROOT, capture_output=True, text=True, check=False).stdout.strip()
    if not commit:
        sys.exit(f"bench: this checkout has no commit {name}; in a shallow clone, run: git fetch --unshallow")
    tree = Path(folder, f"base-{commit}")
    if not tree.exists():
        part = tree.with_suffix(".part")
        part.mkdir(exist_ok=True)
        archive = subprocess.check_output(["git", "archive", commit], cwd=ROOT)
        subprocess.run(["tar", "-xm"], cwd=part, input=archive, check=True)
        part.rename(tree)
    if Path(ROOT, "local.mk").exists():
        shutil.copy2(Path(ROOT, "local.mk"), tree)  # Both builds must have the same flags.
    print(f"building {commit} in {tree}", file=sys.stderr)
    env = {key: value for key, value in os.environ.items() if not key.startswith(("MAKE", "MFLAGS", "BUILD"))}
    if subprocess.call(["make", f"-j{os.cpu_count()}", "build/synod"], cwd=tree, env=env, stdout=subprocess.DEVNULL):
        sys.exit(f"bench: {name} does not build; see above")
    return commit, str(tree / "build" / "synod")
