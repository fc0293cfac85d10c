"""The worker's Job. It is made like those of the operator, from its Deployment, which need not be running."""

from __future__ import annotations

import contextlib
import itertools
import re
import secrets
from dataclasses import replace

from hasteward.adapters.system import local_zone
from hasteward.app.execution import Execution
from hasteward.app.summary import parse as parse_summary
from hasteward.builtin.operator.command import COMMAND, job_settings
from hasteward.builtin.operator.job_body import JobSettings, job_body
from hasteward.builtin.operator.jobs import JOBS
from hasteward.builtin.operator.pending import PendingJobs, pods_of
from hasteward.builtin.operator.policies.rules import PREFIX
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import resolve_job
from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput, RunFailed
from hasteward.domain.events import PhaseStarted
from hasteward.domain.option import Kind as OptionKind
from hasteward.ports.kubernetes import (
    PERSISTENT_VOLUME_CLAIMS,
    ApiForbidden,
    ApiNotFound,
    Json,
    PodRef,
    Resource,
)
from hasteward.ports.request import PasswordSecret, RepositoryRequest
from hasteward.scheduling.tasks import TaskKind

DEPLOYMENTS = Resource("apps", "v1", "deployments")
_OPERATOR = "app.kubernetes.io/name=hasteward,app.kubernetes.io/component=operator"
_LABELS = {"app.kubernetes.io/name": "hasteward", "app.kubernetes.io/component": "worker"}
#: how long a Job stays whose follower was killed, so that its log can be read
_KEPT_SECONDS = 24 * 3600
_LOOK_SECONDS = 0.25
#: how a hint names an account that it does not know
_ANY_ACCOUNT = re.compile(r"--serviceaccount=NAMESPACE:NAME(?: +# .*)?")
_CLUSTER_ROLE = re.compile(r"--clusterrole=hasteward-\S+")
#: on the operator's Deployment: what the chart has appended to the names of its ClusterRoles
ROLE_SUFFIX = f"{PREFIX}role-suffix"
#: after this time, the user is told that the pod has not started
_SLOW_SECONDS = 15.0


