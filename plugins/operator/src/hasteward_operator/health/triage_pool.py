"""Triage clusters in background threads."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable
from dataclasses import dataclass

from hasteward.app.execution import Finished
from hasteward.app.run import run
from hasteward.app.world import World
from hasteward.domain.cluster import ClusterRef
from hasteward.ports.request import ClusterRequest
from hasteward_commands.status.point_in_time import RecoveryCheck, check_recovery
from hasteward_commands.triage.request import TriageRequest


@dataclass(frozen=True, slots=True)
class FinishedTriage:
    """A triage that has ended, and the check of point-in-time recovery if the cluster is healthy."""

    cluster: ClusterRef
    finished: Finished
    recovery: RecoveryCheck | None = None


@dataclass(frozen=True, slots=True)
class _WaitingTriage:
    request: ClusterRequest
    wants_recovery: bool | None


class TriagePool:
    """A pool of daemon threads that run triages."""

    def __init__(self, world: World, size: int, notify: Callable[[], None]) -> None:
        """Start `size` threads. They call `notify` after each triage, to wake the operator's main loop."""
        self._world = world
        self._notify = notify
        self._waiting: queue.SimpleQueue[_WaitingTriage | None] = queue.SimpleQueue()
        self._ended: queue.SimpleQueue[FinishedTriage] = queue.SimpleQueue()
        self._running: set[ClusterRef] = set()
        for _ in range(size):
            threading.Thread(target=self._work, name="triage", daemon=True).start()

    def start(self, request: ClusterRequest, *, wants_recovery: bool | None = None) -> None:
        """Triage a cluster as soon as a thread is free, unless its triage has already been started.

        `wants_recovery` is what the cluster's annotations say about point-in-time recovery.
        """
        if request.cluster not in self._running:
            self._running.add(request.cluster)
            self._waiting.put(_WaitingTriage(request, wants_recovery))

    def ended(self) -> list[FinishedTriage]:
        """Return the triages that have ended since the last call. Their clusters can be triaged again."""
        triages = []
        while not self._ended.empty():
            triage = self._ended.get()
            self._running.discard(triage.cluster)
            triages.append(triage)
        return triages

    def close(self) -> None:
        """Let the threads end after the triages that were started. Does not wait for them."""
        self._waiting.put(None)

    def _work(self) -> None:
        """Run waiting triages in this thread, until `close` puts None into the queue."""
        while (waiting := self._waiting.get()) is not None:
            request = waiting.request
            # without `warn`, because checking the privileges would send a request for each privilege
            finished = run(TriageRequest(request, warn=False), world=self._world, part_of="serve")
            recovery = None
            # A repair must not wait for this check, which is slow when the primary does not answer.
            if finished.error is None and finished.data.healthy:
                recovery = check_recovery(self._world, request, wanted=waiting.wants_recovery)
            self._ended.put(FinishedTriage(request.cluster, finished, recovery))
            self._notify()
        self._waiting.put(None)  # for the next thread
