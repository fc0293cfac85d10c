"""Describes a live table whose rows are to be replaced, and refuses a table for which that cannot work."""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, Refused, RunFailed, counted
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.collect.damage import ServerGoneError, find_damage
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.facts.table.definition import column_signature
from hasteward_sql.postgresql.facts.table.links import Link, links_in
from hasteward_sql.postgresql.facts.table.names import QualifiedName

#: The table with the oid `{oid}` and all tables below it. Unlike pg_partition_tree, it waits for no lock.
FAMILY = """WITH RECURSIVE below(id) AS (SELECT {oid}::oid
  UNION SELECT inhrelid FROM below JOIN pg_inherits ON inhparent = id) TABLE below"""
#: A foreign key into a partitioned table also refers to the rows of each partition.
_DESCRIPTION = f"""
WITH RECURSIVE family AS ({FAMILY}),
above(id) AS (SELECT {{oid}}::oid UNION SELECT inhparent FROM above JOIN pg_inherits ON inhrelid = id
  JOIN pg_class c ON c.oid = id WHERE relispartition),
keys AS (SELECT * FROM pg_constraint k WHERE contype = 'f' AND conparentid = 0
  AND confrelid IN (TABLE family UNION TABLE above) AND NOT to_jsonb(k) @> '{{{{"conenforced": false}}}}')
SELECT jsonb_build_object('oid', t.oid::bigint, 'owner', pg_get_userbyid(relowner),
 'has_row_security', relrowsecurity, 'forces_row_security', relforcerowsecurity,
 'columns', array(SELECT jsonb_build_object('name', attname, 'type', format_type(atttypid, atttypmod),
    'is_generated', attgenerated <> '', 'is_built_in', atttypid < 16384)
   FROM pg_attribute WHERE attrelid = t.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum),
 'keys', array(SELECT format(E'ALTER TABLE %s ADD CONSTRAINT %I %s;\\n', conrelid::regclass, conname,
    pg_get_constraintdef(oid)) FROM keys ORDER BY oid),
 'comments', array(SELECT format(E'COMMENT ON CONSTRAINT %I ON %s IS %L;\\n', conname, conrelid::regclass,
    comment) FROM keys, obj_description(oid, 'pg_constraint') comment WHERE comment IS NOT NULL ORDER BY oid),
 'parents', array(SELECT DISTINCT ARRAY[nspname, p.relname] FROM pg_constraint
   JOIN pg_class p ON p.oid = confrelid JOIN pg_namespace n ON n.oid = p.relnamespace
   WHERE conrelid IN (TABLE family UNION TABLE above) AND conparentid = 0
     AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(p.oid, 'UPDATE, DELETE') ORDER BY 1),
 'triggers', array(SELECT DISTINCT tgname FROM pg_trigger
   WHERE tgrelid IN (TABLE family) AND NOT tgisinternal AND tgenabled <> 'D' ORDER BY 1),
 'outside', array(SELECT oid::regclass::text FROM pg_class
   WHERE oid IN (TABLE family) AND oid <> t.oid AND (relkind = 'f' OR NOT relispartition) ORDER BY 1),
 'unowned', array(SELECT oid::regclass::text FROM pg_class WHERE NOT pg_has_role(relowner, 'USAGE')
   AND oid IN (TABLE family UNION SELECT conrelid FROM keys UNION SELECT confrelid FROM keys) ORDER BY 1),
 'may_create_schema', has_database_privilege(current_database(), 'CREATE'),
 'publications', array(SELECT DISTINCT pubname FROM pg_publication_tables, pg_class c, pg_namespace n
   WHERE c.oid IN (TABLE family UNION TABLE above) AND n.oid = c.relnamespace
     AND (schemaname, tablename) = (nspname, c.relname) ORDER BY 1),
 'publishes_new_tables', EXISTS (SELECT FROM pg_publication WHERE puballtables)) AS description
FROM pg_class t WHERE t.oid = {{oid}} AND relkind IN ('r', 'p')
"""
_DIGEST = "encode(sha256(textsend(description::text)), 'hex')"
#: Planning a query calls the functions in a table's indexes, which a superuser must not run. COPY does not.
_COUNT = f"""
DECLARE member record; member_rows bigint; total bigint := 0;
BEGIN
  FOR member IN SELECT oid::regclass AS name, (SELECT format('(%I)', attname) FROM pg_attribute
      WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = ''
      ORDER BY attlen < 0, attnum LIMIT 1) AS short_column
    FROM pg_class c WHERE oid IN ({FAMILY}) AND relkind = 'r'
  LOOP
    IF current_setting('is_superuser')::bool THEN
      EXECUTE format('COPY %s %s TO ''/dev/null''', member.name, member.short_column);
      GET DIAGNOSTICS member_rows = ROW_COUNT;
    ELSE
      EXECUTE format('SELECT count(*) FROM %s', member.name) INTO member_rows;
    END IF;
    total := total + member_rows;
  END LOOP;
  PERFORM set_config('hasteward.rows', total::text, false);
END
"""
_COUNTED = f"""SELECT json_build_array(current_setting('hasteward.rows')::bigint, sum(pg_table_size(id)))
FROM ({FAMILY}) family"""
_STORED = f"""SELECT coalesce(json_object_agg(c.oid, ARRAY[nspname, relname]), json_build_object())
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid IN ({FAMILY}) AND relkind = 'r'"""
_ESTIMATED = f"""SELECT json_build_array(
  coalesce(sum(greatest(reltuples::bigint, pg_stat_get_live_tuples(oid))), 0),
  coalesce(sum(relpages), 0) * 8192)
FROM pg_class WHERE oid IN ({FAMILY}) AND relkind = 'r'"""


