"""Reads root's password from the Secret of the MariaDB. It is passed to clients only on a file descriptor."""

from __future__ import annotations

import base64
import binascii

from hasteward import (
    SECRETS,
    Absent,
    ClusterRef,
    DependencyError,
    EngineContext,
    Known,
    Reading,
    Unread,
    attempt,
    kubectl,
)
from hasteward_galera.evidence import ClusterFacts


def password(context: EngineContext, cluster: ClusterRef, facts: ClusterFacts) -> Reading[str]:
    """Read root's password from its Secret; "" if root has none. No message ever contains the password."""
    name, key = facts.secret
    if not name:
        return Known("", "spec.rootEmptyPassword")
    secret = attempt(f"secret {name}", lambda: context.kubernetes.get(SECRETS, cluster.namespace, name))
    if not isinstance(secret, Known):
        return secret
    data = secret.value.get("data") or {}
    if key not in data:
        return Unread(f"secret {name} has no key {key}")
    try:
        decoded = base64.b64decode(data[key], validate=True).decode()
        return Known(decoded.rstrip("\n"), f"secret {name}")
    except (binascii.Error, UnicodeDecodeError):
        return Unread(f"key {key} of secret {name} is not text")


def require_password(context: EngineContext, cluster: ClusterRef, facts: ClusterFacts) -> str:
    """Return root's password. Raises DependencyError if it cannot be read."""
    match password(context, cluster, facts):
        case Known(root_password):
            return root_password
        case Absent(why) | Unread(why):
            raise DependencyError(
                f"root's password could not be read: {why}",
                hint=kubectl(f"auth can-i get secret/{facts.secret[0]} -n {cluster.namespace}"),
                code="secret.unread",
            )
