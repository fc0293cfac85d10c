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
    Warned,
)
from hasteward_galera.analyse import server_of
from hasteward_galera.analyse.release import is_down
from hasteward_galera.facts.formatting import listed
from hasteward_galera.facts.objects import mapping
from hasteward_galera.heal.client import ClusterClient, manifest_of
from hasteward_galera.heal.gate import ungated
from hasteward_galera.heal.members import are_gone, not_joined, others_of, read_now, serving
from hasteward_galera.heal.waiting import wait_until_nothing

#: a StatefulSet recreates a pod within seconds, unless something prevents it
_RETURN_SECONDS = 30.0


@dataclass(frozen=True, slots=True)
class Step(StepHandler):
    """A step that needs no preparation and cannot be undone, unless it says otherwise."""

    client: ClusterClient

    def has_joined(self, context: EngineContext, act: Act, record: Record) -> bool:
        """Whether the act's member is Synced in one component with the others."""
        return not not_joined(read_now(context, self.client.cluster), act.member, others_of(record))

    def check_others(self, context: EngineContext, record: Record) -> None:
        """Refused unless another member serves: it is the source of the data, and keeps the cluster up."""
        evidence = read_now(context, self.client.cluster)
        if serving(evidence, record):
            return
        text = (
            f"none of {listed(others_of(record))} is Synced any more, or they have another history than"
            f" {record.preconditions['history']}, so {record.target.member} is not touched"
        )
        if record.point_of_no_return and are_gone(evidence, record):
            raise Overtaken(text, hint=f"hasteward repair {self.client.cluster.flags}", code="heal.no_donor")
        raise self.client.refused("no_donor", text)


class SwitchPrimary(Step):
    """Makes another member the primary, so that its clients are not interrupted for longer."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the operator has switched."""
        del record, memo
        self.client.switch_primary(context, int(act.args["from"]), int(act.args["to"]))

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Name the former primary again, unless it has served before and does not now."""
        del memo
        served = record.preconditions["synced"] == "yes"
        if served and not self.has_joined(context, act, record):
            return
        self.client.name_primary(context, int(act.args["to"]), int(act.args["from"]))


class Suspend(Step):
    """Suspends the MariaDB, so that the operator does not recreate or fail over anything."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record whether the field was there."""
        del act, record
        return {"was": json.dumps(mapping(self.client.mariadb(context)["spec"]).get("suspend"))}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the operator is idle: a recovery that is under way goes on until then."""
        del act, memo
        self.client.suspend(context, record.run)
        self.client.await_idle(context, partial(self._watch, context, record))

    def _watch(self, context: EngineContext, record: Record) -> None:
        """If that recovery stops all members, the rollback keeps it from starting the wrong one."""
        self.client.suspend_again(context, record.run)
        if self.client.is_latched(context) and is_down(read_now(context, self.client.cluster)):
            self.check_others(context, record)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Resume it, unless the suspension is somebody else's."""
        del act, record
        self.client.resume(context, json.loads(memo.get("was", "null")))


class Orphan(Step):
    """Deletes the StatefulSet but not its pods: then a single pod can be deleted, whatever its number."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the StatefulSet."""
        del record
        found = self.client.stateful_set(context)
        if found is None:
            raise self.client.refused("no_set", f"there is no StatefulSet that would recreate {act.member}")
        return {"set": manifest_of(ungated(found))}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """The pods keep running."""
        del act, memo
        self.client.keep_suspended(context, record.run)
        self.client.orphan(context)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Recreate the StatefulSet, which adopts the pods and creates the missing one."""
        self.client.adopt(context, memo["set"])
        if record.point_of_no_return is None and record.preconditions["pod"]:
            # a rollback should bring the pod back; if something prevents that, the next triage reports it
            wait_until_nothing(
                context,
                lambda: "" if self.client.pod(context, act.member) else "its pod has not been created yet",
                _RETURN_SECONDS,
                what=f"{act.member} is not back",
            )


class Stop(Step):
    """Deletes a member's pod, which nothing recreates now."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if the member has changed since the plan, or if the others would not go on serving."""
        self.check_others(context, record)
        if self.client.server_uid(context, act.member) != record.preconditions["pod"]:
            raise self.client.refused("pod_changed", f"pod {act.member} was replaced since the plan was made")
        if record.preconditions["synced"] == "no" and self.has_joined(context, act, record):
            raise self.client.refused("member_well", f"{act.member} is Synced again: it needs no repair")
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until it is gone, with its server. Later steps repeat this, in case it has come back."""
        del memo
        if uid := self.client.server_uid(context, act.member):
            again = any(entry.act == act and entry.over for entry in record.entries)
            if again or uid != record.preconditions["pod"]:
                self._came_back(context, act.member)
            elif record.run != context.run.id:
                self.check_others(context, record)
        self.client.keep_suspended(context, record.run)
        self.client.orphan(context)
        self.client.delete(context, act.member, self.client.uid(context, act.member))

    def _came_back(self, context: EngineContext, member: str) -> None:
        """If it serves, its data is no longer what the plan was about."""
        server = server_of(read_now(context, self.client.cluster).member(member))
        text = f"the fence around {member} is broken: somebody has created its pod"
        if server is not None and server.primary and not server.empty:
            hint = f"hasteward repair {self.client.cluster.flags}"
            raise Overtaken(f"{text}, and its server accepts writes", hint=hint, code="heal.fence_broken")
        context.reporter.emit(Warned("heal.fence_broken", f"{text}; it is stopped again"))


class Unlatch(Step):
    """Sets GaleraReady to True, because a resumed operator would otherwise stop all members."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only if the others serve: else the operator's recovery is what they need."""
        del act, memo
        if self.client.is_latched(context):
            self.check_others(context, record)
            self.client.unlatch(context)
