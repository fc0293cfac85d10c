"""Resident shells in the pods of the lab, whose process 1 is a real PostgreSQL."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from hasteward.adapters.system import SystemClock
from hasteward.domain.errors import RunFailed, Unproven
from hasteward.ports.context import EngineContext, Run, Tuning
from hasteward.ports.kubernetes import PodRef
from hasteward.streams.proof import Algorithm
from hasteward.testing import Approval, RecordingReporter
from hasteward_kit.processes.coprocess import coprocess
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.shells import ResidentShells
from hasteward_kit.processes.streaming import upload
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.rest import KubernetesApi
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


@pytest.fixture
def older_role(lab: Lab) -> Iterator[KubernetesApi]:
    """An account that may list pods and exec in them, but not get them, as with the roles of 0.2.2."""
    group = "rbac.authorization.k8s.io"
    path = f"/apis/{group}/v1/namespaces/db"
    rule = {"apiGroups": [""], "resources": ["pods/exec"], "verbs": ["get", "create"]}
    binding = {
        "roleRef": {"apiGroup": group, "kind": "Role", "name": "older"},
        "subjects": [{"kind": "ServiceAccount", "name": "hasteward-view", "namespace": "db"}],
    }
    lab.client.call("POST", f"{path}/roles", {"metadata": {"name": "older"}, "rules": [rule]})
    lab.client.call("POST", f"{path}/rolebindings", {"metadata": {"name": "older"}, **binding})
    yield KubernetesApi(load(lab.kubeconfig, "view").configuration)
    for plural in ("rolebindings", "roles"):
        lab.client.call("DELETE", f"{path}/{plural}/older")


@pytest.mark.denied("hasteward-view", "get pods")
def test_an_older_role_gets_its_answers_and_is_denied_once(
    lab: Lab, context: EngineContext, older_role: KubernetesApi
) -> None:
    limited = replace(context, kubernetes=older_role)
    lab.add_fault("delay", verb="get", resource="pods", nth=1, seconds=0.3)

    with ThreadPoolExecutor(3) as pool:
        answers = list(pool.map(lambda word: capture(limited, POD, ["echo", word]).stdout, "abcd"))

    assert answers == [b"a\n", b"b\n", b"c\n", b"d\n"]
    assert [row["verb"] for row in lab.audit() if row["code"] == 403] == ["get"]


def test_the_backup_role_is_enough_to_share_an_exec(lab: Lab, context: EngineContext) -> None:
    limited = replace(context, kubernetes=KubernetesApi(load(lab.kubeconfig, "backup").configuration))

    for _ in range(3):
        capture(limited, POD, ["true"])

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


def test_a_coprocess_whose_exec_is_cut_ends_as_a_lost_connection(lab: Lab, context: EngineContext) -> None:
    lab.add_fault("cut", command="cat", after=3)

    with pytest.raises(RunFailed) as caught, coprocess(context, POD, ["cat"], what="the session") as session:
        session.ask("longer than three bytes")

    assert (caught.value.code, caught.value.exit_code) == ("coprocess.ended", 4)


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
