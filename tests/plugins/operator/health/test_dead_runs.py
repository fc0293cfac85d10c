"""The operator reports and ends what dead runs have left. No triage is scheduled in these tests."""

from __future__ import annotations

from dataclasses import replace

import pytest
from fast_operator import FastOperator, Fate
from killed_repairs import hold_lease, kill_repair, use_pausing_toy

from hasteward.domain.errors import ExitCode
from hasteward.pipelines.common.journal import StoredJournal, load_journal
from hasteward.ports.kubernetes import CONFIG_MAPS
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_testing.toy.world import CLUSTER

REPAIR = "hasteward repair -e toy -c box -n db"


def operator(mode: str = "repair", *, limit: int = 10) -> FastOperator:
    """All its Jobs are killed after a minute."""
    site = FastOperator(mode=mode, limit=limit)
    site.fate = lambda _kind, _job: Fate(1, None)
    use_pausing_toy(site)
    return site


def attempts(site: FastOperator) -> list[str]:
    lines = []
    for job in site.jobs:
        arguments = job["spec"]["template"]["spec"]["containers"][0]["args"]
        if arguments[0] == "repair":
            assert not {"--force", "--yes", "--no-escrow"} & set(arguments)
            lines.append(job["status"]["startTime"][11:16] + (" unpause" if "--unpause" in arguments else ""))
    return lines


def reasons(site: FastOperator) -> list[tuple[str, str]]:
    return [(reason.code, reason.next) for reason in site.status(published=True).reasons]


def journal_of(site: FastOperator) -> StoredJournal:
    journal = load_journal(site.toy.context(), CLUSTER)
    assert journal
    return journal


def test_a_repair_is_resumed_then_unpaused_and_then_tried_less_and_less_often() -> None:
    site = operator()
    kill_repair(site.toy)

    site.wait(35)

    assert attempts(site) == ["12:01", "12:02 unpause", "12:13", "12:14 unpause", "12:35"]
    assert site.jobs[-1]["spec"]["backoffLimit"] == 0


def test_a_new_leader_continues_where_the_last_one_was() -> None:
    site = operator()
    kill_repair(site.toy)

    for _ in range(13):
        site.kill()
        site.wait(1)
        site.restart()

    assert attempts(site) == ["12:01", "12:02 unpause", "12:13"]


def test_another_interrupted_repair_does_not_inherit_the_delay() -> None:
    site = operator()
    kill_repair(site.toy)
    site.wait(5)

    journal = site.api.objects[CONFIG_MAPS.title, "db", "hasteward-toy-box"]
    journal["metadata"]["creationTimestamp"] = site.clock.now().isoformat()
    site.wait(1)

    assert attempts(site) == ["12:01", "12:02 unpause", "12:06"]


def test_an_attempt_that_gave_way_to_another_run_is_repeated() -> None:
    site = operator()
    site.fate = lambda _kind, _job: Fate(1, ExitCode.REFUSED, "lease.held")
    kill_repair(site.toy)

    site.wait(3)

    assert attempts(site) == ["12:01", "12:03"]


def test_a_resumption_does_not_wait_for_a_free_place() -> None:
    site = operator(limit=0)
    kill_repair(site.toy)

    site.wait(1)

    assert attempts(site) == ["12:01"]


@pytest.mark.parametrize("holder", ["the first run", "a run that resumes", "a backup"])
def test_nothing_starts_beside_a_live_run_but_a_backup_hides_no_pause(holder: str) -> None:
    site = operator()
    run = kill_repair(site.toy)
    if holder == "a run that resumes":
        journal_of(site).take_over()
        run = f"{site.toy.runs:016x}"
    hold_lease(site, "other" if holder == "a backup" else run, minutes=3)

    site.wait(3)
    assert reasons(site) == ([("repair.paused", REPAIR)] if holder == "a backup" else [])
    assert len(site.events()) == len(reasons(site))
    site.wait(1)

    assert attempts(site) == ["12:04"]


def test_a_fence_that_protects_data_is_left_to_a_person() -> None:
    site = operator()
    kill_repair(site.toy)
    journal = journal_of(site)
    journal.set(journal.records, held="box-3 has commits of its own")

    site.wait(3)

    assert attempts(site) == []
    assert "failover is off; box-3 has commits of its own" in site.events("FailoverOff")[0]


@pytest.mark.parametrize("mode", ["triage", "disabled"])
def test_other_modes_only_report_it_until_it_ends_also_to_a_role_that_reads_no_journal(mode: str) -> None:
    site = operator(mode)
    kill_repair(site.toy)
    site.wait(2)

    site.api.denied = {("get", "configmaps")}
    assert reasons(site) == [("repair.paused", REPAIR)]
    assert site.events("FailoverOff")[0].endswith(f"failover is off [{REPAIR}]")
    site.api.denied = set()
    site.toy.undo(site.toy.engine)
    site.wait(1)

    site.api.denied = {("get", "configmaps")}
    assert (reasons(site), site.metric("needs_attention"), attempts(site)) == ([], {}, [])


def test_status_needs_no_operator() -> None:
    site = operator()
    site.kill()
    site.cluster("box")
    kill_repair(site.toy)

    assert reasons(site) == [("repair.paused", REPAIR)]
    site.api.denied = {("get", "configmaps")}
    assert reasons(site) == [("repair.unread", "hasteward triage -e toy -c box -n db")]


def test_a_repair_that_pauses_nothing_is_resumed_too() -> None:
    site = FastOperator(mode="repair")
    kill_repair(site.toy)

    site.wait(1)

    assert (site.started(TaskKind.REPAIR), reasons(site)) == (["12:01"], [("repair.interrupted", REPAIR)])


def test_a_scratch_cluster_is_reported_once_its_run_is_dead() -> None:
    site = operator()
    hold_lease(site, "recovery", minutes=2, cluster=replace(CLUSTER, name="past"))
    use_pausing_toy(site, scratch=("past",))

    site.wait(2)
    assert (reasons(site), site.events()) == ([], [])
    site.wait(1)

    assert reasons(site) == [("scratch.abandoned", "hasteward discard past -e toy -c box -n db")]
    assert len(site.events("ScratchClusterLeft")) == 1
