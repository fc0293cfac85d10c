"""On a StatefulSet that creates its pods in order, every state has a way out; in memory."""

from __future__ import annotations

import gc
import re
from dataclasses import replace
from typing import Any

import pytest

from hasteward import Refused, Remediation, RunFailed, TriageReport, Warned
from hasteward.pipelines.repair.rollback import undo
from hasteward.ports.kubernetes import CONFIG_MAPS, LEASES, PODS
from hasteward_testing.kubernetes import Result
from hasteward_testing.repository import FakeRepository
from hasteward_vault.analyse.analysis import analyse
from hasteward_vault.diagnose.starts import start_remedy
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_evidence import seen, server
from tests.engines.vault.support.vault_kit import CLUSTER, ENGINE, Stage, World, run
from tests.engines.vault.support.vault_volumes import DamagedWorld
from tests.engines.vault.support.vault_way import follow


def staged(world: DamagedWorld) -> Stage:
    stage = Stage(world)
    stage.api = world.api
    stage.context = replace(stage.context, kubernetes=world.api)
    return stage


def triaged(stage: Stage) -> TriageReport:
    """Triage, and check that no command needs a pod that does not exist."""
    report = plugin.triage(stage.context, CLUSTER)
    remedies = "\n".join(finding.remedy for finding in report.diagnoses)
    named = re.findall(r"kubectl (?:logs|exec -it|exec|describe pod|delete pod) (\S+)", remedies)
    assert [name for name in named if (PODS.title, "vault", name) not in stage.api.objects] == []
    return report


def remedy_of(stage: Stage, member: str) -> str:
    return next(found.remedy for found in triaged(stage).diagnoses if found.member == member and found.remedy)


def walk_to_health(world: DamagedWorld) -> list[str]:
    triaged(staged(world))
    way = follow(world.patient())
    gc.collect()  # each command freezes the garbage before it
    assert (way.stop, world.wiped) == ("", []), "\n\n".join(way.transcript)
    return way.commands


def default_chart(*empty: str) -> DamagedWorld:
    world = DamagedWorld(has_retry_join=False)
    world.harm(dict.fromkeys(empty, "empty"))
    return world


@pytest.mark.parametrize("survivor", ["bao-0", "bao-1", "bao-2"])
def test_any_survivor_goes_on_in_its_pod_and_the_others_join_it(survivor: str) -> None:
    world = default_chart(*({"bao-0", "bao-1", "bao-2"} - {survivor}))

    walk_to_health(world)

    assert world.stopped == [survivor]
    assert f"delete pods {survivor}" not in world.api.writes


@pytest.mark.parametrize(
    ("empty", "evicted", "created"),
    [
        (("bao-0", "bao-1"), ("bao-2",), 1),
        (("bao-0",), ("bao-1", "bao-2"), 1),
        (("bao-1", "bao-2"), ("bao-0", "bao-1", "bao-2"), 1),
        ((), ("bao-0", "bao-1", "bao-2"), 0),
    ],
)
def test_a_pod_with_data_is_created_out_of_turn_only_behind_an_empty_one(
    empty: tuple[str, ...], evicted: tuple[str, ...], created: int
) -> None:
    world = default_chart(*empty)
    world.evict(*evicted)

    commands = walk_to_health(world)

    assert sum("kubectl create" in command for command in commands) >= created
    assert created or all(command.endswith("operator unseal") for command in commands)


def test_data_without_a_pod_is_never_taken_for_lost() -> None:
    world = default_chart("bao-0", "bao-1")
    world.evict("bao-2")

    assert "operator init" not in "".join(finding.remedy for finding in triaged(staged(world)).diagnoses)


def test_without_any_pod_the_advice_is_to_look_at_the_stateful_set() -> None:
    stage = Stage()
    for name in stage.world.servers:
        stage.api.remove(PODS, "vault", name)

    assert remedy_of(stage, "bao-0") == "kubectl describe statefulset bao -n vault"


