"""The reconcile loop: runs a pass after each event, or when the previous pass asked for one."""

from __future__ import annotations

import asyncio
import traceback
from typing import TYPE_CHECKING

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import CLAIMS, CLUSTERS, JOBS, PODS, SECRETS
from hasteward_lab.postgres.operator.desk import CONFLICT
from hasteward_lab.waking import woken

if TYPE_CHECKING:
    from hasteward_lab.api.store import Event, Store
    from hasteward_lab.postgres.operator.reconcile import Pass

_WATCHED = (CLUSTERS, PODS, CLAIMS, JOBS, SECRETS)
# Minimum delays between passes regardless of `time_scale`, to limit CPU use.
_MIN_WAIT, _MIN_GAP = 0.3, 0.05


class Loop:
    """The operator's process, which a test may take down."""

    def __init__(self, store: Store, namespace: str, reconcile_pass: Pass, scale: float) -> None:
        self._pass = reconcile_pass
        self._namespace = namespace
        self._scale = scale
        self._wake = asyncio.Event()
        self._up = asyncio.Event()
        self._idle = asyncio.Event()
        store.on_change(self._on_change)

    @property
    def is_up(self) -> bool:
        """Whether the operator is running."""
        return self._up.is_set()

    async def wait_until_up(self) -> None:
        """Wait until the operator is running."""
        await self._up.wait()

    def up(self) -> None:
        """Start the operator; it reconciles everything afresh."""
        self._up.set()
        self._wake.set()

    async def down(self) -> None:
        """Stop the operator, and wait until its current pass has ended."""
        self._up.clear()
        self._wake.set()
        await self._idle.wait()

    async def run(self) -> None:
        """Reconcile until the lab ends."""
        while True:
            if not self._up.is_set():
                self._idle.set()
                await self._up.wait()
            self._idle.clear()
            self._wake.clear()
            requeue_after = await self._run_pass()
            wait = None
            if requeue_after is not None:
                minimum = _MIN_WAIT if requeue_after else _MIN_GAP
                wait = max(requeue_after * self._scale, minimum)
            await woken(self._wake, wait)
            # Debounce a burst of events.
            await asyncio.sleep(_MIN_GAP)

    async def _run_pass(self) -> float | None:
        """Run one pass and return its requeue delay. A pass that fails with an API error is retried at
        once.
        """
        try:
            return await self._pass.run()
        except ApiError as error:
            if error.reason == "Forbidden":
                # A quota has refused a pod or a PVC. The real operator only logs that, and backs off.
                return 5.0
            if error.code != CONFLICT:
                traceback.print_exc()
            return 0.0
        except OSError, RuntimeError, KeyError, ValueError:
            # A test may have written invalid objects; log the error and retry.
            traceback.print_exc()
            return 5.0

    def _on_change(self, event: Event) -> None:
        item = event.after or event.before or {}
        if event.resource in _WATCHED and item.get("metadata", {}).get("namespace") == self._namespace:
            self._wake.set()
