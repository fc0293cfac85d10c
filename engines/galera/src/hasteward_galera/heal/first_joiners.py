"""The step in which the other members join a bootstrapped one, which is started again if it fails them."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from hasteward import Act, Depth, EngineContext, Memo, Overtaken, Record, Suggestion, Warned
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.bootstrap import NoChoice, restart_positions
from hasteward_galera.analyse.fence_release import is_down
from hasteward_galera.collect.triage import collect
from hasteward_galera.evidence import Position
from hasteward_galera.facts.objects import parse_pod
from hasteward_galera.heal.bootstrap import (
    CAPTURED_PREFIX,
    PrepareFiles,
    RemoveBootstrapFiles,
    Start,
    await_first,
    why_down,
)
from hasteward_galera.heal.fence import Fence, begun_entries
from hasteward_galera.heal.gate import Gate
from hasteward_galera.heal.joining import Rejoin
from hasteward_galera.heal.members import read_now, recorded_position
from hasteward_galera.heal.polling import poll_until_done
from hasteward_galera.heal.primary_service import RouteClients
from hasteward_galera.heal.start_order import admit_joiners
from hasteward_galera.heal.stopped_volumes import OfflineStep
from hasteward_galera.heal.stuck_donor import DonorStopped
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.resources import claim_of, pod_of

#: how long to retry what may resolve by itself
_PATIENCE_SECONDS = 60.0
#: a recovery of the operator that has chosen the same member restarts it within this time
_RETURN_SECONDS = 30.0


class JoinFirst(OfflineStep):
    """Starts the other members, and waits until one of them is Synced with the bootstrap member."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Start the members that wait behind the gate, and wait until this one has joined.

        If the bootstrap member has died before that, or hangs as a donor, the cluster is bootstrapped again.
        Raise Overtaken if that could lose data, or has not helped.
        """
        if Gate(self.client).waiting(context):
            is_lost = partial(why_down, context, self.client)
            if why := poll_until_done(context, is_lost, _RETURN_SECONDS, what="a Primary component"):
                self._bootstrap_again(context, record, Warned("heal.down_again", why))
        try:
            self._join(context, act, record, memo)
        except DonorStopped as stopped:
            self._bootstrap_again(context, record, Warned("heal.donor_stuck", stopped.message))
            self._join(context, act, record, memo)

    def _join(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Start the others, and wait for this one. Only warn if it has no node, or the cluster is down."""
        admit_joiners(context, self.client)
        why = poll_until_done(
            context,
            lambda: self._why_unscheduled(context, act.member) or why_down(context, self.client),
            _PATIENCE_SECONDS,
            what=f"{act.member} to be able to join",
            pod=pod_of(self.client.cluster, act.member),
        )
        if why:
            context.reporter.emit(Warned("heal.not_joined", f"{act.member} has not joined: {why}"))
            return
        Rejoin(self.client).do(context, act, record, memo)

    def _why_unscheduled(self, context: EngineContext, member: str) -> str:
        """Return why the member has no pod on a node, or "" if it has one."""
        body = self.client.pod(context, member)
        if body is None:
            return f"pod {member} has not been created yet"
        return "" if parse_pod(body).scheduled else "its pod cannot be scheduled"

    def _bootstrap_again(self, context: EngineContext, record: Record, cause: Warned) -> None:
        """Stop all servers, read their positions, and repeat the steps that start the bootstrap member.

        A run that is killed meanwhile leaves the others behind the gate, so the next one comes here again.
        """
        client, first = self.client, record.target.member
        if not is_down(read_now(context, client.cluster)):
            raise self._given_up(record, "a server may accept writes")
        context.reporter.emit(replace(cause, text=f"{cause.text}; {first} is bootstrapped again"))
        client.suspend_again(context, record.run)
        Gate(client).stop_servers(context)
        steps = [entry.act for entry in begun_entries(record, StepKind.JOIN, StepKind.FIRST)]
        client.end_helpers(context, {claim_of(step.member) for step in steps})  # those of a dead run
        positions = self._read_positions(context, record)
        self.start_helpers(context, [step.member for step in steps], write=True)
        for step in steps:
            PrepareFiles(client, self.cleanup).write(context, step, record, positions.get(step.member))
        (start,) = begun_entries(record, StepKind.START)
        Start(client).do(context, start.act, record, Start(client).prepare(context, start.act, record))
        if why := await_first(context, client, first):
            raise self._given_up(record, why)
        for route in begun_entries(record, StepKind.ROUTE):
            RouteClients(client).do(context, route.act, record, route.memo)
        RemoveBootstrapFiles(client).do(context, start.act, record, {})

    def _read_positions(self, context: EngineContext, record: Record) -> dict[str, Position]:
        """Return the stopped members' positions. Raise Overtaken if one may have more than the first."""
        fence = Fence(self.client)
        fence.secure(context, record)
        watch = partial(fence.check, context, record)
        evidence = collect(replace(context, depth=Depth.DEEP), self.client.cluster, watch=watch)
        names = [member.name for member in evidence.members]
        started = {name: position for name in names if (position := recorded_position(record, name))}
        saved = [entry.act.member for entry in begun_entries(record, StepKind.CAPTURE)]
        captured = {name: recorded_position(record, CAPTURED_PREFIX + name) for name in saved}
        verdict = analyse(evidence).verdict
        positions = restart_positions(verdict, record.target.member, started=started, captured=captured)
        if isinstance(positions, NoChoice):
            raise self._given_up(record, positions.reason)
        return positions

    def _given_up(self, record: Record, why: str) -> Overtaken:
        return Overtaken(
            f"the cluster is not started from {record.target.member} again: {why}",
            hint=Suggestion("repair", self.client.cluster.flags),
            code="heal.down_again",
        )
