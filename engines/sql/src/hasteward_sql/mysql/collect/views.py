"""Dumps views as statements, in an order in which they can be created again.

mysqldump fails at the first view whose definer or table is missing, and keeps its table locked while it does.
So the definitions are read one by one. A view whose definer is missing is first created with the restoring
user as definer, because no other view could be built on it otherwise, and gets its own definer at the end. A
view that refers to missing objects is written as a comment: no server would create it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from hasteward import EngineContext, RunFailed
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.collect.schema_order import needed_first
from hasteward_sql.mysql.facts.charsets import CODECS
from hasteward_sql.mysql.facts.damage import damage_in
from hasteward_sql.mysql.facts.quoting import (
    account,
    batches,
    encoded,
    identifier,
    qualified,
    text_literal,
    use,
)
from hasteward_sql.mysql.facts.scanner import INVALID_VIEW_COMMENT, NAME_STR, Unit, UnitKind, scan, unquoted

#: marks the DROP statements of a restore, so that they are not taken for accidents in the binary log
OUR_DROP = "/* hasteward */"
_DEFINER = re.compile(f" DEFINER=({NAME_STR}@{NAME_STR})")
_COLUMNS = rf"(?: \((?:{NAME_STR},?)+\))?"
_VIEW_NAME = re.compile(rf"\bVIEW ({NAME_STR}){_COLUMNS} AS ".encode())
_BEFORE_VIEW = re.compile(rb"(?:/\*!50001 )?SET character_set_client += \w")
_COLLATION = re.compile(rb"/\*!50001 SET collation_connection += (\w+)")
#: CREATE VIEW as the dump program writes it, spread over several version comments
_IN_COMMENTS = re.compile(
    rb"/\*!50001 (CREATE ALGORITHM=\w+) \*/\n/\*!50013 (.*?) \*/\n/\*!50001 (?P<view>VIEW .*?) \*/"
    rb"(?:\n/\*!50002 (WITH \w+ CHECK OPTION) \*/)?;\n",
    re.DOTALL,
)
#: errors of a view whose definer is missing, or that is built on such a view
_MISSING_DEFINER = ("ERROR 1449", "ERROR 1356")
_INVALID_REFERENCE = "ERROR 1356"
_SYNTAX_ERROR = "ERROR 1064"
_UNKNOWN_SCHEMA = "ERROR 1049"


@dataclass(frozen=True, slots=True)
class View:
    """One view from SHOW CREATE VIEW; `invalid` is the reason why it cannot be created again."""

    name: str
    create: str
    charset: str
    collation: str
    invalid: str = ""

    @property
    def definer(self) -> str:
        """The view's definer as ``user@host`` with both parts in backticks, or "" if it has none."""
        match = _DEFINER.search(self.create)
        return match[1] if match else ""

    def sql(self, *, without_definer: bool = False) -> bytes:
        """Return CREATE OR REPLACE VIEW, after a SET of the character set that the view was written in.

        If the text cannot be encoded in that character set, utf8mb4 is used. With `without_definer`, the user
        who runs the statement becomes the definer.
        """
        text = _DEFINER.sub("", self.create, count=1) if without_definer else self.create
        text = text.replace("CREATE ", "CREATE OR REPLACE ", 1)
        charset = self.charset
        body = encoded(text)
        has_multibyte_characters = len(body) != len(text)
        if has_multibyte_characters:
            try:
                body = encoded(text, CODECS[charset])
            except KeyError, UnicodeEncodeError:
                charset = "utf8mb4"
        if charset == "binary":
            charset = "utf8mb4"
        setting = f"SET character_set_client = {charset}, collation_connection = {self.collation};\n"
        return setting.encode() + body + b";\n"


class StrayViews:
    """Collects the views that the dump program has written among a schema's tables, formatted by `View.sql`.

    The dump program is given each view to skip by name, so it writes the views that were created meanwhile.
    """

    def __init__(self) -> None:
        self.found: dict[str, bytes] = {}
        self._collation = ""

    def take(self, unit: Unit) -> None:
        """Look at the next `unit` of the dump program's output, and add it to `found` if it creates a view.

        The program sets a view's collation in an earlier statement, so that is remembered. It spreads CREATE
        VIEW over several version comments (``/*!50001 ... */``), which are joined into plain SQL.
        """
        if unit.kind is not UnitKind.STATEMENT:
            return
        if setting := _COLLATION.match(unit.data):
            self._collation = setting[1].decode()
            return
        statement = _IN_COMMENTS.fullmatch(unit.data)
        name = _VIEW_NAME.match(statement["view"]) if statement else None
        if statement and name:
            parts = [part for part in statement.groups() if part]
            create = b" ".join(parts).decode(errors="surrogateescape")
            view = View(unquoted(name[1]), create, unit.dialect.charset, self._collation)
            self.found[view.name] = view.sql()


