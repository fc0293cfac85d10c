"""What a repair would do, and when it would do nothing. The text of plans is asserted here only."""

from __future__ import annotations

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.plan import Reversal
from hasteward_galera.plan.kinds import StepKind

from tests.engines.galera.support.galera_kit import OTHER, Stage, gvwstate, node


def crashed(stage: Stage, restarts: int = 9) -> None:
    stage.world.among("db-0", "db-1")
    three = tuple(node(n) for n in range(3))
    stage.world.stop("db-2", gvwstate=gvwstate(*three), view=three, view_names=(), restarts=restarts)


def steps(stage: Stage) -> list[str]:
    return [step.text for step in stage.approval.plans[-1].steps]


def test_any_member_is_made_anew_without_an_outage(stage: Stage) -> None:
    """A StatefulSet scales down only from the end, so it is deleted while its pods are orphaned."""
    crashed(stage)

    result = stage.plan()

    assert result.dry_run
    assert steps(stage)[1:] == [
        "suspend the MariaDB and wait until the operator is idle",
        "delete the StatefulSet and keep all pods running (--cascade=orphan)",
        "delete pod db-2; the others go on serving",
        "read the position of db-2 again while its server is stopped",
        "start a helper pod on the volumes of db-2, once no other pod uses them",
        "delete the data of db-2: there may be no space to keep it beside the new",
        "let db-2 only join (no 1-bootstrap.cnf), and db-1 send it all its data, an SST (9-donor.cnf)",
        "delete the helper pod on the volumes of db-2",
        "set GaleraReady to False until db-2 is Synced, so that probes do not end a long transfer",
        "recreate the StatefulSet, which adopts the pods and creates the missing one",
        "wait until db-2 is Synced in the same component as the others",
        "set GaleraReady to True, or a resumed operator would stop all members",
        "resume the MariaDB",
        "delete 9-donor.cnf from the volumes of db-2, once it is Synced",
    ]
    assert stage.api.writes[0].startswith("create pods hasteward-db-2-")
    assert [write for write in stage.api.writes if "pods hasteward-" not in write] == []


def test_everything_before_the_volume_is_emptied_can_be_taken_back(stage: Stage) -> None:
    crashed(stage)
    stage.plan()

    lasting = next(act for act in stage.planned.acts if act.reversal is Reversal.FORWARD_ONLY)
    assert (lasting.kind, lasting.member) == (StepKind.CLEAR, "db-2")


def test_an_untargeted_repair_treats_the_member_that_needs_it(stage: Stage) -> None:
    stage.world.among("db-0", "db-2")
    stage.world.servers["db-1"].primary = False
    stage.world.servers["db-1"].view = tuple(node(n) for n in range(3))
    stage.world.servers["db-1"].view_names = ("db-0", "db-1", "db-2")

    stage.plan()

    assert steps(stage) == [
        "delete pod db-1; its StatefulSet recreates it on the same volume",
        "wait until db-1 is Synced in the same component as the others",
    ]


def test_the_member_with_all_data_starts_and_everything_before_that_can_be_undone(stage: Stage) -> None:
    stage.world.kill(100, 102, 101)

    stage.plan()

    assert steps(stage) == [
        "suspend the MariaDB",
        "keep new pods from starting, by a scheduling gate in the StatefulSet",
        "delete all pods and wait until no server runs",
        "wait until the operator is idle, or cannot start another member",
        "read the position of every member, unless it was read since they are stopped",
        "remove bootstrap flags and the last view from db-0, so that it can only join",
        "remove bootstrap flags and the last view from db-2, so that it can only join",
        "write 1-bootstrap.cnf and safe_to_bootstrap: 1 on db-1",
        (
            "remove the scheduling gate from db-1, which starts the cluster;"
            " GaleraReady is False meanwhile, so that no probe ends a long transfer"
        ),
        "wait until db-1 accepts writes in a Primary component",
        "if the primary is not ready, point Service db-primary at db-1 without waiting for its probes",
        "remove 1-bootstrap.cnf from db-1, so that it only joins after its next restart",
        "keep members in service while they send their data (availableWhenDonor)",
        (
            "start the other members once they can resolve db-1, and wait until db-0 is Synced in the same"
            " component as db-1"
        ),
        "wait until db-2 is Synced in the same component as db-1",
        "set availableWhenDonor back",
        "remove the copies of the files that were changed",
        "set GaleraReady to True once the pods are ready, or the resumed operator would stop all members",
        "let Service db-primary follow the probes again",
        "resume the MariaDB",
    ]
    reversals = [step.reversal for step in stage.approval.plans[-1].steps]
    assert reversals.index(Reversal.FORWARD_ONLY) == 8


def test_a_branch_is_given_up_only_by_force_and_after_its_capture(stage: Stage) -> None:
    stage.world.among("db-0", "db-1")
    stage.world.among("db-2")
    stage.world.servers["db-2"].uuid = OTHER

    with pytest.raises(Refused, match="the members have diverged"):
        stage.plan()
    with pytest.raises(Refused, match="discards the branch of db-2"):
        stage.plan(instance=2)
    stage.plan(instance=2, force=True)

    kinds = stage.planned.kinds()
    assert stage.planned.members(StepKind.CAPTURE) == ["db-2"]
    assert kinds[kinds.index(StepKind.CAPTURE) + 1] == StepKind.CLEAR
    assert stage.approval.plans[-1].gives_up == (
        "the branch of db-2, its data at 99999999:100, last with db-2; captured first",
    )


@pytest.mark.parametrize(
    ("number", "match"), [(0, "db-0 is the primary"), (1, "discards the branch of db-1")]
)
def test_no_force_overwrites_the_side_that_is_kept_without_a_donor(
    stage: Stage, number: int, match: str
) -> None:
    stage.world.among("db-0", "db-1")
    stage.world.among("db-2")

    with pytest.raises(Refused, match=match):
        stage.plan(instance=number, force=number == 0)


def test_without_a_component_nobody_is_overwritten(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.primary = False

    with pytest.raises(Refused, match="no healthy member"):
        stage.plan(instance=1, force=True)


def test_a_policy_that_deletes_volumes_stops_the_repair(stage: Stage) -> None:
    crashed(stage)
    stage.world.retention = "Delete"

    with pytest.raises(Refused, match="scaling down deletes volumes") as caught:
        stage.plan()

    assert caught.value.code == "plan.retention"


def test_a_member_that_only_crashed_is_waited_for(stage: Stage) -> None:
    crashed(stage, restarts=1)

    result = stage.plan()

    assert result.waiting == ("waiting for db-2: the kubelet restarts its container (CrashLoopBackOff)",)
