"""What the operator says about its repairs is true everywhere, also after it was restarted."""

from __future__ import annotations

import pytest
from fast_operator import NAMESPACE, FastOperator, Fate

from hasteward.domain.errors import ExitCode
from hasteward.ports.kubernetes import Json
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.runners.jobs import JOBS

DRY_RUN = "hasteward repair -e toy -c box -n db --dry-run"
FAILS = Fate(minutes=1, status=ExitCode.FAILED, error="heal.timeout", message="it did not come back")
REFUSED = Fate(minutes=1, status=ExitCode.REFUSED, error="plan.full", message="it is full", hint="enlarge it")


def with_torn_member(fate: Fate) -> FastOperator:
    def fate_of(kind: TaskKind, _job: Json) -> Fate:
        return fate if kind is TaskKind.REPAIR else Fate()

    site = FastOperator(triages=1, mode="repair", triageSchedule="* * * * *", backupSchedule="", fate=fate_of)
    site.toy.harm("torn", "box-3")
    site.restart()  # The first triage may have been under way.
    return site


def watch(site: FastOperator, minutes: int) -> None:
    for _ in range(minutes):
        site.wait_for_triage()


def commands(site: FastOperator) -> list[str]:
    repairs = (job["metadata"] for job in site.jobs if job["metadata"]["name"].startswith("repair"))
    return [metadata["annotations"][f"{PREFIX}command"] for metadata in repairs]


def codes(site: FastOperator) -> list[str]:
    return [reason.code for reason in site.status().reasons]


def test_a_refusal_that_needs_a_person_shows_everywhere_until_the_member_is_healthy() -> None:
    site = with_torn_member(REFUSED)
    watch(site, 10)
    site.restart()
    watch(site, 9)

    assert site.started(TaskKind.REPAIR) == ["12:06"]
    assert not [text for text in site.events("NotRepairedYet") if "next one" in text]
    assert site.events("RepairNeedsDecision") == [
        f"RepairNeedsDecision: the automatic repair is refused: it is full [{DRY_RUN}]"
    ]
    first = site.status().reasons[0]
    assert (first.code, first.hint, first.next) == ("repair.refused", "enlarge it", DRY_RUN)
    assert site.condition("NeedsAttention")["reason"] == "RepairRefused"
    assert [labels for labels in site.metric("needs_attention") if "repair.refused" in labels]

    site.toy.servers.files["box-3"]["live"] = site.toy.servers.live
    assert codes(site) == []
    watch(site, 1)
    assert (site.metric("needs_attention"), site.status(published=True).reasons) == ({}, ())


def idle(*, unhealthy: str = "box-3", waiting: tuple[str, ...] = ()) -> Fate:
    """A repair that treats no member, as for a PostgreSQL replica whose volume is full."""
    facts = {"treated": {}, "done": [], "waiting": list(waiting), "settled": "", "unhealthy": [unhealthy]}
    return Fate(minutes=1, status=ExitCode.UNHEALTHY, facts=facts)


def test_a_repair_that_can_do_nothing_for_its_member_needs_a_person() -> None:
    site = with_torn_member(idle())
    watch(site, 19)

    assert site.started(TaskKind.REPAIR) == ["12:06"]
    assert not [text for text in site.events("NotRepairedYet") if "next one" in text]
    events = site.events("RepairFailed") + site.events("RepairNeedsDecision")
    assert [text.partition(" [")[0] for text in events] == [
        "RepairFailed: the repair has changed nothing, and the cluster is not healthy",
        "RepairNeedsDecision: the automatic repair is refused: no repair can help box-3",
    ]


@pytest.mark.parametrize("fate", [idle(waiting=("waiting for box-3: it starts",)), idle(unhealthy="box-2")])
def test_a_repair_that_finds_its_member_recovering_or_recovered_needs_no_person(fate: Fate) -> None:
    site = with_torn_member(fate)
    watch(site, 9)

    assert (site.started(TaskKind.REPAIR), site.events("RepairNeedsDecision")) == (["12:06"], [])


def test_the_delay_keeps_growing_across_restarts() -> None:
    site = with_torn_member(FAILS)
    for minutes in (8, 11, 21):
        watch(site, minutes)
        site.restart()
    watch(site, 39)

    assert site.started(TaskKind.REPAIR) == ["12:06", "12:17", "12:38", "13:19"]
    assert codes(site) == ["health.unhealthy"]


def test_a_failed_repair_of_an_earlier_release_delays_the_next() -> None:
    site = with_torn_member(FAILS)
    watch(site, 7)
    site.kill()
    name = next(job["metadata"]["name"] for job in site.jobs if job["metadata"]["name"].startswith("repair"))
    site.api.patch(JOBS, NAMESPACE, name, {"metadata": {"annotations": {f"{PREFIX}memo": None}}})

    site.restart()
    watch(site, 10)

    assert site.started(TaskKind.REPAIR) == ["12:06", "12:17"]


def test_another_member_is_repaired_meanwhile_without_the_one_that_failed() -> None:
    site = with_torn_member(FAILS)
    watch(site, 7)
    site.toy.harm("torn", "box-2")
    facts = {"treated": {"box-2": "reseed"}, "unhealthy": ["box-3"]}
    site.fate = lambda _kind, _job: Fate(minutes=1, status=ExitCode.UNHEALTHY, facts=facts)

    watch(site, 7)

    assert site.started(TaskKind.REPAIR) == ["12:06", "12:13"]
    assert ["--leave=box-3" in command for command in commands(site)] == [False, True]
    assert (len(site.events("RepairFailed")), len(site.events("RepairSucceeded"))) == (1, 1)
