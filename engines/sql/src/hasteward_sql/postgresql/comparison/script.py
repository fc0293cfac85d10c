"""Writes the file for psql that puts rows back.

The file has settings, a list of steps, and the rows of each step. The code that acts on them is the same in
every file (``stage.sql``, ``prepare.sql`` and ``apply.sql``), so names and values from a dump are only ever
string constants. The code that must precede the rows takes few lines, so that a reviewer soon reaches them.
Rows are not given to COPY: after an error, an interactive psql would run them as statements.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from importlib.resources import files
from itertools import chain

from hasteward import RestoreSource, ServerLook
from hasteward_sql.comparison.dialect import Script, TableScript, UpdateGroup
from hasteward_sql.long_values import MARK, ReadValue
from hasteward_sql.postgresql import sequences
from hasteward_sql.postgresql.comparison import large_objects
from hasteward_sql.postgresql.comparison.literals import Literals
from hasteward_sql.postgresql.comparison.server_checks import check_server
from hasteward_sql.postgresql.facts.table.large_objects import numbers_in, refers

#: The server needs many times the size of a statement in memory.
_STATEMENT_SIZE = 256 * 1024
#: The last line closes the block.
_FIRST_LINE = r"\set ON_ERROR_STOP on \if true \\ -- This line makes a cut file fail. Keep it." + "\n"
_SETTINGS = r"""
\set ON_ERROR_ROLLBACK off \set QUIET on \set VERBOSITY default \set SHOW_CONTEXT never
BEGIN;
SET LOCAL client_encoding = 'UTF8'; SET LOCAL standard_conforming_strings = on;

-- The file stops in any other database. Change the name to try it on a copy.
SET LOCAL hasteward.database = {database};
-- on: stop if a row to update has changed in any column. off: only if in a column that is put back.
SET LOCAL hasteward.check_whole_rows = {check_whole_rows};
-- on: go on if a trigger insists on other values than those below, for example in updated_at.
SET LOCAL hasteward.accept_trigger_changes = off;
-- Triggers that must not fire, as in 'send_mail, touch'. You must own their tables, whose writers then wait.
SET LOCAL hasteward.skip_triggers = '';
-- on: write to another cluster than the compared one, or to its former primary.
SET LOCAL hasteward.accept_other_server = off;

-- The long lines prepare the session and check the server. The rows to review follow them.
"""
_SESSION = r"""
\set hasteward_report 'Nothing was changed.' \\
SET LOCAL DateStyle = 'ISO';
SET LOCAL IntervalStyle = 'postgres';
SET LOCAL extra_float_digits = 3;
SET LOCAL xmloption = content;
SET LOCAL array_nulls = on;
SET LOCAL row_security = off;
SET LOCAL statement_timeout = 0;
SET LOCAL idle_in_transaction_session_timeout = 0;
SET LOCAL jit = off;
-- Triggers keep the session's search path. Keys may need the operators of an extension.
SELECT pg_catalog.set_config('search_path', pg_catalog.concat_ws(', ', 'pg_catalog',
    (SELECT pg_catalog.string_agg(pg_catalog.quote_ident(name), ', ')
        FROM pg_catalog.unnest(pg_catalog.current_schemas(false)) AS name), 'public',
    (SELECT pg_catalog.string_agg(extnamespace::pg_catalog.regnamespace::pg_catalog.text, ', ')
        FROM pg_catalog.pg_extension)), true) AS hasteward_search_path,
-- Only PostgreSQL 17 and newer have this setting.
    (SELECT pg_catalog.set_config(name, '0', true) FROM pg_catalog.pg_settings
        WHERE name OPERATOR(pg_catalog.=) 'transaction_timeout') AS hasteward_transaction_timeout \gset
