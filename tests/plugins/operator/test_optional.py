"""The hooks by which commands reach the operator serve any plugin; without the operator, they say so."""

from __future__ import annotations

import base64
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from real_restic import PASSWORD
from toy_cli import CLUSTER, STORE, Entry

import hasteward as hw
from hasteward.app.execution import Execution
from hasteward.app.world import restic
from hasteward.hookspecs import ENGINE_GROUP, PLUGIN_GROUP
from hasteward.ports.kubernetes import ApiUnavailable
from hasteward.ports.request import Confirmation, PasswordSecret
from hasteward_commands.keys.request import KeyRotateRequest
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.policies.rules import PREFIX

BOX = hw.ClusterRef("toy", "db", "box")
SECRET = "db/restic/password"
NEAR = ("--backups-path", "kubernetes:near")
SwitchOff = Callable[[str], None]


@pytest.fixture
def switch_off(cli: Any, monkeypatch: pytest.MonkeyPatch) -> SwitchOff:
    return lambda name: monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", name)


@pytest.fixture(autouse=True)
def secret(cli: Any) -> None:
    data = {"password": base64.b64encode(PASSWORD.encode()).decode()}
    cli.kubernetes.add(hw.SECRETS, {"metadata": {"name": "restic", "namespace": "db"}, "data": data})


def declare_near(cli: Any, **more: Any) -> None:
    spec = {"repository": "/on/a/claim", "passwordSecretRef": {"name": "restic", "namespace": "db"}, **more}
    cli.kubernetes.add(REPOSITORIES, {"metadata": {"name": "near"}, "spec": {"restic": spec}})


def discover_box(cli: Any, **annotations: str) -> None:
    prefixed = {PREFIX + name: text for name, text in annotations.items()}
    declared_by = hw.ClusterObject(hw.PODS, "db", "box", annotations=prefixed)
    cli.toy.clusters = hw.Known((hw.FoundCluster(BOX, declared_by),), "the shelf")


def plan_rotation(cli: Any, location: Path) -> None:
    run = Execution("key rotate", replace(cli.world, repository=restic), Confirmation(dry_run=True))
    try:
        run.perform(KeyRotateRequest(hw.RepositoryRequest(str(location), PasswordSecret(SECRET))))
    finally:
        run.release()


def assert_refused(done: Any, plugin: str) -> None:
    assert done.code == hw.ExitCode.INVALID
    assert f"needs the plugin {plugin}, which is switched off" in done.err


class Tapes:
    """A plugin of somebody else."""

    def __init__(self, cli: Any) -> None:
        self.frozen = False
        cli.entries.append(Entry("tapes", PLUGIN_GROUP, self))

    @hw.hookimpl
    def repositories(self) -> tuple[hw.NamedRepository, ...]:
        request = hw.RepositoryRequest("/tapes/1", PasswordSecret(SECRET))
        away = hw.RepositoryData("tape:2", "/tapes/2", "", "known", "it is in the safe")
        return (
            hw.NamedRepository("tape:1", "/tapes/1", lambda: request, SECRET),
            hw.NamedRepository("tape:2", "/tapes/2", lambda: request, state=away),
        )

    @hw.hookimpl
    def promises(self, clusters: tuple[hw.FoundCluster, ...]) -> hw.Promises:
        late = hw.BrokenData(hw.ClusterData.of(clusters[0].cluster), "tape:1", "copy", "tape.full", "no tape")
        return hw.Promises(lambda _: hw.ClusterPolicyData("weekly"), (late,))

    @hw.hookimpl
    def restore_guard(self, cluster: hw.ClusterRequest) -> Callable[[], None]:
        def check() -> None:
            if self.frozen:
                raise hw.Refused(f"{cluster.cluster} is frozen", hint="wait", code="tape.frozen")

        return check


def test_a_plugins_broken_promise_makes_the_status_unhealthy(cli: Any) -> None:
    discover_box(cli)
    Tapes(cli)

    done = cli("get", "status", "-o", "wide")

    assert done.code == hw.ExitCode.UNHEALTHY
    assert "weekly" in done.out
    assert "not kept db/box: no tape\n" in done.out


