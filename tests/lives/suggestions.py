"""Reads the restores that messages and hints suggest."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime

from .sites import Offer, Restore

_COMMAND = re.compile(r"hasteward restore\b[^;\n`]*")
_TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d")
_MOMENT = re.compile(r"--at '(\d[^']*)'")


@dataclass(frozen=True)
class Numbers:
    """`of_backup` returns the number of the backup with a short id. `moments` are the printed ones."""

    of_backup: Callable[[str], int]
    moments: list[str]

    def of_moment(self, moment: str) -> int:
        if moment not in self.moments:
            self.moments.append(moment)
        return self.moments.index(moment) + 1


def restore_of(command: str, numbers: Numbers) -> Restore:
    """``--keep-server`` is left out: the restore shows the data that the kept server would have."""
    moment = _MOMENT.search(command)
    snapshot = re.search(r"--snapshot ([\da-f]{8})", command)
    return Restore(
        at_latest="--at latest" in command,
        moment=numbers.of_moment(moment[1]) if moment else None,
        snapshot=numbers.of_backup(snapshot[1]) if snapshot else None,
        databases=tuple(re.findall(r"--database (\w+)", command)),
        table="".join(re.findall(r"--table (\w+)", command)),
        force="--force" in command,
    )


def offers_in(texts: Iterable[str], numbers: Numbers) -> tuple[Offer, ...]:
    """Return each restore once, with the first time and the other words of its line."""
    offers: list[Offer] = []
    for line in "\n".join(texts).splitlines():
        stamp = _TIME.search(line)
        time = datetime.fromisoformat(stamp[0]).replace(tzinfo=UTC) if stamp else None
        for command in _COMMAND.findall(line):
            offer = Offer(restore_of(command, numbers), time=time, reason=line.replace(command, "").strip())
            if offer not in offers:
                offers.append(offer)
    return tuple(offers)
