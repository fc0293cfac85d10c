"""Runs a script in one session of the client, and passes the output of each part to that part's reader.

Unlike the answer to a query, the output is a proven stream of any length. It has the client's batch format:
a line for each row, tabs between the values, and escapes for backslashes, tabs, line breaks and NUL.
"""

from __future__ import annotations

import secrets
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, RunFailed, StreamProof, Unproven, download, located
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.dump.damage import TableFailure
from hasteward_sql.mysql.dump.dump_program import as_line
from hasteward_sql.mysql.dump.snapshot_position import SnapshotSearch
from hasteward_sql.mysql.facts.damage import CLIENT_ERROR
from hasteward_sql.mysql.facts.session_settings import SessionPurpose

#: Runs the client "$@". The first line of input is its option file, and the second is the script.
_RUN_SCRIPT = (
    'trap : TERM; IFS= read -r o; s=$(cat); printf %b "$o" | { trap : TERM; printf %b "$s" | "$@"; } 7<&0'
)
#: A client that reconnected would go on without its transaction or its lock.
_OPTIONS = ("--batch", "--skip-column-names", "--quick", "--unbuffered", "--binary-mode", "--skip-reconnect")
#: A stream holds back its last bytes, which may be its trailer. This pushes out what precedes it.
PUSH = "SELECT REPEAT('.', 256);"


def _ignore(*_: object) -> None:
    """Do nothing."""


@dataclass(frozen=True, slots=True)
class Part:
    """Some statements of a script. `write` gets their output in pieces, and `end` follows their success."""

    sql: str
    write: Callable[[bytes], object] = _ignore
    end: Callable[[], object] = _ignore
    #: the schema and the table that they read, beginning with its definition
    table: tuple[str, str] | None = None


class TableError(RunFailed):
    """The server has failed while a table of `schema` was read."""

    def __init__(self, schema: str, failure: TableFailure, where: str) -> None:
        super().__init__(
            f"reading table {schema}.{failure.table} {located(where)} failed:"
            f" ERROR {failure.number}: {failure.text}",
            code="dump.failed",
        )
        self.schema = schema
        self.failure = failure


class TableSession:
    """One run of a script. A line with a random marker follows each part, so no value can imitate it."""

    def __init__(self, context: EngineContext, server: Server, what: str) -> None:
        self._context = context
        self._server = server
        self._what = what
        self._marker = secrets.token_hex(16)
        self._parts: Sequence[Part] = ()
        #: how many parts have ended, and whether the next has printed anything
        self._ended = 0
        self._has_output = False
        #: the end of the output, which may be the beginning of a marker
        self._held = b""

    def run(self, parts: Sequence[Part], search: SnapshotSearch | None = None) -> StreamProof:
        """Run all `parts`, or raise. `search` tries to prove the position of the script's snapshot."""
        try:
            proof = self._download(parts, _RUN_SCRIPT, search)
        except RunFailed as error:
            self._server.name_option_files(error)
            self._blame_table(error)
            raise
        if self._ended < len(parts):
            raise Unproven(f"{self._what} ends before its last table", code="proof.end_marker")
        return proof

    def run_until_killed(self, parts: Sequence[Part]) -> str:
        """Run `parts` until they end or the session fails, and return what the client has complained of.

        The output until then is proven.
        """
        return self._download(parts, f"{_RUN_SCRIPT}; exit 0", None).said

    def _download(self, parts: Sequence[Part], shell: str, search: SnapshotSearch | None) -> StreamProof:
        server = self._server
        self._parts = parts
        options = [*server.asking(SessionPurpose.DUMPING | SessionPurpose.ASKING), *_OPTIONS]
        client = server.words(server.client, options, password_file="/dev/fd/7")  # noqa: S106 - a path
        argv = ["sh", "-c", shell, "sh", *client]
        # Each part is sent at once. That saves round trips, and an error keeps its marker from being printed.
        script = "DELIMITER //\n" + "".join(f"{part.sql} SELECT '{self._marker}'//\n" for part in parts)
        feed = f"{as_line(server.feed)}\n{as_line(script)}"
        if search and (proof := search.download(argv, self._receive, what=self._what, feed=feed)):
            return proof
        return download(
            self._context,
            server.place,
            argv,
            self._receive,
            what=self._what,
            algorithm=server.algorithm,
            feed=feed,
            prompt=sys.maxsize,
            with_digest=False,
        )

    def _receive(self, chunk: bytes | memoryview) -> None:
        """Pass the next output to the parts that it belongs to."""
        marker = f"{self._marker}\n".encode()
        *complete, rest = (self._held + chunk).split(marker)
        for output in complete:
            self._parts[self._ended].write(output)
            self._parts[self._ended].end()
            self._ended += 1
            self._has_output = False
        self._held = rest[-len(marker) :]
        if output := rest[: -len(marker)]:
            self._has_output = True
            self._parts[self._ended].write(output)

    def _blame_table(self, error: RunFailed) -> None:
        """Raise TableError if the client has stopped at an error of the server while it read a table."""
        reported = CLIENT_ERROR.search(error.message)
        table = self._parts[self._ended].table if self._ended < len(self._parts) else None
        if error.code == "dump.failed" and reported and table:
            schema, name = table
            failure = TableFailure(name, int(reported[1]), reported[2], opens=self._has_output)
            raise TableError(schema, failure, self._server.where) from error