class WorkerJob:
    """A Job that mounts the claims of `repositories`; `claimed` is one of them."""

    def __init__(
        self, run: Execution, claimed: RepositoryRequest, repositories: tuple[RepositoryRequest, ...]
    ) -> None:
        self._run, self._claimed, self._repositories = run, claimed, repositories
        self._api = run.kubernetes(claimed.access)
        self._name = f"worker-{secrets.token_hex(4)}"
        self._namespace = self._container = self._account = self._role_suffix = ""

    def start(self) -> PodRef:
        """Create it, and wait until its pod runs. Raises InvalidInput, DependencyError, the Api* errors."""
        operator = self._operator()
        self._role_suffix = (operator["metadata"].get("annotations") or {}).get(ROLE_SUFFIX, "")
        settings = _settings_of(operator)
        body = self._body(settings)
        self._namespace = settings.namespace
        self._container = body["spec"]["template"]["spec"]["containers"][0]["name"]
        self._account = body["spec"]["template"]["spec"]["serviceAccountName"]
        job = self._api.create(JOBS, self._namespace, body)
        self._say(f"{self._claimed.name} is on a claim, so this runs in Job {self._namespace}/{self._name}")
        clock = self._run.clock
        pending, slow = PendingJobs(self._api, self._namespace, clock), clock.monotonic() + _SLOW_SECONDS
        while True:
            pod, state = self._state()
            if "running" in state:
                return PodRef(self._namespace, pod, self._container)
            if "terminated" in state:
                raise self.unreachable("its pod has ended")
            if stuck := pending.stuck(job):
                raise DependencyError(f"{stuck[0]}; nothing was done", code="job.pending")
            if slow and clock.monotonic() > slow:
                slow = 0.0
                self._say("waiting for its pod; the volume may be in use on another node")
            clock.sleep(_LOOK_SECONDS if slow else 1.0)

    def remove(self) -> None:
        """Delete it, if it was created. A worker that has no follower also ends by itself."""
        if self._namespace:
            with contextlib.suppress(HastewardError):
                self._api.delete(JOBS, self._namespace, self._name)

    def with_account(self, hint: str) -> str:
        """Fill the Job's account into a command that grants a role: the Job lacks it, and not the user.

        The role gets the name that it has in the operator's installation.
        """
        hint = _CLUSTER_ROLE.sub(lambda role: role[0] + self._role_suffix, hint)
        return _ANY_ACCOUNT.sub(f"--serviceaccount={self._namespace}:{self._account}", hint)

    def unreachable(self, why: str) -> HastewardError:
        """The error for a worker that has got no order."""
        return DependencyError(
            f"the Job for {self._claimed.name} cannot be used, and nothing was done: {self._ended() or why}",
            hint="it needs the right to exec in its pod, and an operator of release 0.2.0 or newer",
            code="claim.unreachable",
        )

    def lost(self, why: str) -> HastewardError:
        """The error for a worker that has an order."""
        job, log = (
            f"Job {self._namespace}/{self._name}",
            f"kubectl logs -n {self._namespace} job/{self._name}",
        )
        if ended := self._ended():
            return RunFailed(f"{job} has ended without an answer: {ended}", hint=log, code="job.killed")
        return RunFailed(
            f"the connection to {job} is lost ({why}); if it still runs, it finishes what was confirmed",
            hint=f"{log} --follow",
            code="claim.lost",
        )

    def _say(self, text: str) -> None:
        self._run.recorder.emit(PhaseStarted("claim", text))

    def _state(self) -> tuple[str, Json]:
        """The newest pod, and the state of the worker's container in it."""
        pods = pods_of(self._api, self._namespace, self._name)
        for pod in sorted(pods, key=lambda one: one["metadata"]["creationTimestamp"])[-1:]:
            status = pod.get("status") or {}
            for row in status.get("containerStatuses") or ():
                if row["name"] == self._container and "waiting" not in row["state"]:
                    return pod["metadata"]["name"], row["state"]
            if status.get("phase") == "Failed":
                return "", {"terminated": status}
        return "", {}

    def _ended(self) -> str:
        """Why the container has ended; "" if that is not known."""
        with contextlib.suppress(HastewardError):
            if end := self._state()[1].get("terminated"):
                said = str(end.get("message") or "").strip()
                summary = parse_summary(said)
                last = summary.message if summary else said.rpartition("\n")[2]
                return ": ".join(filter(None, (end.get("reason"), last)))
        return ""

    def _body(self, settings: JobSettings) -> Json:
        claims = {one.location: one.claim for one in self._repositories if one.claim}
        command = ("hasteward", "worker")
        body = job_body(
            replace(settings, retries=0), TaskKind.CHECK, command, claims, _LABELS, zone=local_zone()
        )
        del body["spec"]["podFailurePolicy"]  # another pod would get no order
        body["spec"]["ttlSecondsAfterFinished"] = _KEPT_SECONDS
        meta = {"name": self._name, "labels": _LABELS, "annotations": {f"{PREFIX}command": self._run.command}}
        return body | {"metadata": meta}

    def _operator(self) -> Json:
        """The Deployment of the operator whose Jobs have the claim. It is usually in the namespace of the
        password, and who has rights only there cannot search further.
        """
        password, claim = self._claimed.password, self._claimed.claim
        likely = [password.reference.partition("/")[0]] if isinstance(password, PasswordSecret) else []
        found: dict[str, Json] = {}
        for namespace in (*likely, ""):
            try:
                deployments = self._api.list(DEPLOYMENTS, namespace, labels=_OPERATOR)
            except ApiForbidden:
                if namespace:
                    continue
                raise
            operators = {_settings_of(deployment).namespace: deployment for deployment in deployments}
            if found := {place: operators[place] for place in operators if self._has_claim(place)}:
                break
        if len(found) == 1:
            return next(iter(found.values()))
        if found:
            why = f"the operators of {' and '.join(sorted(found))} each have a claim {claim}"
            hint = "keep the Secret with its password in the namespace of the one that is meant"
        else:
            why = f"no namespace has both hasteward's operator and the claim {claim}"
            hint = "install the operator, even with 0 replicas, and create the claim in its namespace"
        raise InvalidInput(f"{self._claimed.name} cannot be used: {why}", hint=hint, code="claim.no_operator")

    def _has_claim(self, namespace: str) -> bool:
        try:
            self._api.get(PERSISTENT_VOLUME_CLAIMS, namespace, self._claimed.claim)
        except ApiNotFound:
            return False
        return True


def _settings_of(deployment: Json) -> JobSettings:
    """The settings for Jobs that `serve` takes from the arguments and variables of its container."""
    pod = deployment["spec"]["template"]
    containers = pod["spec"]["containers"]
    container = next((one for one in containers if one["name"] == "hasteward"), containers[0])
    words = [part for word in container.get("args") or () for part in _split(word)]
    variables = {one["name"]: one["value"] for one in container.get("env") or () if "value" in one}
    # not by the parser, which would refuse the flags of a newer operator
    given: dict[str, str | tuple[str, ...]] = {}
    for one in COMMAND.settings:
        if one.metavar and (
            typed := [value for flag, value in itertools.pairwise(words) if flag == one.flag]
        ):
            given[one.name] = tuple(typed) if one.kind is OptionKind.LIST else typed[-1]
    chosen = resolve_job(COMMAND.settings, {}, variables, ConfigFile(), given=given)
    settings = job_settings(chosen, deployment["metadata"]["namespace"])
    return settings.like(pod)


def _split(word: str) -> list[str]:
    return word.split("=", 1) if word.startswith("--") else [word]
