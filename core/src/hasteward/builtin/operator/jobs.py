"""Run tasks as Kubernetes Jobs, which execute hasteward's commands."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from hasteward.app.summary import Summary, parse
from hasteward.builtin.operator.job_body import CONTAINER, JobSettings, job_body
from hasteward.builtin.operator.objects.once import TAKEN
from hasteward.builtin.operator.outcomes import RECENT, largest_backup
from hasteward.builtin.operator.pending import PendingJobs, pods_of
from hasteward.builtin.operator.policies.kinds import REPOSITORIES
from hasteward.builtin.operator.policies.models import Restic
from hasteward.builtin.operator.policies.objects import repository
from hasteward.builtin.operator.policies.promises import cluster_records
from hasteward.builtin.operator.policies.rules import ClusterPolicy
from hasteward.builtin.operator.requests import Requests
from hasteward.builtin.operator.task_records import (
    TaskRecord,
    TaskRecords,
    labels_of,
    outcome_of,
    saved_result,
)
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput
from hasteward.ports.context import Clock
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiForbidden, Json, Kubernetes, Resource
from hasteward.scheduling.promise import PromiseRecord
from hasteward.scheduling.tasks import Outcome, Purpose, Task, TaskKind

JOBS = Resource("batch", "v1", "jobs")


class JobRunner:
    """Implements `hasteward.builtin.operator.runner.Runner`. `api` may use a cache.

    With a `clock`, a Job whose pod cannot start is ended, because Kubernetes would let it wait for ever.
    """

    def __init__(
        self, api: Kubernetes, requests: Requests, settings: JobSettings, clock: Clock | None = None
    ) -> None:
        self._api = api
        self._requests = requests
        self._settings = settings
        self._records = TaskRecords(api, JOBS, settings.namespace, settings.history)
        #: the tasks that have ended and were not published yet
        self._ended: dict[Task, Summary] = {}
        self._pending = PendingJobs(api, settings.namespace, clock) if clock else None

    def start(self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None) -> bool:
        """Create the Job of a task; False if it exists. Raises the Api* errors."""
        command = self._requests.command(self._sparing_the_listing(task, cluster), cluster, policy)
        claims = {one.repository: one.volume_claim for _, one in self._repositories(task) if one.volume_claim}
        zone = policy.time_zone if policy else ""
        # what follows an interrupted resumption is an unpause, and not the same again
        settings = replace(self._settings, retries=0) if task.purpose is Purpose.RESUME else self._settings
        body = job_body(settings, task.kind, command, claims, labels_of(task), zone=zone)
        return self._records.create(task, command, body)

    def tasks(self, names: Collection[str] | None = None) -> Mapping[Task, Outcome | None]:
        """All tasks with a Job, or those of them with these names. Raises the Api* errors."""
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

    def _sparing_the_listing(self, task: Task, cluster: FoundCluster | None) -> Task:
        """A Job has no cache, and would fetch every snapshot of the repository to compare its backup, or to
        find a manifest. It still does while damage is known, so that it warns of that.
        """
        if task.values.get("manifest") and self._is_damaged(task.repository):
            return replace(task, values={**task.values, "manifest": None})
        if task.kind is not TaskKind.BACKUP or cluster is None:
            return task
        usual = largest_backup(cluster.annotation(RECENT))
        records = cluster_records(cluster)
        last = records.get(task.promise, PromiseRecord())
        # the sizes may be of another repository, and only this one knows whether a gap is still open
        unsure = last.gaps or last.missing or not last.baseline
        if usual is None or unsure or self._is_damaged(task.repository):
            return task
        return replace(task, values={"usual_size": usual, "baseline": last.baseline})

    def _is_damaged(self, name: str) -> bool:
        return any(
            body["metadata"]["name"] == name and (body.get("status") or {}).get("damage")
            for body in self._api.list(REPOSITORIES, "")
        )

    def _repositories(self, task: Task) -> Iterator[tuple[str, Restic]]:
        """The task's BackupRepositories. An invalid one is ignored here; the run itself will report it."""
        names = {task.repository, task.target}
        # a list, because the cache answers it without the right to get single objects
        for body in self._api.list(REPOSITORIES, "") if any(names) else ():
            if body["metadata"]["name"] not in names:
                continue
            with contextlib.suppress(InvalidInput):
                yield str(body["metadata"]["name"]), repository(body).restic

    def _outcome(self, record: TaskRecord) -> Outcome | None:
        task = record.task
        if task not in self._ended:
            end = _end(record.body)
            summary = saved_result(record) or (self._summary(record, end) if end else self._give_up(record))
            if summary is None:
                return None
            if self._pending:
                self._pending.forget(task.name)
            remedies = self._remedies(task, summary) if summary.error else ()
            self._ended[task] = replace(summary, message=". ".join((summary.message, *remedies)))
        return outcome_of(self._ended[task])

    def _give_up(self, record: TaskRecord) -> Summary | None:
        """End a Job whose pod cannot start; None if it can."""
        stuck = self._pending.stuck(record.body) if self._pending else None
        if stuck is None:
            return None
        why, now = stuck
        summary = Summary(str(record.task.kind), "", ExitCode.DEPENDENCY, now, now, "job.pending", why)
        # if this fails, the Job may still start; the Lease and restic's locks then keep it apart from others
        with contextlib.suppress(HastewardError):
            self._records.save_result(record.task, summary, {"spec": {"activeDeadlineSeconds": 1}})
        return summary

    def _remedies(self, task: Task, summary: Summary) -> Iterator[str]:
        """What a Job lacks to use a BackupRepository. The run cannot know: it does not see its own pod."""
        forbidden = summary.error == ApiForbidden.code and "secrets" in summary.message
        if not (forbidden or outcome_of(summary).is_repository_error):
            return
        account = f"{self._settings.namespace}:{self._settings.service_account}"
        for name, restic in self._repositories(task):
            secrets = restic.password_secret_ref, restic.env_secret_ref, restic.files_secret_ref
            for secret in secrets if forbidden else ():
                if secret and secret.namespace != self._settings.namespace:
                    role = f"hasteward-{secret.name} -n {secret.namespace}"
                    yield (
                        f"Allow Jobs to read the Secret: `kubectl create role {role} --verb=get"
                        f" --resource=secrets --resource-name={secret.name}"
                        f" && kubectl create rolebinding {role}"
                        f" --role=hasteward-{secret.name} --serviceaccount={account}`"
                    )
            if restic.repository.startswith(("/", "local:")) and not restic.volume_claim:
                yield (
                    f"BackupRepository {name} is a path, but Jobs have no volume there: set its"
                    f" spec.restic.volumeClaim to a claim in namespace {self._settings.namespace}"
                )

    def _summary(self, record: TaskRecord, end: Json) -> Summary:
        """The summary that the run has written, or else one from the status of its Job and its last pod."""
        meta, status = record.body["metadata"], record.body["status"]
        succeeded = end["type"] == "Complete"
        ended = datetime.fromisoformat(status.get("completionTime") or end["lastTransitionTime"])
        begun = datetime.fromisoformat(status["startTime"]) if status.get("startTime") else ended
        if end.get("reason") == "DeadlineExceeded":
            seconds = record.body["spec"].get("activeDeadlineSeconds")
            message = f"the Job has exceeded its deadline of {seconds} s"
            return Summary(str(record.task.kind), "", None, begun, ended, "job.deadline", message)
        state = self._last_state(str(meta["name"]))
        output = str(state.get("message") or "").strip()
        if found := parse(output):
            return found
        if succeeded:
            return Summary(str(record.task.kind), "", ExitCode.OK, begun, ended)
        reason = str(end.get("message") or "the pod was killed")
        if state.get("reason") == "OOMKilled":
            reason = "the pod has exceeded its memory limit"
        message = f"{reason}: {output}" if output else reason
        return Summary(str(record.task.kind), "", None, begun, ended, "job.killed", message)

    def _last_state(self, job: str) -> dict[str, Any]:
        """The state of the Job's container that has terminated last; {} if its pods were deleted."""
        try:
            pods = pods_of(self._api, self._settings.namespace, job)
        except ApiForbidden as error:
            return {"message": error.message}
        states = [
            status["state"]["terminated"]
            for pod in pods
            for status in (pod.get("status") or {}).get("containerStatuses") or []
            if status.get("name", CONTAINER) == CONTAINER and "terminated" in status.get("state", {})
        ]
        last: Json = max(states, key=lambda one: str(one.get("finishedAt") or ""), default={})
        refusal = parse(str(last.get("message")))
        if refusal and refusal.error == TAKEN:
            # it only says that an earlier run has begun the restore; that run knows how it ended
            summaries = ((one, parse(str(one.get("message")))) for one in states)
            return next(
                (one for one, its in summaries if its and its.run and its.run in refusal.message), last
            )
        return last


def _end(job: Json) -> Json | None:
    """The condition for the end of a Job; None if it has not ended."""
    rows = (job.get("status") or {}).get("conditions") or []
    return next(
        (row for row in rows if row["type"] in {"Complete", "Failed"} and row["status"] == "True"), None
    )
