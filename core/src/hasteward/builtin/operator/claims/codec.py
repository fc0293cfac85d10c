"""Convert requests, events and results to JSON and back, with their types.

Fields go by name, and those with their default are left out. So two releases understand each other unless
something new is used.
"""

from __future__ import annotations

import dataclasses
import importlib
import json
import sys
from collections.abc import Callable, Mapping
from datetime import datetime
from enum import Enum
from pathlib import Path
from typing import Any, cast

from hasteward.deprecated import released_name
from hasteward.domain.errors import DependencyError, HastewardError, Held, Overtaken

_COLLECTIONS = {"tuple": tuple, "list": list, "frozenset": frozenset, "set": set}


def encoded(value: Any, swap: Callable[[Any], Any] = lambda value: value) -> bytes:
    """One line of JSON. `swap` returns what is sent in place of a dataclass."""
    return json.dumps(_plain(value, swap)).encode() + b"\n"


def decoded(data: bytes, *, request: bool = False) -> Any:
    """The value. Raises DependencyError if it is of a release that has more than this one.

    A field that is unknown here is an error in a `request`, whose meaning it may change; elsewhere it is
    dropped. Only a request may name a module that is not ours and not loaded: its sender can run anything in
    the pod anyway.
    """
    try:
        return _typed(json.loads(data), request)
    except (ImportError, AttributeError, KeyError, TypeError, ValueError) as error:
        raise DependencyError(
            f"this hasteward and that of the operator's image do not understand each other: {error}",
            hint="install the same release and plugins in both",
            code="claim.release",
        ) from error


def _plain(value: Any, swap: Callable[[Any], Any]) -> Any:
    """JSON's own values as they are; every other as a pair of its kind and its content."""
    kind, content = type(value).__name__, value
    if isinstance(value, Enum):
        kind, content = released_name(type(value)), value.value
    elif value is None or isinstance(value, str | int | float):
        return value
    elif dataclasses.is_dataclass(value):
        sent = swap(value)
        fields = ((one, getattr(sent, one.name)) for one in dataclasses.fields(sent) if one.init)
        kind = released_name(type(sent))
        content = {one.name: _plain(held, swap) for one, held in fields if held is not one.default}
    elif isinstance(value, HastewardError):
        kind = released_name(next(filter(_is_known_everywhere, type(value).__mro__)))
        content = [value.message, value.hint, value.code, value.retryable]
    elif isinstance(value, Mapping):
        kind, content = "dict", [_plain(pair, swap) for pair in value.items()]
    elif isinstance(value, datetime | Path):
        kind, content = "path" if isinstance(value, Path) else "datetime", str(value)
    elif kind in _COLLECTIONS:
        content = [_plain(one, swap) for one in value]
    else:
        raise TypeError(f"a {kind} cannot be sent to or from a Job")
    return [kind, content]


def _is_known_everywhere(error: type) -> bool:
    """Other errors go as their base class, with their own code. 4866807c lacks the two that are named."""
    return error not in {Held, Overtaken} and not error.__name__.startswith("_")


def _typed(plain: Any, request: bool) -> Any:
    if not isinstance(plain, list):
        return plain
    name, content = plain
    if name in {"datetime", "path"}:
        return Path(content) if name == "path" else datetime.fromisoformat(content)
    if name == "dict" or name in _COLLECTIONS:
        return _COLLECTIONS.get(name, dict)(_typed(one, request) for one in content)
    kind = _class(name, request=request)
    if issubclass(kind, Enum):
        return kind(content)
    if issubclass(kind, HastewardError):
        # not by its own constructor, which may take other arguments
        error = kind.__new__(kind)
        HastewardError.__init__(error, content[0], hint=content[1], code=content[2])
        error.retryable = content[3]
        return error
    known = {one.name for one in dataclasses.fields(cast("Any", kind))}
    return kind(**{key: _typed(one, request) for key, one in content.items() if request or key in known})


def _class(name: str, *, request: bool) -> type:
    module, _, attribute = name.partition(":")
    ours = module.startswith(("hasteward.", "hasteward_"))
    found: type = getattr(
        importlib.import_module(module) if request or ours else sys.modules[module], attribute
    )
    return found
