"""Steps that free space on the volume of a running server, without an interruption."""

from __future__ import annotations

import json
from dataclasses import dataclass

from hasteward import (
    Act,
    Captures,
    ClusterRef,
    EngineContext,
    HastewardError,
    Hint,
    Memo,
    PodRef,
    Record,
    Suggestion,
    Wait,
    Warned,
    capture,
    short,
)
from hasteward_cnpg.capture.wal import save_wal
from hasteward_cnpg.collect.server import read_server
from hasteward_cnpg.collect.triage import read_cluster
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.capacity import rounded_size
from hasteward_cnpg.facts.files import segment_name
from hasteward_cnpg.facts.names import slot_name
from hasteward_cnpg.facts.relocation import FREE_BLOCKS, MARK_SAVED, REMOVE_OLDER
from hasteward_cnpg.facts.shell import SERVES, script
from hasteward_cnpg.heal.base import BaseStep
from hasteward_cnpg.heal.client import POLL_SECONDS
from hasteward_cnpg.heal.primary import PrimaryClient
from hasteward_cnpg.heal.volumes import run_script
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    SUPERUSER,
    pod_of,
)
from hasteward_sql.postgresql import literal

#: a checkpoint on a volume without a free block ends in a PANIC
_CHECKPOINT_BYTES = 4096
#: a standby confirms what it has received every ten seconds
_CONFIRMS_SECONDS = 12.0
#: a standby needs this much space to receive the primary's next checkpoint
_STANDBY_SEGMENTS = 4
#: from where on a standby needs its WAL, for its own recovery and for its slots
OLDEST_SQL = (
    "SELECT least(redo_lsn, (SELECT min(restart_lsn) FROM pg_replication_slots)) FROM pg_control_checkpoint()"
)


def drop_slot_sql(name: str) -> str:
    """Return the SQL statement that drops a physical replication slot, if it exists and is not in use."""
    which = f"slot_name = {literal(name)} AND database IS NULL AND NOT active"
    return f"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE {which}"  # noqa: S608  quoted


def _run_sql(context: EngineContext, pod: PodRef, sql: str) -> str:
    return run_script(context, pod, ["psql", "-XAtqw", "-U", SUPERUSER, "-c", sql], what="psql").strip()


def _free_bytes(context: EngineContext, pod: PodRef) -> int:
    """Return the free bytes on the volume that holds the WAL, after freeing a few blocks there.

    The script deletes backup history files that are archived already, because even a checkpoint needs a free
    block.
    """
    answer = capture(short(context), pod, script(FREE_BLOCKS, DATA_DIRECTORY))
    free_kib = int(answer.stdout or 0)
    return free_kib * 1024


def warn_of_gap(context: EngineContext, cluster: ClusterRef, ordinal: int, snapshot: str) -> None:
    """Warn that the WAL archive gets a gap, and say how to export the missing WAL from `snapshot`."""
    text = Hint(
        "the WAL archive gets a gap, which a recovery to a point in time cannot cross; make a base backup: ",
        Suggestion("backup", cluster.flags, method="native"),
        "; export the missing WAL with: ",
        Suggestion(
            "export", cluster.flags, instance=ordinal, raw=True, snapshot=snapshot[:8], file="wal.tar"
        ),
    )
    context.reporter.emit(Warned("heal.archive_gap", text))


class _OnPrimary(BaseStep):
    """Base of the steps on the running primary."""

    client: PrimaryClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if another member has become the primary."""
        del act, record
        self.client.check_role(context)
        return {}


@dataclass(frozen=True, slots=True)
class SaveUnarchivedWal(_OnPrimary):
    """Saves the unarchived WAL while the server runs. An undo leaves the snapshot.

    That is safe because nothing writes to a segment that waits for the archive.
    """

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Save the running primary's unarchived segments in the repository, and warn of the archive's gap.

        After an interruption this starts over, because only a verified snapshot counts.
        """
        del memo
        pod = pod_of(self.client.cluster, act.member)
        # The script's output is ignored: any exec reveals which digest algorithm the pod supports.
        algorithm = capture(short(context), pod, script(SERVES, DATA_DIRECTORY)).algorithm
        snapshot = save_wal(
            context,
            self.captures,
            member=act.member,
            ordinal=record.target.ordinal,
            pod=pod,
            directory="",
            algorithm=algorithm,
            last=act.args["last"],
        )
        warn_of_gap(context, self.client.cluster, record.target.ordinal, snapshot)


