"""What a scratch Cluster has reached. Its server was restarted since, so only its files can tell."""

from __future__ import annotations

import re
from datetime import datetime

from hasteward import EngineContext, LastCommit, Refused, Untried, capture
from hasteward_cnpg.facts.scratch_cluster import NO_WORKERS, PRELOAD
from hasteward_cnpg.resources import DATA_DIRECTORY
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.recovery.history import BaseBackup, WalHistory, format_lsn, parse_lsn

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
    """The history of the source's `timeline`, as the scratch server has fetched it."""
    text, size = query(context, login, _HISTORY.format(timeline))
    return WalHistory(timeline, text or "", size)


def last_commit(
    context: EngineContext, login: Login, reached: WalHistory, backup: BaseBackup, logged: datetime | None
) -> LastCommit:
    """The last one that was replayed. The `logged` time serves if much WAL without a commit followed it."""
    end, size = reached.forks[-1][1], reached.segment_size
    segment = WalHistory(1, "", size).segment((end - 1) // size)
    argv = ["sh", "-c", _LAST_COMMIT, "sh", DATA_DIRECTORY, format_lsn(end), segment]
    printed = capture(context, login.place, argv).stdout.decode(errors="replace")
    if found := _COMMIT.search(printed):
        return LastCommit(datetime.fromisoformat(f"{found[2]}Z"), format_lsn(parse_lsn(found[1])))
    if printed.strip() == "whole":
        time = backup.ended if backup.name else datetime.fromisoformat(query(context, login, _BACKUP_TIME))
        return LastCommit(time, format_lsn(backup.stop or end))
    if logged:
        return LastCommit(logged, format_lsn(end))
    raise Untried(
        f"the last commit is neither in the WAL that {login} has kept, nor in the log of its recovery",
        hint="--scratch-setting wal_keep_size=8GB",
        code="recovery.scratch",
    )


def require_isolation(context: EngineContext, login: Login) -> None:
    """What ALTER SYSTEM has set is in the base backup, and overrides the spec of the scratch Cluster."""
    for name in query(context, login, _ALTERED):
        if name in {*NO_WORKERS, PRELOAD, "archive_mode", "archive_cleanup_command", "recovery_end_command"}:
            raise Refused(
                f"{name} was set by ALTER SYSTEM in {login}, so a scratch Cluster cannot be isolated",
                hint=f"ALTER SYSTEM RESET {name}; only later base backups can then be used",
                code="recovery.not_isolated",
            )
