"""Steps that stop all servers and keep them stopped, and the proof that none has run since."""

from __future__ import annotations

import json
from dataclasses import dataclass

from hasteward import (
    Act,
    EngineContext,
    Entry,
    Memo,
    Overtaken,
    Record,
    Refused,
    Suggestion,
    Warned,
    require_helpers,
)
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.components import possible_writers, primary_servers
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.objects import mapping, name_of, parse_set
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.gate import Gate
from hasteward_galera.heal.isolation import ClusterStep, Suspend
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.operator_pass import PASS, disarm, has_chosen_anew
from hasteward_galera.heal.polling import poll_until_done
from hasteward_galera.plan.kinds import HELPERS, StepKind

#: how long to wait for a server to answer
_PATIENCE_SECONDS = 60.0


def begun_entries(record: Record, *kinds: StepKind) -> list[Entry]:
    """Return the journal entries of these kinds that have begun, and so may have changed something."""
    return [entry for entry in record.entries if entry.act.kind in kinds and entry.begun]


@dataclass(frozen=True, slots=True)
class Fence:
    """Keeps all servers stopped, through the suspension of the MariaDB and the scheduling gate."""

    client: ClusterClient

    def check(self, context: EngineContext, record: Record) -> None:
        """Restore the suspension and the scheduling gate if somebody has removed them.

        Raise Overtaken if a server may have run meanwhile, because its position may then have changed.
        """
        gate = Gate(self.client)
        cluster = self.client.cluster
        resumed = self.client.suspend_again(context, record.run)
        # a journal of an earlier release has only scaled the StatefulSet to 0
        expects_gate = any(entry.act.kind == StepKind.IDLE for entry in record.entries)
        removed = expects_gate and not gate.is_set(context)
        if ungated := [name_of(pod) for pod in gate.passed(context)]:
            gate.set(context)
            raise self._broken_error(f"{listed(ungated)} got a pod in which a server starts", resumed=resumed)
        # Removing the gate from the template did no harm if every member still has a gated pod.
        if removed and len(gate.waiting(context)) < self.client.mariadb(context)["spec"].get("replicas", 1):
            raise self._broken_error(
                "its scheduling gate was removed, so servers may have run", resumed=resumed
            )
        gate.set(context)
        if resumed or removed:
            what = f"resumed MariaDB {cluster}" if resumed else f"removed the scheduling gate of {cluster}"
            text = f"somebody has {what} (a GitOps controller?); no server has started; fenced again"
            context.reporter.emit(Warned("heal.fence_broken", text))

    def _broken_error(self, why: str, *, resumed: bool) -> Overtaken:
        """Build the error for a broken fence. `resumed` is set if somebody had resumed the MariaDB."""
        cause = "somebody has resumed the MariaDB (pause a GitOps controller first), and " if resumed else ""
        return Overtaken(
            f"the fence around {self.client.cluster} is broken: {cause}{why}",
            hint=Suggestion("repair", self.client.cluster.flags),
            code="heal.fence_broken",
        )

    def secure(self, context: EngineContext, record: Record) -> None:
        """Make sure that neither a server nor the operator can touch the members' volumes.

        This checks the fence, waits for the operator again if the MariaDB or the operator's choice has
        changed since it was idle, and waits until its recovery Jobs are gone.
        """
        self.check(context, record)
        idle_at = {entry.memo["generation"] for entry in begun_entries(record, StepKind.IDLE)}
        if self.client.generation(context) not in idle_at or has_chosen_anew(context, self.client, record):
            self.client.await_idle(context, lambda: self.check(context, record))
        Gate(self.client).await_jobs(context)


class SuspendAtOnce(Suspend):
    """Suspends the MariaDB. A later step waits for the operator, once it cannot start a server any more."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Suspend the MariaDB without waiting for the operator's confirmation."""
        del act, memo
        self.client.suspend(context, record.run)


class SetGate(ClusterStep):
    """Keeps new pods from starting. The start, or the rollback, removes the gate."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Set the scheduling gate, which keeps new pods from starting. Running servers are not affected."""
        del act, record, memo
        Gate(self.client).set(context)


