"""Prepares the restore of a dropped table: under its own name, with all that belonged to it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from hasteward import EngineContext, HastewardError, Lack, Refused, Warned
from hasteward_sql.comparison.replaced_keys import dropped_table_notes
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import Login, query, query_all
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.statements import Chunks
from hasteward_sql.postgresql.facts.table.links import Link, LinkState, attempt, execute
from hasteward_sql.postgresql.facts.table.names import QualifiedName, renamed
from hasteward_sql.postgresql.facts.table.privileges import ObjectPrivileges
from hasteward_sql.postgresql.facts.table.related_objects import (
    TableObjectKind,
    WholeTable,
    is_required,
    whole_table,
)
from hasteward_sql.postgresql.names import NEW_PREFIX
from hasteward_sql.postgresql.restore.scripts.attempts import note, report
from hasteward_sql.postgresql.restore.table.load import TableBuild

#: For each name that is taken: whether it is a sequence, and whether that belongs to a column.
_TAKEN = """
SELECT coalesce(json_agg(json_build_array(space, name, relkind = 'S', EXISTS (SELECT FROM pg_depend
  WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype IN ('a', 'i'))) ORDER BY name), '[]')
FROM (VALUES {}) v(space, name) JOIN pg_namespace n ON nspname = space
 LEFT JOIN pg_class c ON (relnamespace, relname) = (n.oid, name)
WHERE c.oid IS NOT NULL OR (n.oid, name) IN (SELECT stxnamespace, stxname FROM pg_statistic_ext)
"""
#: Revokes what the default privileges of the loading login have granted on the staged objects.
_REVOKE = """
SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', c.oid::regclass,
  coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace, aclexplode(relacl)
