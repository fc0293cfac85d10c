"""json.md, from the shapes and the events that scripts read."""

from __future__ import annotations

import dataclasses
import io
import sys
import typing
from collections.abc import Iterator
from datetime import UTC, datetime

from pieces import code, prose, table

from hasteward.app.output import event_lines, results
from hasteward.app.output.document import Result, camel
from hasteward.cli.catalog import Catalog
from hasteward.cli.render.console import Console, OutputMode
from hasteward.cli.render.event_printer import EventPrinter
from hasteward.domain import events
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward_commands.about.json_schema import with_schema


def schema_file(command: str) -> str:
    """Where the schema of a command is, from docs/reference."""
    return f"schema/{command.replace(' ', '-')}.json"


def json_answers() -> Iterator[str]:
    """The envelope and what each command puts into it."""
    yield "# JSON output"
    yield "`--output json` prints one document on standard output: the envelope with the command's data."
    yield "All other text goes to standard error."
    yield ""
    yield prose(results.__doc__).partition("\n\n")[2]
    yield "The keys of `details` depend on the engine, and are also in camelCase."
    yield f"The schema version is `{results.SCHEMA_VERSION}`."
    yield ""
    yield "## The envelope"
    yield ""
    yield prose(results.Envelope.__doc__)
    yield ""
    yield from shape_table(results.Envelope)
    for said in (results.ErrorData, results.WarningData):
        yield from shape_section(said)
    yield "[Error codes](codes.md#errors) lists the codes and categories."
    yield ""
    yield "## The data of each command"
    yield ""
    yield "A JSON Schema (2020-12) for each command lists and describes the fields of its `data`:"
    yield ""
    yield ",\n".join(f"[`{command}`]({schema_file(command)})" for command in with_schema(Catalog())) + "."
    yield ""
    yield from jsonl_events()
    yield "## Report"
    yield ""
    yield prose(results.Report.__doc__)
    yield "`--report FILE` writes the report at the end of every run, even a failed run."
    yield "[Hooks and webhooks](../operate/monitoring.md#webhook) get it too ([schema](schema/report.json))."


def shape_section(shape: type) -> Iterator[str]:
    """One shape with its fields."""
    yield f"### {shape.__name__}"
    yield ""
    yield prose(shape.__doc__)
    yield ""
    yield from shape_table(shape)


def shape_table(shape: type) -> Iterator[str]:
    """The fields of a shape, as they are called in JSON."""
    hints = typing.get_type_hints(shape)
    assert dataclasses.is_dataclass(shape)
    rows = [(code(camel(one.name)), json_type(hints[one.name])) for one in dataclasses.fields(shape)]
    yield from table(("field", "type"), rows)


def json_type(hint: object) -> str:
    """The JSON type of a Python type hint."""
    arguments = typing.get_args(hint)
    if type(None) in arguments:
        return f"{json_type(arguments[0])} or null"
    if typing.get_origin(hint) is tuple:
        return f"array of {json_type(arguments[0])}"
    if typing.get_origin(hint) is dict:
        return "object"
    if isinstance(hint, type) and issubclass(hint, Result):
        return f"[{hint.__name__}](#{hint.__name__.lower()})"
    names = {str: "string", int: "integer", float: "number", bool: "boolean", datetime: "time"}
    return names.get(typing.cast("type", hint), "any")


_PLAN = Plan(
    "restore db/pg", (Step("load database app", Reversal.REVERSIBLE),), ("database app as it is now",), ()
)
EXAMPLES: dict[str, events.Event] = {
    "phase": events.PhaseStarted("restore", "loading beside the live databases"),
    "progress": events.Progress("restore", 4194304, 33554432),
    "step": events.StepDone("restore", "database app: loaded, digest verified"),
    "warning": events.Warned("config.exposed", "config.toml holds a secret and others can read it"),
    "plan": events.Planned(_PLAN),
}


def jsonl_events() -> Iterator[str]:
    """Every event, with an example line."""
    yield "## Events"
    yield ""
    yield "`--output jsonl` prints one event per line as it happens ([schema](schema/events.json))."
    yield 'The last line is the envelope with `"type": "result"`. If it is missing, the run was cut off.'
    yield "Skip a `type` that you do not know."
    yield ""
    yield "`--log-format json` writes the same lines to standard error, each with a `level` (`debug`, `info`,"
    yield "`warning`, `error`). Other messages have `level`, `ts`, `command`, `run` and `message`."
    yield ""
    for (kind, event), line in zip(EXAMPLES.items(), typing.get_args(event_lines.Line), strict=True):
        yield f"### {kind}"
        yield ""
        yield prose(line.__doc__)
        if kind == "progress":
            yield "At most one line is printed per second. A phase of known size always gets its last line."
        yield ""
        yield "```json"
        yield printed(event)
        yield "```"
        yield ""


def printed(event: events.Event) -> str:
    """The line that the journal prints for the event."""
    stdout, sys.stdout = sys.stdout, io.StringIO()
    try:
        now = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
        journal = EventPrinter(
            Console(OutputMode.JSONL), "restore", "6f1d2c3b4a596877", now=lambda: now, monotonic=lambda: 1.0
        )
        journal.emit(event)
        return sys.stdout.getvalue().rstrip()
    finally:
        sys.stdout = stdout
