"""Finds the container and the database password. Changes nothing."""

from __future__ import annotations

import base64
import binascii
from pathlib import Path

from hasteward import (
    PODS,
    SECRETS,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Hint,
    HostRef,
    InvalidInput,
    Json,
    NotText,
    Place,
    PodRef,
    Refused,
    kubectl,
    read_small,
    text_of,
)
from hasteward_standalone.databases import DbType
from hasteward_standalone.facts.settings import StandaloneSettings

_DEFAULT_CONTAINER = "kubectl.kubernetes.io/default-container"
#: labels that name the application of a pod
_APP_LABELS = ("app.kubernetes.io/instance", "app.kubernetes.io/name", "app")
#: what the common operators and charts call the container of PostgreSQL
_POSTGRESQL_CONTAINERS = frozenset({"postgres", "postgresql", "database", "patroni"})


def find_place(context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings) -> Place:
    """Return where the client programs run: the host of ``--via``, or a container of the cluster's pod."""
    if wanted.selector:
        selected = selected_pods(context, cluster, wanted.selector)
        pod = _only_running(selected, wanted.selector, "--pod, or a --selector that matches only that pod")
        return container_of(cluster, pod, wanted)
    if context.via is not None:
        if wanted.container or wanted.pod:
            raise InvalidInput(
                f"--{'container' if wanted.container else 'pod'} applies to pods only;"
                " --via already says where commands run",
                hint="--via 'docker exec -i NAME'",
                code="option.invalid",
            )
        return context.via
    if wanted.db_host and not wanted.pod:
        raise InvalidInput(
            "--db-host needs a host or pod with the client programs",
            hint="--via '' for this machine, or --pod NAME",
            code="option.invalid",
        )
    name, flag = (wanted.pod, "--pod") if wanted.pod else (cluster.name, "-c")
    pods = context.kubernetes.list(PODS, cluster.namespace)
    # NAME-0 is the first pod of a StatefulSet.
    named = [pod for pod in pods if pod["metadata"]["name"] in {name, f"{name}-0"}]
    labelled = [pod for pod in pods if _has_app_label(pod, name)]
    matching = named or labelled
    if not matching:
        raise InvalidInput(
            f"no pod in namespace {cluster.namespace} has the name or the app label {name}",
            hint=Hint(
                kubectl(f"get pods -n {cluster.namespace} --show-labels"), f"   ({flag} takes a pod's name)"
            ),
            code="pod.unknown",
        )
    if wanted.db_type is DbType.POSTGRES and not wanted.db_host:
        flag += ", or the labels of all members with --selector"
    return container_of(cluster, _only_running(matching, name, flag), wanted)


def selected_pods(context: EngineContext, cluster: ClusterRef, selector: str) -> list[Json]:
    """Return the pods that match `selector`, without those of finished Jobs. Raise if there is none."""
    if context.via is not None:
        raise InvalidInput(
            "--selector needs Kubernetes, which --via does not use",
            hint="leave out --via, or name the servers with --db-host",
            code="option.invalid",
        )
    pods = context.kubernetes.list(PODS, cluster.namespace, labels=selector)
    pods = [pod for pod in pods if _phase(pod) != "Succeeded"]
    if not pods:
        raise InvalidInput(
            f"no pod in namespace {cluster.namespace} matches the selector {selector}",
            hint=kubectl(f"get pods -n {cluster.namespace} --show-labels"),
            code="pod.unknown",
        )
    return pods


def _only_running(pods: list[Json], name: str, flag: str) -> Json:
    """Return the single running pod among `pods`. Raise Refused if none or several are running.

    For the message, `name` is what the pods have matched, and `flag` the option that names a single pod.
    """
    running = [pod for pod in pods if is_running(pod)]
    if len(running) != 1:
        names = ", ".join(pod["metadata"]["name"] for pod in pods)
        what = "none of them is running" if not running else f"{len(running)} of them are running"
        raise Refused(
            f"{name} must match exactly one running pod; it matches {names}, and {what}",
            hint=f"give a pod's name with {flag}",
            code="pod.not_one",
        )
    return running[0]


def _has_app_label(pod: Json, name: str) -> bool:
    labels = pod["metadata"].get("labels") or {}
    return any(labels.get(label) == name for label in _APP_LABELS)


def _phase(pod: Json) -> str:
    return str((pod.get("status") or {}).get("phase"))


def is_running(pod: Json) -> bool:
    """Return whether the pod runs, and is not being deleted."""
    return _phase(pod) == "Running" and "deletionTimestamp" not in pod["metadata"]


def container_of(cluster: ClusterRef, pod: Json, wanted: StandaloneSettings) -> PodRef:
    """Return the pod's container with the database. Raise InvalidInput if that is not clear."""
    meta = pod["metadata"]
    names = [str(container["name"]) for container in pod["spec"]["containers"]]
    default = (meta.get("annotations") or {}).get(_DEFAULT_CONTAINER, "")
    likely = names
    if len(names) > 1 and wanted.db_type is DbType.POSTGRES:
        likely = [name for name in names if name in _POSTGRESQL_CONTAINERS]
    chosen = wanted.container or default or ""
    if not chosen and len(likely) == 1:
        chosen = likely[0]
    if chosen not in names:
        raise InvalidInput(
            f"pod {meta['name']} has the containers {', '.join(names)}"
            + (f" and no {chosen}" if chosen else ""),
            hint="give one with --container",
            code="container.unknown",
        )
    return PodRef(cluster.namespace, str(meta["name"]), chosen)


def read_password(context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings) -> str:
    """Read the database password from its file or Secret. Return "" if neither is configured."""
    if wanted.secret_file:
        try:
            return text_of(read_small(Path(wanted.secret_file).expanduser())).rstrip("\r\n")
        except (OSError, NotText) as error:
            why = error.strerror if isinstance(error, OSError) else f"it is not text: {error}"
            raise InvalidInput(f"{wanted.secret_file} cannot be read: {why}", code="secret.file") from None
    if not wanted.secret_name:
        return ""
    if context.via is not None:
        raise InvalidInput(
            "--secret-name needs Kubernetes, which --via does not use",
            hint="--secret-file FILE",
            code="option.invalid",
        )
    return _password_from_secret(context, cluster, wanted)


def _password_from_secret(context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings) -> str:
    try:
        secret = context.kubernetes.get(SECRETS, cluster.namespace, wanted.secret_name)
    except ApiNotFound as error:
        raise InvalidInput(error.message, hint="check --secret-name", code="secret.unknown") from error
    data = secret.get("data") or {}
    if wanted.secret_key not in data:
        raise InvalidInput(
            f"secret {wanted.secret_name} has no key {wanted.secret_key}; it has {', '.join(sorted(data))}",
            hint="give one with --secret-key",
            code="secret.key",
        )
    try:
        return base64.b64decode(data[wanted.secret_key], validate=True).decode().rstrip("\n")
    except binascii.Error, UnicodeDecodeError:
        message = f"key {wanted.secret_key} of secret {wanted.secret_name} is not text"
        raise InvalidInput(message, code="secret.key") from None


def is_here(where: Place) -> bool:
    """Return whether this process sees the same files as commands in `where`, with the same permissions.

    It does on this machine: without a command prefix such as ``ssh HOST``, or in a local scratch folder.
    """
    return isinstance(where, HostRef) and (where.scratch or not where.prefix)
