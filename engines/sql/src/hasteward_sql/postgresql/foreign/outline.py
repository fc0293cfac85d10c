"""Finds in the SQL of a foreign dump what its scratch server needs, and whether its end is there. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass, field

from hasteward_sql.postgresql.facts.encoding import decoded
from hasteward_sql.postgresql.facts.statements import NAME, Part, unquoted

#: The comments with which pg_dump and pg_dumpall begin and end.
OPENING = re.compile(rb"-- PostgreSQL database (cluster )?dump\n")
_CLOSING = re.compile(rb"-- PostgreSQL database (cluster )?dump complete\n?")
_VERSION = re.compile(rb"-- Dumped from database version (\d[\d.]*)")
#: The two forms that pg_dump writes. Neither can name a host.
CONNECT = re.compile(
    rb"""\\c(?:onnect)? +(?:([\w.$-]+|"(?:[^"=:]|"")+");?|"""
    rb"""-reuse-previous=on "dbname=(?:([\w.]+)|'((?:[^'"\\]|""|\\.)*)')") *\n?"""
)
CREATE_DATABASE = re.compile(rb"CREATE DATABASE (%s)" % NAME)
CREATE_EXTENSION = re.compile(rb"CREATE EXTENSION (?:IF NOT EXISTS )?(%s)" % NAME)
_ENCODING = re.compile(rb"SET client_encoding = '(\w+)'")
_ROLE = re.compile(rb"ALTER ROLE (%s) WITH ([A-Z ]+)" % NAME)
_GRANTOR = re.compile(rb"GRANT .* GRANTED BY (%s);" % NAME)
_CONTENT = re.compile(
    rb"\s*(?:CREATE\s+(?!DATABASE|ROLE|USER|GROUP|TABLESPACE)\S|COPY\s|INSERT\s)", re.IGNORECASE
)
_USUAL_SUPERUSER = "postgres"
_SPARE_SUPERUSER = "hasteward_import"


def name_of(word: bytes) -> str:
    """Return the name that an SQL identifier stands for."""
    (name,) = unquoted(word)
    return decoded(name if word.startswith(b'"') else name.lower())


def connected_to(line: bytes) -> str | None:
    r"""Return the database of a ``\connect`` that stays in the server; None for any other line."""
    match = CONNECT.fullmatch(line)
    if match is None:
        return None
    if match[1]:
        return decoded(unquoted(match[1])[0] if match[1].startswith(b'"') else match[1])
    return decoded(match[2] or re.sub(rb"\\(.)", rb"\1", match[3].replace(b'""', b'"')))


@dataclass(slots=True)
class SqlOutline:
    """What the pieces of a dump that `take` was given have shown."""

    version: str = ""
    encoding: str = ""
    size: int = 0
    is_whole_server: bool = False
    #: whether objects or rows come before the dump has connected to a database
    needs_database: bool = False
    connected: list[str] = field(default_factory=list)
    created: list[str] = field(default_factory=list)
    #: by extension, the first database that has it; "" for the one without a name
    extensions: dict[str, str] = field(default_factory=dict)
    #: by role that the dump defines, whether it is a superuser that can log in
    roles: dict[str, bool] = field(default_factory=dict)
    grantors: list[str] = field(default_factory=list)
    openings: int = 0
    closings: int = 0
    ends_within_statement: bool = False

    def take(self, part: Part, text: bytes) -> None:
        """Note what the next piece of the dump shows."""
        self.size += len(text)
        if part is Part.COMMENT:
            self._take_comment(text)
        elif part is Part.STATEMENT:
            self.ends_within_statement = not text.endswith(b";\n") and not _is_finished(text)
            self.needs_database |= not self.connected and bool(_CONTENT.match(text))
            if not text.startswith(b"INSERT"):
                self._take_statement(text)

    def _take_comment(self, line: bytes) -> None:
        if opening := OPENING.fullmatch(line):
            self.openings += 1
            self.is_whole_server |= bool(opening[1])
        elif _CLOSING.fullmatch(line):
            self.closings += 1
        elif version := _VERSION.match(line):
            self.version = self.version or version[1].decode()
        elif database := connected_to(line):
            self.connected.append(database)

    def _take_statement(self, text: bytes) -> None:
        if match := CREATE_DATABASE.match(text):
            self.created.append(name_of(match[1]))
        elif match := CREATE_EXTENSION.match(text):
            self.extensions.setdefault(name_of(match[1]), self.connected[-1] if self.connected else "")
        elif (match := _ENCODING.match(text)) and not self.needs_database:
            self.encoding = match[1].decode()
        elif match := _ROLE.match(text):
            self.roles[name_of(match[1])] = {b"SUPERUSER", b"LOGIN"} <= set(match[2].split())
        elif match := _GRANTOR.match(text):
            self.grantors.append(name_of(match[1]))

    @property
    def databases(self) -> list[str]:
        """The databases that the dump names."""
        return list(dict.fromkeys(self.created + self.connected))

    @property
    def superuser(self) -> str:
        """The name for the scratch server's own superuser: if possible, that of the dumped server.

        Since PostgreSQL 16, only that role can be named as a grantor without being a member itself.
        """
        for name in (*self.grantors, _USUAL_SUPERUSER, *self.roles):
            if self.roles.get(name):
                return name
        return _SPARE_SUPERUSER if _USUAL_SUPERUSER in self.roles else _USUAL_SUPERUSER


def _is_finished(rest: bytes) -> bool:
    """Return whether the text after the last line that ends with a semicolon leaves no statement open."""
    return bool(re.search(rb"(?:\A|;|\\\.)(?:\s|--[^\n]*+|/\*.*?\*/)*+\Z", rest, re.DOTALL))
