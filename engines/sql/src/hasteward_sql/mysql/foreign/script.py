"""Reads the SQL of a foreign dump, and adapts it to an empty scratch server. Pure.

Dump programs escape the line breaks in values, so a line that begins like one of their statements is one.
Each line keeps its number, so that an error of the client names the line of the user's file.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from hasteward_sql.mysql.facts.program_rewrite import User
from hasteward_sql.mysql.facts.scanner import ANY_NAME, NAME, SANDBOX, unquoted

#: the schema that gets the dump's tables of ``mysql``, which may be those of another version
SIDE_SCHEMA = "foreign_mysql"
SERVER_SCHEMA = "mysql"
_NOT_OF_USERS = {SERVER_SCHEMA, "sys", "information_schema", "performance_schema"}
#: Only the start of a line is searched: a line of rows can have many megabytes.
_START_BYTES = 4096
_ROWS = (b"INSERT ", b"REPLACE ", b"(")
_OPENING = re.compile(rb"-- (?:MySQL|MariaDB) dump ")
_CLOSING = re.compile(rb"-- Dump completed")
_VERSION = re.compile(rb"-- Server version:?\s+(?:5\.5\.5-)?(\d\S*)|-- (?:MySQL|MariaDB) (\d\S*) dump")
_HEADER_NAME = re.compile(rb"-- Host: .*    Database: (.+)\n")
_SCHEMA = re.compile(
    rb"(?:/\*!\d+ )?(USE|CREATE DATABASE|DROP DATABASE) "
    rb"(?:/\*!\d+ IF (?:NOT )?EXISTS ?\*/ |IF (?:NOT )?EXISTS )?(%s)" % ANY_NAME,
    re.IGNORECASE,
)
_CONTENT = re.compile(
    rb"CREATE (?:TABLE|SEQUENCE) |INSERT |REPLACE |(?:/\*!\d+ )?CREATE\b.*DEFINER", re.IGNORECASE
)
#: each is written for a table whose rows were read, even if it has none; options switch them off
_READ = re.compile(
    rb"(?:-- Dumping data for table|LOCK TABLES|/\*!40000 ALTER TABLE) (%s)(?:\n| WRITE;| DISABLE KEYS)"
    % ANY_NAME
)
_ENGINE = re.compile(rb"\) ENGINE=(\w+)")
_DEFINER = re.compile(rb"(?:/\*!\d+ |CREATE |ALTER )[^'\"]*?DEFINER=(%s)(?:@(%s))?" % (NAME, NAME))
_ROUTINE = re.compile(rb" (?:AGGREGATE )?(?:FUNCTION|PROCEDURE|PACKAGE) ")
#: A dump without comments still saves settings at its start, and puts them back at its end.
_SAVED = re.compile(rb"/\*!\d+ SET @OLD_(\w+)=")
_PUT_BACK = re.compile(rb"/\*!\d+ SET \w+=@OLD_(\w+)")
#: what would make the scratch server a replica, or give it the source's position
_REPLICATION = re.compile(
    rb"SET @@GLOBAL\.GTID_PURGED|SET GLOBAL gtid_slave_pos|CHANGE (?:MASTER|REPLICATION SOURCE) TO"
    rb"|(?:START|STOP) (?:SLAVE|REPLICA|ALL SLAVES);"
)
#: MySQL dumps the rows of these tables of its own schema without creating them
_STATISTICS = re.compile(rb"[^`]{0,30}`innodb_(?:index|table)_stats`")
_OWN_TABLESPACE = b"/*!50100 TABLESPACE `mysql` */"
#: harmless messages of the dump program, which ``2>&1`` or ``docker exec -t`` puts among its output
_WARNING = re.compile(
    rb"\S*(?:mysqldump|mariadb-dump)(?:\.exe)?: (?:\[Warning\] |Deprecated program name"
    rb"|Error: .* when trying to dump tablespaces)"
    rb"|Warning: (?:Using a password on the command line|A partial dump from a server that has GTIDs)"
)
_REMARK = re.compile(rb"\s*(?:--|#|/\*(?!M?!)|\Z)")
_END = re.compile(rb"(?:;|\$\$|//|\*/)\s*(?:(?:--|#).*)?\Z|\ADELIMITER", re.DOTALL)


def lines(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield each line with its line break; the last one gets one."""
    pending: list[bytes] = []
    for chunk in chunks:
        *ended, rest = chunk.split(b"\n")
        for line in ended:
            yield b"".join([*pending, line, b"\n"])
            pending.clear()
        pending.append(rest)
    if any(pending):
        yield b"".join([*pending, b"\n"])


