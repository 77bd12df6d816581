"""docs/reference/settings.md says what kv/config/config_keys.h defines. SYNOD_RECORD=1 rewrites the page."""

import os
import re
import subprocess
from pathlib import Path

from synod_cluster import ROOT, SYNOD

HEAD = """\
# Settings

This page is generated from the program; `synod serve --help-config` prints the same settings as a file. A configuration file needs only
`cluster.members`, with an `id`, a `name`, a `peer` address and a `client` address for each member, and optionally a
[`priority`](../guide/networks.md#where-the-leader-runs). The [production guide](../guide/production.md#write-the-configuration) has a complete example.

[Durations and sizes](../guide/service.md#the-configuration-file) take units. A running node applies a setting with "yes" in the last column
when you [reload](../guide/service.md#reloading) it; the others need a restart.
"""
COMMON = (
    "cluster.name",
    "cluster.engine",
    "node.data_dir",
    "node.listen_metrics",
    "node.log_level",
    "tls.cert",
    "tls.key",
    "tls.ca",
    "limits.history_keep_ms",
    "limits.quota_bytes",
    "timing.election_ms",
)
SETTING = re.compile(r'  (\w+): (".*?"|\S+) +# (.*?)(?: \[(\S+ to \S+)\])?( \(reloads\))?')


def table_rows():
    """The row of each setting, by its full name."""
    rows, section = {}, ""
    for line in subprocess.check_output([SYNOD, "serve", "--help-config"], text=True).splitlines():
        if re.fullmatch(r"\w+:", line):
            section = line[:-1]
        elif setting := SETTING.fullmatch(line):
            key, default, meaning, limits, reloads = setting.groups()
            name = f"{section}.{key}"
            rows[name] = f"| `{name}` | `{default}` | {meaning} | {limits or ''} | {'yes' if reloads else ''} |\n"
    return rows


def table(title, rows):
    return f"\n## {title}\n\n| setting | default | meaning | range | reloads |\n|---|---|---|---|---|\n{''.join(rows)}"


def test_the_page_has_every_setting_as_it_is_defined():
    rows = table_rows()
    defined = re.findall(r"^    [NBT]\((\w+), (\w+),", Path(ROOT, "kv/config/config_keys.h").read_text(), re.M)
    assert list(rows) == [f"{section}.{key}" for section, key in defined]
    made = HEAD + table("The settings that most people need", (rows[name] for name in COMMON))
    for section in dict(defined):
        made += table(section, (row for name, row in rows.items() if name.startswith(f"{section}.")))
    page = Path(ROOT, "docs/reference/settings.md")
    if os.environ.get("SYNOD_RECORD"):
        page.write_text(made)
    assert page.read_text() == made, "run this test with SYNOD_RECORD=1 to rewrite the page"
