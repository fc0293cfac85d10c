"""Create the manifest of a task's Job. Its pod complies with the Pod Security Standard ``restricted``."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from hasteward.ports.kubernetes import Json
from hasteward_kubernetes.domain.quota import parse_quantity
from hasteward_kubernetes.helper_pods import NO_SIDECAR_ANNOTATIONS, NO_SIDECAR_LABELS
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.runners.task_records import HistoryLimits

CONTAINER = "hasteward"
#: the user of the image
_IDENTITY = {"runAsUser": 65532, "runAsGroup": 65532, "fsGroup": 65532}
#: the file from which the kubelet reads the termination message of the container
_TERMINATION_LOG = "/dev/termination-log"
#: exit codes after which a Job is retried: the repository was locked, or the run was interrupted or killed
_RETRIED = (75, 130, 137, 143)
#: backups and copies are also retried if they have failed or were not proven, because they change no database
_RETRIED_BACKUPS = (1, 22)
_BACKUPS = frozenset({TaskKind.BACKUP, TaskKind.NATIVE, TaskKind.COPY})


def resources_for(memory: str = "", cpu: str = "") -> dict[str, dict[str, str]]:
    """Return the container's resources. `memory` is both request and limit, `cpu` a limit; "" is no limit."""
    requests = {"cpu": "100m", "memory": memory or "256Mi"}
    limits = {}
    if cpu:
        limits["cpu"] = cpu
        requests["cpu"] = min(requests["cpu"], cpu, key=parse_quantity)  # a request must not exceed its limit
    if memory:
        limits["memory"] = memory
    if not limits:
        return {"requests": requests}
    return {"requests": requests, "limits": limits}


def main_container(pod: Json) -> Json:
    """Return hasteward's container of a pod, by name if possible: a service mesh may put its proxy first."""
    containers: list[Json] = pod["spec"]["containers"]
    for container in containers:
        if container.get("name") == CONTAINER:
            return container
    return containers[0]


@dataclass(frozen=True, slots=True)
class JobSettings:
    """The settings of all Jobs. `secret` is a Secret with additional environment variables.

    `resources`, `node_selector`, `tolerations` and `pull_secrets` have the form of a pod's spec, and
    `identity` that of its security context. `labels` and `annotations` are for the pods. A Job is retried up
    to `retries` times after an error that may be temporary, and terminated after `deadline_seconds`.
    """

    namespace: str
    image: str
    service_account: str = "hasteward-run"
    secret: str = ""
    deadline_seconds: int = 24 * 3600
    retries: int = 3
    history: HistoryLimits = field(default_factory=HistoryLimits)
    resources: Mapping[str, Mapping[str, str]] = field(default_factory=resources_for)
    node_selector: Mapping[str, str] = field(default_factory=dict)
    tolerations: Sequence[Mapping[str, Any]] = ()
    pull_secrets: Sequence[str] = ()
    identity: Mapping[str, int] = field(default_factory=_IDENTITY.copy)
    labels: Mapping[str, str] = field(default_factory=dict)
    annotations: Mapping[str, str] = field(default_factory=dict)

    def like(self, pod: Json) -> JobSettings:
        """Return these settings, adapted so that Jobs run like the operator's own `pod`.

        Its user, node selector, tolerations and pull secrets are taken over, and its image if none is set.
        """
        spec = pod["spec"]
        container = main_container(pod)
        context = spec.get("securityContext") or {}
        identity = {name: context[name] for name in _IDENTITY if context.get(name)}
        # OpenShift assigns the ids, and refuses others
        platform_assigns_ids = context.get("runAsNonRoot") and "runAsUser" not in identity
        return replace(
            self,
            image=self.image or str(container["image"]),
            identity=identity if platform_assigns_ids else _IDENTITY | identity,
            node_selector=spec.get("nodeSelector") or {},
            tolerations=spec.get("tolerations") or (),
            pull_secrets=[secret["name"] for secret in spec.get("imagePullSecrets") or ()],
        )


