"""Jobs: runs pods to completion, with retries, back-off and limits."""

from __future__ import annotations

import datetime as dt
from typing import TYPE_CHECKING, Any, NamedTuple

from hasteward_lab.api import events
from hasteward_lab.api.resources import JOBS, PODS
from hasteward_lab.api.store import generated, now
from hasteward_lab.controllers.base import Controller, owned_by, reference
from hasteward_lab.kubelet.status import is_ready

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store

Object = dict[str, Any]

_FIRST_BACK_OFF = 10.0
_MAX_BACK_OFF = 600.0


class _Outcome(NamedTuple):
    """How a Job has ended; `condition` is "Complete" or "Failed"."""

    condition: str
    reason: str
    message: str


class Jobs(Controller):
    """The job controller."""

    watches = (JOBS, PODS)
    # A back-off expires without an event.
    resync = 1.0

    def __init__(self, store: Store, scale: float) -> None:
        super().__init__(store)
        self._scale = scale

    def reconcile(self) -> None:
        """Reconcile every Job."""
        for job in self.store.listing(JOBS):
            if "deletionTimestamp" in job["metadata"]:
                continue
            if _has_finished(job):
                self._expire(job)
            elif not job["spec"].get("suspend"):
                self._reconcile_job(job)

    def _reconcile_job(self, job: Object) -> None:
        """Start the pods that a Job needs, or delete its active pods if it has ended; then set its status."""
        meta, spec = job["metadata"], job["spec"]
        pods = [pod for pod in self.store.listing(PODS, meta["namespace"]) if owned_by(pod, job)]
        succeeded = sum(_phase(pod) == "Succeeded" for pod in pods)
        failed = [pod for pod in pods if _phase(pod) == "Failed"]
        unfinished = [pod for pod in pods if _phase(pod) not in {"Succeeded", "Failed"}]
        restarts = sum(_restart_count(pod) for pod in unfinished)
        active = [pod for pod in unfinished if "deletionTimestamp" not in pod["metadata"]]
        start_time = job.get("status", {}).get("startTime") or now()
        counts: Object = {
            "startTime": start_time,
            "active": len(active),
            "succeeded": succeeded,
            "failed": len(failed),
        }
        outcome = self._outcome(
            job, succeeded=succeeded, failed=failed, restarts=restarts, start_time=start_time
        )
        if outcome:
            for pod in active:
                self.store.delete(PODS, meta["namespace"], pod["metadata"]["name"])
            counts["active"] = 0
        elif self._may_start(failed):
            missing = spec.get("completions", 1) - succeeded - len(active)
            free_slots = spec.get("parallelism", 1) - len(active)
            for _ in range(min(missing, free_slots)):
                if self._start_pod(job):
                    counts["active"] += 1
        counts["ready"] = 0 if outcome else sum(map(is_ready, active))
        self._write_status(job, counts, outcome)

    def _outcome(
        self, job: Object, *, succeeded: int, failed: list[Object], restarts: int, start_time: str
    ) -> _Outcome | None:
        """Return how the Job has ended, or None if it continues.

        Container restarts count against the back-off limit, as do the `failed` pods that the
        podFailurePolicy does not ignore.
        """
        spec = job["spec"]
        policy_matches = [_match_failure_policy(job, pod) for pod in failed]
        for action, message in policy_matches:
            if action == "FailJob":
                return _Outcome("Failed", "PodFailurePolicy", message)
        if succeeded >= spec.get("completions", 1):
            return _Outcome("Complete", "CompletionsReached", "Reached expected number of succeeded pods")
        limit = spec.get("activeDeadlineSeconds")
        if limit is not None and _seconds_since(start_time) >= float(limit):
            return _Outcome("Failed", "DeadlineExceeded", "Job was active longer than specified deadline")
        counted_failures = sum(action != "Ignore" for action, _ in policy_matches)
        if counted_failures + restarts > spec.get("backoffLimit", 6):
            return _Outcome("Failed", "BackoffLimitExceeded", "Job has reached the specified backoff limit")
        return None

    def _may_start(self, failed: list[Object]) -> bool:
        """Return whether the back-off after the last failed pod has expired. It doubles with each failure."""
        if not failed:
            return True
        wait = min(_FIRST_BACK_OFF * 2 ** (len(failed) - 1), _MAX_BACK_OFF) * self._scale
        return bool(min(_seconds_since(_ended_at(pod)) for pod in failed) >= wait)

    def _start_pod(self, job: Object) -> bool:
        """Create a pod from the Job's template; return False if that is forbidden, as by a quota."""
        meta, template = job["metadata"], job["spec"]["template"]
        labels = {
            **(template.get("metadata", {}).get("labels") or {}),
            "batch.kubernetes.io/controller-uid": meta["uid"],
            "batch.kubernetes.io/job-name": meta["name"],
            "controller-uid": meta["uid"],
            "job-name": meta["name"],
        }
        name = f"{meta['name'][:57]}-{generated()}"
        pod_meta: Object = {"name": name, "namespace": meta["namespace"], "labels": labels}
        pod_meta["annotations"] = dict(template.get("metadata", {}).get("annotations") or {})
        pod_meta["ownerReferences"] = reference(job)
        pod = {"metadata": pod_meta, "spec": template["spec"]}
        if not self.create_pod(job, pod, "job-controller"):
            return False
        events.record(
            self.store, job, "Normal", "SuccessfulCreate", f"Created pod: {name}", component="job-controller"
        )
        return True

    def _write_status(self, job: Object, counts: Object, outcome: _Outcome | None) -> None:
        """Write a Job's pod counts to its status. If it has ended, add conditions and record an Event."""
        meta = job["metadata"]

        def change(item: Object) -> None:
            status = item.setdefault("status", {})
            status.update(counts)
            status["uncountedTerminatedPods"] = {}
            if outcome is None:
                return
            kind, reason, message = outcome
            interim_kind = "SuccessCriteriaMet" if kind == "Complete" else "FailureTarget"
            condition = {"status": "True", "reason": reason, "message": message}
            condition |= {"lastProbeTime": now(), "lastTransitionTime": now()}
            status["conditions"] = [{"type": name, **condition} for name in (interim_kind, kind)]
            if kind == "Complete":
                status["completionTime"] = now()

        written = self.store.modify(JOBS, meta["namespace"], meta["name"], change)
        if not outcome or not written:
            return
        component = "job-controller"
        if outcome.condition == "Complete":
            events.record(self.store, written, "Normal", "Completed", "Job completed", component=component)
        else:
            events.record(
                self.store, written, "Warning", outcome.reason, outcome.message, component=component
            )

    def _expire(self, job: Object) -> None:
        """Delete a finished Job once its `ttlSecondsAfterFinished` has passed."""
        limit = job["spec"].get("ttlSecondsAfterFinished")
        ended = job["status"]["conditions"][-1]["lastTransitionTime"]
        if limit is not None and _seconds_since(ended) >= limit:
            meta = job["metadata"]
            self.store.delete(JOBS, meta["namespace"], meta["name"])


