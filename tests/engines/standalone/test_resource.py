"""The StandaloneDatabase resource: its CRD, its model and the command line agree."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import yaml

from hasteward import PODS, ClusterRef, DrillOptions, EngineContext, Known, Manifest, PodRef, Refused
from hasteward.app.execution import Execution
from hasteward.app.world import World
from hasteward.domain.errors import InvalidInput
from hasteward.ports.context import Run
from hasteward.ports.request import Access, Confirmation
from hasteward_sql.address import Address, Tls
from hasteward_standalone.collect.discovery.kubernetes import DATABASES, discover
from hasteward_standalone.collect.location import find_place
from hasteward_standalone.databases import DbType
from hasteward_standalone.drill import drill
from hasteward_standalone.evidence import SecretRef, StandaloneDatabaseSpec, parse_spec
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.resources import OPTIONS
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes, Result
from hasteward_testing.reporter import Approval, RecordingReporter

CRD = Path(__file__).parents[3] / "deploy" / "crds" / "standalonedatabase.yaml"


def schema() -> dict[str, Any]:
    document = yaml.safe_load(CRD.read_text(encoding="utf-8"))
    found: dict[str, Any] = document["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    return found


def test_the_crd_and_the_model_have_the_same_fields() -> None:
    spec = schema()
    fields = StandaloneDatabaseSpec.model_fields
    assert sorted(spec["properties"]) == sorted(one.alias or name for name, one in fields.items())
    assert spec["required"] == [one.alias for one in fields.values() if one.is_required()]
    assert spec["properties"]["dbType"]["enum"] == list(DbType)
    secret = spec["properties"]["secretRef"]
    assert sorted(secret["properties"]) == sorted(SecretRef.model_fields)
    assert secret["properties"]["key"]["default"] == SecretRef(name="x").key


def test_an_object_stands_for_the_options_of_the_command_line() -> None:
    spec = parse_spec(
        {"spec": {"dbType": "mariadb", "secretRef": {"name": "login", "key": "root"}, "dbUser": "keeper"}}
    )
    options = spec.options()
    assert sorted(options) == sorted(option.name for option in OPTIONS if not option.verbs)
    found = parse_settings(options)
    assert (found.db_type, found.secret_name, found.secret_key, found.user) == (
        DbType.MARIADB,
        "login",
        "root",
        "keeper",
    )


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({}, "spec.dbType: Field required"),
        ({"dbType": "oracle"}, "spec.dbType: Input should be"),
        ({"dbType": "files", "path": ["/x"]}, "spec.path: Extra inputs are not permitted"),
        ({"dbType": "mysql", "secretRef": {"name": ""}}, "spec.secretRef.name"),
        (None, "cannot be used"),
    ],
)
def test_what_is_wrong_with_an_object_is_named(spec: Any, message: str) -> None:
    with pytest.raises(InvalidInput, match="StandaloneDatabase shop cannot be used") as caught:
        parse_spec({"metadata": {"name": "shop"}, "spec": spec})
    assert message in caught.value.message


def test_two_objects_with_one_target_are_two_clusters() -> None:
    api = FakeKubernetes()
    for name, day, spec in (
        ("uploads", 2, {"dbType": "files", "paths": ["/uploads"]}),
        ("wiki-db", 1, {"dbType": "postgres"}),
    ):
        meta = {"name": name, "namespace": "web", "creationTimestamp": f"2026-03-0{day}T00:00:00Z"}
        api.add(DATABASES, {"metadata": meta, "spec": spec | {"target": "wiki"}})
    pod = {"metadata": {"name": "wiki-0", "namespace": "web"}, "status": {"phase": "Running"}}
    api.add(PODS, pod | {"spec": {"containers": [{"name": "main"}]}})
    context = Execution("discover", World(kubernetes=lambda _: api), Confirmation()).reading(Access(), {})

    found = discover(context, "")

    assert isinstance(found, Known)
    named = [(one.cluster.name, one.options["db_type"]) for one in found.value]
    assert named == [("uploads", "files"), ("wiki", "postgres")]
    places = {find_place(context, one.cluster, parse_settings(one.options)) for one in found.value}
    assert places == {PodRef("web", "wiki-0", "main")}


def test_databases_on_other_hosts_keep_their_names_and_share_a_pod_of_their_namespace() -> None:
    api = FakeKubernetes()
    for name in ("billing", "shop"):
        spec = {"dbType": "postgres", "target": "clients", "host": f"{name}.example", "caFile": "/ca.crt"}
        api.add(DATABASES, {"metadata": {"name": name, "namespace": "web"}, "spec": spec})
    for namespace in ("hasteward", "web"):
        pod = {"metadata": {"name": "clients", "namespace": namespace}, "status": {"phase": "Running"}}
        api.add(PODS, pod | {"spec": {"containers": [{"name": "main"}]}})
    context = Execution("discover", World(kubernetes=lambda _: api), Confirmation()).reading(Access(), {})

    found = discover(context, "")

    assert isinstance(found, Known)
    assert {one.cluster.name: parse_settings(one.options).address for one in found.value} == {
        name: Address(f"{name}.example", 0, Tls.VERIFY, "/ca.crt") for name in ("billing", "shop")
    }
    places = {find_place(context, one.cluster, parse_settings(one.options)) for one in found.value}
    assert places == {PodRef("web", "clients", "main")}


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"db_host": "postgres://me:secret@db/shop"}, "no URL, user or port$"),
        ({"db_host": "db:5432"}, "no URL, user or port$"),
        ({"db_host": "-db"}, "no URL, user or port$"),
        ({"db_host": "db;init-command={}"}, "no URL, user or port$"),
        ({"db_port": 0}, "not between 1 and 65535"),
        ({"db_host": "/run/s", "db_port": 1}, "does not apply to a socket"),
        ({"db_host": "/run/s", "db_tls": "require"}, "need a --db-host that is not a socket"),
        ({"db_cert": "/crt"}, "need a --db-host"),
        ({"db_host": "db", "db_key": "/key"}, "needs --db-cert"),
        ({"db_host": "db", "db_cert": "/crt", "db_tls": "disable"}, "exclude each other"),
        ({"db_ca": "/ca"}, "need a --db-host"),
        ({"db_host": "db", "db_ca": "/ca", "db_tls": "disable"}, "exclude each other"),
        ({"db_host": "db", "db_type": "files", "path": ("/x",)}, "not for --db-type files"),
    ],
)
def test_an_address_that_is_none_is_refused(options: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidInput, match=message) as caught:
        parse_settings({"db_type": "mariadb", **options})
    assert "secret" not in caught.value.message


def test_a_scratch_pod_that_can_reach_the_host_is_refused() -> None:
    def open_network(_pod: PodRef, argv: Sequence[str], _stdin: bytes) -> Result:
        return Result("\n".join(word for word in argv if word.startswith("shop.example")).encode())

    api = FakeKubernetes(program=open_network, kubelet=True)
    pod = {"metadata": {"name": "clients", "namespace": "web"}, "status": {"phase": "Running"}}
    api.add(PODS, pod | {"spec": {"containers": [{"name": "main", "image": "postgres:15"}]}})
    started = datetime(2026, 1, 2, tzinfo=UTC)
    options = {"db_type": "postgres", "pod": "clients", "db_host": "shop.example"}
    asked = (api, VirtualClock(started), RecordingReporter(), Run("0" * 16, started), Approval())
    manifest = Manifest(*[""] * 8, 0, (), "", "15.4", "", "", "")
    cluster, there = ClusterRef("standalone", "web", "shop"), DrillOptions(namespace="drills")

    scratch = drill(EngineContext(*asked, options=options), cluster, manifest, there)

    with pytest.raises(Refused, match=r"can reach shop\.example:5432"), scratch:
        pass
