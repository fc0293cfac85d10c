"""The scheduling gate that keeps servers from starting.

A recovery of the operator goes on when it is suspended: it scales the StatefulSet and deletes pods. But it
leaves the template alone, and a pod with a gate gets no node. A resumed operator restores the template. The
pods that wait keep their gate only until its recovery or a rolling update replaces them.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable
from dataclasses import dataclass

from hasteward import PODS, ApiNotFound, EngineContext, Json, Known, Refused, RunFailed
from hasteward_galera.analyse import server_of
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.objects import (
    claims_of,
    is_gated,
    mapping,
    mounts,
    name_of,
    pod_spec_of,
    recovers,
)
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.waiting import wait_until_nothing
from hasteward_galera.resources import FORMER_STRATEGY, GATE, claim_of

#: twice the grace period of a pod that is deleted
_JOB_SECONDS = 60.0
#: With 0, the pod would disappear before its server has ended.
_SHORT_GRACE_SECONDS = 1


@dataclass(frozen=True, slots=True)
class Gate:
    """Sets and removes the gate of one cluster. Every method can be repeated."""

    client: ClusterClient

    def is_set(self, context: EngineContext) -> bool:
        """Whether new pods get the gate."""
        return is_gated(pod_spec_of(self.client.stateful_set(context) or {}))

    def set(self, context: EngineContext) -> None:
        """New pods get the gate; those that exist go on running."""
        self.client.change_set(context, _gating)

    def lift(self, context: EngineContext) -> None:
        """Remove the gate, and have the pods that wait at it created anew."""
        self.client.change_set(context, lambda body: _with_gate(body, wanted=False))
        self._delete(context, self.waiting, "pods still have the scheduling gate")
        self.client.change_set(context, _former_strategy)

    def stop_servers(self, context: EngineContext) -> None:
        """Delete the pods that can run a server, all at once, and wait until they are gone."""
        self.set(context)
        self._delete(context, self.passed, "not all servers are stopped", self._waiting_servers(context))

    def _waiting_servers(self, context: EngineContext) -> frozenset[str]:
        """Return the pods, by UID, whose servers only wait for a Primary component or have not started.

        Such a server ignores SIGTERM for the whole grace period. It has not opened InnoDB, so it loses
        nothing if it is killed.
        """
        if not self.passed(context):
            return frozenset()
        return frozenset(
            member.pod.value.uid
            for member in read_now(context, self.client.cluster).members
            if isinstance(member.pod, Known) and server_of(member) is None
            if member.only_waits or not member.pod.value.running
        )

    def await_jobs(self, context: EngineContext) -> None:
        """The pod of a recovery Job outlives the recovery for a moment. A restarted operator forgets it."""

        def jobs() -> list[Json]:
            return [pod for pod in self._pods(context) if mounts(pod) and self._is_member(recovers(pod))]

        cluster, what = self.client.cluster, "the operator has left a recovery Job"
        if wait_until_nothing(context, lambda: _exist(jobs()), _JOB_SECONDS, what=what) and (left := jobs()):
            names = " ".join(sorted({f"{recovers(pod)}-recovery" for pod in left}))
            raise Refused(
                f"{what}, which uses the volume of a member: {_exist(left)}",
                hint=f"kubectl delete job {names} -n {cluster.namespace}\nhasteward repair {cluster.flags}",
                code="heal.job_left",
            )

    def waiting(self, context: EngineContext) -> list[Json]:
        """The members' pods that have the gate."""
        return [pod for pod in self._members(context) if is_gated(mapping(pod.get("spec")))]

    def passed(self, context: EngineContext) -> list[Json]:
        """The members' pods without the gate. Also one that has ended: no files are read beside it."""
        return [pod for pod in self._members(context) if not is_gated(mapping(pod.get("spec")))]

    def _pods(self, context: EngineContext) -> list[Json]:
        return context.kubernetes.list(PODS, self.client.cluster.namespace)

    def _members(self, context: EngineContext) -> list[Json]:
        """An application's pod may have such a name, but not the claim."""
        named = (pod for pod in self._pods(context) if self._is_member(name_of(pod)))
        return [pod for pod in named if claim_of(name_of(pod)) in claims_of(pod)]

    def _is_member(self, name: str) -> bool:
        stem, _, ordinal = name.rpartition("-")
        return stem == self.client.cluster.name and ordinal.isdigit()

    def _delete(
        self,
        context: EngineContext,
        which: Callable[[EngineContext], list[Json]],
        what: str,
        hurried: frozenset[str] = frozenset(),
    ) -> None:
        """Delete pods until `which` lists none. Pods with a UID in `hurried` get no time to shut down."""

        def left() -> str:
            found = self.client.stateful_set(context) or {"metadata": {}}
            observed = mapping(found.get("status")).get("observedGeneration", 0)
            if observed < found["metadata"].get("generation", 0):  # it would create the same pods again
                return "the controller has not seen the new template of the StatefulSet"
            pods = which(context)
            for pod in pods:
                self._delete_pod(context, pod, hurried=pod["metadata"].get("uid") in hurried)
            return _exist(pods)

        seconds = context.tuning.delete_seconds
        if why := wait_until_nothing(context, left, seconds, what=what):
            raise RunFailed(
                f"{what} after {seconds:.0f} s: {why}",
                hint=f"kubectl get pods -n {self.client.cluster.namespace} -o wide",
                code="heal.not_stopped",
            )

    def _delete_pod(self, context: EngineContext, pod: Json, *, hurried: bool) -> None:
        metadata = pod["metadata"]
        shortens = hurried and metadata.get("deletionGracePeriodSeconds", 0) > _SHORT_GRACE_SECONDS
        if "deletionTimestamp" in metadata and not shortens:
            return
        context.check_lease()
        with contextlib.suppress(ApiNotFound):
            grace = _SHORT_GRACE_SECONDS if hurried else None
            context.kubernetes.delete(PODS, self.client.cluster.namespace, name_of(pod), grace=grace)


