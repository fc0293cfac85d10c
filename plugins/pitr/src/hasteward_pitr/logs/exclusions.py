"""Keep out of the repository what the backups leave out. The logs have the changes of every database."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Collection

from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.units import some_of


def unallowed(
    selection: Selection, allowed: Collection[str], databases: Callable[[], Collection[str]]
) -> list[str]:
    """Return the databases and table patterns that `selection` leaves out, except for the `allowed` ones.

    `databases` lists those of the server. It is called only for a selection of some databases.
    """
    left_out = [*selection.exclude_databases, *selection.exclude_table_data]
    if selection.databases:
        left_out += sorted(name for name in databases() if not selection.holds(name))
    return [name for name in dict.fromkeys(left_out) if name not in allowed]


def exclusion_error(names: Collection[str]) -> Refused:
    """Return the refusal to save logs with the changes of `names`, which the backups leave out."""
    flags = " ".join(f"--logs-may-contain {shlex.quote(name)}" for name in names)
    return Refused(
        f"the backups leave out {some_of(list(names))}, but the logs contain every change",
        hint=f"back up the whole server, or allow these in the saved logs: {flags}",
        code="logs.excluded",
    )
