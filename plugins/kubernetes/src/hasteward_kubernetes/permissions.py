"""Ask the API server which permissions we lack."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable

from hasteward.domain.capability import Right
from hasteward.domain.errors import PermissionDenied
from hasteward.domain.suggestion import Hint, kubectl
from hasteward.ports.kubernetes import NETWORK_POLICIES, ApiForbidden, Kubernetes, Resource

#: the permissions for a scratch server in its own namespace; deploy/verify grants them
SCRATCH = (
    *(Right(verb, "", "pods") for verb in ("list", "get", "create", "delete")),
    *(Right(verb, "", "pods", "exec") for verb in ("get", "create")),
    *(Right(verb, NETWORK_POLICIES.group, NETWORK_POLICIES.plural) for verb in ("get", "create")),
)


def missing_permissions(kubernetes: Kubernetes, namespace: str, wanted: Iterable[Right]) -> list[str]:
    """Return the `wanted` permissions that we lack in `namespace`, as text. Raises the Api* errors."""
    missing = []
    for right in wanted:
        resource = Resource(right.group, "", right.resource)  # RBAC does not distinguish versions
        if not kubernetes.may(right.verb, resource, namespace, right.subresource):
            missing.append(str(right))
    return missing


def require_scratch_permissions(kubernetes: Kubernetes, namespace: str) -> None:
    """Raise PermissionDenied if we may not run a scratch server in `namespace`."""
    with contextlib.suppress(ApiForbidden):  # we may have the permissions without being allowed to ask
        missing = missing_permissions(kubernetes, namespace, SCRATCH)
        if missing:
            raise PermissionDenied(
                f"not allowed in namespace {namespace}: {', '.join(missing)}",
                hint=Hint(
                    kubectl("apply -k deploy/verify"),
                    "   (a namespace for scratch servers, with these privileges)",
                ),
                code="permission.missing",
            )
