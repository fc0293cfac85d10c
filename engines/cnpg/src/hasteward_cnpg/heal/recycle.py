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
    Memo,
    PodRef,
    Record,
    Warned,
    capture,
    short,
)
from hasteward_cnpg.capture.wal import save_wal
from hasteward_cnpg.collect import read_cluster
from hasteward_cnpg.collect.server import read_server
from hasteward_cnpg.evidence import Lsn
from hasteward_cnpg.facts.capacity import human
from hasteward_cnpg.facts.files import segment_name
from hasteward_cnpg.facts.names import slot_name
from hasteward_cnpg.facts.relocation import FREE_BLOCKS, MARK_SAVED, REMOVE_OLDER
from hasteward_cnpg.facts.shell import SERVES, script
from hasteward_cnpg.heal.base import Step
from hasteward_cnpg.heal.client import POLL_SECONDS
from hasteward_cnpg.heal.data import run_script
from hasteward_cnpg.heal.primary import PrimaryClient
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    SUPERUSER,
    pod_of,
)
from hasteward_sql.postgresql.facts.quoting import literal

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


def drop_slot(name: str) -> str:
    """The statement that drops a physical slot, if it exists and is not in use."""
    which = f"slot_name = {literal(name)} AND database IS NULL AND NOT active"
    return f"SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE {which}"  # noqa: S608  quoted


def _sql(context: EngineContext, pod: PodRef, sql: str) -> str:
    return run_script(context, pod, ["psql", "-XAtqw", "-U", SUPERUSER, "-c", sql], what="psql").strip()


def _free(context: EngineContext, pod: PodRef) -> int:
    """Free bytes on the volume of the WAL."""
    return int(capture(short(context), pod, script(FREE_BLOCKS, DATA_DIRECTORY)).stdout or 0) * 1024


def warn_of_gap(context: EngineContext, cluster: ClusterRef, ordinal: int, snapshot: str) -> None:
    """Say where the WAL is that the archive will never have."""
    saved = f"-i {ordinal} --raw --snapshot {snapshot[:8]} -o wal.tar"
    text = (
        f"the WAL archive gets a gap. Make a base backup: hasteward backup {cluster.flags} --method native."
        f" The missing WAL can be had with: hasteward export {cluster.flags} {saved}"
    )
    context.reporter.emit(Warned("heal.archive_gap", text))


class _OnPrimary(Step):
    """Base of the steps on the running primary."""

    client: PrimaryClient

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Refused if another member is the primary now."""
        del act, record
        self.client.check_role(context)
        return {}


@dataclass(frozen=True, slots=True)
class SaveReady(_OnPrimary):
    """Saves the WAL that the archive does not have, while the server runs. Nothing writes to a segment that
    waits for the archive. An undo leaves the snapshot.
    """

    captures: Captures

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Repeated if an earlier run was interrupted: only a proven snapshot counts."""
        del memo
        pod = pod_of(self.client.cluster, act.member)
        algorithm = capture(short(context), pod, script(SERVES, DATA_DIRECTORY)).algorithm
        saved = save_wal(
            context,
            self.captures,
            member=act.member,
            ordinal=record.target.ordinal,
            pod=pod,
            directory="",
            algorithm=algorithm,
            last=act.args["last"],
        )
        warn_of_gap(context, self.client.cluster, record.target.ordinal, saved)


class MarkSaved(_OnPrimary):
    """Marks the saved segments as archived, so that PostgreSQL removes them."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only renames files, so it needs no space."""
        del record, memo
        context.check_lease()
        pod = pod_of(self.client.cluster, act.member)
        argv = script(MARK_SAVED, DATA_DIRECTORY, act.args["last"])
        run_script(context, pod, argv, what="marking the saved WAL")


class Recycle(Step):
    """Makes a checkpoint on the running primary, so that it removes WAL that is no longer retained."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Repeated until there is space for a segment, because the slots advance only after a while. The
        members have been repaired, so a failure is only a warning.
        """
        del record, memo
        deadline = context.clock.monotonic() + _CONFIRMS_SECONDS
        try:
            while (why := self._full(context, act)) and context.clock.monotonic() < deadline:
                context.clock.sleep(4 * POLL_SECONDS)
        except (HastewardError, ValueError) as error:
            why = str(error)
        if why:
            text = f"the volume of {act.member} is still full ({why})"
            context.reporter.emit(Warned("heal.still_full", text))

    def _full(self, context: EngineContext, act: Act) -> str:
        """Make a checkpoint. Returns why there is no space for a segment afterwards; "" if there is."""
        pod = pod_of(self.client.cluster, act.member)
        context.check_lease()
        if _free(context, pod) < _CHECKPOINT_BYTES:
            return "a checkpoint needs a free block"
        _sql(context, pod, "CHECKPOINT")
        free, segment = _free(context, pod), read_server(short(context), pod).segment_bytes
        return "" if free >= segment else f"{human(free)} free"


class DropCopies(Step):
    """Drops the standbys' copies of slots that were given up. The operator does not: it makes the original
    again, without a position, and leaves the copies of such a slot as they are.
    """

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """A standby that does not answer must not keep the primary down. Triage finds its copy later."""
        del record, memo
        cluster, slots = self.client.cluster, json.loads(act.args["drop"])
        facts = read_cluster(context, cluster)
        for name in facts.instance_names:
            if name == act.member or slot_name(name, facts.slot_prefix) in slots:
                continue
            context.check_lease()
            try:
                self._drop(context, pod_of(cluster, name), slots)
            except (HastewardError, ValueError) as error:
                text = f"{name} may still retain that WAL ({error}): hasteward triage {cluster.flags} --deep"
                context.reporter.emit(Warned("heal.copy_stays", text))

    @staticmethod
    def _drop(context: EngineContext, pod: PodRef, slots: list[str]) -> None:
        server = read_server(short(context), pod)
        if not server.in_recovery:  # it was promoted since the plan, so these are no copies
            return
        for slot in slots:
            _sql(context, pod, drop_slot(slot))
        if _free(context, pod) >= _CHECKPOINT_BYTES:
            _sql(context, pod, "CHECKPOINT")
        # a standby removes no WAL unless it has replayed a checkpoint since its last restartpoint
        if _free(context, pod) < _STANDBY_SEGMENTS * server.segment_bytes:
            oldest = segment_name(
                server.timeline, Lsn.parse(_sql(context, pod, OLDEST_SQL)), server.segment_bytes
            )
            run_script(context, pod, script(REMOVE_OLDER, DATA_DIRECTORY, oldest), what="removing old WAL")
