"""No server is Primary: which member bootstraps, whether operator or repair does it, and the refusals."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.report import Authority, Remediation, TriageReport
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.evidence import NeedsStop
from hasteward_galera.plan.bootstrap import stop_outage
from hasteward_galera.plan.kinds import StepKind

from tests.engines.galera.support.galera_evidence import member, seen
from tests.engines.galera.support.galera_kit import CLUSTER, OTHER, ZERO, Stage, U, found, grastate, ids, node

REPAIR = "hasteward repair -e galera -c db -n db"


def latch(stage: Stage, message: str = "Galera not ready", minutes: int = 1) -> None:
    """Set GaleraReady=False: the operator has started its recovery."""
    stage.world.latch, stage.world.ready_message = "False", message
    stage.world.latched = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC) - timedelta(minutes=minutes)


def remedies(report: TriageReport) -> list[str]:
    return [one.remediation.value for one in report.assessments]


def test_stopping_the_servers_leaves_an_existing_suspension_alone() -> None:
    evidence = seen(member(0, files=NeedsStop("its server may start")), suspended=True)

    (treatment,) = stop_outage(CLUSTER, evidence, analyse(evidence)).treatments

    assert [act.kind for act in treatment.acts] == [StepKind.GATE, StepKind.STOP_ALL]


def test_triage_names_the_repair_as_the_next_command(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)

    plain, deep = stage.triage(), stage.triage(deep=True)

    assert found(plain, "galera-all-down").remedy == REPAIR
    assert found(deep, "galera-all-down").remedy == REPAIR
    assert remedies(deep) == ["none", "bootstrap", "none"]
    assert deep.assessments[0].reason == "it joins once db-1 has started the cluster"


# --- the operator's own recovery --------------------------------------------------------------------------


def test_a_recovery_by_the_operator_that_goes_well_is_left_alone(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)
    latch(stage)

    result = stage.plan()

    assert [plan.steps[0].text for plan in stage.approval.plans] == ["watch the operator's recovery"]
    assert result.waiting[0] == "waiting for db-0: mariadb-operator is recovering the cluster"
    assert found(stage.triage(deep=True), "galera-operator-recovery").remedy == REPAIR


def test_a_recovery_that_is_past_its_first_step_may_take_longer(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)
    latch(stage, minutes=3)
    stage.world.recovery = {"recovered": {"db-1": {"uuid": U, "seqno": 102}}}

    assert "galera-operator-stuck" not in ids(stage.triage())


def test_while_the_operator_stops_the_members_nobody_is_told_to_delete_a_claim(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.terminating = True
    latch(stage)

    reason = stage.triage(deep=True).authority_reason

    assert "db-0: its server is being stopped" in reason
    assert "delete PVC" not in reason


def test_servers_that_the_operator_has_started_are_described_in_plain_words(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.answers = server.ready = False
    latch(stage)
    stage.world.recovery = {
        kind: {name: {"uuid": U, "seqno": seqno} for name in stage.world.servers}
        for kind, seqno in (("state", -1), ("recovered", 100))
    }

    report = stage.triage()

    waits = found(report, "galera-not-primary").evidence[0]
    assert waits == "db-0: its server accepts no connections yet (ERROR 2002)"
    assert found(report, "galera-operator-recovery").evidence[-1].endswith("3 members and 3 positions")


def test_the_positions_of_a_past_recovery_are_not_shown_for_members_that_serve(stage: Stage) -> None:
    stage.world.recovery = {"recovered": {"db-0": {"uuid": U, "seqno": 7}}}

    assert "galeraRecovery" not in " ".join(stage.triage().assessments[0].evidence)


@pytest.mark.parametrize(
    ("message", "minutes", "galera"),
    [
        ("Error reconciling Galera: recovery status not completed", 1, {}),
        ("error getting state: 1 error occurred: agent returned 500 for Pod 'db-1'", 1, {}),
        ("Galera not ready", 40, {}),
        ("Galera not ready", 3, {}),  # an agent cannot read grastate.dat, and the status does not say so yet
        ("Galera not ready", 1, {"recovery": {"enabled": False}}),
    ],
)
def test_a_recovery_that_is_stuck_is_taken_over(
    stage: Stage, message: str, minutes: int, galera: dict[str, Any]
) -> None:
    stage.world.kill(100, 102, 101)
    latch(stage, message, minutes)
    stage.world.galera = galera

    stage.plan()

    assert stage.planned.members(StepKind.FIRST) == ["db-1"]
    assert found(stage.triage(deep=True), "galera-operator-stuck").remedy == REPAIR


def test_op1082_the_operator_waits_for_a_pod_that_finds_no_node(stage: Stage) -> None:
    """The data of db-2 can be read, but its pod stays Pending, so the recovery never ends by itself."""
    stage.world.kill(100, 102, 101)
    stage.world.servers["db-2"].scheduled = False
    latch(stage)

    stage.plan()

    assert stage.planned.members(StepKind.FIRST) == ["db-1"]
    stuck = found(stage.triage(deep=True), "galera-operator-stuck")
    assert stuck.summary.endswith("it waits for db-2, whose pod cannot be scheduled")


def test_op1701_the_operator_would_start_from_an_empty_volume_because_its_flag_says_so(stage: Stage) -> None:
    """A volume was lost in the outage. The new one is empty, and its grastate.dat has safe_to_bootstrap."""
    stage.world.kill(100, 102, 0)
    stage.world.stop(
        "db-2", recovered=(ZERO, -1), grastate=grastate(ZERO, -1, 1), gvwstate="", view=(), schemas=()
    )
    latch(stage)

    report = stage.triage(deep=True)
    stage.plan()

    assert "db-2, which has safe_to_bootstrap" in found(report, "galera-operator-unsafe").summary
    assert stage.planned.members(StepKind.FIRST) == ["db-1"]


def test_a_forced_bootstrap_that_was_left_set_would_start_an_outdated_member(stage: Stage) -> None:
    stage.world.kill(90, 102, 101)
    latch(stage)
    stage.world.galera = {"recovery": {"enabled": True, "forceClusterBootstrapInPod": "db-0"}}

    stage.plan()

    assert StepKind.UNFORCE in stage.planned.kinds()
    assert stage.planned.members(StepKind.FIRST) == ["db-1"]
    assert "galera-operator-unsafe" in ids(stage.triage(deep=True))


def test_a_mariadb_that_a_person_suspended_stays_suspended(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)
    stage.world.spec = {"suspend": True}

    stage.plan()

    assert "resume the MariaDB" not in [step.text for step in stage.approval.plans[-1].steps]
    assert "the MariaDB stays suspended, as it was before" in stage.approval.plans[-1].notes


# --- what other members have ------------------------------------------------------------------------------


def test_op1108_a_member_whose_transfer_was_aborted_is_never_started_from(stage: Stage) -> None:
    """Both joiners were killed during their SST. What is left of them is captured, and db-0 starts."""
    stage.world.kill(100, 0, 0)
    for name in ("db-1", "db-2"):
        stage.world.stop(name, transfer=True, grastate=grastate(ZERO), gvwstate="", recovered=(U, 999))

    stage.plan()

    kinds = stage.planned.kinds()
    assert stage.planned.members(StepKind.FIRST) == ["db-0"]
    assert stage.planned.members(StepKind.CAPTURE) == stage.planned.members(StepKind.JOIN) == ["db-1", "db-2"]
    assert StepKind.CAPTURE not in kinds[kinds.index(StepKind.FIRST) :]


def test_op1905_a_higher_seqno_of_another_history_does_not_win(stage: Stage) -> None:
    """db-2 was once started alone and has a UUID of its own; the operator compares its seqno all the same."""
    stage.world.kill(100, 102, 0)
    stage.world.stop("db-2", recovered=(OTHER, 5000), uuid=OTHER, view=(node(2, 7),), view_names=("db-2",))

    with pytest.raises(Refused, match="db-2 has another history") as caught:
        stage.plan()
    assert f"{REPAIR} --promote 1 --force" in caught.value.hint
    with pytest.raises(Refused, match="promoting db-1 gives up the branch of db-2"):
        stage.plan(promote=1)
    with pytest.raises(Refused, match="always captured"):
        stage.plan(promote=1, force=True, escrow=False)


@pytest.mark.parametrize(("chosen", "captured"), [(1, ["db-1", "db-2"]), (2, ["db-2", "db-1"])])
def test_a_person_chooses_between_two_histories_and_every_branch_is_captured_first(
    stage: Stage, chosen: int, captured: list[str]
) -> None:
    stage.world.kill(100, 102, 0)
    stage.world.stop("db-2", recovered=(OTHER, 5000), uuid=OTHER, view=(node(2, 7),), view_names=("db-2",))

    stage.plan(promote=chosen, force=True)

    kinds = stage.planned.kinds()
    assert stage.planned.members(StepKind.CAPTURE) == captured, "db-0 has nothing that db-1 lacks"
    assert kinds.index(StepKind.STOP_ALL) < kinds.index(StepKind.CAPTURE)
    assert stage.planned.members(StepKind.FIRST) == [f"db-{chosen}"]


def test_data_without_a_position_is_started_only_by_a_person(stage: Stage) -> None:
    """All servers restarted under the zero UUID and took writes, so none can be shown to be the latest."""
    for name in ("db-0", "db-1", "db-2"):
        stage.world.stop(name, recovered=(ZERO, -1), grastate=grastate(ZERO), gvwstate="", view=())

    report = stage.triage(deep=True)

    assert report.authority is Authority.DIVERGED
    assert found(report, "galera-all-down").remedy == REPAIR
    stage.plan(promote=2, force=True)
    assert len(stage.planned.members(StepKind.CAPTURE)) == 3


def test_a_member_that_is_only_likely_to_be_behind_is_given_up_by_a_person(stage: Stage) -> None:
    """db-2 was down for long, and the others were restarted meanwhile: no process links their data."""
    stage.world.kill(100, 102, 0)
    for name in ("db-0", "db-1"):
        stage.world.servers[name].start = 2
    stage.world.among("db-0", "db-1")
    for name in ("db-0", "db-1"):
        stage.world.stop(name)
    stage.world.stop("db-2", recovered=(U, 50))

    result = stage.plan()

    assert result.skipped[1].endswith(
        "but db-2 may have data that it lacks; to start the cluster from it nevertheless: --promote 1 --force"
    )
    stage.plan(promote=1, force=True)
    assert "db-2" in stage.planned.members(StepKind.CAPTURE)


def test_of_two_members_with_the_same_data_the_one_with_space_on_its_volume_starts(stage: Stage) -> None:
    stage.world.kill(102, 102, 101)
    stage.world.servers["db-0"].free = 0

    stage.plan()
    assert stage.planned.members(StepKind.FIRST) == ["db-1"]

    stage.world.servers["db-1"].free = 0
    with pytest.raises(Refused, match="the volume of db-0 is full") as caught:
        stage.plan()
    assert caught.value.code == "plan.full"


# --- refusals ---------------------------------------------------------------------------------------------


def test_a_member_that_cannot_be_read_stops_the_repair_by_name(stage: Stage) -> None:
    """Bootstrapping from seqno 50522 would lose 4262 transactions on the unreadable member."""
    stage.world.kill(50522, 50522, 54784)
    stage.world.servers["db-2"].recovered = None

    with pytest.raises(Refused) as caught:
        stage.plan()

    assert "db-2 was not shut down cleanly, and its position was not recovered" in caught.value.message
    assert "delete PVC" not in caught.value.message, "that would destroy what can be captured"


def test_a_deleted_claim_is_proof_that_its_data_is_given_up(stage: Stage) -> None:
    stage.world.kill(100, 102, 0)
    stage.world.stop("db-2", pod=False, claim=False)

    stage.plan()

    assert stage.planned.members(StepKind.FIRST) == ["db-1"]


def test_a_policy_that_deletes_volumes_on_a_scale_down_stops_the_repair(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)
    stage.world.retention = "Delete"

    with pytest.raises(Refused, match="scaling down deletes volumes") as caught:
        stage.plan()
    assert caught.value.code == "plan.retention"


def test_the_latest_data_on_a_volume_past_the_end_of_the_set_is_not_left_behind(stage: Stage) -> None:
    """The MariaDB was scaled down to 2 while db-2 had the latest data."""
    stage.world.kill(100, 101, 102)
    stage.world.replicas = 2

    with pytest.raises(Refused, match="db-2 is not part of the cluster any more") as caught:
        stage.plan()
    assert caught.value.hint.endswith("""-p '{"spec":{"replicas":3}}'""")


def test_members_that_only_do_not_reach_each_other_are_waited_for(stage: Stage) -> None:
    """All have the data; making one Primary before the network heals would cause a split brain."""
    for server in stage.world.servers.values():
        server.primary, server.state, server.size = False, "Initialized", 1

    report = stage.triage()

    assert remedies(report) == ["wait"] * 3
    assert found(report, "galera-not-primary").remedy.startswith("kubectl logs db-0")
    assert "do not reach each other" in found(report, "galera-not-primary").summary


def test_one_server_that_runs_without_the_others_is_started_with_them(stage: Stage) -> None:
    """Two of three were killed, and the third takes no writes."""
    stage.world.kill(100, 100, 100)
    alive = stage.world.servers["db-0"]
    alive.runs, alive.primary, alive.state, alive.size = True, False, "Initialized", 1

    report = stage.triage(deep=True)

    assert remedies(report) == [Remediation.BOOTSTRAP.value, "none", "none"]
    assert found(report, "galera-not-primary").remedy == REPAIR


def test_nobody_is_told_to_resume_an_operator_that_would_overwrite_a_branch(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)
    stage.world.stop("db-2", recovered=(OTHER, 5), pod=False)
    stage.world.spec = {"suspend": True}

    report = stage.triage(deep=True)

    assert found(report, "galera-suspended").remedy == REPAIR
    assert {one.remedy for one in report.diagnoses} == {REPAIR, "kubectl describe statefulset db -n db"}
