"""Safeguards against known failure modes of PostgreSQL repairs; on in-memory clusters."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from typing import Any

import pytest
from made_engines import made_engine
from plans import Planner

from hasteward import testing
from hasteward.domain.errors import Refused
from hasteward.domain.reading import Absent, Known, Unread
from hasteward.domain.repair import RELEASE, RepairRequest
from hasteward.domain.report import Authority, Remediation
from hasteward.pipelines.repair.decision import GateRefusal, GateRule
from hasteward.pipelines.repair.gates import decide
from hasteward.pipelines.repair.run import RepairResult
from hasteward.ports.context import Depth
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.remedy import is_lost
from hasteward_cnpg.collect import files as reading
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import ClaimState, Evidence, Trouble
from hasteward_cnpg.facts import shell
from hasteward_cnpg.facts.files import Presence, parse_inspection
from hasteward_cnpg.facts.logs import troubles
from hasteward_cnpg.facts.scratch import Captured, settings
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import FENCED_INSTANCES, RECONCILIATION
from hasteward_cnpg.restore.gates import check_cluster
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.cnpg.support.heal_kit import CLUSTER, SICK, make
from tests.engines.cnpg.support.hidden_model import Event, Sight, World, played, shown

ENGINE = made_engine(plugin.info(), plugin, frozenset({"triage", "plan", "heal"}))


def repair(world: testing.World, **request: Any) -> RepairResult:
    return world.repair(ENGINE, RepairRequest(escrow=False, **request))


#: pg-2 was promoted next to the primary with all of its commits, and is ahead of it.
AHEAD: tuple[Event, ...] = (
    ("write", "pg-1", "pg-1", 2),
    ("replicate", "pg-2", "pg-1", 2),
    ("replicate", "pg-3", "pg-1", 2),
    ("promote", "pg-2", "pg-2", 1),
    ("write", "pg-2", "pg-2", 1),
)


def ahead(*troubled: str) -> Evidence:
    world: World = played(AHEAD)
    sights = [Sight(streaming=False) for _ in range(3)]
    evidence = shown(world, sights)
    members = tuple(
        replace(one, troubles=frozenset({Trouble.DISK_FULL})) if one.name in troubled else one
        for one in evidence.members
    )
    return replace(evidence, members=members)


# --- triage -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("state", [testing.HEALTHY, *SICK])
def test_a_plain_triage_writes_nothing(state: str) -> None:
    """Triage creates a helper pod only on request, and never fences, scales or deletes."""
    _, world = make(state)

    world.triage(ENGINE)

    assert world.kubernetes.writes == []


def test_files_are_read_in_english_whatever_the_image_speaks() -> None:
    """Translated labels of pg_controldata would not be parsed."""
    truth, world = make("down")
    said: list[list[str]] = []
    run = truth.run

    def spy(api: FakeKubernetes, pod: PodRef, argv: list[str]) -> Result:
        said.append(argv)
        return run(api, pod, argv)

    truth.run = spy  # type: ignore[method-assign]
    repair(world)

    scripts = [argv for argv in said if reading.LOOK in argv or reading.WALK in argv]
    assert scripts
    assert all("LC_ALL=C" in argv for argv in scripts)


def test_what_the_primary_writes_while_files_are_read_is_no_reason_to_promote_who_has_it_too() -> None:
    """If the primary's position is older than the files it is compared with, the member seems to be ahead."""
    truth, world = make("down")
    walk = truth._walk

    def written_meanwhile(*words: Any) -> Result:
        primary = truth.volumes["pg-1"]["pgdata"]
        end = primary.end + 0x1000
        truth.volumes["pg-1"]["pgdata"] = replace(primary, end=end, commits=primary.commits | {(2, end)})
        truth.volumes["pg-3"]["pgdata"] = truth.cloned()
        return walk(*words)

    truth._walk = written_meanwhile  # type: ignore[method-assign]
    found = world.triage(ENGINE, Depth.DEEP)

    assert "written_meanwhile" in truth.ran
    assert (found.authority, found.newest) == (Authority.PROVABLE, ("pg-1", "pg-3"))
    assert "promote" not in " ".join(one.remedy for one in found.diagnoses)


@pytest.mark.parametrize(
    ("line", "trouble"),
    [
        ("requested timeline 5 is not a child of this server's history", Trouble.NOT_A_CHILD),
        ("requested WAL segment 000000020000000000000009 has already been removed", Trouble.WAL_REMOVED),
        ("could not locate a valid checkpoint record", Trouble.NO_CHECKPOINT),
    ],
)
def test_cnpg_4990_cnpg_10419_what_the_log_says_of_a_member_that_cannot_follow_is_understood(
    line: str, trouble: Trouble
) -> None:
    """The operator still reports such a cluster as healthy while the replica keeps restarting."""
    record = {"record": {"error_severity": "FATAL", "message": line}}

    assert troubles([json.dumps(record)]) == {trouble}
    record["record"]["error_severity"] = "LOG"
    assert troubles([json.dumps(record)]) == frozenset()


