"""Run restic commands that lock the repository, and wait for the locks of others.

If restic is killed, its lock stays until it is removed explicitly. Until then, the lock of a backup blocks
every prune, and the lock of a prune blocks every other command. We remove a lock only if its holder is known
to be dead, because a prune beside a backup deletes that backup's data.
"""

from __future__ import annotations

import contextlib
import os
import random
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from hasteward.adapters.location import restic_command
from hasteward.domain.errors import RepositoryLocked, RunFailed
from hasteward.domain.events import WAIT_REPEAT_SECONDS
from hasteward_restic.failures import Retries
from hasteward_restic.lock_holders import EXPIRY_SECONDS, Holder, claimed_holders
from hasteward_restic.process import Launcher, Query

#: A restic may have taken its lock this long after its record was last renewed.
_UNSEEN_SECONDS = 2.0
_REMOVED = re.compile(rb"removed (\d+) locks")
#: The pause between two attempts grows from the first to the second, because each attempt costs CPU time.
_FIRST_PAUSE_SECONDS = 1.0
_LONGEST_PAUSE_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class Lock:
    """A lock in the repository. `renewed` is in seconds since the epoch."""

    hostname: str
    pid: int
    renewed: float

    def has_expired(self, now: float) -> bool:
        """Return whether nobody has renewed the lock for restic's 30 minutes."""
        return now - self.renewed > EXPIRY_SECONDS

    def may_belong_to(self, holder: Holder) -> bool:
        """Return whether the lock names `holder`, and was written while `holder` was running."""
        if (self.hostname, self.pid) != (holder.hostname, holder.pid):
            return False
        if self.renewed < holder.started:
            return False
        return holder.is_running or self.renewed <= holder.last_seen + _UNSEEN_SECONDS


class LockReader:
    """Reads the locks of a repository. Each is read once, because a renewed lock has a new name."""

    def __init__(self, launcher: Launcher) -> None:
        # A lock may be released while it is read, which is not worth a warning.
        self._launcher = replace(launcher, retries=Retries())
        self._known: dict[str, Lock] = {}
        #: when each name was first listed
        self._appeared: dict[str, float] = {}
        self._listed: list[str] = []

    @property
    def last_read(self) -> list[Lock]:
        """The locks of the last listing, as far as they were read."""
        return [self._known[name] for name in self._listed if name in self._known]

    def start_listing(self) -> Query:
        """Begin to list the locks in the background, for `names`."""
        return Query(self._launcher, ["list", "locks", "--no-lock"], doing="listing the locks")

    def names(self, started: Query | None = None) -> list[str]:
        """Return the names of the lock files: first those that have been read, then the newest.

        Reading a lock costs a start of restic. In this order, a search for a lock that was taken since the
        last listing ends before it comes to the older locks of other machines.
        """
        with contextlib.closing(started or self.start_listing()) as query:
            names = query.answer().decode().split()
        self._listed = names
        now = time.monotonic()
        for name in names:
            self._appeared.setdefault(name, now)
        return sorted(names, key=lambda name: (name not in self._known, -self._appeared[name]))

    def read(self, name: str) -> Lock | None:
        """Return a lock, or None if its file is gone, empty or damaged."""
        self.load([name])
        return self._known.get(name)

    def load(self, names: Sequence[str]) -> None:
        """Read these locks at the same time, so that `read` need not wait for each."""
        from hasteward_restic.messages import LockDocument

        with contextlib.ExitStack() as stack:
            queries = {}
            for name in set(names) - set(self._known):
                query = Query(self._launcher, ["cat", "lock", name, "--no-lock"], doing="reading a lock")
                queries[name] = stack.enter_context(contextlib.closing(query))
            for name, query in queries.items():
                with contextlib.suppress(RunFailed, ValueError):
                    document = LockDocument.model_validate_json(query.answer())
                    self._known[name] = Lock(document.hostname, document.pid, document.time.timestamp())


def are_dead(locks: Sequence[Lock], holders: Sequence[Holder], now: float) -> bool:
    """Return whether every lock has expired, or belongs to a restic of ours that has ended.

    A holder accounts for one lock. A second lock with its host name and process id is another container's.
    """
    unused_holders = list(holders)
    for lock in locks:
        if lock.has_expired(now):
            continue
        candidates = [holder for holder in unused_holders if lock.may_belong_to(holder)]
        if not candidates or any(holder.is_running for holder in candidates):
            return False
        unused_holders = [holder for holder in unused_holders if holder not in candidates]
    return True


def _for_locks(launcher: Launcher) -> Launcher:
    """Return the launcher without the options that are meant for another command."""
    return replace(launcher, passwords={}, listen=None, on_start=None)


