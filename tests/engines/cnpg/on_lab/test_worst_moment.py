"""The lab's operator or kubelet acts between two steps of a repair or its rollback, on real servers."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

import pytest
import sweeps
from worst_moment import Case, Point, play, points, sweep

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load
from hasteward_lab.scenarios.patient import patient_of
from hasteward_lab.state import LabError

from tests.engines.cnpg.support.real_kit import PAUSE, Tool, returning, settle, update_status

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

#: a scenario, the member to repair, and the flags
REPAIRS = {
    "clone": ("wal-recycled-yet-ready", "pg-3", ()),
    "rewind": ("committed-past-last-checkpoint", "pg-1", ("-i", "1", "--force")),
    "promote": ("stopped-primary-ahead", "pg-1", ("--promote", "1")),
}


@dataclass
class Moves:
    """`acknowledged` loses the `own` rows of the target if a move hands them to the operator."""

    lab: Lab
    target: str
    acknowledged: set[str]
    own: set[str]

    def _role(self, name: str) -> str:
        try:
            return "standby" if self.lab.psql(name, "SELECT pg_is_in_recovery()") == "t" else "primary"
        except LabError:
            return ""

    def _paused(self) -> bool:
        return PAUSE in (self.lab.cluster_object()["metadata"].get("annotations") or {})

    def serving(self) -> set[str]:
        return {name for name in self.lab.pods if name.startswith("pg-") and self._role(name)}

    def evict(self, name: str = "") -> bool:
        lab, name = self.lab, name or self.lab.primary
        if name not in lab.pods:
            return False
        uid = lab.pod(name)["metadata"]["uid"]
        lab.delete_pod(name, grace=1)
        lab.wait(lambda: all(pod["metadata"]["uid"] != uid for pod in lab.get("pods")), 60)
        return True

    def fail_over(self) -> bool:
        """A pass that has chosen a new primary takes effect, also after our pause."""
        standby = next((one for one in self.serving() - {self.target} if self._role(one) == "standby"), "")
        if not standby:
            return False
        self.lab.promote(standby)
        with contextlib.suppress(LabError):  # it hangs while the primary is fenced
            self.lab.wait(lambda: self.lab.primary == standby, 60)
        return True

    def late_pass(self) -> bool:
        """A pass that has not seen our pause creates a pod."""
        before = set(self.lab.pods)
        if not self._paused() or self.target in before:
            return False
        self.lab.annotate(reconciliationLoop=None)
        with contextlib.suppress(LabError):  # it creates none while another is not ready
            self.lab.wait(lambda: bool(set(self.lab.pods) - before), 10)
        self.lab.annotate(reconciliationLoop="disabled")
        if self.target in self.lab.pods:
            self.acknowledged -= self.own
        return True

    def scale_up(self) -> None:
        self.lab.client.call("PATCH", self.lab.cluster_path, {"spec": {"instances": 4}})


@contextlib.contextmanager
def broken(repair: str, folder: Path) -> Iterator[Case]:
    name, target, flags = REPAIRS[repair]
    scenario = load.scenario(name).model_copy(update={"time_scale": 0.4})
    with patient_of(scenario, folder) as (lab, patient), contextlib.ExitStack() as stack:
        if flags:
            update_status(lab, currentPrimary="pg-2", targetPrimary="pg-2")
            for member, role in (("pg-1", "replica"), ("pg-2", "primary")):
                change = {"metadata": {"labels": {"cnpg.io/instanceRole": role}}}
                lab.client.call("PATCH", f"/api/v1/namespaces/db/pods/{member}", change)
            lab.wait(lambda: lab.psql("pg-2", "SELECT state FROM pg_stat_replication") == "streaming", 60)
        else:
            settle(Tool(patient.hasteward))
        stack.enter_context(returning(lab, after_helper=bool(flags)))
        made = Moves(lab, target, set(patient.acknowledged), own={"lost", "unsent"})
        moves: dict[str, Callable[[], bool | None]] = {
            "evict the primary": made.evict,
            "evict the target": partial(made.evict, target),
            "fail over": made.fail_over,
            "late pass": made.late_pass,
            "scale up": made.scale_up,
        }

        def with_operator(move: Callable[[], bool | None]) -> bool | None:
            """Until now it was idle, or it would have rewound the target before the repair."""
            if target in lab.pods:
                made.acknowledged -= made.own
            lab.chaos.heal()
            lab.operator_up()
            return move()

        moves = {name: partial(with_operator, move) for name, move in moves.items()}
        yield Case(replace(patient, acknowledged=made.acknowledged), ("--yes", *flags), moves, made.serving)


@pytest.mark.parametrize(
    ("repair", "point", "said"),
    [
        ("rewind", Point("fail over", "in verify"), "the operator would rewind pg-1"),
        pytest.param(
            "rewind",
            Point("evict the primary", "in rewind"),
            "until the cluster has a primary",
            marks=pytest.mark.long,
        ),
        pytest.param(
            "promote",
            Point("late pass", "undo branch-pg-1", "before start-pg-1"),
            "pg-1 stays fenced",
            marks=pytest.mark.long,
        ),
    ],
    ids=["held", "primary-lost", "promotion-undone"],
)
def test_a_former_primary_keeps_its_commits(repair: str, point: Point, said: str, tmp_path: Path) -> None:
    walk = play(partial(broken, repair, tmp_path), point)

    assert walk is not None
    print(transcript := "\n\n".join(walk.transcript))
    assert said in transcript


@pytest.mark.long
@pytest.mark.sweep(1)
@pytest.mark.timeout(sweeps.size(1800, 0))
@pytest.mark.parametrize("repair", REPAIRS)
def test_every_move_at_every_moment_ends_healthy(repair: str, tmp_path: Path) -> None:
    case = partial(broken, repair, tmp_path)
    found = points(case)
    sweep(case, sweeps.dice(repair).sample(found, sweeps.size(3, len(found))))
