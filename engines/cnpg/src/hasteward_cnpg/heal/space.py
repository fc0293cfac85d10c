"""Steps that let a primary with a full volume complete a checkpoint, at which PostgreSQL removes WAL.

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
    Suggestion,
    Wait,
    Warned,
    kubectl,
)
from hasteward_cnpg.capture.wal import save_wal
from hasteward_cnpg.collect.clusters import data_claims
from hasteward_cnpg.collect.triage import read_cluster
from hasteward_cnpg.evidence.cluster import ContainerState
from hasteward_cnpg.facts.objects import mapping, name_of, parse_pod
from hasteward_cnpg.facts.relocation import MOVE_BACK, MOVE_OUT, NO_ROOM, RECOVER
from hasteward_cnpg.facts.shell import script
from hasteward_cnpg.heal.base import BaseStep, entry_of, helper_of
from hasteward_cnpg.heal.client import POLL_SECONDS
from hasteward_cnpg.heal.cluster_updates import read_annotation
from hasteward_cnpg.heal.isolation import Fence, Pause
from hasteward_cnpg.heal.pods import HelperPod
from hasteward_cnpg.heal.primary import PrimaryClient
from hasteward_cnpg.heal.recycle import (
    DropSlotCopies,
    MarkSaved,
    Recycle,
    SaveUnarchivedWal,
    drop_slot_sql,
    warn_of_gap,
)
from hasteward_cnpg.heal.volumes import run_tool
from hasteward_cnpg.plan.acts import StepKind
from hasteward_cnpg.plan.space import SpaceStepKind
from hasteward_cnpg.resources import (
    FENCED_INSTANCES,
    WAL_DIRECTORY,
    pod_of,
)
from hasteward_sql.postgresql import literal

#: the steps that keep every other server off the volumes, in their order
_ISOLATION = (StepKind.PAUSE, StepKind.FENCE, SpaceStepKind.CLAIM, StepKind.HELPER)
#: the operator creates a pod within seconds, unless something prevents it
_POD_SECONDS = 60.0


def relief_handlers(cluster: ClusterRef, member: str, captures: Captures) -> dict[str, StepHandler]:
    """Return the handlers for freeing space on the full primary `member`, by kind of step.

    The `isolation` steps keep servers off the volumes. The `shrinking` steps make the WAL smaller; an undo
    also needs them if the WAL does not fit back on its volume.
    """
    client = PrimaryClient(cluster, member)
    isolation: dict[str, StepHandler] = {
        StepKind.PAUSE.value: PausePrimary(client),
        StepKind.FENCE.value: FencePrimary(client),
        SpaceStepKind.CLAIM.value: SpareClaim(client),
        StepKind.HELPER.value: HelperPod(client),
    }
    shrinking: dict[str, StepHandler] = {
        SpaceStepKind.SAVE_WAL.value: SaveWal(client, isolation, captures),
        SpaceStepKind.CHECKPOINT.value: Checkpoint(client, isolation),
        SpaceStepKind.DROP_COPIES.value: DropSlotCopies(client),
    }
    return {
        **isolation,
        **shrinking,
        SpaceStepKind.MOVE_WAL.value: MoveWal(client, isolation, shrinking),
        SpaceStepKind.SERVE.value: AwaitWrites(client),
        SpaceStepKind.SAVE_READY.value: SaveUnarchivedWal(client, captures),
        SpaceStepKind.MARK_SAVED.value: MarkSaved(client),
        SpaceStepKind.RECYCLE.value: Recycle(client),
    }


class PausePrimary(Pause):
    """Pauses reconciliation, so that the operator starts no failover."""

    client: PrimaryClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the reconciliation annotation for an undo.

        Raise Refused if the cluster has changed, or if somebody else has paused reconciliation.
        """
        del act
        self.client.check_primary(context, record)
        return self.record_annotation(context)


class FencePrimary(Fence):
    """Fences the primary: its container runs, but its server does not start."""

    client: PrimaryClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the fence annotation for an undo. Raise Refused if somebody else has fenced the primary."""
        self.client.check_primary(context, record)
        text = read_annotation(context, self.client, FENCED_INSTANCES)
        fenced = self._parse_or_refuse(text)
        if fenced & {act.member, "*"}:
            raise self.client.refused("fenced", f"{act.member} was fenced since the plan was made")
        return {} if text is None else {"was": text}

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Lift the primary's fence, after letting the operator recreate its pod if that is gone.

        Afterwards the server runs, or its container is in a crash loop as before the repair.
        """
        if self.client.pod(context, act.member) is None:
            # without the fence, the operator would fail over instead of recreating the pod
            pause = entry_of(record, StepKind.PAUSE)
            Pause(self.client).undo(context, pause.act, record, pause.memo)
            wait = Wait(context, "heal", f"the operator to recreate pod {act.member}")
            while not self.client.pod_uid(context, act.member) and wait.waited < _POD_SECONDS:
                wait.sleep(POLL_SECONDS)
        super().undo(context, act, record, memo)
        self.client.restart_if_stuck(context)


