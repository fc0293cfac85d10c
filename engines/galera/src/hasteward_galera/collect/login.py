"""Reads root's password from the Secret of the MariaDB. It is passed to clients only on a file descriptor."""

from __future__ import annotations

import base64
import binascii

from hasteward import (
    PODS,
    SECRETS,
    Absent,
    ClusterRef,
    DependencyError,
    EngineContext,
    Forbidden,
    Known,
    Reading,
    Unread,
    attempt,
    kubectl,
)
from hasteward_galera.diagnose.login import forbidden_error
from hasteward_galera.evidence import ClusterFacts, SecretForbidden


def password(context: EngineContext, cluster: ClusterRef, facts: ClusterFacts) -> Reading[str]:
    """Read root's password from its Secret; "" if root has none. No message ever contains the password."""
    name, key = facts.secret
    if not name:
        return Known("", "spec.rootEmptyPassword")
    secret = attempt(f"secret {name}", lambda: context.kubernetes.get(SECRETS, cluster.namespace, name))
    if isinstance(secret, Forbidden) and not _is_exec_forbidden(context, cluster):
        return SecretForbidden(
            f"not allowed to get Secret {name} in namespace {cluster.namespace}, which has root's password"
        )
    if not isinstance(secret, Known):
        return secret
    data = secret.value.get("data") or {}
    if key not in data:
        return Unread(f"secret {name} has no key {key}")
    try:
        decoded = base64.b64decode(data[key], validate=True).decode()
        return Known(decoded.rstrip("\n"), f"secret {name}")
    except binascii.Error, UnicodeDecodeError:
        return Unread(f"key {key} of secret {name} is not text")


def _is_exec_forbidden(context: EngineContext, cluster: ClusterRef) -> bool:
    """Return whether exec into pods is known to be forbidden; False if the check itself fails."""
    allowed = attempt(
        "our privileges", lambda: context.kubernetes.may("create", PODS, cluster.namespace, "exec")
    )
    return isinstance(allowed, Known) and not allowed.value


def require_password(context: EngineContext, cluster: ClusterRef, facts: ClusterFacts) -> str:
    """Return root's password. Raises PermissionDenied or DependencyError if it cannot be read."""
    match password(context, cluster, facts):
        case Known(root_password):
            return root_password
        case SecretForbidden() as forbidden:
            raise forbidden_error(cluster, facts, forbidden)
        case Absent(why) | Unread(why):
            raise DependencyError(
                f"root's password could not be read: {why}",
                hint=kubectl(f"auth can-i get secret/{facts.secret[0]} -n {cluster.namespace}"),
                code="secret.unread",
            )
