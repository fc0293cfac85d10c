"""Steps on pods: restart a member, have the operator clone it, start a helper pod, wait until it streams."""

from __future__ import annotations

import contextlib
import json

from hasteward import (
    PODS,
    Act,
    ApiNotFound,
    EngineContext,
    Hint,
    Memo,
    Record,
    Remediation,
    Suggestion,
    Wait,
    Warned,
    end_helper,
    start_helper,
)
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.analyse.authority import Standing
from hasteward_cnpg.analyse.remedy import crash_loop, is_lost
from hasteward_cnpg.collect.triage import collect, read_cluster
from hasteward_cnpg.evidence.directory import Leftovers
from hasteward_cnpg.facts.objects import mapping, parse_pod
from hasteward_cnpg.heal.base import BaseStep, helper_claims, helper_of
from hasteward_cnpg.heal.client import PATIENCE_SECONDS, POLL_SECONDS
from hasteward_cnpg.heal.paused_status import check_deletable
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.resources import UNRECOVERABLE, pod_of


class Restart(BaseStep):
    """Deletes a pod; the operator recreates it on the same volumes, which also ends a back-off."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the restart is needless, the plan is outdated, or the pod would not return."""
        self.client.planned_donor(context, record)
        if self.client.streams_again(context, act.member):
            raise self.client.refused("member_well", f"{act.member} streams again: it needs no repair")
        self.client.check_same_pod(context, act.member, record)
        self.client.check_operator(context)
        if read_cluster(context, self.client.cluster).reconciliation_off:
            text = f"reconciliation is paused, so the operator would not recreate pod {act.member}"
            raise self.client.refused("reconciliation_off", text)
        check_deletable(context, self.client, act.member)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the replica's pod so that the operator recreates it, unless it has been replaced already."""
        del memo
        if self.client.pod_uid(context, act.member) != record.preconditions["pod"]:
            return
        self.client.check_still_replica(context, act.member)
        self.client.check_not_primary(context, act.member)
        if self.client.streams(context, act.member):
            raise self.client.overtaken(f"{act.member} streams again")
        context.check_lease()
        self.client.delete_pod(context, act.member)


class MarkUnrecoverable(BaseStep):
    """Asks the operator to delete a member without data and to clone it again."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the member may have data by now: the operator would delete it without a check.

        The memo names this run, so that a resumed run knows that it has to check again.
        """
        self.client.planned_donor(context, record)
        if not self._is_empty(context, act.member):
            raise self.client.refused("holds_data", f"{act.member} may have data now, so it is not deleted")
        check_deletable(context, self.client, act.member)
        return {"run": context.run.id}

    def _is_empty(self, context: EngineContext, name: str) -> bool:
        """Read the cluster again, and return whether the member's volume is provably lost or has no data."""
        evidence = collect(context, self.client.cluster)
        member = evidence.member(name)
        if member is not None and isinstance(member.files, Leftovers):
            return False
        lost = member is not None and is_lost(member.claim)
        return lost or analyse(evidence).standing.get(name) is Standing.NOTHING

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Annotate the member's pod as unrecoverable, so that the operator deletes the member and clones it.

        Only the pod that the plan saw is marked; any other pod is already the operator's replacement. A
        resumed run first checks again that the member is a replica without data.
        """
        resumed = memo.get("run") != context.run.id
        if resumed and self.client.pod_uid(context, act.member) == record.preconditions["pod"]:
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


class HelperPod(BaseStep):
    """A helper pod with exclusive use of the member's volumes."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Start the helper pod on the member's volumes, after deleting the helpers of interrupted runs.

        Raise Refused if any other pod uses the volumes.
        """
        del record, memo
        self.start(context, act, wait=True)

    def start(self, context: EngineContext, act: Act, *, wait: bool) -> None:
        """Create the act's helper pod as `do` says. Without `wait`, it may not be running yet."""
        body = json.loads(act.args["manifest"])
        name = str(body["metadata"]["name"])
        claims = helper_claims(act)
        for stale_helper in self.client.stale_helpers(context, claims, name):
            end_helper(context, self.client.cluster.namespace, stale_helper)
        others = self.client.pods_using(context, claims, name)
        if others:
            raise self.client.refused(
                "volumes_in_use",
                f"the volumes of {act.member} are in use by {', '.join(others)}",
            )
        context.check_lease()
        start_helper(context, self.client.cluster.namespace, body, wait=wait)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the helper pod and wait until it is gone, because the member's own pod needs the volumes."""
        del record, memo
        end_helper(context, self.client.cluster.namespace, helper_of(self.client.cluster, act).name)