def test_what_an_old_primary_says_while_pg_rewind_recovers_it_is_understood() -> None:
    """The server runs under pg_rewind then, so its messages arrive as plain text."""

    def line(severity: str) -> str:
        said = f"2026-12-22 21:25:40.296 UTC [387] {severity}:  could not locate a valid checkpoint record"
        return json.dumps({"level": "info", "logger": "pg_rewind", "msg": said, "pipe": "stderr"})

    assert troubles([line("PANIC")]) == {Trouble.NO_CHECKPOINT}
    assert troubles([line("LOG")]) == frozenset()


def test_cnpg_4990_a_diverged_replica_is_rewound_without_manual_work_on_its_volume() -> None:
    truth, world = make("stray")

    result = repair(world)

    assert [one.remediation for one in result.treated] == [Remediation.REWIND]
    assert (result.after is not None and result.after.healthy, truth.residue()) == (True, {})


def test_cnpg_10419_a_replica_whose_wal_is_gone_is_recloned() -> None:
    _, world = make("stuck")

    result = repair(world)

    assert [one.remediation for one in result.treated] == [Remediation.RESEED]
    assert result.after is not None
    assert result.after.healthy


def test_a_member_without_a_checkpoint_is_never_merely_restarted() -> None:
    """Its slot retains the WAL, yet it would panic after every restart."""
    evidence = shown(
        played(AHEAD[:3]),
        [Sight(), Sight(), Sight(running=False, troubles=frozenset({Trouble.NO_CHECKPOINT}))],
    )

    (_, _, third) = analyse(evidence).assessments
    assert (third.remediation, third.reason) == (
        Remediation.RESEED,
        "its server finds no valid checkpoint and cannot start",
    )


def test_whether_a_member_runs_and_is_ready_is_told_of_each() -> None:
    """Guards depend on these fields, and would not fire if they were unset."""
    _, world = make("down")

    found = world.triage(ENGINE)

    told = {one.member: (one.details["running"], one.details["ready"]) for one in found.assessments}
    assert told == {"pg-1": (True, True), "pg-2": (True, True), "pg-3": (False, False)}


# --- who must not be touched ------------------------------------------------------------------------------


def test_no_restore_over_a_primary_that_lacks_what_another_holds() -> None:
    evidence = ahead()

    for force in (False, True):
        with pytest.raises(Refused) as caught:
            check_cluster(CLUSTER, evidence, analyse(evidence), force=force)
        assert (caught.value.code, "pg-2 has 1 commit" in caught.value.message) == (
            "restore.authority",
            True,
        )


def test_the_member_that_holds_the_newest_data_is_not_touched_for_its_full_disk() -> None:
    """Unfenced, the operator would rewind it onto the stale primary; its promotion is named instead."""
    found = report(CLUSTER, ahead("pg-2"))
    second = next(one for one in found.assessments if one.member == "pg-2")

    assert (found.authority, second.remediation) == (Authority.LEADER_NOT_PRIMARY, Remediation.NONE)
    for request in (
        RepairRequest(),
        RepairRequest(2, force=True),
        RepairRequest(2, force=True, escrow=False),
    ):
        decision = decide(found, request)
        assert isinstance(decision, GateRefusal)
        assert decision.rule in {GateRule.LEADER_NOT_PRIMARY, GateRule.AUTHORITY}
    remedies = {one.id: one.remedy for one in found.diagnoses if one.member == "pg-2"}
    assert remedies["cnpg-disk-full"] == "hasteward triage -e cnpg -c pg -n db --deep"
    assert remedies["cnpg-authority-not-primary"] == "hasteward repair -e cnpg -c pg -n db --promote 2"


def test_a_claim_that_could_not_be_read_is_no_lost_volume() -> None:
    """Otherwise the operator would be asked to delete a volume that still exists."""
    claims = [Known(ClaimState.LOST, "claims"), Absent("no such claim"), Unread("timed out")]

    assert [is_lost(claim) for claim in claims] == [True, True, False]
    assert not is_lost(Known(ClaimState.TERMINATING, "claims"))


def test_no_script_deletes_single_wal_segments() -> None:
    """Deleting single segments can remove the checkpoint's segment or the history files."""
    scripts = [text for name, text in vars(shell).items() if name.isupper() and isinstance(text, str)]
    scripts += [text for name, text in vars(reading).items() if name.isupper() and isinstance(text, str)]
    deletes = [line for text in scripts for line in text.splitlines() if re.search(r"\brm\b", line)]

    assert deletes
    assert [line for line in deletes if re.search(r"pg_wal|\.history|\*\.partial|[0-9A-F]{8}", line)] == []


# --- the repair ---


