"""States that look alike are told apart, and nothing is advised that rests on a guess."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from hasteward import (
    ApiForbidden,
    Depth,
    DumpOptions,
    EngineContext,
    PermissionDenied,
    Refused,
    RestoreOptions,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.dump.member_choice import choose_member
from hasteward_galera.dump.run import dump
from hasteward_galera.evidence import Evidence
from hasteward_galera.plugin import plugin
from hasteward_galera.restore.preconditions import find_target
from hasteward_galera.restore.run import restore
from hasteward_galera.restore.undo import find_writer

from tests.engines.galera.support.galera_kit import CLUSTER, Stage, found, ids

GIB = 1024 * 1024


def deny(stage: Stage, *names: str) -> Evidence:
    for name in names:
        vars(stage.world.servers[name]).update(answers=False, said="ERROR 1045 (28000): Access denied")
    return stage.triage().evidence_as(Evidence)


def test_triage_backup_and_restore_name_the_secret_whose_password_is_refused(stage: Stage) -> None:
    evidence = deny(stage, *stage.world.servers)

    assert [one.summary for one in stage.triage().diagnoses] == [
        "root's password in Secret db-root (key password) is refused by db-0, db-1, db-2"
    ]
    with pytest.raises(Refused, match="Secret db-root"):
        choose_member(CLUSTER, evidence, analyse(evidence), None)
    with pytest.raises(Refused, match="Secret db-root"):
        find_target(CLUSTER, evidence, analyse(evidence), RestoreOptions())


NO_RIGHT = "not allowed to get Secret db-root in namespace db, which has root's password"


def forbid_secrets(call: str) -> None:
    if "secrets" in call:
        raise ApiForbidden("secrets is forbidden")


def test_a_missing_right_to_the_secret_is_the_only_finding_and_has_the_command_that_grants_it(
    stage: Stage,
) -> None:
    context = stage.context()
    stage.api.on_call = forbid_secrets

    [finding] = plugin.triage(context, CLUSTER).diagnoses

    assert finding.summary == NO_RIGHT
    assert finding.remedy.startswith(
        "kubectl patch role hasteward-galera-secret -n db --type=json"
        """ -p '[{"op": "add", "path": "/rules/0/resourceNames/-", "value": "db-root"}]'"""
    )


@pytest.mark.parametrize(
    "command",
    [
        lambda context: dump(context, CLUSTER, None, DumpOptions()),
        lambda context: restore(context, CLUSTER, None, RestoreOptions()),
        lambda context: find_writer(context, CLUSTER, force=False),
        lambda context: plugin.triage(replace(context, depth=Depth.DEEP), CLUSTER),
    ],
    ids=["backup", "restore", "undo", "repair"],
)
def test_the_error_begins_with_the_missing_right_to_the_secret(
    stage: Stage, command: Callable[[EngineContext], object]
) -> None:
    context = stage.context()
    stage.api.on_call = forbid_secrets

    with pytest.raises(PermissionDenied) as caught:
        command(context)

    assert caught.value.message == NO_RIGHT


def test_one_member_that_refuses_the_password_does_not_prevent_a_backup(stage: Stage) -> None:
    evidence = deny(stage, "db-2")

    assert ids(stage.triage()) == ["galera-login-refused"]
    assert choose_member(CLUSTER, evidence, analyse(evidence), None).member == "db-1"


@pytest.mark.parametrize(
    ("other", "finding"),
    [
        ({}, "galera-locked"),
        ({"answers": False}, "galera-transfer"),
        ({"state": "Joining"}, "galera-transfer"),
    ],
)
def test_a_donor_without_a_joiner_is_locked_and_slows_down_nobody(
    stage: Stage, other: dict[str, object], finding: str
) -> None:
    vars(stage.world.servers["db-1"]).update(state="Donor/Desynced", queue=5000)
    vars(stage.world.servers["db-2"]).update(other)

    assert [one.id for one in stage.triage().diagnoses if one.member == "db-1"] == [finding]


def test_a_volume_is_measured_before_it_is_enlarged(stage: Stage) -> None:
    stage.world.grows = True
    for server in stage.world.servers.values():
        server.capacity, server.free = GIB, GIB // 2
    stage.world.among("db-0", "db-1")
    stage.world.stop("db-2", free=40, restarts=5, log="[ERROR] mariadbd: Disk is full (Errcode: 28)\n")

    plain, deep = stage.triage(), stage.triage(deep=True)

    assert found(plain, "galera-disk-full").remedy.endswith(f": hasteward triage {CLUSTER.flags} --deep")
    assert plain.assessments[2].reason.startswith("it has run out of space, and its volume was not measured")
    assert found(deep, "galera-disk").remedy == f"hasteward repair {CLUSTER.flags}"
