"""The lab's operator, a kubelet or a GitOps controller acts before each step of a repair, on real servers."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import sweeps
from worst_moment import Case, Point, play, points, sweep

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load
from hasteward_lab.scenarios.patient import patient_of

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(sweeps.size(3600, 0))]

#: the flags of the repair of each scenario
REPAIRS = {"recovery-job-fails": ("--promote", "0", "--force"), "killed-one-rejoined": ("-i", "0", "--force")}


def _set(lab: Lab) -> dict[str, Any] | None:
    found = lab.client.call("GET", f"/apis/apps/v1/namespaces/{lab.namespace}/statefulsets")
    return next(iter(found["items"]), None)


def _recovers(lab: Lab) -> bool:
    return any("-recovery-" in pod["metadata"]["name"] for pod in lab.get("pods"))


def time_out(lab: Lab) -> bool:
    """The pass that waits for its Job gives up, and scales the StatefulSet up."""
    if under_way := _recovers(lab):
        lab.wait(lambda: (found := _set(lab)) is not None and bool(found["status"].get("replicas")), 300)
    return under_way


def scale(lab: Lab) -> bool:
    """Down and up, as a recovery does."""
    if _set(lab) is None or serving(lab):
        return False
    path = f"/apis/apps/v1/namespaces/{lab.namespace}/statefulsets/db"
    for replicas in (0, 3):
        lab.client.call("PATCH", path, {"spec": {"replicas": replicas}})
        lab.wait(lambda n=replicas: lab.client.call("GET", path)["status"].get("replicas", 0) == n, 120)
    return True


def evict(lab: Lab, name: str) -> bool:
    if there := any(pod["metadata"]["name"] == name for pod in lab.get("pods")):
        lab.delete_pod(name)
    return there


def change(lab: Lab, spec: dict[str, Any]) -> None:
    lab.client.call("PATCH", lab.cluster_path, {"spec": spec})


def serving(lab: Lab) -> set[str]:
    return {
        pod["metadata"]["name"]
        for pod in lab.get("pods")
        if "deletionTimestamp" not in pod["metadata"] and pod["metadata"]["name"] in {"db-0", "db-1", "db-2"}
        if any(
            row["type"] == "Ready" and row["status"] == "True" for row in pod["status"].get("conditions", ())
        )
    }


@contextlib.contextmanager
def broken(name: str, folder: Path) -> Iterator[Case]:
    with patient_of(load.scenario(f"galera-{name}"), folder) as (lab, patient):
        lab.operator_up()
        lab.wait(lambda: _recovers(lab) or bool(serving(lab)), 300)
        moves = {
            "time out": partial(time_out, lab),
            "scale": partial(scale, lab),
            "fail over": partial(change, lab, {"galera": {"primary": {"podIndex": 2}}}),
            "evict db-0": partial(evict, lab, "db-0"),
            "evict db-2": partial(evict, lab, "db-2"),
            "resume": partial(change, lab, {"suspend": False}),
        }
        yield Case(replace(patient, patience=180), ("--yes", *REPAIRS[name]), moves, partial(serving, lab))


def test_an_interrupted_start_stays_fenced_although_the_operator_scales(tmp_path: Path) -> None:
    point = Point("scale", "undo first", interrupt="before clear-db-2")

    walk = play(partial(broken, "recovery-job-fails", tmp_path), point)

    assert walk is not None
    assert "stays suspended" in walk.transcript[0]


@pytest.mark.parametrize("name", REPAIRS)
def test_the_advice_leads_to_health_whatever_they_do(name: str, tmp_path: Path) -> None:
    case = partial(broken, name, tmp_path)

    sweep(case, sweeps.some(points(case), 4))
