"""A class as the `wire.json` of a release records it. This module also runs with the releases."""

from __future__ import annotations

from dataclasses import MISSING, fields, is_dataclass
from enum import Enum

REQUIRED, ALWAYS_SENT = "!", "*"


def fields_of(kind: type) -> dict[str, str]:
    """The fields with their defaults, which are left out on the wire; or the values of an enum."""
    if issubclass(kind, Enum):
        return {str(member.value): REQUIRED for member in kind}
    found = {}
    for field in fields(kind) if is_dataclass(kind) else ():
        if field.default is not MISSING:
            found[field.name] = "function" if callable(field.default) else repr(field.default)
        elif field.init:
            found[field.name] = REQUIRED if field.default_factory is MISSING else ALWAYS_SENT
    return found
