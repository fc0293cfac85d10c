"""Check before a run that the repository opens, the API server answers, and RBAC permits the run.

Without this, an engine would notice a broken kubeconfig only while it reads the cluster, and report members
that it could not read.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.domain.capability import Capability, EngineInfo, Right
from hasteward.domain.errors import PermissionDenied
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.kubernetes import CONFIG_MAPS, LEASES, PODS, ApiForbidden, Kubernetes
from hasteward_commands.error_order import repository_errors_first
from hasteward_kubernetes.permissions import missing_permissions, require_scratch_permissions

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.plugins import Engine
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import ClusterRequest

#: where the required permissions are documented
GRANT = "grant them (see the Role in docs/operate/security.md)"
#: core holds a Lease on the cluster while one of these is used
_LEASED = (Capability.DUMP, Capability.RESTORE, Capability.HEAL, Capability.NATIVE)
_LEASE_VERBS = ("get", "create", "update")
#: core writes a journal for HEAL
_JOURNAL_VERBS = ("get", "create", "update", "delete")


def required_permissions(
    info: EngineInfo, *capabilities: Capability, leased: bool = True
) -> tuple[Right, ...]:
    """Return the RBAC permissions that the engine and core need for these capabilities.

    `leased` is False for a run that takes no Lease.
    """
    needed: list[Right] = []
    for capability in capabilities:
        needed.extend(info.rights.get(capability, ()))
    if leased and any(capability in _LEASED for capability in capabilities):
        needed += [Right(verb, LEASES.group, LEASES.plural) for verb in _LEASE_VERBS]
    if Capability.HEAL in capabilities:
        needed += [Right(verb, CONFIG_MAPS.group, CONFIG_MAPS.plural) for verb in _JOURNAL_VERBS]
    return tuple(dict.fromkeys(needed))


def connect(kubernetes: Kubernetes, namespace: str) -> None:
    """Check that the API server answers and accepts our credentials. Raises InvalidInput, DependencyError."""
    try:
        kubernetes.may("list", PODS, namespace)  # only a probe: any answer will do
    except ApiForbidden:
        # the server has answered, even if we may not ask for our permissions
        return


def _describe_missing(
    run: Execution, request: ClusterRequest, engine: Engine, *capabilities: Capability, leased: bool = True
) -> str:
    """Check that the API server answers, and return a message that lists the missing permissions.

    Returns "" if none is missing, if we may not ask, or if the cluster is reached by ``--via``.
    """
    if request.via is not None:
        return ""
    kubernetes = run.kubernetes(request.access)
    namespace = request.cluster.namespace
    connect(kubernetes, namespace)
    try:
        needed = [
            right for right in required_permissions(engine.info, *capabilities, leased=leased) if right.always
        ]
        missing = missing_permissions(kubernetes, namespace, needed)
    except ApiForbidden:
        return ""
    return f"not allowed in namespace {namespace}: {', '.join(missing)}" if missing else ""


def warn(run: Execution, request: ClusterRequest, engine: Engine, capability: Capability) -> None:
    """Warn about missing RBAC permissions, for a command that can continue without them."""
    if missing := _describe_missing(run, request, engine, capability):
        run.warn("permission.missing", f"{missing}; for a complete report, {GRANT}")


def require(
    run: Execution,
    request: ClusterRequest,
    engine: Engine,
    *capabilities: Capability,
    repository: Repository | None = None,
    leased: bool = True,
) -> None:
    """Check the API server, our permissions, and the repository if there is one. Changes nothing.

    `leased` is False for a run that takes no Lease.
    """
    with repository_errors_first(repository):
        if missing := _describe_missing(run, request, engine, *capabilities, leased=leased):
            hint = Hint(f"{GRANT}, then: ", Suggestion("doctor", namespace=request.cluster.namespace))
            raise PermissionDenied(missing, hint=hint, code="permission.missing")
    if repository is not None:
        # import the engine's code while the repository opens in the background
        for capability in capabilities:
            engine.load(capability)
        repository.open()


def require_scratch(run: Execution, request: ClusterRequest, namespace: str) -> None:
    """Raise PermissionDenied if we may not run a scratch server in `namespace`; "" skips the check."""
    if namespace:
        require_scratch_permissions(run.kubernetes(request.access), namespace)
