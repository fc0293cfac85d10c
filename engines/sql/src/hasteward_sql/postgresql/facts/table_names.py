"""Finds and replaces the names with a schema in a statement of pg_dump. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.quoting import identifier, literal

#: Narrower than `statements.NAME`, so that it can be searched for in expressions. Other names are quoted.
WORD: Final = r'(?:"(?:[^"]|"")*"|\w+)'
DOTTED: Final = rf"{WORD}\.{WORD}"
STRING: Final = r"'[^']*(?:''[^']*)*'"
_TOKEN = re.compile(
    rf'(?P<tag>\$(?:[A-Za-z_]\w*)?\$).*?(?P=tag)|(?P<regclass>{STRING})(?=::"?regclass\b)|{STRING}'
    rf"|(?P<name>{DOTTED})(?P<call>\()?|{WORD}",
    re.DOTALL,
)


def unquote(word: str) -> str:
    """The text of an identifier or a string."""
    return word[1:-1].replace(word[0] * 2, word[0]) if word[0] in "\"'" else word


class Name(NamedTuple):
    """An object in a schema."""

    schema: str
    name: str

    @classmethod
    def of(cls, dotted: str) -> Name:
        """From what `DOTTED` has matched."""
        return cls(*map(unquote, re.findall(WORD, dotted)))

    @property
    def sql(self) -> str:
        """For statements."""
        return f"{identifier(self.schema)}.{identifier(self.name)}"

    @property
    def oid(self) -> str:
        """An expression for the relation's oid, or NULL. Unlike to_regclass, it needs no privilege."""
        space = f"to_regnamespace({literal(identifier(self.schema))})"
        return f"(SELECT oid FROM pg_class WHERE (relname, relnamespace) = ({literal(self.name)}, {space}))"  # noqa: S608  quoted

    def __str__(self) -> str:
        return printable(f"{self.schema}.{self.name}")


def _name_in(token: re.Match[str]) -> Name | None:
    text = unquote(token["regclass"]) if token["regclass"] else token["name"]
    return Name.of(text) if text and re.fullmatch(DOTTED, text) else None


def names_in(statement: str, *, functions: bool = True) -> list[Name]:
    """In their order; not those of the system, nor those in strings and the bodies of functions."""
    names = (_name_in(token) for token in _TOKEN.finditer(statement) if functions or not token["call"])
    return [name for name in names if name and name.schema != "pg_catalog"]


def renamed(statement: str, names: Mapping[Name, Name]) -> str:
    """`statement` with other names of relations. A function may have the name of a table, and keeps it."""

    def replace(token: re.Match[str]) -> str:
        name = _name_in(token)
        if name is None or name not in names or token["call"]:
            return token[0]
        return literal(names[name].sql) if token["regclass"] else names[name].sql

    return _TOKEN.sub(replace, statement)