class StopAll(ClusterStep):
    """Stops all servers, because only then are their positions final.

    Servers that accept writes are stopped only if the step's kind is `HOLD`.
    """

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if a member may be serving, or if the StatefulSet is missing or would delete PVCs.

        A `HOLD` step may stop serving members. It records their processes instead, so that a resumed run can
        tell whether other servers have started since.

        Also raise Refused if the step lists helper pods that would not start. They are not checked once the
        operator's recovery has begun, because a suspension does not keep that from starting a member.
        """
        del record
        if HELPERS in act.args and not self.client.is_latched(context):
            require_helpers(context, self.client.cluster.namespace, json.loads(act.args[HELPERS]))
        why = poll_until_done(
            context,
            lambda: "" if act.kind == StepKind.HOLD else self._why_may_serve(context),
            _PATIENCE_SECONDS,
            what="proof that no server serves clients",
        )
        if why:
            raise self.client.refused("unasked", f"no server of {self.client.cluster} is stopped: {why}")
        stateful_set = self.client.stateful_set(context)
        if stateful_set is None:
            text = f"there is no StatefulSet {self.client.cluster.name} that would start the servers again"
            raise self.client.refused("no_set", text)
        if parse_set(stateful_set).deletes_claims:
            raise self.client.refused(
                "retention", f"scaling down StatefulSet {self.client.cluster.name} would delete its volumes"
            )
        return {"servers": ",".join(self._primary_node_uuids(context))} if act.kind == StepKind.HOLD else {}

    def _primary_node_uuids(self, context: EngineContext) -> list[str]:
        """Return the node UUIDs of the servers that are Primary. A server gets a new UUID at every start."""
        servers = primary_servers(read_now(context, self.client.cluster))
        return [server.node for server in servers.values()]

    def _why_may_serve(self, context: EngineContext) -> str:
        """Return why a server may still accept writes, or "" if none can. Raise Refused if one does."""
        evidence = read_now(context, self.client.cluster)
        if analyse(evidence).outage is None:
            text = f"{self.client.cluster} accepts writes again, so no server is stopped"
            raise Refused(text, hint=Suggestion("repair", self.client.cluster.flags), code="heal.running")
        silent = possible_writers(evidence)
        return f"{listed(silent)} did not answer and may accept writes" if silent else ""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the members' pods, and wait until all servers are gone.

        A resumed run raises Overtaken if new servers have begun to serve since the plan was made.
        """
        is_resumed_run = record.run != context.run.id
        if is_resumed_run and "servers" in memo:
            new_servers = set(self._primary_node_uuids(context)) - set(memo["servers"].split(","))
            if new_servers:
                raise Overtaken(
                    f"servers of {self.client.cluster} have begun to serve since {act.member} was chosen",
                    hint=Suggestion("repair", self.client.cluster.flags),
                    code="heal.running",
                )
        self.client.suspend_again(context, record.run)
        Gate(self.client).stop_servers(context)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Scale the StatefulSet up again, if the journal is from an earlier release that scaled it to 0.

        A cluster that has been started since is left as it is.
        """
        del act
        if "replicas" not in memo:
            return
        stateful_set = self.client.stateful_set(context)
        is_scaled_down = stateful_set is not None and mapping(stateful_set["spec"]).get("replicas") == 0
        if is_scaled_down and not begun_entries(record, StepKind.START):
            self.client.scale(context, int(memo["replicas"]))


class AwaitIdleOperator(ClusterStep):
    """Waits until the operator has ended its reconciliation pass, or until that pass is harmless.

    The memo has the generation of the MariaDB for which that is proven.
    """

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Wait until the operator is idle or harmless, and keep the fence intact meanwhile.

        Failing recovery Jobs may be deleted. That needs no undo: the operator's next pass recreates them.
        """

        def watch() -> None:
            """Restore what this repair has set up so far: the suspension, and after the stop the gate."""
            if begun_entries(record, StepKind.STOP_ALL):
                Fence(self.client).check(context, record)
            else:
                self.client.suspend_again(context, record.run)

        def is_harmless() -> bool:
            """Tell whether the operator can no longer start the wrong member, and record why in the memo."""
            if harmless := disarm(context, self.client, act, record):
                memo[PASS] = harmless.value
            return harmless is not None

        watch()
        # If the generation changes later, somebody may have resumed the operator, and the wait is repeated.
        memo = {"generation": self.client.generation(context)}
        self.client.await_idle(context, watch, is_harmless)
        return memo

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Do nothing: `prepare` has already waited for the operator."""
