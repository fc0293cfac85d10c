"""Repair: copy the primary's store to replicas without the newest version."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import (
    Act,
    Algorithm,
    ClusterRef,
    EngineContext,
    HealRequest,
    Memo,
    PodRef,
    Record,
    Refused,
    RepairPlan,
    Reversal,
    RunFailed,
    StepHandler,
    Target,
    Treatment,
    TriageReport,
    capture,
    upload,
    walk,
)
from hasteward_keyval.restore import LOAD, SWAP
from hasteward_keyval.triage import STORE, collect, judge


def plan(report: TriageReport, targets: tuple[Target, ...]) -> RepairPlan:
    """How each target is repaired, and what must still be true then. Pure."""
    (source,) = report.primaries
    return RepairPlan(
        tuple(
            Treatment(
                target,
                (
                    Act(
                        "copy",
                        "copy",
                        target.member,
                        f"copy {source} to {target.member}",
                        Reversal.FORWARD_ONLY,
                    ),
                ),
                preconditions={"primary": source},
            )
            for target in targets
        )
    )


def heal(context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
    walk(context, order, {"copy": Copy(cluster)})


@dataclass(frozen=True, slots=True)
class Copy(StepHandler):
    """Carries out acts of the kind `copy`."""

    cluster: ClusterRef

    def _donor(self, context: EngineContext) -> PodRef:
        """The member to copy from. It is determined again, because the plan can be outdated."""
        found = collect(context, self.cluster)
        report = judge(self.cluster, found)
        for member in found:
            if member.pod.name in report.donors:
                return member.pod
        raise Refused(
            f"there is nobody to copy from: {report.authority_reason}",
            hint=f"hasteward triage {self.cluster.flags}",
        )

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Check again before the first change. The journal keeps the result for `undo`."""
        if (found := self._donor(context).name) != record.preconditions["primary"]:
            raise Refused(f"{found} has become the primary", hint=f"hasteward repair {self.cluster.flags}")
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Can be repeated: a run that was killed may have done it already."""
        source = self._donor(context)
        if source.name == act.member:
            return  # it has been promoted
        store = capture(context, source, ["cat", STORE])
        if store.exit_status:
            raise RunFailed(f"{source} could not read {STORE}: {store.stderr}")
        member = PodRef(source.namespace, act.member, source.container)
        upload(context, member, LOAD, [store.stdout], what="the store", algorithm=Algorithm(store.algorithm))
        context.check_lease()
        if (done := capture(context, member, SWAP)).exit_status:
            raise RunFailed(f"{member} could not rename {STORE}.new: {done.stderr}")

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Never called, because the act is forward-only."""
