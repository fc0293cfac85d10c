"""Keep what restic has written without its lock from counting as a backup.

If somebody removes the lock of a running backup, a prune can delete the data that was uploaded so far. Restic
still succeeds, and lists the deleted data in the index, so that later backups rely on it too.

In a directory, restic reports the loss when it renews or removes its lock. A server may not tell it, because
deleting a missing file is no error in S3. There we look for the lock ourselves.
"""

from __future__ import annotations

import contextlib
import os
import re
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from hasteward.adapters.location import backend_of
from hasteward.domain.errors import HastewardError
from hasteward_restic.lock_loss import clean_up, loss_error, require_sound_index
from hasteward_restic.locks import LockReader
from hasteward_restic.process import Launcher, Query, ResticProcess

#: Each look costs a start of restic. This divides the five minutes after which restic renews its lock, and
#: thereby hides a loss, so that one look comes just before each renewal.
_LOOK_SECONDS = 20.0
_LEAD_SECONDS = 3.0
#: between the moment at which restic removes its own lock, and its exit
_EXIT_SECONDS = 2.0
#: what ``copy`` prints only once it has its lock
_COPYING = re.compile(r"^snapshot [0-9a-f]+ of ", re.MULTILINE)
#: how ``backup --json`` and ``copy`` name a new snapshot
_SAVED_SNAPSHOT = re.compile(r'(?:"snapshot_id":"|^snapshot (?=\w+ saved))([0-9a-f]+)', re.MULTILINE)


class LockGuard:
    """Watches the locks of the restic processes that write snapshots to one repository."""

    def __init__(self, launcher: Launcher, make_way: Callable[[], None] = lambda: None) -> None:
        """`make_way` releases the run's other locks, for which a clean-up would wait in vain."""
        self.make_way = make_way
        self._launcher = launcher
        self._is_remote = bool(backend_of(launcher.location))
        self._locks = LockReader(launcher)
        self._hostname = os.uname().nodename
        self._processes: list[ResticProcess] = []
        #: the processes that are known to have taken their lock
        self._holders: set[ResticProcess] = set()
        self._open_blocks = 0
        #: the listing that `prepare` has started, in a list from which any thread can take it
        self._early_listing: list[Query] = []
        self._has_looked = False

    def prepare(self) -> None:
        """Begin to list the locks that a server has before ours, so that a look need not read those.

        Nothing waits for this listing. If it comes too late or fails, a look only takes longer.
        """
        if self._is_remote and not (self._has_looked or self._early_listing):
            self._early_listing.append(self._locks.start_listing())

    def close(self) -> None:
        """End a listing that no look has used."""
        with contextlib.suppress(IndexError):
            self._early_listing.pop().close()

    @contextlib.contextmanager
    def writing(self, launcher: Launcher, *, is_backup: bool = True) -> Iterator[Launcher]:
        """Yield `launcher` with its processes watched. Call `require_locks` before trusting their results.

        After a loss, the outermost of these blocks cleans up, because that needs the repository to itself.
        If that fails, the next block of a backup tries again before anything is saved.
        """
        if is_backup and not self._open_blocks:
            require_sound_index(self._launcher)
            self.prepare()
        self._open_blocks += 1
        try:
            yield replace(launcher, on_start=self._watch)
        except HastewardError as error:
            if self._open_blocks == 1 and self._without_lock():
                output = "\n".join(process.output_without_lock for process in self._without_lock())
                self.make_way()
                raise clean_up(self._launcher, _SAVED_SNAPSHOT.findall(output)) from error
            raise
        finally:
            self._open_blocks -= 1
            if not self._open_blocks:
                self._processes.clear()
                self._holders.clear()
                self.close()

    def note_locked(self, process: ResticProcess) -> None:
        """Note that `process` has taken its lock, so that a missing lock is a lost one from now on."""
        self._holders.add(process)

    def look_for_locks(self) -> None:
        """Find out now whether the running processes still have their locks on a server."""
        if self._is_remote:
            self._look(self._processes)

    def require_locks(self) -> None:
        """Raise Unproven if a process is known to have lost its lock."""
        if self._without_lock():
            raise loss_error()

    def _without_lock(self) -> list[ResticProcess]:
        return [process for process in self._processes if process.has_lost_lock]

    def _watch(self, process: ResticProcess) -> None:
        self._processes.append(process)
        if self._is_remote:
            threading.Thread(target=self._look_until_exit, args=(process,), daemon=True).start()

    def _look_until_exit(self, process: ResticProcess) -> None:
        origin = time.monotonic() - _LEAD_SECONDS
        while not process.wait_gone(_LOOK_SECONDS - (time.monotonic() - origin) % _LOOK_SECONDS):
            # If the server is away, the watched restic reports that itself.
            with contextlib.suppress(HastewardError, OSError):
                if _COPYING.search(process.stdout_end()):
                    self.note_locked(process)
                self._look([process])

    def _look(self, processes: Sequence[ResticProcess]) -> None:
        """Stop each of `processes` that has had a lock, and now runs without one."""
        expected = self._holders.intersection(processes)
        missing = self._not_listed(processes) & expected
        if missing:
            # A listing can miss a lock that is being renewed.
            missing = self._not_listed(list(missing))
        for process in missing:
            if not process.wait_gone(_EXIT_SECONDS):
                process.stop_without_lock()

    def _note_earlier_locks(self) -> None:
        """Give the reader the listing from `prepare`, if that has ended by now."""
        self._has_looked = True
        with contextlib.suppress(IndexError, HastewardError):
            listing = self._early_listing.pop()
            with contextlib.closing(listing):
                if listing.has_ended:
                    self._locks.names(listing)

    def _not_listed(self, processes: Sequence[ResticProcess]) -> set[ResticProcess]:
        """Return the running ones of `processes` for which the repository has no lock."""
        wanted = {process.pid: process for process in processes if not process.gone}
        self._note_earlier_locks()
        names = self._locks.names()
        self._locks.load(names[: len(wanted)])  # usually these are all the locks
        for name in names:
            if not wanted:
                break
            lock = self._locks.read(name)
            if lock is None or lock.hostname not in {self._hostname, os.uname().nodename}:
                continue
            # by process group, because the program may be a script that starts restic
            with contextlib.suppress(ProcessLookupError):
                if process := wanted.pop(os.getpgid(lock.pid), None):
                    self.note_locked(process)
        return set(wanted.values())
