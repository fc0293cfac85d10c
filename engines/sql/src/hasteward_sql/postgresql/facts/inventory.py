"""Lists the objects in a PostgreSQL dump with their digests, so that two dumps can be compared. Pure.

If a database is restored and dumped again, the second dump differs in these points, which are ignored:

- the order of rows, owners and grants, and of the columns of a table that inherits some;
- the partition of a row, if pg_dump says that another server may choose another one;
- how large objects are grouped, which depends on the version of pg_dump;
- sequences: on a replica their values are ahead, so those in the section ``sequences`` are compared instead;
- the bootstrap superuser, which exists already and is not changed;
- the locations of tablespaces, and the header, which names the programs.

Definitions are compared as text. Only a server can tell whether two texts mean the same, so the statements
are also collected as `Definitions`.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import Final

from hasteward import DumpObject
from hasteward_sql.inventory import LineInventory, Take, find_heading, ignored, split_whole_lines
from hasteward_sql.postgresql.facts.long_rows import RowAbridger
from hasteward_sql.postgresql.facts.statements import NAME
from hasteward_sql.postgresql.names import AIDS_TRIGGER

_TITLE = re.compile(rb"(?:Data for )?Name: (.*); Type: (.*); Schema: (.*); Owner: .*?(; Tablespace: .*)?$")
#: with the table and its columns; a table without columns has no list
_COPY = re.compile(rb"^COPY (%s\.%s) (?:\((.*?)\))? ?FROM stdin;\n" % (NAME, NAME), re.MULTILINE | re.DOTALL)
_VIA_ROOT = b"-- load via partition root "
_END = b"\n\\.\n"
#: lines that describe the dump, or set defaults that the headings show or that do not matter
_BOILERPLATE = re.compile(
    rb"--|-- PostgreSQL database dump(?: complete)?|-- Dumped .*|\\(?:un)?restrict .*|\\connect .*"
    rb"|SET (?:\w+_timeout|client_\w+|standard_conforming_strings|check_function_bodies|xmloption"
    rb"|row_security|default_\w+) = .*;|SELECT pg_catalog\.set_config\('search_path', '', false\);|"
)
#: a default, such as the tablespace, that applies to all later objects wherever it appears
_DEFAULT = re.compile(rb"\nSET default_\w+ = .*;")
#: pg_dump 14 leaves it out
_LIBC = b" LOCALE_PROVIDER = libc"
_POSITION = re.compile(rb"^  \(E?'((?:[^']|'')*)', E?'((?:[^']|'')*)', (-?\d+)\)", re.MULTILINE)
_VALUE = re.compile(rb", -?\d+, (?:true|false)\);$")
_LARGE_OBJECT = re.compile(rb"SELECT pg_catalog\.lo(_create|_open|write)\((.*)")
_LARGE_OBJECTS: Final = frozenset({b"BLOB", b"BLOBS", b"BLOB METADATA", b"LARGE OBJECT", b"LARGE OBJECTS"})
#: statements around those that set owners and grants
_AROUND = re.compile(r"--|SET (?!LOCAL )|SELECT |BEGIN;|COMMIT;|RESET ")
#: the form of a statement for an object that was created or dropped during the dump
_UNSURE = re.compile(r"DO E?'BEGIN (.*) EXCEPTION WHEN .* THEN NULL; END';$")
_IGNORED: Final = frozenset({"header", "tablespaces", "session"})
#: Rows are read in blocks of about this size, whose boundaries depend only on the rows. Hashing a block is
#: four times as fast as hashing each row. Larger blocks are slower: they are copied for each arriving chunk.
_BLOCK = 64 * 1024
_MOST_BLOCKS = 100_000

#: the sum of the digests of the rows in a block, and their number, by the digest of the block
Blocks = dict[int, tuple[int, int]]
#: the columns of each table, in the order in which they were seen first
Columns = dict[str, Sequence[bytes]]


@dataclass(slots=True)
class Definitions:
    """A database without its data: the names of its objects, and the statements that create them."""

    names: set[str] = field(default_factory=set)
    script: bytearray = field(default_factory=bytearray)


class DumpInventory(LineInventory):
    """Reads a dump as a stream, and computes a digest for each object and for the rows of each table."""

    def __init__(
        self,
        superuser: str,
        blocks: Blocks | None = None,
        columns: Columns | None = None,
        incomplete: Collection[str] = (),
    ) -> None:
        """Start an empty inventory.

        Inventories that are compared must share `columns`, so that they hash rows in the same column order.
        They can also share `blocks`, a cache of the digests of rows. Two things are not compared: the
        bootstrap `superuser`, whom a restore does not change, and the properties of the `incomplete`
        databases, which stem from an interrupted load.
        """
        super().__init__()
        #: by database
        self.definitions: dict[str, Definitions] = {}
        #: by database, the names of the objects that the database's manifest entry also describes
        self.properties: dict[str, set[str]] = {}
        self._described: set[str] = set()
        self._superuser = superuser
        self._incomplete = incomplete
        self._blocks: Blocks = {} if blocks is None else blocks
        self._columns: Columns = {} if columns is None else columns
        self._name_prefix = self._name = ""
        self._defined = Definitions()
        #: reads whole lines of the current object
        self._read: Callable[[bytes], None] = self._read_definition
        self._in_table = self._in_rows = self._via_root = False
        self._reordered: Callable[[list[bytes]], Sequence[bytes]] | None = None
        #: reads the rows that are longer than a block
        self._long_row = RowAbridger()
        self._sequence = (b"", b"")
        self._sequences: dict[tuple[bytes, bytes], tuple[DumpObject, bytes]] = {}
        self._large_object = 0

    def _entered(self, kind: str, name: str) -> Take:
        """Start a section of the dump, and return the function that reads its bytes."""
        self._name_prefix = f"database {name}: "
        self._read = self._read_definition
        self._in_table = self._in_rows = False
        match kind:
            case "create":
                self._read = self._read_properties
                self._described = self.properties.setdefault(name, set())
                return ignored if name in self._incomplete else self._read_content
            case "database":
                self._defined = self.definitions.setdefault(name, Definitions())
                return self._read_content
            case "sequences":
                return self._read_primary_sequences
            case "rights" | "memberships" | "everybody":
                self._name_prefix = self._name_prefix if kind == "rights" else ""
                return self._read_unordered_lines
            case _ if kind in _IGNORED or name == self._superuser:
                return ignored
            case _:
                self._thing = self._named(f"{kind} {name}")
                return self._text

    def _read_unordered_lines(self, data: bytes) -> bytes:
        """Record each statement about owners, grants or settings as an object, so that order is ignored.

        A statement that tolerates a missing object is marked as unsure. Returns the unfinished last line.
        """
        lines, rest = split_whole_lines(data)
        for line in lines.decode("utf-8", "replace").splitlines():
            if line and not _AROUND.match(line):
                unsure = _UNSURE.match(line)
                statement = unsure[1].replace("''", "'") if unsure else line
                self._named(f"{self._name_prefix}{statement}").sure = unsure is None
        return rest

    def _read_primary_sequences(self, data: bytes) -> bytes:
        """Recompute the digests of sequences with the primary's values from the section ``sequences``.

        A restore sets these values instead of the standby's. Returns the unfinished last line.
        """
        lines, rest = split_whole_lines(data)
        for schema, name, value in _POSITION.findall(lines):
            key = (_unescape_literal(schema), _unescape_literal(name))
            if key in self._sequences:
                sequence, line = self._sequences[key]
                sequence.digest = hash(_VALUE.sub(b", " + value + b", true);", line))
        return rest

    def _read_content(self, data: bytes) -> bytes:
        """Read pg_dump's output, alternating between statements and rows. Return the unread rest."""
        while True:
            in_rows = self._in_rows
            data = self._read_rows(data) if in_rows else self._read_statements(data)
            if self._in_rows == in_rows:
                return data

    def _read_statements(self, data: bytes) -> bytes:
        """Read statements and the headings between them, until the rows of a COPY begin.

        Returns the unread rest: an unfinished line, or everything from the table's first row on.
        """
        lines, rest = split_whole_lines(data)
        while lines:
            begin, end = find_heading(lines, title)
            has_heading = end >= 0
            object_end = begin - len(b"-- ") if has_heading else len(lines)
            copy_start = lines.find(b"COPY ", 0, object_end) if self._in_table else -1
            if copy_start >= 0:
                if copy := _COPY.search(lines, copy_start, object_end):
                    self._read_object_lines(lines[: copy.start()])
                    self._begin_rows(b".".join(_names(copy[1])), _names(copy[2] or b""))
                    # in an empty table, the line break before the first row is the one before the end marker
                    return lines[copy.end() - 1 :] + rest
                if not has_heading and lines.count(b'"', copy_start) % 2:
                    # A quote is still open: the name of a column contains a line break.
                    self._read_object_lines(lines[:copy_start])
                    return lines[copy_start:] + rest
            self._read_object_lines(lines[:object_end])
            if not has_heading:
                break
            self._begin_object(lines[begin:end])
            lines = lines[end:]
        return rest

    def _read_object_lines(self, lines: bytes) -> None:
        """Pass `lines`, which hold no rows, to the reader of the current object.

        Only definitions go into the script that recreates the database without data. But a line such as ``SET
        default_tablespace`` affects later definitions, so it is copied from other objects too.
        """
        self._read(lines)
        if self._read not in {self._read_definition, self._read_properties}:
            self._defined.script += b"".join(line[1:] + b"\n" for line in _DEFAULT.findall(b"\n" + lines))

    def _begin_object(self, line: bytes) -> None:
        """Start the object that a heading of pg_dump announces, and choose the reader for its lines."""
        match = _TITLE.match(line)
        assert match is not None  # noqa: S101  `title` has matched it; for the type checker
        name, kind, schema, tablespace = match.groups()
        self._name = self._name_prefix + title(line)
        self._in_table = False
        self._via_root = False
        if self._read == self._read_properties:
            self._thing = self._named(self._name)
            if kind != b"SECURITY LABEL":
                self._described.add(self._name)
        elif kind == b"TABLE DATA":
            self._in_table = True
            self._read = self._read_around_rows
        elif kind == b"EVENT TRIGGER" and re.match(AIDS_TRIGGER.encode(), name):
            self._read = _skip_lines
        elif kind in _LARGE_OBJECTS:
            self._read = self._read_large_objects
        elif kind == b"SEQUENCE SET":
            self._thing = self._named(self._name)
            self._read = self._read_sequence_value
            self._sequence = (schema, name)
        elif kind == b"MATERIALIZED VIEW DATA":
            # No dump holds these rows. The restore reports a failed refresh, as without a network.
            self._named(self._name).sure = False
            self._read = _skip_lines
        else:
            self._thing = self._named(self._name)
            self._read = self._read_definition
            self._thing.digest = hash((self._thing.digest, tablespace or b""))
            self._defined.names.add(self._name)

    def _read_definition(self, lines: bytes) -> None:
        """Add `lines` to the script of definitions, and hash them in order into the current object."""
        self._defined.script += lines
        for line in _significant_lines(lines):
            self._thing.digest = hash((self._thing.digest, line))

    def _read_properties(self, lines: bytes) -> None:
        """Hash the owner, privileges and settings of a database. The sum ignores their order."""
        self._thing.digest += sum(hash(line.replace(_LIBC, b"")) for line in _significant_lines(lines))

    def _read_sequence_value(self, lines: bytes) -> None:
        """Add a sequence's ``setval`` line to its digest, and remember the line.

        The dump of a standby has the primary's value in a later section, and the digest is then recomputed.
        """
        for line in _significant_lines(lines):
            self._thing.digest += hash(line)
            self._sequences[self._sequence] = (self._thing, line)

    def _read_large_objects(self, lines: bytes) -> None:
        """Count the large objects in `lines`, and add their content to one digest for the database.

        Each written piece is hashed together with its object and the pieces before it. So the order of an
        object's pieces matters, but the order of the objects does not.
        """
        for verb, arguments in _LARGE_OBJECT.findall(lines):
            # Hash bytes, because a tuple's hash is almost a sum: exchanged pieces could give the same total.
            before = self._large_object if verb == b"write" else 0
            self._large_object = hash(b"%d %s %s" % (before, verb, arguments))
            total = self._named(f"{self._name_prefix}large objects")
            total.digest += self._large_object
            total.rows = total.rows or 0
            if verb == b"_create":
                total.rows += 1
                # A COMMENT among the definitions may refer to this object.
                self._defined.script += b"SELECT pg_catalog.lo_create(%s\n" % arguments

    def _read_around_rows(self, lines: bytes) -> None:
        """Hash any unexpected lines before and after a table's COPY, so that they are compared too.

        Also note pg_dump's comment that a partition's rows are loaded via its root: they count for the root.
        """
        self._via_root |= _VIA_ROOT in lines
        # Such lines could be rows in a form that is not known here.
        for line in _significant_lines(lines):
            if not line.startswith(_VIA_ROOT):
                self._named(self._name).digest += hash(line)

    def _begin_rows(self, table: bytes, columns: Sequence[bytes]) -> None:
        """Start the rows of a COPY. Rows that are loaded via a partition root count for that `table`.

        If the same columns were first seen in another order, the rows are reordered before they are hashed.
        """
        name = self._name
        if self._via_root:
            name = f"{self._name_prefix}rows of table {table.decode('utf-8', 'replace')}"
        self._thing = self._named(name)
        self._long_row = RowAbridger()
        self._in_rows = True
        self._in_table = False
        self._thing.rows = self._thing.rows or 0
        self._thing.digest += hash(frozenset(columns))
        first_order = self._columns.setdefault(name, columns)
        self._reordered = None
        if first_order != columns and sorted(first_order) == sorted(columns):
            positions = [columns.index(column) for column in first_order]
            self._reordered = operator.itemgetter(*positions)

    def _read_rows(self, data: bytes) -> bytes:
        """Hash the rows of a COPY in blocks of whole rows, and return the unread rest.

        `data` starts with the line break before a row, or within a long row. The rest is an unfinished block,
        or whatever follows the end marker of the COPY.
        """
        # most chunks hold no end marker: the search for a backslash is nearly free, and rfind beats find
        end = data.find(_END) if b"\\" in data and data.rfind(_END) >= 0 else -1
        begin = self._read_long_row(data, 0) if self._long_row.is_within_row else 0
        until = end if end >= 0 else len(data)
        while until - begin > _BLOCK:
            cut = data.rfind(b"\n", begin + 1, begin + _BLOCK + 1)
            if cut < 0:
                begin = self._read_long_row(data, begin + 1)
            else:
                self._hash_block(data[begin + 1 : cut])
                begin = cut
        if end < 0:
            return data[begin:]
        if end > begin:
            self._hash_block(data[begin + 1 : end])
        self._in_rows = False
        return data[end + len(_END) :]

    def _read_long_row(self, data: bytes, start: int) -> int:
        """Read a row that is longer than a block, as far as `data` has it, and return where it ends."""
        end = data.find(b"\n", start)
        if end < 0:
            self._long_row.feed(data[start:])
            return len(data)
        row = self._long_row.feed(data[start : end + 1])
        self._hash_block(row.removesuffix(b"\n"))
        return end

    def _hash_block(self, data: bytes) -> None:
        """Add whole rows to the digest and the row count; `data` lacks the line break after the last row.

        The rows' hashes are summed, so their order does not matter. The sum is cached, because the dump that
        this dump is compared with usually has the same block.
        """
        if self._reordered is not None:
            data = b"\n".join(map(self._in_first_order, data.split(b"\n")))
        key = hash(data)
        block = self._blocks.get(key)
        if block is None:
            rows = data.split(b"\n")
            block = sum(map(hash, rows)), len(rows)
            if len(self._blocks) < _MOST_BLOCKS:
                self._blocks[key] = block
        digest, row_count = block
        self._thing.digest += digest
        self._thing.rows = (self._thing.rows or 0) + row_count

    def _in_first_order(self, row: bytes) -> bytes:
        """Return `row` with its values in the column order of the first dump that had this table.

        A restore can change the order of inherited columns, which must not count as a difference.
        """
        try:
            return b"\t".join(self._reordered(row.split(b"\t"))) if self._reordered else row
        except IndexError:
            return row  # a damaged row, which then differs


