"""Saves the WAL that an archive does not have, before a server removes it."""

from __future__ import annotations

from typing import Final

from hasteward import Algorithm, Captures, DumpProof, DumpSink, EngineContext, PodRef, SectionWriter
from hasteward_cnpg.capture.pgdata import END_MARKER

#: the file of the snapshot, and its format: a tar of WAL segments and timeline histories
WAL_FILE: Final = "wal.tar"
WAL_FORMAT: Final = "wal-segments"
#: Saves what is not archived. $1 directory of the WAL, if it is not that of PGDATA; $2 the last segment to
#: save, "" for all. The segment that was being written has no status yet, and is only included in all.
TAR = r"""
set -eu
cd "${1:-$PGDATA/pg_wal}"
l=$2
shift 2
for f in ????????????????????????; do
  if [ -z "$l" ]; then
    [ ! -e "archive_status/$f.done" ] || continue
  elif [ ! -e "archive_status/$f.ready" ] || [ "$f" \> "$l" ]; then
    continue
  fi
  set -- "$@" "$f"
done
for f in *.history; do [ ! -f "$f" ] || set -- "$@" "$f"; done
if [ $# -eq 0 ]; then set -- -T /dev/null; fi
exec tar -c -f - "$@"
"""


def save_wal(
    context: EngineContext,
    captures: Captures,
    *,
    member: str,
    ordinal: int,
    pod: PodRef,
    directory: str,
    algorithm: Algorithm,
    last: str = "",
) -> str:
    """Save the unarchived WAL segments in `directory`, and return the id of the verified snapshot.

    `directory` is "" for the pod's own pg_wal. `last` is the last segment to save. If it is "", the segment
    that was being written is saved too, so the caller must have stopped the server.
    """

    def produce(sink: DumpSink) -> DumpProof:
        """Stream the WAL segments from the pod into `sink`, as one tar."""
        writer = SectionWriter(context, sink, algorithm)
        argv = ["env", "LC_ALL=C", "sh", "-c", TAR, "sh", directory, last]
        writer.stream("files", "wal", pod, argv, end_marker=END_MARKER)
        return DumpProof(member, "", writer.sections, {"member": member})

    return captures.save(ordinal, WAL_FILE, WAL_FORMAT, produce)
