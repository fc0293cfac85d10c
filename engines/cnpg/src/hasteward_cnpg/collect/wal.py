"""Reads which WAL is on a full volume, and what retains it."""

from __future__ import annotations

from hasteward import EngineContext, Reading, attempt
from hasteward_cnpg.collect.files import DataLocation, script_output
from hasteward_cnpg.evidence.wal import WalFacts
from hasteward_cnpg.facts.wal import parse_wal

#: $1 data directory, if PGDATA is not set. A slot's state file is the only source while the server is down.
WAL = r"""
d=${1:-${PGDATA:-/var/lib/postgresql/data/pgdata}}
echo "@@segments"; ls "$d/pg_wal/" || exit
echo "@@status"; ls "$d/pg_wal/archive_status/" || exit
echo "@@slots"
for s in "$d"/pg_replslot/*/state; do
  [ -f "$s" ] || continue
  n=${s%/state}
  echo "${n##*/}" $(od -A n -t u4 -N 16 "$s"; od -A n -t u4 -j 80 -N 4 "$s"; od -A n -t u8 -j 96 -N 8 "$s")
done
echo "@@special"
for f in backup_label standby.signal recovery.signal; do [ ! -e "$d/$f" ] || echo "$f"; done
echo "@@keep"
[ ! -e "$d/postmaster.pid" ] ||
  psql -XAtqw -U postgres -c "SELECT setting FROM pg_settings WHERE name = 'wal_keep_size'" 2>/dev/null
echo "@@end"
"""


def read_wal(context: EngineContext, place: DataLocation) -> Reading[WalFacts]:
    """Read a member's WAL segments, their archive status and its slots, whether its server runs or not."""
    source = f"the WAL of {place.pod.name}"
    return attempt(source, lambda: parse_wal(script_output(context, place, WAL, place.directory)))
