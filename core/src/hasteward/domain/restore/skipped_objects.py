"""Objects that a restore skips, so that one bad index or view does not fail the whole database."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.lacks import Lack, LackKind

#: the code of the error that names the first object which cannot be created
OBJECT_FAILED = "restore.object_failed"
#: the note in the plan of a restore with `RestoreOptions.may_skip`
MAY_SKIP = (
    "indexes, constraints and views that cannot be created are skipped and listed with their SQL;"
    " the exit status is then 5"
)


@dataclass(frozen=True, slots=True)
class SkippedObject:
    """An index, constraint or view that could not be created in `database`.

    `reason` is the server's error, and MUST NOT hold a row's values. `sql` creates the object once the cause
    is removed.
    """

    database: str
    kind: str
    name: str
    reason: str
    sql: str


def lack_of_skipped(skipped: SkippedObject) -> Lack:
    """Return the lack of an object that a restore has gone on without."""
    name = f"{skipped.kind} {skipped.name} in {skipped.database}"
    return Lack(LackKind.OBJECT, name, skipped.reason, skipped.sql)
