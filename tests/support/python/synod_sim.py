"""synod-sim as the tests run it: the program, a folder for files, and what a call must say.

SYNOD_SIM names the program (default: build/synod-sim of this checkout). The folder is removed at the end.
"""

import atexit
import os
import re
import shutil
import subprocess
import tempfile

from synod_cluster import ROOT

SIM = os.environ.get("SYNOD_SIM", os.path.join(ROOT, "build/synod-sim"))
GREEN, RED, USAGE, INTERRUPTED = 0, 1, 2, 130  # exit codes (lab/cmd/cmd.h)

work = tempfile.mkdtemp()
atexit.register(shutil.rmtree, work, ignore_errors=True)


def path(name):
    return os.path.join(work, name)


def write(name, text):
    """Writes a file into the folder and gives its path."""
    with open(path(name), "w", encoding="utf-8") as f:
        f.write(text)
    return path(name)


def sim(*args, timeout=800, stdin=None):
    return subprocess.run([SIM, *map(str, args)], capture_output=True, text=True, timeout=timeout,
                          cwd=work, input=stdin)


def expect(result, code, out=None, err=None):
    """Checks exit code, stdout and stderr (patterns); with `err`, stderr is one line. Gives the result."""
    said = (result.args, result.returncode, result.stdout[-3000:], result.stderr[-1500:])
    assert result.returncode == code, said
    if out is not None:
        assert re.search(out, result.stdout), (out, said)
    if err is not None:
        assert re.search(err, result.stderr), (err, said)
        assert result.stderr.count("\n") == 1, said  # one clear line
    return result
