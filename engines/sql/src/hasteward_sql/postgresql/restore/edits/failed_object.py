"""Names the index, constraint or view at which a load has stopped. Pure.

The server's error often names no object, but psql gives the last line of the statement::

    psql:/dev/fd/8:97: ERROR:  42P17: functions in index expression must be marked IMMUTABLE
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from hasteward_sql.postgresql.facts.encoding import codec_of
from hasteward_sql.postgresql.facts.errors import SERVER_TROUBLE, sqlstate, without_values
from hasteward_sql.postgresql.facts.optional_objects import OptionalObject, created_object
from hasteward_sql.postgresql.facts.statements import Chunks, Part, Splitter
from hasteward_sql.postgresql.restore.scripts.attempts import ATTEMPT

_ERROR = re.compile(r"psql:[^:\n]*:(\d+): [^:\n]+:  (?!0[01])([0-9A-Z]{5}): (.*)")
_CONSTRAINT = re.compile(r"\nSCHEMA NAME:  (.*)\n(?:TABLE|DATATYPE) NAME:  (.*)\nCONSTRAINT NAME:  (.*)")
_CHECK_VIOLATION = "23514"


@dataclass(frozen=True, slots=True)
class FailedObject:
    """The kind and name of an object, and why it cannot be created. `reason` holds no value of a row."""

    title: str
    reason: str


class ObjectLines:
    """Maps the line numbers in psql's errors to the indexes, constraints and views of a session's script."""

    def __init__(self, encoding: str, *, skipped: int = 0) -> None:
        """`encoding` is the dump's. psql does not get, and so does not count, the first `skipped` lines."""
        self._codec = codec_of(encoding)
        self._skipped = skipped
        self._objects: dict[int, OptionalObject] = {}

    def follow(self, script: Chunks) -> Iterator[bytes | memoryview]:
        """Yield `script` unchanged, and remember on which line each index, constraint or view ends.

        psql's errors give only a line number, from which `failed_object` can then name the object.
        """
        splitter = Splitter()
        line = -self._skipped
        for chunk in script:
            for part, text in splitter.feed(chunk):
                line += text.count(b"\n")
                if part is not Part.STATEMENT:
                    continue
                # A statement that may fail is wrapped in a CALL.
                subject = created_object(text.removeprefix(ATTEMPT + b"E'"))
                if subject:
                    self._objects[line] = subject
            yield chunk

    def failed_object(self, output: str) -> FailedObject | None:
        """Return the index, constraint or view at which psql has stopped, according to its `output`.

        Returns None if skipping an object would not help. An error looks like ``psql:/dev/fd/8:97: ERROR:
        42P17: message``, where 97 is the line in the script.
        """
        if errors := _ERROR.findall(output):
            line, state, message = errors[-1]
            if re.match(SERVER_TROUBLE, state):
                return None
            if subject := self._objects.get(int(line)):
                name = bytes(subject.name).decode(self._codec, "replace")
                return FailedObject(f"{subject.kind} {name}", without_values(state, message))
        # A CHECK stops the COPY. A long row pushes the SQLSTATE out of what is kept of the output.
        constraint = _CONSTRAINT.search(output)
        if constraint and sqlstate(output) in {_CHECK_VIOLATION, ""}:
            schema, table, name = constraint.groups()
            return FailedObject(f"constraint {name} on {schema}.{table}", "some rows violate it")
        return None
