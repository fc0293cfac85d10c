"""Reads and changes a MariaDB, its StatefulSet and its pods, for all steps.

Every method can be repeated, checks the Lease before it writes, and changes only our own entries.
"""

from __future__ import annotations

import contextlib
import json
import math
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

from hasteward import (
    PODS,
    ApiConflict,
    ApiForbidden,
    ApiNotFound,
    ClusterRef,
    EngineContext,
    Hint,
    Json,
    Refused,
    Resource,
    RunFailed,
    ShellCommand,
    Suggestion,
    Wait,
    Warned,
    compare_and_swap,
    delete_pod,
    end_helper,
    find_condition,
    is_helper,
    kubectl,
)
from hasteward_galera.diagnose.commands import RESTART_OPERATOR
from hasteward_galera.facts.objects import is_gated, mapping, name_of, pvcs_in_use, recovery_job_member
from hasteward_galera.heal.polling import poll_until_done
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS, SUSPENDED_BY

_STATUS = Resource(MARIADBS.group, MARIADBS.version, f"{MARIADBS.plural}/status")
_GALERA_READY = "GaleraReady"
#: what a StatefulSet is recreated with; the API server sets the rest
_KEPT_METADATA = ("name", "namespace", "labels", "annotations", "ownerReferences")
#: a switchover takes the operator about a second
_SWITCH_SECONDS = 60.0
#: an idle operator confirms a suspension within ten seconds
_ADVICE_SECONDS = 15.0
_SHOW_OPERATOR = kubectl("get pods -A -l app.kubernetes.io/name=mariadb-operator")


