"""Find the clusters that exist in Kubernetes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.app.output.report import as_hasteward_error
from hasteward.app.threads import map_in_threads
from hasteward.domain.capability import Capability
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.ports.request import Access, ClusterRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.plugins import Engine
    from hasteward.ports.discovery import FoundCluster


@dataclass(frozen=True, slots=True)
class Search:
    """Where to look for clusters: in one namespace, or in all if it is "".

    `options` are values of the engines' own options, by engine; others have their defaults.
    """

    access: Access
    namespace: str
    options: Mapping[str, Mapping[str, Value]]

    def request(self, engine: Engine, found: FoundCluster) -> ClusterRequest:
        """Build the request for a discovered cluster. The cluster's own options override those of the
        search.
        """
        options = {**self._options(engine), **found.options}
        return ClusterRequest(found.cluster, self.access, options=options)

    def clusters(self, run: Execution, engine: Engine) -> Reading[tuple[FoundCluster, ...]]:
        """List the clusters of one engine. Raises InvalidInput if the engine does not support `discover`."""
        spec = engine.require(Capability.DISCOVER)
        context = run.reading(self.access, self._options(engine))
        try:
            return spec.discover(context=context, namespace=self.namespace)
        except Exception as failure:  # noqa: BLE001  what one engine raises must not hide the others' clusters
            return Unread(as_hasteward_error(failure).message)

    def all(
        self, run: Execution, engines: Sequence[Engine]
    ) -> tuple[list[tuple[Engine, FoundCluster]], list[tuple[Engine, Unread]]]:
        """Return the clusters of `engines`, sorted by namespace and name, and the listings that failed."""
        readings = map_in_threads(engines, lambda engine: self.clusters(run, engine))
        clusters: list[tuple[Engine, FoundCluster]] = []
        failures: list[tuple[Engine, Unread]] = []
        for engine, reading in zip(engines, readings, strict=True):
            if isinstance(reading, Known):
                clusters.extend((engine, cluster) for cluster in reading.value)
            elif isinstance(reading, Unread):
                failures.append((engine, reading))
        clusters.sort(key=_by_namespace_and_name)
        return clusters, failures

    def _options(self, engine: Engine) -> dict[str, Value]:
        defaults = {option.name: option.default for option in engine.options}
        return defaults | dict(self.options.get(engine.info.name, {}))


def _by_namespace_and_name(pair: tuple[Engine, FoundCluster]) -> tuple[str, str, str]:
    _engine, discovered = pair
    cluster = discovered.cluster
    return cluster.namespace, cluster.name, cluster.engine


def discovering_engines(run: Execution) -> list[Engine]:
    """Return the engines that can list their clusters, sorted by name."""
    engines = sorted(run.plugins.engines.items())
    return [engine for _, engine in engines if engine.supports(Capability.DISCOVER)]
