"""Recognises the statements of a dump that create an index, a constraint or a view, or add to one. Pure.

A database has all its rows without these objects. Triggers and row security are never among them.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum

from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED


class ObjectKind(StrEnum):
    """The kind of an object, as messages call it."""

    INDEX = "index"
    CONSTRAINT = "constraint"
    VIEW = "view"
    MATERIALIZED_VIEW = "materialized view"
    REFRESH = "content of materialized view"


@dataclass(frozen=True, slots=True)
class ObjectName:
    """A name as the dump quotes it. Only a constraint has a `table`, which may be a domain."""

    schema: bytes
    name: bytes
    table: bytes = b""

    @property
    def relation(self) -> ObjectName:
        """The name without its table. For a key constraint, this names the index that the key creates."""
        return ObjectName(self.schema, self.name)

    def __bytes__(self) -> bytes:
        if self.table:
            return b"%s on %s.%s" % (self.name, self.schema, self.table)
        return b"%s.%s" % (self.schema, self.name)


@dataclass(frozen=True, slots=True)
class OptionalObject:
    """An object that a restore can go on without."""

    kind: ObjectKind
    name: ObjectName


def _pattern(template: bytes) -> re.Pattern[bytes]:
    """Compile a regular expression with placeholders for SQL names.

    {schema}, {table} and {name} are captured as groups; {word} and {qualified} are not.
    """
    for group in (b"schema", b"table", b"name"):
        template = template.replace(b"{%s}" % group, b"(?P<%s>%s)" % (group, NAME))
    return re.compile(template.replace(b"{word}", NAME).replace(b"{qualified}", QUALIFIED))


_CREATIONS = {
    ObjectKind.INDEX: _pattern(rb"CREATE (?:UNIQUE )?INDEX {name} ON (?:ONLY )?{schema}\."),
    ObjectKind.CONSTRAINT: _pattern(
        rb"ALTER (?:TABLE|DOMAIN) (?:ONLY )?{schema}\.{table}\s+(?:ADD|VALIDATE) CONSTRAINT {name}"
    ),
    ObjectKind.VIEW: _pattern(rb"CREATE (?:OR REPLACE )?VIEW {schema}\.{name}"),
    ObjectKind.MATERIALIZED_VIEW: _pattern(rb"CREATE MATERIALIZED VIEW {schema}\.{name}"),
    ObjectKind.REFRESH: _pattern(rb"REFRESH MATERIALIZED VIEW {schema}\.{name}"),
}
_ADDITIONS = (
    _pattern(rb"COMMENT ON CONSTRAINT {name} ON (?:DOMAIN )?{schema}\.{table}"),
    _pattern(rb"ALTER INDEX {qualified} ATTACH PARTITION {schema}\.{name}"),
    _pattern(rb"ALTER TABLE (?:ONLY )?{schema}\.{word} (?:CLUSTER ON|REPLICA IDENTITY USING INDEX) {name}"),
    _pattern(
        rb"(?:ALTER|REFRESH|COMMENT ON|SECURITY LABEL FOR {word} ON)"
        rb" (?:INDEX|TABLE|COLUMN|VIEW|MATERIALIZED VIEW) (?:ONLY )?{schema}\.{name}"
    ),
    _pattern(rb"(?:CREATE RULE {word} AS\s+ON \w+ TO|COMMENT ON RULE {word} ON) {schema}\.{name}"),
)
#: the section ``rights`` calls a view a table, and may have its statement inside a DO block
_RIGHT = _pattern(rb"(?:ALTER|ON) TABLE {schema}\.{name}")


def _name_in(match: re.Match[bytes]) -> ObjectName:
    return ObjectName(**match.groupdict())


def created_object(statement: bytes) -> OptionalObject | None:
    """Return the index, constraint or view that `statement` creates, if any."""
    for kind, pattern in _CREATIONS.items():
        if match := pattern.match(statement):
            return OptionalObject(kind, _name_in(match))
    return None


def altered_objects(statement: bytes) -> list[ObjectName]:
    """Return the objects, tables included, to which `statement` only adds something, such as a comment.

    If a restore skips or postpones such an object, it must do the same with this statement.
    """
    matches = (pattern.match(statement) for pattern in _ADDITIONS)
    return [_name_in(match) for match in matches if match]


def granted_relation(statement: bytes) -> ObjectName | None:
    """Return the table or view whose owner or privileges a statement of the section ``rights`` sets."""
    match = _RIGHT.search(statement)
    return _name_in(match) if match else None
