"""Objects that a restore skips, so that one bad index or view does not fail the whole database."""

from __future__ import annotations

from dataclasses import dataclass

#: the code of the error that names the first object which cannot be created
OBJECT_FAILED = "restore.object_failed"
#: the code of a restore that is live without some objects
OBJECTS_SKIPPED = "restore.objects_skipped"
#: the code of a restore that is live without the rows of some tables, which nobody excluded
ROWS_MISSING = "restore.rows_missing"
#: the code of a restore that is live with data which is not of one moment
DATA_TORN = "restore.torn"
#: the code of a restore that is live with values which its backup has rounded
VALUES_ROUNDED = "restore.values_rounded"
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
