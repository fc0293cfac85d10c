"""The JSON Schemas of the output, generated from its dataclasses."""

from __future__ import annotations

from typing import Any

from hasteward.app.output.event_lines import Line
from hasteward.app.output.results import Envelope, Report
from hasteward.cli.catalog import Catalog, installed
from hasteward.cli.command import import_target

_DIALECT = "https://json-schema.org/draft/2020-12/schema"


def with_schema(catalog: Catalog) -> list[str]:
    """Return the names of the commands that declare the type of their result."""
    return [name for name, command in catalog.commands().items() if command.data]


def events_schema() -> dict[str, Any]:
    """Return the schema of a line of ``--output jsonl``: an event, or the result in the last line."""
    document = _schema_of(Line)
    envelope = _schema_of(Envelope)
    document["$defs"] |= envelope.pop("$defs", {})
    envelope["properties"] = {"type": {"const": "result", "type": "string"}, **envelope["properties"]}
    envelope["required"] = ["type", *envelope["required"]]
    document["$defs"]["Result"] = envelope
    document["anyOf"].append({"$ref": "#/$defs/Result"})
    return document | {"$schema": _DIALECT, "title": "hasteward --output jsonl"}


def report_schema() -> dict[str, Any]:
    """Return the schema of a run report. The schema of each command describes its `data`."""
    document = _schema_of(Report)
    line = _schema_of(Line)
    document["$defs"] |= line.pop("$defs")
    document["$defs"]["Line"] = line
    document["properties"]["events"]["items"] = {"$ref": "#/$defs/Line"}
    return document | {"$schema": _DIALECT, "title": "hasteward run report"}


def schema(command: str, catalog: Catalog | None = None) -> dict[str, Any]:
    """Return the schema of the envelope of `command`, including its `data`."""
    envelope = _schema_of(Envelope)
    catalog = catalog or installed()
    result_type = import_target(catalog[command].data or Any)
    data = _schema_of(result_type)
    definitions = {**envelope.pop("$defs", {}), **data.pop("$defs", {})}
    definitions["Data"] = data
    envelope["properties"]["data"] = {"anyOf": [{"$ref": "#/$defs/Data"}, {"type": "null"}]}
    envelope["$defs"] = definitions
    envelope["$schema"] = _DIALECT
    envelope["title"] = f"hasteward {command}"
    return envelope


def _schema_of(kind: Any) -> dict[str, Any]:
    from pydantic import TypeAdapter

    return TypeAdapter(kind).json_schema(mode="serialization")
