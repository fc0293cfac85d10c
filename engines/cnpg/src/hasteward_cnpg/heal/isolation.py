"""Steps that stop a member: its own fence, paused reconciliation, and the deletion of its pod."""

from __future__ import annotations

import contextlib
import json

from hasteward import (
    Act,
    ActState,
    EngineContext,
    HastewardError,
    Hint,
    Json,
    Memo,
    Record,
    RunFailed,
    Suggestion,
    Wait,
    Warned,
    capture,
    kubectl,
    short,
)
from hasteward_cnpg.evidence.cluster import ContainerState
from hasteward_cnpg.facts.objects import parse_fences, parse_pod
from hasteward_cnpg.facts.shell import SERVES, script
from hasteward_cnpg.heal.base import BaseStep
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient
from hasteward_cnpg.heal.cluster_updates import (
    annotation_of,
    read_annotation,
    update_annotation,
    update_cluster,
)
from hasteward_cnpg.heal.paused_status import check_deletable, update_paused_status, withdraw_address
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    FENCED_INSTANCES,
    HELD_BY,
    RECONCILIATION,
    pod_of,
)

_DISABLED = "disabled"
#: a fence stops a server with a fast shutdown; one that does not stop is ended with its pod
_STOP_SECONDS = 60.0
#: The fence has already stopped the server, or could not: then it is killed. The operator's own grace period
#: is half an hour; a standby loses nothing by a kill.
_GRACE_SECONDS = 30
#: the operator creates a pod within seconds, unless something prevents it
_RETURN_SECONDS = 30.0


def _fenced_names(text: str | None) -> frozenset[str]:
    """Return the names in a fence annotation such as ``["pg-1", "pg-3"]``; None means no annotation."""
    names, _ = parse_fences(text or "")
    return names


def fenced_by(text: str | None, member: str) -> bool:
    """Return whether this value of the fence annotation fences the member, by its name or by ``*``."""
    names = _fenced_names(text)
    return member in names or "*" in names


def remove_fence(context: EngineContext, client: ClusterClient, member: str, original: str | None) -> None:
    """Remove the fence that this repair has set on the member, and keep all other fences.

    `original` is the annotation from before the repair. A member that was fenced then stays fenced. If
    nobody else has changed the fences, the original text is restored exactly.
    """

    def without_member(text: str | None) -> str | None:
        """Return the fence annotation `text` without this repair's fence; None removes the annotation."""
        names = _fenced_names(text)
        if member not in names or fenced_by(original, member):
            return text
        remaining = names - {member}
        if remaining == _fenced_names(original):
            return original
        return json.dumps(sorted(remaining)) if remaining else None

    update_annotation(context, client, FENCED_INSTANCES, without_member)


