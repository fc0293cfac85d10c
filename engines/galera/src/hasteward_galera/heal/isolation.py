"""Steps that keep the operator and the StatefulSet away from a member, while the others go on serving."""

from __future__ import annotations

import json
from dataclasses import dataclass
from functools import partial

from hasteward import (
    Act,
    EngineContext,
    Memo,
    Overtaken,
    Record,
    StepHandler,
    Suggestion,
    Warned,
    require_recreation,
)
from hasteward_galera.analyse.components import server_of
from hasteward_galera.analyse.fence_release import is_down
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.objects import mapping
from hasteward_galera.heal.client import ClusterClient, manifest_of
from hasteward_galera.heal.gate import ungated
from hasteward_galera.heal.members import donors_are_gone, others_of, read_now, serving_donors, why_not_joined
from hasteward_galera.heal.polling import poll_until_done
from hasteward_galera.heal.secondary_service import update_secondaries
from hasteward_galera.resources import pod_of

#: a StatefulSet recreates a pod within seconds, unless something prevents it
_RETURN_SECONDS = 30.0


@dataclass(frozen=True, slots=True)
class ClusterStep(StepHandler):
    """Base of all repair steps. By default, a step has no preparation and no undo."""

    client: ClusterClient

    def has_joined(self, context: EngineContext, act: Act, record: Record) -> bool:
        """Tell whether the act's member is Synced in one component with the others."""
        return not why_not_joined(read_now(context, self.client.cluster), act.member, others_of(record))

    def check_others(self, context: EngineContext, record: Record) -> None:
        """Raise Refused unless another member still serves, to be the donor and to keep the cluster up.

        Past the point of no return, raise Overtaken instead if the donors are proven to be gone.
        """
        evidence = read_now(context, self.client.cluster)
        if serving_donors(evidence, record):
            return
        text = (
            f"none of {listed(others_of(record))} is Synced any more, or they have another history than"
            f" {record.preconditions['history']}, so {record.target.member} is not touched"
        )
        if record.point_of_no_return and donors_are_gone(evidence, record):
            raise Overtaken(text, hint=Suggestion("repair", self.client.cluster.flags), code="heal.no_donor")
        raise self.client.refused("no_donor", text)


class SwitchPrimary(ClusterStep):
    """Makes another member the primary, so that clients are not interrupted for the whole repair."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Make another member the primary, and wait until the operator has switched."""
        del record, memo
        self.client.switch_primary(context, int(act.args["from"]), int(act.args["to"]))

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Make the member the primary again, unless it served before the repair and does not serve now."""
        del memo
        served = record.preconditions["synced"] == "yes"
        if served and not self.has_joined(context, act, record):
            return
        self.client.name_primary(context, int(act.args["to"]), int(act.args["from"]))


class Suspend(ClusterStep):
    """Suspends the MariaDB, so that the operator does not recreate or fail over anything."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the current value of `spec.suspend`, for the undo."""
        del act, record
        return {"was": json.dumps(mapping(self.client.mariadb(context)["spec"]).get("suspend"))}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Suspend the MariaDB and wait until the operator is idle: a running recovery goes on until then."""
        del act, memo
        self.client.suspend(context, record.run)
        self.client.await_idle(context, partial(self._watch_recovery, context, record))

    def _watch_recovery(self, context: EngineContext, record: Record) -> None:
        """Keep the MariaDB suspended while we wait for the operator, and abort if it has stopped all members.

        `check_others` raises in that case, because no donor serves. The rollback then keeps the operator from
        starting the wrong member.
        """
        self.client.suspend_again(context, record.run)
        if self.client.is_latched(context) and is_down(read_now(context, self.client.cluster)):
            self.check_others(context, record)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Resume the MariaDB, unless somebody else has suspended it."""
        del act, record
        self.client.resume(context, json.loads(memo.get("was", "null")))


class Orphan(ClusterStep):
    """Deletes the StatefulSet but not its pods, so that any single pod can be kept stopped."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the StatefulSet's manifest, so that it can be recreated. Raise Refused if it is missing."""
        del record
        stateful_set = self.client.stateful_set(context)
        if stateful_set is None:
            raise self.client.refused("no_set", f"there is no StatefulSet that would recreate {act.member}")
        require_recreation(context, self.client.cluster, act.member)
        return {"set": manifest_of(ungated(stateful_set))}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the StatefulSet, so that it recreates no pod. The existing pods keep running."""
        del act, memo
        self.client.keep_suspended(context, record.run)
        self.client.orphan(context)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Recreate the StatefulSet, which adopts the pods and creates the missing one."""
        self.client.adopt(context, memo["set"])
        # Wait only in a rollback, and only if the member had a pod when the plan was made.
        if record.point_of_no_return is None and record.preconditions["pod"]:
            # a rollback should bring the pod back; if something prevents that, the next triage reports it
            poll_until_done(
                context,
                lambda: "" if self.client.pod(context, act.member) else "its pod has not been created yet",
                _RETURN_SECONDS,
                what=f"{act.member} to come back",
                pod=pod_of(self.client.cluster, act.member),
            )


class Stop(ClusterStep):
    """Deletes a member's pod, which nothing recreates now."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the member has changed since the plan, or if no other member serves."""
        self.check_others(context, record)
        if self.client.server_uid(context, act.member) != record.preconditions["pod"]:
            raise self.client.refused("pod_changed", f"pod {act.member} was replaced since the plan was made")
        if record.preconditions["synced"] == "no" and self.has_joined(context, act, record):
            raise self.client.refused("member_well", f"{act.member} is Synced again: it needs no repair")
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's pod, make sure that nothing recreates it, and wait until it is gone.

        Later steps repeat this, in case the pod has come back.
        """
        del memo
        if uid := self.client.server_uid(context, act.member):
            was_stopped_before = any(entry.act == act and entry.over for entry in record.entries)
            if was_stopped_before or uid != record.preconditions["pod"]:
                self._check_recreated_pod(context, act.member)
            # A resumed run checks the donors again, because they may have failed since the interruption.
            elif record.run != context.run.id:
                self.check_others(context, record)
            update_secondaries(
                context, self.client, read_now(context, self.client.cluster), leaving=act.member
            )
        self.client.keep_suspended(context, record.run)
        self.client.orphan(context)
        self.client.delete(context, act.member, self.client.uid(context, act.member))

    def _check_recreated_pod(self, context: EngineContext, member: str) -> None:
        """Warn that somebody has recreated the member's pod, or raise Overtaken if it serves with data.

        In that case its data is no longer what the plan was made for.
        """
        server = server_of(read_now(context, self.client.cluster).member(member))
        text = f"the fence around {member} is broken: somebody has created its pod"
        if server is not None and server.primary and not server.empty:
            hint = Suggestion("repair", self.client.cluster.flags)
            raise Overtaken(f"{text}, and its server accepts writes", hint=hint, code="heal.fence_broken")
        context.reporter.emit(Warned("heal.fence_broken", f"{text}; it is stopped again"))


class Unlatch(ClusterStep):
    """Sets GaleraReady to True, because a resumed operator would otherwise stop all members."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Set GaleraReady to True. Refuse if no other member serves: then the operator must recover them."""
        del act, memo
        if self.client.is_latched(context):
            self.check_others(context, record)
            self.client.unlatch(context)