class SpareClaim(BaseStep):
    """Creates the PVC of the temporary volume for the WAL."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Create the temporary PVC for the WAL, in the storage class of the member's PVC, unless it
        exists.
        """
        del record, memo
        body = json.loads(act.args["manifest"])
        namespace = self.client.cluster.namespace
        claims = data_claims(context, self.client.cluster)
        data_claim = next((claim for claim in claims if name_of(claim) == act.member), None)
        storage_class = mapping(mapping(data_claim).get("spec")).get("storageClassName")
        if storage_class:
            body["spec"]["storageClassName"] = storage_class
        context.check_lease()
        with contextlib.suppress(ApiConflict):
            context.kubernetes.create(PERSISTENT_VOLUME_CLAIMS, namespace, body)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the temporary PVC. The WAL has been moved back by then."""
        del record, memo
        name = str(json.loads(act.args["manifest"])["metadata"]["name"])
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(PERSISTENT_VOLUME_CLAIMS, self.client.cluster.namespace, name)


class _NoRoom(RunFailed):
    """The WAL does not fit on the member's volume."""


@dataclass(frozen=True, slots=True)
class _WalStep(BaseStep):
    """Base of the steps in the helper pod. `isolation` are the handlers of `_ISOLATION`."""

    client: PrimaryClient
    isolation: Mapping[str, StepHandler]

    def isolate(self, context: EngineContext, record: Record) -> PodRef:
        """Make sure that the primary is fenced and the helper pod runs, and return that pod.

        All isolation steps are repeated, because any of them may have been undone meanwhile.
        """
        for kind in _ISOLATION:
            entry = entry_of(record, kind)
            self.isolation[kind].do(context, entry.act, record, entry.memo)
        return helper_of(self.client.cluster, entry_of(record, StepKind.HELPER).act)

    def run(
        self, context: EngineContext, record: Record, script_text: str, act: Act, *extra_args: str
    ) -> None:
        """Run a script on the full primary's WAL in the helper pod, once no server can use the volumes.

        The script gets the data and WAL directories, the temporary volume's path ("spare") and the run's id.
        If it fails, raise RunFailed with its last lines, or `_NoRoom` if the WAL does not fit on the member's
        volume.
        """
        args = act.args
        pod = self.isolate(context, record)
        algorithm = self.client.await_stopped(context, pod, args["data"])
        context.check_lease()
        argv = script(script_text, args["data"], args["wal"], args["spare"], args["run"], *extra_args)
        status, message = run_tool(context, pod, argv, what=act.text, algorithm=algorithm)
        if status == 0:
            return
        if status == NO_ROOM:
            claim = f"{act.member}-wal" if args["wal"] == WAL_DIRECTORY else act.member
            raise _NoRoom(
                f"{act.member}: its volume is too small for the WAL that is still needed ({message})",
                hint=kubectl(f"edit pvc {claim} -n {self.client.cluster.namespace}"),
                code="heal.wal",
            )
        hint = Suggestion("repair", self.client.cluster.flags)
        raise RunFailed(f"{act.member}: {message or f'exit status {status}'}", hint=hint, code="heal.wal")