class Fence(BaseStep):
    """Adds the member to the fenced instances, and waits for its server to stop."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the fence annotation for an undo, after checking that the plan still holds.

        Raise Refused if the primary or the member's pod has changed, or if a member that did not stream when
        the plan was made ("follows") streams again. A fence on the member is refused too, unless the plan
        knew of it; the step then has the argument "theirs". So is a pod that cannot be deleted safely now.
        """
        self.client.planned_donor(context, record)
        self.client.check_same_pod(context, act.member, record)
        check_deletable(context, self.client, act.member)
        if record.preconditions["follows"] == "no" and self.client.streams_again(context, act.member):
            raise self.client.refused("member_well", f"{act.member} streams again: it needs no repair")
        annotation = read_annotation(context, self.client, FENCED_INSTANCES)
        fenced_names = self._parse_or_refuse(annotation)
        if fenced_names & {act.member, "*"} and "theirs" not in act.args:
            raise self.client.refused("fenced", f"{act.member} was fenced since the plan was made")
        return {} if annotation is None else {"was": annotation}

    def _parse_or_refuse(self, annotation: str | None) -> frozenset[str]:
        """Return the names in the fence annotation. Raise Refused if the annotation cannot be parsed."""
        fenced_names, parse_error = parse_fences(annotation or "")
        if parse_error:
            raise self.client.refused("fenced", f"{parse_error}; correct or remove the annotation")
        return fenced_names

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Fence the member, keeping all other fences, and wait for its server to stop.

        There is no wait if the plan expects the instance manager to ignore the fence (`ignored`).
        """
        del record

        def with_member(text: str | None) -> str | None:
            """Return the fence annotation `text` with the member added.

            The text is left as it is if the member still has a fence from before the repair, such as ``*``.
            """
            if fenced_by(memo.get("was"), act.member) and fenced_by(text, act.member):
                return text
            names = _fenced_names(text)
            if act.member in names:
                return text
            return json.dumps(sorted(names | {act.member}))

        update_annotation(context, self.client, FENCED_INSTANCES, with_member)
        if "ignored" not in act.args:
            self._await_stop(context, act.member)

    def _await_stop(self, context: EngineContext, member: str) -> None:
        """Give the server of a member that was just fenced up to `_STOP_SECONDS` to shut down.

        A timeout or a failed check only ends the wait, because later steps verify that it is stopped.
        """
        wait = Wait(context, "heal", f"the server of {member} to stop")
        argv = script(SERVES, DATA_DIRECTORY)
        while wait.waited < _STOP_SECONDS:
            if not self.client.has_container(context, member):
                return
            try:
                answer = capture(short(context), pod_of(self.client.cluster, member), argv)
            except HastewardError:
                return
            if answer.stdout.decode("ascii", "replace").strip() != "running":
                return
            wait.sleep(POLL_SECONDS)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Remove only this repair's fence, and give the member time to start again if it had a pod before.

        ``memo["was"]`` is the fence annotation from before the repair.
        """
        remove_fence(context, self.client, act.member, memo.get("was"))
        if record.preconditions["pod"]:
            self._await_return(context, act.member, fenced=fenced_by(memo.get("was"), act.member))
            self._warn_if_missing(context, act.member)

    def _warn_if_missing(self, context: EngineContext, member: str) -> None:
        """Warn, after the fence step is undone, if the member gets no pod until other members are ready."""
        if not self.client.is_pod_held_up(context, member):
            return
        text = f"the operator does not create pod {member} until the other members run"
        hint = Suggestion("repair", self.client.cluster.flags)
        context.reporter.emit(Warned("undo.pod_waits", Hint(f"{text}: ", hint)))

    def _await_return(self, context: EngineContext, member: str, *, fenced: bool) -> None:
        """Give the member up to `_RETURN_SECONDS` to serve again after the fence step is undone.

        A member that stays `fenced` by somebody else starts no server, so a running container is enough. A
        waiting container, as in a crash loop, ends the wait too. The next triage reports a member that stays
        down.
        """
        wait = Wait(context, "heal", f"{member} to start again")
        while wait.waited < _RETURN_SECONDS:
            with contextlib.suppress(HastewardError):
                body = self.client.pod(context, member)
                if body is not None:
                    pod = parse_pod(body)
                    is_running = pod.container is ContainerState.RUNNING
                    has_returned = is_running if fenced else pod.serving
                    if has_returned or pod.container is ContainerState.WAITING:
                        return
            wait.sleep(POLL_SECONDS, pod=pod_of(self.client.cluster, member))


class FenceReplica(Fence):
    """Fences a replica, and never the primary."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Fence the member, but raise Refused if that would newly fence the current or the next primary.

        Later steps and their rollbacks repeat this step, and by then a person may have removed the fence and
        promoted the member.
        """
        if act.member not in _fenced_names(read_annotation(context, self.client, FENCED_INSTANCES)):
            self.client.check_not_primary(context, act.member)
        super().do(context, act, record, memo)