def test_the_first_command_for_the_last_empty_member_joins_it() -> None:
    world = default_chart("bao-1")
    world.voters.remove("bao-1")

    report = triaged(staged(world))

    assert [finding.id for finding in report.diagnoses] == ["vault-no-spare", "vault-not-joined"]
    assert [finding.id for finding in report.diagnoses if finding.remedy] == ["vault-not-joined"]


def test_a_missing_voter_is_not_blamed_on_a_healthy_pod() -> None:
    stage = Stage(World(voters=["bao-0", "bao-1", "bao-2", "bao-3"], contact={"bao-3": "15s"}))

    remedies = {finding.id: finding.remedy for finding in triaged(stage).diagnoses}

    assert remedies["vault-no-spare"] == "kubectl describe statefulset bao -n vault"


def killed_with_peers_file(world: DamagedWorld, *, past_no_return: bool) -> None:
    """Leave a journal, and lose the survivor's pod, as a repair did that deleted it."""
    stage = staged(world)
    is_dead = False

    def die(call: str) -> None:
        nonlocal is_dead
        is_dead |= bool(world.stopped) if past_no_return else bool(world.told)
        if is_dead:
            raise KeyboardInterrupt(call)

    world.api.on_call = die
    with pytest.raises(KeyboardInterrupt):
        run(stage, FakeRepository(), instance=2, force=True)
    world.api.on_call = lambda _call: None
    del world.api.objects[LEASES.title, "vault", "hasteward-vault-bao"]
    world.evict("bao-2")


def test_a_repair_whose_survivor_has_lost_its_pod_is_finished() -> None:
    world = default_chart("bao-0", "bao-1")
    killed_with_peers_file(world, past_no_return=True)

    with pytest.raises(Refused, match="cannot tell which member has the latest data") as refusal:
        run(staged(world), FakeRepository())
    walk_to_health(world)

    assert refusal.value.hint.endswith(" | kubectl create -n vault -f -")
    assert [key for key in world.api.objects if key[0] == CONFIG_MAPS.title] == []


def test_an_undo_that_needs_the_missing_pod_says_how_to_create_it() -> None:
    world = default_chart("bao-0", "bao-1")
    killed_with_peers_file(world, past_no_return=False)

    with pytest.raises(RunFailed, match="bao-2 has no pod") as failure:
        undo(ENGINE, staged(world).context, CLUSTER)

    assert " | kubectl create -n vault -f -\n" in failure.value.hint


def test_a_sealed_survivor_is_not_restarted() -> None:
    world = default_chart("bao-0", "bao-1")
    world.servers["bao-2"].sealed = True

    walk_to_health(world)

    assert world.stopped == []


def test_a_server_that_does_not_stop_is_to_be_restarted_by_hand_in_its_pod() -> None:
    stage = Stage(World(unstoppable=Result(b"", b"kill: not permitted", 1)))
    stage.world.lose("bao-0", "bao-1")

    with pytest.raises(RunFailed, match="bao-2 was not restarted: kill: not permitted"):
        run(stage, FakeRepository(), instance=2, force=True)

    by_hand = "kubectl exec bao-2 -n vault -c openbao -- sh -c 'kill -QUIT $(pidof bao)'"
    assert any(event.text.endswith(by_hand) for event in stage.reporter.events if isinstance(event, Warned))


def behind_a_sealed_pod(policy: str = "OrderedReady") -> Stage:
    """Of five, bao-1 is sealed and bao-2 is no longer a peer."""
    names = [f"bao-{number}" for number in range(5)]
    leader, standby = World().servers["bao-0"], World().servers["bao-1"]
    servers = {name: replace(standby, name=name) for name in names} | {"bao-0": leader}
    servers["bao-1"].sealed, servers["bao-2"].follows = True, ""
    return Stage(
        World(servers, voters=[name for name in names if name != "bao-2"], replicas=5, policy=policy)
    )


