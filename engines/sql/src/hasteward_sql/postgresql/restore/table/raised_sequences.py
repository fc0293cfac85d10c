"""Records the live sequences that the restore of a table has raised, so that its undo can set them back."""

from __future__ import annotations

from dataclasses import replace

from hasteward import HastewardError, Warned
from hasteward_sql.postgresql import sequences
from hasteward_sql.postgresql.restore.server.lock import LockedServer


def record_raised(locked: LockedServer, output: str) -> None:
    """Add the sequences that a committed script reports in its `output` to this run's table in the record.

    The values are known only within that transaction, whose record is written first. If this second write
    is lost, an undo leaves the sequences raised, which does no harm to any row.
    """
    run = locked.context.run.id
    raised = sequences.parse_raised(output)
    if not raised or all(table.run != run for table in locked.record.tables):
        return
    tables = [replace(table, raised=raised) if table.run == run else table for table in locked.record.tables]
    try:
        locked.commit(replace(locked.record, tables=tuple(tables)), "", "recording the raised sequences")
    except HastewardError as error:
        text = f"an undo will leave the raised sequences as they are ({error.message})"
        locked.context.reporter.emit(Warned("restore.sequence", text))