@dataclass(frozen=True, slots=True)
class ClusterClient:
    """Reads and changes one cluster."""

    cluster: ClusterRef

    def refused(self, code: str, text: str) -> Refused:
        """Build the refusal for a step that finds the cluster in another state than the plan expects."""
        return Refused(text, hint=Suggestion("triage", self.cluster.flags, deep=True), code=f"heal.{code}")

    # -- the MariaDB -------------------------------------------------------------------------------------

    def mariadb(self, context: EngineContext) -> Json:
        """Fetch the MariaDB object."""
        return context.kubernetes.get(MARIADBS, self.cluster.namespace, self.cluster.name)

    def generation(self, context: EngineContext) -> str:
        """Return the MariaDB's generation, which shows any change of its `spec`, even a brief resume."""
        return str(self.mariadb(context)["metadata"].get("generation", ""))

    def _patch_with_retries(
        self, context: EngineContext, change: Callable[[Json], Json | None], resource: Resource = MARIADBS
    ) -> bool:
        """Read an object, and patch it with what `change` returns for it. Retry if another writer was faster.

        Return False if nothing was patched, because `change` returned None or the StatefulSet does not exist.
        """
        read = self.stateful_set if resource is STATEFUL_SETS else self.mariadb
        return compare_and_swap(
            context,
            resource,
            self.cluster.namespace,
            self.cluster.name,
            read=lambda: read(context),
            change=change,
            wait=Wait(context, "heal", f"others to stop changing {self.cluster.name}"),
        )

    def suspend(self, context: EngineContext, run: str) -> None:
        """Suspend the MariaDB for `run`.

        Refused if somebody else has suspended it: only they know when it may be resumed.
        """
        if not self.suspend_again(context, run) and _suspended_by(self.mariadb(context)) != run:
            raise self.refused("suspended", f"MariaDB {self.cluster} was suspended since the plan was made")

    def suspend_again(self, context: EngineContext, run: str) -> bool:
        """Suspend the MariaDB for `run` unless it is suspended already. Return whether it was changed."""

        def change(body: Json) -> Json | None:
            if mapping(body["spec"]).get("suspend"):
                return None
            return {"metadata": {"annotations": {SUSPENDED_BY: run}}, "spec": {"suspend": True}}

        return self._patch_with_retries(context, change)

    def keep_suspended(self, context: EngineContext, run: str) -> None:
        """Suspend the MariaDB again if somebody has resumed it; then warn, and wait for the operator."""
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
        """Wait until the operator freshly confirms the suspension. Raise RunFailed on a timeout.

        A suspension does not end a reconciliation pass that is running. `meanwhile` is called at every poll
        that finds the operator busy, so that the caller can keep its fence intact. `enough` lets the caller
        end the wait early, by returning True once the running pass can do no harm.

        If somebody else has suspended the MariaDB, they may have stopped the operator too. Then only a
        running recovery is waited for, and the timeout is no error.
        """
        suspended_by_us = bool(_suspended_by(self.mariadb(context)))
        if not suspended_by_us and not self.is_latched(context):
            return
        self._patch_with_retries(context, _forget_suspension, _STATUS)
        advise_at = context.clock.monotonic() + _ADVICE_SECONDS

        def busy() -> str:
            """Return why the wait goes on, or "". During a long wait, advise once how to end it."""
            nonlocal advise_at
            body = self.mariadb(context)
            why = _why_busy(body)
            if not why:
                return ""
            meanwhile()
            if enough():
                return ""
            if context.clock.monotonic() > advise_at and self.is_latched(context):
                self._advise_restart(context)
                advise_at = math.inf
            elif (
                context.clock.monotonic() > advise_at
                and find_condition(body.get("status"), "Ready").get("reason") == "Suspending"
            ):
                text = Hint("the operator does not react; if it is not running, start it: ", _SHOW_OPERATOR)
                context.reporter.emit(Warned("heal.operator_busy", text))
                advise_at = math.inf
            return why

        why = poll_until_done(context, busy, context.tuning.heal_seconds, what="the operator to become idle")
        if why and suspended_by_us:
            raise RunFailed(
                f"the operator has not confirmed that the MariaDB is suspended: {why}",
                hint=_SHOW_OPERATOR,
                code="heal.not_suspended",
            )

    def _advise_restart(self, context: EngineContext) -> None:
        """Tell the user how to cut the operator's recovery short by restarting the operator.

        The command also deletes the recovery Jobs, which a restarted operator forgets.
        """
        namespace = self.cluster.namespace
        command = RESTART_OPERATOR
        members = {recovery_job_member(pod) for pod in context.kubernetes.list(PODS, namespace)}
        jobs = sorted(f"{name}-recovery" for name in members if name.rpartition("-")[0] == self.cluster.name)
        if jobs:
            deletion = kubectl(f"delete job {' '.join(jobs)} -n {namespace} --ignore-not-found")
            command = ShellCommand.chain(command, deletion)
        text = Hint(
            "the operator's recovery may take five minutes to give up; to end this wait, run: ", command
        )
        context.reporter.emit(Warned("heal.operator_busy", text))

    def resume(self, context: EngineContext, was: object = None) -> None:
        """Resume the MariaDB if we have suspended it. `was` is the former value of `spec.suspend`."""

        def change(body: Json) -> Json | None:
            if not _suspended_by(body):
                return None
            return {"metadata": {"annotations": {SUSPENDED_BY: None}}, "spec": {"suspend": was}}

        self._patch_with_retries(context, change)

    def is_latched(self, context: EngineContext) -> bool:
        """Tell whether GaleraReady is False: an operator that is resumed then stops all members."""
        status = self.mariadb(context).get("status")
        return find_condition(status, _GALERA_READY).get("status") == "False"

    def latch(self, context: EngineContext, run: str) -> None:
        """Set GaleraReady to False, so that no probe kills a member that is not Synced yet.

        The status of any earlier recovery is cleared, as the operator does when it sets this condition.
        """
        self.keep_suspended(context, run)  # a resumed operator would stop all members for it
        self._set_galera_ready(
            context, {"status": "False", "reason": "GaleraNotReady", "message": "Galera not ready"}
        )

    def unlatch(self, context: EngineContext) -> None:
        """Set GaleraReady to True. This ends the operator's recovery, so call it only if members serve."""
        self._set_galera_ready(
            context, {"status": "True", "reason": _GALERA_READY, "message": "Galera ready"}
        )

    def _set_galera_ready(self, context: EngineContext, wanted: Json) -> None:
        """Update the GaleraReady condition, unless it is missing or already has the `wanted` status.

        Setting it to False also clears ``status.galeraRecovery``.
        """
        ready = wanted | {"lastTransitionTime": context.clock.now().strftime("%Y-%m-%dT%H:%M:%SZ")}

        def change(body: Json) -> Json | None:
            rows = mapping(body.get("status")).get("conditions") or []
            if find_condition(body.get("status"), _GALERA_READY).get("status") in {None, wanted["status"]}:
                return None
            changed = [row | ready if row["type"] == _GALERA_READY else row for row in rows]
            forgotten = {"galeraRecovery": None} if wanted["status"] == "False" else {}
            return {"status": {"conditions": changed, **forgotten}}

        self._patch_with_retries(context, change, _STATUS)

    def forced_pod(self, context: EngineContext) -> str:
        """Return the member in `forceClusterBootstrapInPod`, which is bootstrapped unchecked; "" if none."""
        return _forced_pod(self.mariadb(context))

    def force_pod(self, context: EngineContext, name: str) -> None:
        """Set `forceClusterBootstrapInPod`; "" removes it."""

        def change(body: Json) -> Json | None:
            if _forced_pod(body) == name:
                return None
            return {"spec": {"galera": {"recovery": {"forceClusterBootstrapInPod": name or None}}}}

        self._patch_with_retries(context, change)

    def serve_as_donor(self, context: EngineContext, *, value: object) -> None:
        """Set `availableWhenDonor`: whether a member that sends a state transfer stays ready."""

        def change(body: Json) -> Json | None:
            if galera_spec(body).get("availableWhenDonor") == value:
                return None
            return {"spec": {"galera": {"availableWhenDonor": value}}}

        self._patch_with_retries(context, change)

    def switch_primary(self, context: EngineContext, old: int, new: int) -> None:
        """Make ordinal `new` the primary, and wait until the operator has taken the role from `old`."""

        def missing() -> str:
            """Return why the switchover is not done yet, or "" once `old` is no longer the primary."""
            now = mapping(self.mariadb(context).get("status")).get("currentPrimaryPodIndex")
            return "" if now != old else f"the primary is still {self.cluster.name}-{now}"

        self.name_primary(context, old, new)
        why = poll_until_done(context, missing, _SWITCH_SECONDS, what="the operator to switch the primary")
        if why:
            raise RunFailed(
                f"the operator has not made {self.cluster.name}-{new} the primary: {why}",
                hint=kubectl(f"describe mariadb {self.cluster.name} -n {self.cluster.namespace}"),
                code="heal.not_switched",
            )

    def name_primary(self, context: EngineContext, old: int, new: int) -> None:
        """Change the primary's ordinal in the spec from `old` to `new`, without waiting.

        Nothing changes if the spec does not name `old`. The operator switches if the new member is ready.
        """

        def change(body: Json) -> Json | None:
            primary = mapping(galera_spec(body).get("primary"))
            if primary.get("podIndex", 0) != old:
                return None
            return {"spec": {"galera": {"primary": {"podIndex": new}}}}

        self._patch_with_retries(context, change)

    def record_primary(self, context: EngineContext, member: str) -> None:
        """Name the member as the primary in the spec and in the status, in place of the suspended operator.

        Once resumed, the operator points the primary Service at the member in the status before it reads the
        spec. With the spec alone, clients would go to the former primary for a moment.
        """
        ordinal = int(member.rpartition("-")[2])
        spec = {"galera": {"primary": {"podIndex": ordinal}}}
        status = {"currentPrimary": member, "currentPrimaryPodIndex": ordinal}
        self._patch_with_retries(context, lambda _body: {"spec": spec})
        self._patch_with_retries(context, lambda _body: {"status": status}, _STATUS)

    # -- the StatefulSet ---------------------------------------------------------------------------------

    def stateful_set(self, context: EngineContext) -> Json | None:
        """Fetch the StatefulSet, or return None if it does not exist."""
        try:
            return context.kubernetes.get(STATEFUL_SETS, self.cluster.namespace, self.cluster.name)
        except ApiNotFound:
            return None

    def change_set(self, context: EngineContext, change: Callable[[Json], Json | None]) -> None:
        """Patch the StatefulSet, if it exists, with what `change` returns for its current state."""
        self._patch_with_retries(context, change, STATEFUL_SETS)

    def scale(self, context: EngineContext, replicas: int) -> None:
        """Scale the StatefulSet. The change lasts only while the MariaDB is suspended."""
        stateful_set = self.stateful_set(context)
        if stateful_set is None or mapping(stateful_set["spec"]).get("replicas") == replicas:
            return
        context.check_lease()
        patch = {"spec": {"replicas": replicas}}
        context.kubernetes.patch(STATEFUL_SETS, self.cluster.namespace, self.cluster.name, patch)

    def orphan(self, context: EngineContext) -> None:
        """Delete the StatefulSet but not its pods, and wait until it is gone.

        From then on, a deleted pod is not recreated.
        """
        if self.stateful_set(context) is None:
            return
        context.check_lease()
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(STATEFUL_SETS, self.cluster.namespace, self.cluster.name, orphan=True)
        self._await_deletion(
            context, lambda: self.stateful_set(context) is not None, "StatefulSet", self.cluster.name
        )

    def adopt(self, context: EngineContext, manifest: str) -> None:
        """Recreate the StatefulSet from its JSON `manifest` if it is missing. It adopts the running pods.

        A StatefulSet that is still being deleted is waited for first, because a suspended operator would not
        replace it.
        """

        def is_terminating() -> bool:
            stateful_set = self.stateful_set(context)
            return stateful_set is not None and "deletionTimestamp" in stateful_set["metadata"]

        self._await_deletion(context, is_terminating, "StatefulSet", self.cluster.name)
        if self.stateful_set(context) is not None:
            return
        body: Json = json.loads(manifest)
        context.check_lease()
        try:
            self._create_stateful_set(context, body)
        except ApiForbidden:
            # blockOwnerDeletion may require permission to change the owner's finalizers (OpenShift)
            for owner in body["metadata"].get("ownerReferences") or ():
                owner.pop("blockOwnerDeletion", None)
            self._create_stateful_set(context, body)

    def _create_stateful_set(self, context: EngineContext, body: Json) -> None:
        """Create the StatefulSet. It is no error if the operator has just created it."""
        try:
            context.kubernetes.create(STATEFUL_SETS, self.cluster.namespace, body)
        except ApiConflict:
            if self.stateful_set(context) is None:  # otherwise the operator was faster
                raise

    # -- pods --------------------------------------------------------------------------------------------

    def pod(self, context: EngineContext, name: str) -> Json | None:
        """Fetch a pod, or return None if it does not exist."""
        try:
            return context.kubernetes.get(PODS, self.cluster.namespace, name)
        except ApiNotFound:
            return None

    def uid(self, context: EngineContext, name: str) -> str:
        """Return a pod's UID, or "" if the pod does not exist."""
        pod = self.pod(context, name)
        return "" if pod is None else str(pod["metadata"].get("uid", ""))

    def server_uid(self, context: EngineContext, name: str) -> str:
        """Return the UID of a pod that can run a server; "" if it is missing or held by our gate."""
        pod = self.pod(context, name)
        if pod is None or is_gated(mapping(pod.get("spec"))):
            return ""
        return str(pod["metadata"].get("uid", ""))

    def delete(self, context: EngineContext, name: str, uid: str) -> None:
        """Delete the pod with this UID, and wait until it is gone, with its processes."""
        if not uid or self.uid(context, name) != uid:
            return
        context.check_lease()
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(PODS, self.cluster.namespace, name)
        self._await_deletion(context, lambda: self.uid(context, name) == uid, "pod", name)

    def restart(self, context: EngineContext, name: str, uid: str) -> None:
        """Like `delete`, for a pod that has to come back. Raise Refused if nothing would recreate it."""
        delete_pod(context, self.cluster, name, uid)
        self._await_deletion(context, lambda: bool(uid) and self.uid(context, name) == uid, "pod", name)

    def _await_deletion(
        self, context: EngineContext, exists: Callable[[], bool], kind: str, name: str
    ) -> None:
        """Wait until `exists` returns False for the object `name` of this `kind`, or raise RunFailed."""
        what = f"{kind} {name}"
        why = poll_until_done(
            context,
            lambda: "it is still being deleted" if exists() else "",
            context.tuning.delete_seconds,
            what=f"{what} to be gone",
        )
        if why:
            raise RunFailed(
                f"{what} is not gone after {context.tuning.delete_seconds:.0f} s: {why}",
                hint=kubectl(f"describe {kind.lower()} {name} -n {self.cluster.namespace}"),
                code="heal.not_deleted",
            )

    def free_volumes(
        self, context: EngineContext, claims: Collection[str], *, besides: Collection[str] = ()
    ) -> None:
        """Delete leftover helper pods on these PVCs, and raise Refused if any other pod uses them.

        The pods named in `besides` are exempt.
        """
        self.end_helpers(context, claims, besides=besides)
        pods = self.pods_using(context, claims, besides=besides)
        others = [name_of(pod) for pod in pods if not is_helper(pod)]
        if others:
            text = f"the volumes {', '.join(sorted(claims))} are in use by {', '.join(others)}"
            raise self.refused("volumes_in_use", text)

    def end_helpers(
        self, context: EngineContext, claims: Collection[str], *, besides: Collection[str] = ()
    ) -> None:
        """Delete the helper pods on these PVCs, except those named in `besides`.

        We hold the Lease, so no other repair needs a helper pod, and a triage that loses its pod reports what
        it could not read.
        """
        for pod in self.pods_using(context, claims, besides=besides):
            if is_helper(pod):
                end_helper(context, self.cluster.namespace, name_of(pod))

    def pods_using(
        self, context: EngineContext, claims: Collection[str], *, besides: Collection[str]
    ) -> list[Json]:
        """List the pods that mount any of these PVCs, except those named in `besides`."""
        pods = context.kubernetes.list(PODS, self.cluster.namespace)
        return [pod for pod in pods if pvcs_in_use(pod) & set(claims) and name_of(pod) not in besides]


