"""Reads and changes a MariaDB, its StatefulSet and its pods, for all steps.

Every method can be repeated, checks the Lease before it writes, and changes only our own entries.
"""

from __future__ import annotations

import contextlib
import json
import math
from collections.abc import Callable, Collection
from dataclasses import dataclass

from hasteward import (
    PODS,
    ApiConflict,
    ApiForbidden,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Json,
    Refused,
    Resource,
    RunFailed,
    Warned,
    end_helper,
    is_helper,
)
from hasteward_galera.diagnose.commands import RESTART_OPERATOR
from hasteward_galera.facts.objects import is_gated, mapping, mounts, name_of, recovers
from hasteward_galera.heal.waiting import POLL_SECONDS, wait_until_nothing
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS, SUSPENDED_BY

_STATUS = Resource(MARIADBS.group, MARIADBS.version, f"{MARIADBS.plural}/status")
_LATCH = "GaleraReady"
#: attempts to change an object that others change too
_TRIES = 20
#: what a StatefulSet is recreated with; the API server sets the rest
_KEPT = ("name", "namespace", "labels", "annotations", "ownerReferences")
#: a switchover takes the operator about a second
_SWITCH_SECONDS = 60.0
#: an idle operator confirms a suspension within ten seconds
_ADVICE_SECONDS = 15.0