def remove_stale(launcher: Launcher, reader: LockReader | None = None) -> bool:
    """Remove the repository's locks if all of their holders are known to be dead. Return whether it did.

    Restic cannot remove a single lock. Nor would that help, since a prune waits for the live locks anyway.
    A `reader` from an earlier call need not read the same locks again.
    """
    launcher = _for_locks(launcher)
    reader = reader or LockReader(launcher)
    with claimed_holders(launcher.environment) as holders:
        names = reader.names()
        locks = []
        for name in names:
            if lock := reader.read(name):
                locks.append(lock)
            if not are_dead(locks, holders, time.time()):
                return False
        # Reading takes time, in which a lock may have been taken or renewed.
        if not locks or set(reader.names()) != set(names):
            return False
        if all(map(_is_stale_for_restic, locks)):
            _unlock(launcher, expected=len(locks))
        elif len(locks) == len(names):
            # A new container has another host name, or has given the process id to something else.
            _unlock(launcher, "--remove-all", expected=len(locks))
        else:
            return False
        _remove_records(holders, locks)
    return True


def _is_stale_for_restic(lock: Lock) -> bool:
    """Return whether a plain ``restic unlock`` removes the lock.

    If the lock's process id is in use here, restic instead sends SIGHUP to that process.
    """
    if lock.has_expired(time.time()):
        return True
    if lock.hostname != os.uname().nodename:
        return False
    try:
        os.kill(lock.pid, 0)
    except OSError:
        return True
    return False


def _unlock(launcher: Launcher, *flags: str, expected: int) -> None:
    """Run ``restic unlock``. Raise if it has removed more locks than the `expected` dead ones."""
    output = launcher.run(["unlock", *flags], doing="removing stale locks")
    removed = _REMOVED.search(output)
    if removed and int(removed[1]) > expected:
        raise RepositoryLocked(
            "another command locked the repository just as its stale locks were removed, and lost its lock",
            hint="run this again when that command has ended",
        )


def _remove_records(holders: Sequence[Holder], removed_locks: Sequence[Lock]) -> None:
    for holder in holders:
        if any(lock.may_belong_to(holder) for lock in removed_locks):
            with contextlib.suppress(OSError):
                holder.record.unlink()


def retry_while_locked[T](
    launcher: Launcher,
    attempt: Callable[[], T],
    *,
    seconds: float | None = None,
    before_retry: Callable[[], None] | None = None,
) -> T:
    """Call `attempt` until it no longer raises RepositoryLocked, and return its result.

    Every wait for a lock is made here. It is reported, and lasts for `seconds`; by default for the
    launcher's `lock_seconds`. No restic runs during a pause, so a wait cannot look like a stall. Even without
    any time to wait, stale locks are removed and a second attempt is made.
    """
    deadline = time.monotonic() + (launcher.lock_seconds if seconds is None else seconds)
    pause = _FIRST_PAUSE_SECONDS
    announcement = ""
    next_report = 0.0
    is_last_attempt = False
    reader = LockReader(_for_locks(launcher))
    while True:
        try:
            return attempt()
        except RepositoryLocked as error:
            if is_last_attempt:
                raise
            obstacle = error.message
        seconds_left = deadline - time.monotonic()
        # each time, because a dead lock stays for as long as there is a live one
        if not remove_stale(launcher, reader) and seconds_left > 0:
            obstacle += _about_ended(launcher, reader)
            announcement = announcement or f"waiting for up to {seconds_left:.0f} s: {obstacle}"
            if time.monotonic() >= next_report:
                launcher.retries.on_lock_wait(announcement)
                next_report = time.monotonic() + WAIT_REPEAT_SECONDS
            # A random delay keeps two runs that have blocked each other from colliding again.
            delay = pause * random.uniform(0.5, 1.5)  # noqa: S311 (no secret)
            time.sleep(max(0, min(delay, deadline - time.monotonic())))
            pause = min(1.5 * pause, _LONGEST_PAUSE_SECONDS)
        is_last_attempt = time.monotonic() >= deadline
        if before_retry:
            before_retry()


def _about_ended(launcher: Launcher, reader: LockReader) -> str:
    """Return the end of a message about locks, if one names this host and a process that does not run here.

    That proves nothing, because containers and cloned hosts share host names. So a person decides.
    """
    for lock in reader.last_read:
        if lock.hostname == os.uname().nodename and _has_ended(lock.pid):
            expiry = time.strftime("%H:%M UTC", time.gmtime(lock.renewed + EXPIRY_SECONDS))
            unlock = restic_command(launcher.location, launcher.named, "unlock")
            return (
                f"; no process {lock.pid} runs here, and its lock expires at {expiry}; if no other host or"
                f" container named {lock.hostname} uses the repository, `{unlock}` removes it now"
            )
    return ""


def _has_ended(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except OSError as error:
        return isinstance(error, ProcessLookupError)  # not the process of another user
    return False


def run_locking(
    launcher: Launcher, arguments: Sequence[str], *, doing: str, recheck: Callable[[], None] | None = None
) -> bytes:
    """Run a restic command that locks the repository, waiting for other locks, and return its output.

    The other lock's holder may change the repository meanwhile, so `recheck` is called before each retry, and
    raises if the command should no longer run.
    """
    return retry_while_locked(launcher, lambda: launcher.run(arguments, doing=doing), before_retry=recheck)
