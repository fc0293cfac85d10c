"""``hasteward get locks``."""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import ClassVar

import hasteward as hw

#: restic renews a lock every five minutes, and calls it stale after thirty
_STALE_AFTER = timedelta(minutes=30)
#: reading a lock takes a restic process
_MAX_LOCKS_READ = 10


@dataclass(frozen=True, slots=True)
class LockData(hw.Result):
    """A lock, and when it was last renewed. An `exclusive` one blocks backups, any other blocks `prune`.
    A `stale` one is removed by the next command that it blocks.
    """

    time: datetime
    exclusive: bool
    stale: bool
    host: str
    pid: int


@dataclass(frozen=True, slots=True)
class LocksData(hw.Result):
    """The number of locks, and up to ten of them."""

    count: int
    locks: tuple[LockData, ...]


@dataclass(frozen=True, slots=True)
class ListLocks:
    """List the locks of a repository."""

    repository: hw.RepositoryRequest
    command: ClassVar[str] = "get locks"

    def perform(self, run: hw.Execution) -> LocksData:
        """Count the repository's locks and read the first ten, without taking a lock."""
        restic = run.launcher(self.repository)

        def listed() -> list[str]:
            return restic.run(["list", "locks", "--no-lock"], doing="listing locks").decode().split()

        names = listed()
        locks = []
        for name in names[:_MAX_LOCKS_READ]:
            try:
                lock = json.loads(restic.run(["cat", "lock", name, "--no-lock"], doing="reading a lock"))
            except hw.HastewardError:
                if name in listed():
                    raise
                names.remove(name)  # released meanwhile
                continue
            time = datetime.fromisoformat(lock["time"])
            stale = run.clock.now() - time > _STALE_AFTER
            locks.append(LockData(time, lock["exclusive"], stale, lock["hostname"], lock["pid"]))
        return LocksData(len(names), tuple(locks))


def _text(data: LocksData, _paint: hw.Paint) -> Iterable[str]:
    for lock in data.locks:
        kind = "exclusive" if lock.exclusive else "shared"
        if lock.stale:
            kind = f"stale, {kind}"
        yield f"{kind}: process {lock.pid} on {lock.host}, renewed {lock.time.isoformat(timespec='seconds')}"
    if data.count > len(data.locks):
        yield f"and {data.count - len(data.locks)} more"
    if not data.count:
        yield "no locks"


COMMAND = hw.Command(
    lambda inputs: hw.Work(ListLocks(inputs.repository()), _text),
    "An exclusive lock blocks backups, and any lock blocks prune. A lock that was not renewed for 30 minutes"
    " is stale; the next command that it blocks removes it.",
    settings=hw.REPOSITORY,
    data=LocksData,
    examples=("hasteward get locks --backups-path /backups",),
)
