"""Reads the status of any number of named files, with one stat for as many as fit into its arguments."""

from __future__ import annotations

import re
from collections.abc import Collection
from decimal import Decimal
from typing import NamedTuple

from hasteward import EngineContext, Place, RunFailed, located
from hasteward_standalone.files.collect.shell import QUEUE, feed_paths

#: No path has two slashes in a row, so they end a record.
_STATUSES = f"""{QUEUE}look() {{ stat -c '%f %u %g %s %d:%i %Y %y|%n//' -- "$@" 2>/dev/null || :; }}
while next_path; do
  [ ! -e "$p" ] && [ ! -L "$p" ] || queue "$p"
  ! full || dequeue look
done
dequeue look"""
#: Matches ``81a4 0 0 4096 64:131 1767225600 2026-01-01 00:00:00.250000000 +0000|/srv/app.db//``.
_RECORD = re.compile(r"(\w+) (\d+) (\d+) (\d+) (\S+) (-?\d+) [^.|]*(\.\d+)?[^|]*\|(.*?)//\n", re.DOTALL)


class Status(NamedTuple):
    """What stat says of a file, or of a link itself. `identity` is ``DEVICE:INODE``."""

    mode: int
    uid: int
    gid: int
    size: int
    identity: str
    mtime: Decimal


def read_statuses(context: EngineContext, where: Place, paths: Collection[str]) -> dict[str, Status]:
    """Return the status of each of the absolute `paths`, except those that are missing or out of reach."""
    if not paths:
        return {}
    answer = feed_paths(context, where, _STATUSES, paths)
    if answer.exit_status != 0:
        raise RunFailed(
            f"{min(paths)} {located(where)} cannot be read: {answer.stderr.strip()}", code="files.unread"
        )
    statuses = {}
    for record in _RECORD.findall(answer.stdout.decode("utf-8", "surrogateescape")):
        mode, uid, gid, size, identity, seconds, fraction, path = record
        mtime = Decimal(seconds) + Decimal(fraction or 0)
        statuses[path] = Status(int(mode, 16), int(uid), int(gid), int(size), identity, mtime)
    return statuses