@pytest.mark.parametrize("is_approved", [True, False], ids=["run", "dry run"])
def test_a_member_is_not_rebuilt_while_its_pod_would_not_come_back(is_approved: bool) -> None:
    stage = behind_a_sealed_pod()
    stage.approval.answer = is_approved

    with pytest.raises(Refused, match="in order, and bao-1 is not ready") as refusal:
        run(stage, FakeRepository(), instance=2, force=True)

    assert (refusal.value.code, stage.approval.plans) == ("plan.not_recreated", [])


def test_triage_puts_that_rebuild_off_unless_the_policy_is_parallel() -> None:
    ordered, parallel = behind_a_sealed_pod(), behind_a_sealed_pod("Parallel")

    assert triaged(ordered).assessments[2].remediation is Remediation.WAIT
    assert remedy_of(ordered, "bao-2").startswith("bao-2 cannot be repaired yet")
    assert triaged(parallel).assessments[2].remediation is Remediation.RESEED


def test_a_pod_before_it_that_is_sealed_after_the_plan_stops_the_rebuild_before_its_first_change() -> None:
    stage = behind_a_sealed_pod()
    stage.world.servers["bao-1"].sealed = False

    def seal(_plan: Any) -> bool:
        stage.world.servers["bao-1"].sealed = True
        return True

    stage.context = replace(stage.context, approve=seal)

    with pytest.raises(Refused, match="bao-1 is not ready"):
        run(stage, FakeRepository(), instance=3, force=True)

    assert "bao-3" in stage.world.voters
    assert [write for write in stage.api.writes if "bao-3" in write] == []


def removed(world: DamagedWorld, name: str) -> DamagedWorld:
    world.voters.remove(name)
    world.servers[name].removed = world.servers[name].sealed = True
    return world


def test_a_member_that_vault_has_removed_is_captured_and_rebuilt() -> None:
    world = removed(default_chart(), "bao-2")

    way = follow(world.patient())

    assert way.commands[0] == "hasteward repair -e vault -c bao -n vault"
    assert (way.stop, world.wiped, world.captured()) == ("", ["bao-2"], {"bao-2"})


def test_a_removed_member_waits_for_the_pods_before_it() -> None:
    stage = behind_a_sealed_pod()
    stage.world.servers["bao-2"].removed = stage.world.servers["bao-2"].sealed = True

    assert remedy_of(stage, "bao-2").startswith("bao-2 cannot be rebuilt yet")


def test_a_removed_member_neither_votes_nor_continues_although_its_log_lists_it() -> None:
    stage = Stage()
    stage.world.lose("bao-0")
    stage.world.servers["bao-2"].removed = stage.world.servers["bao-2"].sealed = True

    report = triaged(stage)

    assert [
        member.member for member in report.assessments if member.remediation is Remediation.BOOTSTRAP
    ] == ["bao-1"]
    assert [finding.remedy for finding in report.diagnoses if finding.member == "bao-2"] == [""]


@pytest.mark.parametrize(
    ("advertised", "cluster_host", "address"),
    [
        ("http://10.0.0.7:8200", "bao-0.bao-internal", "http://bao-0.bao-internal:8200"),
        ("https://[fd00::7]", "bao-0.bao-internal", "https://bao-0.bao-internal"),
        ("https://[fd00::7]:8200", "[fd00::7]", "'https://[fd00::7]:8200'"),
        ("https://vault.example.com", "bao-0.bao-internal", "https://vault.example.com"),
    ],
)
def test_an_empty_member_joins_the_leader_by_its_name(
    advertised: str, cluster_host: str, address: str
) -> None:
    leader = server(0, leader_address=advertised, leader_cluster_address=f"https://{cluster_host}:8201")
    evidence = seen(leader, server(1, initialized=False))
    analysis = replace(analyse(evidence), leader="bao-0")

    assert start_remedy(CLUSTER, evidence, analysis, "bao-1").endswith(f" {address}")
