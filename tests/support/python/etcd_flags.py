"""Reads the table of etcd's flags that `synod etcd --help` prints."""

import re

from synod_cluster import synod


def flag_table():
    """By heading, the rows. Each has a list of flags with their defaults, and the text that covers them."""
    text = synod("etcd", "--help").stdout.decode()
    return {
        heading: [
            (re.findall(r"(--[\w-]+)(?: '(.*)')?", flags), says)
            for flags, says in re.findall(r"((?:  --.*\n)+)    (.*)\n", body)
        ]
        for heading, body in re.findall(r"^(\w.*):\n((?:  --.*\n|    .*\n)+)", text, re.M)
    }
