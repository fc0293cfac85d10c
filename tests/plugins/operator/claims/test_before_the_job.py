"""What is sent to a worker, what is refused before a Job exists, and how the Job is made."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
import yaml

from hasteward import __version__
from hasteward.app.execution import Execution
from hasteward.app.world import World
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError, ExitCode, HastewardError, Refused, RunFailed
from hasteward.domain.plan import Reversal, Step
from hasteward.ports.host import HostRef
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS
from hasteward.ports.request import Access, ClusterRequest, Confirmation, PasswordText, RepositoryRequest
from hasteward_commands.backup.request import BackupRequest
from hasteward_commands.copy.request import CopyRequest
from hasteward_commands.keys.request import KeyListRequest
from hasteward_commands.mount.request import MountRequest
from hasteward_kit.processes.coprocess import _ConnectionEnded
from hasteward_operator.claims.codec import decoded, encoded
from hasteward_operator.claims.job import DEPLOYMENTS, ROLE_SUFFIX, WorkerJob
from hasteward_operator.claims.messages import FROM_WORKER, HEADER, Frame
from hasteward_operator.runners.jobs import JOBS
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes, Result

DEPLOYMENT = Path(__file__).parents[4] / "deploy/operator/base/deployment.yaml"
NEAR = RepositoryRequest("/on/a/claim", PasswordText("canary"), name="kubernetes:near", claim="near")
SHOP = ClusterRequest(ClusterRef("cnpg", "db", "shop"))


@dataclass(frozen=True)
class Holder:
    held: Any = None


@pytest.mark.parametrize(
    "value",
    [
        ("a\udcff\n", 1, 1.5, True, None, [(), []]),
        {1: frozenset({"a"}), "tuple": {"dict": {2}}},
        (datetime(2026, 3, 1, 12, 0, 0, 1, UTC), Path("/a b"), ExitCode.REFUSED),
        Step("swap", Reversal.FORWARD_ONLY),
        BackupRequest(SHOP, NEAR),
    ],
)
def test_a_value_arrives_with_its_types(value: Any) -> None:
    arrived = decoded(encoded(Holder(value)))

    assert (arrived, repr(arrived)) == (Holder(value), repr(Holder(value)))


def test_an_error_arrives_with_its_status_code_and_hint() -> None:
    error = decoded(encoded(Refused("no", hint="add --yes", code="gate.yes")))

    assert (type(error), error.message, error.hint, error.code) == (Refused, "no", "add --yes", "gate.yes")


def test_an_error_of_an_engine_arrives_as_its_base_in_core() -> None:
    class TableLost(RunFailed):
        code = "table.lost"

    error = decoded(encoded(TableLost("no")))

    assert (type(error), error.code) == (RunFailed, "table.lost")


def test_an_error_of_a_bundled_project_keeps_its_class() -> None:
    assert type(decoded(encoded(_ConnectionEnded("cut")))) is _ConnectionEnded


def test_an_unknown_field_is_refused() -> None:
    kind, fields = json.loads(encoded(Step("swap")))

    with pytest.raises(DependencyError, match="only_if"):
        decoded(json.dumps([kind, fields | {"only_if": "empty"}]).encode())


@pytest.mark.parametrize("name", ["subprocess:Popen", "os:system", "this:s"])
def test_an_answer_makes_nothing_but_values(name: str) -> None:
    with pytest.raises(DependencyError, match="is incompatible with"):
        decoded(json.dumps([name, {"args": "false"}]).encode())


class Api(FakeKubernetes):
    """Has no kubelet, so no pod ever starts. Remembers the Jobs that were created."""

    def __init__(self, *namespaces: str, args: tuple[str, ...] = ()) -> None:
        super().__init__(program=self.run_in_pod)
        self.jobs: list[Any] = []
        for namespace in namespaces:
            operator = next(yaml.safe_load_all(DEPLOYMENT.read_text()))
            operator["spec"]["template"]["spec"]["containers"][0]["args"] += args
            self.create(DEPLOYMENTS, namespace, operator)
            self.create(PERSISTENT_VOLUME_CLAIMS, namespace, {"metadata": {"name": "near"}})

    def create(self, resource: Any, namespace: str, body: Any) -> Any:
        made = super().create(resource, namespace, body)
        self.jobs += [made] if resource == JOBS else []
        return made

    def run_in_pod(self, _pod: Any, argv: Any, _stdin: Any) -> Result:
        raise AssertionError(argv)


class ApiWithWorker(Api):
    """Starts each Job's pod, whose worker names `version`. Remembers what is sent to it."""

    def __init__(self, version: str) -> None:
        super().__init__("hasteward")
        self.greeting = HEADER.pack(Frame.ALIVE, len(version)) + version.encode()
        self.sent: list[bytes] = []

    def create(self, resource: Any, namespace: str, body: Any) -> Any:
        if resource == JOBS:
            name, pod = body["metadata"]["name"], body["spec"]["template"]["spec"]
            labels = {"job-name": name, "batch.kubernetes.io/job-name": name}
            metadata = {"name": name, "labels": labels, "creationTimestamp": "2026-03-01T12:00:00Z"}
            running = {"name": pod["containers"][0]["name"], "state": {"running": {}}}
            status = {"phase": "Running", "containerStatuses": [running]}
            self.create(PODS, namespace, {"metadata": metadata, "spec": pod, "status": status})
        return super().create(resource, namespace, body)

    def exec(self, pod: Any, argv: Any, *, stdin: bool, stall_seconds: float) -> Any:
        # A fake program waits for the end of its input, which the reader of frames never closes.
        return super().exec(pod, argv, stdin=stdin and FROM_WORKER not in argv, stall_seconds=stall_seconds)

    def run_in_pod(self, _pod: Any, argv: Any, stdin: Any) -> Result:
        if FROM_WORKER in argv:
            return Result(self.greeting)
        self.sent.append(stdin)
        return Result()


