"""Finds out how far a scratch Cluster has recovered, and checks that it is isolated.

Its server has been restarted since the recovery, so only its files show that.
"""

from __future__ import annotations

import re
from datetime import datetime

from hasteward import EngineContext, LastCommit, Refused, Untried, capture
from hasteward_cnpg.facts.scratch_cluster import NO_WORKERS, PRELOAD
from hasteward_cnpg.resources import DATA_DIRECTORY
from hasteward_sql.postgresql import BaseBackup, Login, WalHistory, format_lsn, parse_lsn, query

#: $1 data directory, $2 where replay ended, $3 that segment. Prints the last commit in the WAL that
#: wal_keep_size has kept, and "whole" if that begins with the base backup. pg_waldump reads one timeline, so
#: it gets links to the newest version of each segment.
_LAST_COMMIT = r"""
export LC_ALL=C TZ=UTC
d=${PGDATA:-$1} e=$2 last=$3
mkdir -p "$d/../hasteward-wal" && cd "$d/../hasteward-wal" || exit
for f in "$d"/pg_wal/????????????????????????; do n=${f##*/}; ln -sf "$f" "00000001${n#????????}"; done
set -- *
{ pg_waldump -p . -r Transaction -e "$e" "$1" "$last" || echo 'desc: COMMIT unread'; } |
  grep 'desc: COMMIT' | tail -n 1 | cut -c 1-300
[ -f "00000001$(sed -n '1s/.*file ........\(.*\))/\1/p' "$d/backup_label.old")" ] && echo whole
rm -r "$d/../hasteward-wal"
"""
_COMMIT = re.compile(r"lsn: (\w+/\w+),.* desc: COMMIT(?:_PREPARED \d+:)? (\S+ \S+) UTC")
_BACKUP_TIME = (
    r"SELECT to_json(substring(pg_read_file('backup_label.old'), 'START TIME: ([^\n]+)')::timestamptz)"
)
_HISTORY = """
SELECT json_build_array(pg_read_file('pg_wal/{:08X}.history', 0, 10000000, true),
 pg_size_bytes(current_setting('wal_segment_size')))
"""
_ALTERED = """
SELECT to_json(array(SELECT lower(name) FROM pg_file_settings WHERE sourcefile LIKE '%/postgresql.auto.conf'))
"""


def archived_history(context: EngineContext, login: Login, timeline: int) -> WalHistory:
    """Return the history of the source's `timeline`, as the scratch server has fetched it from the
    archive.
    """
    text, size = query(context, login, _HISTORY.format(timeline))
    return WalHistory(timeline, text or "", size)


def last_commit(
    context: EngineContext, login: Login, reached: WalHistory, backup: BaseBackup, logged: datetime | None
) -> LastCommit:
    """Return the last commit that the scratch server has replayed, by searching its WAL with pg_waldump.

    The script prints a line like ``lsn: 0/0301A2B8, ... desc: COMMIT 2026-03-01 12:00:00.5 UTC``, and
    ``whole`` if it has searched all WAL since the base backup. If that has no commit, the backup's time
    counts. If the commit's WAL is gone, the time that the recovery has `logged` is used.
    """
    # `reached` is the scratch server's history. Its last fork is its promotion, where the replay ended.
    replay_end = reached.forks[-1][1]
    segment_size = reached.segment_size
    # The script links all segments under the names of timeline 1, because pg_waldump reads one timeline.
    last_segment = WalHistory(1, "", segment_size).segment((replay_end - 1) // segment_size)
    argv = ["sh", "-c", _LAST_COMMIT, "sh", DATA_DIRECTORY, format_lsn(replay_end), last_segment]
    output = capture(context, login.place, argv).stdout.decode(errors="replace")
    if commit := _COMMIT.search(output):
        lsn, timestamp = commit.groups()
        return LastCommit(datetime.fromisoformat(f"{timestamp}Z"), format_lsn(parse_lsn(lsn)))
    if output.strip() == "whole":
        time = backup.ended if backup.name else datetime.fromisoformat(query(context, login, _BACKUP_TIME))
        return LastCommit(time, format_lsn(backup.stop or replay_end))
    if logged:
        return LastCommit(logged, format_lsn(replay_end))
    raise Untried(
        f"the last commit is neither in the WAL that {login} has kept, nor in the log of its recovery",
        hint="--scratch-setting wal_keep_size=8GB",
        code="recovery.scratch",
    )


def require_isolation(context: EngineContext, login: Login) -> None:
    """Raise Refused if ALTER SYSTEM has set a parameter that a scratch Cluster needs for its isolation.

    Such a setting is in the base backup and overrides the scratch Cluster's spec, so the copy could run
    background jobs or change the archive.
    """
    for name in query(context, login, _ALTERED):
        if name in {*NO_WORKERS, PRELOAD, "archive_mode", "archive_cleanup_command", "recovery_end_command"}:
            raise Refused(
                f"{name} was set by ALTER SYSTEM in {login}, so a scratch Cluster cannot be isolated",
                hint=f"ALTER SYSTEM RESET {name}; only later base backups can then be used",
                code="recovery.not_isolated",
            )
