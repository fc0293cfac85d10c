"""The checks that doctor runs on a Galera cluster."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from hasteward import Check, CheckStatus, testing
from hasteward.testing import HEALTHY
from hasteward_galera.plugin import plugin
from hasteward_testing.conformance import ChecksConformance, DiscoverConformance
from hasteward_testing.kubernetes import Result

from tests.engines.galera.support.galera_kit import CLUSTER, Stage, World
from tests.engines.galera.support.galera_sql import Database


class TestGalera(ChecksConformance, DiscoverConformance):
    engine = plugin
    stride = 5

    def world(self, state: str = HEALTHY) -> testing.World:
        api = World(database=Database()).kubernetes()
        return testing.World(CLUSTER, api, content=lambda: None, damage=lambda: None)


def checked(stage: Stage, denied: str = "") -> dict[str, Check]:
    stage.world.database = stage.world.database or Database()
    context = stage.context()
    stage.api.denied = {("get", denied)}
    return {one.id: one for one in plugin.checks(context, CLUSTER)}


def test_a_cluster_that_is_well_is_ready() -> None:
    found = checked(Stage())

    assert {one.verdict for one in found.values()} == {CheckStatus.OK}
    assert found["programs"].what == "db/db-0 has mariadb or mysql, mariadb-dump or mysqldump"


def test_a_password_that_the_servers_reject_is_a_problem() -> None:
    stage = Stage()
    denied = Result(b"mariadb mariadb-dump\n", b"ERROR 1045 (28000): Access denied for user 'root'", 1)
    stage.world.database = lambda _pod, argv, _stdin: denied if "--user=root" in argv else None

    assert checked(stage)["restore"].verdict is CheckStatus.PROBLEM


def _latched(world: World) -> None:
    world.latch = "False"


def _unrecovered(world: World) -> None:
    world.galera = {"recovery": {"enabled": False}}


def _deleting(world: World) -> None:
    world.retention = "Delete"


@pytest.mark.parametrize(
    ("change", "name", "verdict", "command"),
    [
        (_latched, "operator", CheckStatus.PROBLEM, "hasteward repair "),
        (_unrecovered, "operator", CheckStatus.WARNING, "kubectl patch mariadb db -n db "),
        (_deleting, "volumes", CheckStatus.WARNING, "kubectl patch mariadb db -n db "),
    ],
)
def test_a_setting_that_costs_data_is_named_with_the_command_that_changes_it(
    change: Callable[[World], None], name: str, verdict: CheckStatus, command: str
) -> None:
    stage = Stage()
    change(stage.world)

    found = checked(stage)[name]

    assert found.verdict is verdict
    assert found.remedy.startswith(command)


def test_without_the_right_to_roots_secret_no_backup_is_possible() -> None:
    found = checked(Stage(), denied="secrets")

    assert found["login"].verdict is CheckStatus.PROBLEM
    assert found["login"].remedy.startswith("kubectl patch role hasteward-galera-secret -n db ")