def failure(api: Api, request: Any) -> HastewardError:
    run = Execution("test", World(kubernetes=lambda _: api, clock=VirtualClock), Confirmation())
    with pytest.raises(HastewardError) as caught:
        run.perform(request)
    run.release()
    return caught.value


@pytest.mark.parametrize(
    "request_",
    [
        CopyRequest(NEAR, (RepositoryRequest("/mnt/usb", PasswordText("x")),)),
        BackupRequest(replace(SHOP, via=HostRef()), NEAR),
        BackupRequest(replace(SHOP, access=Access(context="other")), NEAR),
    ],
)
def test_what_would_be_something_else_in_the_job_is_refused(request_: Any) -> None:
    api = Api("hasteward")

    assert (failure(api, request_).code, api.jobs) == ("claim.elsewhere", [])


def test_mount_is_refused_and_names_export(tmp_path: Path) -> None:
    api = Api("hasteward")

    error = failure(api, MountRequest(NEAR, str(tmp_path)))

    assert (error.code, "hasteward export" in error.hint, api.jobs) == ("repository.in_cluster", True, [])


@pytest.mark.parametrize(
    ("namespaces", "text"), [((), "no namespace has both"), (("a", "b"), "a and b each have a PVC near")]
)
def test_exactly_one_operator_must_have_the_claim(namespaces: tuple[str, ...], text: str) -> None:
    api = Api(*namespaces)

    assert (text in failure(api, KeyListRequest(NEAR)).message, api.jobs) == (True, [])


def test_the_job_has_the_settings_of_the_operator_and_is_removed_if_it_does_not_start() -> None:
    api = Api("ops", args=("--service-account", "runner", "--of-a-newer-release", "--job-memory=2Gi"))

    error = failure(api, KeyListRequest(NEAR))

    (job,) = api.jobs
    pod = job["spec"]["template"]["spec"]
    assert (job["metadata"]["namespace"], pod["serviceAccountName"]) == ("ops", "runner")
    assert pod["containers"][0]["resources"]["limits"]["memory"] == "2Gi"
    assert (job["spec"]["backoffLimit"], "canary" in json.dumps(job)) == (0, False)
    assert (error.code, api.list(JOBS, "ops")) == ("job.pending", [])


@pytest.mark.parametrize("suffix", ["", "-in-db"])
def test_a_hint_grants_the_role_of_the_installation_to_the_account_of_the_job(suffix: str) -> None:
    api = Api("db")
    annotations = {ROLE_SUFFIX: suffix or None}
    api.patch(DEPLOYMENTS, "db", "hasteward-operator", {"metadata": {"annotations": annotations}})
    run = Execution("test", World(kubernetes=lambda _: api, clock=VirtualClock), Confirmation())
    job = WorkerJob(run, NEAR, (NEAR,))
    with pytest.raises(DependencyError, match="nothing was done"):
        job.start()

    hint = job.with_account("--clusterrole=hasteward-recover --serviceaccount=NAMESPACE:NAME   # or a user")

    assert hint == f"--clusterrole=hasteward-recover{suffix} --serviceaccount=db:hasteward-run"


@pytest.mark.parametrize(("sent", "shown"), [("9.9.9", "9.9.9"), ("", "0.2.3 or older")])
def test_a_job_of_another_version_gets_no_order_and_is_removed(sent: str, shown: str) -> None:
    api = ApiWithWorker(sent)

    error = failure(api, KeyListRequest(NEAR))

    assert f"the operator's hasteward {shown}, but this is {__version__}; nothing was done" in error.message
    assert (error.code, api.sent, api.list(JOBS, "hasteward")) == ("claim.release", [], [])
