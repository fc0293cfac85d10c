"""Finds and replaces the schema-qualified names in a statement of pg_dump. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.quoting import STRING, identifier, literal, unquote

#: Narrower than `statements.NAME`, so that it can be searched for in expressions. Other names are quoted.
WORD: Final = r'(?:"(?:[^"]|"")*"|\w+)'
DOTTED: Final = rf"{WORD}\.{WORD}"
_TOKEN = re.compile(
    rf'(?P<tag>\$(?:[A-Za-z_]\w*)?\$).*?(?P=tag)|(?P<regclass>{STRING})(?=::"?regclass\b)|{STRING}'
    rf"|(?P<name>{DOTTED})(?P<call>\()?|{WORD}",
    re.DOTALL,
)


class QualifiedName(NamedTuple):
    """The name of an object, with its schema."""

    schema: str
    name: str

    @classmethod
    def of(cls, dotted: str) -> QualifiedName:
        """Parse a qualified name such as ``public."Orders"``."""
        return cls(*map(unquote, re.findall(WORD, dotted)))

    @property
    def sql(self) -> str:
        """The name quoted for use in SQL."""
        return f"{identifier(self.schema)}.{identifier(self.name)}"

    @property
    def oid(self) -> str:
        """An expression for the relation's oid, or NULL. Unlike to_regclass, it needs no privilege."""
        space = f"to_regnamespace({literal(identifier(self.schema))})"
        return f"(SELECT oid FROM pg_class WHERE (relname, relnamespace) = ({literal(self.name)}, {space}))"  # noqa: S608  quoted

    def __str__(self) -> str:
        return printable(f"{self.schema}.{self.name}")


def _name_in(token: re.Match[str]) -> QualifiedName | None:
    """Return the qualified name in a token, also in ``'public.t'::regclass``; None for other tokens."""
    text = unquote(token["regclass"]) if token["regclass"] else token["name"]
    return QualifiedName.of(text) if text and re.fullmatch(DOTTED, text) else None


def names_in(statement: str, *, functions: bool = True) -> list[QualifiedName]:
    """Return the qualified names in `statement` in order, to find the objects that it refers to.

    Without `functions`, names in function calls are skipped. Names in pg_catalog, in plain strings and in the
    bodies of functions are always left out.
    """
    names = (_name_in(token) for token in _TOKEN.finditer(statement) if functions or not token["call"])
    return [name for name in names if name and name.schema != "pg_catalog"]


def renamed(statement: str, names: Mapping[QualifiedName, QualifiedName]) -> str:
    """Return `statement` with relations renamed according to `names`.

    Function calls are not changed, because a function may have the same name as a table.
    """

    def replace(token: re.Match[str]) -> str:
        name = _name_in(token)
        if name is None or name not in names or token["call"]:
            return token[0]
        return literal(names[name].sql) if token["regclass"] else names[name].sql

    return _TOKEN.sub(replace, statement)