class Rejoin(BaseStep):
    """Waits until a member streams."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Wait until the repaired member streams. Return the reason if the wait is postponed, otherwise None.

        The wait is postponed to the end of the run if another member is down, because the operator creates a
        pod only if all others are ready, or if a Job of the operator is stuck. A timeout, or a sign that the
        member will never stream, ends the wait with just a warning, because the final triage reports the
        state.
        """
        del memo
        wait = Wait(context, "heal", f"{act.member} to stream")
        while True:
            why = self._why_not_rejoined(context, act)
            if not why or self._was_scaled_away(context, act):
                return None
            waited = wait.waited
            job = self.client.awaited_job(context, act.member) if waited > PATIENCE_SECONDS else None
            if job is not None and job.holdup is not None:
                return f"{act.member} gets no pod: {job.text}"
            why = why if job is None else job.text
            if waited > PATIENCE_SECONDS and self.client.is_pod_held_up(context, act.member):
                return f"the operator does not create pod {act.member} while another member is down"
            text = self._diverged_warning(context, record) or self._crash_loop_warning(context, record)
            if text:
                context.reporter.emit(Warned("heal.not_streaming", text))
                return None
            if waited > context.tuning.heal_seconds:
                text = (
                    f"{act.member} does not stream after {waited:.0f} s (--heal-timeout):"
                    f" {wait.explain(why)}; check again with"
                    f" hasteward triage {self.client.cluster.flags} --deep"
                )
                context.reporter.emit(Warned("heal.not_streaming", text))
                return None
            wait.sleep(POLL_SECONDS, why, pod=pod_of(self.client.cluster, act.member))

    def _was_scaled_away(self, context: EngineContext, act: Act) -> bool:
        """Return whether a scale-down has removed the member, so that waiting for it to stream is in vain."""
        facts = read_cluster(context, self.client.cluster)
        names = set(facts.instance_names)
        # "members" lists the names from before the repair, if the replacement is to get a new name.
        has_replacement = "members" in act.args and names - set(json.loads(act.args["members"]))
        return act.member not in names and len(names) == facts.instances and not has_replacement

    def _crash_loop_warning(self, context: EngineContext, record: Record) -> str:
        """Return a message if a restarted member is in a crash loop again; "" otherwise.

        Triage advises the next stronger repair by the same evidence, so waiting longer would only delay that.
        """
        if record.target.remediation is not Remediation.RESTART:
            return ""
        body = self.client.pod(context, record.target.member)
        crashes = "" if body is None else crash_loop(parse_pod(body))
        if not crashes:
            return ""
        return f"the restart of {record.target.member} has not helped: {crashes}"

    def _diverged_warning(self, context: EngineContext, record: Record) -> str:
        """Return a message if the operator has fenced the member as diverged during this repair; ""
        otherwise.

        Only new PVCs end that fence, so a repair that keeps the PVCs would wait in vain.
        """
        member = record.target.member
        cluster = self.client.cluster
        if any(entry.act.kind in {StepKind.REPLACE, StepKind.MARK_UNRECOVERABLE} for entry in record.entries):
            return ""
        facts = read_cluster(context, cluster)
        if member not in facts.diverged or not facts.is_fenced(member):
            return ""
        # Keep waiting until the container runs, because the final triage reads the member's files there.
        if not self.client.has_container(context, member):
            return ""
        return Hint(
            f"the operator has fenced {member} as diverged during this repair, and only new PVCs end that: ",
            Suggestion("repair", cluster.flags),
        )

    def _why_not_rejoined(self, context: EngineContext, act: Act) -> str:
        """Return why the member, or its replacement, does not stream yet; "" if it does.

        If the replacement gets another name, the step's `members` lists the names from before the repair.
        """
        if "members" not in act.args:
            return self._why_not_streaming_steadily(context, act.member)
        old_names = json.loads(act.args["members"])
        current_names = read_cluster(context, self.client.cluster).instance_names
        new_names = [name for name in current_names if name not in old_names]
        if not new_names:
            return "the operator has not created a new member yet"
        return self._why_not_streaming_steadily(context, new_names[-1])

    def _why_not_streaming_steadily(self, context: EngineContext, member: str) -> str:
        """Return why the member does not stream at several checks in a row; "" if it does."""
        reason = self.client.why_not_streaming(context, member)
        if reason:
            return reason
        if not self.client.streams(context, member):
            return "its WAL receiver keeps restarting"
        return ""
