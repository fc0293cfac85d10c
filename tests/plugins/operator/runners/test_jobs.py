"""Tasks as Kubernetes Jobs: their manifest, their outcome, and their history."""

from __future__ import annotations

from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from hasteward.app.execution import Execution
from hasteward.app.output.summary import Summary, text_of
from hasteward.app.world import World
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.plugins import load
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import EVENTS, PODS, Json
from hasteward.ports.request import Confirmation
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind
from hasteward_operator.description import Description
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.policies.objects import policy_spec
from hasteward_operator.policies.rules import PREFIX, ClusterPolicy, cluster_policy
from hasteward_operator.restore_lock import TAKEN
from hasteward_operator.runners.job_body import JobSettings, resources_for
from hasteward_operator.runners.jobs import JOBS, JobRunner
from hasteward_operator.runners.task_records import HistoryLimits
from hasteward_operator.serve import ServeRequest
from hasteward_operator.task_commands import TaskCommands
from hasteward_testing.clock import VirtualClock
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_testing.toy.engine import ToyEngine

NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)
BOX = ClusterRef("toy", "db", "box")
FOUND, POLICY = FoundCluster(BOX), ClusterPolicy("default")
BACKUP = Task(TaskKind.BACKUP, NOON, BOX, "near")
SETTINGS = JobSettings("steward", "hasteward:1", history=HistoryLimits(succeeded=2, failed=1))
STARTED, ENDED = "2026-03-01T12:00:01Z", "2026-03-01T12:00:09Z"


@pytest.fixture
def api() -> FakeKubernetes:
    return FakeKubernetes()


@pytest.fixture
def runner(api: FakeKubernetes) -> JobRunner:
    return runner_of(api)


def runner_of(api: FakeKubernetes, settings: JobSettings = SETTINGS) -> JobRunner:
    return JobRunner(api, TaskCommands(load([FakeEntryPoint("toy", ToyEngine())])), settings)


def job(api: FakeKubernetes, task: Task) -> Json:
    return api.get(JOBS, "steward", task.name)


def container(body: Json) -> Json:
    (found,) = body["spec"]["template"]["spec"]["containers"]
    return dict(found)


def end(api: FakeKubernetes, task: Task, kind: str = "Complete", reason: str = "", **terminated: Any) -> None:
    """End the pod of a Job, then the Job."""
    if terminated:
        state = {"terminated": {"finishedAt": ENDED, **terminated}}
        meta = {"name": f"{task.name}-x", "namespace": "steward", "labels": {"job-name": task.name}}
        api.add(PODS, {"metadata": meta, "status": {"containerStatuses": [{"state": state}]}})
    row = {"type": kind, "status": "True", "reason": reason, "lastTransitionTime": ENDED}
    status: dict[str, Any] = {"startTime": STARTED, "conditions": [row | {"message": "backoff limit"}]}
    api.add(JOBS, job(api, task) | {"status": status})


def summary_text(task: Task, status: ExitCode = ExitCode.OK, **more: Any) -> str:
    begun = datetime.fromisoformat(STARTED)
    return text_of(Summary(str(task.kind), "r", status, begun, datetime.fromisoformat(ENDED), **more))


def test_a_task_is_started_once_by_all_replicas(api: FakeKubernetes, runner: JobRunner) -> None:
    assert runner.start(BACKUP, FOUND, POLICY)
    assert not runner.start(BACKUP, FOUND, POLICY)
    assert not runner_of(api).start(BACKUP, FOUND, POLICY)

    assert api.writes == [f"create jobs {BACKUP.name}"]
    assert runner_of(api).tasks() == {BACKUP: None}


@pytest.mark.parametrize(
    "task",
    [
        BACKUP,
        Task(TaskKind.COPY, NOON + timedelta(seconds=3.5), BOX, "near", "far"),
        Task(TaskKind.CHECK, NOON, None, "near"),
    ],
)
def test_the_task_is_read_back_from_its_job(task: Task, api: FakeKubernetes, runner: JobRunner) -> None:
    runner.start(task, FOUND if task.cluster else None, POLICY if task.cluster else None)

    assert list(runner_of(api).tasks()) == [task]