def read_views(context: EngineContext, server: Server, schemas: Sequence[Schema]) -> Iterator[list[View]]:
    """Yield the views of each schema in dependency order. Those that cannot be created again are `invalid`.

    An error is raised in the turn of the schema that it is about.
    """
    shown = _show_together(context, server, schemas) if len(schemas) > 1 else {}
    for schema in schemas:
        name_by_query = _show_queries(schema)
        views = shown.pop(schema.name, [])
        for batch in batches(() if views else name_by_query):
            views += _show_views(context, server, schema, {query: name_by_query[query] for query in batch})
        views = [
            _check_broken_view(context, server, schema, view)
            if view.name in schema.broken and not view.invalid
            else view
            for view in views
        ]
        yield in_order(schema.name, views)


def _show_queries(schema: Schema) -> dict[str, str]:
    """Return the names of a schema's views, by the query that shows each."""
    return {f"SHOW CREATE VIEW {qualified(schema.name, view)}": view for view in schema.views}


def _show_together(
    context: EngineContext, server: Server, schemas: Sequence[Schema]
) -> dict[str, list[View]]:
    """Return the views of those `schemas` that can share a client, and whose client has not failed."""
    by_sql = {"; ".join([use(schema.name), *_show_queries(schema)]): schema for schema in schemas}
    shown = {}
    for batch in batches(by_sql):
        if len(batch) == 1:  # It may be too long for one command.
            continue
        with suppress(RunFailed):
            views = (View(*row) for row in server.table(context, "; ".join(batch)))
            for schema in (by_sql[sql] for sql in batch):
                shown[schema.name] = [next(views) for _ in schema.views]
    return shown


def _show_views(
    context: EngineContext, server: Server, schema: Schema, name_by_query: Mapping[str, str]
) -> list[View]:
    """Run the SHOW CREATE VIEW queries in `name_by_query`, and return the views.

    A server can store a definition that it cannot parse, and shows no view of a table that it cannot open.
    MySQL shows none that uses a dropped schema. After such an error the queries are run one by one, and that
    view is read from information_schema and marked as invalid.
    """
    try:
        rows = server.table(context, f"{use(schema.name)}; {'; '.join(name_by_query)}")
    except RunFailed as error:
        reason = damage_in(error.message)
        if _SYNTAX_ERROR in error.message:
            reason = "the server does not understand its own definition"
        elif schema.unread and _INVALID_REFERENCE in error.message:
            reason = "it uses a table that the server cannot open"
        elif _UNKNOWN_SCHEMA in error.message and f"database '{schema.name}'" not in error.message:
            reason = "it uses a schema that does not exist"
        if not reason:
            raise
    else:
        return [View(name, create, charset, collation) for name, create, charset, collation in rows]
    if len(name_by_query) > 1:
        views = []
        for show, name in name_by_query.items():
            views += _show_views(context, server, schema, {show: name})
        return views
    (name,) = name_by_query.values()
    return [View(name, _create_from_catalog(context, server, schema.name, name), "", "", reason)]


def _create_from_catalog(context: EngineContext, server: Server, schema: str, name: str) -> str:
    """Return a view's CREATE statement, put together from information_schema.

    Without its definer and security, the view would come back with the privileges of whoever restores it.
    """
    columns = ", ".join(map(as_hex, ("VIEW_DEFINITION", "DEFINER", "SECURITY_TYPE", "CHECK_OPTION")))
    ((query, definer, security, check),) = server.rows(
        context,
        f"SELECT {columns} FROM information_schema.VIEWS WHERE"  # noqa: S608 - quoted
        f" TABLE_SCHEMA = BINARY {text_literal(schema)} AND TABLE_NAME = BINARY {text_literal(name)}",
    )
    user, _, host = (definer or "").rpartition("@")
    owner = f"DEFINER={account(user, host or None)} " if user else ""
    option = "" if check == "NONE" else f" WITH {check} CHECK OPTION"
    return f"CREATE {owner}SQL SECURITY {security} VIEW {identifier(name)} AS {query}{option}"


def _check_broken_view(context: EngineContext, server: Server, schema: Schema, view: View) -> View:
    """Return a view that the server reports as broken, marked as invalid unless only a definer is missing.

    Preparing the view's query as the current user shows which is the case. A view that only lacks a definer
    can still be restored.
    """
    # Cut the SELECT out of "CREATE ... VIEW name (columns) AS SELECT ... WITH CHECK OPTION".
    query = re.split(rf" VIEW {re.escape(identifier(view.name))}{_COLUMNS} AS ", view.create, maxsplit=1)[-1]
    query = re.sub(r" WITH (CASCADED|LOCAL) CHECK OPTION$", "", query)
    try:
        prepare = f"SET @query = {text_literal(query)}; PREPARE tried FROM @query"
        server.plain(context, f"{use(schema.name)}; {prepare}")
    except RunFailed as error:
        if not any(number in error.message for number in _MISSING_DEFINER):
            reason = error.message[error.message.find("ERROR ") :].partition(": ")[2]
            return replace(view, invalid=reason)
    return view


