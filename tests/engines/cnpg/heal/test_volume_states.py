"""From every state of a member's volume, ``next:`` leads to a healthy cluster or to a named decision."""

from __future__ import annotations

import pytest
from way_out import Way, in_this_process, way_out

from hasteward import Depth, Refused

from tests.engines.cnpg.support.busy_kit import Busy
from tests.engines.cnpg.support.heal_kit import WithADump
from tests.engines.cnpg.support.repair_kit import ENGINE, repair
from tests.engines.cnpg.support.volume_kit import STATES, Site

#: a plain repair clones a replica in these states, because it provably has nothing that the primary lacks
PROVABLE = {"removed", "emptied", "moved aside", "configuration", "without base"}
UNREADABLE = {"not permitted", "failing disk"}


def every_way(states: dict[str, str], start: str = "healthy") -> list[tuple[Site, Way]]:
    ways: list[tuple[Site, Way]] = []
    while not ways or len(ways) < len(ways[0][1].decision):
        site = Site(states, start)
        ways.append((site, way_out(site.patient(), choice=len(ways))))
    return ways


@pytest.mark.parametrize("state", STATES)
def test_a_replica_has_a_way_out(state: str) -> None:
    for site, way in every_way({"pg-3": state}):
        assert bool(way.decision) is (state not in PROVABLE), way.transcript
        has_files_to_save = state == "configuration" or state not in PROVABLE | UNREADABLE
        assert ("pg-3" in site.truth.captured) is has_files_to_save


@pytest.mark.parametrize("state", STATES)
def test_a_primary_that_the_operator_does_not_replace_has_a_way_out(state: str) -> None:
    for site, way in every_way({"pg-1": state}):
        assert way.decision, way.transcript
        if STATES[state].has_commits and state not in UNREADABLE:
            assert "pg-1" in site.truth.captured
        elif state in {"removed", "emptied"}:
            assert all("only pg-1 had, whose files are gone" in text for text in way.decision.values())


@pytest.mark.parametrize("state", ["without base", "without global", "only a WAL volume"])
def test_the_remains_of_a_former_primary_with_the_last_commits_are_captured(state: str) -> None:
    ((site, way),) = every_way({"pg-3": state}, "stopped")

    assert "-i 3 --force" in way.commands[-1]
    assert "pg-3" in site.truth.captured


@pytest.mark.parametrize(
    "states",
    [
        {"pg-2": "emptied", "pg-3": "removed"},
        {"pg-2": "half copied", "pg-3": "emptied"},
        {"pg-1": "emptied", "pg-3": "half copied"},
        {"pg-1": "without base", "pg-2": "configuration"},
    ],
    ids=lambda states: ", ".join(states.values()),
)
def test_two_damaged_members_have_a_way_out(states: dict[str, str]) -> None:
    assert every_way(states)


@pytest.mark.parametrize("state", sorted(STATES.keys() - UNREADABLE))
def test_if_no_member_has_usable_data_a_backup_is_named(state: str) -> None:
    way = way_out(Site(dict.fromkeys(("pg-1", "pg-2", "pg-3"), state)).patient())

    assert any(command.startswith("hasteward get backups") for command in way.decision), way.transcript


@pytest.mark.parametrize("state", ["full", "stuck, no room"], ids=["primary", "replica"])
def test_a_full_volume_has_a_way_out(state: str) -> None:
    busy = Busy(state)
    with busy.case() as case:
        patient = in_this_process(
            WithADump(),
            busy.world,
            case.patient.where,
            acknowledged=busy.acknowledged,
            held=case.patient.held,
            captured=case.patient.captured,
        )

        assert way_out(patient, choice=0).commands


def test_a_volume_with_a_directory_that_was_moved_aside_is_not_deleted() -> None:
    site = Site({"pg-3": "moved aside"})

    repair(site.world)

    assert "clone" in site.truth.ran, "the operator's way deletes the PVC"


@pytest.mark.parametrize("state", sorted(UNREADABLE))
def test_a_failed_read_is_a_hard_stop_that_names_the_file(state: str) -> None:
    site = Site({"pg-3": state})

    with pytest.raises(Refused, match=r"pgdata/global: .*--force does not override"):
        repair(site.world, instance=3, force=True)

    (finding,) = site.world.triage(ENGINE, Depth.DEEP).diagnoses
    assert finding.id == "cnpg-files-unreadable"