@dataclass(frozen=True, slots=True)
class LiveColumn:
    """A column of the live table. `type` is SQL, as the server writes it."""

    name: str
    type: str
    is_generated: bool
    is_built_in: bool


@dataclass(frozen=True, slots=True)
class LiveRows:
    """The number of a table's rows, and their `size` in bytes."""

    count: int
    size: int
    is_estimate: bool = False

    def __str__(self) -> str:
        rows = counted(self.count, "live row")
        return f"an estimated {rows}" if self.is_estimate else rows


@dataclass(frozen=True, slots=True)
class ExistingTable:
    """A live table, with its partitions."""

    database: str
    name: QualifiedName
    oid: int
    owner: str
    columns: Sequence[LiveColumn]
    has_row_security: bool
    forces_row_security: bool
    #: The statements that create the foreign keys into the table, and their comments.
    keys: Sequence[str]
    comments: Sequence[str]
    #: The tables that it refers to, and that the login may lock.
    parents: Sequence[QualifiedName]
    triggers: Sequence[str]
    #: Foreign partitions, and tables that inherit from the table.
    outside: Sequence[str]
    #: The tables that a replacement alters, and that the login does not own.
    unowned: Sequence[str]
    may_create_schema: bool
    publications: Sequence[str]
    publishes_new_tables: bool
    #: The digest of all these facts, which shows whether the table was altered after the plan.
    digest: str

    def __str__(self) -> str:
        return f"{self.database}.{self.name}"

    @property
    def links(self) -> Sequence[Link]:
        """The foreign keys into the table, its references to itself included."""
        return links_in([*self.keys, *self.comments])

    @property
    def signatures(self) -> dict[str, str]:
        """The type of each column and whether it is generated, by name, for comparison with a backup."""
        return {
            column.name: column_signature(column.type, is_generated=column.is_generated)
            for column in self.columns
        }

    @property
    def is_unchanged(self) -> str:
        """An SQL condition that is true if nobody has altered or replaced the table since it was described.

        The transaction that replaces the rows checks it, because its SQL is built from that description.
        """
        description = _DESCRIPTION.format(oid=self.name.oid)
        return f"(SELECT {_DIGEST} FROM ({description}) d) = {literal(self.digest)}"