def in_order(schema: str, views: Iterable[View]) -> list[View]:
    """Sort the views so that each comes after the views that it selects from."""
    by_name = {view.name: view for view in views}
    uses = {name: _referenced_views(schema, view, by_name) for name, view in by_name.items()}
    return [by_name[name] for name in needed_first(by_name, uses)]


def _referenced_views(schema: str, view: View, names: Collection[str]) -> list[str]:
    """Return the other views among `names` that `view` may select from, judging by its SQL."""
    # A name after FROM, JOIN, "(" or ",", with or without this schema. A name before a dot is a qualifier.
    table_pattern = (
        rf"(?:\b(?:from|join)\b|[(,]) *\(*(?:{re.escape(identifier(schema))}\.)?({NAME_STR})(?!\.)"
    )
    referenced = set(map(unquoted, re.findall(table_pattern, view.create)))
    return [name for name in names if name in referenced and name != view.name]


def views_sql(views: Iterable[View], accounts: Collection[str]) -> bytes:
    """Return the SQL that creates `views`. An invalid view is written as a comment.

    `accounts` are the existing accounts, in backticks. A view whose definer is missing is first created
    without it, so that other views can be built on it, and gets its definer at the end.
    """
    parts = []
    orphans = []
    for view in views:
        if view.invalid:
            parts.append(encoded(f"{INVALID_VIEW_COMMENT}{view.create}".replace("\n", " ").rstrip()) + b"\n")
            continue
        is_orphan = bool(view.definer) and view.definer not in accounts
        parts.append(view.sql(without_definer=is_orphan))
        if is_orphan:
            orphans.append(view)
    # In reverse order, so that the views that a view is built on still have a definer that exists.
    parts += [view.sql() for view in reversed(orphans)]
    return b"".join(parts) or b"-- no views\n"


def view_names_in(text: bytes) -> list[str]:
    """Return the names of the views that `text` creates, whether hasteward or mysqldump has written it."""
    return list(view_statements_in(text))


def view_statements_in(text: bytes) -> dict[str, bytes]:
    """Return the SQL that creates each view in the dump `text`, by the view's name.

    It runs from the SET of the view's character set to its CREATE VIEW. If a view is created twice, as it is
    when its definer is missing, the last definition counts.
    """
    by_name = {}
    sql = b""
    for unit in scan([text]):
        if unit.kind is UnitKind.COMMENT:
            continue
        if _BEFORE_VIEW.match(unit.data):
            sql = b""
        sql += unit.data
        if name := _VIEW_NAME.search(unit.data):
            by_name[unquoted(name[1])] = sql
            sql = b""
    return by_name


def view_at(text: bytes, line: int) -> str:
    """Return the view that `line` of `text` belongs to, or "", to name the view in a client's error.

    Lines count from 1. The SET statements before a CREATE VIEW belong to that view.
    """
    if line < 1:
        return ""
    for unit in scan([text]):
        # Count down to the statement with that line, then take the first CREATE VIEW from there on.
        line -= unit.data.count(b"\n")
        if line >= 1 or unit.kind is UnitKind.COMMENT:
            continue
        if name := _VIEW_NAME.search(unit.data):
            return unquoted(name[1])
    return ""


def with_drop_view(statement: bytes) -> bytes:
    """Insert DROP VIEW between the SET line and the CREATE VIEW of a statement from `view_statements_in`.

    If the CREATE then fails, the view is missing, instead of silently keeping another definition.
    """
    setting, _, create = statement.partition(b"\n")
    drop = b"DROP VIEW IF EXISTS %b %b;" % (OUR_DROP.encode(), _VIEW_NAME.findall(create)[0])
    return b"\n".join([setting, drop, create])


def invalid_views_in(text: bytes) -> Mapping[str, str]:
    """Return, by name, the CREATE statements of the invalid views, which `text` holds as comments."""
    by_name = {}
    comments = b"".join(unit.data for unit in scan([text]) if unit.kind is UnitKind.COMMENT)
    for line in comments.split(b"\n"):
        if not line.startswith(INVALID_VIEW_COMMENT.encode()):
            continue
        if name := _VIEW_NAME.search(line):
            create = line[len(INVALID_VIEW_COMMENT) :].decode(errors="surrogateescape")
            by_name[unquoted(name[1])] = create
    return by_name