"""
_STEPS_TABLE = """
CREATE TEMPORARY TABLE hasteward_steps (
    number int, batch int, action text, schema_name text, table_name text,
    key text[], columns text[], restored text[]
) ON COMMIT DROP;
"""
_REVIEW = "To leave out a row, remove its line."
_TWIN = " -- twin: a new row differs from this row only in its key"


@dataclass(frozen=True, slots=True)
class _Step:
    """A step of the script: updates the rows of `group`, or without a group inserts the missing rows.

    The steps of a `batch` run as one statement.
    """

    number: int
    batch: int
    table: TableScript
    group: UpdateGroup | None

    @property
    def columns(self) -> list[str]:
        return [column.name for column in self.table.columns]

    @property
    def restored(self) -> tuple[str, ...]:
        """The columns that an update puts back; empty for a step that inserts."""
        return self.group.columns if self.group else ()


def write_script(
    script: Script,
    encoding: str,
    compared: ServerLook | None = None,
    *,
    money_locale: str = "",
    snapshot: RestoreSource | None = None,
) -> Iterator[str]:
    """Yield the psql script in pieces. `encoding` is the encoding of the database that it will change.

    `compared` is the server that the script is meant for, as far as it is known. `money_locale` is the
    ``lc_monetary`` in which the rows spell amounts of money, or "" if they have none. The large objects of
    the rows are read from the `snapshot`.
    """
    header = "".join(map(_comment, script.comments))
    steps = _steps(script.tables)
    if not steps:
        yield f"{header}\\echo There is nothing to put back.\n"
        return
    literals = Literals(encoding, script.read_value)
    yield _FIRST_LINE + header
    yield _SETTINGS.format(
        database=literals.text(script.database),
        check_whole_rows="on" if script.checks_whole_rows else "off",
    )
    yield _on_one_line(_SESSION)
    if money_locale:
        yield f"SET LOCAL lc_monetary = {literals.text(money_locale)};\n"
    yield _on_one_line(check_server(compared) + _STEPS_TABLE)
    for step in steps:
        yield _declaration(step, literals)
    yield _on_one_line(_read_sql_file("stage.sql"))
    for step in steps:
        yield _heading(step)
        yield from _staging_inserts(step, _row_lines(step, literals))
    if snapshot:
        references = [column for step in steps for column in _references(step, script.read_value)]
        yield from large_objects.creation(snapshot, script.database, references, literals.text)
    yield _read_sql_file("prepare.sql")
    yield sequences.for_staged_rows()
    yield _read_sql_file("apply.sql")


def _steps(tables: Sequence[TableScript]) -> list[_Step]:
    """Return the update and insert steps for `tables`, grouped into batches.

    A batch runs as one statement. A table that refers to itself or to a later table shares a batch with that
    table, so that the foreign key is checked only after both have their rows.
    """
    steps: list[_Step] = []
    positions = {table.table.name: position for position, table in enumerate(tables)}
    batch = 0
    # A batch stays open up to the last table that one of its tables refers to.
    last_parent = -1
    for position, table in enumerate(tables):
        is_batch_open = last_parent >= position
        for foreign_key in table.table.foreign_keys:
            last_parent = max(last_parent, positions.get(foreign_key.parent, -1))
        # Updates come first: they may free a unique value that a missing row needs.
        groups: list[UpdateGroup | None] = list(table.updates)
        if table.insert_count:
            groups.append(None)  # the step that inserts
        for group in groups:
            if not is_batch_open:
                batch += 1
            steps.append(_Step(len(steps) + 1, batch, table, group))
            is_batch_open = last_parent >= position
    return steps


def _references(step: _Step, read_value: ReadValue) -> Iterator[large_objects.References]:
    """Yield the references to large objects in each column that `step` writes."""
    types = {column.name: column.type for column in step.table.columns}
    for position, name in enumerate(step.restored or step.columns):
        if not refers(types[name]):
            continue
        if step.group:
            values = (update.restored[position] for update in step.group.rows())
        else:
            values = (insert.values[position] for insert in step.table.inserts())
        numbers: set[int] = set()
        for value in values:
            numbers.update(numbers_in(b"".join(read_value(value)) if value.startswith(MARK) else value))
        place = position + 1 + (len(step.columns) if step.group else 0)
        staged = f"SELECT c{place}::text FROM pg_temp.hasteward_step_{step.number}"  # noqa: S608  numbers
        yield large_objects.References(numbers, staged)


def _declaration(step: _Step, literals: Literals) -> str:
    """Return the INSERT that adds `step` to the script's list of steps."""
    action = "update" if step.group else "insert"
    names = ", ".join(map(literals.text, (action, *step.table.table.name)))
    columns = ", ".join(map(literals.array, (step.table.key, step.columns, step.restored)))
    return f"INSERT INTO pg_temp.hasteward_steps VALUES ({step.number}, {step.batch}, {names}, {columns});\n"  # noqa: S608  quoted


def _heading(step: _Step) -> str:
    """Return the comment that introduces a step's rows to the person who reviews the script."""
    table = ".".join(step.table.table.name)
    columns = ", ".join(step.columns)
    if step.group is None:
        title = f"rows to insert into {table} ({step.table.insert_count})"
    else:
        title = f"rows to update in {table} ({step.group.count})"
        columns += f" as they are now; then the values to put back in {', '.join(step.restored)}"
    return "\n" + _comment(f"Step {step.number}: {title}. {_REVIEW}") + _comment(f"Columns: {columns}")


def _row_lines(step: _Step, literals: Literals) -> Iterator[Iterable[str]]:
    """Yield the pieces of one line of a VALUES list for each row that `step` inserts or updates.

    A row to insert gets a comment if it has a twin: a new row that differs from it only in its key.
    """
    if step.group is None:
        for insert in step.table.inserts():
            ending = f"),{_TWIN}\n" if insert.has_twin else "),\n"
            yield chain(["("], literals.values(insert.values), [ending])
    else:
        for update in step.group.rows():
            current, restored = literals.values(update.current), literals.values(update.restored)
            yield chain(["("], current, [", /* put back: */ "], restored, ["),\n"])


def _staging_inserts(step: _Step, lines: Iterable[Iterable[str]]) -> Iterator[str]:
    """Yield INSERT statements of limited size that load `lines` into the step's temporary table.

    Every line ends with a comma, and each statement with a row of NULLs that is ignored. So the user can
    remove any line without breaking the syntax.
    """
    opening = f"INSERT INTO pg_temp.hasteward_step_{step.number} VALUES\n"
    empty_row = ", ".join(["NULL"] * (len(step.columns) + len(step.restored)))
    closing = f"/* end of the list; keep this line */ ({empty_row});\n"
    yield opening
    size = 0
    for line in lines:
        if size >= _STATEMENT_SIZE:
            yield closing + opening
            size = 0
        for piece in line:
            yield piece
            size += len(piece)
    yield closing


def _comment(text: str) -> str:
    """Return `text` as an SQL comment, escaped so that a line break in a name cannot end the comment."""
    visible = "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)
    return f"-- {visible}".rstrip() + "\n"


def _on_one_line(sql: str) -> str:
    """Join the lines of our own SQL, and leave out those that are comments."""
    lines = map(str.strip, sql.splitlines())
    return " ".join(line for line in lines if line and not line.startswith("--")) + "\n"


def _read_sql_file(name: str) -> str:
    return "\n" + files("hasteward_sql.postgresql.comparison").joinpath(name).read_text(encoding="utf-8")
