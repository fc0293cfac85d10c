"""Create the worker's Job. Its settings come from the operator's Deployment, which need not be running."""

from __future__ import annotations

import contextlib
import itertools
import re
import secrets
from collections.abc import Sequence
from dataclasses import replace

from hasteward.adapters.system import local_zone
from hasteward.app.execution import Execution
from hasteward.app.output.summary import parse as parse_summary
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import resolve_job
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput, RunFailed
from hasteward.domain.events import PhaseStarted
from hasteward.domain.option import Kind as OptionKind
from hasteward.domain.suggestion import kubectl
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.kubernetes import (
    PERSISTENT_VOLUME_CLAIMS,
    ApiForbidden,
    ApiNotFound,
    Json,
    PodRef,
    Resource,
)
from hasteward.ports.request import PasswordSecret, RepositoryRequest
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.command import COMMAND, job_settings
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.runners.job_body import JobSettings, job_body, main_container
from hasteward_operator.runners.jobs import JOBS
from hasteward_operator.runners.pending_jobs import PendingJobs, pods_of

DEPLOYMENTS = Resource("apps", "v1", "deployments")
_OPERATOR_SELECTOR = "app.kubernetes.io/name=hasteward,app.kubernetes.io/component=operator"
_LABELS = {"app.kubernetes.io/name": "hasteward", "app.kubernetes.io/component": "worker"}
#: how long a Job stays whose follower was killed, so that its log can be read
_TTL_SECONDS = 24 * 3600
_POLL_SECONDS = 0.25
#: how a hint names an account that it does not know
_ANY_ACCOUNT = re.compile(r"--serviceaccount=NAMESPACE:NAME(?: +# .*)?")
_CLUSTER_ROLE = re.compile(r"--clusterrole=hasteward-\S+")
#: on the operator's Deployment: what the chart has appended to the names of its ClusterRoles
ROLE_SUFFIX = f"{PREFIX}role-suffix"
#: after this time, a pod that has not started is probably held up
_SLOW_SECONDS = 15.0


