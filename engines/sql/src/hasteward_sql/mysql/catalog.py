# ruff: noqa: S608 - every name and value goes through quoting.py
"""Reads the catalog of a server: schemas with their tables and programs, accounts, and foreign keys between
schemas.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from hasteward import EngineContext, RunFailed
from hasteward_sql.mysql.client import Flavour, Row, Server, shown
from hasteward_sql.mysql.compatibility import without_default_role
from hasteward_sql.mysql.quoting import account, batches, literal, qualified, text_literal

#: schemas that a restore is loading, and schemas that it has replaced and kept
NEW_PREFIX = "hasteward_new_"
OLD_PREFIX = "hasteward_old_"
#: the marker table in both kinds
MARK = "hasteward_kept"
#: the marker table of an incomplete schema of a user, while that is kept
INCOMPLETE = "hasteward_incomplete"
#: the schema with the record of restores
RECORD = "hasteward_schema"
NAME_CHARACTERS = 64
#: an empty table in the schema that receives the replaced tables; the RENAME that swaps them renames it too
WAITING = "hasteward_waiting"
SWAPPED = "hasteward_swapped"
#: comment of a placeholder table or sequence, which exists only during a restore
PLACEHOLDER = "hasteward: stands in while a restore works"
#: the checks and triggers that keep writes from a table during a restore; see `barriers`
BARRIER_PREFIX = "hasteward_closed_"
SYSTEM = ("information_schema", "performance_schema", "mysql", "sys")
#: our account in the scratch server of a recovery; it has no password, and must get into no dump
RECOVERING = "hasteward.recovery"
_ACCOUNTS = ("mysql.sys", "mysql.session", "mysql.infoschema", "mariadb.sys", "PUBLIC", RECOVERING)
#: a pseudo-account of MariaDB that can have grants
PUBLIC = "PUBLIC"
_PUBLIC_SINCE = (10, 11)
#: storage engines that have a snapshot, are read-only, or keep no lasting rows of their own
_CONSISTENT = ("INNODB", "ROCKSDB", "S3", "", "MEMORY", "BLACKHOLE", "MRG_MYISAM", "FEDERATED")


@dataclass(frozen=True, slots=True)
class Schema:
    """One schema. `tables` maps names to storage engines and includes sequences, not views.

    `broken` views refer to missing objects, or their definer lacks a right. `unread` are tables that the
    server cannot open, with its reason; they cannot be dumped.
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
        """Whether a restore is loading this schema under its own name and has not completed it."""
        return MARK in self.tables and not is_ours(self.name)

    @property
    def empty(self) -> bool:
        """Whether it holds nothing but our marks."""
        return not (self.content or self.unmovable or self.unread)

    @property
    def bare(self) -> bool:
        """Whether it holds nothing at all."""
        return self.empty and not self.tables

    @property
    def unmovable(self) -> set[tuple[str, str]]:
        """Kind and name of each view, routine and event."""
        views, events = (("VIEW", name) for name in self.views), (("EVENT", name) for name in self.events)
        return {*views, *self.routines, *events}

    @property
    def content(self) -> list[str]:
        """Its tables without our marker tables."""
        return [name for name in self.tables if name not in {MARK, INCOMPLETE, WAITING, SWAPPED}]

    @property
    def counts(self) -> dict[str, int]:
        """The number of objects per kind that a dump should hold."""
        kinds = ("triggers", "routines", "events")
        return {"views": len(self.views), "tables": len(self.content)} | {
            kind: len(getattr(self, kind)) for kind in kinds
        }

    @property
    def unsafe(self) -> tuple[str, ...]:
        """Tables whose storage engine has no consistent snapshot in a transaction."""
        tables = (name for name in self.content if name not in self.sequences)
        return tuple(name for name in tables if self.tables[name].upper() not in _CONSISTENT)


@dataclass(frozen=True, slots=True)
class Account:
    """A user, or a role (`host` is None): the statement that creates it, and its grants."""

    user: str
    host: str | None
    create: str
    grants: tuple[str, ...]

    @property
    def name(self) -> str:
        """``user@host``."""
        return account_name(self.user, self.host)


