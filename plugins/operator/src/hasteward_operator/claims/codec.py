"""Convert requests, events and results to JSON and back, with their types.

A value that JSON lacks becomes a pair of a type's name and the content, such as ``["tuple", [1, 2]]``. Fields
go by name, and a field that has its default is left out. So two releases understand each other unless
something new is used.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Callable, Mapping
from datetime import datetime
from enum import Enum
from pathlib import Path
from typing import Any

from hasteward.domain.errors import DependencyError, ExecLost, HastewardError, Held, Overtaken, ProgramMissing
from hasteward.domain.lost_connection import ConnectionLost
from hasteward_operator.claims.wire_names import class_named, wire_name

_COLLECTIONS = {"tuple": tuple, "list": list, "frozenset": frozenset, "set": set}


def encoded(value: Any, swap: Callable[[Any], Any] = lambda value: value) -> bytes:
    """Return `value` as one line of JSON, to send to or from the worker's Job.

    `swap` is called with each dataclass in `value`, and returns what to send instead. The sender uses it to
    replace what only its own machine can reach, such as a password file.
    """
    return json.dumps(_to_json(value, swap)).encode() + b"\n"


def decoded(data: bytes, *, request: bool = False) -> Any:
    """Return the value in a line from `encoded`. Raise DependencyError if this release cannot rebuild it.

    `request` is set for a line that goes to the worker. There, an unknown field is an error, because it may
    change what is asked; in a reply it is dropped. Only a request may make us import a plugin's module,
    because its sender can run anything in the pod anyway.
    """
    try:
        return _from_json(json.loads(data), request)
    except (ImportError, AttributeError, KeyError, TypeError, ValueError) as error:
        raise DependencyError(
            f"this hasteward is incompatible with the one in the operator's image: {error}",
            hint="install the same release and plugins in both",
            code="claim.release",
        ) from error


def _to_json(value: Any, swap: Callable[[Any], Any]) -> Any:
    """Return JSON's own values unchanged, and any other value as ``[type name, content]``.

    `swap` is called with each dataclass, and returns what to encode in its place.
    """
    if isinstance(value, Enum):
        return [wire_name(type(value)), value.value]
    if value is None or isinstance(value, str | int | float):
        return value
    if dataclasses.is_dataclass(value):
        return _dataclass_to_json(swap(value), swap)
    if isinstance(value, HastewardError):
        return [wire_name(_released_class(value)), [value.message, value.hint, value.code, value.retryable]]
    if isinstance(value, Mapping):
        return ["dict", [_to_json(pair, swap) for pair in value.items()]]
    if isinstance(value, Path):
        return ["path", str(value)]
    if isinstance(value, datetime):
        return ["datetime", str(value)]
    type_name = type(value).__name__
    if type_name in _COLLECTIONS:
        return [type_name, [_to_json(item, swap) for item in value]]
    raise TypeError(f"a {type_name} cannot be sent to or from a Job")


def _dataclass_to_json(instance: Any, swap: Callable[[Any], Any]) -> list[Any]:
    """Encode a dataclass as ``[type name, fields]``. `swap` may replace each dataclass nested in it.

    Fields that have their default are left out, because the receiver may be an older release without them.
    """
    content = {}
    for field in dataclasses.fields(instance):
        if not field.init:
            continue
        value = getattr(instance, field.name)
        if value is not field.default:
            content[field.name] = _to_json(value, swap)
    return [wire_name(type(instance)), content]


def _released_class(error: HastewardError) -> type:
    """Return the class as which to send an error: its own, or the nearest base that every release knows.

    The receiver may be another release. Release 0.2.0 may lack `Held` and `Overtaken`, 0.2.2 lacks
    `ProgramMissing`, `ConnectionLost` and `ExecLost`, and any may lack a private class or an engine's class.
    The error keeps its own code.
    """
    for cls in type(error).__mro__:
        is_of_engine = wire_name(cls).startswith("hasteward_")
        is_new = cls in {Held, Overtaken, ProgramMissing, ConnectionLost, ExecLost}
        if not (is_new or is_of_engine or cls.__name__.startswith("_")):
            return cls
    return HastewardError


def _from_json(value: Any, is_request: bool) -> Any:
    """Rebuild the value that `_to_json` has encoded.

    `is_request` is set for a message to the worker, which may import plugins and must have no unknown fields.
    """
    if not isinstance(value, list):
        return value
    type_name, content = value
    if type_name == "path":
        return Path(content)
    if type_name == "datetime":
        return datetime.fromisoformat(content)
    if type_name == "dict":
        return dict(_from_json(pair, is_request) for pair in content)
    if type_name in _COLLECTIONS:
        return _COLLECTIONS[type_name](_from_json(item, is_request) for item in content)
    cls = class_named(type_name, may_import_plugins=is_request)
    if issubclass(cls, Enum):
        return cls(content)
    if issubclass(cls, HastewardError):
        return _error_from_json(cls, content)
    return _dataclass_from_json(cls, content, is_request)


def _error_from_json(cls: type[HastewardError], content: list[Any]) -> HastewardError:
    """Rebuild an error without its own constructor, which may take other arguments."""
    message, hint, code, retryable = content[:4]
    error = cls.__new__(cls)
    HastewardError.__init__(error, message, hint=hint, code=code)
    error.retryable = retryable
    return error


def _dataclass_from_json(cls: Any, content: dict[str, Any], is_request: bool) -> Any:
    """Rebuild a dataclass, which another release may have sent.

    An unknown field raises TypeError in a request, because it may change what is asked. Elsewhere it is
    dropped.
    """
    known_fields = {field.name for field in dataclasses.fields(cls)}
    arguments = {}
    for name, value in content.items():
        if is_request or name in known_fields:
            arguments[name] = _from_json(value, is_request)
    return cls(**arguments)