def test_a_job_runs_the_command_under_the_restricted_standard(api: FakeKubernetes, runner: JobRunner) -> None:
    runner.start(BACKUP, FOUND, POLICY)

    body = job(api, BACKUP)
    pod, run = body["spec"]["template"]["spec"], container(body)
    assert [*run["command"], *run["args"]] == [
        "hasteward",
        "backup",
        "--engine=toy",
        "--namespace=db",
        "--cluster=box",
        "--backups-path=kubernetes:near",
    ]
    assert pod["restartPolicy"] == "Never"
    assert pod["securityContext"]["runAsNonRoot"] is True
    assert pod["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert run["securityContext"] == {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }
    assert body["metadata"]["labels"] == {
        "app.kubernetes.io/name": "hasteward",
        "app.kubernetes.io/managed-by": "hasteward",
        "clinic.hasteward.prplanit.com/kind": "backup",
    }


@pytest.mark.parametrize(
    ("recent", "damaged", "flags"),
    [
        ('[{"size": 5}, {"size": 900}, {"size": 70}]', "far", ["--usual-size=900"]),
        ('[{"size": 900}]', "near", []),
        ('[{"size": "900"}, {"size": -1}, {"size": true}, {}, 3]', "", []),
        ("[3, no", "", []),
    ],
)
def test_a_backup_is_told_the_largest_recent_size_unless_its_repository_is_damaged(
    recent: str, damaged: str, flags: list[str], api: FakeKubernetes, runner: JobRunner
) -> None:
    for name in ("near", "far"):
        status = {"damage": "a pack is missing" if name == damaged else ""}
        api.add(REPOSITORIES, {"metadata": {"name": name}, "status": status})
    records = '[{"kind": "backup", "repository": "near", "baseline": "3f5a"}]'
    annotations = {f"{PREFIX}recent-backups": recent, f"{PREFIX}promises": records}
    meta = {"namespace": "db", "name": "box", "annotations": annotations}

    runner.start(BACKUP, FoundCluster.of("toy", PODS, {"metadata": meta}), POLICY)

    assert [one for one in container(job(api, BACKUP))["args"] if "usual" in one] == flags


def test_a_job_uses_the_image_and_the_nodes_of_the_operator(api: FakeKubernetes) -> None:
    tolerations = [{"key": "backups", "operator": "Exists"}]
    own = {
        "containers": [{"image": "registry.example.com/hasteward@sha256:ab"}],
        "nodeSelector": {"disk": "big"},
        "tolerations": tolerations,
        "imagePullSecrets": [{"name": "registry"}],
    }
    settings = JobSettings("steward", "", resources=resources_for("2Gi")).like({"spec": own})

    runner_of(api, settings).start(BACKUP, FOUND, POLICY)

    pod = job(api, BACKUP)["spec"]["template"]["spec"]
    assert {name: pod[name] for name in own if name != "containers"} == {
        name: value for name, value in own.items() if name != "containers"
    }
    run = container(job(api, BACKUP))
    assert run["image"] == "registry.example.com/hasteward@sha256:ab"
    assert run["resources"] == {"requests": {"cpu": "100m", "memory": "2Gi"}, "limits": {"memory": "2Gi"}}


def test_a_job_gets_neither_a_sidecar_nor_its_image_nor_the_variables_of_services(
    api: FakeKubernetes,
) -> None:
    own = {
        "containers": [{"name": "linkerd-proxy", "image": "proxy"}, {"name": "hasteward", "image": "ours"}]
    }
    runner_of(api, JobSettings("steward", "").like({"spec": own})).start(BACKUP, FOUND, POLICY)

    pod = job(api, BACKUP)["spec"]["template"]
    assert container(job(api, BACKUP))["image"] == "ours"
    assert pod["metadata"]["labels"]["sidecar.istio.io/inject"] == "false"
    assert pod["metadata"]["annotations"]["linkerd.io/inject"] == "disabled"
    assert pod["spec"]["enableServiceLinks"] is False


def test_the_end_of_a_sidecar_is_not_the_end_of_the_run(api: FakeKubernetes, runner: JobRunner) -> None:
    runner.start(BACKUP, FOUND, POLICY)
    end(api, BACKUP, message=summary_text(BACKUP, facts={"size": 7}))
    pod = api.get(PODS, "steward", f"{BACKUP.name}-x")
    proxy = {"name": "proxy", "state": {"terminated": {"finishedAt": "2026-03-01T12:00:30Z"}}}
    api.add(PODS, pod | {"status": {"containerStatuses": [*pod["status"]["containerStatuses"], proxy]}})

    assert [one and one.facts for one in runner.tasks().values()] == [{"size": 7}]


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ({}, {"runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532}),
        ({"runAsUser": 7, "fsGroup": 8}, {"runAsUser": 7, "runAsGroup": 65532, "fsGroup": 8}),
        # on OpenShift: the template of the Deployment, and the pod that was admitted
        ({"runAsNonRoot": True}, {}),
        ({"runAsNonRoot": True, "fsGroup": 1000680000}, {"fsGroup": 1000680000}),
    ],
)
def test_a_job_runs_as_the_operator_does_also_with_another_image(
    own: Json, expected: Json, api: FakeKubernetes
) -> None:
    settings = SETTINGS.like({"spec": {"containers": [{"image": "other"}], "securityContext": own}})
    runner_of(api, settings).start(BACKUP, FOUND, POLICY)

    always = {
        "runAsNonRoot": True,
        "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    assert job(api, BACKUP)["spec"]["template"]["spec"]["securityContext"] == always | expected
    assert container(job(api, BACKUP))["image"] == "hasteward:1"


def settings_of(**values: Any) -> JobSettings:
    run = Execution("serve", World(entry_points=list, namespace_of=lambda _: "steward"), Confirmation())
    request = Description("serve", {"image": "ours", **values}).work(run).request
    assert isinstance(request, ServeRequest)
    return request.jobs


def test_labels_annotations_and_limits_are_options_of_the_operator(api: FakeKubernetes) -> None:
    settings = settings_of(
        job_label=(
            "azure.workload.identity/use=true",
            "sidecar.istio.io/inject=true",
            "app.kubernetes.io/name=x",
        ),
        job_annotation=("example.com/ports=1,2=3",),
        job_cpu="50m",
        job_memory="1Gi",
    )
    runner_of(api, settings).start(BACKUP, FOUND, POLICY)

    meta = job(api, BACKUP)["spec"]["template"]["metadata"]
    assert meta["labels"] == job(api, BACKUP)["metadata"]["labels"] | {
        "azure.workload.identity/use": "true",
        "sidecar.istio.io/inject": "true",
    }
    assert meta["annotations"]["example.com/ports"] == "1,2=3"
    both = {"cpu": "50m", "memory": "1Gi"}
    assert container(job(api, BACKUP))["resources"] == {"requests": both, "limits": both}


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("job_label", ("team",)),
        ("job_label", ("team=a b",)),
        ("job_annotation", ("=x",)),
        ("job_memory", "2GB"),
    ],
)
def test_an_option_with_which_every_job_would_be_refused_is_invalid(name: str, value: Any) -> None:
    with pytest.raises(InvalidInput, match=f"--{name.replace('_', '-')}: "):
        settings_of(**{name: value})


