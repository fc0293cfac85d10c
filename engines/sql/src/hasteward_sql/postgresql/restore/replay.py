r"""Replays a section with psql so that the dump cannot run psql commands.

psql's backslash commands can start programs on the database host. Newer versions of pg_dump protect their
output with ``\restrict``, but the key is in the file. We set a new key for each stream and leave out the
``\restrict`` and ``\unrestrict`` lines of the file; any other backslash command then stops the load.

The section is sent as it is stored, so that one digest covers both the repository and the way to the
database. The lines up to ``\restrict`` are skipped where psql runs. ``\unrestrict`` belongs to the end of the
section that is not sent.

The lines that turn off timeouts are skipped too, because our sessions have none: a pg_dump that is newer than
the server names timeouts that the server does not know.
"""

from __future__ import annotations

import re
import secrets
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward import FED_DESCRIPTOR, EngineContext, Section, SectionBytes, Unproven
from hasteward_sql.postgresql.collect.client import LOAD_SETTINGS, Login, psql
from hasteward_sql.postgresql.facts.statements import Edit, edited
from hasteward_sql.postgresql.restore.target import Destination

_EDGE = 2048
_COMMENTS = rb"(?:--[^\n]*\n|\n)*"
_OPEN = re.compile(
    rb"(%s\\restrict [A-Za-z0-9]+\n)?(?:%s(?:SET \w+_timeout = 0;\n)+)?" % (_COMMENTS, _COMMENTS)
)
_CLOSE = re.compile(rb"\n\\unrestrict [A-Za-z0-9]+\n+\Z")

#: first versions with \restrict
_RESTRICTED_FROM = {13: 130022, 14: 140019, 15: 150014, 16: 160010, 17: 170006}
_ALL_FROM = 180000

#: $1 is the source of psql's standard input (a password, or nothing), $2 the number of lines to skip, then
#: psql. The shell reads a pipe byte by byte, so nothing after the skipped lines is lost.
_SCRIPT = """i=$1 n=$2; shift 2
exec 8<&0 <"$i"
while [ "$n" -gt 0 ]; do IFS= read -r l <&8 || exit 1; n=$((n - 1)); done
exec "$@" -f /dev/fd/8
"""


def restricts(version_number: int) -> bool:
    r"""Whether psql of this version has ``\restrict``."""
    first = _RESTRICTED_FROM.get(version_number // 10000)
    return version_number >= (_ALL_FROM if first is None else first)


def restriction(*, restricted: bool) -> list[str]:
    """Options that make psql reject backslash commands in the section."""
    return ["-c", f"\\restrict {secrets.token_hex(16)}"] if restricted else []


def replaying(client: list[str], *, skipped: int, fed: bool) -> list[str]:
    """`client`, a psql, for the stream of a section: skips lines, and reads a password if it is `fed`."""
    given = FED_DESCRIPTOR if fed else "/dev/null"
    return ["sh", "-c", _SCRIPT, "replay", given, str(skipped), *client]


def replay_command(
    context: EngineContext,
    destination: Destination,
    login: Login,
    database: str,
    options: Sequence[str],
    *,
    settings: Sequence[str] = LOAD_SETTINGS,
    skipped: int = 0,
    whole: bool = False,
    first: str = "",
) -> list[str]:
    """The command that runs our statement `first` and SQL of the dump, and says the SQLSTATE of an error."""
    login = replace(login, major=destination.server.major)
    argv = [*psql(context, login, database, *options, settings=settings), "-v", "VERBOSITY=verbose"]
    argv += ["--single-transaction"] if whole else []
    argv += ["-c", first] if first else []
    argv += restriction(restricted=restricts(destination.client.number))
    return replaying(argv, skipped=skipped, fed=bool(login.feed))


def unwrapped(dump: bytes) -> bytes:
    """The statements of a dump, without the lines at its start and its end that a restore leaves out."""
    found = _OPEN.match(dump)
    return _CLOSE.sub(b"\n", dump[found.end() if found else 0 :])


def _checked(stored: SectionBytes, section: Section) -> Iterator[memoryview]:
    """Like `SectionBytes.fed`, but raises Unproven at the end of a damaged section."""
    left = section.length - section.closing
    for chunk in stored:
        yield chunk[:left]
        left = max(0, left - len(chunk))


class Replayed:
    r"""A section as it is sent, without its closing lines; `digest` is that of the sent bytes.

    `opening` is the number of lines to skip on arrival: comments, timeouts and the file's own
    ``\restrict``. Raises Unproven if a section starts with one and has no closing part.

    With an `edit`, the digest is not known: the section is checked here when it ends, and the upload compares
    what was sent.
    """

    def __init__(self, stored: SectionBytes, section: Section, edit: Edit | None = None) -> None:
        self._pieces: Iterator[bytes | memoryview] = (
            stored.fed() if edit is None else edited(_checked(stored, section), edit)
        )
        self._head = b""
        while len(self._head) < _EDGE and (piece := next(self._pieces, None)) is not None:
            self._head += bytes(piece)
        found = _OPEN.match(self._head[:_EDGE])
        if found and found[1] and not section.closing:
            raise Unproven(
                "a section starts with \\restrict and does not end with \\unrestrict", code="restore.restrict"
            )
        self.opening = found[0].count(b"\n") if found else 0
        self.digest = section.fed_digest if edit is None else ""

    def __iter__(self) -> Iterator[bytes | memoryview]:
        """The pieces in order. Only the start is inspected."""
        if self._head:
            yield self._head
        yield from self._pieces
