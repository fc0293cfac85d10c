"""Puts a stopped member on a new timeline: scripts, settings and history files. Pure.

The member's server is started in a helper pod, without network access. It recovers all WAL that the member
has, starts a new timeline as after a failover, and stops. So nothing depends on what the operator would do
with this data at its next start. PostgreSQL takes the first timeline number without a history file, so
files for the numbers below the wanted one are created first.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from hasteward_cnpg.evidence.cluster import Fork, Position
from hasteward_cnpg.facts.scratch import ISOLATED, START_SERVER

#: these settings are the member's own: its data must be durable, and the new timeline must reach the archive
_NOT_OVERRIDDEN: Final = frozenset({"fsync", "archive_mode"})
#: stops a server that an interrupted attempt left on $d; a process ID of another pod says nothing
_STOP: Final = r"""
stop() {
  [ -f "$d/postmaster.pid" ] || return 0
  p=$(sed -n 1p "$d/postmaster.pid") n=
  read -r n 2>/dev/null <"/proc/$p/comm" || true
  if [ "$n" = postgres ] && [ "/proc/$p/cwd" -ef "$d" ]; then pg_ctl -D "$d" -m fast -w -t 86400 stop >&2; fi
  rm -f "$d/postmaster.pid"
}
"""
#: Recovers the member and starts the new timeline.
#: $1 data directory, $2 run directory, $3 timeline, $4 number of history files, then each name and text, then
#: the settings; prints the last checkpoint
BRANCH: Final = (
    _STOP
    + r"""
set -eu
umask 077
d=$1 r=$2 t=$3 n=$4 s=86400
shift 4
value() { pg_controldata "$d" | sed -n "s/^$1: *//p"; }
branched() {
  [ "$(value "Latest checkpoint's TimeLineID")" = "$t" ] || return 1
  [ "$(value 'Database cluster state')" = 'shut down' ]
}
stop
if ! branched; then
  while [ "$n" -gt 0 ]; do
    [ -f "$d/pg_wal/$1" ] || printf '%s' "$2" >"$d/pg_wal/$1"
    shift 2
    n=$((n - 1))
  done
  rm -rf "$r"
  mkdir -m 700 "$r"
  echo 'local all all trust' >"$r/hba.conf"
  : >"$r/ident.conf"
  : >"$d/recovery.signal"
  rm -f "$d/standby.signal"
  o=
  for c do o="$o -c $c"; done
  # io_method exists since 18; a pod's kernel may refuse io_uring
  if [ "$(cat "$d/PG_VERSION")" -ge 18 ]; then o="$o -c io_method=sync"; fi
"""
    + START_SERVER
    + r"""
  pg_ctl -D "$d" -m fast -w -t "$s" stop >&2 || why
  if ! branched; then echo "it is on timeline $(value "Latest checkpoint's TimeLineID")" >&2; exit 1; fi
fi
rm -f "$d/standby.signal" "$d/recovery.signal"
sync
echo
value 'Latest checkpoint location'
"""
)
#: Marks the data as a standby's; the operator rewinds a former primary at every start, but never a standby.
#: $1 data directory
MARK: Final = (
    _STOP
    + r"""
set -eu
umask 077
d=$1
[ -f "$d/global/pg_control" ] || exit 0
stop
rm -f "$d/recovery.signal"
[ -e "$d/standby.signal" ] || : >"$d/standby.signal"
sync
"""
)
#: $1 a file in the WAL directory of a running member
READ_WAL_FILE: Final = r"""cat "${PGDATA:-/var/lib/postgresql/data/pgdata}/pg_wal/$1" """
#: $1 restore_command, $2 the first timeline; prints the first timeline without a history file in the archive
PROBE: Final = r"""
c=$1 t=$2 p=${TMPDIR:-/tmp}/hasteward.history
while [ -n "$c" ]; do
  f=$(printf '%08X.history' "$t")
  x=$(printf '%s' "$c" | sed "s|%f|$f|g; s|%p|$p|g; s|%%|%|g")
  sh -c "$x" >/dev/null 2>&1 || break
  rm -f "$p"
  t=$((t + 1))
done
echo "$t"
"""


@dataclass(frozen=True, slots=True)
class NextTimeline:
    """The timeline that a promotion starts. `unchecked` is why the archive was not asked; "" if it was."""

    number: int
    unchecked: str = ""


def history_name(timeline: int) -> str:
    """Return the name of a timeline's history file."""
    return f"{timeline:08X}.history"


def settings(timeline: int) -> list[str]:
    """Return the ``name=value`` settings for an isolated server that recovers to the end of `timeline`.

    The server then starts a new timeline. It keeps the member's fsync and archive_mode, because its data must
    be durable and the new timeline must reach the archive.
    """
    options = [(name, value) for name, value in ISOLATED if name not in _NOT_OVERRIDDEN]
    options.append(("recovery_target_timeline", str(timeline)))
    return [f"{name}={value}" for name, value in options]


def history_files(positions: Iterable[Position], below: int) -> dict[str, str]:
    """Return the name and text of a history file for every timeline from 2 up to, but excluding, `below`.

    A standby requests all these files from its primary. Their texts are rebuilt from the members'
    `positions`. A timeline that no member has been on gets a placeholder, because only the existence of its
    file matters.
    """
    texts: dict[int, str] = {}
    for position in positions:
        forks = position.ancestors
        timelines = [fork.timeline for fork in forks] + [position.timeline]
        # The history of each timeline on the member's path consists of the forks before it.
        for index in range(1, len(timelines)):
            texts.setdefault(timelines[index], _format_history(forks[:index]))
    placeholder = "# no member was on this timeline\n"
    return {history_name(timeline): texts.get(timeline, placeholder) for timeline in range(2, below)}


def _format_history(forks: tuple[Fork, ...]) -> str:
    """Return the text of a timeline history file with these forks, as PostgreSQL writes it."""
    return "".join(f"{fork.timeline}\t{fork.at}\tno recovery target specified\n\n" for fork in forks)