def test_a_verification_gets_the_pull_secrets_of_its_policy(api: FakeKubernetes, runner: JobRunner) -> None:
    task = Task(TaskKind.VERIFY, NOON, BOX, "near")
    spec = policy_spec({"spec": {"verifyPullSecrets": ["registry"]}})

    runner.start(task, FOUND, cluster_policy({"default": spec}, {f"{PREFIX}policy": "default"}, "box"))

    assert "--scratch-pull-secret=registry" in container(job(api, task))["args"]


def refused_by_quota(api: FakeKubernetes, message: str) -> Callable[[], Outcome | None]:
    """Start a Job whose pod is refused. Returns a function that lets ten minutes pass."""
    clock = VirtualClock()
    runner = JobRunner(api, TaskCommands(load([FakeEntryPoint("toy", ToyEngine())])), SETTINGS, clock)
    runner.start(BACKUP, FOUND, POLICY)
    event = {"type": "Warning", "involvedObject": {"name": BACKUP.name}, "message": message}
    api.add(EVENTS, {"metadata": {"name": "refused", "namespace": "steward"}, **event})

    def later() -> Outcome | None:
        for _ in range(10):
            runner.tasks()
            clock.sleep(60)
        return runner.tasks()[BACKUP]

    return later


def test_a_job_waits_for_the_quota_that_another_job_uses(api: FakeKubernetes) -> None:
    later = refused_by_quota(api, "exceeded quota: q, requested: pods=1, used: pods=3, limited: pods=3")
    meta = {"name": "other-x", "namespace": "steward", "labels": {"job-name": "other"}}
    api.add(PODS, {"metadata": meta, "status": {"phase": "Running"}})
    assert later() is None

    api.remove(PODS, "steward", "other-x")
    outcome = later()

    assert outcome is not None
    assert (outcome.error, "exceeded quota: q" in outcome.message) == ("job.pending", True)


def test_if_a_quota_demands_limits_the_options_for_them_are_named(api: FakeKubernetes) -> None:
    outcome = refused_by_quota(api, "failed quota: q: must specify limits.cpu for: hasteward")()

    assert outcome is not None
    assert outcome.message.endswith("for: hasteward; set --job-cpu and --job-memory of the operator")