def galera_spec(body: Json) -> Mapping[str, object]:
    """Return ``spec.galera`` of a MariaDB object, which is empty if it is missing."""
    return mapping(mapping(body["spec"]).get("galera"))


def manifest_of(body: Json) -> str:
    """Return the JSON manifest from which this StatefulSet can be recreated."""
    meta = {name: body["metadata"][name] for name in _KEPT_METADATA if name in body["metadata"]}
    kind = {"apiVersion": "apps/v1", "kind": "StatefulSet"}
    return json.dumps({**kind, "metadata": meta, "spec": body["spec"]}, sort_keys=True)


def _forget_suspension(body: Json) -> Json | None:
    """Return the status patch that clears the operator's confirmation of a suspension; None if it has none.

    The Ready condition keeps the reason "Suspended" from an earlier suspension until a reconciliation pass
    ends. It would be mistaken for the confirmation of the new suspension.
    """
    if find_condition(body.get("status"), "Ready").get("reason") != "Suspended":
        return None
    asked = {"reason": "Suspending", "message": "Waiting for the operator to confirm the suspension"}
    rows = [row | asked if row["type"] == "Ready" else row for row in body["status"]["conditions"]]
    return {"status": {"conditions": rows}}


def _why_busy(body: Json) -> str:
    """Describe what the operator is still doing, or return "" once it has confirmed the suspension."""
    ready = find_condition(body.get("status"), "Ready")
    if ready.get("reason") == "Suspended":
        return ""
    if find_condition(body.get("status"), _GALERA_READY).get("status") == "False":
        return "it ends the current step of its recovery first, which can take five minutes"
    return f"condition Ready is {ready.get('reason') or 'missing'} ({ready.get('message') or 'no message'})"


def _suspended_by(body: Json) -> str:
    """Return the ID of the run that has suspended the MariaDB, or "" if no run of ours has."""
    return str(mapping(body["metadata"].get("annotations")).get(SUSPENDED_BY) or "")


def _forced_pod(body: Json) -> str:
    """Return the MariaDB's `forceClusterBootstrapInPod`, or "" if it is not set."""
    recovery = mapping(galera_spec(body).get("recovery"))
    return str(recovery.get("forceClusterBootstrapInPod") or "")
