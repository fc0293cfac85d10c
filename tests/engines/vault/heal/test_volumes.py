"""Every state of a member's volume has a way out; in memory."""

from __future__ import annotations

import gc
import itertools
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from hasteward import Authority, Depth, Refused, Remediation, TriageReport
from hasteward.ports.kubernetes import PODS
from hasteward_testing.repository import FakeRepository
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_kit import CLUSTER, Stage, run
from tests.engines.vault.support.vault_volumes import STATES, DamagedWorld
from tests.engines.vault.support.vault_way import VaultWay, follow
from tests.support.workloads import NO_ROOM, without_room

ILLEGIBLE = {"store deleted", "half copied", "overwritten"}
EMPTY = {"empty", "only configuration"}


def walked(states: Mapping[str, str]) -> VaultWay:
    """Follow the advice, and check that files were lost only as it had said."""
    world = DamagedWorld()
    world.harm(states)
    way = follow(world.patient())
    gc.collect()  # each command freezes the garbage before it
    transcript = "\n\n".join(way.transcript)
    for name in world.wiped:
        if states.get(name) == "unreadable":
            assert any(f"--discard-branch {name[-1]}" in command for command in way.commands), transcript
        elif states.get(name) != "deleted while it runs":
            assert name in world.captured(), transcript
    assert not any("--force" in command and "--yes" in command for command in way.commands), transcript
    return way


@pytest.mark.parametrize("member", ["bao-0", "bao-2"], ids=["leader", "follower"])
@pytest.mark.parametrize("state", STATES)
def test_with_a_quorum_the_advice_leads_to_health(state: str, member: str) -> None:
    way = walked({member: state})

    assert (way.stop, bool(way.commands)) == ("", True)
    assert bool(way.decision) == (state in {*ILLEGIBLE, "unreadable", "deleted while it runs"})


@pytest.mark.parametrize("state", STATES)
def test_without_a_quorum_only_data_that_cannot_be_read_is_a_hard_stop(state: str) -> None:
    way = walked({"bao-0": state, "bao-1": "empty"})

    assert bool(way.stop) == (state == "unreadable"), "\n\n".join(way.transcript)


@pytest.mark.parametrize("state", ["empty", "half copied"])
def test_without_any_data_the_way_out_is_a_backup(state: str) -> None:
    way = walked({"bao-0": state, "bao-1": "empty", "bao-2": "empty"})

    assert "restore a backup" in way.stop


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("first", STATES)
def test_every_combination_ends_at_health_or_at_a_named_decision(first: str) -> None:
    for second, third in itertools.combinations_with_replacement(("", *STATES), 2):
        states = {f"bao-{number}": state for number, state in enumerate((first, second, third)) if state}
        way = walked(states)
        has_sound_member = not second
        assert not way.stop or not has_sound_member or "unreadable" in states.values(), states


def staged(states: Mapping[str, str]) -> Stage:
    world = DamagedWorld()
    world.harm(states)
    stage = Stage(world)
    stage.api = world.api
    stage.context = replace(stage.context, kubernetes=world.api)
    return stage


def triaged(stage: Stage, depth: Depth = Depth.PLAIN) -> TriageReport:
    return plugin.triage(replace(stage.context, depth=depth), CLUSTER)


def test_a_wiped_member_is_reported_as_such_and_not_only_as_sealed() -> None:
    report = triaged(staged({"bao-2": "empty"}))

    assert [(finding.id, finding.summary) for finding in report.diagnoses if finding.member == "bao-2"] == [
        ("vault-member-empty", "bao-2 has lost its data: its volume is empty"),
        ("vault-sealed", "bao-2 is sealed"),
    ]
    assert report.assessments[2].role == "empty"


@pytest.mark.parametrize(
    ("state", "joins", "findings", "remediation"),
    [
        ("store deleted", True, ["vault-member-joining"], Remediation.WAIT),
        ("store deleted", False, ["vault-files-damaged", "vault-sealed"], Remediation.NONE),
        ("log deleted", True, ["vault-sealed"], Remediation.WAIT),
    ],
)
def test_a_member_that_waits_for_its_data_is_not_called_damaged(
    state: str, joins: bool, findings: list[str], remediation: Remediation
) -> None:
    stage = staged({"bao-2": state})
    stage.world.servers["bao-2"].joins = joins

    report = triaged(stage)

    assert [finding.id for finding in report.diagnoses if finding.member == "bao-2"] == findings
    assert report.assessments[2].remediation is remediation


def test_the_advice_for_a_joining_member_names_the_log_of_the_leader() -> None:
    stage = staged({"bao-2": "store deleted"})
    stage.world.servers["bao-2"].joins = True

    (finding,) = (finding for finding in triaged(stage).diagnoses if finding.member == "bao-2")

    assert "kubectl logs bao-0 " in finding.remedy


def test_a_hanging_server_without_data_is_restarted_and_keeps_its_volume() -> None:
    stage = staged({"bao-0": "empty", "bao-1": "empty"})
    stage.world.servers["bao-0"].hangs = True

    (finding,) = (finding for finding in triaged(stage).diagnoses if finding.id == "vault-may-return")

    assert finding.remedy.endswith("leave it sealed: kubectl delete pod bao-0 -n vault")


