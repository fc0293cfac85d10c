"""Which commits a WAL archive has without its server, and whether it would be lost with that server."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from hasteward import EngineContext, Known, Place, Reading, Refused, Unread, attempt, capture
from hasteward_sql.postgresql.recovery.history import BaseBackup, format_lsn
from hasteward_sql.postgresql.recovery.live_server import WalState
from hasteward_sql.postgresql.recovery.stanza import Stanza

#: $1 is the folder of the programs, $2 the data directory, $3 a timeline, and $4 and $5 are positions. Prints
#: the first commit between them, or else whether all was read.
_FIRST_COMMIT = r"""
export LC_ALL=C TZ=UTC PATH="$1:$PATH"
{ pg_waldump -p "$2/pg_wal" -t "$3" -s "$4" -e "$5" -r Transaction && echo 'no commit'; } |
  grep -m 1 -E 'desc: COMMIT|^no commit$' | cut -c 1-300
"""
_COMMIT_TIME = re.compile(r"desc: COMMIT.*? (\d{4}-\S+ \S+) UTC")
#: in pgBackRest's log: ``--repo2-type=s3``, ``--repo1-path="/my backups"``
_REPOSITORY_OPTION = re.compile(r'--repo(\d+)-(type|host|path)=(?:"([^"]*)"|(\S+))')
_DEFAULT_PATH = "/var/lib/pgbackrest"
#: as ``stat -f`` names them
_NETWORK_FILE_SYSTEMS = ("nfs", "cifs", "smb", "ceph", "lustre")


def read_archived_until(
    context: EngineContext, state: WalState, *, place: Place, directory: str, newest: str = ""
) -> Reading[datetime]:
    """Return the time before which every commit is archived: that of the first commit that is not.

    Without such a commit it is the present, however long ago the archiver has last had work. `directory` is
    the live server's data directory. `newest` is the last segment in the archive, if that was looked up.
    """
    history = state.history
    segments = [state.position // history.segment_size]
    if state.oldest_waiting:
        segments.append(_segment_number(state.oldest_waiting, history.segment_size))
    if newest:
        segments.append(_segment_number(newest, history.segment_size) + 1)
    first = min(segments)
    start = first * history.segment_size
    if start == state.position:
        return Known(state.now, "the server's WAL")
    timeline = int(history.segment(first)[:8], 16)
    span = (str(timeline), format_lsn(start), format_lsn(state.position))
    argv = ["sh", "-c", _FIRST_COMMIT, "sh", state.programs, directory, *span]
    answer = attempt("pg_waldump", lambda: capture(context, place, argv))
    if not isinstance(answer, Known):
        return answer
    printed = answer.value.stdout.decode(errors="replace")
    if commit := _COMMIT_TIME.search(printed):
        return Known(datetime.fromisoformat(f"{commit[1]}Z"), "the server's WAL")
    if printed.startswith("no commit"):
        return Known(state.now, "the server's WAL")
    return Unread(f"the WAL that is not archived cannot be read: {' '.join(answer.value.stderr.split())}")


def _segment_number(name: str, segment_size: int) -> int:
    return (int(name[8:16], 16) << 32) // segment_size + int(name[16:24], 16)


@dataclass(frozen=True, slots=True)
class ArchiveEnd:
    """An archive has every commit before `until`. `is_on_server` is None if its place is not known."""

    until: Reading[datetime]
    is_on_server: bool | None


@dataclass(frozen=True, slots=True)
class _Repository:
    """A repository of pgBackRest. `newest` is its last WAL segment, or ""."""

    newest: str
    is_on_server: bool | None


def read_stanza_end(
    context: EngineContext, stanza: Stanza, state: WalState, backups: Sequence[BaseBackup], directory: str
) -> ArchiveEnd:
    """Return how far pgBackRest's archive reaches. `state` has to be older than this call.

    Raises Refused if it lacks WAL that the archiver has reported as archived, as it does after ``|| true`` or
    with ``archive-push-queue-max``.
    """
    repository = attempt(str(stanza), lambda: _read_safest_repository(context, stanza, backups))
    if not isinstance(repository, Known):
        return ArchiveEnd(repository, is_on_server=None)
    newest = repository.value.newest
    # The name of a backup's history file begins with that of a segment, which may not be archived yet.
    if re.fullmatch("[0-9A-F]{24}", state.last_archived) and newest < state.last_archived:
        raise Refused(
            f"the archiver reports success, but {stanza} lacks WAL file {state.last_archived}",
            hint=f"check archive_command and archive-push-queue-max, then: {stanza.hint('backup')}",
            code="recovery.archiver",
        )
    # A test restore may have left a later timeline in the archive.
    is_ours = newest and state.history.segment(_segment_number(newest, state.history.segment_size)) == newest
    until = read_archived_until(
        context, state, place=stanza.place, directory=directory, newest=newest if is_ours else ""
    )
    return ArchiveEnd(until, repository.value.is_on_server)


def _read_safest_repository(
    context: EngineContext, stanza: Stanza, backups: Sequence[BaseBackup]
) -> _Repository:
    """Return a repository that has one of the `backups`, if possible one that outlives the server."""
    numbers = sorted({backup.repository for backup in backups})
    locations = _read_locations(context, stanza, numbers)
    number = min(numbers, key=lambda number: (False, None, True).index(locations.get(number)))
    argv = [*stanza.command, "--log-level-file=off", "--log-level-console=off", "--output=json", "info"]
    (listed,) = json.loads(capture(context, stanza.place, argv).stdout.decode(errors="replace"), strict=False)
    # There is an archive for each major version that the server has had, and the last is the current one.
    archives = [archive for archive in listed["archive"] if archive["database"]["repo-key"] == number]
    current = max(archives, key=lambda archive: archive["database"]["id"], default=None)
    return _Repository((current and current["max"]) or "", locations.get(number))


def _read_locations(context: EngineContext, stanza: Stanza, numbers: Sequence[int]) -> dict[int, bool]:
    """Return for each repository whether it is on the server's machine. Unknown ones are left out.

    pgBackRest has no command that prints the options of all repositories. But it logs them, without secrets,
    before ``archive-get`` finds that it was given no file to fetch.
    """
    argv = [*stanza.command, "--log-level-file=off", "--log-level-console=info", "archive-get"]
    logged = capture(context, stanza.place, argv).stdout.decode(errors="replace")
    if "command begin" not in logged:
        return {}
    options = {
        (int(number), name): quoted or plain
        for number, name, quoted, plain in _REPOSITORY_OPTION.findall(logged)
    }
    locations = {}
    for number in numbers:
        if (number, "host") in options or options.get((number, "type"), "posix") != "posix":
            locations[number] = False
            continue
        path = options.get((number, "path"), _DEFAULT_PATH)
        kind = capture(context, stanza.place, ["stat", "-f", "-c", "%T", "--", path])
        file_system = kind.stdout.decode(errors="replace")
        # FUSE may be a bucket or a disk.
        if not kind.exit_status and not file_system.startswith("fuse"):
            locations[number] = not file_system.startswith(_NETWORK_FILE_SYSTEMS)
    return locations