class Pause(BaseStep):
    """Pauses reconciliation by the operator."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check that the primary is unchanged, and record the reconciliation annotation for an undo."""
        del act
        self.client.planned_donor(context, record)
        return self.record_annotation(context)

    def record_annotation(self, context: EngineContext) -> Memo:
        """Return a memo with the current reconciliation annotation, from which an undo restores it.

        Raise Refused if somebody else has paused reconciliation, because nothing would start the member
        afterwards. A pause that an earlier rollback of ours has kept (annotation `HELD_BY`) is taken over
        instead: the memo is empty, so the undo ends that pause.
        """
        text = read_annotation(context, self.client, RECONCILIATION)
        if text is not None and text.lower() == _DISABLED:
            if read_annotation(context, self.client, HELD_BY):
                return {}
            raise self.client.refused(
                "reconciliation_off", f"{RECONCILIATION} was disabled since the plan was made"
            )
        return {} if text is None else {"was": text}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Pause reconciliation from the operator's next pass on, and update the status in its place."""
        del act, record, memo
        update_annotation(context, self.client, RECONCILIATION, lambda _text: _DISABLED)
        update_paused_status(context, self.client)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Resume reconciliation by restoring the annotation, unless somebody else has changed it.

        ``memo["was"]`` is its value from before the repair. `HELD_BY`, which marks a pause that an earlier
        rollback has kept, is removed too.
        """
        del act, record

        def make_patch(body: Json) -> Json | None:
            changes: dict[str, str | None] = {}
            if annotation_of(body, RECONCILIATION) == _DISABLED:
                changes[RECONCILIATION] = memo.get("was")
            if annotation_of(body, HELD_BY):
                changes[HELD_BY] = None
            return {"metadata": {"annotations": changes}} if changes else None

        update_cluster(context, self.client, make_patch)


class Remove(BaseStep):
    """Deletes the member's pod; while reconciliation is paused it is not recreated."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the primary or its timeline has changed since the plan was made."""
        del act
        self.client.planned_donor(context, record)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's pod and wait until it stays gone, so that its volumes are free.

        A reconciliation that began before the pause may still recreate the pod, so it must be absent at two
        checks in a row. If this step was done before, that reconciliation is over, and one check is enough.
        """
        del memo
        cluster = self.client.cluster
        self._delete(context, act.member)
        wait = Wait(context, "heal", f"pod {act.member} to be deleted", context.tuning.delete_seconds)
        was_done = any(entry.act == act and entry.state is ActState.DONE for entry in record.entries)
        checks_needed = 1 if was_done else 2
        times_absent = 0
        while times_absent < checks_needed:
            if self.client.pod(context, act.member) is None:
                times_absent += 1
                wait.sleep(POLL_SECONDS if times_absent < checks_needed else 0)
                continue
            times_absent = 0
            self._delete(context, act.member)
            if wait.is_over:
                raise RunFailed(
                    f"pod {act.member} cannot be deleted",
                    hint=Hint(
                        kubectl(f"describe pod {act.member} -n {cluster.namespace}"),
                        "; then: ",
                        Suggestion("repair", cluster.flags),
                    ),
                    code="heal.pod_stays",
                )
            wait.sleep(POLL_SECONDS)
        update_paused_status(context, self.client)

    def _delete(self, context: EngineContext, member: str) -> None:
        """Delete the member's pod, if it has one that is not being deleted, once the primary can spare it."""
        body = self.client.pod(context, member)
        if body is None or parse_pod(body).terminating:
            return
        self.client.check_not_primary(context, member)
        # if others have ended our pause, the pod would return at once, and rewind a former primary
        update_annotation(context, self.client, RECONCILIATION, lambda _text: _DISABLED)
        withdraw_address(context, self.client, member)
        self.client.check_not_primary(context, member)  # that may have taken a while
        context.check_lease()
        self.client.delete_pod(context, member, grace=_GRACE_SECONDS)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Do nothing: the operator recreates the deleted pod once reconciliation resumes."""
