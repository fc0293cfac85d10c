"""Steps that bring a full primary over its next checkpoint, so that PostgreSQL removes WAL.

The member's pod stays, because deleting it would start a failover. So the helper pod shares its volumes with
a container that is fenced, and the WAL is where only the helper pod finds it.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Mapping
from dataclasses import dataclass

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    Act,
    ApiConflict,
    ApiNotFound,
    Captures,
    ClusterRef,
    EngineContext,
    Memo,
    PhaseStarted,
    PodRef,
    Record,
    Refused,
    RunFailed,
    StepDone,
    StepHandler,
    Warned,
)
from hasteward_cnpg.capture.wal import save_wal
from hasteward_cnpg.collect import read_cluster
from hasteward_cnpg.collect.clusters import data_claims
from hasteward_cnpg.evidence import ContainerState
from hasteward_cnpg.facts.objects import mapping, name_of, parse_fences, parse_pod
from hasteward_cnpg.facts.relocation import MOVE_BACK, MOVE_OUT, NO_ROOM, RECOVER
from hasteward_cnpg.facts.shell import script
from hasteward_cnpg.heal.base import Step, entry_of, helper_of
from hasteward_cnpg.heal.client import POLL_SECONDS
from hasteward_cnpg.heal.data import run_tool
from hasteward_cnpg.heal.pods import HelperPod
from hasteward_cnpg.heal.primary import PrimaryClient
from hasteward_cnpg.heal.recycle import DropCopies, MarkSaved, Recycle, SaveReady, drop_slot, warn_of_gap
from hasteward_cnpg.heal.switches import Fence, Pause, annotation
from hasteward_cnpg.plan.acts import Kind
from hasteward_cnpg.plan.space import SpaceKind
from hasteward_cnpg.resources import (
    FENCED_INSTANCES,
    WAL_DIRECTORY,
)
from hasteward_sql.postgresql.facts.quoting import literal

#: the steps that keep every other server off the volumes, in their order
_ISOLATION = (Kind.PAUSE, Kind.FENCE, SpaceKind.CLAIM, Kind.HELPER)
#: the operator creates a pod within seconds, unless something prevents it
_POD_SECONDS = 60.0


def relief_handlers(cluster: ClusterRef, member: str, captures: Captures) -> dict[str, StepHandler]:
    """The handlers for the steps of `hasteward_cnpg.plan.space`."""
    client = PrimaryClient(cluster, member)
    isolation: dict[str, StepHandler] = {
        Kind.PAUSE.value: PausePrimary(client),
        Kind.FENCE.value: FencePrimary(client),
        SpaceKind.CLAIM.value: SpareClaim(client),
        Kind.HELPER.value: HelperPod(client),
    }
    shrinking: dict[str, StepHandler] = {
        SpaceKind.SAVE_WAL.value: SaveWal(client, isolation, captures),
        SpaceKind.CHECKPOINT.value: Checkpoint(client, isolation),
        SpaceKind.DROP_COPIES.value: DropCopies(client),
    }
    return {
        **isolation,
        **shrinking,
        SpaceKind.MOVE_WAL.value: MoveWal(client, isolation, shrinking),
        SpaceKind.SERVE.value: Serve(client),
        SpaceKind.SAVE_READY.value: SaveReady(client, captures),
        SpaceKind.MARK_SAVED.value: MarkSaved(client),
        SpaceKind.RECYCLE.value: Recycle(client),
    }


class PausePrimary(Pause):
    """Pauses reconciliation, so that the operator starts no failover."""

    client: PrimaryClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if the cluster has changed, or if somebody else has paused reconciliation."""
        del act
        self.client.check_primary(context, record)
        return self.current(context)


class FencePrimary(Fence):
    """Fences the primary: its container runs, but its server does not start."""

    client: PrimaryClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if somebody else has fenced it."""
        self.client.check_primary(context, record)
        text = annotation(context, self.client, FENCED_INSTANCES)
        names, note = parse_fences(text or "")
        if note or names & {act.member, "*"}:
            raise self.client.refused("fenced", f"{act.member} was fenced since the plan was made")
        return {} if text is None else {"was": text}

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Afterwards the server runs, or its container is in a crash loop as before."""
        if self.client.pod(context, act.member) is None:
            # without the fence, the operator would fail over instead of recreating the pod
            pause = entry_of(record, Kind.PAUSE)
            Pause(self.client).undo(context, pause.act, record, pause.memo)
            deadline = context.clock.monotonic() + _POD_SECONDS
            while not self.client.uid(context, act.member) and context.clock.monotonic() < deadline:
                context.clock.sleep(POLL_SECONDS)
        super().undo(context, act, record, memo)
        self.client.restart_if_stuck(context)


class SpareClaim(Step):
    """Creates the claim of the temporary volume, of the same storage class as the member's own."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Creates it if it does not exist."""
        del record, memo
        body = json.loads(act.args["manifest"])
        namespace = self.client.cluster.namespace
        claims = data_claims(context, self.client.cluster)
        own = next((claim for claim in claims if name_of(claim) == act.member), None)
        storage_class = mapping(mapping(own).get("spec")).get("storageClassName")
        if storage_class:
            body["spec"]["storageClassName"] = storage_class
        context.check_lease()
        with contextlib.suppress(ApiConflict):
            context.kubernetes.create(PERSISTENT_VOLUME_CLAIMS, namespace, body)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Deletes it. The WAL has been moved back by then."""
        del record, memo
        name = str(json.loads(act.args["manifest"])["metadata"]["name"])
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(PERSISTENT_VOLUME_CLAIMS, self.client.cluster.namespace, name)


class _NoRoom(RunFailed):
    """The WAL does not fit on the member's volume."""


