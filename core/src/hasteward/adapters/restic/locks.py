"""Run restic commands that lock the repository.

If restic is killed, its lock stays until it is removed explicitly. Until then, the lock of a backup blocks
every prune, and the lock of a prune blocks every other command.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Sequence
from dataclasses import replace

from hasteward.adapters.restic.process import Launcher
from hasteward.domain.errors import RepositoryLocked


def remove_stale(launcher: Launcher) -> None:
    """Remove the locks whose process is gone, or has not renewed them for 30 minutes."""
    # without the options that are meant for another command
    plain = replace(launcher, passwords={}, listen=None)
    plain.run(["unlock", "--json"], doing="removing stale locks")


def run_locking(
    launcher: Launcher, arguments: Sequence[str], *, doing: str, recheck: Callable[[], None] | None = None
) -> bytes:
    """Run a restic command that locks the repository, and return its output.

    If it is already locked, remove stale locks and retry for half the stall timeout. The other lock's holder
    may change the repository meanwhile, so `recheck` is called before each retry, and raises if the command
    should no longer run. Without `recheck`, restic itself may wait for the lock.
    """
    deadline = time.monotonic() + launcher.patience / 2
    retry_flags: list[str] = []
    is_waiting = False
    while True:
        try:
            return launcher.run([*arguments, *retry_flags], doing=doing)
        except RepositoryLocked as error:
            seconds_left = deadline - time.monotonic()
            if seconds_left <= 0:
                raise
            if not is_waiting:
                launcher.retries.on_lock_wait(f"waiting for up to {seconds_left:.0f} s: {error.message}")
                is_waiting = True
        # each time, because the lock of a killed process only becomes stale once its parent has reaped it
        remove_stale(launcher)
        if recheck is None:
            retry_flags = ["--retry-lock", "5s"]
        else:
            # A random delay keeps two runs that have blocked each other from colliding again.
            time.sleep(random.uniform(0.5, 2))  # noqa: S311 (no secret)
            recheck()