class WorkerJob:
    """A Job that mounts the PVCs of repositories, and runs ``hasteward worker``."""

    def __init__(
        self, run: Execution, claimed: RepositoryRequest, repositories: tuple[RepositoryRequest, ...]
    ) -> None:
        """Prepare a Job that mounts the PVCs of `repositories`. Only `start` creates it.

        `claimed` is the repository whose PVC determines the Job's namespace.
        """
        self._run = run
        self._pvc_repository = claimed
        self._repositories = repositories
        self._api = run.kubernetes(claimed.access)
        self._name = f"worker-{secrets.token_hex(4)}"
        self._namespace = self._container = self._account = self._role_suffix = ""

    def start(self) -> PodRef:
        """Create the Job and return its running pod.

        Raises InvalidInput, DependencyError, the Api* errors.
        """
        operator = self._find_operator()
        self._role_suffix = (operator["metadata"].get("annotations") or {}).get(ROLE_SUFFIX, "")
        settings = _settings_of(operator)
        body = self._body(settings)
        self._namespace = settings.namespace
        self._container = body["spec"]["template"]["spec"]["containers"][0]["name"]
        self._account = body["spec"]["template"]["spec"]["serviceAccountName"]
        job = self._api.create(JOBS, self._namespace, body)
        self._report_progress(
            f"{self._pvc_repository.name} is on a PVC, so this runs in Job {self._namespace}/{self._name}"
        )
        return self._wait_for_pod(job)

    def _wait_for_pod(self, job: Json) -> PodRef:
        """Wait until the Job's container runs. Raise DependencyError if it has ended or cannot start."""
        pending = PendingJobs(self._api, self._namespace, self._run.clock)
        context = self._run.reading(self._pvc_repository.access, {})
        wait = Wait(context, "claim", f"the pod of Job {self._name} to start")
        while True:
            pod, state = self._container_state()
            if "running" in state:
                return PodRef(self._namespace, pod, self._container)
            if "terminated" in state:
                raise self.unreachable("its pod has ended")
            if stuck := pending.stuck(job):
                reason, _ = stuck
                raise DependencyError(f"{reason}; nothing was done", code="job.pending")
            if wait.waited <= _SLOW_SECONDS:
                wait.sleep(_POLL_SECONDS)
            else:
                slow_pod = PodRef(self._namespace, pod, self._container) if pod else None
                wait.sleep(1, "the volume may be in use on another node", pod=slow_pod)

    def remove(self) -> None:
        """Delete the Job, if it was created.

        Errors are ignored: a worker without a follower ends by itself.
        """
        if self._namespace:
            with contextlib.suppress(HastewardError):
                self._api.delete(JOBS, self._namespace, self._name)

    def with_account(self, hint: str) -> str:
        """Fill in the Job's service account in a `hint` whose kubectl command grants a ClusterRole.

        The error came from the Job, so its account lacks the privilege, not the user. The role's name gets
        the suffix that the chart has given it.
        """
        hint = _CLUSTER_ROLE.sub(lambda role: role[0] + self._role_suffix, hint)
        return _ANY_ACCOUNT.sub(f"--serviceaccount={self._namespace}:{self._account}", hint)

    def unreachable(self, why: str) -> HastewardError:
        """Return the error for a worker that failed before it received an order, so nothing was done."""
        return DependencyError(
            f"the Job for {self._pvc_repository.name} cannot be used, and nothing was done:"
            f" {self._termination_reason() or why}",
            hint="this command needs the privilege to exec in the Job's pod,"
            " and an operator of the same version",
            code="claim.unreachable",
        )

    def lost(self, why: str) -> HastewardError:
        """Return the error for a connection that broke during an order. The worker may still be running."""
        job = f"Job {self._namespace}/{self._name}"
        log = kubectl(f"logs -n {self._namespace} job/{self._name}")
        if ended := self._termination_reason():
            return RunFailed(f"{job} has ended without an answer: {ended}", hint=log, code="job.killed")
        return RunFailed(
            f"the connection to {job} is lost ({why}); if it still runs, it finishes what was confirmed",
            hint=f"{log} --follow",
            code="claim.lost",
        )

    def _report_progress(self, text: str) -> None:
        self._run.recorder.emit(PhaseStarted("claim", text))

    def _container_state(self) -> tuple[str, Json]:
        """Return the name of the Job's newest pod and its container's state, which is {} until it starts.

        A pod that has failed without starting the container counts as terminated.
        """
        pods = pods_of(self._api, self._namespace, self._name)
        if not pods:
            return "", {}
        pods.sort(key=lambda pod: pod["metadata"]["creationTimestamp"])
        newest = pods[-1]
        status = newest.get("status") or {}
        for container in status.get("containerStatuses") or ():
            if container["name"] == self._container and "waiting" not in container["state"]:
                return newest["metadata"]["name"], container["state"]
        if status.get("phase") == "Failed":
            return "", {"terminated": status}
        return newest["metadata"]["name"], {}

    def _termination_reason(self) -> str:
        """Return why the worker's container has terminated; "" if it has not, or if that is unknown."""
        with contextlib.suppress(HastewardError):
            _, state = self._container_state()
            if terminated := state.get("terminated"):
                output = str(terminated.get("message") or "").strip()
                summary = parse_summary(output)
                _, _, last_line = output.rpartition("\n")
                message = summary.message if summary else last_line
                return ": ".join(part for part in (terminated.get("reason"), message) if part)
        return ""

    def _body(self, settings: JobSettings) -> Json:
        """Return the manifest of a Job that runs ``hasteward worker`` with the PVCs, and is never retried."""
        claims = {
            repository.location: repository.claim for repository in self._repositories if repository.claim
        }
        command = ("hasteward", "worker")
        # the kind of task only selects the failure policy, which is removed below
        body = job_body(
            replace(settings, retries=0), TaskKind.CHECK, command, claims, _LABELS, zone=local_zone()
        )
        del body["spec"]["podFailurePolicy"]  # another pod would get no order
        body["spec"]["ttlSecondsAfterFinished"] = _TTL_SECONDS
        meta = {"name": self._name, "labels": _LABELS, "annotations": {f"{PREFIX}command": self._run.command}}
        return body | {"metadata": meta}

    def _find_operator(self) -> Json:
        """Return the Deployment of the operator whose Job namespace has the PVC.

        The namespace of the password's Secret is searched first: the operator is usually there, and the user
        may have no privileges elsewhere. Raise InvalidInput unless exactly one operator matches.
        """
        password = self._pvc_repository.password
        claim = self._pvc_repository.claim
        likely_namespaces = (
            [password.reference.partition("/")[0]] if isinstance(password, PasswordSecret) else []
        )
        candidates: dict[str, Json] = {}
        # "" lists all namespaces
        for namespace in (*likely_namespaces, ""):
            try:
                deployments = self._api.list(DEPLOYMENTS, namespace, labels=_OPERATOR_SELECTOR)
            except ApiForbidden:
                if namespace:
                    continue
                raise
            operators = {_settings_of(deployment).namespace: deployment for deployment in deployments}
            if candidates := {
                job_namespace: operators[job_namespace]
                for job_namespace in operators
                if self._has_pvc(job_namespace)
            }:
                break
        if len(candidates) == 1:
            return next(iter(candidates.values()))
        if candidates:
            why = f"the operators of {' and '.join(sorted(candidates))} each have a PVC {claim}"
            hint = "keep the Secret with its password in the namespace of the operator that you want to use"
        else:
            why = f"no namespace has both hasteward's operator and the PVC {claim}"
            hint = "install the operator, even with 0 replicas, and create the PVC in its namespace"
        raise InvalidInput(
            f"{self._pvc_repository.name} cannot be used: {why}", hint=hint, code="claim.no_operator"
        )

    def _has_pvc(self, namespace: str) -> bool:
        try:
            self._api.get(PERSISTENT_VOLUME_CLAIMS, namespace, self._pvc_repository.claim)
        except ApiNotFound:
            return False
        return True


def _settings_of(deployment: Json) -> JobSettings:
    """Return the Job settings that ``serve`` takes from the arguments and environment of its Deployment."""
    pod = deployment["spec"]["template"]
    container = main_container(pod)
    given = _parse_serve_flags(container.get("args") or ())
    variables = {entry["name"]: entry["value"] for entry in container.get("env") or () if "value" in entry}
    resolved = resolve_job(COMMAND.settings, {}, variables, ConfigFile(), given=given)
    settings = job_settings(resolved, deployment["metadata"]["namespace"])
    return settings.like(pod)


def _parse_serve_flags(arguments: Sequence[str]) -> dict[str, str | tuple[str, ...]]:
    """Return the values in arguments such as ``serve --image=x --job-cpu 2``, by the name of their setting.

    The real parser is not used, because it would refuse the unknown flags of a newer operator.
    """
    words = []
    for argument in arguments:
        if argument.startswith("--"):
            words += argument.split("=", 1)
        else:
            words.append(argument)
    given: dict[str, str | tuple[str, ...]] = {}
    for setting in COMMAND.settings:
        if not setting.metavar:
            continue  # the flag takes no value
        values = [value for flag, value in itertools.pairwise(words) if flag == setting.flag]
        if values:
            given[setting.name] = tuple(values) if setting.kind is OptionKind.LIST else values[-1]
    return given
