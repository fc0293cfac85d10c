"""Resident shells in the pods of the lab, whose process 1 is a real PostgreSQL."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from hasteward.adapters.kubernetes.configuration import load
from hasteward.adapters.kubernetes.rest import KubernetesApi
from hasteward.adapters.system import SystemClock
from hasteward.domain.errors import RunFailed, Unproven
from hasteward.kit.processes.questions import capture
from hasteward.kit.processes.shells import ResidentShells
from hasteward.kit.processes.streaming import upload
from hasteward.ports.context import EngineContext, Run, Tuning
from hasteward.ports.kubernetes import PodRef
from hasteward.streams.proof import Algorithm
from hasteward.testing import Approval, RecordingReporter
from hasteward_lab.lab import Lab

pytestmark = pytest.mark.servers
POD = PodRef("db", "pg-1", "postgres")


class RenamingApi(KubernetesApi):
    """Reports another uid on request, as after a deletion by force that has left the old pod running."""

    suffix = ""

    def pod_uid(self, pod: PodRef) -> str:
        return super().pod_uid(pod) + self.suffix


@pytest.fixture
def context(lab: Lab) -> Iterator[EngineContext]:
    api = RenamingApi(load(lab.kubeconfig).configuration)
    run = Run("d" * 16, datetime(2026, 1, 2, tzinfo=UTC))
    lab.clear_audit()
    with contextlib.closing(ResidentShells()) as shells:
        yield EngineContext(
            api, SystemClock(), RecordingReporter(), run, Approval(), Tuning(60), shells=shells
        )
    lab.clear_faults()
    lab.wait(lambda: not [line for line in lab.processes(POD.name) if run.id in line])


def execs(lab: Lab) -> int:
    return sum(entry.get("subresource") == "exec" for entry in lab.audit())


def test_many_questions_take_one_exec(lab: Lab, context: EngineContext) -> None:
    answers = [capture(context, POD, ["cat"], feed=str(number)).stdout for number in range(10)]

    assert answers == [b"%d\n" % number for number in range(10)]
    assert execs(lab) == 1


@pytest.mark.parametrize("fault", ["cut", "false-success", "flip"])
def test_a_damaged_answer_is_unproven_and_the_next_is_whole(
    lab: Lab, context: EngineContext, fault: str
) -> None:
    zeros = ["head", "-c", "10000", "/dev/zero"]
    lab.add_fault(fault, command="hasteward-read", nth=1, after=5000)

    with pytest.raises(Unproven):
        capture(context, POD, zeros)

    assert capture(context, POD, zeros).stdout == bytes(10_000)


@pytest.mark.parametrize("stream", ["stdin", "stdout"])
def test_an_upload_that_is_cut_is_unproven_and_runs_whole_or_not_at_all(
    lab: Lab, context: EngineContext, stream: str
) -> None:
    file = f"/controller/tmp/{stream}"
    argv = ["sh", "-c", f"cat >>{file}"]
    lab.add_fault("cut", command="hasteward-stream", stream=stream, after=5000)

    with pytest.raises(Unproven):
        upload(context, POD, argv, [b"x" * 10_000], what="x", algorithm=Algorithm.SHA256, short=True)

    lab.wait(lambda: not [line for line in lab.processes(POD.name) if context.run.id in line])
    assert lab.exec(POD.name, ["cat", file]).stdout == (b"" if stream == "stdin" else b"x" * 10_000)


def test_a_command_that_is_given_up_ends_without_a_crash_of_the_server(
    lab: Lab, context: EngineContext
) -> None:
    checkpointer = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"
    before = lab.psql(POD.name, checkpointer)
    capture(context, POD, ["true"])

    with pytest.raises(Unproven, match="no data was transferred"):
        capture(replace(context, tuning=Tuning(2)), POD, ["sleep", "613"])

    lab.wait(
        lambda: not [line for line in lab.processes(POD.name) if "613" in line or context.run.id in line]
    )
    assert lab.psql(POD.name, checkpointer) == before


def test_a_pod_with_another_uid_gets_another_shell(lab: Lab, context: EngineContext) -> None:
    assert isinstance(context.kubernetes, RenamingApi)
    capture(context, POD, ["true"])
    context.kubernetes.suffix = "-new"

    capture(context, POD, ["true"])

    assert execs(lab) == 2


def test_a_shell_whose_connection_was_lost_is_replaced(lab: Lab, context: EngineContext) -> None:
    capture(context, POD, ["true"])
    lab.restart_api(0.1)
    lab.wait(lab.api_answers)

    assert capture(context, POD, ["echo", "again"]).stdout == b"again\n"


def test_a_missing_pod_has_the_error_of_an_exec(context: EngineContext) -> None:
    with pytest.raises(RunFailed) as caught:
        capture(context, replace(POD, name="pg-9"), ["true"])

    assert caught.value.code == "pod.gone"
