"""Steps that stop a member: its own fence, paused reconciliation, and the deletion of its pod.

Both annotations of the Cluster are changed with compare-and-swap, so that changes by others are kept.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable

from hasteward import (
    Act,
    ActState,
    ApiConflict,
    EngineContext,
    HastewardError,
    Json,
    Memo,
    Record,
    Resource,
    RunFailed,
    Warned,
    capture,
    short,
)
from hasteward_cnpg.evidence import ContainerState
from hasteward_cnpg.facts.objects import mapping, parse_fences, parse_pod
from hasteward_cnpg.facts.shell import SERVES, script
from hasteward_cnpg.heal.base import Step
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient
from hasteward_cnpg.resources import (
    CLUSTERS,
    DATA_DIRECTORY,
    FENCED_INSTANCES,
    HELD_BY,
    RECONCILIATION,
    pod_of,
)

_TRIES = 20
_DISABLED = "disabled"
#: a fence stops a server with a fast shutdown; one that does not stop is ended with its pod
_STOP_SECONDS = 60.0
#: The fence has already stopped the server, or could not: then it is killed. The operator's own grace period
#: is half an hour; a standby loses nothing by a kill.
_GRACE_SECONDS = 30
#: the operator creates a pod within seconds, unless something prevents it
_RETURN_SECONDS = 30.0


def update_cluster(
    context: EngineContext,
    client: ClusterClient,
    change: Callable[[Json], Json | None],
    resource: Resource = CLUSTERS,
) -> None:
    """Apply the merge patch that `change` returns for the current object (None: nothing to do)."""
    cluster = client.cluster
    for attempt in range(1, _TRIES + 1):
        body = context.kubernetes.get(CLUSTERS, cluster.namespace, cluster.name)
        wanted = change(body)
        if wanted is None:
            return
        version = {"resourceVersion": mapping(body.get("metadata")).get("resourceVersion")}
        wanted = {**wanted, "metadata": {**mapping(wanted.get("metadata")), **version}}
        try:
            context.check_lease()
            context.kubernetes.patch(resource, cluster.namespace, cluster.name, wanted)
        except ApiConflict:
            if attempt == _TRIES:
                raise
            context.clock.sleep(POLL_SECONDS)
        else:
            return


def update_annotation(
    context: EngineContext, client: ClusterClient, name: str, new: Callable[[str | None], str | None]
) -> None:
    """Replace an annotation by what `new` returns for its current value (None: no annotation)."""

    def change(body: Json) -> Json | None:
        now = _value(body, name)
        wanted = new(now)
        return None if wanted == now else {"metadata": {"annotations": {name: wanted}}}

    update_cluster(context, client, change)


def annotation(context: EngineContext, client: ClusterClient, name: str) -> str | None:
    """The current value of an annotation of the Cluster."""
    return _value(context.kubernetes.get(CLUSTERS, client.cluster.namespace, client.cluster.name), name)


def _value(body: Json, name: str) -> str | None:
    found = mapping(mapping(body.get("metadata")).get("annotations")).get(name)
    return None if found is None else str(found)


def fenced_by(text: str | None, member: str) -> bool:
    """Whether this value of the annotation fences the member."""
    return not parse_fences(text or "")[0].isdisjoint({member, "*"})


def remove_fence(context: EngineContext, client: ClusterClient, member: str, was: str | None) -> None:
    """Remove the member's own fence. `was` is the annotation before ours was added."""

    def removed(text: str | None) -> str | None:
        names = parse_fences(text or "")[0]
        if member not in names or fenced_by(was, member):
            return text
        left = names - {member}
        if left == parse_fences(was or "")[0]:
            return was
        return json.dumps(sorted(left)) if left else None

    update_annotation(context, client, FENCED_INSTANCES, removed)


