r"""Dumps many small databases through a few streams, with no process for a database but its pg_dump.

Each stream has one psql, which visits its databases in turn, exports a snapshot for pg_dump and reads the
catalog in it. Unlike in `dump_program`, it looks for schema changes after pg_dump has ended. That finds the
same changes, and also harmless later ones, so a database that has changed is dumped again by itself. For each
database the stream has four fields, each ended by a zero byte::

    its number, pg_dump's output, the results of the catalog queries, the exit status

A stream ends with its first failure. Its digest covers all of its databases.
"""

from __future__ import annotations

import contextlib
import shlex
from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from hasteward import (
    Algorithm,
    Download,
    EngineContext,
    Question,
    RunFailed,
    Unproven,
    located,
    start_download,
)
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import Login, without_prompt
from hasteward_sql.postgresql.dump.dump_program import (
    CHECK_CHANGES,
    COMPARE,
    END_MARKER,
    DatabaseDump,
    parse_catalog_results,
    psql_command,
    shell_command,
    snapshot_script,
)
from hasteward_sql.postgresql.facts.quoting import connect

#: Bytes on disk. A dump that waits for its turn holds its locks, so it waits only behind small databases.
SMALL_DATABASE_BYTES = 24 * 1024 * 1024
#: A dump is kept in memory until its status is known. One that is larger is made again by itself.
_MAX_DUMP_BYTES = 24 * 1024 * 1024
#: the end of a dump that is searched for its end marker
_TAIL_BYTES = 512
#: on stderr, before what is said about a database
_NEXT = "hasteward-next-database"
#: Argument: the psql command. Input: shell code that sets $password and $begin, and calls `dump` for each
#: database, with its number, the text that connects psql to it, its queries, the text that ends them, and the
#: pg_dump command. What `dump` prints is psql's input. Descriptor 5 leads back to its own input: it takes
#: psql's answers, an empty line when psql has ended, and the password for pg_dump.
#: The number is longer than a trailer, so that the fields before it are not held back as one.
#: Every subshell has a trap, as `hasteward_kit.streams.wrapper` demands.
# shellcheck disable=SC2154  # the input assigns variables
_SCRIPT = rf"""T() {{ trap 'exit 143' TERM PIPE; }}; T
dump() {{
 printf '%0128d\0' "$1" >&3; echo {_NEXT} >&2
 printf %s "$2$begin$3"
 end=$4 r=1; shift 4
 if read -r s && [ -n "$s" ]; then printf %s "$password" >&5; "$@" "--snapshot=$s" >&3; r=$?; fi
 printf '\0' >&3
 if [ "$r" = 0 ]; then printf %s "$end"; read -r s; [ "$s" = finished ] || r=1; fi
 printf '\0%s\0' "$r" >&3
 [ "$r" = 0 ] || exit
}}
q=$1 w=$(exec cat)
exec 3>&1
: | {{
 T; exec 5>/dev/fd/0
 {{ T; eval "$w"; }} | {{ trap : TERM PIPE; eval "$q" >&3; exec <&-; echo >&5; }}
}}
exit 0
"""
_FINISHED = "\\o /dev/fd/5\n\\qecho finished\n\\o\n"


@dataclass(frozen=True, slots=True)
class SharedDump:
    """pg_dump's whole output, in `pieces`, and the `results` of the catalog queries in its snapshot."""

    pieces: deque[bytes]
    results: list[Any]


