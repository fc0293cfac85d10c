"""Keeps clients served if the primary dies while the repair of a member has suspended the operator."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass

from hasteward import (
    Act,
    ApiForbidden,
    EngineContext,
    HastewardError,
    Hint,
    Memo,
    Record,
    StepHandler,
    Suggestion,
    Unread,
    Warned,
)
from hasteward_galera.analyse.components import server_of
from hasteward_galera.collect.triage import read_cluster
from hasteward_galera.diagnose.commands import redirect_primary
from hasteward_galera.evidence import Evidence
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.fence import begun_entries
from hasteward_galera.heal.members import others_of, read_now
from hasteward_galera.heal.primary_service import is_ready, may_switch, patch_service
from hasteward_galera.heal.secondary_service import update_secondaries
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.resources import POD_NAME_LABEL

#: seconds between two checks
_CHECK_SECONDS = 10.0


@dataclass(slots=True)
class PrimaryWatch:
    """Fails over in place of the operator, during the repair of one member that `record` describes.

    The operator cannot be resumed for that: it would start the member before its files are captured, or let
    the probes end its state transfer.
    """

    context: EngineContext
    client: ClusterClient
    record: Record
    next_check: float = float("-inf")
    has_warned: bool = False

    def poll(self) -> None:
        """`look` if that is due. It may be called often; few calls reach the cluster."""
        clock = self.context.clock
        if clock.monotonic() < self.next_check:
            return
        self.look()
        self.next_check = clock.monotonic() + _CHECK_SECONDS

    def look(self) -> None:
        """Read the cluster and `check` it now."""
        with contextlib.suppress(HastewardError):  # one failed request must not end the work of hours
            self.check(read_now(self.context, self.client.cluster))

    def check(self, evidence: Evidence) -> None:
        """Keep the primary and the secondary Service on members that serve."""
        self._fail_over(evidence)
        if self._is_of_one_member:
            update_secondaries(self.context, self.client, evidence)

    @property
    def _is_of_one_member(self) -> bool:
        """The repair of a whole cluster, which has no latch step, chooses the primary by itself."""
        return any(entry.act.kind == StepKind.LATCH for entry in self.record.entries)

    def _fail_over(self, evidence: Evidence) -> None:
        """If the primary is down, send its clients to a ready member, or warn once that this is forbidden."""
        successor = "" if self.has_warned else self._successor(evidence)
        if not successor:
            return
        context = self.context
        lost = f"the primary {evidence.cluster.primary} is down"
        try:
            patch_service(context, self.client, {"selector": {POD_NAME_LABEL: successor}})
        except ApiForbidden:
            self.has_warned = True
            text = Hint(
                f"failover is off although {lost}: the operator is suspended, and this run may not patch"
                f" Services; to use {successor} now, run: ",
                redirect_primary(self.client.cluster, successor),
            )
            context.reporter.emit(Warned("heal.failover_off", text))
            return
        self.client.record_primary(context, successor)
        context.reporter.emit(Warned("heal.primary_lost", f"{lost}: {successor} is the primary now"))

    def _successor(self, evidence: Evidence) -> str:
        """Return the member that the operator would make the primary but for our suspension; "" if none."""
        facts = evidence.cluster
        primary = evidence.member(facts.primary)
        if primary is None or isinstance(primary.pod, Unread) or is_ready(evidence, primary.name):
            return ""
        if not (self._is_of_one_member and facts.suspended and facts.held):
            return ""
        if not may_switch(self.context, self.client):
            return ""
        # The best donor comes first in the plan, and a transfer may take it out of service.
        for name in reversed(others_of(self.record)):
            server = server_of(evidence.member(name))
            has_the_data = server is not None and server.uuid == self.record.preconditions["history"]
            if has_the_data and is_ready(evidence, name):
                return name
        return ""


@dataclass(frozen=True, slots=True)
class WatchedStep:
    """A step before which the `watch` looks at the members that serve."""

    step: StepHandler
    watch: PrimaryWatch

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Prepare the wrapped step."""
        return self.step.prepare(context, act, record)

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Fail over if that is due, and perform the wrapped step."""
        self.watch.look()
        return self.step.do(context, act, record, memo)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Undo the wrapped step."""
        self.step.undo(context, act, record, memo)


def warn_if_suspended(context: EngineContext, client: ClusterClient, record: Record) -> None:
    """Warn that failover is off, as a run ends with the MariaDB suspended and no rollback follows."""
    if not record.point_of_no_return or not begun_entries(record, StepKind.SUSPEND):
        return
    with contextlib.suppress(HastewardError):
        if not read_cluster(context, client.cluster).suspended:
            return
    text = Hint(
        f"failover is off: the MariaDB stays suspended until the repair of {record.target.member}"
        " is finished; continue with: ",
        Suggestion("repair", client.cluster.flags),
    )
    context.reporter.emit(Warned("heal.failover_off", text))
