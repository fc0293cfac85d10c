"""JSON Patch (RFC 6902), with the API server's error messages."""

from __future__ import annotations

import copy
from typing import Any

from hasteward_lab.api.errors import ApiError

Object = dict[str, Any]

_MAX_OPERATIONS = 10_000


def apply(target: Object, patch: Any) -> Object:
    """Apply all operations atomically to a copy."""
    if not isinstance(patch, list):
        raise ApiError(400, "json: cannot unmarshal object into Go value of type jsonpatch.Patch")
    if len(patch) > _MAX_OPERATIONS:
        raise ApiError(
            413, f"The allowed maximum operations in a JSON patch is {_MAX_OPERATIONS}, got {len(patch)}"
        )
    result = copy.deepcopy(target)
    for operation in patch:
        try:
            _apply_operation(result, operation)
        except KeyError, IndexError, ValueError, TypeError:
            # The real server does not reveal the reason.
            message = "the server rejected our request due to an error in our request"
            raise ApiError(422, message, details={}) from None
    return result


def _apply_operation(document: Object, operation: dict[str, Any]) -> None:
    """Apply one JSON Patch operation in place; a failed test or a missing path raises an exception."""
    verb, path = operation["op"], _parse_pointer(operation["path"])
    if verb == "test":
        if _value_at(document, path) != operation["value"]:
            raise ValueError(f"testing path {operation['path']} value failed")
    elif verb in {"add", "replace"}:
        if verb == "replace":
            _value_at(document, path)
        _set_at(document, path, copy.deepcopy(operation["value"]), insert=verb == "add")
    elif verb == "remove":
        _remove_at(document, path)
    elif verb in {"copy", "move"}:
        source = _parse_pointer(operation["from"])
        value = copy.deepcopy(_value_at(document, source))
        if verb == "move":
            _remove_at(document, source)
        _set_at(document, path, value, insert=True)
    else:
        raise ValueError(f"unknown operation {verb!r}")


def _parse_pointer(text: str) -> list[str]:
    """Split a JSON Pointer into its unescaped parts: `/a~1b/0` becomes `["a/b", "0"]`."""
    return [part.replace("~1", "/").replace("~0", "~") for part in text.split("/")[1:]]


def _value_at(document: Any, path: list[str]) -> Any:
    for part in path:
        document = document[int(part)] if isinstance(document, list) else document[part]
    return document


def _set_at(document: Any, path: list[str], value: Any, *, insert: bool) -> None:
    """Set the value at a path. In a list, `insert` adds an item instead, and "-" means the end."""
    parent, last = _value_at(document, path[:-1]), path[-1]
    if isinstance(parent, list):
        index = len(parent) if last == "-" else int(last)
        if insert:
            parent.insert(index, value)
        else:
            parent[index] = value
    else:
        parent[last] = value


def _remove_at(document: Any, path: list[str]) -> None:
    parent, last = _value_at(document, path[:-1]), path[-1]
    del parent[int(last) if isinstance(parent, list) else last]
