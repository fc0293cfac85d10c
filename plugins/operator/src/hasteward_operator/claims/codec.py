"""Convert requests, events and results to JSON and back, with their types.

A value that JSON lacks becomes a pair of a type's name and the content, such as ``["tuple", [1, 2]]``. A
class is named by its import path, since both sides run the same version of hasteward.

pydantic cannot do this, because it rebuilds a value by the declared type of its field. Requests and results
are declared as `Any`, since plugins bring their own, and would arrive as dicts. It also refuses file names
that are not UTF-8.
"""

from __future__ import annotations

import dataclasses
import importlib
import inspect
import json
import sys
from collections.abc import Callable, Mapping
from datetime import datetime
from enum import Enum
from pathlib import Path
from typing import Any

from hasteward.domain.errors import DependencyError, HastewardError
from hasteward.plugins.bundled import ESSENTIAL_PROJECTS

_COLLECTIONS = {"tuple": tuple, "list": list, "frozenset": frozenset, "set": set}
#: the packages that every installation has
_ESSENTIAL_PACKAGES = {"hasteward", *(f"hasteward_{project}" for project in ESSENTIAL_PROJECTS)}


def encoded(value: Any, swap: Callable[[Any], Any] = lambda value: value) -> bytes:
    """Return `value` as one line of JSON, to send to or from the worker's Job.

    `swap` is called with each dataclass in `value`, and returns what to send instead. The sender uses it to
    replace what only its own machine can reach, such as a password file.
    """
    return json.dumps(_to_json(value, swap)).encode() + b"\n"


def decoded(data: bytes, *, request: bool = False) -> Any:
    """Return the value in a line from `encoded`. Raise DependencyError if it cannot be rebuilt here.

    `request` is set for a line that goes to the worker. Only a request may make us import a plugin's module,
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
        return [_path_of(type(value)), value.value]
    if value is None or isinstance(value, str | int | float):
        return value
    if dataclasses.is_dataclass(value):
        return _dataclass_to_json(swap(value), swap)
    if isinstance(value, HastewardError):
        return [_path_of(_shared_class(value)), [value.message, value.hint, value.code, value.retryable]]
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

    Fields that have their default are left out, because a default may be a function, which cannot be sent.
    """
    content = {}
    for field in dataclasses.fields(instance):
        if not field.init:
            continue
        value = getattr(instance, field.name)
        if value is not field.default:
            content[field.name] = _to_json(value, swap)
    return [_path_of(type(instance)), content]


def _path_of(cls: type) -> str:
    return f"{cls.__module__}:{cls.__qualname__}"


def _class_at(path: str, *, may_import_plugins: bool) -> Any:
    """Return the class at a received import path.

    Importing a module runs its code. So without `may_import_plugins`, a module of a third party must be
    loaded already, and KeyError is raised otherwise.
    """
    module_name, _, class_name = path.partition(":")
    is_ours = module_name.startswith(("hasteward.", "hasteward_"))
    module = (
        importlib.import_module(module_name) if is_ours or may_import_plugins else sys.modules[module_name]
    )
    return getattr(module, class_name)


def _shared_class(error: HastewardError) -> type:
    """Return the class as which to send an error: the nearest that both sides have and that adds no fields.

    The receiver may lack the engine that has raised the error, and only the common fields are sent. The error
    keeps its own code.
    """
    for cls in type(error).__mro__:
        has_own_fields = inspect.getattr_static(cls, "__init__") is not HastewardError.__init__
        package = cls.__module__.partition(".")[0]
        if package in _ESSENTIAL_PACKAGES and not has_own_fields:
            return cls
    return HastewardError


def _from_json(value: Any, is_request: bool) -> Any:
    """Rebuild the value that `_to_json` has encoded.

    `is_request` is set for a message to the worker, which may import plugins.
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
    cls = _class_at(type_name, may_import_plugins=is_request)
    if issubclass(cls, Enum):
        return cls(content)
    if issubclass(cls, HastewardError):
        return _error_from_json(cls, content)
    if not dataclasses.is_dataclass(cls):
        raise TypeError(f"{type_name} is not a dataclass")
    fields = {name: _from_json(field, is_request) for name, field in content.items()}
    return cls(**fields)  # type: ignore[operator]  # `issubclass` has shown that it is a class


def _error_from_json(cls: type[HastewardError], content: list[Any]) -> HastewardError:
    """Rebuild an error without its own constructor, which may take other arguments."""
    message, hint, code, retryable = content[:4]
    error = cls.__new__(cls)
    HastewardError.__init__(error, message, hint=hint, code=code)
    error.retryable = retryable
    return error