def test_wiped_members_that_had_asked_to_join_count_as_lost() -> None:
    stage = staged({"bao-2": "empty"})
    stage.world.harm({"bao-1": "empty"})

    assert stage.world.servers["bao-2"].initialized
    assert triaged(stage).authority is Authority.MAJORITY_LOST


@pytest.mark.parametrize("depth", [Depth.PLAIN, Depth.DEEP])
def test_a_container_that_is_met_between_two_crashes_gets_the_same_advice(depth: Depth) -> None:
    states = {"bao-0": "unreadable", "bao-1": "empty"}
    stage = staged(states)
    (container,) = stage.api.objects[PODS.title, "vault", "bao-0"]["status"]["containerStatuses"]
    crashed = container["state"]
    container["state"] = {"running": {}}
    stage.world.servers["bao-0"].hangs = True
    stage.context.clock.after(1, lambda: container.update(state=crashed))

    assert triaged(stage, depth).diagnoses == triaged(staged(states), depth).diagnoses


def test_only_a_deep_triage_starts_a_helper_pod_and_it_leaves_none() -> None:
    stage = staged({"bao-0": "half copied", "bao-1": "empty"})

    assert (triaged(stage).authority, stage.api.writes) == (Authority.UNDETERMINABLE, [])
    assert triaged(stage, Depth.DEEP).authority is Authority.MAJORITY_LOST
    assert stage.api.writes == ["create pods hasteward-bao-0-r1", "delete pods hasteward-bao-0-r1"]


def test_a_role_that_may_not_create_pods_still_triages() -> None:
    stage = staged({"bao-0": "half copied", "bao-1": "empty"})
    stage.api.denied.add(("create", PODS.plural))

    assert triaged(stage, Depth.DEEP).authority is Authority.UNDETERMINABLE


def test_files_that_are_not_where_a_running_server_should_have_them_do_not_count_as_lost() -> None:
    """Its storage may have another path than the volume."""
    stage = staged({"bao-0": "empty", "bao-1": "empty"})
    stage.world.servers["bao-0"].files = {}

    assert triaged(stage).authority is Authority.UNDETERMINABLE


@pytest.mark.parametrize("state", sorted({*ILLEGIBLE, "unreadable", "deleted while it runs"}))
def test_a_repair_that_names_no_member_takes_no_decision(state: str) -> None:
    stage = staged({"bao-2": state})

    result = run(stage, FakeRepository(), force=True)

    assert (result.treated, stage.world.wiped) == ((), [])


@pytest.mark.parametrize(
    ("states", "request_", "code"),
    [
        ({"bao-2": "half copied"}, {"store": None}, "gate.uncaptured"),
        ({"bao-2": "unreadable"}, {}, "plan.no_capture"),
        ({"bao-0": "half copied", "bao-1": "empty"}, {"store": None}, "gate.uncaptured"),
        ({"bao-0": "unreadable", "bao-1": "empty"}, {}, "gate.undeterminable"),
    ],
)
def test_force_overwrites_nothing_that_is_not_captured(
    states: Mapping[str, str], request_: dict[str, Any], code: str
) -> None:
    stage = staged(states)

    with pytest.raises(Refused) as refusal:
        run(stage, **{"store": FakeRepository()} | request_, instance=2, force=True)

    assert (refusal.value.code, stage.world.wiped, stage.world.told) == (code, [], {})


def test_a_bootstrap_captures_the_files_that_give_no_position() -> None:
    stage = staged({"bao-0": "half copied", "bao-1": "store deleted"})
    store = FakeRepository()

    run(stage, store, instance=2, force=True)

    captures = {snapshot.path for snapshot in store.listed if snapshot.path.endswith(".tar")}
    assert captures == {f"vault/bao/{number}-raft-data.tar" for number in range(3)}


def test_after_a_bootstrap_the_advice_is_to_unseal_and_not_to_bootstrap_again() -> None:
    stage = staged({"bao-0": "empty", "bao-1": "empty"})

    after = run(stage, FakeRepository(), instance=2, force=True).after

    assert after is not None
    assert [finding.remedy for finding in after.diagnoses if finding.id == "vault-majority-lost"] == [
        (
            "bao-2 has a raft/peers.json, and continues with it once it is unsealed:"
            " kubectl exec -it bao-2 -n vault -c openbao -- bao operator unseal"
        )
    ]
    with pytest.raises(Refused) as refusal:
        run(stage, FakeRepository())
    assert refusal.value.hint.endswith("bao-2 -n vault -c openbao -- bao operator unseal")
    assert "name the member" not in refusal.value.message


def test_crashed_members_are_read_side_by_side() -> None:
    stage = staged({"bao-0": "half copied", "bao-1": "half copied"})

    triaged(stage, Depth.DEEP)

    assert [write.split()[0] for write in stage.api.writes] == ["create"] * 2 + ["delete"] * 2


def test_helper_pods_that_find_no_node_are_waited_for_once_and_no_member_counts_as_lost() -> None:
    stage = staged({"bao-0": "half copied", "bao-1": "half copied"})
    stage.api.on_call = without_room(stage.api)
    begun = stage.context.clock.monotonic()

    report = triaged(stage, Depth.DEEP)

    assert stage.context.clock.monotonic() - begun < 40
    assert report.authority is Authority.UNDETERMINABLE
    assert not any("delete" in finding.remedy for finding in report.diagnoses)
    assert any(NO_ROOM in finding.remedy for finding in report.diagnoses)
