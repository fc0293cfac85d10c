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

from tests.engines.galera.support.galera_site import await_applied, old_password

pytestmark = [pytest.mark.servers, pytest.mark.sweep(1), pytest.mark.timeout(1500)]

Change = Callable[[Lab], object]
#: Causes that no command can fix: what triage must report, and how the cause is removed.
OBSTACLES: dict[str, tuple[str, Change]] = {
    "exec-forbidden": ("pods/exec", Lab.clear_faults),
    "flow-control-stall": ("commits hang on all members: flow control waits for db-", await_applied),
    "frozen": ("db-1 is unknown: its container runs, but its server does not", lambda lab: lab.kill("db-1")),
    "partition-each-alone": ("the members do not reach each other", lambda lab: lab.chaos.heal()),
    "root-password-differs": ("the probes log in as root@'%' with the password in Secret", old_password),
}
#: Undo lab-only conditions: a real kubelet neither holds a container down nor leaves a pod unscheduled.
LIFTED: dict[str, Change] = {
    "aborted-transfer": lambda lab: lab.start("db-2"),
    "disk-full": lambda lab: lab.start("db-2"),
    "exec-forbidden": lambda lab: lab.start("db-2"),
    "force-left-set": lambda lab: lab.start("db-0"),
    "lost-gcache": lambda lab: lab.start("db-1"),
    "recovery-deadlock": Lab.clear_faults,
    "stale-bootstrap-file": lambda lab: lab.start("db-1"),
}
NAMES = sorted({one.name.removeprefix("galera-") for one in load.all_scenarios("galera")})
#: the least number of choices; servers that were killed together may add those of the zero UUID
CHOICES = {"zero-uuid": 3, "lineage-split": 2, "same-uuid-split": 2}
#: the operator would start the cluster from db-2, which lacks rows
WRONG_FLAG = ("stale-safe-flag", "empty-volume-with-flag")


@contextlib.contextmanager
def once(holds: Callable[[], bool], act: Callable[[], object]) -> Iterator[None]:
    """Act in the background as soon as something holds."""

    def watch() -> None:
        while not over.wait(0.5):
            if holds():
                act()
                return

    over = threading.Event()
    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        over.set()
        watcher.join()


def partition_of_one_pod(lab: Lab) -> contextlib.AbstractContextManager[None]:
    """Keep db-2 partitioned until its pod is deleted; otherwise Galera would end the split by
    overwriting it.
    """

    def uid() -> str:
        return next(
            (row["metadata"]["uid"] for row in lab.get("pods") if row["metadata"]["name"] == "db-2"), ""
        )

    first = uid()
    return once(lambda: uid() != first, lab.chaos.heal)


def time_to_read(lab: Lab) -> contextlib.AbstractContextManager[None]:
    """Keep a new db-2 pod unschedulable until the StatefulSet is scaled down.

    The operator restarts db-2 as the source within half a minute, which a triage can take on a busy machine.
    """
    lab.add_fault("unschedulable", name="db-2")
    path = f"/apis/apps/v1/namespaces/{lab.namespace}/statefulsets/db"
    return once(lambda: not lab.client.call("GET", path)["spec"]["replicas"], lab.clear_faults)


@contextlib.contextmanager
def patient(name: str, folder: Path, *changes: Change) -> Iterator[Patient]:
    with patient_of(load.scenario(f"galera-{name}"), folder) as (lab, sick), partition_of_one_pod(lab):
        if name in OBSTACLES:
            words, lift = OBSTACLES[name]
            done = sick.hasteward("triage", *sick.where, "--context", "repair")
            assert done.returncode, done.stdout
            assert words in done.stdout + done.stderr
            lift(lab)
            if name not in LIFTED:  # the lab's operator would not leave them the time to come back
                lab.wait_ready(timeout=120)
        with time_to_read(lab) if name in WRONG_FLAG else contextlib.nullcontext():
            for change in (*changes, LIFTED.get(name, id), Lab.operator_up):
                change(lab)
            sick.hasteward.patience = 600
            yield replace(sick, patience=180)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name == "desynced" else pytest.mark.long) for name in NAMES]
)
def test_the_advice_leads_to_health(name: str, tmp_path: Path) -> None:
    walks = every_choice(lambda: patient(name, tmp_path))

    assert len(walks) >= CHOICES.get(name, 1)
    assert name not in WRONG_FLAG or not walks[0].choices, "nothing may have to be given up"


def _chooses_wrongly(lab: Lab) -> None:
    lab.operator_up()
    lab.wait(lambda: lab.cluster_object()["status"].get("galeraRecovery", {}).get("bootstrap"), 120)
    assert lab.cluster_object()["status"]["galeraRecovery"]["bootstrap"]["pod"] == "db-2"


@pytest.mark.parametrize(
    "name",
    [pytest.param(name, marks=() if name == "stale-safe-flag" else pytest.mark.long) for name in WRONG_FLAG],
)
def test_a_recovery_that_has_chosen_the_wrong_member_is_stopped(name: str, tmp_path: Path) -> None:
    (walk,) = every_choice(lambda: patient(name, tmp_path, _chooses_wrongly))

    assert '"replicas":0' in walk.commands[1], walk.transcript
    assert not walk.choices, walk.transcript


def _too_small(lab: Lab) -> None:
    for pod in ("db-0", "db-1"):
        lab.fill(pod, 60 * 1024 * 1024)


def _cannot_grow(lab: Lab) -> None:
    lab.client.call("PATCH", "/apis/storage.k8s.io/v1/storageclasses/lab", {"allowVolumeExpansion": False})


@pytest.mark.parametrize(
    ("changes", "last"),
    [
        ((_too_small,), "kubectl patch"),
        pytest.param((_too_small, _cannot_grow), "kubectl delete pvc", marks=pytest.mark.long),
    ],
    ids=["grows", "cannot-grow"],
)
def test_a_volume_that_is_too_small_gets_larger(
    changes: tuple[Change, ...], last: str, tmp_path: Path
) -> None:
    (walk,) = every_choice(lambda: patient("hangs-on-full-volume", tmp_path, *changes))

    assert walk.commands[-1].startswith(last), walk.transcript
