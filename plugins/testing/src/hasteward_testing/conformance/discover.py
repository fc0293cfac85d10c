"""Tests of `discover` and `checks`: they change nothing, and a failed read is not an empty result."""

from __future__ import annotations

from hasteward.domain.capability import Capability
from hasteward.domain.check import Check
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.ports.discovery import FoundCluster
from hasteward_kit.contract import EngineSpec
from hasteward_testing.conformance.base import Conformance, failed_calls, lost_streams
from hasteward_testing.world import World


class DiscoverConformance(Conformance):
    """The hook `discover`. The cluster of `world()` must be declared in it."""

    def test_the_cluster_is_found_where_it_is(self) -> None:
        """The cluster is discovered in its own namespace and in all namespaces, but not in another one."""
        spec = self.addressed(Capability.DISCOVER).require(Capability.DISCOVER)
        world = self.world()
        before = world.picture()

        for namespace in (world.cluster.namespace, ""):
            assert world.cluster in _clusters_in(_discover(spec, world, namespace)), (
                namespace or "all namespaces"
            )
        assert _clusters_in(_discover(spec, world, f"not-{world.cluster.namespace}")) == []
        assert world.picture() == before

    def test_a_list_that_could_not_be_read_is_no_empty_one(self) -> None:
        """If the clusters cannot be listed, the result is Unread.

        An empty list would mean that the cluster was deleted.
        """
        spec = self.addressed(Capability.DISCOVER).require(Capability.DISCOVER)
        problems = [
            f"{attempt.fault}: {attempt.error or attempt.result}"
            for attempt in failed_calls(self.world, lambda world: _discover(spec, world, ""))
            if not isinstance(attempt.result, Unread)
            and attempt.world.cluster not in _clusters_in(attempt.result)
        ]
        assert problems == []


class ChecksConformance(Conformance):
    """The hook `checks`."""

    def test_it_names_what_it_looked_at_and_changes_nothing(self) -> None:
        """Every check has a stable id and a description."""
        spec = self.addressed(Capability.CHECKS).require(Capability.CHECKS)
        world = self.world()
        before = world.picture()

        checks = _run_checks(spec, world)

        assert checks
        assert all(check.id and check.what for check in checks)
        assert [check.id for check in checks] == [check.id for check in _run_checks(spec, world)]
        assert world.picture() == before

    def test_whatever_cannot_be_read_it_ends_in_order(self) -> None:
        """If a read fails, the hook returns a result or raises a proper error, and changes nothing."""
        spec = self.addressed(Capability.CHECKS).require(Capability.CHECKS)
        before = self.world().picture()
        problems = []
        for sweep in (failed_calls, lost_streams):
            for attempt in sweep(self.world, lambda world: _run_checks(spec, world), self.stride):
                if attempt.wrong_end:
                    problems.append(attempt.wrong_end)
                if attempt.world.picture() != before:
                    problems.append(f"{attempt.fault}: it has changed something")
        assert problems == []


def _discover(spec: EngineSpec, world: World, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    return spec.discover(context=world.context(), namespace=namespace)


def _clusters_in(reading: object) -> list[object]:
    """Return the clusters in a result of `discover`; none if the result is not Known."""
    return [discovered.cluster for discovered in reading.value] if isinstance(reading, Known) else []


def _run_checks(spec: EngineSpec, world: World) -> tuple[Check, ...]:
    return spec.checks(context=world.context(), cluster=world.cluster)