def read_existing(
    context: EngineContext, login: Login, database: str, name: QualifiedName
) -> ExistingTable | None:
    """Return the live table `name`, or None if that name is free or belongs to something else."""
    description = _DESCRIPTION.format(oid=name.oid)
    with_digest = f"SELECT description || jsonb_build_object('digest', {_DIGEST}) FROM ({description}) d"
    facts = query(context, login, f"SELECT coalesce(({with_digest}), 'null')", database=database)
    if facts is None:
        return None
    columns = [LiveColumn(**column) for column in facts.pop("columns")]
    parents = [QualifiedName(*parent) for parent in facts.pop("parents")]
    return ExistingTable(database=database, name=name, columns=columns, parents=parents, **facts)


def count_rows(context: EngineContext, login: Login, table: ExistingTable) -> LiveRows:
    """Count the live rows, or estimate them if the table is locked, too large, or hidden by row security."""
    counting = literal(_COUNT.format(oid=table.oid))
    sql = f"SET lock_timeout = '2s'; SET row_security = off; DO {counting}; {_COUNTED.format(oid=table.oid)}"
    try:
        count, size = query(context, login, sql, database=table.database)
    except RunFailed:
        count, size = query(context, login, _ESTIMATED.format(oid=table.oid), database=table.database)
        return LiveRows(count, size, is_estimate=True)
    return LiveRows(count, size)


def find_live_damage(context: EngineContext, login: Login, table: ExistingTable) -> str:
    """Read the table and its partitions, and return the server's message about their damage; "" if none."""
    stored = query(context, login, _STORED.format(oid=table.oid), database=table.database)
    members = {int(oid): (schema, name) for oid, (schema, name) in stored.items()}
    try:
        damaged = find_damage(context, login, table.database, members)
    except ServerGoneError as gone:
        raise RunFailed(
            f"the server went away while table {table} was read, and may have crashed on it: {gone.message}",
            hint="see in the server's log whether it crashed; if so, drop the table before you restore it,"
            " or restore the database: leave out --table",
            code="restore.server_gone",
        ) from gone
    return damaged[0].reason if damaged else ""


def check_replaceable(login: Login, table: ExistingTable) -> None:
    """Refuse a table whose rows this login cannot replace without changing another table."""
    if table.outside:
        raise Refused(
            f"table {table} has rows in foreign or inheriting tables: {some(printable(table.outside))}",
            hint="restore its local partitions or its children one by one, or a copy with --as NAME",
            code="restore.table_not_whole",
        )
    if len(table.links) != len(table.keys):
        # A key that was not parsed would stay in place, and deleting the rows would cascade through it.
        raise Refused(
            f"a foreign key into table {table} has a form that this version does not know",
            hint="--as NAME restores the rows beside the table",
            code="restore.table_not_whole",
        )
    if table.unowned:
        raise Refused(
            f"{login.user} must own {some(printable(table.unowned))} to replace the rows of {table}",
            hint="give the owner, or a member of that role, with --db-user",
            code="restore.not_owner",
        )
    if not table.may_create_schema:
        raise Refused(
            f"{login.user} may not create a schema in {table.database}, which would hold the rows",
            hint="give the owner of the database with --db-user",
            code="restore.not_owner",
        )


def check_columns(table: ExistingTable, earlier: Mapping[str, str], *, since: str, rows_at: str) -> None:
    """Refuse to put rows into `table` if its columns differ from the `earlier` ones, other than in order.

    For the message, `since` says when the rows were saved, and `rows_at` where the user can find them.
    """
    live = table.signatures
    changes = [f"{name} is new" for name in live if name not in earlier]
    for name, signature in earlier.items():
        if name not in live:
            changes.append(f"{name} is gone")
        elif live[name] != signature:
            changes.append(f"{name} was {signature} and is {live[name]}")
    if changes:
        raise Refused(
            f"the columns of table {table} have changed since {since}: {some(printable(changes))}",
            hint=f"change the columns back, or copy the rows yourself: {rows_at}",
            code="restore.columns",
        )
