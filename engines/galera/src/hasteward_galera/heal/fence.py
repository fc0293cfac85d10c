"""Steps that stop all servers and keep them stopped, and the proof that none has run since."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Act, EngineContext, Entry, Memo, Overtaken, Record, Refused, Warned
from hasteward_galera.analyse import analyse, server_of, unasked
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.objects import mapping, name_of, parse_set
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.gate import Gate
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.operator_pass import PASS, disarm, has_chosen_anew
from hasteward_galera.heal.switches import Step, Suspend
from hasteward_galera.heal.waiting import wait_until_nothing
from hasteward_galera.plan.kinds import Kind

#: how long to wait for a server to answer
_PATIENCE_SECONDS = 60.0


def begun(record: Record, *kinds: Kind) -> list[Entry]:
    """The entries of these kinds that may have changed something."""
    return [entry for entry in record.entries if entry.act.kind in kinds and entry.begun]


@dataclass(frozen=True, slots=True)
class Fence:
    """The suspension and the gate, once all servers are stopped."""

    client: ClusterClient

    def check(self, context: EngineContext, record: Record) -> None:
        """Set again what somebody has removed. Raises Overtaken if a server may have run meanwhile."""
        gate, cluster = Gate(self.client), self.client.cluster
        resumed = self.client.suspend_again(context, record.run)
        # a journal of an earlier release has only scaled the StatefulSet to 0
        expected = any(entry.act.kind == Kind.IDLE for entry in record.entries)
        removed = expected and not gate.is_set(context)
        if passed := [name_of(pod) for pod in gate.passed(context)]:
            gate.set(context)
            raise self._broken(f"{listed(passed)} got a pod in which a server starts", resumed=resumed)
        if removed and len(gate.waiting(context)) < self.client.mariadb(context)["spec"].get("replicas", 1):
            raise self._broken("its scheduling gate was removed, so servers may have run", resumed=resumed)
        gate.set(context)
        if resumed or removed:
            what = f"resumed MariaDB {cluster}" if resumed else f"removed the scheduling gate of {cluster}"
            text = f"somebody has {what} (a GitOps controller?); no server has started; fenced again"
            context.reporter.emit(Warned("heal.fence_broken", text))

    def _broken(self, why: str, *, resumed: bool) -> Overtaken:
        cause = "somebody has resumed the MariaDB (pause a GitOps controller first), and " if resumed else ""
        return Overtaken(
            f"the fence around {self.client.cluster} is broken: {cause}{why}",
            hint=f"hasteward repair {self.client.cluster.flags}",
            code="heal.fence_broken",
        )

    def secure(self, context: EngineContext, record: Record) -> None:
        """`check`, and wait for the operator again if the MariaDB was changed since it was idle."""
        self.check(context, record)
        idle_at = {entry.memo["generation"] for entry in begun(record, Kind.IDLE)}
        if self.client.generation(context) not in idle_at or has_chosen_anew(context, self.client, record):
            self.client.await_idle(context, lambda: self.check(context, record))
        Gate(self.client).await_jobs(context)


class SuspendAtOnce(Suspend):
    """Suspends the MariaDB. `Idle` waits for the operator later, when it cannot start a server any more."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only the field is changed."""
        del act, memo
        self.client.suspend(context, record.run)


class SetGate(Step):
    """Keeps new pods from starting. The start, or the rollback, removes the gate."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Running servers are not affected."""
        del act, record, memo
        Gate(self.client).set(context)


class StopAll(Step):
    """Stops all servers, because only then are their positions final. Only as `HOLD` may one serve."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if one of the members serves, or if volumes would be deleted."""
        del record
        why = wait_until_nothing(
            context,
            lambda: "" if act.kind == Kind.HOLD else self._may_serve(context),
            _PATIENCE_SECONDS,
            what="no server is stopped yet",
        )
        if why:
            raise self.client.refused("unasked", f"no server of {self.client.cluster} is stopped: {why}")
        found = self.client.stateful_set(context)
        if found is None:
            text = f"there is no StatefulSet {self.client.cluster.name} that would start the servers again"
            raise self.client.refused("no_set", text)
        if parse_set(found).deletes_claims:
            raise self.client.refused(
                "retention", f"scaling down StatefulSet {self.client.cluster.name} would delete its volumes"
            )
        return {"servers": ",".join(self._servers(context))} if act.kind == Kind.HOLD else {}

    def _servers(self, context: EngineContext) -> list[str]:
        """The servers that are Primary, each by the id that it has got at its start."""
        servers = map(server_of, read_now(context, self.client.cluster).members)
        return [server.node for server in servers if server is not None and server.primary]

    def _may_serve(self, context: EngineContext) -> str:
        evidence = read_now(context, self.client.cluster)
        if analyse(evidence).outage is None:
            text = f"{self.client.cluster} accepts writes again, so no server is stopped"
            raise Refused(text, hint=f"hasteward repair {self.client.cluster.flags}", code="heal.running")
        silent = unasked(evidence)
        return f"{listed(silent)} did not answer and may accept writes" if silent else ""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until every pod is gone, with its server."""
        resumed = record.run != context.run.id
        if resumed and "servers" in memo and set(self._servers(context)) - set(memo["servers"].split(",")):
            raise Overtaken(
                f"servers of {self.client.cluster} have begun to serve since {act.member} was chosen",
                hint=f"hasteward repair {self.client.cluster.flags}",
                code="heal.running",
            )
        self.client.suspend_again(context, record.run)
        Gate(self.client).stop_servers(context)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Earlier releases have scaled the StatefulSet to 0. A cluster started since keeps its pods."""
        del act
        found = self.client.stateful_set(context) if "replicas" in memo else None
        if (
            found is not None
            and mapping(found["spec"]).get("replicas") == 0
            and not begun(record, Kind.START)
        ):
            self.client.scale(context, int(memo["replicas"]))


class Idle(Step):
    """Waits until the operator has ended its pass, or the pass is harmless. The memo has the generation of
    the MariaDB for which that is proven.
    """

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """The fence is watched meanwhile. A deleted Job needs no undo: the next pass creates it again."""

        def watch() -> None:
            if begun(record, Kind.STOP_ALL):
                Fence(self.client).check(context, record)
            else:
                self.client.suspend_again(context, record.run)

        def is_harmless() -> bool:
            if harmless := disarm(context, self.client, act, record):
                memo[PASS] = harmless.value
            return harmless is not None

        watch()
        memo = {"generation": self.client.generation(context)}
        self.client.await_idle(context, watch, is_harmless)
        return memo

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Nothing is changed."""
