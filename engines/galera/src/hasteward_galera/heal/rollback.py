"""Undoes steps after a look at the cluster: it goes back to the operator only if that loses no data."""

from __future__ import annotations

import json
from dataclasses import dataclass, replace

from hasteward import (
    Act,
    Depth,
    EngineContext,
    HealRequest,
    Held,
    Known,
    Memo,
    Record,
    RunFailed,
    StepHandler,
    why_not,
)
from hasteward_galera.analyse import analyse
from hasteward_galera.analyse.release import is_down, kept_out, stake_of, would_stop_all
from hasteward_galera.collect import collect
from hasteward_galera.diagnose.gate import way_on
from hasteward_galera.evidence import Evidence
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.fence import begun
from hasteward_galera.heal.gate import Gate, gated
from hasteward_galera.heal.members import read_now
from hasteward_galera.plan.kinds import Kind

#: undoing one of these lets servers start, or the operator act
_LETS_GO = (Kind.STOP_ALL, Kind.GATE, Kind.ORPHAN, Kind.UNFORCE, Kind.SUSPEND)


@dataclass(slots=True)
class Rollback:
    """One rollback. It decides once, because servers that it has let start cannot be read any more."""

    client: ClusterClient
    order: HealRequest
    decided: bool = False

    def before(self, context: EngineContext, act: Act, record: Record) -> None:
        """Get ready to undo `act`. Raises Held if the fence has to stay."""
        if act.kind in {Kind.JOIN, Kind.FIRST} and is_down(self._read(context)):
            self._stop(context, record)
        if act.kind in _LETS_GO and _has_fenced(record) and not self.decided:
            if not self.order.force:
                self._decide(context, record)
            Gate(self.client).lift(context)
            self.decided = True
        if act.kind == Kind.SUSPEND and would_stop_all(self._read(context)):
            self.client.unlatch(context)

    def _decide(self, context: EngineContext, record: Record) -> None:
        evidence, cluster = self._read(context), self.client.cluster
        if is_down(evidence):
            self._stop(context, record)
            if self.order.replans:  # servers that start for a moment can lose their positions
                raise self._held("it is not repaired yet")
        elif not kept_out(evidence):
            return
        evidence = _proven(collect(replace(context, depth=Depth.DEEP), cluster))
        for entry in begun(record, Kind.UNFORCE):
            forced = evidence.cluster.forced_pod or entry.memo["was"]
            evidence = replace(evidence, cluster=replace(evidence.cluster, forced_pod=forced))
        analysis = analyse(evidence)
        if stake := stake_of(evidence, analysis.verdict):
            self._fence(context, record)
            raise self._held(stake.reason, way_on(cluster, evidence, analysis, stake))

    def _held(self, why: str, hint: str = "") -> Held:
        return Held(
            f"MariaDB {self.client.cluster} stays suspended, and no new pod starts: {why}",
            hint=hint or f"hasteward repair {self.client.cluster.flags}",
            code="undo.held",
        )

    def _read(self, context: EngineContext) -> Evidence:
        return _proven(read_now(context, self.client.cluster))

    def _fence(self, context: EngineContext, record: Record) -> None:
        """Whatever the steps were, the next repair finds a suspension and a StatefulSet with the gate."""
        self.client.suspend_again(context, record.run)
        for entry in begun(record, Kind.ORPHAN):
            self.client.adopt(context, json.dumps(gated(json.loads(entry.memo["set"]))))
        Gate(self.client).set(context)

    def _stop(self, context: EngineContext, record: Record) -> None:
        """Servers that serve nobody are stopped, so that their files can be read and restored."""
        self._fence(context, record)
        Gate(self.client).stop_servers(context)


def _proven(evidence: Evidence) -> Evidence:
    if not isinstance(evidence.inventory, Known):
        raise RunFailed(f"cannot tell which members run: {why_not(evidence.inventory)}", code="undo.unread")
    return evidence


def _has_fenced(record: Record) -> bool:
    """False if the treatment has worked behind a fence that was there before."""
    scaled = any("replicas" in entry.memo for entry in begun(record, Kind.STOP_ALL))
    return scaled or bool(begun(record, Kind.SUSPEND, Kind.GATE, Kind.ORPHAN))


@dataclass(frozen=True, slots=True)
class Guarded:
    """A step whose undo is part of a `Rollback`."""

    step: StepHandler
    rollback: Rollback

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """As the step does."""
        return self.step.prepare(context, act, record)

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """As the step does."""
        return self.step.do(context, act, record, memo)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only after the rollback's look."""
        self.rollback.before(context, act, record)
        self.step.undo(context, act, record, memo)
