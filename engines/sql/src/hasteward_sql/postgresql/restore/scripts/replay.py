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

from hasteward import FED_DESCRIPTOR, EngineContext, Hint, Section, SectionBytes, Suggestion, Unproven
from hasteward_sql.postgresql.collect.client import LOAD_SETTINGS, Login, psql
from hasteward_sql.postgresql.facts.statements import Edit, RowEdits, edited
from hasteward_sql.postgresql.restore.model import Destination

_HEAD_BYTES = 2048
_COMMENTS = rb"(?:--[^\n]*\n|\n)*"
_OPEN = re.compile(
    rb"(%s\\restrict [A-Za-z0-9]+\n)?(?:%s(?:SET \w+_timeout = 0;\n)+)?" % (_COMMENTS, _COMMENTS)
)
_CLOSE = re.compile(rb"\n\\unrestrict [A-Za-z0-9]+\n+\Z")

#: First versions with \restrict.
_RESTRICTED_FROM = {13: 130022, 14: 140019, 15: 150014, 16: 160010, 17: 170006}
_ALL_FROM = 180000

#: $1 is the source of psql's standard input (a password, or nothing), $2 the number of lines to skip, then
#: psql. The shell reads a pipe byte by byte, so nothing after the skipped lines is lost.
_SCRIPT = """i=$1 n=$2; shift 2
exec 8<&0 <"$i"
while [ "$n" -gt 0 ]; do IFS= read -r l <&8 || exit 1; n=$((n - 1)); done
exec "$@" -f /dev/fd/8
"""


def supports_restrict(version_number: int) -> bool:
    r"""Return whether psql of this version (such as 170006) has ``\restrict``.

    That blocks backslash commands, with which a dump could run programs. Before 18, minor releases added it.
    """
    first = _RESTRICTED_FROM.get(version_number // 10000)
    return version_number >= (_ALL_FROM if first is None else first)


def new_key() -> str:
    r"""Return a key for ``\restrict``. It is random, so that a dump cannot lift the restriction."""
    return secrets.token_hex(16)


def restriction(*, restricted: bool, key: str = "") -> list[str]:
    """Return the psql options that make it reject backslash commands; none unless `restricted`.

    A dump could run programs with such commands. `key` is for a caller that lifts the restriction.
    """
    return ["-c", f"\\restrict {key or new_key()}"] if restricted else []


def with_script_from_stdin(client: list[str], *, skipped: int, fed: bool) -> list[str]:
    """Wrap the psql command `client` so that it runs the script on stdin without its first `skipped` lines.

    If `fed`, psql reads a password from a separate file descriptor.
    """
    password_source = FED_DESCRIPTOR if fed else "/dev/null"
    return ["sh", "-c", _SCRIPT, "replay", password_source, str(skipped), *client]


def replay_command(
    context: EngineContext,
    destination: Destination,
    login: Login,
    database: str,
    options: Sequence[str],
    *,
    settings: Sequence[str] = LOAD_SETTINGS,
    skipped: int = 0,
    single_transaction: bool = False,
    first: str = "",
    key: str = "",
) -> list[str]:
    """Return the psql command that runs SQL of a dump from stdin, and prints the SQLSTATE of an error.

    The statement `first` runs before the dump, whose first `skipped` lines are left out. Backslash commands
    are rejected if psql supports that, until the script lifts this restriction with the given `key`.
    """
    login = replace(login, major=destination.server.major)
    argv = [*psql(context, login, database, *options, settings=settings), "-v", "VERBOSITY=verbose"]
    if single_transaction:
        argv.append("--single-transaction")
    if first:
        argv += ["-c", first]
    argv += restriction(restricted=supports_restrict(destination.client.number), key=key)
    return with_script_from_stdin(argv, skipped=skipped, fed=bool(login.feed))


def unwrapped(dump: bytes) -> bytes:
    r"""Return `dump` without its leading ``\restrict`` and timeouts, and its final ``\unrestrict``."""
    opening = _OPEN.match(dump)
    start = opening.end() if opening else 0
    return _CLOSE.sub(b"\n", dump[start:])


def _verified_body(stored: SectionBytes, section: Section) -> Iterator[memoryview]:
    r"""Yield the `stored` bytes of a dump without its closing lines, which hold its own ``\unrestrict``.

    The dump is still read to its end, which raises Unproven if its digest is wrong.
    """
    remaining = section.length - section.closing
    for chunk in stored:
        yield chunk[:remaining]
        remaining = max(0, remaining - len(chunk))


def verified_script(
    stored: SectionBytes, section: Section, edit: Edit | None, rows: RowEdits | None
) -> bytes:
    """Return all that psql gets of a small dump, after the edits. Raise Unproven if its digest is wrong."""
    body = _verified_body(stored, section)
    return unwrapped(b"".join(map(bytes, edited(body, edit, rows) if edit else body)))


class ReplayedSection:
    r"""The bytes of a section that are sent to psql: all but its closing lines. `digest` is their digest.

    `opening` is the number of lines to skip on arrival: comments, timeouts and the file's own ``\restrict``.

    With an `edit`, the digest is not known in advance and is "". The section is then verified here when it
    ends, and the upload compares what was sent with what has arrived.
    """

    def __init__(
        self, stored: SectionBytes, section: Section, edit: Edit | None = None, rows: RowEdits | None = None
    ) -> None:
        r"""Read ahead in the `stored` dump, to count the opening lines that psql must not get.

        `edit` rewrites each statement, and with it `rows` the rows; the digest of what is sent is then
        unknown in advance. Raises Unproven if the dump starts with ``\restrict`` but does not end with
        ``\unrestrict``.
        """
        self._pieces: Iterator[bytes | memoryview] = (
            stored.fed() if edit is None else edited(_verified_body(stored, section), edit, rows)
        )
        self._head = b""
        while len(self._head) < _HEAD_BYTES:
            piece = next(self._pieces, None)
            if piece is None:
                break
            self._head += bytes(piece)
        opening = _OPEN.match(self._head[:_HEAD_BYTES])
        if opening and opening[1] and not section.closing:
            raise Unproven(
                "a section starts with \\restrict and does not end with \\unrestrict",
                hint=Hint("choose another snapshot: ", Suggestion("get backups")),
                code="restore.restrict",
            )
        self.opening = opening[0].count(b"\n") if opening else 0
        self.digest = section.fed_digest if edit is None else ""

    def __iter__(self) -> Iterator[bytes | memoryview]:
        """Yield the start of the section, which was read ahead, and then the remaining chunks."""
        if self._head:
            yield self._head
        yield from self._pieces