class _Stream:
    """Reads the databases of one stream, in their order."""

    def __init__(self, login: Login, download: Download, algorithm: Algorithm) -> None:
        self._login = login
        self._download = download
        self._pieces = download.pieces(algorithm)
        self._unread = b""
        self._number = 0
        self._has_ended = False

    def take(self, name: str) -> SharedDump | RunFailed | None:
        """Return the dump of the next database, `name`, or the error of its programs.

        Return None if it needs a dump of its own: it has changed, is too large, or was not reached.
        """
        if self._has_ended:
            return None
        self._number += 1
        number = b"".join(self._field())
        if number.lstrip(b"0") != b"%d" % self._number:
            self.prove()
            return None
        pieces = deque[bytes]()
        size = 0
        tail = b""
        for piece in self._field():
            size += len(piece)
            tail = (tail + piece[-_TAIL_BYTES:])[-_TAIL_BYTES:]
            if size <= _MAX_DUMP_BYTES:
                pieces.append(piece)
        results = b"".join(self._field())
        status = b"".join(self._field())
        if status != b"0":
            self.prove()
            return self._failure(name, int(status) if status.isdigit() else 1)
        if size > _MAX_DUMP_BYTES or END_MARKER not in tail or not results.endswith(b"true\n"):
            return None
        try:
            return SharedDump(pieces, parse_catalog_results(self._login, results))
        except Unproven:
            return None  # If the stream is at fault, `prove` says so.

    def prove(self) -> None:
        """Read the stream to its end. Raise unless all of it has arrived as it was sent."""
        self._has_ended = True
        for _ in self._pieces:
            pass

    def _field(self) -> Iterator[bytes]:
        """Yield the bytes up to the next zero byte, or to the end of the stream."""
        while self._unread or (piece := next(self._pieces, b"")):
            before, separator, self._unread = (self._unread or piece).partition(b"\0")
            yield before
            if separator:
                return

    def _failure(self, name: str, status: int) -> RunFailed:
        """Return the error that a dump of `name` in its own stream would have raised."""
        what = f"the dump of database {name}"
        said = self._download.said.rpartition(_NEXT)[2].strip()
        error = RunFailed(
            f"{what} {located(self._login.place)} exited with {status}: {said}", code="dump.failed"
        )
        return without_prompt(error.of_program(what, status, said))


class SharedSessions:
    """Running streams, whose databases are taken in turn. None of them is proven before `prove` returns."""

    def __init__(self, streams: Sequence[_Stream]) -> None:
        """Take the first database from the first of the `streams`."""
        self._streams = deque(streams)

    def take(self, name: str) -> SharedDump | RunFailed | None:
        """Return the dump of the next database, `name`, or the error of its programs, or None for neither."""
        stream = self._streams[0]
        self._streams.rotate(-1)
        return stream.take(name)

    def prove(self) -> None:
        """Raise unless every stream has arrived whole and unchanged."""
        for stream in self._streams:
            stream.prove()


@contextlib.contextmanager
def shared_sessions(
    context: EngineContext,
    login: Login,
    dumps: Sequence[DatabaseDump],
    *,
    width: int,
    algorithm: Algorithm,
    memory_limit: int,
) -> Iterator[SharedSessions]:
    """Start the `dumps` in at most `width` streams. Leaving the block ends them."""
    with contextlib.ExitStack() as running:
        streams = []
        for first in range(min(width, len(dumps))):
            own = dumps[first::width]
            command = _command(context, login, own)
            download = start_download(
                context,
                command.place,
                command.argv,
                what=f"the dump of databases {some([dump.name for dump in own])}",
                algorithm=algorithm,
                memory_limit=memory_limit,
                feed=command.feed,
            )
            streams.append(_Stream(login, running.enter_context(download), algorithm))
        yield SharedSessions(streams)


def _command(context: EngineContext, login: Login, dumps: Sequence[DatabaseDump]) -> Question:
    """Return the command that makes the `dumps` one after the other, together with its standard input."""
    lines = [f"password={shlex.quote(login.feed)}", f"begin={shlex.quote(snapshot_script(login))}"]
    queries_before = ""
    for number, dump in enumerate(dumps, 1):
        # The results wait in variables, because pg_dump writes to the same pipe meanwhile.
        results = [f"r{index}" for index in range(len(dump.statements))]
        queries = dump.watch_script + "".join(
            f"SELECT * FROM ({sql}) q({result}) \\gset\n"  # noqa: S608 - our own queries
            for sql, result in zip(dump.statements, results, strict=True)
        )
        if queries != queries_before:  # They are long, and mostly the same for all databases.
            lines.append(f"queries={shlex.quote(queries)}")
            queries_before = queries
        printing = "".join(f"\\echo :{result} ,\n" for result in results)
        ending = printing + COMPARE + CHECK_CHANGES + _FINISHED
        # psql asks for the password when it starts, and at each \connect.
        connecting = login.feed if number == 1 else f"{connect(dump.name)}\n{login.feed}"
        pg_dump = [*dump.argv, *(f"--exclude-table-data={table}" for table in dump.table_patterns)]
        lines.append(f'dump {number} {shlex.quote(connecting)} "$queries" {shlex.join([ending, *pg_dump])}')
    argv = shell_command(context, login, _SCRIPT, "sh", psql_command(login, dumps[0].name))
    return Question(login.place, argv, "\n".join(lines))
