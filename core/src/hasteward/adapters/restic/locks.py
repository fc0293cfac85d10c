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
    """Run a command that takes a lock. Remove stale locks, and wait some time for others to be released.

    Their holders may change the repository, so `recheck` is called before each new try, and may raise.
    """
    deadline = time.monotonic() + launcher.patience / 2
    retry_flags: list[str] = []
    while True:
        try:
            return launcher.run([*arguments, *retry_flags], doing=doing)
        except RepositoryLocked:
            if time.monotonic() >= deadline:
                raise
        remove_stale(launcher)
        # a lock may become stale later: a killed process exists until its parent has reaped it
        if recheck is None:
            retry_flags = ["--retry-lock", "5s"]
        else:
            # A random delay keeps two runs that have blocked each other from colliding again.
            time.sleep(random.uniform(0.5, 2))  # noqa: S311 (no secret)
            recheck()