def test_arguments_are_escaped_for_the_kubelet(api: FakeKubernetes, runner: JobRunner) -> None:
    odd = Task(TaskKind.CHECK, NOON, None, "$(HOME)")

    runner.start(odd, None, None)

    assert container(job(api, odd))["args"] == ["check", "--backups-path=kubernetes:$$(HOME)"]


def test_the_claims_of_both_repositories_are_mounted_at_their_paths(
    api: FakeKubernetes, runner: JobRunner
) -> None:
    for name, more in {"near": {"volumeClaim": "backups"}, "far": {}}.items():
        restic = {"repository": f"/srv/{name}", "passwordSecretRef": {"name": "p", "namespace": "n"}}
        api.add(REPOSITORIES, {"metadata": {"name": name}, "spec": {"restic": {**restic, **more}}})
    copy = Task(TaskKind.COPY, NOON, BOX, "near", "far")

    runner.start(copy, FOUND, POLICY)

    body = job(api, copy)
    claims = [one["persistentVolumeClaim"] for one in body["spec"]["template"]["spec"]["volumes"][1:]]
    assert claims == [{"claimName": "backups"}]
    assert [one["mountPath"] for one in container(body)["volumeMounts"]] == ["/tmp", "/srv/near"]


@pytest.mark.parametrize(
    ("kind", "again"),
    [
        (TaskKind.BACKUP, [1, 22, 75, 130, 137, 143]),
        (TaskKind.REPAIR, [75, 130, 137, 143]),
        (TaskKind.CHECK, [75, 130, 137, 143]),
    ],
)
def test_a_job_is_only_retried_after_errors_that_may_be_temporary(
    kind: TaskKind, again: list[int], api: FakeKubernetes, runner: JobRunner
) -> None:
    task = Task(kind, NOON, None if kind is TaskKind.CHECK else BOX, "near")
    runner.start(task, FOUND, POLICY)

    spec = job(api, task)["spec"]
    drained, final = spec["podFailurePolicy"]["rules"]
    assert (drained["action"], final["action"], spec["backoffLimit"]) == ("Ignore", "FailJob", 3)
    assert final["onExitCodes"] == {"containerName": "hasteward", "operator": "NotIn", "values": again}


@pytest.mark.parametrize(
    ("ending", "expected"),
    [
        (
            {"message": summary_text(BACKUP, facts={"size": 7}), "exitCode": 0},
            {"status": ExitCode.OK, "facts": {"size": 7}},
        ),
        ({}, {"status": ExitCode.OK}),
        (
            {
                "kind": "Failed",
                "reason": "PodFailurePolicy",
                "exitCode": 21,
                "message": summary_text(BACKUP, ExitCode.REFUSED, error="gate.x", message="no"),
            },
            {"status": ExitCode.REFUSED, "error": "gate.x", "message": "no"},
        ),
        (
            {"kind": "Failed", "reason": "BackoffLimitExceeded"},
            {"status": None, "error": "job.killed", "message": "backoff limit"},
        ),
        (
            {"kind": "Failed", "message": "last line of a log", "exitCode": 137, "reason": ""},
            {"status": None, "error": "job.killed", "message": "backoff limit: last line of a log"},
        ),
        (
            {"kind": "Failed", "reason": "DeadlineExceeded"},
            {
                "status": None,
                "error": "job.deadline",
                "message": "the Job has exceeded its deadline of 86400 s",
            },
        ),
    ],
)
def test_the_outcome_comes_from_the_summary_or_the_status_of_the_job(
    ending: dict[str, Any], expected: dict[str, Any], api: FakeKubernetes, runner: JobRunner
) -> None:
    runner.start(BACKUP, FOUND, POLICY)
    end(api, BACKUP, **ending)

    begun, ended = datetime.fromisoformat(STARTED), datetime.fromisoformat(ENDED)
    assert runner.tasks() == {BACKUP: Outcome(begun=begun, ended=ended, **expected)}


@pytest.mark.parametrize(("taken_by", "error"), [("r", "store.away"), ("0f", TAKEN)])
def test_the_run_that_has_taken_a_restore_says_how_it_ended_if_it_can(
    api: FakeKubernetes, runner: JobRunner, taken_by: str, error: str
) -> None:
    runner.start(BACKUP, FOUND, POLICY)
    first = {"finishedAt": STARTED, "message": summary_text(BACKUP, ExitCode.DEPENDENCY, error="store.away")}
    meta = {"name": "first", "namespace": "steward", "labels": {"job-name": BACKUP.name}}
    status = {"containerStatuses": [{"name": "hasteward", "state": {"terminated": first}}]}
    api.add(PODS, {"metadata": meta, "status": status})
    refusal = summary_text(BACKUP, ExitCode.REFUSED, error=TAKEN, message=f"{taken_by} has taken it")
    end(api, BACKUP, "Failed", message=refusal.replace('"run":"r"', '"run":"second"'))

    assert [one and one.error for one in runner.tasks().values()] == [error]


