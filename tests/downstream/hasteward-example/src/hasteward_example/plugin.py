"""A database with one server, which is well when its pod is ready: enough to be listed and to triage."""

from __future__ import annotations

from hasteward import (
    PODS,
    Assessment,
    Authority,
    Capability,
    ClusterRef,
    EngineContext,
    EngineInfo,
    EngineSpec,
    Health,
    InvalidInput,
    Json,
    Right,
    TriageReport,
    Unsupported,
    hookimpl,
)


class Engine(EngineSpec):
    @hookimpl
    def info(self) -> EngineInfo:
        return EngineInfo(
            name="example",
            title="example, a database of yours",
            capabilities={Capability.DUMP: Unsupported("not written yet")},
            rights={Capability.TRIAGE: (Right("list", "", "pods"),)},
        )

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        pods = context.kubernetes.list(PODS, cluster.namespace, labels=f"app={cluster.name}")
        if not pods:
            raise InvalidInput(f"no pod in namespace {cluster.namespace} has the label app={cluster.name}")
        authority, reason = Authority.PROVABLE, "there is one server, and it holds all there is"
        if len(pods) > 1:
            authority, reason = Authority.UNDETERMINABLE, "nobody has read yet what each server holds"
        return TriageReport(cluster, authority, reason, tuple(map(_assess, pods)), ())


def _assess(pod: Json) -> Assessment:
    conditions = pod.get("status", {}).get("conditions", [])
    ready = any(one["type"] == "Ready" and one["status"] == "True" for one in conditions)
    health = Health.HEALTHY if ready else Health.DOWN
    evidence = f"its pod is {'ready' if ready else 'not ready'}"
    return Assessment(pod["metadata"]["name"], "primary", health, (evidence,))


plugin = Engine()
