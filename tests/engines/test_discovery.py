"""Which clusters each engine finds, on an API server in memory."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import (
    Absent,
    ApiNotFound,
    ClusterRef,
    EngineSpec,
    Forbidden,
    FoundCluster,
    Known,
    Reading,
    Resource,
)
from hasteward.testing import HEALTHY, FakeKubernetes, Result, World
from hasteward_cnpg.plugin import plugin as cnpg
from hasteward_cnpg.resources import CLUSTERS
from hasteward_galera.plugin import plugin as galera
from hasteward_galera.resources import MARIADBS
from hasteward_standalone.collect.discovery.kubernetes import DATABASES
from hasteward_standalone.plugin import plugin as standalone
from hasteward_testing.conformance import DiscoverConformance
from hasteward_vault.plugin import plugin as vault
from hasteward_vault.resources import STATEFUL_SETS

GALERA = {"galera": {"enabled": True}}
KINDS = {cnpg: CLUSTERS, galera: MARIADBS, standalone: DATABASES, vault: STATEFUL_SETS}


def declared(engine: EngineSpec, name: str, spec: dict[str, Any], **meta: Any) -> World:
    """A world in which one object declares the cluster."""
    api = FakeKubernetes(lambda *_: Result())
    api.add(KINDS[engine], {"metadata": {"namespace": "db", "name": name, **meta}, "spec": spec})
    cluster = ClusterRef(engine.info().name, "db", name)
    return World(cluster, api, content=lambda: None, damage=lambda: None)


def found(engine: EngineSpec, world: World) -> Reading[tuple[FoundCluster, ...]]:
    return engine.discover(context=world.context(), namespace="")


class TestCnpg(DiscoverConformance):
    engine = cnpg

    def world(self, state: str = HEALTHY) -> World:
        return declared(cnpg, "pg", {"instances": 3})


class TestGalera(DiscoverConformance):
    engine = galera

    def world(self, state: str = HEALTHY) -> World:
        return declared(galera, "maria", GALERA)


class TestVault(DiscoverConformance):
    engine = vault

    def world(self, state: str = HEALTHY) -> World:
        return declared(vault, "bao", {}, labels={"app.kubernetes.io/name": "openbao"})


class TestStandalone(DiscoverConformance):
    engine = standalone

    def world(self, state: str = HEALTHY) -> World:
        return declared(standalone, "shop", {"dbType": "postgres"})


def test_a_cluster_is_told_with_what_an_operator_needs_of_its_object() -> None:
    world = declared(cnpg, "pg", {}, annotations={"clinic.hasteward.prplanit.com/policy": "default"})

    answer = found(cnpg, world)

    assert isinstance(answer, Known)
    (one,) = answer.value
    stored = world.kubernetes.get(CLUSTERS, "db", "pg")["metadata"]
    assert one.declared_by is not None
    assert (one.declared_by.resource, one.declared_by.uid) == (CLUSTERS, stored["uid"])
    assert one.declared_by.version == stored["resourceVersion"]
    assert one.declared_by.annotations == {"clinic.hasteward.prplanit.com/policy": "default"}


@pytest.mark.parametrize("engine", KINDS, ids=lambda engine: engine.info().name)
def test_what_may_not_be_listed_is_not_known_and_a_kind_that_is_not_there_has_no_objects(
    engine: EngineSpec,
) -> None:
    world = declared(engine, "one", {})
    world.kubernetes.denied = {("list", KINDS[engine].plural)}

    assert isinstance(found(engine, world), Forbidden)

    def unknown(_call: str) -> None:
        raise ApiNotFound("the API server does not serve it")

    world.kubernetes.on_call = unknown
    assert isinstance(found(engine, world), Absent)


def test_a_stateful_set_of_somebody_else_is_left_out() -> None:
    world = declared(vault, "one", {}, labels={"app.kubernetes.io/name": "shop"})

    assert found(vault, world) == Known((), source_of(KINDS[vault]))


def source_of(resource: Resource) -> str:
    return f"the list of {resource.title}"


def test_a_bare_database_is_found_by_its_object_with_how_it_is_reached() -> None:
    spec = {"dbType": "mariadb", "target": "shop-db-0", "secretRef": {"name": "login"}}

    answer = found(standalone, declared(standalone, "shop", spec))

    assert isinstance(answer, Known)
    (one,) = answer.value
    assert one.cluster.name == "shop-db-0"
    assert (one.options["db_type"], one.options["secret_name"]) == ("mariadb", "login")


@pytest.mark.parametrize("spec", [{"dbType": "oracle"}, {"dbType": "mariadb", "target": "No Pod"}])
def test_an_object_that_cannot_be_used_is_found_with_the_reason(spec: dict[str, Any]) -> None:
    answer = found(standalone, declared(standalone, "shop", spec))

    assert isinstance(answer, Known)
    (one,) = answer.value
    assert one.cluster.name == "shop"
    assert spec.get("target", spec["dbType"]) in one.problem or "spec.dbType" in one.problem


@pytest.mark.parametrize(("hibernation", "paused"), [("on", True), ("off", False)])
def test_a_hibernated_cluster_is_paused(hibernation: str, paused: bool) -> None:
    listed = found(cnpg, declared(cnpg, "pg", {}, annotations={"cnpg.io/hibernation": hibernation}))

    assert isinstance(listed, Known)
    assert [one.paused for one in listed.value] == [paused]
