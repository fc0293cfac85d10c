"""Keeps a rollback from handing a member to the operator if that would rewind it, or could promote it."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import (
    Act,
    Depth,
    EngineContext,
    Held,
    Hint,
    Memo,
    Record,
    StepHandler,
    Suggestion,
    TriageReport,
)
from hasteward_cnpg.analyse.rewinds import endangered_by_rewind
from hasteward_cnpg.collect.triage import collect, read_cluster
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.evidence.cluster import ClusterFacts, Evidence
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.heal.base import entry_of
from hasteward_cnpg.heal.client import ClusterClient
from hasteward_cnpg.heal.cluster_stop import stays_fenced
from hasteward_cnpg.heal.cluster_updates import update_annotation
from hasteward_cnpg.heal.failover import await_primary
from hasteward_cnpg.heal.isolation import fenced_by
from hasteward_cnpg.heal.paused_status import update_paused_status
from hasteward_cnpg.heal.primary_watch import why_no_primary
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.resources import HELD_BY

#: an operator that has a replica to promote needs less time than this
_FAILOVER_SECONDS = 120.0


@dataclass(frozen=True, slots=True)
class RollbackGuard:
    """Wraps a fence or pause step, and stops its rollback if the operator would then rewind commits away.

    A new pod rewinds its data before it looks at a fence. So the pause protects members without a pod, and a
    fence only protects a member that has kept its pod. `report` is the triage before the rollback.
    """

    step: StepHandler
    client: ClusterClient
    report: TriageReport | None

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Prepare the wrapped step."""
        return self.step.prepare(context, act, record)

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Perform the wrapped step."""
        return self.step.do(context, act, record, memo)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Undo the fence or the pause, or raise Held if a member would then start and lose commits."""
        members = self._members_started_by_undo(context, act, record, memo)
        if members:
            self._check_safe_to_start(context, act, record, members)
        if act.kind == StepKind.FENCE and record.target.remediation.overwrites:
            self._check_cannot_be_promoted(context, act.member, memo)
        self.step.undo(context, act, record, memo)

    def _check_cannot_be_promoted(self, context: EngineContext, member: str, memo: Memo) -> None:
        """Wait for a primary before the member's fence is lifted. Raise Held if none returns.

        The member was to be overwritten, so it may be stale or diverged. It must not win a failover.
        """
        facts = read_cluster(context, self.client.cluster)
        is_our_fence = facts.is_fenced(member) and not fenced_by(memo.get("was"), member)
        if not is_our_fence or member == facts.target_primary:
            return
        why = why_no_primary(context, self.client)
        if why and self._operator_can_help(context, facts):
            seconds = min(_FAILOVER_SECONDS, context.tuning.heal_seconds)
            why = await_primary(context, self.client, member, seconds)
        if why:
            cluster = self.client.cluster
            stays = f"{member} stays fenced"
            raise Held(
                f"{stays}: {why}, and the operator could promote {member} with too few commits",
                hint=Hint(
                    commands.describe_pod(cluster, facts.current_primary),
                    "\n",
                    Suggestion("repair", cluster.flags),
                ),
                code="undo.held",
            ).keeping(stays)

    def _operator_can_help(self, context: EngineContext, facts: ClusterFacts) -> bool:
        """Return whether the operator has the primary's pod to recreate, or an unfenced member to promote."""
        if not self._live_pod_uid(context, facts.current_primary):
            return True
        replicas = set(facts.instance_names) - {facts.current_primary}
        return any(self.client.in_service(context, name) for name in sorted(replicas))

    def _check_safe_to_start(
        self, context: EngineContext, act: Act, record: Record, members: list[str]
    ) -> None:
        """Raise Held if the operator would rewind any of `members` that may have commits of its own.

        An earlier capture does not make that safe, because the member may have written since. A pause that
        stays is marked with this run, so that the next repair can take it over.
        """
        evidence = collect(replace(context, depth=Depth.DEEP), self.client.cluster)
        names = " and ".join(endangered_by_rewind(evidence, members, suspects=self._known_writers(record)))
        if not names:
            return
        if entry_of(record, StepKind.PAUSE).begun:
            update_annotation(context, self.client, HELD_BY, lambda _text: record.run)
            update_paused_status(context, self.client)
            stays = "reconciliation stays paused, so there is no failover"
            if record.target.remediation.overwrites and (lost := why_no_primary(context, self.client)):
                stays += f" although {lost}"
        else:
            stays = f"{act.member} stays fenced"
        raise Held(
            f"{stays}: the operator would rewind {names}, which may have commits that the primary lacks",
            hint=Suggestion("repair", self.client.cluster.flags),
            code="undo.held",
        ).keeping(stays)

    def _members_started_by_undo(
        self, context: EngineContext, act: Act, record: Record, memo: Memo
    ) -> list[str]:
        """Return the members that would start if this pause or fence were undone now, except the primary.

        Ending the pause starts the members that this repair has fenced and that have no pod: a new pod
        rewinds its data before it looks at a fence. Lifting a fence starts that member, if it has kept its
        pod. A member without a PVC has no data to lose, and is left out.
        """
        facts = read_cluster(context, self.client.cluster)
        if act.kind == StepKind.PAUSE:
            fenced = [entry.act.member for entry in record.entries if entry.act.kind == StepKind.FENCE]
            members = [
                name for name in fenced if facts.reconciliation_off and not self._live_pod_uid(context, name)
            ]
        elif self._starts_if_unfenced(context, facts, act.member, record, memo):
            members = [act.member]
        else:
            members = []
        return [
            name for name in members if name != facts.target_primary and self.client.claim_uid(context, name)
        ]

    def _starts_if_unfenced(
        self, context: EngineContext, facts: ClusterFacts, member: str, record: Record, memo: Memo
    ) -> bool:
        """Return whether the rollback would lift the member's fence while it still has its original pod.

        Only in that pod does the fence protect the data: a new pod rewinds it before it looks at a fence.
        ``memo["was"]`` is the fence annotation from before the repair, whose fences stay.
        """
        keeps_fence = fenced_by(memo.get("was"), member) or stays_fenced(facts, record, member)
        if keeps_fence or not facts.is_fenced(member):
            return False
        pod_uid = self._live_pod_uid(context, member)
        planned = record.preconditions
        # A promotion records the pod of every member, other repairs only the pod of their target.
        planned_uid = planned.get(f"pod {member}", planned.get("pod"))
        return bool(pod_uid) and pod_uid == planned_uid

    def _live_pod_uid(self, context: EngineContext, member: str) -> str:
        """Return the UID of the member's pod; "" if the pod does not exist or is being deleted."""
        metadata = mapping(mapping(self.client.pod(context, member)).get("metadata"))
        return "" if "deletionTimestamp" in metadata else str(metadata.get("uid") or "")

    def _known_writers(self, record: Record) -> set[str]:
        """Return the members that the plan or the last triage has seen to write WAL of their own.

        If one of these cannot be read during a rollback, it is assumed to have commits to lose. Assuming that
        of every unreadable member would let a helper pod that does not start keep reconciliation paused, and
        leave the cluster without failover.
        """
        writers = set(record.target.captures)
        # The plan found that the target was last a primary ("own"), or has commits that the primary lacks.
        if record.preconditions.get("own") == "yes" or record.preconditions.get("diverged") == "yes":
            writers.add(record.target.member)
        if self.report is not None:
            members = self.report.evidence_as(Evidence).members
            writers.update(member.name for member in members if member.writes)
        return writers
