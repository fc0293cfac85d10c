"""Read the objects that show why a member does not start."""

from __future__ import annotations

from hasteward.domain.holdups import Workload
from hasteward.domain.reading import Known
from hasteward.kit.kubernetes.quota import QUOTAS
from hasteward.kit.reading import attempt
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS, Json, Resource


def read_workload(context: EngineContext, namespace: str, *, labels: str = "") -> Workload | None:
    """List the pods with these `labels`, and the namespace's PVCs and quotas.

    Returns None if the pods or the PVCs cannot be listed, because an object would then seem to be missing.
    """

    def by_name(resource: Resource, selector: str = "") -> dict[str, Json]:
        bodies = context.kubernetes.list(resource, namespace, labels=selector)
        return {body["metadata"]["name"]: body for body in bodies}

    # The quotas come first, so that an object that is created meanwhile is not counted twice.
    quotas = attempt("the list of quotas", lambda: tuple(by_name(QUOTAS).values()))
    pods = attempt("the list of pods", lambda: by_name(PODS, labels))
    claims = attempt("the list of PVCs", lambda: by_name(PERSISTENT_VOLUME_CLAIMS))
    if not isinstance(pods, Known) or not isinstance(claims, Known):
        return None
    known_quotas = quotas.value if isinstance(quotas, Known) else None
    return Workload(namespace, pods.value, claims.value, known_quotas, context.clock.now())
