# ruff: noqa: S608 - every name goes through quoting.py
"""Finds what a server hides from a user whose grants seem to cover a backup, and reports it as gaps.

DENY and partial revokes take privileges away again. SHOW GRANTS lists a DENY only for a user who may read the
schema ``mysql``, and never shows that another account's grant on a schema takes precedence. So wherever its
answer can be incomplete, the privileges are tried out.
"""

from __future__ import annotations

import glob
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from hasteward import EngineContext, Gap, Refused, Selection
from hasteward_sql.gaps import or_without_database, or_without_rows
from hasteward_sql.mysql.collect.catalog import SYSTEM, is_ours
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.privileges import Denial
from hasteward_sql.mysql.facts.quoting import batches, identifier, qualified

#: what the server hides without each privilege; without SELECT, that is all
_HIDDEN_WITHOUT = {"SHOW VIEW": "views", "TRIGGER": "triggers", "EVENT": "events"}
#: A server checks the privilege before it looks for the table, so this one need not exist.
_ANY_TABLE = "hasteward_any_table"
_ACCESS_DENIED = re.compile(r"^Error\t(?:1044|1142|1143)\t", re.MULTILINE)
_END_OF_ANSWER = "end of answer"
#: InnoDB's dictionary lists its tables for any user with PROCESS, by their file names.
_INNODB_TABLES = (
    "SELECT DISTINCT {}, {} FROM information_schema.INNODB_SYS_TABLES WHERE NAME LIKE '%/%'".format(
        as_hex("CONVERT(BINARY SUBSTRING_INDEX(NAME, '/', 1) USING filename)"),
        as_hex("CONVERT(BINARY SUBSTRING_INDEX(SUBSTRING_INDEX(NAME, '/', -1), '#', 1) USING filename)"),
    )
)
#: temporary tables, whose names begin with #, and the tables of full-text indexes
_INTERNAL_TABLE = re.compile(r"|FTS_[0-9a-f]{16}_.*")


def without_hidden(context: EngineContext, server: Server, selection: Selection) -> Selection:
    """Report a gap for all that is selected but hidden, and return the selection that the user can dump.

    Raise Refused if nothing is left of the schemas that `selection` names.
    """
    schemas, tables = [], []
    for denial in _find_denials(context, server, selection):
        for gap in _gaps(server, denial, selection):
            context.reporter.emit(gap)
        if denial.covers("SELECT") and denial.table:
            tables.append(glob.escape(f"{denial.schema}.{denial.table}"))
        elif denial.covers("SELECT"):
            schemas.append(denial.schema)
    databases = tuple(name for name in selection.databases if name not in schemas)
    if selection.databases and not databases:
        raise Refused(
            f"the server denies the database user {server.user} SELECT on {', '.join(selection.databases)}",
            hint=_remedy(server),
            code="dump.rights",
        )
    return replace(
        selection,
        databases=databases,
        exclude_databases=(*selection.exclude_databases, *schemas),
        exclude_table_data=(*selection.exclude_table_data, *tables),
    )


def _find_denials(context: EngineContext, server: Server, selection: Selection) -> list[Denial]:
    """Return what the server denies the user in the selected schemas, once for each schema or table."""
    privileges = server.privileges
    listed = privileges.revoked()
    may_be_incomplete = not server.sees_accounts or bool(privileges.lacks(["SELECT", *_HIDDEN_WITHOUT]))
    if not listed and not may_be_incomplete:
        return []
    rows = server.rows(context, f"SELECT {as_hex('SCHEMA_NAME')} FROM information_schema.SCHEMATA")
    visible = [str(name) for (name,) in rows]
    denials = []
    for denial in listed:
        matching = [name for name in visible if privileges.applies_to(denial, name)]
        denials += [replace(denial, schema=name) for name in matching or [denial.schema]]
    if may_be_incomplete:
        suspects = []
        for name in visible:
            if _is_selected(name, selection):
                suspects += [Denial(("SELECT",), name), Denial(("EVENT",), name)]
        if server.has_deny and privileges.has_any(["PROCESS"]):
            unlisted = unlisted_tables(context, server)
            suspects += [table for table in unlisted if _is_selected(table.schema, selection)]
        denials += _confirmed(context, server, suspects)
    return _merged([denial for denial in denials if _concerns_backup(server, denial, selection)])


def _is_selected(schema: str, selection: Selection) -> bool:
    return selection.holds(schema) and schema.lower() not in SYSTEM and not is_ours(schema)