def test_a_plugins_repositories_are_listed_although_those_of_another_cannot_be(cli: Any) -> None:
    def fail(call: str) -> None:
        if call == "list backuprepositories":
            raise ApiUnavailable("it is down")

    Tapes(cli)
    cli.kubernetes.on_call = fail

    done = cli("get", "repositories", "-o", "json")

    states = {row["name"]: row["state"] for row in done.data["repositories"]}
    assert (states, len(cli.asked)) == ({"tape:1": "ready", "tape:2": "known"}, 1)
    assert [row["message"] for row in done.envelope["warnings"]] == [
        "no BackupRepository is shown: it is down"
    ]


def test_a_secret_that_repositories_of_plugins_use_is_not_rotated(cli: Any, location: Path) -> None:
    Tapes(cli)
    declare_near(cli)

    with pytest.raises(hw.Refused, match="also holds the password of kubernetes:near, tape:1, which"):
        plan_rotation(cli, location)


@pytest.mark.parametrize("command", [("restore", *STORE), ("undo",)])
def test_a_plugins_guard_stops_a_restore_and_its_undo(cli: Any, command: tuple[str, ...]) -> None:
    tapes = Tapes(cli)
    cli("backup", *CLUSTER, *STORE)
    assert cli("restore", *CLUSTER, *STORE, "--yes").code == 0
    cli.machine.damage()
    tapes.frozen, before = True, cli.machine.content()

    done = cli(*command, *CLUSTER, "--yes")

    assert (done.code, cli.machine.content()) == (hw.ExitCode.REFUSED, before)
    assert "toy/db/box is frozen" in done.err


@pytest.mark.parametrize("plugin", ["operator", "policies"])
class TestWithoutPolicies:
    @pytest.fixture(autouse=True)
    def off(self, cli: Any, switch_off: SwitchOff, plugin: str) -> None:
        declare_near(cli)
        switch_off(plugin)

    def test_a_backup_repository_is_refused(self, cli: Any, plugin: str) -> None:
        assert_refused(cli("backup", *CLUSTER, *NEAR), plugin)
        assert_refused(cli("copy", *STORE, "--to", "kubernetes:near"), plugin)
        assert cli.asked == []

    def test_only_the_status_of_clusters_with_a_policy_is_refused(self, cli: Any, plugin: str) -> None:
        discover_box(cli)
        assert cli("get", "status", *NEAR).code == 0
        discover_box(cli, policy="daily")
        assert_refused(cli("get", "status"), plugin)
        discover_box(cli, managed="true")
        assert_refused(cli("get", "status", "--published"), plugin)

    def test_lists_of_repositories_say_what_they_lack(self, cli: Any, plugin: str) -> None:
        listed, named = cli("get", "repositories", *STORE), cli("get", "repositories", *NEAR)

        assert (listed.code, "kubernetes:near" in listed.out) == (0, False)
        assert "no BackupRepository is shown: the operator's plugin policies is switched off" in listed.err
        assert (named.code, f"needs the plugin {plugin}" in named.out) == (hw.ExitCode.DEPENDENCY, True)
        assert_refused(cli("get", "status", "--fleet", *NEAR), plugin)

    def test_no_secret_is_rotated(self, cli: Any, plugin: str, location: Path) -> None:
        with pytest.raises(hw.InvalidInput, match=f"the Secret {SECRET} needs the plugin {plugin}"):
            plan_rotation(cli, location)


@pytest.mark.parametrize("command", [("get", "backups"), ("key", "rotate", "--yes")])
def test_without_claims_a_repository_on_one_is_refused(
    cli: Any, switch_off: SwitchOff, command: tuple[str, ...]
) -> None:
    declare_near(cli, volumeClaim="near")
    switch_off("claims")

    assert_refused(cli(*command, *NEAR), "claims")
    assert cli.asked == []


def test_without_the_operator_only_the_restore_for_an_object_is_refused(
    cli: Any, switch_off: SwitchOff
) -> None:
    switch_off("operator")
    cli("backup", *CLUSTER, *STORE)

    for command in (("restore", *STORE), ("undo",)):
        before = cli.machine.picture()
        assert_refused(cli(*command, *CLUSTER, "--yes", "--object", "again/4f2a"), "operator")
        assert cli.machine.picture() == before
        assert cli(*command, *CLUSTER, "--yes").code == 0


def test_the_status_names_an_engine_that_is_switched_off(cli: Any, switch_off: SwitchOff) -> None:
    cli.entries.append(Entry("abacus", ENGINE_GROUP, None))
    switch_off("abacus")

    assert "not listed abacus: it is switched off\n" in cli("get", "status").out