class Fence(Step):
    """Adds the member to the fenced instances, and waits for its server to stop."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if the member was changed or fenced since the plan. Records the annotation."""
        self.client.planned_donor(context, record)
        self.client.check_same_pod(context, act.member, record)
        if record.preconditions["follows"] == "no" and self.client.streams_again(context, act.member):
            raise self.client.refused("member_well", f"{act.member} streams again: it needs no repair")
        text = annotation(context, self.client, FENCED_INSTANCES)
        names, note = parse_fences(text or "")
        if note or (names & {act.member, "*"} and "theirs" not in act.args):
            raise self.client.refused(
                "fenced",
                f"{act.member} was fenced since the plan was made, or {note or 'all members were'}",
            )
        return {} if text is None else {"was": text}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Adds our fence and keeps those of others."""
        del record

        def added(text: str | None) -> str | None:
            if fenced_by(memo.get("was"), act.member) and fenced_by(text, act.member):
                return text
            names = parse_fences(text or "")[0]
            return text if act.member in names else json.dumps(sorted({*names, act.member}))

        update_annotation(context, self.client, FENCED_INSTANCES, added)
        if "ignored" not in act.args:
            self._await_stop(context, act.member)

    def _await_stop(self, context: EngineContext, member: str) -> None:
        """Wait a limited time while the server is seen running. Later steps verify that it is stopped."""
        deadline = context.clock.monotonic() + _STOP_SECONDS
        argv = script(SERVES, DATA_DIRECTORY)
        while context.clock.monotonic() < deadline:
            if not self.client.has_container(context, member):
                return
            try:
                answer = capture(short(context), pod_of(self.client.cluster, member), argv)
            except HastewardError:
                return
            if answer.stdout.decode("ascii", "replace").strip() != "running":
                return
            context.clock.sleep(POLL_SECONDS)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove only our fence, and give the member time to start again."""
        remove_fence(context, self.client, act.member, memo.get("was"))
        if record.preconditions["pod"]:
            self._await_return(context, act.member, fenced=fenced_by(memo.get("was"), act.member))
            self._warn_if_missing(context, act.member)

    def _warn_if_missing(self, context: EngineContext, member: str) -> None:
        """Warn if the operator does not recreate the pod, so that the member is not as before."""
        if not self.client.blocked(context, member):
            return
        text = f"the operator does not create pod {member} until the other members run"
        hint = f"hasteward repair {self.client.cluster.flags}"
        context.reporter.emit(Warned("undo.pod_waits", f"{text}: {hint}"))

    def _await_return(self, context: EngineContext, member: str, *, fenced: bool) -> None:
        """Wait for a limited time. If something else keeps the member down, the next triage reports it."""
        deadline = context.clock.monotonic() + _RETURN_SECONDS
        while context.clock.monotonic() < deadline:
            with contextlib.suppress(HastewardError):
                body = self.client.pod(context, member)
                if body is not None:
                    pod = parse_pod(body)
                    back = pod.container is ContainerState.RUNNING if fenced else pod.serving
                    if back or pod.container is ContainerState.WAITING:
                        return
            context.clock.sleep(POLL_SECONDS)


class FenceReplica(Fence):
    """Never fences the primary. Later steps and their rollbacks repeat this one, and by then a person may
    have removed the fence and promoted the member.
    """

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Refused if it is no longer fenced, and is the current or the next primary."""
        if act.member not in parse_fences(annotation(context, self.client, FENCED_INSTANCES) or "")[0]:
            self.client.check_not_primary(context, act.member)
        super().do(context, act, record, memo)


class Pause(Step):
    """Pauses reconciliation by the operator."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """The primary must still be the one of the plan."""
        del act
        self.client.planned_donor(context, record)
        return self.current(context)

    def current(self, context: EngineContext) -> Memo:
        """The annotation. Refused if others have paused reconciliation: then nothing would start the member
        afterwards.
        """
        text = annotation(context, self.client, RECONCILIATION)
        if text is not None and text.lower() == _DISABLED:
            if annotation(context, self.client, HELD_BY):
                return {}
            raise self.client.refused(
                "reconciliation_off", f"{RECONCILIATION} was disabled since the plan was made"
            )
        return {} if text is None else {"was": text}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Takes effect at the operator's next reconciliation."""
        del act, record, memo
        update_annotation(context, self.client, RECONCILIATION, lambda _text: _DISABLED)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Restore the previous value, unless someone else has changed it."""
        del act, record

        def change(body: Json) -> Json | None:
            ours = {RECONCILIATION: memo.get("was")} if _value(body, RECONCILIATION) == _DISABLED else {}
            if _value(body, HELD_BY):
                ours[HELD_BY] = None
            return {"metadata": {"annotations": ours}} if ours else None

        update_cluster(context, self.client, change)


class Remove(Step):
    """Deletes the member's pod; while reconciliation is paused it is not recreated."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """The primary must still be the one of the plan."""
        del act
        self.client.planned_donor(context, record)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete it until it is absent twice in a row: the operator may have been recreating it just then.

        If this step was done before, one check is enough, because that reconciliation is over.
        """
        del memo
        cluster = self.client.cluster
        deadline = context.clock.monotonic() + context.tuning.delete_seconds
        done = any(entry.act == act and entry.state is ActState.DONE for entry in record.entries)
        checks = 1 if done else 2
        absent = 0
        while absent < checks:
            body = self.client.pod(context, act.member)
            if body is None:
                absent += 1
                context.clock.sleep(POLL_SECONDS if absent < checks else 0)
                continue
            absent = 0
            if "deletionTimestamp" not in mapping(body.get("metadata")):
                self.client.check_not_primary(context, act.member)
                # if others have ended our pause, the pod would return at once, and rewind a former primary
                update_annotation(context, self.client, RECONCILIATION, lambda _text: _DISABLED)
                context.check_lease()
                self.client.delete(context, act.member, grace=_GRACE_SECONDS)
            if context.clock.monotonic() > deadline:
                raise RunFailed(
                    f"pod {act.member} cannot be deleted",
                    hint=f"kubectl describe pod {act.member} -n {cluster.namespace}; then: hasteward repair"
                    f" {cluster.flags}",
                    code="heal.pod_stays",
                )
            context.clock.sleep(POLL_SECONDS)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """The operator recreates it once reconciliation resumes."""