@dataclass(slots=True)
class SqlOutline:
    """What the lines of a dump that `take` was given have shown."""

    version: str = ""
    size: int = 0
    #: the schema that the comments of the dump program name
    header_name: str = ""
    #: the schema that the last such comment names, until the dump selects one
    announced: str = ""
    #: the schemas of joined dumps that select none, so that their content would get into another
    misplaced: dict[str, None] = field(default_factory=dict)
    #: whether tables or rows come before the dump has selected a schema
    needs_schema: bool = False
    selected: list[str] = field(default_factory=list)
    created: set[str] = field(default_factory=set)
    engines: set[str] = field(default_factory=set)
    #: by definer, the schemas of its views and programs; "" is the one without a name
    definers: dict[User, set[str]] = field(default_factory=dict)
    #: the schema and name of each table whose rows the dump program is seen to have read
    read: set[tuple[str, str]] = field(default_factory=set)
    has_routines: bool = False
    openings: int = 0
    closings: int = 0
    #: the settings that the dump has saved, and not put back yet
    saved: set[bytes] = field(default_factory=set)
    saves_settings: bool = False
    ends_within_statement: bool = False

    def take(self, line: bytes) -> None:
        """Note what the next line shows."""
        self.size += len(line)
        start = line[:_START_BYTES]
        if table := _READ.match(start):
            self.read.add((self.selected[-1] if self.selected else "", unquoted(table[1])))
        if _REMARK.match(start) or _WARNING.match(start):
            self._take_comment(start)
            return
        self.ends_within_statement = not (line.endswith(b";\n") or _END.search(line[-_START_BYTES:]))
        if not (self.selected or self.needs_schema):
            self.needs_schema = bool(_CONTENT.match(start))
        if self.announced and _CONTENT.match(start):
            if self.announced != (self.selected[-1] if self.selected else self.header_name):
                self.misplaced[self.announced] = None
            self.announced = ""
        if not start.startswith(_ROWS):
            self._take_statement(start)

    def _take_comment(self, line: bytes) -> None:
        if _OPENING.match(line):
            self.openings += 1
        elif _CLOSING.match(line):
            self.closings += 1
        elif match := _VERSION.match(line):
            self.version = self.version or (match[1] or match[2]).decode(errors="replace")
        elif match := _HEADER_NAME.match(line):
            self.announced = match[1].decode(errors="replace")
            self.header_name = self.header_name or self.announced

    def _take_statement(self, line: bytes) -> None:
        if match := _SCHEMA.match(line):
            if match[1].upper() == b"USE":
                self.selected.append(unquoted(match[2]))
                self.announced = ""
            elif match[1].upper() == b"CREATE DATABASE":
                self.created.add(unquoted(match[2]))
        elif match := _ENGINE.match(line):
            self.engines.add(match[1].decode())
        elif match := _SAVED.match(line):
            self.saved.add(match[1])
            self.saves_settings = True
        elif match := _PUT_BACK.match(line):
            self.saved.discard(match[1])
        elif match := _DEFINER.match(line):
            self.has_routines |= bool(_ROUTINE.match(line, match.end()))
            definer = (unquoted(match[1]), unquoted(match[2]) if match[2] else None)
            self.definers.setdefault(definer, set()).add(self.selected[-1] if self.selected else "")

    @property
    def schemas(self) -> list[str]:
        """The schemas of users that the dump names."""
        return [name for name in dict.fromkeys(self.selected) if name not in _NOT_OF_USERS]

    @property
    def has_accounts(self) -> bool:
        """Whether the dump has the server's own schema, as one of all databases does."""
        return SERVER_SCHEMA in self.selected

    @property
    def missing_end(self) -> str:
        """What shows that the dump is cut; "" if nothing does."""
        if self.closings < self.openings:
            return 'its last line "Dump completed" is missing'
        if self.ends_within_statement:
            return "it ends within a statement"
        if b"CHARACTER_SET_CLIENT" in self.saved:
            return "its last lines, which put the session's settings back, are missing"
        return ""


def load_script(chunks: Iterable[bytes], *, server_schema: bool = False) -> Iterator[bytes]:
    """Yield the lines of the SQL in `chunks` for the client: those of the `server_schema`, or the others.

    Both get the settings at the start.
    """
    is_skipping = False
    schema = ""
    for line in lines(chunks):
        match = None if line.startswith(_ROWS) else _SCHEMA.match(line)
        schema = unquoted(match[2]) if match else schema
        is_wanted = not schema or (schema == SERVER_SCHEMA) == server_schema
        is_statistics = schema == SERVER_SCHEMA and not line.startswith(b"--") and _STATISTICS.match(line)
        if is_skipping or is_statistics or _REPLICATION.match(line):
            is_skipping = not line.rstrip().endswith(b";")
            yield b"\n"
        elif not is_wanted or _WARNING.match(line):
            yield b"\n"
        elif SANDBOX.match(line):  # older clients reject that, and ours runs no commands
            yield b"\n"
        elif match and match[1].upper() == b"DROP DATABASE":  # it would drop routines that came as rows
            yield b"\n"
        elif server_schema:
            yield line.replace(_OWN_TABLESPACE, b"") if match is None else _in_side_schema(match)
        else:
            yield line


def _in_side_schema(statement: re.Match[bytes]) -> bytes:
    line = statement.string
    return line[: statement.start(2)] + SIDE_SCHEMA.encode() + line[statement.end(2) :]
