"""From every broken Galera cluster, what ``next:`` prints leads to a healthy one, on real servers."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load
from hasteward_lab.scenarios.patient import patient_of
from hasteward_lab.walker import Patient, every_choice

pytestmark = [pytest.mark.servers, pytest.mark.wide, pytest.mark.sweep(1), pytest.mark.timeout(1500)]

Change = Callable[[Lab], object]
#: their cause lies outside the cluster, or passes by itself, so triage gives nothing to run
NO_COMMAND_HELPS = {
    "exec-forbidden",
    "flow-control-stall",
    "frozen",
    "partition-each-alone",
    "root-password-differs",
}
#: ends what only the lab does: no kubelet holds a container down, or finds no node for ever
LIFTED: dict[str, Change] = {
    "aborted-transfer": lambda lab: lab.start("db-2"),
    "disk-full": lambda lab: lab.start("db-2"),
    "force-left-set": lambda lab: lab.start("db-0"),
    "lost-gcache": lambda lab: lab.start("db-1"),
    "recovery-deadlock": Lab.clear_faults,
    "stale-bootstrap-file": lambda lab: lab.start("db-1"),
}
NAMES = sorted({one.name.removeprefix("galera-") for one in load.all_scenarios("galera")} - NO_COMMAND_HELPS)
#: the least number of choices; servers that were killed together may add those of the zero UUID
CHOICES = {"zero-uuid": 3, "lineage-split": 2, "same-uuid-split": 2}
QUICK = "damaged-after-clean-stop"


@contextlib.contextmanager
def partition_of_one_pod(lab: Lab) -> Iterator[None]:
    """A partition of db-2 ends with its pod. Sooner, Galera itself would end a split, by an overwrite."""

    def uid() -> str:
        return next(
            (row["metadata"]["uid"] for row in lab.get("pods") if row["metadata"]["name"] == "db-2"), ""
        )

    def heal(first: str) -> None:
        while not over.wait(0.5):
            if uid() != first:
                lab.chaos.heal()
                return

    over = threading.Event()
    watcher = threading.Thread(target=heal, args=(uid(),))
    watcher.start()
    try:
        yield
    finally:
        over.set()
        watcher.join()


@contextlib.contextmanager
def patient(name: str, folder: Path, *changes: Change) -> Iterator[Patient]:
    with patient_of(load.scenario(f"galera-{name}"), folder) as (lab, sick), partition_of_one_pod(lab):
        for change in (*changes, LIFTED.get(name, id), Lab.operator_up):
            change(lab)
        sick.hasteward.patience = 600
        yield replace(sick, patience=180)


@pytest.mark.parametrize(
    "name", [name if name == QUICK else pytest.param(name, marks=pytest.mark.long) for name in NAMES]
)
def test_the_advice_leads_to_health(name: str, tmp_path: Path) -> None:
    walks = every_choice(lambda: patient(name, tmp_path))

    assert len(walks) >= CHOICES.get(name, 1)


def _too_small(lab: Lab) -> None:
    for pod in ("db-0", "db-1"):
        lab.fill(pod, 60 * 1024 * 1024)


def _cannot_grow(lab: Lab) -> None:
    lab.client.call("PATCH", "/apis/storage.k8s.io/v1/storageclasses/lab", {"allowVolumeExpansion": False})


@pytest.mark.long
@pytest.mark.parametrize(
    ("changes", "last"),
    [((_too_small,), "kubectl patch"), ((_too_small, _cannot_grow), "kubectl delete pvc")],
    ids=["grows", "cannot-grow"],
)
def test_a_volume_that_is_too_small_gets_larger(
    changes: tuple[Change, ...], last: str, tmp_path: Path
) -> None:
    (walk,) = every_choice(lambda: patient("hangs-on-full-volume", tmp_path, *changes))

    assert walk.commands[-1].startswith(last), walk.transcript
