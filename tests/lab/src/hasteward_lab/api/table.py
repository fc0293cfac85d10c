"""Server-side printing: the tables that `kubectl get` shows."""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Callable
from typing import Any

from hasteward_lab.api import columns
from hasteward_lab.api.resources import Resource

Object = dict[str, Any]

_JSON_PATH_STEP = re.compile(
    r"\.?([A-Za-z0-9_-]+)|\[(\d+)\]|\['([^']+)'\]|\[\?\(@\.(\w+)==[\"']([^\"']+)[\"']\)\]"
)


def wanted(accept: str) -> bool:
    """Return whether the client asks for a table."""
    return "as=Table" in accept


def render(
    resource: Resource, items: list[Object], meta: Object, include: str, defined: Object | None = None
) -> Object:
    """Render items as a Table.

    `include` is the request's `includeObject`; `defined` is the CustomResourceDefinition version that
    supplies the printer columns.
    """
    table_columns = columns.of(resource) if defined is None else _printer_columns(defined)
    rows = []
    for item in items:
        cells = [column.cell(item) for column in table_columns]
        rows.append({"cells": cells, "object": _embedded_object(item, include)})
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": meta,
        "columnDefinitions": [_column_definition(column) for column in table_columns],
        "rows": rows,
    }


def _column_definition(column: columns.Column) -> Object:
    return {
        "name": column.title,
        "type": column.kind,
        "format": "name" if column.title == "Name" else "",
        "description": column.title,
        "priority": column.priority,
    }


def partial(item: Object) -> Object:
    """Return the object as PartialObjectMetadata."""
    kind = {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1"}
    return {**kind, "metadata": item["metadata"]}


def _embedded_object(item: Object, include: str) -> Object | None:
    """Return what a table row embeds for this `includeObject`: nothing, the object, or its metadata."""
    if include == "None":
        return None
    return item if include == "Object" else partial(item)


def _printer_columns(crd_version: Object) -> list[columns.Column]:
    """Return the columns of a custom resource: its name, then its printer columns or else its age."""
    result = [columns.NAME]
    declared = crd_version.get("additionalPrinterColumns")
    if not declared:
        return [columns.NAME, columns.AGE]
    for column in declared:
        cell = _json_path_cell(column["jsonPath"], date=column["type"] == "date")
        result.append(columns.Column(column["name"], cell, column["type"], column.get("priority", 0)))
    return result


def _json_path_cell(path: str, *, date: bool) -> Callable[[Object], Any]:
    """Return a cell function that shows the value at a JSONPath; a `date` is shown as an age."""

    def cell(item: Object) -> Any:
        value = look(item, path)
        if date and isinstance(value, str):
            return columns.since(dt.datetime.fromisoformat(value))
        return value

    return cell


def look(item: Any, path: str) -> Any:
    """Return the value at a simple JSONPath, or None if it is absent.

    The supported steps are `.name`, `[0]`, `['name']` and `[?(@.type=="Ready")]`.
    """
    for name, index, quoted, key, value in _JSON_PATH_STEP.findall(path):
        if index:
            item = item[int(index)] if isinstance(item, list) and int(index) < len(item) else None
        elif key:
            rows = item if isinstance(item, list) else []
            item = next((row for row in rows if row.get(key) == value), None)
        else:
            item = item.get(name or quoted) if isinstance(item, dict) else None
    return item
