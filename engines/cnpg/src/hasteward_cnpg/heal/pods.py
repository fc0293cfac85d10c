"""Steps on pods: restart a member, have the operator clone it, start a helper pod, wait until it streams."""

from __future__ import annotations

import contextlib
import json

from hasteward import (
    PODS,
    Act,
    ApiNotFound,
    EngineContext,
    Memo,
    Record,
    Remediation,
    StepDone,
    Warned,
    end_helper,
    start_helper,
)
from hasteward_cnpg.analyse import Standing, analyse
from hasteward_cnpg.analyse.remedy import crash_loop, is_lost
from hasteward_cnpg.collect import collect, read_cluster
from hasteward_cnpg.facts.objects import mapping, parse_pod
from hasteward_cnpg.heal.base import Step, claims_of, helper_of
from hasteward_cnpg.heal.client import PATIENCE_SECONDS, POLL_SECONDS
from hasteward_cnpg.plan.acts import Kind
from hasteward_cnpg.resources import UNRECOVERABLE

#: seconds between messages while waiting
_REPORT_SECONDS = 15.0


class Restart(Step):
    """Deletes a pod; the operator recreates it on the same volumes, which also ends a back-off."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if the member streams again."""
        self.client.planned_donor(context, record)
        if self.client.streams_again(context, act.member):
            raise self.client.refused("member_well", f"{act.member} streams again: it needs no repair")
        self.client.check_same_pod(context, act.member, record)
        self.client.check_operator(context)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Deletes only the pod that the plan is about."""
        del memo
        if self.client.uid(context, act.member) != record.preconditions["pod"]:
            return
        self.client.check_still_replica(context, act.member)
        self.client.check_not_primary(context, act.member)
        if self.client.streams(context, act.member):
            raise self.client.overtaken(f"{act.member} streams again")
        context.check_lease()
        self.client.delete(context, act.member)


class MarkUnrecoverable(Step):
    """Asks the operator to delete a member without data and to clone it again."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """The member is read again: the operator deletes it without a check."""
        self.client.planned_donor(context, record)
        if not self._is_empty(context, act.member):
            raise self.client.refused("holds_data", f"{act.member} may have data now, so it is not deleted")
        return {"run": context.run.id}

    def _is_empty(self, context: EngineContext, name: str) -> bool:
        evidence = collect(context, self.client.cluster)
        member = evidence.member(name)
        lost = member is not None and is_lost(member.claim)
        return lost or analyse(evidence).standing.get(name) is Standing.NOTHING

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Marks only the pod that the plan is about; another one is already the operator's replacement."""
        resumed = memo.get("run") != context.run.id
        if resumed and self.client.uid(context, act.member) == record.preconditions["pod"]:
            self.client.check_still_replica(context, act.member)
            if not self._is_empty(context, act.member):
                raise self.client.overtaken(f"{act.member} may have data now")
        body = self.client.pod(context, act.member)
        metadata = mapping(mapping(body).get("metadata"))
        if metadata.get("uid") != record.preconditions["pod"]:
            return
        self.client.check_not_primary(context, act.member)
        change = {"resourceVersion": metadata["resourceVersion"], "annotations": {UNRECOVERABLE: "true"}}
        context.check_lease()
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.patch(PODS, self.client.cluster.namespace, act.member, {"metadata": change})


class HelperPod(Step):
    """A helper pod with exclusive use of the member's volumes."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Creates the pod if it does not exist. Refused if another pod uses the volumes."""
        del record, memo
        body = json.loads(act.args["manifest"])
        name = str(body["metadata"]["name"])
        claims = claims_of(act)
        for left in self.client.stale_helpers(context, claims, name):
            end_helper(context, self.client.cluster.namespace, left)
        others = self.client.pods_using(context, claims, name)
        if others:
            raise self.client.refused(
                "volumes_in_use",
                f"the volumes of {act.member} are in use by {', '.join(others)}",
            )
        context.check_lease()
        start_helper(context, self.client.cluster.namespace, body)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Deletes the pod and waits until it is gone: the member's own pod needs the volumes."""
        del record, memo
        end_helper(context, self.client.cluster.namespace, helper_of(self.client.cluster, act).name)


class Rejoin(Step):
    """Waits until a member streams."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Returns why the wait was postponed, or None. If it times out, triage reports the state at the end.

        The operator creates a pod only if all others are ready, so a member may have to wait until another
        one is repaired too.
        """
        del memo
        started = reported = context.clock.monotonic()
        while True:
            why = self._missing(context, act)
            if not why or self._scaled_away(context, act):
                return None
            waited = context.clock.monotonic() - started
            if context.clock.monotonic() - reported > _REPORT_SECONDS:
                reported = context.clock.monotonic()
                text = f"{act.member} does not stream after {waited:.0f} s: {why}"
                context.reporter.emit(StepDone("heal", text))
            if waited > PATIENCE_SECONDS and self.client.blocked(context, act.member):
                return f"the operator does not create pod {act.member} while another member is down"
            if text := self._fenced_as_diverged(context, record) or self._restarted_in_vain(context, record):
                context.reporter.emit(Warned("heal.not_streaming", text))
                return None
            if waited > context.tuning.heal_seconds:
                text = (
                    f"{act.member} does not stream after {waited:.0f} s (--heal-timeout): {why}; check again"
                )
                text += f" with hasteward triage {self.client.cluster.flags} --deep"
                context.reporter.emit(Warned("heal.not_streaming", text))
                return None
            context.clock.sleep(POLL_SECONDS)

    def _scaled_away(self, context: EngineContext, act: Act) -> bool:
        """Whether the cluster is complete without the member, and without a replacement for it."""
        facts = read_cluster(context, self.client.cluster)
        names = set(facts.instance_names)
        replaced = "members" in act.args and names - set(json.loads(act.args["members"]))
        return act.member not in names and len(names) == facts.instances and not replaced

    def _restarted_in_vain(self, context: EngineContext, record: Record) -> str:
        """Triage advises the next stronger repair by the same evidence, so more waiting only delays that."""
        if record.target.remediation is not Remediation.RESTART:
            return ""
        body = self.client.pod(context, record.target.member)
        loop = "" if body is None else crash_loop(parse_pod(body))
        return loop and f"the restart of {record.target.member} has not helped: {loop}"

    def _fenced_as_diverged(self, context: EngineContext, record: Record) -> str:
        """Says so if the operator has listed the member during a repair that keeps its PVCs; "" otherwise."""
        member, cluster = record.target.member, self.client.cluster
        if any(entry.act.kind in {Kind.REPLACE, Kind.MARK_UNRECOVERABLE} for entry in record.entries):
            return ""
        facts = read_cluster(context, cluster)
        if member not in facts.diverged or not facts.is_fenced(member):
            return ""
        # the triage at the end reads the member's files in its container
        if not self.client.has_container(context, member):
            return ""
        return (
            f"the operator has fenced {member} as diverged during this repair, and only new PVCs end that:"
            f" hasteward repair {cluster.flags}"
        )

    def _missing(self, context: EngineContext, act: Act) -> str:
        if "members" not in act.args:
            return self._why_not(context, act.member)
        before = json.loads(act.args["members"])
        new = [
            name for name in read_cluster(context, self.client.cluster).instance_names if name not in before
        ]
        if not new:
            return "the operator has not created a new member yet"
        return self._why_not(context, new[-1])

    def _why_not(self, context: EngineContext, member: str) -> str:
        why = self.client.not_streaming(context, member)
        if why or self.client.streams(context, member):
            return why
        return "its WAL receiver keeps restarting"