WHERE starts_with(nspname, {}) AND grantee <> relowner \\gexec
"""


def resolve_name_conflicts(
    context: EngineContext, login: Login, database: str, whole: WholeTable
) -> tuple[WholeTable, list[QualifiedName]]:
    """Check the names of a dropped table's objects against the live database.

    A sequence that has survived the drop is reused. Returns `whole` without such sequences, and their names.
    Raises Refused if any other name is taken.
    """
    values = ", ".join(f"({literal(name.schema)}, {literal(name.name)})" for name in whole.objects)
    surviving: list[QualifiedName] = []
    taken: list[QualifiedName] = []
    rows = query(context, login, _TAKEN.format(values), database=database)
    for schema, relation, is_sequence, belongs_to_column in rows:
        name = QualifiedName(schema, relation)
        kind = whole.objects[name]
        is_reusable = kind is TableObjectKind.SEQUENCE or (
            kind is TableObjectKind.SERIAL and not belongs_to_column
        )
        if is_sequence and is_reusable:
            surviving.append(name)
        else:
            taken.append(name)
    if taken:
        raise Refused(
            f"table {whole.table} needs names that database {database} has already, as a table that was"
            f" renamed or detached keeps them: {some(list(map(str, taken)))}",
            hint="rename those first; or --as NAME, which restores only the columns and rows",
            code="restore.name_taken",
        )
    if surviving:
        whole = whole_table(whole.table, surviving)
    return whole, surviving


@dataclass(frozen=True, slots=True)
class DroppedTable:
    """A dropped table from a backup, and what the live server still has for it."""

    whole: WholeTable
    #: The table's sequences that have survived the drop.
    existing: Sequence[QualifiedName]
    rights: Mapping[QualifiedName, ObjectPrivileges]
    #: The new owner of each object.
    owners: Mapping[QualifiedName, str]
    #: The roles that exist in the server.
    roles: Collection[str]
    #: The text of the backup's ``sequences`` section.
    sequences: str
    #: Whether a role that had all privileges also gets MAINTAIN, which the dumped version lacked.
    maintain: bool

    def notes(self) -> Iterator[str]:
        """Yield the plan's notes about what comes back with the table, and what does not."""
        whole = self.whole
        yield "it gets its keys, indexes, defaults, sequences, triggers, row security and privileges"
        if any(link.key for link in whole.links):
            yield "writes to the other table of a foreign key wait while its rows are checked"
        restored = whole.table.qualified
        into_it = [link for link in whole.links if link.key and link.other == restored != link.table]
        yield from dropped_table_notes(str(link.table) for link in into_it)
        if {TableObjectKind.SEQUENCE, TableObjectKind.SERIAL, TableObjectKind.IDENTITY} & {
            *whole.objects.values()
        }:
            yield "its sequences go on from the backup; later numbers that no row holds are given out again"
        yield from (f"sequence {name} still exists, and is not set back" for name in self.existing)
        owners = {(self.rights[name].owner, self.owners[name]) for name in whole.objects}
        for former, new in sorted(owners):
            if former not in {"", new}:
                yield f"what {former} owned will belong to {new}: that role is missing, or cannot be given it"
        lacking: set[str] = set()
        for name in whole.objects:
            lacking.update(self.rights[name].lacking(self.roles))
        if lacking:
            yield f"not restored: the privileges of {', '.join(sorted(lacking))} (no such role)"
        if dependents := dict.fromkeys(whole.dependents):
            yield f"not restored, though they depended on it: {'; '.join(dependents)}"

    def build(self, context: EngineContext, login: Login, *, force: bool) -> TableBuild:
        """Return how the table is built in staging schemas, moved into place, and linked to others.

        With `force`, a permissive row security policy that cannot be created is left out.
        """
        whole = self.whole
        table = self.whole.table
        staging = f"{NEW_PREFIX}{context.run.job}"
        staged = whole.staged(staging)
        links = make_links(context, login, whole.links)
        storage: set[str] = set()
        for statement in whole.statements:
            storage.update(statement.storage)
        # What the login's default privileges have granted on the staged objects is revoked first.
        move = _REVOKE.format(literal(staging)) + "".join(self._move(staged)) + links
        return TableBuild(
            table=table,
            name=table.name,
            owner=self.owners[table.qualified],
            schemas=sorted({name.schema for name in staged.values()}),
            staged=staged[table.qualified],
            script=partial(self._script, staged=staged, force=force),
            move=move,
            definitions=[statement.text for statement in whole.statements],
            storage=sorted(storage),
            whole=True,
            links=whole.links,
        )

    def _script(
        self, dump: Chunks, staged: Mapping[QualifiedName, QualifiedName], *, force: bool
    ) -> Iterator[bytes]:
        """Yield the SQL that builds the table and its objects under their `staged` names, with its rows.

        Links to other tables are added later. The script ends with a report of the optional statements that
        have failed. With `force`, permissive row security policies are optional too.
        """
        table = self.whole.table
        before_rows: list[str] = []
        after_rows: list[str] = []
        current_storage: set[str] = set()
        for statement in self.whole.statements:
            lines = after_rows if statement.after_rows else before_rows
            sql = renamed(statement.text, staged)
            # Storage settings, such as the default tablespace, are sent only when they change.
            for setting in statement.storage:
                if setting not in current_storage:
                    lines.append(_optional(setting.strip(), setting))
            current_storage = set(statement.storage)
            lines.append(sql if is_required(sql, force=force) else _optional(statement.title, sql))
        after_rows += self._set_sequences(staged)
        yield table.settings + table.encoded("".join(before_rows))
        # A partition may have been dumped through its root.
        yield from table.copies(dump, lambda name: staged.get(name, staged[table.qualified]))
        yield table.encoded("".join(after_rows) + report(staged[table.qualified].schema))

    def _set_sequences(self, staged: Mapping[QualifiedName, QualifiedName]) -> Iterator[str]:
        """Yield a setval for each staged sequence that has a value in the backup's ``sequences`` section.

        A line of that section starts like ``('public', 'orders_id_seq', 42``.
        """
        for name, staged_name in staged.items():
            _, _, rest = self.sequences.partition(f"\n  ({literal(name.schema)}, {literal(name.name)}, ")
            if value := re.match(r"-?\d+", rest):
                yield f"SELECT pg_catalog.setval({literal(staged_name.sql)}, {value[0]}, true);\n"

    def _move(self, staged: Mapping[QualifiedName, QualifiedName]) -> Iterator[str]:
        """Yield the SQL that moves the staged objects to their schemas, and restores owners and privileges.

        Objects that follow their table, such as indexes, need no statement to move.
        """
        for name, kind in self.whole.objects.items():
            sql = f"ALTER {kind.name} {staged[name].sql} SET SCHEMA {identifier(name.schema)};\n"
            sql += f"ALTER {kind.name} {name.sql} OWNER TO {identifier(self.owners[name])};\n"
            if kind is TableObjectKind.STATISTICS:  # it may have been left out
                yield f"DO {literal(f'BEGIN {sql} EXCEPTION WHEN undefined_object THEN END')};\n"
            elif not kind.follows:
                yield sql
        for name in self.whole.objects:
            yield from self.rights[name].statements(
                name, self.owners[name], self.roles, maintain=self.maintain
            )


def _optional(what: str, statement: str) -> str:
    """Wrap `statement` so that its failure is noted under the label `what` instead of stopping the load."""
    on_failure = note(f"{literal(what)} || ': ' || sqlerrm")
    return f"DO {literal(attempt(execute(statement), on_failure))};\n"


def scratch_schema(context: EngineContext, login: Login) -> str:
    """Return the name of the temporary schema through which a superuser runs SQL as a table's owner.

    `Link.make` and `Link.remove` take it. Any other login runs that SQL itself, and gets "".
    """
    return f"{NEW_PREFIX}{context.run.job}_0" if login.superuser else ""


def make_links(context: EngineContext, login: Login, links: Sequence[Link]) -> str:
    """Return the SQL that adds those foreign keys and partition attachments in `links` that still fit."""
    scratch = scratch_schema(context, login)
    return "".join(link.make(scratch) for link in links)


def lacking_links(context: EngineContext, login: Login, database: str, links: Sequence[Link]) -> list[Lack]:
    """Return a lack for each foreign key or partition attachment in `links` that has not come back in full.

    The table is live by now, so a failure to check them is only a warning.
    """
    queries = [f"SELECT to_json({link.state})" for link in links]
    try:
        states = query_all(context, login, queries, database=database) if links else []
    except HastewardError as error:
        text = f"not known whether these are back ({error.message}): {'; '.join(map(str, links))}"
        context.reporter.emit(Warned("restore.left_out", text))
        return []
    lacks = (link.lack(LinkState(state), database) for link, state in zip(links, states, strict=True))
    return [lack for lack in lacks if lack]
