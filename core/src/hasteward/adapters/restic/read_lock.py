"""Keep prunes away while a snapshot is read.

Restic has no command that only locks. So this is a backup of a helper that writes nothing and always fails.
Restic starts the helper once it has its shared lock and has found the parent, which is the snapshot to hold.
The helper ends when our pipe closes, also if we are killed; restic then saves nothing and removes its lock.
"""

from __future__ import annotations

import os
import select
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace

from hasteward.adapters.restic.failures import Retries
from hasteward.adapters.restic.process import Launcher
from hasteward.adapters.restic.save import from_helper

#: a restic that needs longer is loading a large index, and has its lock already
_WAIT_SECONDS = 10.0
_POLL_MILLISECONDS = 100
_END_SECONDS = 5.0


@contextmanager
def holding(launcher: Launcher, snapshot_id: str) -> Iterator[Callable[[], bool]]:
    """Hold a shared restic lock during the block, so that no prune removes the snapshot while it is read.

    Restic has no command that only locks. So this starts a backup of a helper script that reports its start,
    waits until we close its pipe, and then fails, so that nothing is saved.

    Yields a function that waits briefly for the lock and returns whether it is known to be held. See
    `hasteward.ports.repository.HoldingRepository.hold`.
    """
    # on a read-only mount, restic tries for minutes to store its lock; we stop waiting at its first retry
    retrying = threading.Event()
    retries = Retries()
    retries.tell = lambda _reason: retrying.set()
    started = False
    with ExitStack() as stack, ExitStack() as release:
        with ExitStack() as helper_ends:
            ready_reader, ready_writer = os.pipe()
            alive_reader, alive_writer = os.pipe()
            stack.callback(os.close, ready_reader)
            # Closing this pipe ends the helper, so it is closed before we wait for restic.
            release.callback(os.close, alive_writer)
            helper_ends.callback(os.close, ready_writer)
            helper_ends.callback(os.close, alive_reader)
            helper = from_helper(f"echo >/dev/fd/{ready_writer}; read -r w </dev/fd/{alive_reader}; exit 1")
            process = replace(launcher, retries=retries).start(
                ["backup", "--json", "--quiet", f"--parent={snapshot_id}", *helper],
                descriptors=(ready_writer, alive_reader),
            )
        stack.callback(lambda: process.end(0 if retrying.is_set() else _END_SECONDS))

        def is_held() -> bool:
            # restic starts the helper only once it has the lock
            nonlocal started
            deadline = time.monotonic() + _WAIT_SECONDS
            poller = select.poll()
            poller.register(ready_reader, select.POLLIN)
            while not (started or retrying.is_set()) and time.monotonic() < deadline:
                if poller.poll(_POLL_MILLISECONDS):
                    started = bool(os.read(ready_reader, 1))
                    break
            return started

        yield is_held
