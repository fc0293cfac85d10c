"""Reads and rewrites the OPTIONS of a wrapper, a foreign server, a user mapping or a foreign table. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping

from hasteward_sql.postgresql.facts.quoting import STRING
from hasteward_sql.postgresql.facts.statements import NAME, masked

#: The clause ends the statement. That of a column is on one line.
_START = re.compile(rb"\sOPTIONS \(\n")
_OPTION = re.compile(rb"    (%s) (E?%s)" % (NAME, STRING.encode()))


def options_of(statement: bytes) -> dict[bytes, bytes]:
    """Return the options of a dump's `statement`, with names and values quoted as they are there."""
    start = _START.search(masked(statement))
    return dict(_OPTION.findall(statement, start.end())) if start else {}


def with_options(statement: bytes, options: Mapping[bytes, bytes]) -> bytes:
    """Return `statement` with these `options`, which must not be empty, instead of its own."""
    start = _START.search(masked(statement))
    head = statement[: start.start()] if start else statement.removesuffix(b";\n")
    listed = b",\n".join(b"    %s %s" % option for option in options.items())
    return b"%s OPTIONS (\n%s\n);\n" % (head, listed)
