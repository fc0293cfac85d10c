"""The status of a running DatabaseRestore names the wait of its run."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

from hasteward import ClusterRef, Json, Resource, StepDone, Warned
from hasteward_monitoring.scheduling.tasks import Task, TaskKind
from hasteward_operator.objects.phases import state_of
from hasteward_operator.policies.kinds import RESTORES, status_of
from hasteward_operator.restore_waits import WaitReporter
from hasteward_testing.kubernetes import FakeKubernetes

TASK = Task(TaskKind.RESTORE, datetime(2026, 3, 1, tzinfo=UTC), ClusterRef("toy", "db", "box"), "near")
RUNS = f"the restore runs as {TASK.name}"


class Api(FakeKubernetes):
    """An API server on which a run may patch only the status."""

    def patch(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        assert resource == status_of(RESTORES)
        return super().patch(RESTORES, namespace, name, body)


def test_the_message_follows_the_wait_and_the_operator_keeps_it() -> None:
    api = Api()
    metadata = {"name": "back", "namespace": "db"}
    api.add(
        RESTORES, {"metadata": metadata, "status": {"phase": "Running", "job": TASK.name, "message": RUNS}}
    )
    uid = api.get(RESTORES, "db", "back")["metadata"]["uid"]
    reporter = WaitReporter(api, "db", f"back/{uid}", lambda text: text.replace("s3cret", "***"))
    messages = []

    for event in (
        StepDone("restore", "waiting for box: s3cret", waiting=True),
        Warned("wait.needs_help", "waiting for box, which needs your help: unlock it"),
        StepDone("restore", "waiting for box: it is locked", waiting=True),
        StepDone("restore", "box is up"),
    ):
        reporter.emit(event)
        body = api.get(RESTORES, "db", "back")
        state = state_of(RESTORES, body, {TASK: None}, {}, lambda _: {})
        assert (state.message, state.fields.get("wait")) == (
            body["status"]["message"],
            body["status"].get("wait"),
        )
        messages.append(state.message)

    needs_help = f"{RUNS}; it is waiting for box, which needs your help: unlock it"
    assert messages == [f"{RUNS}; it is waiting for box: ***", needs_help, needs_help, RUNS]