@dataclass(frozen=True, slots=True)
class ClusterClient:
    """Reads and changes one cluster."""

    cluster: ClusterRef

    def refused(self, code: str, text: str) -> Refused:
        """The cluster is not as the plan found it, so nothing (more) is done."""
        return Refused(text, hint=f"hasteward triage {self.cluster.flags} --deep", code=f"heal.{code}")

    # -- the MariaDB -------------------------------------------------------------------------------------

    def mariadb(self, context: EngineContext) -> Json:
        """The object."""
        return context.kubernetes.get(MARIADBS, self.cluster.namespace, self.cluster.name)

    def generation(self, context: EngineContext) -> str:
        """Changes with every change of its `spec`, so also if it was resumed for a moment."""
        return str(self.mariadb(context)["metadata"].get("generation", ""))

    def _change(
        self, context: EngineContext, change: Callable[[Json], Json | None], resource: Resource = MARIADBS
    ) -> bool:
        """Patch the object with what `change` returns for its current state. False if that is None."""
        for attempt in range(1, _TRIES + 1):
            body = self.stateful_set(context) if resource is STATEFUL_SETS else self.mariadb(context)
            if body is None or (patch := change(body)) is None:
                return False
            version = body["metadata"].get("resourceVersion")
            patch["metadata"] = {**mapping(patch.get("metadata")), "resourceVersion": version}
            context.check_lease()
            try:
                context.kubernetes.patch(resource, self.cluster.namespace, self.cluster.name, patch)
            except ApiConflict:
                if attempt == _TRIES:
                    raise
                context.clock.sleep(POLL_SECONDS)
            else:
                break
        return True

    def suspend(self, context: EngineContext, run: str) -> None:
        """Suspend the MariaDB for `run`.

        Refused if somebody else has suspended it: only they know when it may be resumed.
        """
        if not self.suspend_again(context, run) and _suspended_by(self.mariadb(context)) != run:
            raise self.refused("suspended", f"MariaDB {self.cluster} was suspended since the plan was made")

    def suspend_again(self, context: EngineContext, run: str) -> bool:
        """Suspend the MariaDB for `run` if somebody has resumed it, and return whether that was so."""

        def change(body: Json) -> Json | None:
            if mapping(body["spec"]).get("suspend"):
                return None
            return {"metadata": {"annotations": {SUSPENDED_BY: run}}, "spec": {"suspend": True}}

        return self._change(context, change)

    def keep_suspended(self, context: EngineContext, run: str) -> None:
        """If somebody has resumed the MariaDB: say so, suspend it, and wait until the operator is idle."""
        if self.suspend_again(context, run):
            text = (
                f"somebody has resumed MariaDB {self.cluster} (a GitOps controller?); it is suspended again"
            )
            context.reporter.emit(Warned("heal.fence_broken", text))
            self.await_idle(context, lambda: None)

    def await_idle(
        self,
        context: EngineContext,
        meanwhile: Callable[[], None],
        enough: Callable[[], bool] = lambda: False,
    ) -> None:
        """Wait until the operator confirms the suspension anew, and call `meanwhile` as long as it has not.
        The wait also ends once `enough` returns True.

        Whoever else has suspended the MariaDB may have stopped the operator too. Then only a recovery is
        waited for, and the timeout is no error.
        """
        ours = bool(_suspended_by(self.mariadb(context)))
        if not ours and not self.is_latched(context):
            return
        self._change(context, _forget_suspension, _STATUS)
        advise_at = context.clock.monotonic() + _ADVICE_SECONDS

        def busy() -> str:
            nonlocal advise_at
            why = _busy(self.mariadb(context))
            if not why:
                return ""
            meanwhile()
            if enough():
                return ""
            if context.clock.monotonic() > advise_at and self.is_latched(context):
                self._advise_restart(context)
                advise_at = math.inf
            return why

        why = wait_until_nothing(
            context, busy, context.tuning.heal_seconds, what="the operator is not idle yet"
        )
        if why and ours:
            raise RunFailed(
                f"the operator has not confirmed that the MariaDB is suspended: {why}",
                hint="kubectl get pods -A -l app.kubernetes.io/name=mariadb-operator",
                code="heal.not_suspended",
            )

    def _advise_restart(self, context: EngineContext) -> None:
        """Print the command that ends the operator's pass. A restarted operator forgets its recovery Jobs."""
        namespace, command = self.cluster.namespace, RESTART_OPERATOR
        members = {recovers(pod) for pod in context.kubernetes.list(PODS, namespace)}
        jobs = sorted(f"{name}-recovery" for name in members if name.rpartition("-")[0] == self.cluster.name)
        if jobs:
            command += f" && kubectl delete job {' '.join(jobs)} -n {namespace} --ignore-not-found"
        text = f"the operator's recovery may take five minutes to give up; to end this wait, run: {command}"
        context.reporter.emit(Warned("heal.operator_busy", text))

    def resume(self, context: EngineContext, was: object = None) -> None:
        """Resume the MariaDB if we have suspended it. `was` is the former value of `spec.suspend`."""

        def change(body: Json) -> Json | None:
            if not _suspended_by(body):
                return None
            return {"metadata": {"annotations": {SUSPENDED_BY: None}}, "spec": {"suspend": was}}

        self._change(context, change)

    def is_latched(self, context: EngineContext) -> bool:
        """Whether GaleraReady is False: an operator that is resumed then stops all members."""
        return _condition(self.mariadb(context), _LATCH).get("status") == "False"

    def latch(self, context: EngineContext, run: str) -> None:
        """Set GaleraReady to False: until it is True again, no probe kills a member that is not Synced.

        What the operator noted in an earlier recovery is forgotten, as the operator itself does then.
        """
        self.keep_suspended(context, run)  # a resumed operator would stop all members for it
        self._set_ready(
            context, {"status": "False", "reason": "GaleraNotReady", "message": "Galera not ready"}
        )

    def unlatch(self, context: EngineContext) -> None:
        """Set GaleraReady to True. Only right if the members serve: it ends the operator's recovery."""
        self._set_ready(context, {"status": "True", "reason": _LATCH, "message": "Galera ready"})

    def _set_ready(self, context: EngineContext, wanted: Json) -> None:
        ready = wanted | {"lastTransitionTime": context.clock.now().strftime("%Y-%m-%dT%H:%M:%SZ")}

        def change(body: Json) -> Json | None:
            rows = mapping(body.get("status")).get("conditions") or []
            if _condition(body, _LATCH).get("status") in {None, wanted["status"]}:
                return None
            changed = [row | ready if row["type"] == _LATCH else row for row in rows]
            forgotten = {"galeraRecovery": None} if wanted["status"] == "False" else {}
            return {"status": {"conditions": changed, **forgotten}}

        self._change(context, change, _STATUS)

    def forced_pod(self, context: EngineContext) -> str:
        """The member that the operator's recovery starts from without a check; "" if there is none."""
        return _forced_pod(self.mariadb(context))

    def force_pod(self, context: EngineContext, name: str) -> None:
        """Set `forceClusterBootstrapInPod`; "" removes it."""

        def change(body: Json) -> Json | None:
            if _forced_pod(body) == name:
                return None
            return {"spec": {"galera": {"recovery": {"forceClusterBootstrapInPod": name or None}}}}

        self._change(context, change)

    def serve_as_donor(self, context: EngineContext, *, value: object) -> None:
        """Set `availableWhenDonor`: whether a member that sends a state transfer stays ready."""

        def change(body: Json) -> Json | None:
            galera = mapping(mapping(body["spec"]).get("galera"))
            if galera.get("availableWhenDonor") == value:
                return None
            return {"spec": {"galera": {"availableWhenDonor": value}}}

        self._change(context, change)

    def switch_primary(self, context: EngineContext, old: int, new: int) -> None:
        """Make `new` the primary instead of `old`, and wait until the operator has taken the role from it."""

        def missing() -> str:
            now = mapping(self.mariadb(context).get("status")).get("currentPrimaryPodIndex")
            return "" if now != old else f"the primary is still {self.cluster.name}-{now}"

        self.name_primary(context, old, new)
        why = wait_until_nothing(context, missing, _SWITCH_SECONDS, what="the primary is not switched")
        if why:
            raise RunFailed(
                f"the operator has not made {self.cluster.name}-{new} the primary: {why}",
                hint=f"kubectl describe mariadb {self.cluster.name} -n {self.cluster.namespace}",
                code="heal.not_switched",
            )

    def name_primary(self, context: EngineContext, old: int, new: int) -> None:
        """Name `new` as the primary if `old` is named now. The operator switches if that member is ready."""

        def change(body: Json) -> Json | None:
            primary = mapping(mapping(mapping(body["spec"]).get("galera")).get("primary"))
            if primary.get("podIndex", 0) != old:
                return None
            return {"spec": {"galera": {"primary": {"podIndex": new}}}}

        self._change(context, change)

    # -- the StatefulSet ---------------------------------------------------------------------------------

    def stateful_set(self, context: EngineContext) -> Json | None:
        """The object; None if it does not exist."""
        try:
            return context.kubernetes.get(STATEFUL_SETS, self.cluster.namespace, self.cluster.name)
        except ApiNotFound:
            return None

    def change_set(self, context: EngineContext, change: Callable[[Json], Json | None]) -> None:
        """Patch it, if it exists, with what `change` returns for its current state."""
        self._change(context, change, STATEFUL_SETS)

    def scale(self, context: EngineContext, replicas: int) -> None:
        """Set the number of pods. Only lasts while the MariaDB is suspended."""
        found = self.stateful_set(context)
        if found is None or mapping(found["spec"]).get("replicas") == replicas:
            return
        context.check_lease()
        patch = {"spec": {"replicas": replicas}}
        context.kubernetes.patch(STATEFUL_SETS, self.cluster.namespace, self.cluster.name, patch)

    def orphan(self, context: EngineContext) -> None:
        """Delete the StatefulSet but not its pods, and wait until it is gone: deleted pods then stay away."""
        if self.stateful_set(context) is None:
            return
        context.check_lease()
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(STATEFUL_SETS, self.cluster.namespace, self.cluster.name, orphan=True)
        self._await_deletion(
            context, lambda: self.stateful_set(context) is not None, f"StatefulSet {self.cluster.name}"
        )

    def adopt(self, context: EngineContext, kept: str) -> None:
        """Recreate the StatefulSet from `kept` (see `manifest_of`) if there is none. It adopts the pods.

        One that is still being deleted does not count: a suspended operator would not replace it.
        """

        def is_terminating() -> bool:
            found = self.stateful_set(context)
            return found is not None and "deletionTimestamp" in found["metadata"]

        self._await_deletion(context, is_terminating, f"StatefulSet {self.cluster.name}")
        if self.stateful_set(context) is not None:
            return
        body: Json = json.loads(kept)
        context.check_lease()
        try:
            self._create(context, body)
        except ApiForbidden:
            # blockOwnerDeletion may require the right to change the owner's finalizers (OpenShift)
            for owner in body["metadata"].get("ownerReferences") or ():
                owner.pop("blockOwnerDeletion", None)
            self._create(context, body)

    def _create(self, context: EngineContext, body: Json) -> None:
        try:
            context.kubernetes.create(STATEFUL_SETS, self.cluster.namespace, body)
        except ApiConflict:
            if self.stateful_set(context) is None:  # otherwise the operator was faster
                raise

    # -- pods --------------------------------------------------------------------------------------------

    def pod(self, context: EngineContext, name: str) -> Json | None:
        """The pod; None if it does not exist."""
        try:
            return context.kubernetes.get(PODS, self.cluster.namespace, name)
        except ApiNotFound:
            return None

    def uid(self, context: EngineContext, name: str) -> str:
        """The pod's UID; "" if it does not exist."""
        found = self.pod(context, name)
        return "" if found is None else str(found["metadata"].get("uid", ""))

    def server_uid(self, context: EngineContext, name: str) -> str:
        """As `uid`, but also "" for a pod that is kept from starting."""
        found = self.pod(context, name)
        if found is None or is_gated(mapping(found.get("spec"))):
            return ""
        return str(found["metadata"].get("uid", ""))

    def delete(self, context: EngineContext, name: str, uid: str) -> None:
        """Delete the pod with this UID, and wait until it is gone, with its processes."""
        if not uid or self.uid(context, name) != uid:
            return
        context.check_lease()
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(PODS, self.cluster.namespace, name)
        self._await_deletion(context, lambda: self.uid(context, name) == uid, f"pod {name}")

    def _await_deletion(self, context: EngineContext, exists: Callable[[], bool], what: str) -> None:
        why = wait_until_nothing(
            context,
            lambda: "it is still being deleted" if exists() else "",
            context.tuning.delete_seconds,
            what=f"{what} is not gone",
        )
        if why:
            kind, _, name = what.partition(" ")
            raise RunFailed(
                f"{what} is not gone after {context.tuning.delete_seconds:.0f} s: {why}",
                hint=f"kubectl describe {kind.lower()} {name} -n {self.cluster.namespace}",
                code="heal.not_deleted",
            )

    def free_volumes(self, context: EngineContext, claims: Collection[str], helper: str = "") -> None:
        """End the helper pods that dead runs left on these claims. Refused if others than `helper` use them.

        We hold the Lease, so no repair needs them; a triage reports what it could not read.
        """
        for name in self._users(context, claims, helper, ours=True):
            end_helper(context, self.cluster.namespace, name)
        others = self._users(context, claims, helper, ours=False)
        if others:
            text = f"the volumes {', '.join(sorted(claims))} are in use by {', '.join(others)}"
            raise self.refused("volumes_in_use", text)

    def _users(
        self, context: EngineContext, claims: Collection[str], helper: str, *, ours: bool
    ) -> list[str]:
        return [
            name_of(body)
            for body in context.kubernetes.list(PODS, self.cluster.namespace)
            if mounts(body) & set(claims) and name_of(body) != helper and is_helper(body) is ours
        ]