def test_a_published_outcome_is_known_without_the_pod_and_after_a_restart(
    api: FakeKubernetes, runner: JobRunner
) -> None:
    runner.start(BACKUP, FOUND, POLICY)
    end(api, BACKUP, message=summary_text(BACKUP, facts={"snapshot": "ab"}))
    before = runner.tasks()

    runner.mark_published(BACKUP)
    api.remove(PODS, "steward", f"{BACKUP.name}-x")

    assert runner.tasks() == runner_of(api).tasks() == before
    known = [*before.values(), *runner.tasks().values(), *runner_of(api).tasks().values()]
    assert [one and one.published for one in known] == [False, True, True]
    assert next(iter(before.values())).facts == {"snapshot": "ab"}  # type: ignore[union-attr]


def test_the_history_keeps_the_newest_of_each_schedule(api: FakeKubernetes, runner: JobRunner) -> None:
    days = [Task(TaskKind.BACKUP, NOON + timedelta(days=day), BOX, "near") for day in range(7)]
    other = Task(TaskKind.BACKUP, NOON, BOX, "far")
    for task in (*days, other):
        runner.start(task, FOUND, POLICY)
        if task is not days[6]:
            end(api, task, "Failed" if task in {days[0], days[1], days[5]} else "Complete", exitCode=0)
        runner.tasks()
        runner.mark_published(task)

    # two successful ones, a failed one, the running one, and that of the other schedule
    assert set(runner.tasks()) == {days[3], days[4], days[5], days[6], other}


def test_the_last_job_stays_after_the_clock_was_set_back(api: FakeKubernetes) -> None:
    runner = runner_of(api, JobSettings("steward", "hasteward:1", history=HistoryLimits(1, 1)))
    tasks = [Task(TaskKind.BACKUP, NOON + timedelta(hours=hours), BOX, "near") for hours in (24, 0, 1)]
    for task in tasks:
        runner.start(task, FOUND, POLICY)
        end(api, task, exitCode=0)
        runner.tasks()
        runner.mark_published(task)

    assert set(runner.tasks()) == {tasks[0], tasks[2]}


def test_the_newest_job_is_never_removed(api: FakeKubernetes) -> None:
    runner = runner_of(api, JobSettings("steward", "hasteward:1", history=HistoryLimits(0, 0)))
    for day in range(3):
        task = Task(TaskKind.BACKUP, NOON + timedelta(days=day), BOX, "near")
        runner.start(task, FOUND, POLICY)
        end(api, task, exitCode=0)
        runner.tasks()
        runner.mark_published(task)

    assert list(runner.tasks()) == [task]


def test_jobs_that_others_have_created_or_changed_are_ignored(api: FakeKubernetes, runner: JobRunner) -> None:
    runner.start(BACKUP, FOUND, POLICY)
    body = job(api, BACKUP)
    odd: list[dict[str, Any]] = [
        {"annotations": {}},
        {"annotations": None},
        {"labels": body["metadata"]["labels"] | {"clinic.hasteward.prplanit.com/kind": "party"}},
        {"annotations": body["metadata"]["annotations"] | {"clinic.hasteward.prplanit.com/cluster": "x"}},
        {"annotations": body["metadata"]["annotations"] | {"clinic.hasteward.prplanit.com/due": "noon"}},
        {},
    ]
    for number, change in enumerate(odd):
        api.add(JOBS, body | {"metadata": body["metadata"] | {"name": f"odd-{number}"} | change})

    assert runner.tasks() == {BACKUP: None}


def test_only_a_restore_test_must_end_before_it_is_due_again(api: FakeKubernetes, runner: JobRunner) -> None:
    hourly = Schedule.parse("@hourly")
    policy = ClusterPolicy(
        "default", repositories=("near",), backup=hourly, verify=hourly, verify_namespace="x"
    )
    test = Task(TaskKind.VERIFY, NOON, BOX, "near")

    for task in (test, BACKUP):
        runner.start(task, FOUND, policy)

    assert [job(api, task)["spec"]["activeDeadlineSeconds"] for task in (test, BACKUP)] == [3600, 24 * 3600]