class MarkSaved(_OnPrimary):
    """Marks the saved segments as archived, so that PostgreSQL removes them."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Mark the WAL segments that were saved in the repository as archived, so that PostgreSQL removes
        them.

        "last" is the last saved segment. Marking only renames files, so it works on a full volume.
        """
        del record, memo
        context.check_lease()
        pod = pod_of(self.client.cluster, act.member)
        argv = script(MARK_SAVED, DATA_DIRECTORY, act.args["last"])
        run_script(context, pod, argv, what="marking the saved WAL")


class Recycle(BaseStep):
    """Makes a checkpoint on the running primary, so that it removes WAL that is no longer retained."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Run checkpoints on the primary until its volume has space for a WAL segment, for a limited time.

        One checkpoint may not be enough, because the slots advance only after a while. The members have been
        repaired by now, so a failure is only a warning.
        """
        del record, memo
        wait = Wait(context, "heal", f"checkpoints to free space on {act.member}")
        try:
            why_full = self._try_checkpoint(context, act)
            while why_full and wait.waited < _CONFIRMS_SECONDS:
                wait.sleep(4 * POLL_SECONDS, why_full)
                why_full = self._try_checkpoint(context, act)
        except (HastewardError, ValueError) as error:
            why_full = str(error)
        if why_full:
            text = f"the volume of {act.member} is still full ({why_full})"
            context.reporter.emit(Warned("heal.still_full", text))

    def _try_checkpoint(self, context: EngineContext, act: Act) -> str:
        """Run a checkpoint to remove old WAL. Return "" if a segment fits afterwards, or else why not.

        It is skipped on a volume without a free block, where it would crash the server with a PANIC.
        """
        pod = pod_of(self.client.cluster, act.member)
        context.check_lease()
        if _free_bytes(context, pod) < _CHECKPOINT_BYTES:
            return "a checkpoint needs a free block"
        _run_sql(context, pod, "CHECKPOINT")
        free = _free_bytes(context, pod)
        segment_bytes = read_server(short(context), pod).segment_bytes
        return "" if free >= segment_bytes else f"{rounded_size(free)} free"


class DropSlotCopies(BaseStep):
    """Drops the standbys' copies of the replication slots that were given up.

    The operator does not: it recreates the original slot without a position, and leaves the copies of such a
    slot as they are.
    """

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Drop the standbys' copies of the slots that were dropped on the full primary, `act.member`.

        The copies would retain the same WAL there. The replicas that these slots served are skipped, because
        they must be cloned again anyway. A failure is only a warning: a standby that does not answer must not
        keep the primary down, and triage finds its copy later.
        """
        del record, memo
        cluster = self.client.cluster
        slots = json.loads(act.args["drop"])
        facts = read_cluster(context, cluster)
        for name in facts.instance_names:
            if name == act.member or slot_name(name, facts.slot_prefix) in slots:
                continue
            context.check_lease()
            try:
                self._drop_on_standby(context, pod_of(cluster, name), slots)
            except (HastewardError, ValueError) as error:
                text = Hint(
                    f"{name} may still retain that WAL ({error}): ",
                    Suggestion("triage", cluster.flags, deep=True),
                )
                context.reporter.emit(Warned("heal.copy_stays", text))

    @staticmethod
    def _drop_on_standby(context: EngineContext, pod: PodRef, slots: list[str]) -> None:
        """Drop the slots on one standby, and free the WAL that they retained.

        If a checkpoint leaves too little space, the segments that the standby no longer needs are deleted.
        """
        server = read_server(short(context), pod)
        if not server.in_recovery:  # it was promoted since the plan, so these are no copies
            return
        for slot in slots:
            _run_sql(context, pod, drop_slot_sql(slot))
        if _free_bytes(context, pod) >= _CHECKPOINT_BYTES:
            _run_sql(context, pod, "CHECKPOINT")
        # a standby removes no WAL unless it has replayed a checkpoint since its last restartpoint
        if _free_bytes(context, pod) < _STANDBY_SEGMENTS * server.segment_bytes:
            needed_from = Lsn.parse(_run_sql(context, pod, OLDEST_SQL))
            oldest = segment_name(server.timeline, needed_from, server.segment_bytes)
            run_script(context, pod, script(REMOVE_OLDER, DATA_DIRECTORY, oldest), what="removing old WAL")
