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

from hasteward import (
    PODS,
    ApiNotFound,
    EngineContext,
    Hint,
    Json,
    Known,
    Refused,
    RunFailed,
    Suggestion,
    claims_of,
    kubectl,
)
from hasteward_galera.analyse.components import server_of
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.objects import (
    is_gated,
    mapping,
    name_of,
    pod_spec_of,
    pvcs_in_use,
    recovery_job_member,
)
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.polling import poll_until_done
from hasteward_galera.resources import FORMER_STRATEGY, GATE, claim_of

#: twice the grace period of a pod that is deleted
_JOB_SECONDS = 60.0
#: a StatefulSet replaces a pod within this time, unless something prevents it
_REPLACEMENT_SECONDS = 3.0
#: the same for a busy controller, where a pod that comes later would start out of turn
_CREATION_SECONDS = 15.0
#: With 0, the pod would disappear before its server has ended.
_SHORT_GRACE_SECONDS = 1


@dataclass(frozen=True, slots=True)
class Gate:
    """Sets and removes the gate of one cluster. Every method can be repeated."""

    client: ClusterClient

    def is_set(self, context: EngineContext) -> bool:
        """Tell whether the StatefulSet's pod template has the scheduling gate."""
        return is_gated(pod_spec_of(self.client.stateful_set(context) or {}))

    def set(self, context: EngineContext) -> None:
        """Add the gate to the StatefulSet, so that no new pod starts. Existing pods keep running."""
        self.client.change_set(context, _gating_patch)

    def lift(self, context: EngineContext) -> None:
        """Remove the gate, have the gated pods recreated, and restore the update strategy."""
        self.client.change_set(context, lambda body: _template_patch(body, wanted=False))
        self._delete_all(context, self.waiting, "pods still have the scheduling gate")
        self.client.change_set(context, _restore_strategy_patch)

    def admit_first(self, context: EngineContext, member: str) -> None:
        """Let only this member start. The others keep their gated pods until `lift`.

        Its pod is recreated from the template without the gate. If the gate were only removed from the pod,
        the operator would take that for outdated, and restart it. The template then gets the gate back,
        because a running recovery of the operator deletes pods that do not start.
        """
        if self.client.server_uid(context, member):
            return
        self._await_replacements(context, _CREATION_SECONDS)
        self.client.change_set(context, lambda body: _template_patch(body, wanted=False))

        def its_gated_pod(context: EngineContext) -> list[Json]:
            return [pod for pod in self.waiting(context) if name_of(pod) == member]

        self._delete_all(context, its_gated_pod, "a pod still has the scheduling gate")
        self._await_replacements(context, _CREATION_SECONDS)
        self.set(context)

    def stop_servers(self, context: EngineContext) -> None:
        """Delete the pods that can run a server, all at once, and wait until they are gone."""
        self.set(context)
        self._delete_all(context, self.passed, "not all servers are stopped", self._waiting_servers(context))
        # A volume that is read before its pod exists is read twice.
        self._await_replacements(context, _REPLACEMENT_SECONDS)

    def _await_replacements(self, context: EngineContext, seconds: float) -> None:
        """Wait at most `seconds` until every member has a pod."""

        def missing() -> str:
            spec = mapping((self.client.stateful_set(context) or {}).get("spec"))
            return "" if len(self._member_pods(context)) >= spec.get("replicas", 0) else "not all are created"

        poll_until_done(context, missing, seconds, what="the pods to be replaced")

    def _waiting_servers(self, context: EngineContext) -> frozenset[str]:
        """Return the pods, by UID, whose servers only wait for a Primary component or have not started.

        Such a server ignores SIGTERM for the whole grace period. It has not opened InnoDB, so it loses
        nothing if it is killed.
        """
        if not self.passed(context):
            return frozenset()
        uids = []
        for member in read_now(context, self.client.cluster).members:
            if not isinstance(member.pod, Known) or server_of(member) is not None:
                continue
            if member.only_waits or not member.pod.value.running:
                uids.append(member.pod.value.uid)
        return frozenset(uids)

    def await_jobs(self, context: EngineContext) -> None:
        """Wait until no recovery Job of the operator uses a member's volume. Raise Refused if one remains.

        A Job's pod outlives the recovery for a moment. It stays for good if the operator was restarted.
        """

        def jobs() -> list[Json]:
            """Return the pods of this cluster's recovery Jobs that still use a PVC."""
            return [
                pod
                for pod in self._pods(context)
                if pvcs_in_use(pod) and self._is_member(recovery_job_member(pod))
            ]

        cluster = self.client.cluster
        what = "the operator's recovery Jobs to end"
        timed_out = poll_until_done(context, lambda: _still_exist(jobs()), _JOB_SECONDS, what=what)
        if not timed_out:
            return
        left = jobs()
        if left:
            names = " ".join(sorted({f"{recovery_job_member(pod)}-recovery" for pod in left}))
            raise Refused(
                f"{what}, which uses the volume of a member: {_still_exist(left)}",
                hint=Hint(
                    kubectl(f"delete job {names} -n {cluster.namespace}"),
                    "\n",
                    Suggestion("repair", cluster.flags),
                ),
                code="heal.job_left",
            )

    def waiting(self, context: EngineContext) -> list[Json]:
        """Return the members' pods that the scheduling gate keeps from starting."""
        return [pod for pod in self._member_pods(context) if is_gated(mapping(pod.get("spec")))]

    def passed(self, context: EngineContext) -> list[Json]:
        """Return the members' pods that do not have the scheduling gate.

        A pod that has ended counts too, because a member's files are not read while such a pod exists.
        """
        return [pod for pod in self._member_pods(context) if not is_gated(mapping(pod.get("spec")))]

    def _pods(self, context: EngineContext) -> list[Json]:
        return context.kubernetes.list(PODS, self.client.cluster.namespace)

    def _member_pods(self, context: EngineContext) -> list[Json]:
        """Return the members' pods, recognised by name and PVC: an application's pod may have such a name."""
        named = (pod for pod in self._pods(context) if self._is_member(name_of(pod)))
        return [pod for pod in named if claim_of(name_of(pod)) in claims_of(pod)]

    def _is_member(self, name: str) -> bool:
        """Tell whether `name` has the form of a member's name, ``CLUSTER-ORDINAL``."""
        stem, _, ordinal = name.rpartition("-")
        return stem == self.client.cluster.name and ordinal.isdigit()

    def _delete_all(
        self,
        context: EngineContext,
        list_pods: Callable[[EngineContext], list[Json]],
        what: str,
        hurried: frozenset[str] = frozenset(),
    ) -> None:
        """Delete pods until `list_pods` returns none. On a timeout, raise RunFailed, beginning with `what`.

        Pods with a UID in `hurried` get almost no time to shut down.
        """

        def left() -> str:
            """Delete the remaining pods. Return why the wait goes on, or "" once none is left."""
            stateful_set = self.client.stateful_set(context) or {"metadata": {}}
            observed = mapping(stateful_set.get("status")).get("observedGeneration", 0)
            if observed < stateful_set["metadata"].get("generation", 0):
                # The controller would recreate deleted pods from the old template.
                return "the controller has not seen the new template of the StatefulSet"
            pods = list_pods(context)
            for pod in pods:
                self._delete_pod(context, pod, hurried=pod["metadata"].get("uid") in hurried)
            return _still_exist(pods)

        seconds = context.tuning.delete_seconds
        if why := poll_until_done(context, left, seconds, what="the pods to be deleted"):
            raise RunFailed(
                f"{what} after {seconds:.0f} s: {why}",
                hint=kubectl(f"get pods -n {self.client.cluster.namespace} -o wide"),
                code="heal.not_stopped",
            )

    def _delete_pod(self, context: EngineContext, pod: Json, *, hurried: bool) -> None:
        """Delete a pod, with a minimal grace period if `hurried`.

        A pod that is already terminating is deleted again only if that shortens its grace period.
        """
        metadata = pod["metadata"]
        shortens = hurried and metadata.get("deletionGracePeriodSeconds", 0) > _SHORT_GRACE_SECONDS
        if "deletionTimestamp" in metadata and not shortens:
            return
        context.check_lease()
        with contextlib.suppress(ApiNotFound):
            grace = _SHORT_GRACE_SECONDS if hurried else None
            context.kubernetes.delete(PODS, self.client.cluster.namespace, name_of(pod), grace=grace)


