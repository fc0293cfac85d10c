"""Shell scripts that move a stopped server's WAL to another volume until it has completed a checkpoint.

POSIX sh; each can safely be repeated. The WAL is copied and compared before the original is removed, and a
symbolic link replaces it. The link is valid only in the helper pod, so no other server can start meanwhile.
The scripts share their first arguments: data directory, WAL directory, mount point of the other volume, and
run ID. The scripts from `FREE_BLOCKS` on are for a running server, and have their own arguments.
"""

from __future__ import annotations

from typing import Final

_ARGUMENTS: Final = r"""
set -eu
umask 077
d=$1 p=$2 s=$3
o=$p.hasteward-old-$4 n=$p.hasteward-new-$4
shift 4
sums() { (cd "$1" && find . -type f -exec cksum {} + | sort); }
copy() {
  rm -rf "$2.part" "$2"
  cp -a "$1" "$2.part"
  sync
  if [ "$(sums "$1")" != "$(sums "$2.part")" ]; then
    echo "the copy of $1 differs from it" >&2
    exit 1
  fi
  mv "$2.part" "$2"
  sync
}
"""
#: moves the WAL to the other volume
MOVE_OUT: Final = (
    _ARGUMENTS
    + r"""
if [ -d "$p" ] && [ ! -h "$p" ]; then
  copy "$p" "$s/pg_wal"
  mv "$p" "$o"
fi
[ -d "$s/pg_wal" ] || { echo "there is no WAL in $s" >&2; exit 1; }
[ -h "$p" ] || ln -s "$s/pg_wal" "$p"
rm -rf "$o"
sync
"""
)
#: exit status: the WAL does not fit on the member's volume
NO_ROOM: Final = 7
#: moves the WAL back, or does nothing if it was never moved
MOVE_BACK: Final = (
    _ARGUMENTS
    + r"""
if [ -h "$p" ]; then
  rm -rf "$o" "$n" "$n.part"
  need=$(du -sk "$s/pg_wal" | cut -f 1)
  free=$(df -Pk "${p%/*}" | awk 'NR == 2 { sub(/ +[0-9]*[-%] .*/, ""); print $NF }')
  [ "$free" -ge "$need" ] || { echo "$need KiB of WAL, $free KiB free" >&2; exit 7; }
  copy "$s/pg_wal" "$n"
  rm "$p"
fi
if [ ! -e "$p" ]; then
  if [ -d "$o" ]; then mv "$o" "$p"; else mv "$n" "$p"; fi
fi
sync
"""
)
# shellcheck disable=SC2086  # $new is a list of options
#: Recovers the server without starting it for clients, and makes checkpoints, at which PostgreSQL removes the
#: WAL that nobody needs. $5 wal_keep_size in MB, $6 archive_mode, then SQL statements. The configured limits
#: must not invalidate a slot here. A killed attempt leaves the postmaster.pid of a pod that is gone.
RECOVER: Final = (
    _ARGUMENTS
    + r"""
k=$1 a=$2
shift 2
rm -f "$d/postmaster.pid"
read -r v <"$d/PG_VERSION"
new=
[ "${v%%.*}" -lt 18 ] || new="-c io_method=sync -c idle_replication_slot_timeout=0"
{ [ $# -eq 0 ] || printf '%s\n' "$@"; echo CHECKPOINT; } |
  postgres --single -D "$d" -c "wal_keep_size=$k" -c "archive_mode=$a" -c wal_recycle=off \
    -c max_slot_wal_keep_size=-1 -c logging_collector=off -c log_destination=stderr -c shared_buffers=128MB \
    -c huge_pages=off $new template1 2>&1
pg_controldata "$d" | grep '^Database cluster state: *shut down$'
"""
)
#: Frees a few blocks on a full volume: files that describe base backups, which PostgreSQL itself removes once
#: they are archived. $1 data directory if PGDATA is not set; prints the free space in KiB.
FREE_BLOCKS: Final = r"""
d=${PGDATA:-$1}
for f in "$d"/pg_wal/*.backup; do
  [ ! -f "$d/pg_wal/archive_status/${f##*/}.done" ] || rm -f "$f"
done
df -Pk "$d/pg_wal/." | awk 'NR == 2 { sub(/ +[0-9]*[-%] .*/, ""); print $NF }'
"""
#: Marks segments as archived, so that PostgreSQL removes them. $1 data directory if PGDATA is not set, $2 the
#: last segment that has been saved.
MARK_SAVED: Final = r"""
cd "${PGDATA:-$1}/pg_wal/archive_status" || exit
for f in ????????????????????????.ready; do
  n=${f%.ready}
  if [ -f "$f" ] && [ ! "$n" \> "$2" ]; then mv "$f" "$n.done"; fi
done
"""
#: Removes what a restartpoint would, on a standby that has no space to receive the next checkpoint. $1 data
#: directory if PGDATA is not set, $2 the oldest segment to keep, of any timeline.
REMOVE_OLDER: Final = r"""
cd "${PGDATA:-$1}/pg_wal" || exit
for f in ????????????????????????; do
  case $f in *[!0-9A-F]*) continue ;; esac
  if [ "${2#????????}" \> "${f#????????}" ] && [ ! -e "archive_status/$f.ready" ]; then
    rm -f "$f" "archive_status/$f.done"
  fi
done
"""
