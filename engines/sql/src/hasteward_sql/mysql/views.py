"""Views as statements in an order in which they can be created again.

mysqldump fails at the first view whose definer or table is missing, and keeps its table locked while it does.
So the definitions are read one by one. A view whose definer is missing is first created with the restoring
user as definer, because no other view could be built on it otherwise, and gets its own definer at the end. A
view that refers to missing objects is written as a comment: no server would create it.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace

from hasteward import EngineContext, RunFailed
from hasteward_sql.mysql.catalog import Schema
from hasteward_sql.mysql.charsets import CODECS
from hasteward_sql.mysql.client import Server, shown
from hasteward_sql.mysql.order import needed_first
from hasteward_sql.mysql.quoting import batches, encoded, identifier, qualified, text_literal, use
from hasteward_sql.mysql.scanner import NAME_STR, Kind, Unit, scan, unquoted

#: tells the drops of a restore from accidents, in the binary log
OUR_DROP = "/* hasteward */"
_DEFINER = re.compile(f" DEFINER=({NAME_STR}@{NAME_STR})")
_COLUMNS = rf"(?: \((?:{NAME_STR},?)+\))?"
_NAME = re.compile(rf"\bVIEW ({NAME_STR}){_COLUMNS} AS ".encode())
_BEFORE_VIEW = re.compile(rb"(?:/\*!50001 )?SET character_set_client += \w")
_COLLATION = re.compile(rb"/\*!50001 SET collation_connection += (\w+)")
_IN_COMMENTS = re.compile(
    rb"/\*!50001 (CREATE ALGORITHM=\w+) \*/\n/\*!50013 (.*?) \*/\n/\*!50001 (VIEW .*?) \*/"
    rb"(?:\n/\*!50002 (WITH \w+ CHECK OPTION) \*/)?;\n",
    re.DOTALL,
)
#: errors of a view whose definer is missing, or that is built on such a view
_MISSING_DEFINER = ("ERROR 1449", "ERROR 1356")
_SYNTAX = "ERROR 1064"
#: begins the comment that holds a view which no server would create
LOST = "-- refers to what is not there: "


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
        """``user``@``host`` in backticks."""
        found = _DEFINER.search(self.create)
        return found[1] if found else ""

    def sql(self, *, without_definer: bool = False) -> bytes:
        """The statement. With `without_definer` it has no definer, so the user that runs it becomes the
        definer.
        """
        text = _DEFINER.sub("", self.create, count=1) if without_definer else self.create
        text = text.replace("CREATE ", "CREATE OR REPLACE ", 1)
        charset, body = self.charset, encoded(text)
        if len(body) != len(text):
            try:
                body = encoded(text, CODECS[charset])
            except (KeyError, UnicodeEncodeError):
                charset = "utf8mb4"
        if charset == "binary":
            charset = "utf8mb4"
        setting = f"SET character_set_client = {charset}, collation_connection = {self.collation};\n"
        return setting.encode() + body + b";\n"


class StrayViews:
    """Is shown the units of a schema's tables, and words the views among them as `views_sql` does.

    The dump program was told to skip each view by name, so it wrote those that were created meanwhile.
    """

    def __init__(self) -> None:
        self.found: dict[str, bytes] = {}
        self._collation = ""

    def take(self, unit: Unit) -> None:
        """Follow the next unit."""
        if unit.kind is not Kind.STATEMENT:
            return
        if setting := _COLLATION.match(unit.data):
            self._collation = setting[1].decode()
        elif (parts := _IN_COMMENTS.fullmatch(unit.data)) and (name := _NAME.match(parts[3])):
            create = b" ".join(filter(None, parts.groups())).decode(errors="surrogateescape")
            view = View(unquoted(name[1]), create, unit.dialect.charset, self._collation)
            self.found[view.name] = view.sql()


def read_views(context: EngineContext, server: Server, schema: Schema) -> list[View]:
    """Every view of a schema, in dependency order."""
    names = {f"SHOW CREATE VIEW {qualified(schema.name, view)}": view for view in schema.views}
    found = []
    for batch in batches(names):
        found += _shown(context, server, schema, {question: names[question] for question in batch})
    found = [
        _checked(context, server, schema, view) if view.name in schema.broken and not view.invalid else view
        for view in found
    ]
    return in_order(schema.name, found)


def _shown(context: EngineContext, server: Server, schema: Schema, names: Mapping[str, str]) -> list[View]:
    """The views for these questions. A server can store a view in words that it does not understand."""
    try:
        rows = server.table(context, f"{use(schema.name)}; {'; '.join(names)}")
    except RunFailed as error:
        if _SYNTAX not in error.message:
            raise
    else:
        return [View(name, create, charset, collation) for name, create, charset, collation in rows]
    if len(names) > 1:
        return [view for one in names.items() for view in _shown(context, server, schema, dict([one]))]
    (name,) = names.values()
    ((query,),) = server.rows(
        context,
        f"SELECT {shown('VIEW_DEFINITION')} FROM information_schema.VIEWS WHERE"  # noqa: S608 - quoted
        f" TABLE_SCHEMA = BINARY {text_literal(schema.name)} AND TABLE_NAME = BINARY {text_literal(name)}",
    )
    create = f"CREATE VIEW {identifier(name)} AS {query}"
    return [View(name, create, "", "", "the server does not understand its own definition")]


def _checked(context: EngineContext, server: Server, schema: Schema, view: View) -> View:
    """Check a view that the server reports as broken: preparing its query shows whether only the definer is
    missing.
    """
    query = re.split(rf" VIEW {re.escape(identifier(view.name))}{_COLUMNS} AS ", view.create, maxsplit=1)[-1]
    query = re.sub(r" WITH (CASCADED|LOCAL) CHECK OPTION$", "", query)
    try:
        asked = f"SET @query = {text_literal(query)}; PREPARE tried FROM @query"
        server.plain(context, f"{use(schema.name)}; {asked}")
    except RunFailed as error:
        if not any(each in error.message for each in _MISSING_DEFINER):
            reason = error.message[error.message.find("ERROR ") :].partition(": ")[2]
            return replace(view, invalid=reason)
    return view


def in_order(schema: str, views: Iterable[View]) -> list[View]:
    """Sort the views so that each comes after those that it selects from."""
    by_name = {view.name: view for view in views}
    uses = {name: _refers(schema, view, by_name) for name, view in by_name.items()}
    return [by_name[name] for name in needed_first(by_name, uses)]


def _refers(schema: str, view: View, names: Collection[str]) -> list[str]:
    table = rf"(?:\b(?:from|join)\b|[(,]) *\(*(?:{re.escape(identifier(schema))}\.)?({NAME_STR})(?!\.)"
    found = set(map(unquoted, re.findall(table, view.create)))
    return [name for name in names if name in found and name != view.name]


def views_sql(views: Iterable[View], accounts: Collection[str]) -> bytes:
    """The statements. `accounts` are those that are known to exist, in backticks."""
    parts, gone = [], []
    for view in views:
        if view.invalid:
            parts.append(encoded(f"{LOST}{view.create}".replace("\n", " ").rstrip()) + b"\n")
            continue
        orphan = bool(view.definer) and view.definer not in accounts
        parts.append(view.sql(without_definer=orphan))
        if orphan:
            gone.append(view)
    parts += [view.sql() for view in reversed(gone)]
    return b"".join(parts) or b"-- no views\n"


def names_in(text: bytes) -> list[str]:
    """The views that these statements create, written by us or by mysqldump."""
    return list(statements_in(text))


def statements_in(text: bytes) -> dict[str, bytes]:
    """The last statement for each view, with the character set that is set before it."""
    found, sql = {}, b""
    for unit in scan([text]):
        if unit.kind is not Kind.COMMENT:
            sql = unit.data if _BEFORE_VIEW.match(unit.data) else sql + unit.data
            if name := _NAME.search(unit.data):
                found[unquoted(name[1])], sql = sql, b""
    return found


def view_at(text: bytes, line: int) -> str:
    """The view whose statement or settings are in this line, counted from 1; "" if there is none."""
    if line < 1:
        return ""
    for unit in scan([text]):
        line -= unit.data.count(b"\n")
        if line < 1 and unit.kind is not Kind.COMMENT and (name := _NAME.search(unit.data)):
            return unquoted(name[1])
    return ""


def replacing(statement: bytes) -> bytes:
    """One of `statements_in` that drops its view first: if it fails, the view is missing, and not another."""
    setting, _, create = statement.partition(b"\n")
    drop = b"DROP VIEW IF EXISTS %b %b;" % (OUR_DROP.encode(), _NAME.findall(create)[0])
    return b"\n".join([setting, drop, create])


def invalid_in(text: bytes) -> Mapping[str, str]:
    """The views that are written as comments, with their statements."""
    found = {}
    comments = b"".join(unit.data for unit in scan([text]) if unit.kind is Kind.COMMENT)
    for line in comments.split(b"\n"):
        if line.startswith(LOST.encode()) and (name := _NAME.search(line)):
            create = line[len(LOST) :].decode(errors="surrogateescape")
            found[unquoted(name[1])] = create
    return found
