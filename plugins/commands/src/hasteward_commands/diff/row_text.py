"""The text output of ``diff --rows``."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from hasteward.app.output_file import STDOUT
from hasteward.cli.common_text import dry_run
from hasteward.cli.render.units import Verbatim, moment, table
from hasteward.domain.quoting import printable
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import counted, some_of

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint
    from hasteward_commands.diff.row_results import (
        ComparedDatabaseData,
        ComparedSnapshotData,
        RowCountsData,
        RowDiffData,
    )

_NUMBERS = ("MISSING", "CHANGED", "NEW", "CONFLICTS")


def row_diff(data: RowDiffData, paint: Paint) -> Iterator[str]:
    """Yield for each database the differing tables, notes, what the script does, and the next commands."""
    if data.dry_run or data.source is None:
        yield from dry_run(data.plan, paint)
        return
    other_side = _title(data.against) if data.against else "the live data"
    yield f"Compared {_title(data.source)} with {other_side}."
    for database in data.databases:
        yield ""
        yield paint.bold(f"Database {printable(database.name)}")
        if database.problem:
            yield f"{paint.warn('not compared:')} {printable(database.problem)}"
            continue
        yield from _tables(database)
        yield from _notes(database, paint)
        advice = [*_script(data, database), *_choices(database)]
        if advice:
            yield ""
            yield from advice
    if data.latest and not any(map(_may_have_lost_rows, data.databases)):
        yield ""
        yield "No row is missing or changed, but the latest backup may be from after the accident."
        yield "Give the id of an earlier backup, or a moment with --at."
        yield Hint("  next: ", Suggestion("get backups"))


def _title(snapshot: ComparedSnapshotData) -> str:
    """Name one side of the comparison: a diverged member's data, a recovered snapshot or a backup."""
    dated = f"{snapshot.id[:8]} of {moment(snapshot.time)}"
    if snapshot.instance is not None:
        return f"the branch of member {snapshot.instance} (snapshot {dated})"
    if snapshot.type == SnapshotType.RECOVERED:
        return f"recovered snapshot {dated}"
    return f"backup {dated}"


def _counts(database: ComparedDatabaseData) -> dict[str, RowCountsData]:
    """Return the row counts by table, without the tables that could not be compared."""
    return {compared.name: compared.counts for compared in database.tables if compared.counts}


def _may_have_lost_rows(database: ComparedDatabaseData) -> bool:
    """Return whether rows are missing, changed or in conflict, or not everything could be compared."""
    counts = _counts(database).values()
    if database.partial or len(counts) < len(database.tables):
        return True
    return any(count.missing or count.changed or count.conflicts for count in counts)


def _tables(database: ComparedDatabaseData) -> Iterator[str]:
    """Yield the row counts of the tables that differ, and the number of equal tables."""
    counts = _counts(database)
    rows = []
    for name, count in counts.items():
        numbers = (count.missing, count.changed, count.new, count.conflicts)
        if any(numbers):
            cells = ["-" if number is None else str(number) for number in numbers]
            columns = ", ".join(f"{column} ({changed})" for column, changed in count.columns.items())
            rows.append((printable(name), *cells, printable(columns)))
    if rows:
        yield from map(Verbatim, table(("TABLE", *_NUMBERS, "CHANGED COLUMNS"), rows, right=_NUMBERS))
    equal = len(counts) - len(rows)
    if equal:
        yield f"{counted(equal, 'other table' if rows else 'table')} {'is' if equal == 1 else 'are'} equal."
    elif not database.tables:
        yield "It has no tables."


def _notes(database: ComparedDatabaseData, paint: Paint) -> Iterator[str]:
    """Yield the notes about each table. For a table without counts, they say why it was not compared."""
    for compared in database.tables:
        label = "note:" if compared.counts else paint.warn("not compared:")
        for note in compared.notes:
            yield f"  {label} {printable(compared.name)}: {printable(note.text)}"


def _script(data: RowDiffData, database: ComparedDatabaseData) -> Iterator[str]:
    """Yield what the SQL script does or would do, and the commands that write, review and apply it."""
    counts = _counts(database).values()
    commands = database.commands
    inserts = sum(count.inserts for count in counts)
    updates = sum(count.updates for count in counts)
    left_out = sum(count.missing for count in counts) - inserts
    script = "The script" if data.file in {"", STDOUT} else printable(data.file)
    work = _work(inserts, updates)
    if data.file:
        yield f"{script} {work}. It has not been applied."
    elif inserts or updates:
        yield f"With -o, hasteward writes a script that {work}."
    if left_out > 0:
        yield f"{script} leaves out {counted(left_out, 'missing row')}; see the conflicts and notes above."
    if reused := sum(count.reused for count in counts):
        yield f"{counted(reused, 'changed row')} may be new, with the key of a lost row; see the notes above."
    if inserts:
        yield _deleted_on_purpose(data)
    if commands.apply:
        yield "Review it, strike out the rows that should not come back, and apply it:"
    elif commands.review and (inserts or updates):
        yield "Do not apply it to the compared server as it is now. Review it, and strike out unwanted rows:"
    for command in (commands.write, commands.review, commands.apply):
        if command:
            yield Hint("  next: ", command)


def _work(inserts: int, updates: int) -> str:
    """Say what a script does that inserts and updates so many rows."""
    if not updates:
        return f"inserts {counted(inserts, 'row')}, and updates and deletes nothing"
    return f"inserts {counted(inserts, 'row')}, updates {counted(updates, 'row')} and deletes nothing"


def _deleted_on_purpose(data: RowDiffData) -> str:
    """Return the warning that the script also brings back rows that were deleted on purpose."""
    if data.source and data.source.instance is not None:
        return "Rows that the other branch has deleted on purpose count as missing, and come back too."
    if data.against:
        return "Rows that were deleted on purpose between the two snapshots come back too."
    return (
        "Rows that were deleted on purpose since the snapshot come back too. To narrow it, compare two"
        " snapshots from just before and after the accident."
    )


def _choices(database: ComparedDatabaseData) -> Iterator[str]:
    """Yield the suggestions for ``--trust-key`` and ``--changed``, each with its risk."""
    commands = database.commands
    if commands.trust_keys:
        with_reused_keys = {name for name, count in _counts(database).items() if count.reused}
        suspects = with_reused_keys.union(database.suspect_keys)
        tables = printable(some_of([name for name in database.doubted_keys if name not in suspects]))
        yield f"In {tables}, a key may stand for another row now. Only if equal keys are the same rows:"
        yield Hint("  next: ", commands.trust_keys)
    if commands.changed:
        yield (
            "--changed TABLE.COLUMN also puts back a column's old values, and overwrites later writes to"
            " that column. For example:"
        )
        yield Hint("  next: ", commands.changed)