def manifest_of(body: Json) -> str:
    """What is needed to recreate an object, as JSON."""
    meta = {name: body["metadata"][name] for name in _KEPT if name in body["metadata"]}
    kind = {"apiVersion": "apps/v1", "kind": "StatefulSet"}
    return json.dumps({**kind, "metadata": meta, "spec": body["spec"]}, sort_keys=True)


def _forget_suspension(body: Json) -> Json | None:
    """Ready keeps the reason of an earlier suspension until a pass ends, which would pass for the answer."""
    if _condition(body, "Ready").get("reason") != "Suspended":
        return None
    asked = {"reason": "Suspending", "message": "Waiting for the operator to confirm the suspension"}
    rows = [row | asked if row["type"] == "Ready" else row for row in body["status"]["conditions"]]
    return {"status": {"conditions": rows}}


def _busy(body: Json) -> str:
    """What the operator still does; "" once a pass has begun with `spec.suspend`."""
    ready = _condition(body, "Ready")
    if ready.get("reason") == "Suspended":
        return ""
    if _condition(body, _LATCH).get("status") == "False":
        return "it ends the current step of its recovery first, which can take five minutes"
    return f"condition Ready is {ready.get('reason') or 'missing'} ({ready.get('message') or 'no message'})"


def _suspended_by(body: Json) -> str:
    return str(mapping(body["metadata"].get("annotations")).get(SUSPENDED_BY) or "")


def _forced_pod(body: Json) -> str:
    recovery = mapping(mapping(mapping(body["spec"]).get("galera")).get("recovery"))
    return str(recovery.get("forceClusterBootstrapInPod") or "")


def _condition(body: Json, name: str) -> Json:
    rows = mapping(body.get("status")).get("conditions") or ()
    return next((dict(row) for row in rows if row.get("type") == name), {})
