"""Reads the archived WAL before a server replays it, to find the last commit up to a time.

A server that is given the time replays all that precedes the next commit, and a DROP DATABASE has destroyed
its files by then. It would also follow a CREATE TABLESPACE into the directory of the live server.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Protocol

from hasteward import (
    EngineContext,
    HastewardError,
    Hint,
    Progress,
    Question,
    Refused,
    ScratchLocation,
    Warned,
    capture,
    capture_each,
)
from hasteward_sql.postgresql.facts.capacity import MIB
from hasteward_sql.postgresql.recovery.history import BaseBackup, WalHistory, format_lsn, in_utc, parse_lsn
from hasteward_sql.postgresql.recovery.stanza import first_error

#: segments that are fetched side by side
BATCH = 4
#: bytes that are read twice, for a record that has begun in the batch before
OVERLAP = 64 * MIB
#: a shell function: the KiB that are free in the current directory
FREE = """free() { df -Pk . | awk 'NR == 2 { sub(/ +[0-9]*[-%] .*/, ""); print $NF }'; }\n"""
#: All files are named as of timeline 1, because pg_waldump follows no fork. They stay for the replay, but
#: with less than $5 KiB free the older segment $4 goes, and is fetched again then.
_FETCH = f"""trap 'exit 143' TERM
{FREE}mkdir -p "$1/wal" && cd "$1/wal" || exit 2
n=$2 size=$3 f=$1/wal/00000001${{2#????????}}
[ "$(free)" -gt "$5" ] || rm -f "00000001${{4#????????}}"
shift 5
"$@" "$n" "$f" || {{ s=$?; rm -f "$f"; exit $s; }}
[ "$(wc -c <"$f")" -eq "$size" ] || {{ rm "$f"; echo "it is cut off" >&2; exit 2; }}
"""
#: Prints position and time of the `last` commit up to the time $4, and of the first `later` one; then the
#: position of each `tablespace` that is created before that.
_SCAN = r"""trap 'exit 143' TERM
export TZ=UTC LC_ALL=C
d=$1 s=$2
read_wal() { trap : TERM; pg_waldump -p "$d/wal" -s "$s" -e "$1" -r "$2" || printf '\nfailed\n'; }
read_wal "$3" Transaction | awk -F 'lsn: |, prev |, desc: ' -v until="$4" '
  later { next }
  $0 == "failed" { print }
  $4 ~ /^COMMIT/ && match($4, /[0-9]+-[0-9]+-[0-9]+ [0-9:.]+/) {
    time = substr($4, RSTART, RLENGTH)
    if (time > until) later = $2 " " time; else last = $2 " " time
  }
  END { if (last) print "last", last; if (later) print "later", later }' >"$d/commits" || exit
e=$(exec awk '$1 == "later" { print $2 }' "$d/commits")
# with the header of that record: pg_waldump misreads an end right behind the header of a page
[ -z "$e" ] || {
  n=$(((0x${e%/*} << 32) + 0x${e#*/} + 24)); e=$(printf %X/%X $((n >> 32)) $((n & 0xFFFFFFFF)))
}
cat "$d/commits" && read_wal "${e:-$3}" Tablespace |
  awk -F 'lsn: |, prev |, desc: ' '$0 == "failed"; $4 ~ /^CREATE [0-9]+ "[^"]/ { print "tablespace", $2 }'
"""


class Archive(Protocol):
    """Where a base backup and its WAL come from."""

    def archive_get(self, folder: str) -> Sequence[str]:
        """Return the command that fetches a WAL file for the scratch `folder`, given its name and a path."""

    @property
    def check_hint(self) -> str:
        """What to do if the archive seems damaged."""

    @property
    def backup_hint(self) -> str:
        """The command that makes a new base backup."""


@dataclass(frozen=True, slots=True)
class WalCommit:
    """A commit record."""

    position: int
    time: datetime


def archive_error(what: str, why: str, hint: str) -> Refused:
    """Return the refusal for something that could not be read from the archive.

    A full disk gets its own code, because it does not show that the archive is damaged.
    """
    if "No space left" in why or "quota exceeded" in why:
        hint = "set TMPDIR on the server's host to a folder with more space"
        return Refused(f"the scratch server has no space left for {what}", hint=hint, code="recovery.space")
    return Refused(
        f"{what} cannot be used for a recovery: {first_error(why)}", hint=hint, code="recovery.archive"
    )


@dataclass(frozen=True, slots=True)
class WalReader:
    """Fetches and scans the archived WAL that follows a `backup` which was restored into `location`."""

    context: EngineContext
    location: ScratchLocation
    archive: Archive
    history: WalHistory
    backup: BaseBackup

    def last_commit(self, time: datetime, archive_now: Callable[[], object] | None) -> WalCommit | None:
        """Return the last commit up to `time`, at which the replay has to stop.

        Archived WAL is fetched and scanned until a later commit shows that none is missing. Returns None if
        the base backup already has all commits up to `time`. If the archive ends too early, `archive_now` is
        called once to make the live server archive its newest WAL; if that does not help, Refused is raised.
        """
        size = self.history.segment_size
        backup = self.backup
        next_segment = backup.start // size
        start = backup.start
        commits: dict[str, WalCommit] = {}
        tablespaces: list[int] = []
        while True:
            fetched, fetch_error = self._fetch_batch(next_segment)
            next_segment += fetched
            if fetched:
                found, created = self._scan(start, next_segment * size, time)
                commits |= found
                tablespaces += created
                self.context.reporter.emit(Progress("read WAL", next_segment * size - backup.start))
            last = commits.get("last")
            if "later" in commits:
                return self._check_target(last, commits["later"], tablespaces)
            # The next scan starts in this batch, because a record may span two batches.
            start = max(start, next_segment * size - OVERLAP, last.position if last else 0)
            if fetch_error and archive_now:
                archive_now()
                archive_now = None
            elif fetch_error:
                reach = f"; the last commit before it was at {in_utc(last.time)}" if last else ""
                what = f"WAL segment {self.history.segment(next_segment)}"
                raise archive_error(what, fetch_error + reach, self.archive.check_hint)

    def last_commit_before(self, end: int, time: datetime | None) -> WalCommit | None:
        """Like `last_commit`, for WAL that lies in the scratch folder, and has every commit before `end`.

        Without a `time`, all of it is replayed.
        """
        commits, tablespaces = self._scan(self.backup.start, end, time or datetime.max.replace(tzinfo=UTC))
        if tablespaces and not time:
            raise self._tablespace_error(tablespaces[0])
        return self._check_target(commits.get("last"), commits.get("later"), tablespaces)

    def _fetch_batch(self, first: int) -> tuple[int, str]:
        """Fetch a batch of WAL segments in parallel, starting with the segment number `first`.

        Returns how many consecutive segments arrived, and why the next did not ("" if all did). If space is
        short, segments that were already scanned are deleted.
        """
        history = self.history
        folder = self.location.folder
        reserve_kib = (self.backup.size + 2048 * MIB) // 1024
        questions = []
        for number in range(first, first + BATCH):
            # This older segment is not scanned again. The script deletes it if less than the reserve is free.
            scanned = history.segment(max(0, number - BATCH - OVERLAP // history.segment_size - 1))
            arguments = (
                folder,
                history.segment(number),
                str(history.segment_size),
                scanned,
                str(reserve_kib),
            )
            argv = ["sh", "-c", _FETCH, "sh", *arguments, *self.archive.archive_get(folder)]
            questions.append(Question(self.location.place, argv))
        for count, answer in enumerate(capture_each(self.context, questions)):
            if isinstance(answer, HastewardError):
                raise answer
            if answer.exit_status:
                return count, answer.stderr.strip() or "it is not in the archive"
        return BATCH, ""

    def _scan(self, start: int, end: int, time: datetime) -> tuple[dict[str, WalCommit], list[int]]:
        """Run pg_waldump between two WAL positions, and return the commits around `time`.

        They are the ``last`` up to `time` and the first ``later`` one, as far as there are any. Also returned
        is the position of each CREATE TABLESPACE before that.
        """
        until = f"{time.astimezone(UTC):%Y-%m-%d %H:%M:%S.%f}"
        argv = ["sh", "-c", _SCAN, "sh", self.location.folder, format_lsn(start), format_lsn(end), until]
        answer = capture(self.context, self.location.place, argv)
        if answer.exit_status or b"failed" in answer.stdout:
            raise archive_error("the archived WAL", answer.stderr.partition("\n")[0], self.archive.check_hint)
        printed = answer.stdout.decode()
        commits = {
            kind: WalCommit(parse_lsn(position), datetime.fromisoformat(f"{at}Z"))
            for kind, position, at in re.findall(r"(last|later) (\S+) (.+)", printed)
        }
        return commits, [parse_lsn(position) for position in re.findall(r"tablespace (\S+)", printed)]

    def _check_target(
        self, last: WalCommit | None, later: WalCommit | None, tablespaces: list[int]
    ) -> WalCommit | None:
        """Return the commit `last` as the target of the replay, or None if the base backup contains it.

        `later` is the first commit after the requested time. Raises Refused if the replay would include that
        commit, or a CREATE TABLESPACE (at the positions `tablespaces`). Warns if a fork lies before `later`.
        """
        backup = self.backup
        timeline_at = self.history.timeline_at
        end = max(last.position if last else 0, backup.stop - 1)
        if later and later.position <= end:
            raise Refused(
                f"backup {backup.name} has a later commit, of {in_utc(later.time)}: a clock was set back",
                hint="give an --at before that backup, or after that commit",
                code="recovery.outside_window",
            )
        if tablespaces and tablespaces[0] <= end:
            raise self._tablespace_error(tablespaces[0])
        if later and timeline_at(end) != timeline_at(later.position):
            text = (
                f"timeline {timeline_at(end)} was left before the next commit, of {in_utc(later.time)}: what"
                " a former primary committed after that fork is not in the result"
            )
            self.context.reporter.emit(Warned("recovery.fork", text))
        return last if last and last.position >= backup.stop else None

    def _tablespace_error(self, position: int) -> Refused:
        return Refused(
            f"a tablespace was created at {format_lsn(position)}, after base backup {self.backup.name}"
            " began; to replay that would write into the live server's directory",
            hint=Hint(
                "only moments before CREATE TABLESPACE, or after a newer base backup, can be recovered: ",
                self.archive.backup_hint,
            ),
            code="recovery.tablespace",
        )