def _exist(pods: list[Json]) -> str:
    names = [name_of(pod) for pod in pods]
    return f"{listed(names)} still {'exist' if names[1:] else 'exists'}" if names else ""


def gated(body: Json) -> Json:
    """The StatefulSet as `Gate.set` leaves it."""
    return _merged(body, _gating(body) or {})


def ungated(body: Json) -> Json:
    """The StatefulSet without the gate in its template."""
    return _merged(body, _with_gate(body, wanted=False) or {})


def _merged(body: object, patch: Json) -> Json:
    old = mapping(body)
    new = {
        key: _merged(old.get(key), part) if isinstance(part, dict) else part for key, part in patch.items()
    }
    return {key: part for key, part in {**old, **new}.items() if part is not None}


def _with_gate(body: Json, *, wanted: bool) -> Json | None:
    spec = pod_spec_of(body)
    if is_gated(spec) is wanted:
        return None
    others = [row for row in spec.get("schedulingGates") or () if row["name"] != GATE]
    gates = [*others, {"name": GATE}] if wanted else others
    return {"spec": {"template": {"spec": {"schedulingGates": gates or None}}}}


def _gating(body: Json) -> Json | None:
    """A rolling update would stop servers for the new template, and may create pods from the old one."""
    patch, strategy = _with_gate(body, wanted=True), mapping(body["spec"].get("updateStrategy"))
    if strategy.get("type") != "RollingUpdate":
        return patch
    spec = {**(patch["spec"] if patch else {}), "updateStrategy": {"type": "OnDelete", "rollingUpdate": None}}
    return {"metadata": {"annotations": {FORMER_STRATEGY: json.dumps(strategy)}}, "spec": spec}


def _former_strategy(body: Json) -> Json | None:
    former = mapping(body["metadata"].get("annotations")).get(FORMER_STRATEGY)
    if former is None:
        return None
    return {
        "metadata": {"annotations": {FORMER_STRATEGY: None}},
        "spec": {"updateStrategy": json.loads(former)},
    }
