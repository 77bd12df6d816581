# run-tests: quick
"""docs/reference/settings.md says what kv/config/config_keys.h defines. SYNOD_RECORD=1 rewrites its tables."""

import os
import re
import subprocess
from pathlib import Path

from synod_cluster import ROOT, SYNOD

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
    assert set(COMMON) <= set(rows)
    links = (f"- [`{name}`](#{name.split('.')[0]})\n" for name in COMMON)
    made = f"\n## The settings that most people need\n\n{''.join(links)}"
    for section in dict(defined):
        made += table(section, (row for name, row in rows.items() if name.startswith(f"{section}.")))
    page = Path(ROOT, "docs/reference/settings.md")
    if os.environ.get("SYNOD_RECORD"):
        page.write_text(page.read_text().split("\n## ")[0] + made)
    text = page.read_text()
    missing = [name for name, row in rows.items() if row not in text]
    advice = f"{page} lacks the rows {missing}; run SYNOD_RECORD=1 make test T=settings_page"
    assert "\n## " + text.split("\n## ", 1)[1] == made, advice
