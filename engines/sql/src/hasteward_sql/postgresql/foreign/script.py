"""Adapts the SQL of a foreign dump to an empty scratch server. Pure.

Each line keeps its number, so that an error of psql names the line of the user's file.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator

from hasteward import DumpFile, not_loaded
from hasteward_sql.postgresql.facts.encoding import decoded
from hasteward_sql.postgresql.facts.quoting import byte_literal, do_block
from hasteward_sql.postgresql.facts.statements import NAME, Chunks, Part, masked, parts, unquoted
from hasteward_sql.postgresql.foreign.outline import (
    CREATE_DATABASE,
    CREATE_EXTENSION,
    OPENING,
    connected_to,
    name_of,
)

_HEADING = re.compile(rb"-- (?:Data for )?Name: ")
_TABLE_HEADING = re.compile(rb"-- (Data for )?Name: (.*); Type: TABLE(?: DATA)?; Schema: (.*); Owner: ")
#: what --clean puts before the first object; an empty server has nothing to drop
_CLEANING = re.compile(
    rb"DROP |ALTER (?:FOREIGN )?TABLE |CREATE OR REPLACE VIEW |SELECT pg_catalog\.lo_unlink"
)
#: a newer pg_dump names timeouts that the server does not know, and our session has none
_TIMEOUT = re.compile(rb"SET \w+_timeout = 0;")
_CREATE_ROLE = re.compile(rb"CREATE (?:ROLE|GROUP|(USER)) (?!MAPPING )(%s)" % NAME, re.IGNORECASE)
_CREATE_PUBLIC = re.compile(rb'CREATE SCHEMA "?public"?;')
_CREATE_TABLESPACE = re.compile(
    rb"CREATE TABLESPACE (%s)(?: OWNER (%s))? LOCATION '((?:[^']|'')*)'" % (NAME, NAME)
)
_USED_TABLESPACE = re.compile(
    rb"(?:SET default_tablespace|CREATE DATABASE .* TABLESPACE) = (?!''|pg_)(%s)" % NAME
)
#: This puts it into the data directory. Its own directory may be a live server's.
_IN_PLACE = b"SET allow_in_place_tablespaces = on; CREATE TABLESPACE %s LOCATION ''; "
_OTHER_BUILT_IN = {"postgres": b"template1", "template1": b"postgres"}
_NAMES = rb"(%s(?:, *%s)*)" % (NAME, NAME)
#: the statements that name roles, and where. They are searched with their quoted texts masked.
_ROLE_LISTS = [
    (re.compile(statement, re.IGNORECASE), re.compile(place, re.IGNORECASE))
    for statement, place in (
        (rb"ALTER\s", rb"\sOWNER TO %s" % _NAMES),
        (rb"GRANT\s|REVOKE\s", rb"\s(?:TO|FROM|GRANTED BY) (?:GROUP )?%s" % _NAMES),
        (rb"ALTER DEFAULT PRIVILEGES", rb"\s(?:FOR ROLE|TO|FROM) %s" % _NAMES),
        (rb"CREATE POLICY", rb"\A[^(]*?\sTO %s" % _NAMES),
        (rb"CREATE USER MAPPING", rb"\sFOR %s" % _NAMES),
        (rb"CREATE SCHEMA|SET SESSION AUTHORIZATION", rb"\sAUTHORIZATION %s" % _NAMES),
        (rb"CREATE DATABASE|CREATE TABLESPACE", rb"\sOWNER (?:= )?%s" % _NAMES),
        (rb"ALTER ROLE \S+ IN DATABASE|SET ROLE", rb"\A\w+ ROLE %s" % _NAMES),
    )
]
_NO_ROLES = re.compile(rb"(?i:public|current_user|current_role|session_user|default|none)|\"?pg_.*")
_ROLE_WORD = re.compile(rb"'(?:[^']|'')*'|%s" % NAME)


class LoadScript:
    r"""The script that psql gets for a dump. `key` is that of its ``\restrict``; "" if psql has none."""

    def __init__(self, file: DumpFile, superuser: str, key: str) -> None:
        self._file = file
        self._key = key.encode()
        self._roles = {superuser}
        self._is_cleaning = False
        self._database = ""
        #: the roles that were created without a login, because the dump uses them without defining them
        self.missing_roles: list[str] = []
        #: by tablespace, its directory on the dumped server; "" if the dump only uses it
        self.tablespaces: dict[str, str] = {}
        #: By database, the tables whose rows pg_dump has not read: it gives an empty table a heading for its
        #: data too. "" is the database without a name.
        self.unread: dict[str, set[bytes]] = defaultdict(set)

    def of(self, chunks: Chunks) -> Iterator[bytes]:
        """Yield the script for the SQL in `chunks`."""
        for part, text in parts(chunks):
            if part is Part.STATEMENT and not text.startswith(b"INSERT"):
                yield self._statement(text)
            elif part is Part.COMMENT:
                yield self._comment(text)
            else:
                yield text

    def _comment(self, line: bytes) -> bytes:
        """Return a comment or a command of psql. Other commands could hide errors, or leave the server."""
        if OPENING.fullmatch(line) or _HEADING.match(line):
            self._is_cleaning = not _HEADING.match(line)
        self._note_unread(line)
        if not line.startswith(b"\\") or line.startswith(b"\\."):
            return line
        if line.startswith((b"\\restrict ", b"\\unrestrict ")):
            return b"\n"
        if connected_to(line) or re.fullmatch(rb"\\encoding \w+\n", line):
            return self._command(line.rstrip(b"; \n")) + b"\n"
        command = decoded(line.split()[0])
        raise not_loaded(
            self._file,
            f"it has psql's command {command} in a form that no dump needs",
            "remove that line from a copy of the dump",
        )

    def _note_unread(self, line: bytes) -> None:
        if heading := _TABLE_HEADING.match(line):
            is_data, name, schema = heading.groups()
            unread = self.unread[self._database]
            (unread.discard if is_data else unread.add)(b"%s.%s" % (schema, name))
        elif database := connected_to(line):
            self._database = database

    def _command(self, command: bytes) -> bytes:
        if not self._key:
            return command + b" \\\\ "
        return b"\\unrestrict %s \\\\ %s \\restrict %s \\\\ " % (self._key, command, self._key)

    def _statement(self, text: bytes) -> bytes:
        blank = b"\n" * text.count(b"\n")
        if _TIMEOUT.match(text) or (self._is_cleaning and _CLEANING.match(text)):
            return blank
        if match := _CREATE_ROLE.match(text):
            return self._role_definition(text, match)
        needs = b"".join(self._create_missing_roles(text))
        if match := _CREATE_TABLESPACE.match(text):
            needs += self._create_missing_tablespace(match[1])
            self.tablespaces[name_of(match[1])] = decoded(match[3].replace(b"''", b"'"))
            owner = b"ALTER TABLESPACE %s OWNER TO %s;" % (match[1], match[2]) if match[2] else b""
            return needs + owner + blank
        if match := _USED_TABLESPACE.match(text):
            needs += self._create_missing_tablespace(match[1])
        if (match := CREATE_DATABASE.match(text)) and (other := _OTHER_BUILT_IN.get(name_of(match[1]))):
            drop = b"ALTER DATABASE %s IS_TEMPLATE false; DROP DATABASE %s; " % (match[1], match[1])
            return self._command(b"\\connect " + other) + drop + needs + text
        if _CREATE_PUBLIC.match(text):
            return b"CREATE SCHEMA IF NOT EXISTS public;\n"
        if (match := CREATE_EXTENSION.match(text)) and name_of(match[1]) == "timescaledb":
            return text.removesuffix(b"\n") + b" SET timescaledb.restoring = on;\n"
        return needs + text

    def _create_missing_tablespace(self, word: bytes) -> bytes:
        if name_of(word) in self.tablespaces:
            return b""
        self.tablespaces[name_of(word)] = ""
        return _IN_PLACE % word

    def _role_definition(self, text: bytes, match: re.Match[bytes]) -> bytes:
        """Return CREATE ROLE, or for a role that exists already an ALTER ROLE with the same attributes."""
        name = name_of(match[2])
        if name not in self._roles:
            self._roles.add(name)
            return text
        if name in self.missing_roles:
            self.missing_roles.remove(name)
        login = b"ALTER ROLE %s LOGIN; " % match[2] if match[1] else b""
        return login + b"ALTER ROLE " + match[2] + text[match.end() :]

    def _create_missing_roles(self, statement: bytes) -> Iterator[bytes]:
        for word in _roles_in(statement):
            name = name_of(word)
            if name in self._roles or _NO_ROLES.fullmatch(word):
                continue
            self._roles.add(name)
            self.missing_roles.append(name)
            yield _creation_as_superuser(word)


def _roles_in(statement: bytes) -> Iterator[bytes]:
    """Yield the identifiers of the roles that a statement needs."""
    for start, place in _ROLE_LISTS:
        if not start.match(statement):
            continue
        for names in place.finditer(masked(statement)):
            for word in _ROLE_WORD.findall(statement, names.start(1), names.end(1)):
                is_string = word.startswith(b"'")  # as in SET SESSION AUTHORIZATION
                yield b'"%s"' % word[1:-1].replace(b"''", b"'").replace(b'"', b'""') if is_string else word


def _creation_as_superuser(role: bytes) -> bytes:
    """Return the statement that creates `role`, also while the dump acts as one of its owners."""
    exists = b"SELECT FROM pg_catalog.pg_roles WHERE rolname = %s" % byte_literal(unquoted(role)[0])
    body = (
        b"DECLARE was text := session_user; BEGIN IF NOT EXISTS (%s) THEN RESET SESSION AUTHORIZATION;"
        b" CREATE ROLE %s NOLOGIN; PERFORM pg_catalog.set_config('session_authorization', was, false);"
        b" END IF; END"
    )
    return do_block(body % (exists, role)).rstrip(b"\n") + b" "
