"""What the gaps of all database servers share. Pure."""

from __future__ import annotations

import re
import shlex
from typing import Literal

from hasteward import Gap

#: a replica that is no further behind has ordinary lag
LAG_SECONDS = 3600
#: one that is fed by an archive gets nothing while its source is idle
ARCHIVE_SECONDS = 24 * 3600


def stale(cause: Literal["delay", "pause", "source", "lag"], why: str, remedy: str = "") -> Gap:
    """A replica has old data. The `cause` is the subject, so that an accepted delay covers no outage."""
    hint = "; or ".join(filter(None, (remedy, "back up the primary")))
    return Gap("dump.stale", f"the dump may lack recent commits: {why}", subject=cause, hint=hint)


def or_without_database(remedy: str, name: str) -> str:
    """A hint that offers to exclude this database."""
    return f"{remedy}; or leave it out: --exclude-database {shlex.quote(name)}"


def or_without_rows(remedy: str, *name: str) -> str:
    """A hint that offers to exclude the table with these parts of a name."""
    pattern = ".".join(re.sub(r"[.*\[]", "?", part) for part in name)
    return f"{remedy}; or leave out its rows: --exclude-table-data {shlex.quote(pattern)}"
