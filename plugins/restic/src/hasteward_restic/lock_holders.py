"""Record the restic processes that we start, as the proof that the holder of a lock has died.

A lock names only a host and a process id, which containers and cloned hosts share. A record adds when the
process was running. Restic inherits a file lock on its record, which the kernel releases when restic ends.
Every container with the same state folder can see that.

A record is an empty file, so that it fits on a full disk. Without a record, a lock has to expire.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from hasteward.adapters.files import try_lock
from hasteward.adapters.folders import lock_folder
from hasteward.domain.errors import DependencyError

#: Restic renews its lock every five minutes, and gives up before the lock is this old.
EXPIRY_SECONDS = 30 * 60
#: A run that was suspended during its claim must not hold up the others for ever.
_CLAIM_SECONDS = 30.0


@dataclass(frozen=True, slots=True)
class Holder:
    """A restic that is running, or that may have left its lock behind. Times are seconds since the epoch."""

    record: Path
    hostname: str
    pid: int
    started: float
    last_seen: float
    is_running: bool


class HolderRecord:
    """The record of one restic, which must inherit `descriptor`. The caller closes its own copy."""

    def __init__(self, folder: Path) -> None:
        self._path = folder / f"{secrets.token_hex(4)},{time.time()}"
        self.descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            try_lock(self.descriptor)
        except OSError:
            os.close(self.descriptor)
            self.remove()
            raise

    def identify(self, pid: int) -> None:
        """Add the process id and the host name, which restic writes into its lock."""
        name = f"{self._path.name},{pid},{os.uname().nodename}"
        with contextlib.suppress(OSError, ValueError):  # a host name may be no valid file name
            self._path = self._path.rename(self._path.with_name(name))

    def renew(self) -> None:
        """Note that restic was running until now."""
        now = time.time()
        with contextlib.suppress(OSError):
            os.utime(self._path, (now, now))

    def remove(self) -> None:
        """Delete the record, once restic is known to have left no lock."""
        with contextlib.suppress(OSError):
            self._path.unlink()


def new_record(environment: Mapping[str, str]) -> HolderRecord | None:
    """Return a record for a restic that is about to start, or None if none can be written."""
    try:
        folder = _folder(environment)
        _remove_expired(folder)
        return HolderRecord(folder)
    except OSError, DependencyError:
        return None


@contextlib.contextmanager
def claimed_holders(environment: Mapping[str, str]) -> Iterator[list[Holder]]:
    """Yield the recorded holders, and make other runs wait until the block has ended.

    If two runs removed the same dead lock, the slower one could remove the new lock of the faster one.
    """
    holders = []
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError, DependencyError):
            folder = _folder(environment)
            claim = stack.enter_context(folder.with_suffix(".claim").open("ab"))
            _wait_for_lock(claim.fileno())
            for record in folder.iterdir():
                # a restic may be starting or ending right now
                with contextlib.suppress(FileNotFoundError, ValueError):
                    holders.append(_read(record))
        yield holders


def _wait_for_lock(descriptor: int) -> None:
    deadline = time.monotonic() + _CLAIM_SECONDS
    while not try_lock(descriptor):
        if time.monotonic() > deadline:
            raise TimeoutError
        time.sleep(0.05)


def _folder(environment: Mapping[str, str]) -> Path:
    """Create the folder of the records, and return it. Raise OSError if it belongs to another user."""
    locks = lock_folder(environment)
    folder = locks / "restic"
    for level in (locks.parent, locks, folder):
        level.mkdir(mode=0o700, parents=True, exist_ok=True)
    if folder.stat().st_uid != os.geteuid():
        # It may be in /tmp, where anybody could plant a record.
        raise PermissionError(folder)
    return folder


def _read(record: Path) -> Holder:
    _, started, pid, hostname = record.name.split(",", 3)
    with record.open("rb") as file:
        is_running = not try_lock(file, shared=True)
        last_seen = os.fstat(file.fileno()).st_mtime
    return Holder(record, hostname, int(pid), float(started), last_seen, is_running)


def _remove_expired(folder: Path) -> None:
    for record in folder.iterdir():
        with contextlib.suppress(OSError):
            if time.time() - record.stat().st_mtime > EXPIRY_SECONDS:
                record.unlink()
