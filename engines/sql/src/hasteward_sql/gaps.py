"""Warnings about data that a dump lacks (gaps), and their hints, for all database servers. Pure."""

from __future__ import annotations

import re
import shlex
from typing import Literal

from hasteward import Gap

#: a replica that is no further behind has ordinary lag
LAG_SECONDS = 3600
#: the same limit for a replica that is fed by an archive, which gets nothing while its source is idle
ARCHIVE_SECONDS = 24 * 3600


def stale(cause: Literal["delay", "pause", "source", "lag"], why: str, remedy: str = "") -> Gap:
    """Return the warning (a gap) that a dump was taken from a replica with old data.

    A user accepts a gap by its code and subject. The `cause` is the subject, so that accepting a configured
    delay does not also accept an outage.
    """
    hint = "; or ".join(filter(None, (remedy, "back up the primary")))
    return Gap("dump.stale", f"the dump may lack recent commits: {why}", subject=cause, hint=hint)


def or_without_database(remedy: str, name: str) -> str:
    """Extend the hint `remedy` by the option that excludes this database."""
    return f"{remedy}; or leave it out: --exclude-database {shlex.quote(name)}"


def or_without_rows(remedy: str, *name: str) -> str:
    """Extend the hint `remedy` by the option that excludes a table's rows.

    `name` has the parts of its qualified name. Characters that are special in a pattern become ``?``.
    """
    pattern = ".".join(re.sub(r"[.*\[]", "?", part) for part in name)
    return f"{remedy}; or leave out its rows: --exclude-table-data {shlex.quote(pattern)}"
