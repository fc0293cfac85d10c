"""When a chain of logs gets a new base backup, which shortens its replay."""

from __future__ import annotations

from datetime import datetime, timedelta

from hasteward.domain.snapshots.log_chains import LogChain
from hasteward.domain.snapshots.log_pieces import LogPiece

_LONGEST = timedelta(days=7)
#: A busy server would otherwise be copied all day.
_SHORTEST = timedelta(hours=6)
#: so many bytes of logs are replayed in seconds
_FEW_BYTES = 1024**3


def why_base_is_due(chain: LogChain, last: LogPiece, now: datetime) -> str:
    """Return why the chain, which now ends with the piece `last`, needs a new base backup, or ""."""
    usable = chain.bases(())
    if not usable or usable[0][0] != last.base:
        return "the last one is lost or damaged"
    base, entry = usable[0]
    age = abs(now - base.time)
    if age >= _LONGEST:
        return "the last one is a week old"
    since_base = last.end_offset - (chain.offset_of(base.position) or 0)
    if age >= _SHORTEST and since_base > max(entry.snapshot.size or 0, _FEW_BYTES):
        return "the logs have outgrown the last one"
    return ""