@dataclass(frozen=True, slots=True)
class _WalStep(Step):
    """Base of the steps in the helper pod. `isolation` are the handlers of `_ISOLATION`."""

    client: PrimaryClient
    isolation: Mapping[str, StepHandler]

    def isolate(self, context: EngineContext, record: Record) -> PodRef:
        """The helper pod. The steps are repeated, because any of them may have been undone."""
        for kind in _ISOLATION:
            entry = entry_of(record, kind)
            self.isolation[kind].do(context, entry.act, record, entry.memo)
        return helper_of(self.client.cluster, entry_of(record, Kind.HELPER).act)

    def run(self, context: EngineContext, record: Record, text: str, act: Act, *more: str) -> None:
        """Run a script once no server can use the volumes. Raises RunFailed with its last lines."""
        args = act.args
        pod = self.isolate(context, record)
        algorithm = self.client.await_stopped(context, pod, args["data"])
        context.check_lease()
        argv = script(text, args["data"], args["wal"], args["spare"], args["run"], *more)
        status, message = run_tool(context, pod, argv, what=act.text, algorithm=algorithm)
        if status == 0:
            return
        if status == NO_ROOM:
            claim = f"{act.member}-wal" if args["wal"] == WAL_DIRECTORY else act.member
            raise _NoRoom(
                f"{act.member}: its volume is too small for the WAL that is still needed ({message})",
                hint=f"kubectl edit pvc {claim} -n {self.client.cluster.namespace}",
                code="heal.wal",
            )
        hint = f"hasteward repair {self.client.cluster.flags}"
        raise RunFailed(f"{act.member}: {message or f'exit status {status}'}", hint=hint, code="heal.wal")


@dataclass(frozen=True, slots=True)
class MoveWal(_WalStep):
    """Moves the WAL to the temporary volume. `shrinking` are the handlers that make it smaller there."""

    shrinking: Mapping[str, StepHandler]

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """The original is removed only after the copy was compared with it."""
        del memo
        if self.client.runs_again(context):
            raise self.client.refused("member_well", f"{act.member} runs again: it needs no repair")
        self.run(context, record, MOVE_OUT, act)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Moves back what is there, whether a checkpoint has removed a part of it or not.

        The volume was full, and an interrupted recovery has written to it, so all of the WAL may not fit any
        more. Then the remaining steps up to the checkpoint are performed first, to make it smaller.
        """
        del memo
        if self.client.runs_again(context):
            return
        try:
            self.run(context, record, MOVE_BACK, act)
        except _NoRoom as error:
            steps = [one for one in record.entries if one.act.kind in self.shrinking and not one.over]
            if not steps:
                raise
            for step in steps:
                context.reporter.emit(PhaseStarted("undo", f"the WAL does not fit back; {step.act.text}"))
                try:
                    self.shrinking[step.act.kind].do(context, step.act, record, step.memo)
                except Refused as refusal:
                    text = f"{error.message}; {refusal.message}"
                    raise _NoRoom(text, hint=error.hint, code=error.code) from refusal
            if record.target.gives_up:
                context.reporter.emit(
                    Warned("undo.given_up", f"given up all the same: {record.target.gives_up}")
                )
            self.run(context, record, MOVE_BACK, act)


@dataclass(frozen=True, slots=True)
class SaveWal(_WalStep):
    """Saves the WAL that the archive does not have, as a proven snapshot. An undo leaves that."""

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Repeated if an earlier run was interrupted: only a proven snapshot counts."""
        del memo
        pod = self.isolate(context, record)
        algorithm = self.client.await_stopped(context, pod, act.args["data"])
        saved = save_wal(
            context,
            self.captures,
            member=act.member,
            ordinal=record.target.ordinal,
            pod=pod,
            directory=f"{act.args['spare']}/pg_wal",
            algorithm=algorithm,
        )
        warn_of_gap(context, self.client.cluster, record.target.ordinal, saved)


class Checkpoint(_WalStep):
    """Recovers the server up to its next checkpoint, without starting it for clients."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """If it is interrupted, the next recovery continues from the last checkpoint, like any other."""
        del memo
        if self.client.runs_again(context):
            return
        drop = map(drop_slot, json.loads(act.args.get("drop", "[]")))
        advance = [
            f"SELECT pg_replication_slot_advance({literal(slot)}, {literal(position)})"
            for slot, position in sorted(json.loads(act.args["slots"]).items())
        ]
        self.run(context, record, RECOVER, act, act.args["keep"], act.args["archive"], *drop, *advance)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Nothing to undo: the data is the same, and nobody needs the WAL that was removed."""


class Serve(Step):
    """Waits until the primary accepts writes."""

    client: PrimaryClient

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """A container that has failed several times is restarted only after up to five minutes."""
        del memo
        deadline = context.clock.monotonic() + context.tuning.heal_seconds
        told = False
        while not self.client.accepts_writes(context):
            body = self.client.pod(context, act.member)
            if body is None or read_cluster(context, self.client.cluster).target_primary != act.member:
                return  # it never will while reconciliation is paused
            if not told and parse_pod(body).container is ContainerState.WAITING:
                told = True
                text = f"Kubernetes starts the container of {act.member} after its back-off"
                context.reporter.emit(StepDone("heal", f"{text}, within five minutes"))
            if context.clock.monotonic() > deadline:
                text = (
                    f"{act.member} has free space, but does not accept writes after"
                    f" {context.tuning.heal_seconds:.0f} s (--heal-timeout)"
                )
                if record.point_of_no_return is not None:  # no rollback would resume reconciliation
                    context.reporter.emit(Warned("heal.not_serving", text))
                    return
                hint = f"hasteward triage {self.client.cluster.flags} --deep"
                raise RunFailed(text, hint=hint, code="heal.not_serving")
            context.clock.sleep(POLL_SECONDS)
