"""Run tasks as Kubernetes Jobs, which execute hasteward's commands."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from hasteward.app.output.summary import Summary, parse
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput
from hasteward.ports.context import Clock
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiForbidden, Json, Kubernetes, Resource
from hasteward_monitoring.scheduling.promise import PromiseRecord
from hasteward_monitoring.scheduling.tasks import Outcome, Purpose, Task, TaskKind
from hasteward_operator.outcomes import RECENT, largest_backup
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.policies.models import Restic
from hasteward_operator.policies.objects import repository
from hasteward_operator.policies.records import cluster_records
from hasteward_operator.policies.rules import ClusterPolicy
from hasteward_operator.policies.scheduled_tasks import deadline_of
from hasteward_operator.restore_lock import TAKEN
from hasteward_operator.runners.job_body import CONTAINER, JobSettings, job_body
from hasteward_operator.runners.pending_jobs import PendingJobs, pods_of
from hasteward_operator.runners.task_records import (
    TaskRecord,
    TaskRecords,
    labels_of,
    outcome_of,
    saved_result,
)
from hasteward_operator.task_commands import TaskCommands

JOBS = Resource("batch", "v1", "jobs")


class JobRunner:
    """Runs tasks as Kubernetes Jobs. Implements `Runner`; `api` may use a cache."""

    def __init__(
        self, api: Kubernetes, requests: TaskCommands, settings: JobSettings, clock: Clock | None = None
    ) -> None:
        """Set up the runner. `requests` builds the command line of each task.

        With a `clock`, a Job whose pod cannot start is ended; Kubernetes would let it wait for ever.
        """
        self._api = api
        self._requests = requests
        self._settings = settings
        self._clock = clock
        self._records = TaskRecords(api, JOBS, settings.namespace, settings.history)
        #: the tasks that have ended and were not published yet
        self._ended: dict[Task, Summary] = {}
        self._pending = PendingJobs(api, settings.namespace, clock) if clock else None

    def start(self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None) -> bool:
        """Create the Job of a task; False if it exists. Raises the Api* errors."""
        command = self._requests.command(self._with_listing_shortcuts(task, cluster), cluster, policy)
        claims = {
            restic.repository: restic.volume_claim
            for _, restic in self._repositories(task)
            if restic.volume_claim
        }
        zone = policy.time_zone if policy else ""
        # Kubernetes must not retry an interrupted resumption: the next step is to unpause the cluster.
        settings = replace(self._settings, retries=0) if task.purpose is Purpose.RESUME else self._settings
        now = self._clock.now() if self._clock else task.due
        if deadline := deadline_of(task, policy, now):
            seconds = int((deadline - now).total_seconds())
            settings = replace(settings, deadline_seconds=min(settings.deadline_seconds, seconds))
        body = job_body(settings, task.kind, command, claims, labels_of(task), zone=zone)
        return self._records.create(task, command, body)

    def tasks(self, names: Collection[str] | None = None) -> Mapping[Task, Outcome | None]:
        """Return the tasks that have a Job, each with its outcome or None while it runs.

        `names` limits the tasks. Raises the Api* errors.
        """
        return {record.task: record.outcome or self._outcome(record) for record in self._records.read(names)}

    def mark_published(self, task: Task) -> None:
        """Save that the outcome was published, and remove old Jobs. Raises the Api* errors."""
        if summary := self._ended.get(task):
            self._records.mark_published(task, summary)
            del self._ended[task]
        self._records.clean(task)

    def remove(self, task: Task) -> None:
        """Remove the Job of a task. Raises the Api* errors."""
        self._records.remove(task)

    def _with_listing_shortcuts(self, task: Task, cluster: FoundCluster | None) -> Task:
        """Return the task with values that save its Job from listing the repository, where that is safe.

        A Job has no cache, so a listing fetches every snapshot. A backup avoids that if it is given the usual
        size and the baseline to compare itself with. A restore avoids it with the id of its manifest, which
        the task already has. While the repository is known to be damaged, these values are withheld or
        removed, so that the Job lists it and warns about the damage.
        """
        if task.values.get("manifest") and self._is_damaged(task.repository):
            return replace(task, values={**task.values, "manifest": None})
        if task.kind is not TaskKind.BACKUP or cluster is None:
            return task
        usual_size = largest_backup(cluster.annotation(RECENT))
        records = cluster_records(cluster)
        last = records.get(task.promise, PromiseRecord())
        # the sizes may be of another repository, and only this one knows whether a gap is still open
        needs_listing = last.gaps or last.missing or not last.baseline
        if usual_size is None or needs_listing or self._is_damaged(task.repository):
            return task
        return replace(task, values={"usual_size": usual_size, "baseline": last.baseline})

    def _is_damaged(self, name: str) -> bool:
        """Whether the status of the BackupRepository `name` reports damage."""
        return any(
            body["metadata"]["name"] == name and (body.get("status") or {}).get("damage")
            for body in self._api.list(REPOSITORIES, "")
        )

    def _repositories(self, task: Task) -> Iterator[tuple[str, Restic]]:
        """Yield the name and restic settings of the task's BackupRepositories.

        An invalid repository is skipped here; the run itself will report it.
        """
        names = {task.repository, task.target}
        if not any(names):
            return
        # The cache answers a list without the privilege to get single objects.
        for body in self._api.list(REPOSITORIES, ""):
            if body["metadata"]["name"] not in names:
                continue
            with contextlib.suppress(InvalidInput):
                yield str(body["metadata"]["name"]), repository(body).restic

    def _outcome(self, record: TaskRecord) -> Outcome | None:
        """Return the outcome of an unpublished Job, with setup hints if it has failed; None while it runs."""
        task = record.task
        if task not in self._ended:
            end = _end_condition(record.body)
            summary = saved_result(record)
            if summary is None:
                summary = self._summary(record, end) if end else self._terminate_if_stuck(record)
            if summary is None:
                return None
            if self._pending:
                self._pending.forget(task.name)
            remedies = self._setup_hints(task, summary) if summary.error else ()
            self._ended[task] = replace(summary, message=". ".join((summary.message, *remedies)))
        return outcome_of(self._ended[task])

    def _terminate_if_stuck(self, record: TaskRecord) -> Summary | None:
        """Terminate a Job whose pod cannot start, and return its summary; None if the Job is not stuck."""
        stuck = self._pending.stuck(record.body) if self._pending else None
        if stuck is None:
            return None
        why, now = stuck
        summary = Summary(str(record.task.kind), "", ExitCode.DEPENDENCY, now, now, "job.pending", why)
        # A deadline of one second makes Kubernetes end the Job. If the patch fails, the Job may still start;
        # the Lease and restic's locks then keep it apart from other runs.
        with contextlib.suppress(HastewardError):
            self._records.save_result(record.task, summary, {"spec": {"activeDeadlineSeconds": 1}})
        return summary

    def _setup_hints(self, task: Task, summary: Summary) -> Iterator[str]:
        """Yield hints for a Job that lacks access to a BackupRepository's Secret, or lacks its volume.

        The run cannot give these hints itself, because it does not see its own pod.
        """
        forbidden = summary.error == ApiForbidden.code and "secrets" in summary.message
        if not (forbidden or outcome_of(summary).is_repository_error):
            return
        account = f"{self._settings.namespace}:{self._settings.service_account}"
        for name, restic in self._repositories(task):
            secrets = restic.password_secret_ref, restic.env_secret_ref, restic.files_secret_ref
            for secret in secrets:
                if forbidden and secret and secret.namespace != self._settings.namespace:
                    role = f"hasteward-{secret.name} -n {secret.namespace}"
                    yield (
                        f"Allow Jobs to read the Secret: `kubectl create role {role} --verb=get"
                        f" --resource=secrets --resource-name={secret.name}"
                        f" && kubectl create rolebinding {role}"
                        f" --role=hasteward-{secret.name} --serviceaccount={account}`"
                    )
            if restic.repository.startswith(("/", "local:")) and not restic.volume_claim:
                yield (
                    f"BackupRepository {name} is a path, but Jobs have no volume there:"
                    f" set its spec.restic.volumeClaim to a PVC in namespace {self._settings.namespace}"
                )

    def _summary(self, record: TaskRecord, end_condition: Json) -> Summary:
        """Return the summary that an ended Job's run has written, or derive it from the Job and its pod."""
        meta = record.body["metadata"]
        status = record.body["status"]
        succeeded = end_condition["type"] == "Complete"
        ended = datetime.fromisoformat(status.get("completionTime") or end_condition["lastTransitionTime"])
        begun = datetime.fromisoformat(status["startTime"]) if status.get("startTime") else ended
        if end_condition.get("reason") == "DeadlineExceeded":
            seconds = record.body["spec"].get("activeDeadlineSeconds")
            message = f"the Job has exceeded its deadline of {seconds} s"
            return Summary(str(record.task.kind), "", None, begun, ended, "job.deadline", message)
        state = self._termination_state(str(meta["name"]))
        output = str(state.get("message") or "").strip()
        if summary := parse(output):
            return summary
        if succeeded:
            return Summary(str(record.task.kind), "", ExitCode.OK, begun, ended)
        reason = str(end_condition.get("message") or "the pod was killed")
        if state.get("reason") == "OOMKilled":
            reason = "the pod has exceeded its memory limit"
        message = f"{reason}: {output}" if output else reason
        return Summary(str(record.task.kind), "", None, begun, ended, "job.killed", message)

    def _termination_state(self, job: str) -> dict[str, Any]:
        """Return the ``terminated`` state that shows how a Job has ended; {} if its pods were deleted.

        This is normally the last pod's state. If that pod only refused because an earlier pod had begun the
        restore, the earlier pod's state is returned.
        """
        try:
            pods = pods_of(self._api, self._settings.namespace, job)
        except ApiForbidden as error:
            return {"message": error.message}
        states = list(_terminated_states(pods))
        last: Json = max(states, key=lambda state: str(state.get("finishedAt") or ""), default={})
        last_summary = parse(str(last.get("message")))
        if last_summary and last_summary.error == TAKEN:
            for state in states:
                summary = parse(str(state.get("message")))
                if summary and summary.run and summary.run in last_summary.message:
                    return state
        return last


def _terminated_states(pods: Collection[Json]) -> Iterator[Json]:
    """Yield the state of hasteward's container for each pod in which it has terminated."""
    for pod in pods:
        for status in (pod.get("status") or {}).get("containerStatuses") or []:
            if status.get("name", CONTAINER) == CONTAINER and "terminated" in status.get("state", {}):
                yield status["state"]["terminated"]


def _end_condition(job: Json) -> Json | None:
    """Return the Job's Complete or Failed condition; None if the Job has not ended."""
    conditions: list[Json] = (job.get("status") or {}).get("conditions") or []
    for condition in conditions:
        if condition["type"] in {"Complete", "Failed"} and condition["status"] == "True":
            return condition
    return None
