"""A hung server is stopped, read and released again; on an in-memory cluster."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from made_engines import made_engine

from hasteward import testing
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.reading import Absent, Known, Reading, Unread
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Authority, Remediation, TriageReport
from hasteward.pipelines.repair.advice import with_advice
from hasteward.pipelines.repair.offline_triage import mark_hanging_illegible, triage
from hasteward.pipelines.repair.rollback import undo
from hasteward.pipelines.repair.run import repair
from hasteward.ports.context import Depth
from hasteward.ports.kubernetes import CONFIG_MAPS, LEASES
from hasteward_cnpg.analyse.members import readable_when_stopped
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import (
    ClaimState,
    ClusterFacts,
    ContainerState,
    Evidence,
    MemberEvidence,
    Trouble,
)
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.plugin import plugin
from hasteward_testing.faults import FailNth, Killed, KillNth

from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at
from tests.engines.cnpg.support.heal_kit import BEHIND, DIVERGED, make

HOOKS = frozenset({"triage", "plan", "plan_stop", "heal"})
ENGINE = made_engine(plugin.info(), plugin, HOOKS)
STOP = "hasteward triage -e cnpg -c pg -n db --deep=stop"


def look(world: testing.World, depth: Depth = Depth.STOP) -> TriageReport:
    return world.triage(ENGINE, depth)


def changes(world: testing.World) -> list[str]:
    """The API writes, apart from the Lease, the journal and the helper pod."""
    ours = (LEASES.plural, CONFIG_MAPS.plural)
    return [w for w in world.kubernetes.writes if w.split()[1] not in ours and " pods hasteward-" not in w]


def test_a_hung_server_is_reported_with_the_command_that_reads_it() -> None:
    found = look(make("hanging")[1], Depth.DEEP)

    assert found.authority is Authority.UNDETERMINABLE
    (named,) = [one for one in found.diagnoses if one.id == "cnpg-server-hangs"]
    assert (named.member, named.remedy) == ("pg-3", STOP)


def test_a_hung_server_is_fenced_its_pod_deleted_its_files_read_and_all_is_undone() -> None:
    truth, world = make("hanging")
    before = truth.annotations(world.kubernetes)

    found = look(world)

    assert found.healthy
    assert (truth.annotations(world.kubernetes), world.unfinished, world.helpers) == (before, False, [])
    assert changes(world) == [
        "patch clusters pg",
        "patch clusters pg",
        "delete pods pg-3",
        "patch clusters pg",
        "patch clusters pg",
    ]
    seen = "while pg-3 was stopped: the Cluster names pg-1, and no other member has a commit that it lacks"
    assert seen in world.reporter.steps()


def test_a_branch_of_its_own_is_seen_and_nothing_is_lost() -> None:
    truth, world = make("hanging")
    truth.volumes["pg-3"]["pgdata"] = DIVERGED

    found = look(world)

    assert found.authority is Authority.DIVERGED
    assert truth.volumes["pg-3"]["pgdata"] == DIVERGED


def test_a_repair_goes_on_with_what_it_has_read() -> None:
    _, world = make("hanging")
    context = replace(world.context(), depth=Depth.STOP)

    result = repair(ENGINE, context, world.cluster, None, RepairRequest(escrow=False))

    assert (result.well, result.treated) == (True, ())


def test_a_server_that_was_never_ready_is_stopped_after_the_heal_timeout_as_triage_advises() -> None:
    truth, world = make("hanging")
    truth.more_status["pg-3"] = never_ready(world)
    truth.tick(world.kubernetes)
    context = world.context()
    context = replace(context, tuning=replace(context.tuning, heal_seconds=60))
    assert STOP in [one.remedy for one in triage(ENGINE, context, world.cluster).diagnoses]

    triage(ENGINE, replace(context, depth=Depth.STOP), world.cluster)

    assert "delete pods pg-3" in changes(world)


def never_ready(world: testing.World) -> dict[str, Any]:
    """The status of a pod that was created two minutes ago."""
    since = (world.clock.now() - timedelta(seconds=120)).isoformat()
    unready = {"type": "Ready", "status": "False", "lastTransitionTime": since}
    return {"startTime": since, "conditions": [unready]}


def test_if_it_hangs_again_a_person_may_decide_to_overwrite_it() -> None:
    truth, world = make("hanging")
    truth.stubborn.add("pg-3")

    found = with_advice(ENGINE, replace(world.context(), depth=Depth.STOP), look(world))

    (remedy,) = filter(None, (one.remedy for one in found.diagnoses))
    assert "(captured first): hasteward repair -e cnpg -c pg -n db -i 3 --force --deep=stop" in remedy


def test_force_stops_it_in_a_new_pod_too_but_never_overwrites_it_without_a_capture() -> None:
    truth, world = make("hanging")
    truth.stubborn.add("pg-3")
    truth.more_status["pg-3"] = never_ready(world)
    truth.tick(world.kubernetes)
    context = replace(world.context(), depth=Depth.STOP)

    with pytest.raises(Refused, match="nothing is overwritten without a capture"):
        repair(ENGINE, context, world.cluster, None, RepairRequest(3, force=True, escrow=False))


@pytest.mark.parametrize(
    ("then", "now"),
    [
        pytest.param({"authority": Authority.UNDETERMINABLE}, {}, id="a read failed"),
        pytest.param({"authority": Authority.LEADER_NOT_PRIMARY}, {}, id="it has the latest data"),
        pytest.param({}, {"primaries": ("pg-2",)}, id="the primary has changed"),
        pytest.param({}, {"donors": ("pg-1",)}, id="another member has gone down"),
    ],
)
def test_nobody_may_decide_if_more_is_unknown(then: dict[str, Any], now: dict[str, Any]) -> None:
    again = look(make("hanging")[1], Depth.DEEP)
    read = replace(again, authority=Authority.PROVABLE)

    assert mark_hanging_illegible(again, read, {"pg-3"}).illegible == ("pg-3",)
    assert mark_hanging_illegible(replace(again, **now), replace(read, **then), {"pg-3"}).illegible == ()


def test_a_restart_that_ends_in_a_crash_loop_is_not_waited_for() -> None:
    truth, world = make("down")
    truth.stubborn.add("pg-3")

    def once_restarted(_call: str) -> None:
        if "delete pods pg-3" in world.kubernetes.writes:
            truth.more_status.setdefault("pg-3", never_ready(world))

    world.on_call = once_restarted
    started = world.clock.monotonic()

    result = repair(ENGINE, world.context(), world.cluster, None, RepairRequest(escrow=False))

    assert result.after is not None
    assert [one.remediation for one in result.treated] == [Remediation.RESTART]
    assert "cnpg-restart-in-vain" in [one.id for one in result.after.diagnoses]
    assert world.clock.monotonic() - started < world.context().tuning.heal_seconds


def test_without_a_primary_no_advice_leads_to_a_repair_or_back_to_triage() -> None:
    truth, world = make("down")
    truth.crashing |= {"pg-1", "pg-2"}
    truth.tick(world.kubernetes)
    describe = "kubectl describe pod pg-{} -n db".format

    assert {one.remedy for one in look(world, Depth.PLAIN).diagnoses} == {STOP.removesuffix("=stop")}
    assert {one.remedy for one in look(world, Depth.DEEP).diagnoses} == set(map(describe, (1, 2, 3)))
    with pytest.raises(Refused) as refused:
        repair(ENGINE, world.context(), world.cluster, None, RepairRequest(escrow=False))
    assert refused.value.hint == describe(1)


def test_the_primary_is_never_stopped() -> None:
    truth, world = make()
    truth.hanging.add("pg-1")
    truth.tick(world.kubernetes)

    assert look(world).authority is Authority.UNDETERMINABLE
    assert changes(world) == []


def test_beside_a_primary_that_hangs_too_nobody_is_stopped() -> None:
    truth, world = make("hanging")
    truth.hanging.add("pg-1")
    truth.tick(world.kubernetes)

    assert look(world).authority is Authority.UNDETERMINABLE
    assert (changes(world), world.reporter.warnings()) == ([], ["triage.not_stopped"])


@pytest.mark.parametrize("fault", [pytest.param(FailNth, marks=pytest.mark.long), KillNth])
def test_after_a_kill_at_many_calls_the_server_is_released_or_undo_releases_it(
    fault: Callable[[int], Any],
) -> None:
    """A sample; `TestStopsAtLength` has the full sweep."""
    resumed = 0
    for nth in itertools.count(1, 7):
        truth, world = make("hanging")
        before = truth.annotations(world.kubernetes)
        world.on_call = struck = fault(nth)
        with contextlib.suppress(HastewardError, Killed):
            look(world)
        if not struck.struck:
            break
        world.next_run()
        resumed += world.unfinished
        undo(ENGINE, world.context(), world.cluster)
        assert (truth.annotations(world.kubernetes), world.unfinished) == (before, False), struck.struck
        assert truth.volumes["pg-3"]["pgdata"].commits >= BEHIND.commits
    assert nth > 50
    assert fault is FailNth or resumed > 0


# --- who may be stopped -----------------------------------------------------------------------------------

HUNG = replace(UP, ready=False)
NO_ANSWER: Reading[Any] = Unread("no answer")


def evidence(member: MemberEvidence, **cluster: Any) -> Evidence:
    facts: ClusterFacts = replace(cluster_of("pg-1", "pg-3"), **cluster)
    first = MemberEvidence(
        "pg-1", named=True, pod=Known(UP, "pods"), server=Known(primary_at(Lsn(9)), "psql")
    )
    return Evidence(Known(facts, "api"), Known(2, "api"), (first, member))


def third(**change: Any) -> MemberEvidence:
    claim: Reading[ClaimState] = Known(ClaimState.BOUND, "api")
    made = MemberEvidence("pg-3", named=True, pod=Known(HUNG, "pods"), server=NO_ANSWER, claim=claim)
    return replace(made, **change)


def test_a_running_unread_member_may_be_stopped() -> None:
    assert [one.name for one in readable_when_stopped(evidence(third()))] == ["pg-3"]
    (named,) = [one for one in report(make()[1].cluster, evidence(third())).diagnoses if one.member == "pg-3"]
    assert named.id == "cnpg-server-hangs"


@pytest.mark.parametrize(
    ("member", "cluster"),
    [
        pytest.param(third(pod=Known(UP, "pods")), {}, id="it is ready"),
        pytest.param(third(pod=Known(replace(HUNG, terminating=True), "pods")), {}, id="it goes already"),
        pytest.param(
            third(pod=Known(replace(HUNG, container=ContainerState.WAITING), "pods")),
            {},
            id="it does not run",
        ),
        pytest.param(third(pod=Known(replace(HUNG, fresh=True, unready=9.0), "pods")), {}, id="it starts"),
        pytest.param(third(pod=Known(replace(HUNG, age=9.0), "pods")), {}, id="its container has just begun"),
        pytest.param(third(pod=Absent("there is none")), {}, id="it has no pod"),
        pytest.param(third(claim=Known(ClaimState.LOST, "api")), {}, id="its volume is lost"),
        pytest.param(third(server=Known(primary_at(Lsn(9)), "psql")), {}, id="it answers"),
        pytest.param(third(), {"fenced": frozenset({"*"})}, id="somebody has fenced it"),
        pytest.param(third(), {"current_primary": "pg-3"}, id="it is the primary"),
        pytest.param(third(), {"target_primary": "pg-3"}, id="it is about to be"),
    ],
)
def test_a_member_that_must_not_be_stopped_is_left_running(
    member: MemberEvidence, cluster: dict[str, Any]
) -> None:
    assert readable_when_stopped(evidence(member, **cluster)) == ()


def test_a_member_that_should_have_started_long_ago_may_be_stopped() -> None:
    late = third(pod=Known(replace(HUNG, fresh=True, unready=601.0), "pods"))
    assert [one.name for one in readable_when_stopped(evidence(late))] == ["pg-3"]


def test_one_whose_log_says_why_it_does_not_start_may_be_stopped_at_once() -> None:
    pod = Known(replace(HUNG, fresh=True, unready=40.0), "pods")
    stuck = third(pod=pod, troubles=frozenset({Trouble.WAL_REMOVED}))
    assert [one.name for one in readable_when_stopped(evidence(stuck))] == ["pg-3"]


def test_of_a_cluster_that_was_not_read_nobody_is_stopped() -> None:
    assert readable_when_stopped(replace(evidence(third()), cluster=Unread("no answer"))) == ()
