"""Prepares the restore of a dropped table: under its own name, with all that belonged to it."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from hasteward import EngineContext, HastewardError, Refused, Warned
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import Login, query, query_all
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.statements import Chunks
from hasteward_sql.postgresql.facts.table_links import Link, LinkState, attempt, execute
from hasteward_sql.postgresql.facts.table_names import Name, renamed
from hasteward_sql.postgresql.facts.table_rights import Rights
from hasteward_sql.postgresql.facts.table_whole import Kind, WholeTable, is_required, whole_table
from hasteward_sql.postgresql.names import NEW_PREFIX
from hasteward_sql.postgresql.restore.attempts import note, report
from hasteward_sql.postgresql.restore.table_load import Build

#: for each name that is taken: whether it is a sequence, and whether that belongs to a column
_TAKEN = """
SELECT coalesce(json_agg(json_build_array(space, name, relkind = 'S', EXISTS (SELECT FROM pg_depend
  WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype IN ('a', 'i'))) ORDER BY name), '[]')
FROM (VALUES {}) v(space, name) JOIN pg_namespace n ON nspname = space
 LEFT JOIN pg_class c ON (relnamespace, relname) = (n.oid, name)
WHERE c.oid IS NOT NULL OR (n.oid, name) IN (SELECT stxnamespace, stxname FROM pg_statistic_ext)
"""
#: what the default privileges of the loading login have granted
_REVOKE = """
SELECT DISTINCT format('REVOKE ALL ON %s FROM %s', c.oid::regclass,
  coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace, aclexplode(relacl)
WHERE starts_with(nspname, {}) AND grantee <> relowner \\gexec
"""


def fit_into(
    context: EngineContext, login: Login, database: str, whole: WholeTable
) -> tuple[WholeTable, list[Name]]:
    """`whole` without the sequences that have outlived it, and those. Refuses if another name is taken."""
    values = ", ".join(f"({literal(name.schema)}, {literal(name.name)})" for name in whole.objects)
    existing, taken = list[Name](), list[Name]()
    for *names, sequence, owned in query(context, login, _TAKEN.format(values), database=database):
        kind = whole.objects[Name(*names)]
        outlived = sequence and (kind is Kind.SEQUENCE or (kind is Kind.SERIAL and not owned))
        (existing if outlived else taken).append(Name(*names))
    if taken:
        raise Refused(
            f"table {whole.table} needs names that database {database} has already, as a table that was"
            f" renamed or detached keeps them: {some(list(map(str, taken)))}",
            hint="rename those first; or --as NAME, which restores only the columns and rows",
            code="restore.name_taken",
        )
    return whole_table(whole.table, existing) if existing else whole, existing


@dataclass(frozen=True, slots=True)
class Dropped:
    """A dropped table, and what the server has for it: the `existing` sequences, the `roles`, and the new
    owner of each object. `sequences` is that section, and `maintain` as in `Rights.statements`.
    """

    whole: WholeTable
    existing: Sequence[Name]
    rights: Mapping[Name, Rights]
    owners: Mapping[Name, str]
    roles: Collection[str]
    sequences: str
    maintain: bool

    def notes(self) -> Iterator[str]:
        """For the plan."""
        whole = self.whole
        yield "it gets its keys, indexes, defaults, sequences, triggers, row security and privileges"
        if any(link.key for link in whole.links):
            yield "writes to the other table of a foreign key wait while its rows are checked"
        if {Kind.SEQUENCE, Kind.SERIAL, Kind.IDENTITY} & {*whole.objects.values()}:
            yield (
                "its sequences go on from their values in the backup, or from the highest that a foreign key"
                " still refers to; later numbers are given out again"
            )
        yield from (f"sequence {name} still exists, and is not set back" for name in self.existing)
        owners = {(self.rights[name].owner, self.owners[name]) for name in whole.objects}
        for former, new in sorted(owners):
            if former not in {"", new}:
                yield f"what {former} owned will belong to {new}: that role is missing, or cannot be given it"
        if lacking := {role for name in whole.objects for role in self.rights[name].lacking(self.roles)}:
            yield f"not restored: the privileges of {', '.join(sorted(lacking))} (no such role)"
        if dependents := dict.fromkeys(whole.dependents):
            yield f"not restored, though they depended on it: {'; '.join(dependents)}"

    def build(self, context: EngineContext, login: Login, *, force: bool) -> Build:
        """How it is loaded."""
        whole, table, own = self.whole, self.whole.table, f"{NEW_PREFIX}{context.run.job}"
        staged = whole.staged(own)
        links = make_links(context, login, whole.links)
        return Build(
            table=table,
            name=table.name,
            owner=self.owners[table.qualified],
            schemas=sorted({name.schema for name in staged.values()}),
            staged=staged[table.qualified],
            script=partial(self._script, staged=staged, force=force),
            move="".join([_REVOKE.format(literal(own)), *self._move(staged), links]),
            definitions=[one.text for one in whole.statements],
            storage=sorted({setting for one in whole.statements for setting in one.storage}),
            whole=True,
            links=whole.links,
        )

    def _script(self, dump: Chunks, staged: Mapping[Name, Name], *, force: bool) -> Iterator[bytes]:
        """SQL that builds all but the links, and reports what it has left out."""
        table, in_force = self.whole.table, set[str]()
        before, after = list[str](), list[str]()
        for one in self.whole.statements:
            lines, sql = after if one.after_rows else before, renamed(one.text, staged)
            lines += [
                _optional(setting.strip(), setting) for setting in one.storage if setting not in in_force
            ]
            lines.append(sql if is_required(sql, force=force) else _optional(one.title, sql))
            in_force = set(one.storage)
        for name, there in staged.items():
            _, _, rest = self.sequences.partition(f"\n  ({literal(name.schema)}, {literal(name.name)}, ")
            if value := re.match(r"-?\d+", rest):
                after.append(f"SELECT pg_catalog.setval({literal(there.sql)}, {value[0]}, true);\n")
        yield table.settings + table.encoded("".join(before))
        # a partition may have been dumped through its root
        yield from table.copies(dump, lambda name: staged.get(name, staged[table.qualified]))
        yield table.encoded("".join(after) + report(staged[table.qualified].schema))

    def _move(self, staged: Mapping[Name, Name]) -> Iterator[str]:
        for name, kind in self.whole.objects.items():
            sql = f"ALTER {kind.name} {staged[name].sql} SET SCHEMA {identifier(name.schema)};\n"
            sql += f"ALTER {kind.name} {name.sql} OWNER TO {identifier(self.owners[name])};\n"
            if kind is Kind.STATISTICS:  # it may have been left out
                yield f"DO {literal(f'BEGIN {sql} EXCEPTION WHEN undefined_object THEN END')};\n"
            elif not kind.follows:
                yield sql
        for name in self.whole.objects:
            yield from self.rights[name].statements(
                name, self.owners[name], self.roles, maintain=self.maintain
            )


def _optional(what: str, statement: str) -> str:
    noted = note(f"{literal(what)} || ': ' || sqlerrm")
    return f"DO {literal(attempt(execute(statement), noted))};\n"


def scratch_schema(context: EngineContext, login: Login) -> str:
    """For `Link.make` and `Link.remove`."""
    return f"{NEW_PREFIX}{context.run.job}_0" if login.superuser else ""


def make_links(context: EngineContext, login: Login, links: Sequence[Link]) -> str:
    """SQL that makes those of `links` that fit."""
    scratch = scratch_schema(context, login)
    return "".join(link.make(scratch) for link in links)


def report_links(context: EngineContext, login: Login, database: str, links: Sequence[Link]) -> None:
    """Name each that did not fit. The table is live by now, so a failure is only a warning."""
    asked = [f"SELECT to_json({link.state})" for link in links]
    try:
        states = query_all(context, login, asked, database=database) if links else []
        lines = [link.shortfall(LinkState(state)) for link, state in zip(links, states, strict=True)]
    except HastewardError as error:
        lines = [f"not known whether these are back ({error.message}): {'; '.join(map(str, links))}"]
    for line in filter(None, lines):
        context.reporter.emit(Warned("restore.left_out", printable(line)))