def account_name(user: str, host: str | None) -> str:
    """``user@host``, or the role's name alone."""
    return user if host is None else f"{user}@{host}"


@dataclass(frozen=True, slots=True)
class Crossing:
    """A foreign key whose parent does not move with its table: it is in another schema, or missing."""

    schema: str
    table: str
    key: str
    target: str

    def __str__(self) -> str:
        return f"{self.key} of {self.schema}.{self.table} refers to schema {self.target}"


def is_ours(name: str) -> bool:
    """Whether a restore created this schema, to load into, to keep what it replaced, or for its record."""
    return name == RECORD or name.startswith((NEW_PREFIX, OLD_PREFIX))


_SCHEMA, _TABLE, _PROGRAM = "'schema'", "'table'", "'program'"
#: MariaDB has schema comments since this version
_COMMENTS = (10, 5)
#: MySQL has encrypted and read-only schemas since this version
_OPTIONS = (8, 0, 22)
#: lost+found of an ext4 volume, which the server lists as a schema
_LOST_AND_FOUND = "#mysql50#lost+found"


def _schemas_sql(server: Server) -> str:
    commented = server.flavour is Flavour.MARIADB and server.release >= _COMMENTS
    comment = "SCHEMA_COMMENT" if commented else "''"
    encryption, options, more = "NULL", "NULL", ""
    if server.flavour is Flavour.MYSQL and server.release >= _OPTIONS:
        encryption, options = "DEFAULT_ENCRYPTION", "OPTIONS"
        more = " LEFT JOIN information_schema.SCHEMATA_EXTENSIONS USING (SCHEMA_NAME)"
    return (
        f"SELECT {shown(_SCHEMA)}, {shown('SCHEMA_NAME')}, {shown('DEFAULT_CHARACTER_SET_NAME')},"
        f" {shown('DEFAULT_COLLATION_NAME')}, {shown(comment)}, {shown(encryption)}, {shown(options)}"
        f" FROM information_schema.SCHEMATA{more} ORDER BY SCHEMA_NAME"
    )


#: the comment where it tells what is special or wrong, else the table's options
_REMARK = (
    f"IF(TABLE_TYPE = 'VIEW' OR ENGINE IS NULL OR TABLE_COMMENT = '{PLACEHOLDER}',"
    f" {shown('TABLE_COMMENT')}, {shown('CREATE_OPTIONS')})"
)
_TABLES = (
    f"SELECT {shown(_TABLE)}, {shown('TABLE_SCHEMA')}, {shown('TABLE_NAME')}, {shown('TABLE_TYPE')},"
    f" {shown('ENGINE')}, {shown('IFNULL(DATA_LENGTH, 0) + IFNULL(INDEX_LENGTH, 0)')},"
    f" {shown('UPDATE_TIME')}, {_REMARK}"
    " FROM information_schema.TABLES"
)


def of_users(column: str) -> str:
    """A condition that spares the server opening its own tables and views, which takes longer than most
    commands. Bytes are compared, because a collation takes other names for the same.
    """
    return f"CAST({column} AS BINARY) NOT IN {SYSTEM}"


_PROGRAMS = (
    f"SELECT {shown(_PROGRAM)}, {shown('s')}, {shown('k')}, {shown('n')}, {shown('t')} FROM ("
    "SELECT 'triggers' AS k, TRIGGER_SCHEMA AS s, TRIGGER_NAME AS n, EVENT_OBJECT_TABLE AS t"
    " FROM information_schema.TRIGGERS"
    f" WHERE {of_users('EVENT_OBJECT_SCHEMA')}"
    " UNION ALL SELECT ROUTINE_TYPE, ROUTINE_SCHEMA, ROUTINE_NAME, NULL FROM information_schema.ROUTINES"
    " UNION ALL SELECT 'events', EVENT_SCHEMA, EVENT_NAME, NULL FROM information_schema.EVENTS"
    ") AS programs ORDER BY k, s, n"
)
_CROSSING = "'crossing'"
_CROSSINGS = (
    f"SELECT {shown(_CROSSING)}, {shown('CONSTRAINT_SCHEMA')}, {shown('TABLE_NAME')},"
    f" {shown('CONSTRAINT_NAME')}, {shown('UNIQUE_CONSTRAINT_SCHEMA')}"
    " FROM information_schema.REFERENTIAL_CONSTRAINTS"
    f" WHERE {of_users('CONSTRAINT_SCHEMA')}"
    " AND (CONSTRAINT_SCHEMA <> UNIQUE_CONSTRAINT_SCHEMA OR UNIQUE_CONSTRAINT_NAME IS NULL) ORDER BY 2, 3, 4"
)


