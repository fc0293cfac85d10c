"""Keeps a rollback from handing a former primary to the operator, which would rewind it."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hasteward import Act, Depth, EngineContext, Held, Memo, Record, StepHandler, TriageReport
from hasteward_cnpg.analyse.rewinds import endangered
from hasteward_cnpg.collect import collect, read_cluster
from hasteward_cnpg.evidence import Evidence
from hasteward_cnpg.facts.objects import mapping
from hasteward_cnpg.heal.base import entry_of
from hasteward_cnpg.heal.client import ClusterClient
from hasteward_cnpg.heal.stopped import stays_fenced
from hasteward_cnpg.heal.switches import fenced_by, update_annotation
from hasteward_cnpg.plan.acts import Kind
from hasteward_cnpg.resources import HELD_BY


@dataclass(frozen=True, slots=True)
class Hold:
    """The fence or the pause in a rollback. `report` is the triage before it.

    A pod rewinds its data before it looks at a fence. So the pause protects members without a pod, and a
    fence only one whose pod has stayed.
    """

    step: StepHandler
    client: ClusterClient
    report: TriageReport | None

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Prepare the step."""
        return self.step.prepare(context, act, record)

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Perform the step."""
        return self.step.do(context, act, record, memo)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Raises Held if a member would lose commits. A capture is no excuse: it may have written since."""
        members = self._protected(context, act, record, memo)
        if members:
            evidence = collect(replace(context, depth=Depth.DEEP), self.client.cluster)
            if names := " and ".join(endangered(evidence, members, suspects=self._suspects(record))):
                if entry_of(record, Kind.PAUSE).begun:
                    update_annotation(context, self.client, HELD_BY, lambda _text: record.run)
                    stays = "reconciliation stays paused, so there is no failover"
                else:
                    stays = f"{act.member} stays fenced"
                raise Held(
                    f"{stays}: the operator would rewind {names}, which may have commits that the primary"
                    " lacks",
                    hint=f"hasteward repair {self.client.cluster.flags}",
                    code="undo.held",
                )
        self.step.undo(context, act, record, memo)

    def _protected(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> list[str]:
        """The members that would start if the act were undone now, except the primary."""
        facts = read_cluster(context, self.client.cluster)
        if act.kind == Kind.PAUSE:
            ours = [entry.act.member for entry in record.entries if entry.act.kind == Kind.FENCE]
            found = [name for name in ours if facts.reconciliation_off and not self._pod(context, name)]
        else:
            name, known = act.member, record.preconditions
            kept = fenced_by(memo.get("was"), name) or stays_fenced(facts, record, name)
            pod = self._pod(context, name) if facts.is_fenced(name) and not kept else ""
            found = [name] if pod and pod == known.get(f"pod {name}", known.get("pod")) else []
        return [name for name in found if name != facts.target_primary and self.client.claim(context, name)]

    def _pod(self, context: EngineContext, member: str) -> str:
        """The UID of its pod; "" if that is gone, or about to go."""
        metadata = mapping(mapping(self.client.pod(context, member)).get("metadata"))
        return "" if "deletionTimestamp" in metadata else str(metadata.get("uid") or "")

    def _suspects(self, record: Record) -> set[str]:
        """Who has ever been seen to write. Not everybody who cannot be read: a helper pod that does not start
        would then cost the cluster its failover.
        """
        known = record.preconditions
        seen = () if self.report is None else self.report.evidence_as(Evidence).members
        wrote = [record.target.member] if "yes" in {known.get("own"), known.get("diverged")} else []
        return {*wrote, *record.target.captures, *(member.name for member in seen if member.writes)}
