"""The operator's validating webhook. Writes fail while it is down."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

from hasteward_lab.api.errors import ApiError, cause, invalid
from hasteward_lab.kubelet.volumes import parse_size
from hasteward_lab.mariadb.kinds import MARIADBS
from hasteward_lab.state import LabError

Object = dict[str, Any]

_NAME = "vmariadb-v1alpha1.kb.io"
_IMMUTABLE = (("storage", "storageClassName"), ("database",), ("username",), ("timeZone",))
_IMMUTABLE_ONCE_SET = (
    ("rootPasswordSecretKeyRef",),
    ("rootEmptyPassword",),
    ("galera", "config"),
    ("storage", "ephemeral"),
    ("serviceAccountName",),
)


class Webhook:
    """Validates every create and update of a MariaDB, except of its status and scale subresources."""

    def __init__(self) -> None:
        self.up = True

    def check(self, new: Object, old: Object | None) -> None:
        """Raise ApiError if the webhook is down or the MariaDB is invalid. `old` is None for a creation."""
        if not self.up:
            raise ApiError(
                500,
                f'Internal error occurred: failed calling webhook "{_NAME}": failed to call webhook: Post '
                '"https://mariadb-operator-webhook.default.svc:443/validate-k8s-mariadb-com-v1alpha1-mariadb'
                '?timeout=10s": dial tcp 10.96.0.10:443: connect: connection refused',
            )
        causes = [
            *_check_odd_replicas(new["spec"]),
            *_check_galera(new["spec"]),
            *_check_incompatible_options(new["spec"]),
        ]
        if old is not None:
            causes += _check_update(old["spec"], new["spec"])
        if causes:
            raise _denied(invalid(MARIADBS.kind, MARIADBS.group, new["metadata"]["name"], causes))


def _denied(error: ApiError) -> ApiError:
    """Prefix the error's message as the API server does for a webhook's denial."""
    error.message = f'admission webhook "{_NAME}" denied the request: {error.message}'
    return error


def _invalid_value(field: str, value: Any, text: str) -> Object:
    """Return the cause, for an API error, that reports an invalid value of a field in the spec."""
    shown = f'"{value}"' if isinstance(value, str) else str(value).lower()
    return cause(f"spec.{field}", f"Invalid value: {shown}: {text}")


def _check_odd_replicas(spec: Object) -> Iterator[Object]:
    galera = spec.get("galera", {}).get("enabled")
    if galera and int(spec.get("replicas", 1)) % 2 == 0 and not spec.get("replicasAllowEvenNumber"):
        text = "An odd number of MariaDB instances (mariadb.spec.replicas) is required to avoid split brain"
        yield _invalid_value(
            "replicas",
            spec.get("replicas"),
            f"{text} situations for Galera. Use 'mariadb.spec.replicasAllowEvenNumber: true' to disable this"
            " validation.",
        )


def _check_galera(spec: Object) -> Iterator[Object]:
    """Yield a cause for every invalid Galera setting."""
    galera = spec.get("galera", {})
    replicas = int(spec.get("replicas", 1))
    if not galera.get("enabled"):
        return
    if spec.get("replication", {}).get("enabled"):
        yield _invalid_value(
            "replication", value=True, text="Only one high availability method can be enabled"
        )
    if replicas <= 1:
        yield _invalid_value(
            "replicas", replicas, "Multiple replicas must be specified when 'spec.galera' is configured"
        )
    index = int(galera.get("primary", {}).get("podIndex", 0))
    if not 0 <= index < replicas:
        yield _invalid_value(
            "galera.primary.podIndex", index, "'spec.galera.primary.podIndex' out of 'spec.replicas' bounds"
        )
    recovery = galera.get("recovery", {})
    min_size = recovery.get("minClusterSize", 1)
    if isinstance(min_size, int) and min_size > replicas:
        yield _invalid_value(
            "galera.recovery.minClusterSize", min_size, "'minClusterSize' out of 'spec.replicas' bounds"
        )
    forced = recovery.get("forceClusterBootstrapInPod")
    if forced and recovery.get("enabled"):
        match = re.fullmatch(r".+-(\d+)", forced)
        if not match or int(match[1]) >= replicas:
            yield _invalid_value(
                "galera.recovery.forceClusterBootstrapInPod",
                forced,
                "'forceClusterBootstrapInPod' out of 'spec.replicas' bounds",
            )
    if "ist.recv_addr" in galera.get("providerOptions", {}):
        yield _invalid_value(
            "galera.providerOptions", "ist.recv_addr", "provider option is managed by the operator"
        )
    agent = galera.get("agent", {})
    if agent.get("kubernetesAuth", {}).get("enabled") and agent.get("basicAuth", {}).get("enabled"):
        yield _invalid_value(
            "galera.agent", value=True, text="Only one authentication method must be enabled"
        )


def _check_incompatible_options(spec: Object) -> Iterator[Object]:
    if spec.get("rootEmptyPassword") and spec.get("rootPasswordSecretKeyRef"):
        text = "'spec.rootEmptyPassword' must be disabled when 'spec.rootPasswordSecretKeyRef' is specified"
        yield _invalid_value("rootEmptyPassword", value=True, text=text)
    if spec.get("galera", {}).get("enabled") and spec.get("storage", {}).get("ephemeral"):
        yield _invalid_value(
            "storage.ephemeral", value=True, text="Ephemeral storage is only compatible with non HA mode"
        )


def _check_update(old: Object, new: Object) -> Iterator[Object]:
    """Yield a cause for every forbidden change of the spec: smaller storage, or an immutable field."""
    old_size = str(old.get("storage", {}).get("size", "0"))
    new_size = str(new.get("storage", {}).get("size", "0"))
    try:
        if parse_size(new_size) < parse_size(old_size):
            yield _invalid_value("storage.size", new_size, "Storage size cannot be decreased")
    except LabError:
        yield _invalid_value("storage.size", new_size, "is no quantity")
    for path in (*_IMMUTABLE, *_IMMUTABLE_ONCE_SET):
        before = _value_at(old, path)
        after = _value_at(new, path)
        is_immutable = path in _IMMUTABLE or before is not None
        if is_immutable and before != after:
            name = ".".join(path)
            yield _invalid_value(name, str(after), f"'spec.{name}' field is immutable")


def _value_at(spec: Object, path: tuple[str, ...]) -> Any:
    value: Any = spec
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value
