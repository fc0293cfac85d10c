"""What belongs to a copy, and the list of what is off in it."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from hasteward import Hint, Suggestion


class ObjectName(NamedTuple):
    """An object of the copy. `kind` is in lower case, such as ``trigger`` or ``foreign key``."""

    schema: str
    kind: str
    name: str


@dataclass(frozen=True, slots=True)
class Boundary:
    """The boundary of one copy. Every schema that the copy does not consist of is outside."""

    #: Maps the name of each of the copy's schemas in the server to its name in the snapshot.
    inside: Mapping[str, str]
    #: the tables and views of each schema that the server or the snapshot has
    known: Mapping[str, Collection[str]]
    #: the command that writes the snapshot's SQL
    export: Suggestion
    #: whether the server is known to have no other data
    is_alone: bool = False
    ignore_case: bool = False
    #: For each object that is off, a line for the user. The load fills this.
    off: dict[ObjectName, str] = field(default_factory=dict)

    def is_same(self, schema: str, other: str) -> bool:
        """Return whether two names mean the same schema."""
        return schema.lower() == other.lower() if self.ignore_case else schema == other

    def holds(self, schema: str) -> bool:
        """Return whether a schema of the server is part of the copy."""
        return any(self.is_same(schema, name) for name in self.inside)

    def switch_off(self, what: ObjectName, reason: str, remedy: str) -> None:
        """Record that an object is off, what it would do, and how to turn it on."""
        name = f"{what.schema}.{what.name}" if what.schema else what.name
        self.off[what] = Hint(f"{what.kind} {name}, which {reason}: ", remedy)

    def as_exported(self, **selection: str) -> str:
        """Return the remedy for an object whose definition is too long to print, or may hold a password."""
        return Hint("create it from its definition in ", self.export.with_flags(**selection, file="-"))