def title(line: bytes) -> str:
    """Return the name of the object that a heading of pg_dump announces, or "" for any other line.

    ``Name: orders; Type: TABLE; Schema: public; Owner: -`` gives "table public.orders".
    """
    match = _TITLE.match(line)
    if match is None:
        return ""
    name, kind, schema, _ = match.groups()
    label = "rows of table" if kind == b"TABLE DATA" else kind.decode("utf-8", "replace").lower()
    qualifier = "" if schema == b"-" else schema.decode("utf-8", "replace") + "."
    return f"{label} {qualifier}{name.decode('utf-8', 'replace')}"


def _significant_lines(lines: bytes) -> list[bytes]:
    """Return the lines that are compared, without blank lines and pg_dump's boilerplate."""
    return [line for line in lines.split(b"\n") if not _BOILERPLATE.fullmatch(line)]


def _names(listed: bytes) -> list[bytes]:
    """Return the identifiers in `listed` without quotes, because versions of pg_dump quote differently."""
    return [name.removeprefix(b'"').removesuffix(b'"') for name in re.findall(NAME, listed)]


def _skip_lines(_ignored: bytes) -> None:
    """Ignore the lines of an object that is not compared."""


def _unescape_literal(text: bytes) -> bytes:
    return text.replace(b"''", b"'").replace(b"\\\\", b"\\")