def read_schemas(context: EngineContext, server: Server, *only: str) -> dict[str, Schema]:
    """All schemas except the server's own, or `only` these; those created by a restore are included."""
    return _schemas(server.rows(context, _catalog_sql(server, only)), only)


def _catalog_sql(server: Server, only: Collection[str]) -> str:
    named = f"CAST(TABLE_SCHEMA AS BINARY) IN ({', '.join(map(literal, only))})"
    tables = (
        f"{_TABLES} WHERE {named if only else of_users('TABLE_SCHEMA')} ORDER BY TABLE_SCHEMA, TABLE_NAME"
    )
    return f"{_schemas_sql(server)}; {tables}; {_PROGRAMS}"


class _Schemas(dict[str, Schema]):
    """Anybody can drop a schema between two of our commands. That fails the run, and is no bug."""

    def __missing__(self, name: str) -> Schema:
        raise RunFailed(
            f"schema {name} was dropped meanwhile", hint="run the same command again", code="restore.failed"
        )


def _schemas(rows: Iterable[Row], only: Collection[str]) -> dict[str, Schema]:
    found: dict[str, dict[str, Any]] = {}
    for what, name, *row in rows:
        if what == "schema":
            if str(name).lower() not in SYSTEM and name != _LOST_AND_FOUND:
                found[str(name)] = {
                    "charset": row[0],
                    "collation": row[1],
                    "comment": row[2] or "",
                    "encrypted": None if row[3] is None else row[3] == "YES",
                    "read_only": "READ ONLY=1" in (row[4] or ""),
                    "tables": {},
                }
        elif (facts := found.get(str(name))) is not None:
            (_add_table if what == "table" else _add_program)(facts, row)
    return _Schemas({name: _schema(name, facts) for name, facts in found.items() if not only or name in only})


def _schema(name: str, facts: Mapping[str, Any]) -> Schema:
    """`facts` has the fields by name, with lists in the place of tuples."""
    frozen = {key: tuple(value) for key, value in facts.items() if isinstance(value, list)}
    return Schema(name, **{**facts, **frozen})


def _add_table(facts: dict[str, Any], row: list[str | None]) -> None:
    name, kind, engine, size, changed, remark = row
    if kind == "VIEW":
        facts.setdefault("views", []).append(name)
        if "references invalid" in (remark or ""):
            facts.setdefault("broken", []).append(name)
        return
    if engine is None and kind != "SEQUENCE":
        facts.setdefault("unread", {})[str(name)] = remark or "the server cannot open it"
        return
    if remark == PLACEHOLDER:
        facts.setdefault("standins", []).append(name)
        return
    facts["tables"][str(name)] = engine or ""
    facts.setdefault("sizes", {})[str(name)] = int(size or 0)
    facts["changed"] = max(facts.get("changed", ""), changed or "")
    if any(option in (remark or "") for option in ("DATA DIRECTORY", "partitioned")):
        facts.setdefault("placed", []).append(name)
    if kind in {"SYSTEM VERSIONED", "SEQUENCE"}:
        facts.setdefault("versioned" if kind == "SYSTEM VERSIONED" else "sequences", []).append(name)


def _add_program(facts: dict[str, Any], row: list[str | None]) -> None:
    kind, name, table = row
    if kind == "triggers":
        facts.setdefault("trigger_tables", {})[name] = table
    if kind in {"triggers", "events"}:
        facts.setdefault(str(kind), []).append(name)
    else:
        facts.setdefault("routines", []).append((str(kind), str(name)))


def read_crossings(context: EngineContext, server: Server) -> list[Crossing]:
    """All foreign keys that refer to another schema or to a missing table."""
    return [Crossing(*map(str, row)) for _, *row in server.rows(context, _CROSSINGS)]