def _match_failure_policy(job: Object, pod: Object) -> tuple[str, str]:
    """Match a failed pod against the Job's podFailurePolicy; returns the action and the event message."""
    meta = pod["metadata"]
    exit_codes = {}
    for row in pod["status"].get("containerStatuses", []):
        exit_codes[row["name"]] = row["state"].get("terminated", {}).get("exitCode", 0)
    conditions = {(row["type"], row["status"]) for row in pod["status"].get("conditions", [])}
    for number, rule in enumerate(job["spec"].get("podFailurePolicy", {}).get("rules", [])):
        suffix = f"matching {rule['action']} rule at index {number}"
        patterns = rule.get("onPodConditions") or []
        if any((pattern["type"], pattern.get("status", "True")) in conditions for pattern in patterns):
            return rule["action"], f"Pod {meta['namespace']}/{meta['name']} has a condition {suffix}"
        requirement = rule.get("onExitCodes") or {}
        for name, code in exit_codes.items():
            is_listed = code in requirement.get("values", [])
            if not requirement or not code or requirement.get("containerName", name) != name:
                continue
            if is_listed == (requirement["operator"] == "In"):
                subject = f"Container {name} for pod {meta['namespace']}/{meta['name']}"
                return rule["action"], f"{subject} failed with exit code {code} {suffix}"
    return "Count", ""


def _phase(pod: Object) -> str:
    return str(pod.get("status", {}).get("phase", "Pending"))


def _restart_count(pod: Object) -> int:
    return sum(row["restartCount"] for row in pod.get("status", {}).get("containerStatuses", []))


def _has_finished(job: Object) -> bool:
    conditions = job.get("status", {}).get("conditions", [])
    return any(row["type"] in {"Complete", "Failed"} and row["status"] == "True" for row in conditions)


def _seconds_since(time: str) -> float:
    return (dt.datetime.now(dt.UTC) - dt.datetime.fromisoformat(time)).total_seconds()


def _ended_at(pod: Object) -> str:
    """Return when a pod's container exited, or the pod's creation time if no container did."""
    for row in pod["status"].get("containerStatuses", []):
        ended = row.get("state", {}).get("terminated", {}).get("finishedAt")
        if ended:
            return str(ended)
    return str(pod["metadata"]["creationTimestamp"])
