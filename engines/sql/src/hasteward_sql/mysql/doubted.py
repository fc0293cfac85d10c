"""The gate for tables that a point-in-time recovery could not prove. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hasteward import Refused, RestoreOptions, some_of
from hasteward_sql.mysql.manifest import DoubtEntry

#: how many doubts a refusal gives with their reason
_EXPLAINED = 5


def describe_doubt(doubt: DoubtEntry) -> str:
    """A line for a plan or a warning."""
    return f"table {doubt['schema']}.{doubt['table']} may differ from what it was: {doubt['reason']}"


def restored_doubts(doubts: Iterable[DoubtEntry], options: RestoreOptions) -> list[DoubtEntry]:
    """The doubts about tables that this restore loads. Case is ignored, as some servers do."""
    schemas = {name.lower() for name in options.databases}
    if schemas:
        doubts = [doubt for doubt in doubts if doubt["schema"].lower() in schemas]
    if options.table:
        doubts = [doubt for doubt in doubts if doubt["table"].lower() == options.table.lower()]
    return list(doubts)


def check_doubts(doubts: Sequence[DoubtEntry], options: RestoreOptions) -> list[str]:
    """Refuse to restore a table in doubt, unless --force was typed. Returns the notes for the plan."""
    restored = restored_doubts(doubts, options)
    notes = [describe_doubt(doubt) for doubt in restored]
    if notes and not options.explicit_force:
        reasons = "; ".join(notes[:_EXPLAINED])
        if others := [f"{doubt['schema']}.{doubt['table']}" for doubt in restored[_EXPLAINED:]]:
            reasons += f"; so may {some_of(others)}"
        raise Refused(
            f"the recovery is not exact: {reasons}",
            hint="restore other data with --database or --table, or accept these tables with --force",
            code="recovery.table_in_doubt",
        ).forcible()
    return notes
