"""Find the existing clusters, and work on several of them at the same time."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeVar

from hasteward.app.report import known
from hasteward.domain.capability import Capability
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.ports.request import Access, ClusterRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.plugins import Engine
    from hasteward.ports.discovery import FoundCluster

T = TypeVar("T")
R = TypeVar("R")


@dataclass(frozen=True, slots=True)
class Search:
    """Where to look for clusters: in one namespace, or in all if it is "".

    `options` are values of the engines' own options, by engine; others have their defaults.
    """

    access: Access
    namespace: str
    options: Mapping[str, Mapping[str, Value]]

    def request(self, engine: Engine, found: FoundCluster) -> ClusterRequest:
        """The request for a cluster that was found."""
        options = {**self._options(engine), **found.options}
        return ClusterRequest(found.cluster, self.access, options=options)

    def clusters(self, run: Execution, engine: Engine) -> Reading[tuple[FoundCluster, ...]]:
        """The clusters of one engine. Raises InvalidInput if it does not support `discover`."""
        spec = engine.require(Capability.DISCOVER)
        context = run.reading(self.access, self._options(engine))
        try:
            return spec.discover(context=context, namespace=self.namespace)
        except Exception as failure:  # noqa: BLE001  what one engine raises must not hide the others' clusters
            return Unread(known(failure).message)

    def all(
        self, run: Execution, engines: Sequence[Engine]
    ) -> tuple[list[tuple[Engine, FoundCluster]], list[tuple[Engine, Unread]]]:
        """The clusters of several engines, by namespace and name, and the engines whose listing failed."""
        listed = list(zip(engines, each(engines, lambda one: self.clusters(run, one)), strict=True))
        found = [
            (engine, cluster)
            for engine, reading in listed
            if isinstance(reading, Known)
            for cluster in reading.value
        ]
        found.sort(key=lambda one: (one[1].cluster.namespace, one[1].cluster.name, one[1].cluster.engine))
        return found, [(engine, reading) for engine, reading in listed if isinstance(reading, Unread)]

    def _options(self, engine: Engine) -> dict[str, Value]:
        defaults = {one.name: one.default for one in engine.options}
        return defaults | dict(self.options.get(engine.info.name, {}))


def discovering(run: Execution) -> list[Engine]:
    """The engines that can list their clusters, by name."""
    engines = sorted(run.plugins.engines.items())
    return [engine for _, engine in engines if engine.supports(Capability.DISCOVER)]


def each(items: Sequence[T], act: Callable[[T], R], at_once: int = 4) -> list[R]:
    """Call `act`, which must not raise, for all items, up to `at_once` at a time. Returns the results in
    order. One at a time, they are called in the caller's thread.

    An executor would wait for all threads when the run is interrupted; daemon threads do not delay it.
    """
    if min(at_once, len(items)) == 1:
        return [act(item) for item in items]
    todo = deque(enumerate(items))
    answers: dict[int, R] = {}

    def work() -> None:
        while True:
            try:
                at, item = todo.popleft()
            except IndexError:
                return
            answers[at] = act(item)

    threads = [threading.Thread(target=work, daemon=True) for _ in range(min(at_once, len(items)))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return [answers[at] for at in range(len(items))]