def job_body(
    settings: JobSettings,
    kind: TaskKind,
    command: Sequence[str],
    claims: Mapping[str, str],
    labels: Mapping[str, str],
    *,
    zone: str = "",
) -> Json:
    """Return the manifest of a Job, without its metadata.

    `claims` are PVCs by mount path. `zone` is the time zone of the policy, which backups record.
    """
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "spec": {
            "activeDeadlineSeconds": settings.deadline_seconds,
            "backoffLimit": settings.retries,
            "podFailurePolicy": _failure_policy(kind),
            "template": {
                # a sidecar would keep the pod running, and its proxy may not be ready when the run begins
                "metadata": {
                    "labels": {**NO_SIDECAR_LABELS, **settings.labels, **labels},
                    "annotations": {**NO_SIDECAR_ANNOTATIONS, **settings.annotations},
                },
                "spec": _pod_spec(settings, command, claims, zone),
            },
        },
    }


def _failure_policy(kind: TaskKind) -> Json:
    """Return the podFailurePolicy that fails a Job at once, unless its exit status is worth a retry."""
    retried = list(_RETRIED)
    if kind in _BACKUPS:
        retried += _RETRIED_BACKUPS
    return {
        "rules": [
            # a drained node does not count as a failure
            {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget", "status": "True"}]},
            {
                "action": "FailJob",
                "onExitCodes": {
                    "containerName": CONTAINER,
                    "operator": "NotIn",
                    "values": sorted(retried),
                },
            },
        ]
    }


def _pod_spec(settings: JobSettings, command: Sequence[str], claims: Mapping[str, str], zone: str) -> Json:
    """Return the spec of an unprivileged pod that runs `command`. `claims` are PVCs by mount path."""
    volumes: list[Json] = [{"name": "tmp", "emptyDir": {}}]
    mounts: list[Json] = [{"name": "tmp", "mountPath": "/tmp"}]  # noqa: S108  the pod's own
    for number, (path, claim) in enumerate(sorted(claims.items())):
        name = f"repository-{number}"
        volumes.append({"name": name, "persistentVolumeClaim": {"claimName": claim}})
        mounts.append({"name": name, "mountPath": path})
    return {
        "restartPolicy": "Never",
        "serviceAccountName": settings.service_account,
        # the variables for a Service named hasteward-something would be taken for settings
        "enableServiceLinks": False,
        # an interrupted repair needs time to undo its steps
        "terminationGracePeriodSeconds": 120,
        "nodeSelector": dict(settings.node_selector),
        "tolerations": [dict(toleration) for toleration in settings.tolerations],
        "imagePullSecrets": [{"name": name} for name in settings.pull_secrets],
        "securityContext": {
            "runAsNonRoot": True,
            **settings.identity,
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        "containers": [
            {
                "name": CONTAINER,
                "image": settings.image,
                "command": [_escape_variables(command[0])],
                "args": [_escape_variables(word) for word in command[1:]],
                "env": _environment(zone),
                "envFrom": [{"secretRef": {"name": settings.secret}}] if settings.secret else [],
                "resources": {name: dict(values) for name, values in settings.resources.items()},
                "volumeMounts": mounts,
                "terminationMessagePath": _TERMINATION_LOG,
                # if the run was killed, it has written no summary
                "terminationMessagePolicy": "FallbackToLogsOnError",
                "securityContext": {
                    "allowPrivilegeEscalation": False,
                    "readOnlyRootFilesystem": True,
                    "capabilities": {"drop": ["ALL"]},
                },
            }
        ],
        "volumes": volumes,
    }


def _environment(time_zone: str) -> list[dict[str, str]]:
    """Return the environment variables of the Job's container."""
    variables = [
        {"name": "HASTEWARD_SUMMARY", "value": _TERMINATION_LOG},
        {"name": "HOME", "value": "/tmp"},  # noqa: S108  the pod's own
    ]
    if time_zone:
        variables.append({"name": "TZ", "value": time_zone})
    return variables


def _escape_variables(text: str) -> str:
    """Escape an argument: the kubelet replaces ``$(NAME)`` by a variable, and ``$$`` by ``$``."""
    return text.replace("$", "$$")
