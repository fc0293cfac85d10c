"""Reads the restores that messages and hints suggest."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from datetime import UTC, datetime

from .sites import Offer, Restore

_COMMAND = re.compile(r"hasteward restore\b[^;\n`]*")
_TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d")

#: returns the number of the backup with this short id
BackupNumber = Callable[[str], int]


def restore_of(command: str, number_of: BackupNumber) -> Restore:
    snapshot = re.search(r"--snapshot ([\da-f]{8})", command)
    return Restore(
        at_latest="--at latest" in command,
        snapshot=number_of(snapshot[1]) if snapshot else None,
        databases=tuple(re.findall(r"--database (\w+)", command)),
        table="".join(re.findall(r"--table (\w+)", command)),
        force="--force" in command,
    )


def offers_in(texts: Iterable[str], number_of: BackupNumber) -> tuple[Offer, ...]:
    """Return each restore once, with the first time and the other words of its line."""
    offers: list[Offer] = []
    for line in "\n".join(texts).splitlines():
        stamp = _TIME.search(line)
        time = datetime.fromisoformat(stamp[0]).replace(tzinfo=UTC) if stamp else None
        for command in _COMMAND.findall(line):
            offer = Offer(restore_of(command, number_of), time=time, reason=line.replace(command, "").strip())
            if offer not in offers:
                offers.append(offer)
    return tuple(offers)