def read_all(context: EngineContext, server: Server, *only: str) -> tuple[dict[str, Schema], list[Crossing]]:
    """Both `read_schemas` and `read_crossings`, in one query."""
    rows = server.rows(context, f"{_catalog_sql(server, only)}; {_CROSSINGS}")
    crossings = [Crossing(*map(str, row)) for what, *row in rows if what == "crossing"]
    return _schemas([row for row in rows if row[0] != "crossing"], only), crossings


def read_names(context: EngineContext, server: Server) -> list[tuple[str, str | None]]:
    """User and host of every account that is not the server's own. Roles come first and have no host.

    Empty if the user cannot see them.
    """
    if not server.sees_accounts:
        return []
    is_role = "is_role" if server.flavour is Flavour.MARIADB else "'N'"
    sql = f"SELECT {shown('User')}, {shown('Host')}, {shown(is_role)} FROM mysql.user ORDER BY 3 DESC, 1, 2"
    return [
        (str(user), None if role == "Y" else str(host))
        for user, host, role in server.rows(context, sql)
        if user not in _ACCOUNTS
    ]


def read_public(context: EngineContext, server: Server) -> list[str]:
    """Grants to ``PUBLIC``, which MariaDB gives to every account."""
    if server.flavour is not Flavour.MARIADB or server.release < _PUBLIC_SINCE or not server.sees_accounts:
        return []
    return server.lines(context, f"SHOW GRANTS FOR {PUBLIC}")


def read_accounts(
    context: EngineContext, server: Server, names: Collection[tuple[str, str | None]] = ()
) -> list[Account]:
    """Roles first, then users, with the server's own statements: all accounts, or only those in `names`."""
    names = names or read_names(context, server)
    border = f"hasteward {context.run.id}"
    setting = "SET print_identified_with_as_hex = 1; " if server.flavour is Flavour.MYSQL else ""
    questions = []
    for user, host in names:
        name = account(user, host)
        create = "" if host is None else f"SHOW CREATE USER {name}; "
        questions.append(f"SELECT '{border}'; {create}SHOW GRANTS FOR {name}")
    parts: list[list[str]] = []
    for batch in batches(questions):
        for line in server.lines(context, setting + "; ".join(batch)):
            if line == border:
                parts.append([])
            else:
                parts[-1].append(line)
    return [_account(user, host, comment) for (user, host), comment in zip(names, parts, strict=True)]


def _account(user: str, host: str | None, comment: list[str]) -> Account:
    if host is None:
        return Account(user, host, f"CREATE ROLE IF NOT EXISTS {account(user, host)}", tuple(comment))
    create, roles = without_default_role(comment[0].replace("CREATE USER ", "CREATE USER IF NOT EXISTS ", 1))
    default = [f"SET DEFAULT ROLE {roles} TO {account(user, host)}"] if roles else []
    return Account(user, host, create, (*comment[1:], *default))


def read_marks(context: EngineContext, server: Server, schema: str) -> dict[str, bytes]:
    """The rows of the marker table in one of our schemas; empty if it has none."""
    sql = (
        f"SELECT {shown('TABLE_NAME')} FROM information_schema.TABLES"
        f" WHERE TABLE_SCHEMA = {text_literal(schema)} AND TABLE_NAME = '{MARK}'"
    )
    return read_rows(context, server, schema, MARK) if schema and server.rows(context, sql) else {}


def read_rows(context: EngineContext, server: Server, schema: str, table: str) -> dict[str, bytes]:
    """The rows of a table that is built like a marker table."""
    answer = server.plain(context, f"SELECT HEX(part), HEX(body) FROM {qualified(schema, table)}")
    parts = (line.split("\t") for line in answer.splitlines())
    return {bytes.fromhex(part).decode(): bytes.fromhex(body) for part, body in parts}


def read_all_marks(
    context: EngineContext, server: Server, found: Mapping[str, Schema]
) -> dict[str, dict[str, bytes]]:
    """The marker rows of every schema that a restore has created or is loading."""
    names = [name for name, schema in found.items() if name != RECORD and (is_ours(name) or schema.loading)]
    return {
        name: read_rows(context, server, name, MARK) if MARK in found[name].tables else {} for name in names
    }
