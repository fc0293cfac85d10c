"""The operator process: the reconcile loop and the health monitor, which a test can stop together."""

from __future__ import annotations

import asyncio
import traceback
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import JOBS, PODS, SECRETS, STATEFUL_SETS
from hasteward_lab.mariadb.kinds import MARIADBS
from hasteward_lab.mariadb.operator.declared import Declared
from hasteward_lab.mariadb.operator.monitor import Monitor
from hasteward_lab.waking import woken

if TYPE_CHECKING:
    from hasteward_lab.api.store import Event
    from hasteward_lab.mariadb.operator.desk import Desk
    from hasteward_lab.mariadb.operator.reconcile import Pass

_WATCHED = (MARIADBS, STATEFUL_SETS, PODS, JOBS, SECRETS)
_MIN_WAIT = 0.2
_DEBOUNCE = 0.05
_RESYNC = 10.0


class Loop:
    """Runs the reconcile loop and the monitor; stopping it cancels them wherever they are."""

    def __init__(self, desk: Desk, reconcile_pass: Pass) -> None:
        self._desk = desk
        self._pass = reconcile_pass
        self._declared = Declared(desk)
        self._wake = asyncio.Event()
        self._tasks: list[asyncio.Task[None]] = []
        desk.store.on_change(self._on_change)

    @property
    def is_up(self) -> bool:
        """Whether the operator is running."""
        return bool(self._tasks)

    def up(self) -> None:
        """Start the operator; it reconciles everything afresh."""
        if not self._tasks:
            loop = asyncio.get_running_loop()
            self._tasks = [
                loop.create_task(self._keep_running(self._reconcile_forever)),
                loop.create_task(self._keep_running(Monitor(self._desk).run)),
                loop.create_task(self._keep_running(self._declared.run)),
            ]

    async def down(self) -> None:
        """Stop the operator by cancelling its tasks, even in the middle of a pass."""
        tasks, self._tasks = self._tasks, []
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _keep_running(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run `work` forever, restarting it when it returns or fails on an invalid object."""
        while True:
            try:
                await work()
            except ApiError, OSError, RuntimeError, KeyError, ValueError:
                # A test may have written invalid objects; log the error and retry.
                traceback.print_exc()
            await asyncio.sleep(_MIN_WAIT)

    async def _reconcile_forever(self) -> None:
        """Run a reconcile pass whenever a watched object changes or the requeue delay has passed."""
        while True:
            self._wake.clear()
            requeue_after = await self._pass.run()
            wait = _RESYNC if requeue_after is None else max(requeue_after * self._desk.scale, _MIN_WAIT)
            await woken(self._wake, wait)
            # Debounce a burst of events.
            await asyncio.sleep(_DEBOUNCE)

    def _on_change(self, event: Event) -> None:
        item = event.after or event.before or {}
        if (
            event.resource in _WATCHED
            and item.get("metadata", {}).get("namespace") == self._desk.names.namespace
        ):
            self._wake.set()
