"""Checks a restore for tables whose rows a point-in-time recovery could not prove. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hasteward import Refused, RestoreOptions, SkippedObject, some_of
from hasteward_sql.mysql.facts.manifest import DoubtEntry, LackingEntry
from hasteward_sql.mysql.facts.quoting import qualified, use

#: how many doubts a refusal gives with their reason
_EXPLAINED = 5


def describe_doubt(doubt: DoubtEntry) -> str:
    """Return a line for a plan or a warning that says why a recovered table may be wrong."""
    return f"table {doubt['schema']}.{doubt['table']} may differ from what it was: {doubt['reason']}"


def restored_doubts(doubts: Iterable[DoubtEntry], options: RestoreOptions) -> list[DoubtEntry]:
    """Return the doubts about the tables that this restore loads. Case is ignored, as on some servers."""
    schemas = {name.lower() for name in options.databases}
    if schemas:
        doubts = [doubt for doubt in doubts if doubt["schema"].lower() in schemas]
    if options.table:
        doubts = [doubt for doubt in doubts if doubt["table"].lower() == options.table.lower()]
    return list(doubts)


def check_doubts(doubts: Sequence[DoubtEntry], options: RestoreOptions) -> list[str]:
    """Raise Refused if this restore loads a table that a point-in-time recovery may have got wrong.

    If the user has typed --force, return a note for the plan about each such table instead.
    """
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


def skipped_objects(doubts: Iterable[DoubtEntry], options: RestoreOptions) -> list[SkippedObject]:
    """Return the objects that the recovery has skipped, under the names that this restore gives them.

    These are the indexes, constraints and views that it could not create from its backup. Each comes with the
    SQL that creates it, in an order in which that can be run.
    """
    skipped = []
    for doubt in restored_doubts(doubts, options):
        schema, table = doubt["schema"], doubt["table"]
        if options.table:
            table = options.rename or table
        else:
            schema = options.rename or schema
        skipped += [_with_restored_names(lacking, schema, table) for lacking in doubt.get("lacking", ())]
    foreign_keys = [key for key in skipped if "FOREIGN KEY" in key.sql]
    others = [other for other in skipped if other not in foreign_keys]
    if options.table and options.rename:  # such a copy never gets foreign keys
        return others
    # a foreign key needs the index of its parent first
    return others + foreign_keys


def _with_restored_names(lacking: LackingEntry, schema: str, table: str) -> SkippedObject:
    """Describe a skipped object, with its name and SQL changed to the restored `schema` and `table`."""
    name = table + lacking["name"].removeprefix(lacking["table"])
    if lacking["kind"] == "view":
        sql = lacking["sql"].replace(use(lacking["schema"]), use(schema), 1)
    else:
        sql = lacking["sql"].replace(
            qualified(lacking["schema"], lacking["table"]), qualified(schema, table), 1
        )
    return SkippedObject(schema, lacking["kind"], name, lacking["reason"], sql)
