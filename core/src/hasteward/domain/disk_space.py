"""Notice that a scratch server is about to fill its disk, which others may share.

No estimate can prevent that: a logged statement of a hundred bytes may write gigabytes. The watch runs beside
the server, so it also works while hasteward waits for an answer, or has lost its connection.
"""

from __future__ import annotations

from hasteward.domain.errors import Untried

#: Defines two functions. ``measure FOLDER`` reads the free space, and its first call sets the reserve: a
#: fifth of the free bytes and inodes, but at most 1 GiB and 100,000 inodes. ``await_shortage FOLDER`` returns
#: 0 once less than that is free, and 1 if the folder or the calling script is gone.
SPACE_FUNCTIONS = """
measure() {
  free=$(exec stat -f -c '%a*%S %d' "$1") || return
  bytes=$((${free% *})) inodes=${free#* }
  # without a limit on inodes, some file systems report a number that a shell cannot hold
  case $inodes in ????????????*|*[!0-9]*) inodes=999999999999 ;; esac
  : "${min_bytes:=$((bytes < 5 << 30 ? bytes / 5 : 1 << 30))}"
  : "${min_inodes:=$((inodes < 500000 ? inodes / 5 : 100000))}"
} 2>/dev/null
await_shortage() {
  while kill -0 $$ 2>/dev/null && measure "$1"; do
    [ $((bytes < min_bytes || inodes < min_inodes)) = 0 ] || return 0
    if [ $((bytes / 6 < min_bytes || inodes / 6 < min_inodes)) = 0 ]; then sleep 1; else sleep 0.1; fi
  done
  return 1
}
"""


def shortage_error(place: str, hint: str) -> Untried:
    """Return the error for a scratch server in `place` that was stopped. It says nothing about the backup."""
    return Untried(f"the work in {place} was stopped before it filled the disk", hint=hint)