def test_the_primary_is_found_anew_before_it_is_cloned_from() -> None:
    """The primary's address may have changed since the triage."""
    truth, world = make("stuck")
    status, identify = truth._status, truth._identify
    asked: list[str] = []

    def moved(api: FakeKubernetes, name: str) -> dict[str, Any]:
        address = {"podIP": "10.0.7.7"} if name == "pg-1" and world.approval.plans else {}
        return status(api, name) | address

    def answers(api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        asked.append(words[0])
        return identify(api, pod, [words[0].replace("10.0.7.7", "10.0.0.1")])

    truth._status, truth._identify = moved, answers  # type: ignore[method-assign]

    repair(world)

    assert asked
    assert all("host=10.0.7.7 " in words for words in asked)


def test_a_clone_has_no_connection_settings_that_override_the_operators() -> None:
    """pg_basebackup -R would write a primary_conninfo with paths that only the helper pod has."""
    assert "-R" not in re.findall(r"(?<=\s)-\w+", shell.CLONE)
    for script in (shell.CLONE, shell.REWIND):
        assert "primary_conninfo|primary_slot_name|restore_command" in script
        assert 'finish "$' in script


def test_data_is_created_for_its_owner_only_and_lost_and_found_is_ignored() -> None:
    for script in (shell.CLONE, shell.REWIND, shell.ADOPT):
        assert "umask 077" in script
    listing = parse_inspection("@@presence\nlisted\n@@inside\n./lost+found\n@@beside\n./lost+found\n@@end\n")
    assert (listing.presence, listing.beside) == (Presence.EMPTY, ())


def test_a_member_that_holds_nothing_is_given_a_clone_and_not_left_to_loop() -> None:
    truth, world = make("empty")

    result = repair(world)

    assert (result.after is not None and result.after.healthy, "pg-3" in truth.crashing) == (True, False)


def test_a_scratch_server_neither_follows_nor_archives_nor_logs_elsewhere() -> None:
    found = Captured(
        "pg-3", "postgresql:17", major=17, size=1, follows=True, timeline=2, end=None, tablespaces={}
    )
    told = dict(one.split("=", 1) for one in settings(found))
    asked = ("primary_conninfo", "archive_mode", "restore_command", "logging_collector", "ssl")

    assert [told[name] for name in asked] == ["", "off", "false", "off", "off"]


def test_reconciliation_is_paused_before_the_pod_is_deleted_and_resumed_before_it_returns() -> None:
    _, world = make("stuck, no room")
    planned, world.approval.answer = Planner(plugin), False

    world.repair(planned.engine, RepairRequest(escrow=False))

    assert [(act.kind, act.args["of"]) if act.kind == RELEASE else act.kind for act in planned.acts] == [
        *(
            StepKind.FENCE,
            StepKind.PAUSE,
            StepKind.REMOVE,
            StepKind.HELPER,
            StepKind.VERIFY,
            StepKind.EMPTY,
            StepKind.CLONE,
            StepKind.ADOPT,
        ),
        *((RELEASE, kind) for kind in (StepKind.HELPER, StepKind.PAUSE, StepKind.FENCE)),
        StepKind.REJOIN,
    ]


def test_reconciliation_is_paused_only_while_a_member_is_cloned() -> None:
    truth, world = make("stuck")
    clone, seen = truth._clone, []

    def looked(api: FakeKubernetes, pod: PodRef, argv: list[str]) -> Result:
        seen.append(truth.annotations(api))
        return clone(api, pod, argv)

    truth._clone = looked  # type: ignore[method-assign]
    repair(world)

    assert [one.get(RECONCILIATION) for one in seen] == ["disabled"]
    assert [json.loads(one[FENCED_INSTANCES]) for one in seen] == [["pg-3", "pg-9"]]
    left = truth.annotations(world.kubernetes)
    assert (left.get(RECONCILIATION), json.loads(left[FENCED_INSTANCES])) == (None, ["pg-9"])


def test_a_helper_pod_has_the_account_and_labels_of_the_clusters_pods() -> None:
    """It needs their service account and labels to pass policies, and must not chown the whole volume."""
    truth, world = make("stuck")
    clone, met = truth._clone, []

    def seen(api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        met.append(api.objects[PODS.title, "db", pod.name])
        return clone(api, pod, words)

    truth._clone = seen  # type: ignore[method-assign]
    repair(world)
    (body,) = met

    assert body["spec"]["serviceAccountName"] == "pg"
    assert body["metadata"]["labels"]["cnpg.io/cluster"] == "pg"
    assert "cnpg.io/podRole" not in body["metadata"]["labels"], "or it would be taken for a member"
    assert body["spec"]["securityContext"] == {"fsGroup": 26, "fsGroupChangePolicy": "OnRootMismatch"}


def test_the_triage_after_a_repair_waits_until_the_member_streams() -> None:
    """An immediate triage would probe volumes that starting pods still hold."""
    _, world = make("stuck")

    repair(world)

    before_look = [write for write in world.kubernetes.writes if write.startswith("create pods hasteward-pg")]
    assert len(before_look) <= 1, "one for the first look, and none for the last"


def test_a_member_in_its_back_off_is_made_again_at_once() -> None:
    truth, world = make("down")
    uid = world.kubernetes.objects[PODS.title, "db", "pg-3"]["metadata"]["uid"]

    repair(world)

    assert world.kubernetes.objects[PODS.title, "db", "pg-3"]["metadata"]["uid"] != uid
    assert truth.streams(world.kubernetes, "pg-3")
