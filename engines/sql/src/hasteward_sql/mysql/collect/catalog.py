# ruff: noqa: S608 - every name and value goes through quoting.py
"""Reads a server's catalog: schemas with their objects, accounts, and foreign keys between schemas."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from hasteward import EngineContext, RunFailed
from hasteward_sql.mysql.collect.client import Flavour, Row, Server, as_hex
from hasteward_sql.mysql.facts.compatibility import without_default_role
from hasteward_sql.mysql.facts.privileges import with_quoted_grantee
from hasteward_sql.mysql.facts.quoting import (
    account,
    batches,
    literal,
    qualified,
    text_literal,
    with_escaped_hashes,
)

#: schemas that a restore is loading, and schemas that it has replaced and kept
NEW_PREFIX = "hasteward_new_"
OLD_PREFIX = "hasteward_old_"
#: the marker table, in which a restore keeps its state in those schemas; its rows are called marks
MARKER_TABLE = "hasteward_kept"
#: a longer mark, such as the text of many stored programs, is not read together with those of other schemas
_LONG_MARK_BYTES = 64 * 1024
#: a longer list of names might not fit, twice, into the URL of an exec
_NAME_LIST_BYTES = 1000
#: the name of an incomplete schema's marker table while that schema is set aside
INCOMPLETE = "hasteward_incomplete"
#: the schema with the record of restores
RECORD = "hasteward_schema"
NAME_CHARACTERS = 64
#: an empty table in the schema that receives the replaced tables; the RENAME that swaps them renames it too
WAITING = "hasteward_waiting"
SWAPPED = "hasteward_swapped"
#: comment of a placeholder table or sequence, which exists only during a restore
PLACEHOLDER = "hasteward: stands in while a restore works"
#: the checks and triggers that keep writes from a table during a restore; see `write_barriers`
BARRIER_PREFIX = "hasteward_closed_"
SYSTEM = ("information_schema", "performance_schema", "mysql", "sys")
#: our account in the scratch server of a recovery; it has no password, and must get into no dump
RECOVERING = "hasteward.recovery"
BUILT_IN_ACCOUNTS = ("mysql.sys", "mysql.session", "mysql.infoschema", "mariadb.sys", "PUBLIC", RECOVERING)
#: a pseudo-account of MariaDB that can have grants
PUBLIC = "PUBLIC"
_PUBLIC_SINCE = (10, 11)
#: MySQL can print password hashes in hexadecimal since this version
_HEX_HASHES_SINCE = (8, 0, 17)
#: storage engines whose rows lie in other tables, files or servers; a dump has only their definition
ENGINES_WITHOUT_ROWS = ("MRG_MYISAM", "FEDERATED", "CONNECT", "OQGRAPH", "SPIDER", "SPHINX", "VP")
#: storage engines that have a snapshot, are read-only, or keep no rows of their own
_CONSISTENT_ENGINES = ("INNODB", "ROCKSDB", "TOKUDB", "S3", "", "BLACKHOLE", *ENGINES_WITHOUT_ROWS)


@dataclass(frozen=True, slots=True)
class Schema:
    """One schema. `tables` maps names to storage engines and includes sequences, not views.

    `broken` views refer to missing objects, or their definer lacks a privilege. `unread` has the tables that
    the server cannot open, with the reason; they cannot be dumped. `changed` is the time of the last write to
    any table, and `standins` are the placeholder tables of a restore.
    """

    name: str
    charset: str
    collation: str
    tables: Mapping[str, str] = field(default_factory=dict)
    views: tuple[str, ...] = ()
    triggers: tuple[str, ...] = ()
    routines: tuple[tuple[str, str], ...] = ()
    events: tuple[str, ...] = ()
    sizes: Mapping[str, int] = field(default_factory=dict)
    changed: str = ""
    versioned: tuple[str, ...] = ()
    broken: tuple[str, ...] = ()
    comment: str = ""
    #: default encryption of new tables (MySQL only), and whether the schema is read-only
    encrypted: bool | None = None
    read_only: bool = False
    sequences: tuple[str, ...] = ()
    standins: tuple[str, ...] = ()
    unread: Mapping[str, str] = field(default_factory=dict)
    #: tables whose files may lie outside of the data directory; for partitions the catalog does not tell
    placed: tuple[str, ...] = ()
    #: the table of each trigger
    trigger_tables: Mapping[str, str] = field(default_factory=dict)

    @property
    def size(self) -> int:
        """Bytes on disk, as far as the server knows them."""
        return sum(self.sizes.values())

    @property
    def loading(self) -> bool:
        """Whether a restore is loading this schema under its own name and has not completed it.

        Until then the schema has a marker table, which otherwise only hasteward's own schemas have.
        """
        return MARKER_TABLE in self.tables and not is_ours(self.name)

    @property
    def empty(self) -> bool:
        """Whether the schema has no user table (readable or not), view, routine or event.

        It may still hold the marker tables in which a restore stores its progress.
        """
        return not (self.content or self.unmovable or self.unread)

    @property
    def bare(self) -> bool:
        """Whether the schema holds nothing at all, not even a marker table."""
        return self.empty and not self.tables

    @property
    def unmovable(self) -> set[tuple[str, str]]:
        """Kind and name of each view, routine and event. RENAME cannot move these to another schema."""
        views = [("VIEW", name) for name in self.views]
        events = [("EVENT", name) for name in self.events]
        return {*views, *self.routines, *events}

    @property
    def content(self) -> list[str]:
        """The names of the schema's tables, without hasteward's marker tables."""
        return [name for name in self.tables if name not in {MARKER_TABLE, INCOMPLETE, WAITING, SWAPPED}]

    @property
    def counts(self) -> dict[str, int]:
        """The number of objects per kind that a dump should hold."""
        return {
            "views": len(self.views),
            "tables": len(self.content),
            "triggers": len(self.triggers),
            "routines": len(self.routines),
            "events": len(self.events),
        }

    @property
    def unsafe(self) -> tuple[str, ...]:
        """The tables that a dump may catch in mid-change, because their engine has no snapshots."""
        tables = (name for name in self.content if name not in self.sequences)
        return tuple(name for name in tables if self.tables[name].upper() not in _CONSISTENT_ENGINES)


@dataclass(frozen=True, slots=True)
class Account:
    """A user, or a role (`host` is None): the statement that creates it, and its grants."""

    user: str
    host: str | None
    create: str
    grants: tuple[str, ...]

    @property
    def name(self) -> str:
        """The account as ``user@host``, or the name of a role."""
        return account_name(self.user, self.host)


def account_name(user: str, host: str | None) -> str:
    """Return ``user@host``, or only the name for a role, which has no host."""
    return user if host is None else f"{user}@{host}"


@dataclass(frozen=True, slots=True)
class CrossSchemaKey:
    """A foreign key whose parent does not move with its table: it is in another schema, or missing."""

    schema: str
    table: str
    key: str
    target: str

    def __str__(self) -> str:
        return f"{self.key} of {self.schema}.{self.table} refers to schema {self.target}"


def is_ours(name: str) -> bool:
    """Return whether hasteward created this schema: for loading, for replaced tables, or for its record."""
    return name == RECORD or name.startswith((NEW_PREFIX, OLD_PREFIX))


#: the first column of each row of the catalog queries says what the row describes
_SCHEMA = "'schema'"
_TABLE = "'table'"
_PROGRAM = "'program'"
#: MariaDB has schema comments since this version
_COMMENTS_SINCE = (10, 5)
#: MySQL has encrypted and read-only schemas since this version
_OPTIONS_SINCE = (8, 0, 22)
#: lost+found of an ext4 volume, which the server lists as a schema
_LOST_AND_FOUND = "#mysql50#lost+found"


def _schemas_sql(server: Server) -> str:
    """Return the query for all schemas and their options, as far as this server version has them."""
    has_comments = server.flavour is Flavour.MARIADB and server.release >= _COMMENTS_SINCE
    comment = "SCHEMA_COMMENT" if has_comments else "''"
    encryption = options = "NULL"
    join = ""
    if server.flavour is Flavour.MYSQL and server.release >= _OPTIONS_SINCE:
        encryption = "DEFAULT_ENCRYPTION"
        options = "OPTIONS"
        join = " LEFT JOIN information_schema.SCHEMATA_EXTENSIONS USING (SCHEMA_NAME)"
    return (
        f"SELECT {as_hex(_SCHEMA)}, {as_hex('SCHEMA_NAME')}, {as_hex('DEFAULT_CHARACTER_SET_NAME')},"
        f" {as_hex('DEFAULT_COLLATION_NAME')}, {as_hex(comment)}, {as_hex(encryption)}, {as_hex(options)}"
        f" FROM information_schema.SCHEMATA{join} ORDER BY SCHEMA_NAME"
    )


#: the comment of a view, an unreadable table or a placeholder; for any other table, its options
_REMARK = (
    f"IF(TABLE_TYPE = 'VIEW' OR ENGINE IS NULL OR TABLE_COMMENT = '{PLACEHOLDER}',"
    f" {as_hex('TABLE_COMMENT')}, {as_hex('CREATE_OPTIONS')})"
)
_TABLES = (
    f"SELECT {as_hex(_TABLE)}, {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')}, {as_hex('TABLE_TYPE')},"
    f" {as_hex('ENGINE')}, {as_hex('IFNULL(DATA_LENGTH, 0) + IFNULL(INDEX_LENGTH, 0)')},"
    f" {as_hex('UPDATE_TIME')}, {_REMARK}"
    " FROM information_schema.TABLES"
)


def not_system_schema(column: str) -> str:
    """Return an SQL condition that `column` is not the name of a system schema.

    It saves the server from opening its own tables and views, which takes longer than most commands. Bytes
    are compared, because a collation would treat different names as equal.
    """
    return f"CAST({column} AS BINARY) NOT IN {SYSTEM}"


def in_schemas(column: str, only: Collection[str]) -> str:
    """Return an SQL condition that `column` names one of `only`.

    If there are none, or too many for a command, it holds for any non-system schema.
    """
    names = ", ".join(map(literal, only))
    if not 0 < len(names) <= _NAME_LIST_BYTES:
        return not_system_schema(column)
    return f"CAST({column} AS BINARY) IN ({names})"


def _programs_sql(only: Collection[str]) -> str:
    """Return the query for stored programs. To find triggers, the server opens each table of the schemas."""
    return (
        f"SELECT {as_hex(_PROGRAM)}, {as_hex('s')}, {as_hex('k')}, {as_hex('n')}, {as_hex('t')} FROM ("
        "SELECT 'triggers' AS k, TRIGGER_SCHEMA AS s, TRIGGER_NAME AS n, EVENT_OBJECT_TABLE AS t"
        " FROM information_schema.TRIGGERS"
        f" WHERE {in_schemas('EVENT_OBJECT_SCHEMA', only)}"
        " UNION ALL SELECT ROUTINE_TYPE, ROUTINE_SCHEMA, ROUTINE_NAME, NULL FROM information_schema.ROUTINES"
        " UNION ALL SELECT 'events', EVENT_SCHEMA, EVENT_NAME, NULL FROM information_schema.EVENTS"
        ") AS programs ORDER BY k, s, n"
    )


_CROSSING = "'crossing'"
_CROSSINGS = (
    f"SELECT {as_hex(_CROSSING)}, {as_hex('CONSTRAINT_SCHEMA')}, {as_hex('TABLE_NAME')},"
    f" {as_hex('CONSTRAINT_NAME')}, {as_hex('UNIQUE_CONSTRAINT_SCHEMA')}"
    " FROM information_schema.REFERENTIAL_CONSTRAINTS"
    f" WHERE {not_system_schema('CONSTRAINT_SCHEMA')}"
    " AND (CONSTRAINT_SCHEMA <> UNIQUE_CONSTRAINT_SCHEMA OR UNIQUE_CONSTRAINT_NAME IS NULL) ORDER BY 2, 3, 4"
)


def read_schemas(context: EngineContext, server: Server, *only: str) -> dict[str, Schema]:
    """Read all non-system schemas, or `only` the named schemas. Schemas created by a restore are included."""
    return _parse_schemas(server.rows(context, _catalog_sql(server, only)), only)


def _catalog_sql(server: Server, only: Collection[str]) -> str:
    """Return the queries for schemas, tables and programs. `only` limits the tables and triggers."""
    tables = f"{_TABLES} WHERE {in_schemas('TABLE_SCHEMA', only)} ORDER BY TABLE_SCHEMA, TABLE_NAME"
    return f"{_schemas_sql(server)}; {tables}; {_programs_sql(only)}"


class _Schemas(dict[str, Schema]):
    """Schemas by name. A missing name raises RunFailed instead of KeyError.

    Anybody can drop a schema between two of our commands. That fails the run, but is not a bug.
    """

    def __missing__(self, name: str) -> Schema:
        raise RunFailed(
            f"schema {name} was dropped meanwhile", hint="run the same command again", code="restore.failed"
        )


def _parse_schemas(rows: Iterable[Row], only: Collection[str]) -> dict[str, Schema]:
    """Build the non-system schemas from the rows of `_catalog_sql`. An empty `only` means all schemas.

    A row's first column says whether it describes a schema, a table or a stored program. The schemas come
    first, so an object whose schema is not known by then is skipped.
    """
    fields: dict[str, dict[str, Any]] = {}
    for row_kind, schema, *row in rows:
        name = str(schema)
        if row_kind == "schema":
            if name.lower() not in SYSTEM and name != _LOST_AND_FOUND:
                fields[name] = _initial_fields(row)
        elif name not in fields:
            continue
        elif row_kind == "table":
            _add_table(fields[name], row)
        else:
            _add_program(fields[name], row)
    return _Schemas({name: _build_schema(name, fields[name]) for name in fields if not only or name in only})


def _initial_fields(row: list[str | None]) -> dict[str, Any]:
    """Return the fields of a `Schema` without objects, from its row of `_schemas_sql`."""
    charset, collation, comment, encryption, options = row
    return {
        "charset": charset,
        "collation": collation,
        "comment": comment or "",
        "encrypted": None if encryption is None else encryption == "YES",
        "read_only": "READ ONLY=1" in (options or ""),
        "tables": {},
    }


def _build_schema(name: str, fields: Mapping[str, Any]) -> Schema:
    """Build a `Schema` from its collected fields, turning lists into tuples."""
    frozen = {key: tuple(value) for key, value in fields.items() if isinstance(value, list)}
    return Schema(name, **{**fields, **frozen})


def _add_table(fields: dict[str, Any], row: list[str | None]) -> None:
    """Add the catalog row of a table, view or sequence to the `fields` of a future `Schema`.

    The row's `remark` is the comment of a view, of a table that cannot be opened, or of a restore's
    placeholder table. For any other table it is CREATE_OPTIONS.
    """
    name, kind, engine, size, changed, remark = row
    if kind == "VIEW":
        fields.setdefault("views", []).append(name)
        if "references invalid" in (remark or ""):
            fields.setdefault("broken", []).append(name)
        return
    if engine is None and kind != "SEQUENCE":
        fields.setdefault("unread", {})[str(name)] = remark or "the server cannot open it"
        return
    if remark == PLACEHOLDER:
        fields.setdefault("standins", []).append(name)
        return
    fields["tables"][str(name)] = engine or ""
    fields.setdefault("sizes", {})[str(name)] = int(size or 0)
    fields["changed"] = max(fields.get("changed", ""), changed or "")
    # The files of such a table may lie outside of the data directory.
    if any(option in (remark or "") for option in ("DATA DIRECTORY", "partitioned")):
        fields.setdefault("placed", []).append(name)
    if kind == "SYSTEM VERSIONED":
        fields.setdefault("versioned", []).append(name)
    elif kind == "SEQUENCE":
        fields.setdefault("sequences", []).append(name)


def _add_program(fields: dict[str, Any], row: list[str | None]) -> None:
    """Add the catalog row of a trigger, event or routine to the `fields` of a future `Schema`."""
    kind, name, table = row
    if kind == "triggers":
        fields.setdefault("trigger_tables", {})[name] = table
    if kind in {"triggers", "events"}:
        fields.setdefault(str(kind), []).append(name)
    else:
        fields.setdefault("routines", []).append((str(kind), str(name)))


def read_crossings(context: EngineContext, server: Server) -> list[CrossSchemaKey]:
    """Read all foreign keys that refer to another schema or to a missing table."""
    return [CrossSchemaKey(*map(str, row)) for _, *row in server.rows(context, _CROSSINGS)]


def read_all(
    context: EngineContext, server: Server, *only: str
) -> tuple[dict[str, Schema], list[CrossSchemaKey]]:
    """Read the schemas (all, or `only` these) and the foreign keys between schemas in one round trip."""
    rows = server.rows(context, f"{_catalog_sql(server, only)}; {_CROSSINGS}")
    crossings = [CrossSchemaKey(*map(str, row)) for row_kind, *row in rows if row_kind == "crossing"]
    return _parse_schemas([row for row in rows if row[0] != "crossing"], only), crossings


def read_account_names(context: EngineContext, server: Server) -> list[tuple[str, str | None]]:
    """Return user and host of every account that is not built in. Roles come first and have no host.

    The list is empty if the user may not read the accounts.
    """
    if not server.sees_accounts:
        return []
    # MySQL stores a role like a user, with a host.
    is_role = "is_role" if server.flavour is Flavour.MARIADB else "'N'"
    sql = (
        f"SELECT {as_hex('User')}, {as_hex('Host')}, {as_hex(is_role)} FROM mysql.user ORDER BY 3 DESC, 1, 2"
    )
    return [
        (str(user), None if role == "Y" else str(host))
        for user, host, role in server.rows(context, sql)
        if user not in BUILT_IN_ACCOUNTS
    ]


def read_public(context: EngineContext, server: Server) -> list[str]:
    """Return the grants to ``PUBLIC``, which MariaDB gives to every account."""
    if server.flavour is not Flavour.MARIADB or server.release < _PUBLIC_SINCE or not server.sees_accounts:
        return []
    return server.lines(context, f"SHOW GRANTS FOR {PUBLIC}")


def read_accounts(
    context: EngineContext, server: Server, names: Collection[tuple[str, str | None]] = ()
) -> list[Account]:
    """Read the CREATE statement and the grants of the accounts `names`; by default of all, roles first."""
    names = names or read_account_names(context, server)
    # Many accounts are read by one command. This line shows where the output for each account begins.
    separator = f"hasteward {context.run.id}"
    prints_hex = server.flavour is Flavour.MYSQL and server.release >= _HEX_HASHES_SINCE
    setting = "SET print_identified_with_as_hex = 1; " if prints_hex else ""
    queries = []
    for user, host in names:
        name = account(user, host)
        create = "" if host is None else f"SHOW CREATE USER {name}; "
        queries.append(f"SELECT '{separator}'; {create}SHOW GRANTS FOR {name}")
    outputs: list[list[str]] = []
    for batch in batches(queries):
        for line in server.lines(context, setting + "; ".join(batch)):
            if line == separator:
                outputs.append([])
            elif server.is_mysql_5:
                outputs[-1].append(with_quoted_grantee(line))
            else:
                outputs[-1].append(with_escaped_hashes(line))
    return [_parse_account(user, host, lines) for (user, host), lines in zip(names, outputs, strict=True)]


def _parse_account(user: str, host: str | None, lines: list[str]) -> Account:
    """Build an account from the output of SHOW CREATE USER (absent for a role) and SHOW GRANTS.

    The default role is moved behind the grants, because MySQL accepts only a role that was granted.
    """
    if host is None:
        return Account(user, host, f"CREATE ROLE IF NOT EXISTS {account(user, host)}", tuple(lines))
    create, roles = without_default_role(lines[0].replace("CREATE USER ", "CREATE USER IF NOT EXISTS ", 1))
    grants = lines[1:]
    if roles:
        grants.append(f"SET DEFAULT ROLE {roles} TO {account(user, host)}")
    return Account(user, host, create, tuple(grants))


def read_marks(context: EngineContext, server: Server, schema: str) -> dict[str, bytes]:
    """Return the rows of a schema's marker table, where a restore keeps its state; {} if there is none."""
    return read_marks_of(context, server, [schema])[schema]