@dataclass(frozen=True, slots=True)
class MoveWal(_WalStep):
    """Moves the WAL to the temporary volume. `shrinking` are the handlers that make it smaller there."""

    shrinking: Mapping[str, StepHandler]

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Move the stopped primary's WAL to the temporary volume.

        The original is removed only after the copy has been compared with it.
        """
        del memo
        if self.client.runs_again(context):
            raise self.client.refused("member_well", f"{act.member} runs again: it needs no repair")
        self.run(context, record, MOVE_OUT, act)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Move the WAL back from the temporary volume, whether a checkpoint has removed a part of it or not.

        The member's volume was full, and an interrupted recovery has written to it, so the WAL may no longer
        fit. Then the remaining steps up to the checkpoint are performed first, to make the WAL smaller.
        """
        del memo
        if self.client.runs_again(context):
            return
        try:
            self.run(context, record, MOVE_BACK, act)
        except _NoRoom as error:
            remaining = [
                entry for entry in record.entries if entry.act.kind in self.shrinking and not entry.over
            ]
            if not remaining:
                raise
            for step in remaining:
                context.reporter.emit(PhaseStarted("undo", f"the WAL does not fit back; {step.act.text}"))
                try:
                    self.shrinking[step.act.kind].do(context, step.act, record, step.memo)
                except Refused as refusal:
                    text = f"{error.message}; {refusal.message}"
                    raise _NoRoom(text, hint=error.hint, code=error.code) from refusal
            # These steps have dropped the slots of any replicas that the user agreed to give up.
            if record.target.gives_up:
                context.reporter.emit(
                    Warned(
                        "undo.given_up",
                        f"lost despite the undo: {record.target.gives_up}"
                        "; repair the replicas when they return",
                    )
                )
            self.run(context, record, MOVE_BACK, act)


@dataclass(frozen=True, slots=True)
class SaveWal(_WalStep):
    """Saves the unarchived WAL of the stopped primary as a verified snapshot, which an undo leaves."""

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Save the unarchived WAL from the temporary volume in the repository, and warn of the archive's gap.

        After an interruption this starts over, because only a verified snapshot counts.
        """
        del memo
        pod = self.isolate(context, record)
        algorithm = self.client.await_stopped(context, pod, act.args["data"])
        snapshot = save_wal(
            context,
            self.captures,
            member=act.member,
            ordinal=record.target.ordinal,
            pod=pod,
            directory=f"{act.args['spare']}/pg_wal",
            algorithm=algorithm,
        )
        warn_of_gap(context, self.client.cluster, record.target.ordinal, snapshot)


class Checkpoint(_WalStep):
    """Recovers the server up to its next checkpoint, without starting it for clients."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Recover the server in the helper pod, drop or advance its slots, and let a checkpoint remove WAL.

        The step's "keep" and "archive" become wal_keep_size and archive_mode. Nothing is done if somebody has
        started the primary meanwhile. If this is interrupted, the next recovery continues from the last
        checkpoint, like any crash recovery.
        """
        del memo
        if self.client.runs_again(context):
            return
        drop = [drop_slot_sql(slot) for slot in json.loads(act.args.get("drop", "[]"))]
        advance = [
            f"SELECT pg_replication_slot_advance({literal(slot)}, {literal(position)})"
            for slot, position in sorted(json.loads(act.args["slots"]).items())
        ]
        self.run(context, record, RECOVER, act, act.args["keep"], act.args["archive"], *drop, *advance)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Do nothing: the checkpoint has changed no data, and the WAL that it removed is not needed."""


class AwaitWrites(BaseStep):
    """Waits until the primary accepts writes."""

    client: PrimaryClient

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Wait until the primary accepts writes again, for at most ``--heal-timeout``.

        That can take five minutes, because Kubernetes delays the restart of a container that has crashed
        repeatedly. A timeout raises RunFailed while the repair can be rolled back, and is a warning after
        that.
        """
        del memo
        wait = Wait(context, "heal", f"{act.member} to accept writes", context.tuning.heal_seconds)
        has_reported_back_off = False
        while not self.client.accepts_writes(context):
            body = self.client.pod(context, act.member)
            if body is None or read_cluster(context, self.client.cluster).target_primary != act.member:
                return  # it will never accept writes while reconciliation is paused
            if not has_reported_back_off and parse_pod(body).container is ContainerState.WAITING:
                has_reported_back_off = True
                text = f"Kubernetes starts the container of {act.member} after its back-off"
                context.reporter.emit(StepDone("heal", f"{text}, within five minutes"))
            if wait.is_over:
                text = (
                    f"{act.member} has free space, but does not accept writes after"
                    f" {context.tuning.heal_seconds:.0f} s (--heal-timeout)"
                )
                if record.point_of_no_return is not None:
                    # There is no rollback any more, so a failure would leave reconciliation paused.
                    context.reporter.emit(Warned("heal.not_serving", text))
                    return
                hint = Suggestion("triage", self.client.cluster.flags, deep=True)
                raise RunFailed(wait.explain(text), hint=hint, code="heal.not_serving")
            wait.sleep(POLL_SECONDS, pod=pod_of(self.client.cluster, act.member))