def _still_exist(pods: list[Json]) -> str:
    """Return a message that these pods still exist, or "" if there are none."""
    names = [name_of(pod) for pod in pods]
    if not names:
        return ""
    verb = "exist" if len(names) > 1 else "exists"
    return f"{listed(names)} still {verb}"


def gated(body: Json) -> Json:
    """Return a copy of the StatefulSet with the scheduling gate, as `Gate.set` would leave it."""
    return _apply_patch(body, _gating_patch(body) or {})


def ungated(body: Json) -> Json:
    """Return a copy of the StatefulSet without the scheduling gate in its pod template."""
    return _apply_patch(body, _template_patch(body, wanted=False) or {})


def _apply_patch(body: object, patch: Json) -> Json:
    """Return a copy of `body` with a JSON merge patch applied. A value of None removes its key."""
    merged = dict(mapping(body))
    for key, value in patch.items():
        merged[key] = _apply_patch(merged.get(key), value) if isinstance(value, dict) else value
    return {key: value for key, value in merged.items() if value is not None}


def _template_patch(body: Json, *, wanted: bool) -> Json | None:
    """Return the StatefulSet patch that adds (`wanted`) or removes our gate; None if none is needed."""
    spec = pod_spec_of(body)
    if is_gated(spec) is wanted:
        return None
    others = [row for row in spec.get("schedulingGates") or () if row["name"] != GATE]
    gates = [*others, {"name": GATE}] if wanted else others
    return {"spec": {"template": {"spec": {"schedulingGates": gates or None}}}}


def _gating_patch(body: Json) -> Json | None:
    """Return the StatefulSet patch that sets the gate and turns off rolling updates; None if not needed.

    A rolling update would stop servers because the template has changed, and may create pods from the old
    template. The former strategy is saved in an annotation.
    """
    patch = _template_patch(body, wanted=True)
    strategy = mapping(body["spec"].get("updateStrategy"))
    if strategy.get("type") != "RollingUpdate":
        return patch
    spec = patch["spec"] if patch else {}
    spec["updateStrategy"] = {"type": "OnDelete", "rollingUpdate": None}
    return {"metadata": {"annotations": {FORMER_STRATEGY: json.dumps(strategy)}}, "spec": spec}


def _restore_strategy_patch(body: Json) -> Json | None:
    """Return the patch that restores the update strategy from before the gate; None if none was saved."""
    former = mapping(body["metadata"].get("annotations")).get(FORMER_STRATEGY)
    if former is None:
        return None
    return {
        "metadata": {"annotations": {FORMER_STRATEGY: None}},
        "spec": {"updateStrategy": json.loads(former)},
    }