def read_marks_of(
    context: EngineContext, server: Server, schemas: Sequence[str]
) -> dict[str, dict[str, bytes]]:
    """Return `read_marks` for each of `schemas`. They share the runs of the client."""
    queries = [
        f"SELECT {number} FROM information_schema.TABLES"
        f" WHERE TABLE_SCHEMA = {text_literal(schema)} AND TABLE_NAME = '{MARKER_TABLE}'"
        for number, schema in enumerate(schemas)
        if schema
    ]
    marked = []
    for batch in batches(queries):
        marked += [schemas[int(number)] for number in server.lines(context, "; ".join(batch))]
    return {schema: {} for schema in schemas} | _read_marker_tables(context, server, marked)


def _read_marker_tables(
    context: EngineContext, server: Server, schemas: Sequence[str]
) -> dict[str, dict[str, bytes]]:
    """Return the rows of the marker table that each of `schemas` has.

    A table with a long row is read on its own, because the size of an answer is limited.
    """
    if len(schemas) == 1:
        return {schemas[0]: read_rows(context, server, schemas[0], MARKER_TABLE)}
    queries = [
        f"SELECT {number}, HEX(part), IF(LENGTH(body) > {_LONG_MARK_BYTES}, NULL, HEX(body))"
        f" FROM {qualified(schema, MARKER_TABLE)}"
        for number, schema in enumerate(schemas)
    ]
    marks: dict[str, dict[str, bytes]] = {schema: {} for schema in schemas}
    with_long_rows = set()
    for batch in batches(queries):
        for number, part, body in server.table(context, "; ".join(batch)):
            schema = schemas[int(number)]
            if body == "NULL":
                with_long_rows.add(schema)
            else:
                marks[schema][bytes.fromhex(part).decode()] = bytes.fromhex(body)
    for schema in sorted(with_long_rows):
        marks[schema] = read_rows(context, server, schema, MARKER_TABLE)
    return marks


def read_rows(context: EngineContext, server: Server, schema: str, table: str) -> dict[str, bytes]:
    """Read a key-value table with the columns ``part`` and ``body``, such as a marker table."""
    answer = server.plain(context, f"SELECT HEX(part), HEX(body) FROM {qualified(schema, table)}")
    parts = (line.split("\t") for line in answer.splitlines())
    return {bytes.fromhex(part).decode(): bytes.fromhex(body) for part, body in parts}


def read_all_marks(
    context: EngineContext, server: Server, schemas: Mapping[str, Schema]
) -> dict[str, dict[str, bytes]]:
    """Return, by schema, the rows of the marker tables, in which restores store their progress.

    This covers the schemas that a restore has created for its own use, and user schemas that it is still
    loading. `RECORD` holds the history of runs instead. A schema without a marker table gets {}.
    """
    names = [name for name, schema in schemas.items() if name != RECORD and (is_ours(name) or schema.loading)]
    marked = [name for name in names if MARKER_TABLE in schemas[name].tables]
    return {name: {} for name in names} | _read_marker_tables(context, server, marked)
