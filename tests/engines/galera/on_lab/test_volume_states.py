"""From every state of a member's volume, ``next:`` leads to a healthy cluster, on real servers."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from way_out import Way

from hasteward_lab.conformance.commandline import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand
from hasteward_lab.scenarios import galera
from hasteward_lab.scenarios.model import Write
from hasteward_lab.walker import Patient

from tests.engines.galera.support.galera_site import MEMBERS, Site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1500)]

Harm = Callable[[Lab, str], None]


def _lose(*patterns: str) -> Harm:
    def harm(lab: Lab, pod: str) -> None:
        lab.shut_down(pod)
        lab.wait(lambda: not lab.chaos.server(pod)["runs"], 90)
        for pattern in patterns:
            lab.chaos.lose(pod, pattern)

    return harm


def _damage(lab: Lab, pod: str) -> None:
    """Without the schema mysql the image's entry point fails, so the member never asks for a transfer."""
    _lose("mysql")(lab, pod)
    lab.chaos.corrupt(pod, "ibdata1", how="ones")


def _half_copy(lab: Lab, pod: str) -> None:
    lab.chaos.lose_pvc(pod)
    lab.wait(lambda: pod in lab.pods and "SST started on joiner" in lab.chaos.log(pod), 120)
    lab.stop(pod)


def _deny(lab: Lab, pod: str) -> None:
    assert lab.exec(pod, ["chmod", "0", "/var/lib/mysql/ibdata1"]).returncode == 0
    _lose()(lab, pod)


def _fill(lab: Lab, pod: str) -> None:
    lab.fill(pod, 0)
    lab.stop(pod)


STATES: dict[str, Harm] = {
    "damaged": _damage,
    "without-a-table": _lose("lab/ledger.*"),
    "empty": _lose("./"),
    "half-deleted": _lose("ibdata1", "lab"),
    "only-configuration": _lose("ib*", "aria*", "mysql", "sys", "performance_schema", "lab"),
    "half-copied": _half_copy,
    "unreadable": _deny,
    "full": _fill,
}


@pytest.fixture(scope="module")
def shared_lab() -> Iterator[Lab]:
    with hand.well(volume_size="256Mi") as lab:
        galera.write(lab, Write(pod="db-0", mark="before"))
        yield lab


@pytest.fixture
def lab(shared_lab: Lab) -> Lab:
    hand.suspend(shared_lab, on=False)
    hand.healthy(shared_lab, 240)
    return shared_lab


def walk(lab: Lab, folder: Path, *, choice: int, allows_refusals: bool = False) -> Way:
    with Hasteward.on(lab, folder) as tool:
        cheap_repository(tool.repository)
        tool.patience = 900
        patient = Patient(
            tool,
            Site.where,
            acknowledged={"before"},
            held=lambda: {name: galera.member(lab, name).marks for name in MEMBERS},
            captured=lambda _ordinal: set(),
            patience=180,
        )
        way = Way(patient, choice=choice, decides=True, allows_refusals=allows_refusals)
        try:
            way.run()
        finally:
            print(*way.transcript, sep="\n\n", flush=True)  # shown if the test fails
    return way


def cases(*states: str) -> list[object]:
    """The first state runs in CI."""
    return [states[0], *(pytest.param(state, marks=pytest.mark.long) for state in states[1:])]


# A member that lacks only a table starts and is Synced, so triage has nothing to see.
@pytest.mark.parametrize("state", cases(*(state for state in STATES if state != "without-a-table")))
def test_the_primary_of_a_cluster_that_serves(lab: Lab, state: str, tmp_path: Path) -> None:
    name = lab.primary
    STATES[state](lab, name)
    lab.start(name)
    if state == "damaged":
        lab.wait(lambda: _is_in_crash_loop(lab, name), 120)

    way = walk(lab, tmp_path, choice=int(state == "unreadable"))

    if state == "damaged":
        assert [command.partition(" -i ")[2] for command in way.commands] == [f"{name[-1]} --force"]


def _is_in_crash_loop(lab: Lab, pod: str) -> bool:
    (status,) = [row for row in lab.pod(pod)["status"]["containerStatuses"] if row["name"] == "mariadb"]
    return status["restartCount"] > 3 and "running" not in status["state"]


@pytest.mark.parametrize(
    "state",
    cases("without-a-table", *(state for state in STATES if state not in {"without-a-table", "half-copied"})),
)
def test_the_member_that_stopped_last_in_a_cluster_that_is_down(lab: Lab, state: str, tmp_path: Path) -> None:
    """It has the highest seqno, and `safe_to_bootstrap`. The operator is suspended, or it would be first."""
    hand.suspend(lab)
    lab.wait(lambda: hand.condition(lab, "Ready", "reason") == "Suspended", 120)
    for name in ("db-0", "db-1"):
        _lose()(lab, name)
    STATES[state](lab, "db-2")
    for name in MEMBERS:
        lab.start(name)

    way = walk(lab, tmp_path, choice=int(state == "unreadable"), allows_refusals=True)

    # A server that starts on nothing but configuration files drops their position, and then counts as empty.
    if state != "only-configuration":
        assert bool(way.decision) is (state not in {"empty", "full"})
