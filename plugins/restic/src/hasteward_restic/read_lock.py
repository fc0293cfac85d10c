"""Hold a shared lock, which keeps prunes away while a snapshot is read or a backup is made.

Restic has no command that only locks. So this is a backup of a helper that writes nothing and always fails.
Restic starts the helper once it has its shared lock and has found the parent, which is the snapshot to hold.
The helper ends when our pipe closes, also if we are killed; restic then saves nothing and removes its lock.
"""

from __future__ import annotations

import os
import select
import threading
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import replace

from hasteward.domain.errors import HastewardError, RepositoryLocked
from hasteward.ports.repository import LockPurpose
from hasteward_restic.failures import Retries
from hasteward_restic.locks import retry_while_locked
from hasteward_restic.process import Launcher
from hasteward_restic.save import from_helper

#: a restic that needs longer is loading a large index, and has its lock already
_START_SECONDS = 10.0
#: Long enough for a small prune. A check changes nothing, and a host that died in a prune never unlocks.
_URGENT_SECONDS = 20.0
#: for how long restic keeps trying behind a reader that has gone on without the lock
_KEEP_TRYING = "--retry-lock=168h"
_POLL_MILLISECONDS = 100
_END_SECONDS = 5.0


class SharedLock:
    """A shared lock of the repository; see `hasteward.ports.repository.SharedRepository.lock`."""

    def __init__(self, launcher: Launcher, purpose: LockPurpose, snapshot_id: str) -> None:
        """Begin to take the lock in the background. The caller must call `release`."""
        self._launcher = launcher
        self._purpose = purpose
        self._flags = [f"--parent={snapshot_id}" if snapshot_id else "--force"]
        self._holder = _LockHolder(launcher, self._flags)
        self.is_held = False
        #: the error about the lock of another command, if that is still in the way
        self.obstacle: RepositoryLocked | None = None

    def take(self, *, may_wait: bool = True) -> None:
        """Wait for the lock, and set `is_held`. Only a writer gets RepositoryLocked if the wait runs out.

        A reader goes on without the lock, because a restore must not depend on another host.
        """
        if self._purpose is LockPurpose.WRITE:
            retry_while_locked(self._launcher, self._attempt, before_retry=self._restart)
            return
        seconds = self._launcher.lock_seconds if may_wait else 0
        if self._purpose is LockPurpose.URGENT_READ:
            seconds = min(seconds, _URGENT_SECONDS)
        # Restic would try for minutes to remove a stale lock from a read-only repository.
        impatient = replace(self._launcher, patience=min(self._launcher.patience, _START_SECONDS))
        try:
            retry_while_locked(impatient, self._attempt, seconds=seconds, before_retry=self._restart)
        except HastewardError:
            # A check is often followed by a prune, which the lock can still keep away.
            self._restart(_KEEP_TRYING)

    def _attempt(self) -> None:
        seconds = self._launcher.patience if self._purpose is LockPurpose.WRITE else _START_SECONDS
        try:
            self.is_held = self._holder.wait_for_lock(seconds)
        except RepositoryLocked as error:
            self.obstacle = error
            raise
        self.obstacle = None

    def _restart(self, *flags: str) -> None:
        self._holder.end()
        self._holder = _LockHolder(self._launcher, [*self._flags, *flags])

    def release(self) -> None:
        """Remove the lock. Can be repeated."""
        self.is_held = False
        self._holder.end()


class _LockHolder:
    """One restic that tries to take the lock, and keeps it until `end`."""

    def __init__(self, launcher: Launcher, flags: Sequence[str]) -> None:
        self._location = launcher.location
        # on a read-only mount, restic tries for minutes to store its lock; we stop waiting at its first retry
        self._retrying = threading.Event()
        if _KEEP_TRYING in flags:
            self._retrying.set()
        retries = Retries()
        retries.tell = lambda _reason: self._retrying.set()
        with ExitStack() as stack, ExitStack() as helper_ends:
            self._ready, ready_writer = os.pipe()
            stack.callback(os.close, self._ready)
            helper_ends.callback(os.close, ready_writer)
            alive_reader, alive_writer = os.pipe()
            release = stack.enter_context(ExitStack())
            release.callback(os.close, alive_writer)
            helper_ends.callback(os.close, alive_reader)
            helper = from_helper(f"echo >/dev/fd/{ready_writer}; read -r w </dev/fd/{alive_reader}; exit 1")
            self._process = replace(launcher, retries=retries).start(
                ["backup", "--json", "--quiet", *flags, *helper], descriptors=(ready_writer, alive_reader)
            )
            stack.callback(self._end_restic)
            # Closing this pipe ends the helper, so it is closed before we wait for restic.
            stack.callback(release.close)
            self._stack = stack.pop_all()

    def wait_for_lock(self, seconds: float) -> bool:
        """Return whether restic is known to have the lock. Raise RepositoryLocked if another has it."""
        deadline = time.monotonic() + seconds
        poller = select.poll()
        poller.register(self._ready, select.POLLIN)
        while not poller.poll(_POLL_MILLISECONDS):
            if self._retrying.is_set() or time.monotonic() > deadline:
                return False
        # restic starts the helper only once it has the lock
        if os.read(self._ready, 1):
            return True
        error = self._process.failure("locking the repository", self._location)
        if isinstance(error, RepositoryLocked):
            raise error
        return False

    def end(self) -> None:
        self._stack.close()

    def _end_restic(self) -> None:
        self._process.end(0 if self._retrying.is_set() else _END_SECONDS)
