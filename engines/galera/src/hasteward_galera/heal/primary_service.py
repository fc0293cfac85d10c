"""The step that lets clients write as soon as the bootstrap member serves.

Two things would keep them waiting. A pod's first probe comes 20 to 30 s after its server has started, and
until then no Service has the pod as an endpoint. And the suspended operator leaves the primary Service on the
former primary, which may have to receive all data first.
"""

from __future__ import annotations

import contextlib
import json

from hasteward import (
    Act,
    ApiForbidden,
    ApiNotFound,
    EngineContext,
    Hint,
    Json,
    Known,
    Memo,
    Record,
    Warned,
)
from hasteward_galera.analyse.components import components
from hasteward_galera.diagnose.commands import redirect_primary
from hasteward_galera.evidence import Evidence
from hasteward_galera.facts.objects import mapping
from hasteward_galera.heal.client import ClusterClient, galera_spec
from hasteward_galera.heal.isolation import ClusterStep
from hasteward_galera.heal.members import read_now, recorded_position, why_not_started
from hasteward_galera.resources import POD_NAME_LABEL, SERVICES

#: the field of a Service that makes pods endpoints before their probes succeed; the operator never sets it
_PUBLISH = "publishNotReadyAddresses"
#: the field of `spec.galera.primary` that allows a failover, and its name up to mariadb-operator 25.8
_FAILOVER_FIELDS = ("autoFailover", "automaticFailover")


class RouteClients(ClusterStep):
    """Makes the bootstrap member the primary, and the endpoint of the primary Service before it is ready.

    It stays the primary, as after a failover by the operator. Going back would leave open connections on this
    member and send new ones to another, so that two members would take writes.
    """

    @property
    def _service(self) -> str:
        return f"{self.client.cluster.name}-primary"

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the Service's `publishNotReadyAddresses`. The memo is empty if it cannot be changed."""
        del act, record
        namespace = self.client.cluster.namespace
        if not context.kubernetes.may("patch", SERVICES, namespace):
            return {}
        try:
            service = context.kubernetes.get(SERVICES, namespace, self._service)
        except ApiForbidden, ApiNotFound:
            return {}
        return {"was": json.dumps(mapping(service.get("spec")).get(_PUBLISH))}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Send the clients to the member, if it serves and they cannot reach another one.

        If that is not allowed, and the primary needs a full transfer, only tell the user how to do it.
        """
        evidence = read_now(context, self.client.cluster)
        # A resumed run can find anything here, and clients must not be sent to one side of a split.
        if why_not_started(evidence, act.member) or len(components(evidence)) > 1:
            return
        primary = evidence.cluster.primary
        must_switch = primary != act.member
        if must_switch and is_ready(evidence, primary):
            return  # the clients have a member already
        if memo and (not must_switch or may_switch(context, self.client)):
            self.client.record_primary(context, act.member)
            patch_service(context, self.client, {"selector": {POD_NAME_LABEL: act.member}, _PUBLISH: True})
        elif primary and must_switch and recorded_position(record, primary) is None:
            self._advise(context, primary, act.member)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Let the readiness probe decide again whether the primary is an endpoint of its Service."""
        del act, record
        if memo:
            with contextlib.suppress(ApiNotFound):
                patch_service(context, self.client, {_PUBLISH: json.loads(memo["was"])})

    def _advise(self, context: EngineContext, primary: str, first: str) -> None:
        """Tell the user how to redirect the Service while its member receives all data."""
        command = redirect_primary(self.client.cluster, first)
        text = Hint(
            f"Service {self._service} leads to {primary}, which has to receive all data first; to use"
            f" {first} until the repair ends, run: ",
            command,
        )
        context.reporter.emit(Warned("heal.primary_joins", text))


def may_switch(context: EngineContext, client: ClusterClient) -> bool:
    """Tell whether the user allows a failover, and has not left the choice of a primary to MaxScale.

    An update is no obstacle: the suspended operator reports one for as long as it is suspended.
    """
    mariadb = client.mariadb(context)
    settings = mapping(galera_spec(mariadb).get("primary"))
    is_turned_off = any(settings.get(name) is False for name in _FAILOVER_FIELDS)
    return not is_turned_off and not mariadb["spec"].get("maxScaleRef")


def patch_service(context: EngineContext, client: ClusterClient, spec: Json) -> None:
    """Merge `spec` into that of the primary Service."""
    cluster = client.cluster
    context.check_lease()
    context.kubernetes.patch(SERVICES, cluster.namespace, f"{cluster.name}-primary", {"spec": spec})


def is_ready(evidence: Evidence, name: str) -> bool:
    """Tell whether the member's pod is ready, and so an endpoint of the Services that select it."""
    member = evidence.member(name)
    return member is not None and isinstance(member.pod, Known) and member.pod.value.ready
