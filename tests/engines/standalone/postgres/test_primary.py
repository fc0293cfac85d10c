"""How members are named, and which of them is taken for the primary."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import PODS, ClusterRef, InvalidInput, Known, PodRef, Refused, Unread
from hasteward.app.execution import Execution
from hasteward.app.world import World
from hasteward.ports.request import Access, Confirmation
from hasteward_sql.postgresql.facts.role import ServerRole
from hasteward_standalone.collect.location import find_place
from hasteward_standalone.evidence import parse_spec
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.postgres.facts import choose_primary
from hasteward_testing.kubernetes import FakeKubernetes

PRIMARY = ServerRole("71", in_recovery=False, started="03:00", timeline=2)
STANDBY = ServerRole("71", in_recovery=True, started="03:01", timeline=2, upstream="c:5432")


def choose(**roles: ServerRole | None) -> str:
    return choose_primary(
        {name: Known(role, name) if role else Unread("down") for name, role in roles.items()}
    )


def test_the_only_primary_is_taken_although_a_member_is_down() -> None:
    assert choose(a=STANDBY, b=None, c=PRIMARY) == "c"


def test_of_two_names_for_the_primary_the_direct_one_is_taken() -> None:
    assert choose(pooler=replace(PRIMARY, pooled=True), direct=PRIMARY) == "direct"


@pytest.mark.parametrize(
    ("first", "second", "code", "evidence"),
    [
        (STANDBY, None, "none", "a is a standby of c:5432; b does not answer (down)"),
        (PRIMARY, replace(PRIMARY, started="03:02"), "several", "a is a primary; b is a primary"),
        (PRIMARY, replace(STANDBY, system_id="72"), "mixed", "a has 71, b has 72"),
        (PRIMARY, replace(STANDBY, timeline=3), "superseded", "it streams timeline 3 from c:5432"),
    ],
)
def test_a_doubtful_primary_is_refused(
    first: ServerRole, second: ServerRole | None, code: str, evidence: str
) -> None:
    with pytest.raises(Refused) as caught:
        choose(a=first, b=second)
    assert (caught.value.code, caught.value.message.partition(": ")[2]) == (f"primary.{code}", evidence)


def test_each_host_has_its_own_port_or_the_common_one() -> None:
    wanted = parse_settings(
        {"db_type": "postgres", "db_port": 6, "db_host": "a, b:7,a:6,[::1]:8,fd00::1:9,/run/pg:5"}
    )

    members = [(member.db_host, member.db_port) for member in wanted.each_host()]

    assert members == [("a", 6), ("b", 7), ("::1", 8), ("fd00::1:9", 6), ("/run/pg", 5)]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"db_host": "a,"}, "empty entry"),
        ({"db_host": "postgres://me:secret@a,b/shop"}, "no URL"),
        ({"db_host": "a,b:0"}, "port of b"),
        ({"db_host": "a,/run/pg", "db_tls": "require"}, "not a socket"),
        ({"db_host": "a,b", "db_type": "mariadb"}, "one host for mariadb"),
        ({"primary_only": True, "db_type": "mongo"}, "is for --db-type postgres"),
        ({"selector": " "}, "not a label selector"),
        ({"selector": "app: shop"}, "not a label selector"),
        ({"selector": "a in (b, c),!d,e!=f,g.io/h", "pod": "p"}, "excludes --pod"),
    ],
)
def test_members_that_are_named_wrongly_get_one_error(options: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidInput, match=message) as caught:
        parse_settings({"db_type": "postgres", **options})
    assert "secret" not in caught.value.message


def test_an_object_has_a_selector_or_a_target() -> None:
    with pytest.raises(InvalidInput, match="selector excludes"):
        parse_spec({"spec": {"dbType": "postgres", "selector": "a=b", "target": "c"}})


def test_without_a_primary_to_ask_for_a_selector_must_match_one_pod() -> None:
    api = FakeKubernetes()
    spec = {"containers": [{"name": "exporter"}, {"name": "database"}]}
    for name in ("a", "b"):
        metadata = {"name": name, "namespace": "db", "labels": {"role": name}}
        api.add(PODS, {"metadata": metadata, "spec": spec, "status": {"phase": "Running"}})
    context = Execution("backup", World(kubernetes=lambda _: api), Confirmation()).reading(Access(), {})
    cluster = ClusterRef("standalone", "db", "a")
    mariadb = {"db_type": "mariadb", "container": "database"}

    assert find_place(context, cluster, parse_settings(mariadb | {"selector": "role=b"})) == PodRef(
        "db", "b", "database"
    )
    assert find_place(context, cluster, parse_settings({"db_type": "postgres"})) == PodRef(
        "db", "a", "database"
    )
    with pytest.raises(Refused, match="it matches a, b"):
        find_place(context, cluster, parse_settings(mariadb | {"selector": "role"}))
