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
_LOOK_MILLISECONDS = 100
_END_SECONDS = 5.0


@contextmanager
def holding(launcher: Launcher, snapshot_id: str) -> Iterator[Callable[[], bool]]:
    """See `hasteward.ports.repository.HoldingRepository.hold`."""
    # on a read-only mount, restic tries for minutes to store its lock
    retrying, retries = threading.Event(), Retries()
    retries.tell = lambda _reason: retrying.set()
    started = False
    with ExitStack() as stack, ExitStack() as ours:
        with ExitStack() as theirs:
            (ready, ready_in), (alive_out, alive) = os.pipe(), os.pipe()
            for owner, descriptor in ((stack, ready), (ours, alive), (theirs, ready_in), (theirs, alive_out)):
                owner.callback(os.close, descriptor)
            helper = from_helper(f"echo >/dev/fd/{ready_in}; read -r w </dev/fd/{alive_out}; exit 1")
            process = replace(launcher, retries=retries).start(
                ["backup", "--json", "--quiet", f"--parent={snapshot_id}", *helper],
                descriptors=(ready_in, alive_out),
            )
        stack.callback(lambda: process.end(0 if retrying.is_set() else _END_SECONDS))

        def is_held() -> bool:
            nonlocal started
            poller, end = select.poll(), time.monotonic() + _WAIT_SECONDS
            poller.register(ready, select.POLLIN)
            while not (started or retrying.is_set()) and time.monotonic() < end:
                if poller.poll(_LOOK_MILLISECONDS):
                    started = bool(os.read(ready, 1))
                    break
            return started

        yield is_held