def _concerns_backup(server: Server, denial: Denial, selection: Selection) -> bool:
    """Return whether `denial` is in a selected schema, or hides the accounts from a backup of everything.

    Providers of MySQL revoke privileges on the schema ``mysql`` from every customer, which is no gap.
    """
    if denial.schema == "mysql":
        return server.flavour is Flavour.MARIADB and denial.covers("SELECT") and not selection.databases
    return bool(denial.schema) and _is_selected(denial.schema, selection)


def unlisted_tables(context: EngineContext, server: Server) -> list[Denial]:
    """Return the SELECT on each InnoDB table of a MariaDB that its catalog does not show to the user."""
    shown = f"SELECT {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')} FROM information_schema.TABLES"
    stored = set(server.rows(context, _INNODB_TABLES))
    unlisted = sorted(
        (str(schema), str(table)) for schema, table in stored - set(server.rows(context, shown))
    )
    return [Denial(("SELECT",), *name) for name in unlisted if not _INTERNAL_TABLE.fullmatch(name[1])]


def _confirmed(context: EngineContext, server: Server, suspects: Sequence[Denial]) -> list[Denial]:
    """Try out each privilege with a statement that reads nothing, and return those that the server denies."""
    attempts = [f"{_attempt_sql(suspect)}; SHOW ERRORS; SELECT '{_END_OF_ANSWER}'" for suspect in suspects]
    answers: list[str] = []
    for batch in batches(attempts):
        result = server.attempt(context, "; ".join(batch), force=True)
        *of_batch, _ = result.stdout.decode(errors="replace").split(f"{_END_OF_ANSWER}\n")
        if len(of_batch) != len(batch):
            raise server.failure(result)
        answers += of_batch
    return [
        suspect for suspect, answer in zip(suspects, answers, strict=True) if _ACCESS_DENIED.search(answer)
    ]


def _attempt_sql(suspect: Denial) -> str:
    if suspect.covers("SELECT"):
        return f"SELECT 1 FROM {qualified(suspect.schema, suspect.table or _ANY_TABLE)} LIMIT 0"
    return f"SHOW EVENTS FROM {identifier(suspect.schema)} LIKE ''"


def _merged(denials: Sequence[Denial]) -> list[Denial]:
    """Join the denials of each schema or table, and leave out the tables of schemas that cannot be read."""
    unreadable = {denial.schema for denial in denials if denial.covers("SELECT") and not denial.table}
    by_place: dict[tuple[str, str], tuple[str, ...]] = {}
    for denial in denials:
        if not (denial.table and denial.schema in unreadable):
            place = (denial.schema, denial.table)
            by_place[place] = (*by_place.get(place, ()), *denial.privileges)
    return [Denial(privileges, *place) for place, privileges in sorted(by_place.items())]


def _gaps(server: Server, denial: Denial, selection: Selection) -> Iterator[Gap]:
    """Yield the gap that `denial` causes, unless it hides nothing, or only excluded rows."""
    schema, table = denial.schema, denial.table
    subject = f"{schema}.{table}" if table else schema
    denied = f"the server denies {server.user} access"
    remedy = _remedy(server)
    lost = [objects for privilege, objects in _HIDDEN_WITHOUT.items() if denial.covers(privilege)]
    if schema == "mysql":
        text = f"accounts are not in the backup, and other data may be hidden too: {denied} to {subject}"
        yield Gap("dump.excluded", text, subject, hint=remedy)
    elif denial.covers("SELECT") and not table:
        text = f"database {schema} is not in the backup: {denied}"
        hint = or_without_database(remedy, schema)
        yield Gap("dump.excluded", text, subject, missing=True, database=schema, hint=hint)
    elif denial.covers("SELECT"):
        patterns = selection.exclude_table_data
        if not any(fnmatchcase(name, pattern) for name in (table, subject) for pattern in patterns):
            text = f"the rows of table {subject} are not in the backup: {denied}"
            hint = or_without_rows(remedy, schema, table)
            yield Gap("dump.excluded", text, subject, missing=True, database=schema, hint=hint)
    elif lost:
        text = f"any {' and '.join(lost)} of {subject} are not in the backup: {denied}"
        yield Gap("dump.excluded", text, subject, database=schema, hint=remedy)


def _remedy(server: Server) -> str:
    return (
        f"lift the DENY, partial revoke or narrower grant that applies to {server.grantee},"
        " or use another user: --db-user NAME"
    )
