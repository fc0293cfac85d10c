"""Check a repository: what is damaged, which backups are affected, and which can still be restored."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.adapters.location import restic_command
from hasteward.app.execution import Execution
from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ErrorData
from hasteward.domain.errors import DependencyError, ExitCode, HastewardError, RunFailed, Unproven
from hasteward.domain.events import PhaseStarted, Progress, StepDone
from hasteward.domain.snapshots.damage import known_damage, shorten_id
from hasteward.domain.snapshots.listing import Snapshot, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.suggestion import Hint
from hasteward.domain.units import counted, some_of
from hasteward.pipelines.snapshots.hold import shared_lock
from hasteward.ports.repository import LockPurpose, Repository
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.check.damage import (
    DamagedBackup,
    DamagedPart,
    by_cluster,
    find_damaged_backups,
    find_damaged_pieces,
    orphaned_manifests,
)
from hasteward_commands.check.records import CheckRecords
from hasteward_commands.check.rotation import EVERYTHING, NOTHING, Share, share_due, share_to_reread
from hasteward_restic.failures import index_missing
from hasteward_restic.parts import launcher_of

if TYPE_CHECKING:
    from hasteward_commands.check.restic import AccessDamage, Findings
    from hasteward_restic.process import Launcher

_AGAIN = ", and the files in which damage was found before"
#: how many pieces a hint names: more than a day's, which may all share the damaged data
_MAX_NAMED_PIECES = 300


@dataclass(frozen=True, slots=True)
class DamagedBackupData(Result):
    """A backup that cannot be restored. `lacks` is what is damaged or missing: a part of its ``data``, its
    ``manifest``, the ``snapshot`` itself (then `id` is that of its manifest), or the repository's ``index``.
    """

    id: str
    time: datetime
    type: str
    engine: str
    namespace: str
    cluster: str
    path: str
    lacks: str


@dataclass(frozen=True, slots=True)
class DamagedLogsData(Result):
    """The ids of the damaged `pieces` of the saved logs of `cluster`, which is ``ENGINE/NAMESPACE/NAME``.

    `hole` is when the first of them was saved that a recovery needs; null if all are superseded.
    """

    cluster: str
    pieces: tuple[str, ...]
    hole: datetime | None


@dataclass(frozen=True, slots=True)
class ClusterBackupsData(Result):
    """The number of `backups` of a cluster, and how many of them are `whole`. `newest` is the id of the
    newest whole one, or empty.
    """

    engine: str
    namespace: str
    cluster: str
    backups: int
    whole: int
    newest: str
    time: datetime | None


@dataclass(frozen=True, slots=True)
class ShareData(Result):
    """The `parts` of the data that were read, out of this number. If there are none, only the structure was
    checked.
    """

    parts: tuple[int, ...]
    of: int


@dataclass(frozen=True, slots=True)
class RepositoryCheckData(Result):
    """`whole` is true if there is no damage in the data that was `read`.

    `findings` are restic's messages, and `next` says what to do. `clusters` shows how many backups each has
    left. `last` is the time of the last check before this one that read data and found no damage.

    `readAgain` is true if the files in which an earlier check found damage were read as well. `leftovers` is
    the number of manifests without a backup that are no damage: those of runs that failed or have not
    ended, and those that a prune is removing.
    """

    repository: str
    location: str
    time: datetime
    whole: bool
    read: ShareData
    last: datetime | None
    findings: tuple[str, ...]
    next: tuple[str, ...]
    damaged: tuple[DamagedBackupData, ...]
    clusters: tuple[ClusterBackupsData, ...]
    read_again: bool = False
    leftovers: int = 0
    damaged_logs: tuple[DamagedLogsData, ...] = ()

    @property
    def backups(self) -> int:
        """The number of backups, whole or not."""
        return sum(cluster.backups for cluster in self.clusters)

    @property
    def status(self) -> ExitCode:
        """The exit status: UNPROVEN if anything is damaged."""
        return ExitCode.OK if self.whole else ExitCode.UNPROVEN

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """An error that summarises the damage, or nothing if the repository is intact."""
        if self.whole:
            return ()
        if self.damaged:
            lost = f"{counted(len(self.damaged), 'backup')} cannot be restored"
        elif holed := [logs.cluster for logs in self.damaged_logs if logs.hole]:
            lost = f"the saved logs of {some_of(holed)} have a hole"
        else:
            lost = self.findings[0]
        error = Unproven(
            f"the repository at {self.location} is damaged: {lost}",
            hint=Hint.of_lines(self.next, "; "),
            code="check.damaged",
        )
        return (error_data(error),)

    def summarize(self) -> dict[str, Any]:
        """Return a summary of the check for the Kubernetes operator."""
        return {
            "whole": self.whole,
            "backups": self.backups,
            "damaged": len(self.damaged),
            "findings": self.findings,
            "parts": len(self.read.parts),
            "of": self.read.of,
        }


@dataclass(frozen=True, slots=True)
class _Inspection:
    """What one pass over the repository has found. `suspects` are the files that later checks read again."""

    records: CheckRecords
    share: Share
    access: AccessDamage
    damage: Findings
    suspects: frozenset[str]
    snapshots: list[Snapshot]
    damaged_backups: list[DamagedBackup]
    damaged_pieces: list[Snapshot]

    @property
    def findings(self) -> tuple[str, ...]:
        return (*_access_findings(self.access), *self.damage.messages)

    @property
    def is_intact(self) -> bool:
        return not self.findings and not self.damaged_backups


@dataclass(frozen=True, slots=True)
class CheckRequest:
    """Check the structure, and read a part of the data, so that daily checks read all of it within `days`.

    With 0 days, no data is read. With `everything`, all data is read now.
    """

    command: ClassVar[str] = "check"
    repository: RepositoryRequest
    days: int = 30
    everything: bool = False

    def perform(self, run: Execution) -> RepositoryCheckData:
        """Check the repository, and report the damage and the backups that it affects.

        Files in which damage was found before are read again. The result is recorded in the repository;
        nothing else is changed. If it finds damage while a prune is at work, it waits for the prune, and
        checks again.
        """
        repository = run.repository(self.repository)
        with _explain_open_failure(self.repository.location):
            info = repository.open()
        inspection = self._inspect_unless_pruned(run, repository)
        if inspection is None:
            run.recorder.emit(StepDone("check", "a prune has run meanwhile; the check begins again"))
            with shared_lock(repository, LockPurpose.READ):
                inspection = self._inspect_unless_pruned(run, repository)
        if inspection is None:
            raise _pruned_error(launcher_of(repository))
        records, share, snapshots = inspection.records, inspection.share, inspection.snapshots
        damaged_backups = inspection.damaged_backups
        if inspection.is_intact:
            records.record_clean_check(share, snapshots)
        else:
            damaged = [backup.snapshot for backup in damaged_backups] + inspection.damaged_pieces
            records.record_damage(damaged, inspection.suspects)
        damaged_logs = _damaged_logs(snapshots, inspection.damaged_pieces)
        orphans = {manifest.id for manifest in orphaned_manifests(snapshots)}
        data = RepositoryCheckData(
            repository=info.id,
            location=info.location,
            time=run.begun,
            whole=inspection.is_intact,
            read=ShareData(share.parts, share.of),
            last=records.last,
            findings=inspection.findings,
            next=(
                *_repair_steps(self.repository, inspection.access, inspection.damage, damaged_backups),
                *_log_repair_steps(self.repository, damaged_logs),
            ),
            damaged=tuple(_damaged_data(backup) for backup in damaged_backups),
            clusters=_cluster_summaries(snapshots, damaged_backups),
            read_again=bool(records.packs),
            leftovers=len(orphans - {backup.snapshot.id for backup in damaged_backups}),
            damaged_logs=damaged_logs,
        )
        if inspection.is_intact and not data.backups:
            run.warn("check.empty", f"the repository at {info.location} holds no backup of hasteward")
        return data

    def _inspect_unless_pruned(self, run: Execution, repository: Repository) -> _Inspection | None:
        """Inspect the repository. Return None if what looks like damage may be the work of a prune."""
        from hasteward_commands.check.restic import PruneWatch

        watch = PruneWatch(launcher_of(repository))
        try:
            inspection = self._inspect(run, repository)
        except RunFailed:
            if watch.has_pruned():
                return None
            raise
        return inspection if inspection.is_intact or not watch.has_pruned() else None

    def _inspect(self, run: Execution, repository: Repository) -> _Inspection:
        """Look for damage, and for the backups that it affects."""
        from hasteward_commands.check.restic import examine

        launcher = launcher_of(repository)
        before = repository.snapshots()
        records = CheckRecords(run, repository, self.repository.stall_seconds, before)
        share, again = self._shares(run, records)
        what = f"the structure and {share} of the data" if share.parts else "the structure"
        run.recorder.emit(
            PhaseStarted("check", f"checking {what}{_AGAIN if records.packs else ''}", routine=True)
        )
        subsets = _subsets(share) + _subsets(again) or [""]
        access, damage = examine(launcher, subsets, lambda count: run.recorder.emit(Progress("check", count)))
        broken = _affected_snapshots(run, launcher, damage, before)
        suspects = damage.suspects
        if damage.undelivered or damage.no_index:
            # a check that ended early has not shown that the damage of before is gone
            broken |= {entry.snapshot.id for entry in entries(before) if entry.damaged}
            if known := known_damage(before):
                pieces = [snapshot for snapshot in before if snapshot.tags.type == SnapshotType.LOGS]
                broken |= {piece.id for piece in pieces if shorten_id(piece.id) in known.hurt}
            suspects |= records.packs
        # list the snapshots again, because the manifest of a running backup is saved before the backup;
        # leave out damaged ones, which this machine's cache may still have
        snapshots = [
            snapshot for snapshot in repository.snapshots() if snapshot.short_id not in damage.snapshots
        ]
        orphans = {shorten_id(manifest.id) for manifest in orphaned_manifests(snapshots)}
        # If snapshot files are damaged, every orphaned manifest counts as a lost backup.
        seen = orphans if damage.snapshots or not orphans else records.seen_manifests()
        damaged_backups = find_damaged_backups(snapshots, broken, no_index=damage.no_index, seen=seen)
        damaged_pieces = find_damaged_pieces(snapshots, broken)
        return _Inspection(
            records, share, access, damage, suspects, snapshots, damaged_backups, damaged_pieces
        )

    def _shares(self, run: Execution, memory: CheckRecords) -> tuple[Share, Share]:
        """Return the share of the data that is due, and an extra share to reread because of earlier damage.

        If all data has to be reread, that is returned as the only share, so that nothing is read twice.
        """
        share = EVERYTHING if self.everything else share_due(run.begun, memory.last, self.days)
        again = share_to_reread(memory.packs, share)
        return (again, NOTHING) if again.whole else (share, again)


def _pruned_error(launcher: Launcher) -> HastewardError:
    text = "the state of the repository is not known"
    return index_missing(text, launcher.location, launcher.named) or DependencyError(
        f"{text}, because it was pruned during the check",
        hint="run it again when the prune is done",
        code="check.pruned",
    )


def _subsets(share: Share) -> list[str]:
    """Return a share's parts as values for restic's ``--read-data-subset``, such as ``3/30``."""
    return [f"{part}/{share.of}" for part in share.parts]


@contextmanager
def _explain_open_failure(location: str) -> Iterator[None]:
    """Turn a failure to open the repository into Unproven if damage to its config or keys is the cause."""
    from hasteward_commands.check.restic import damage_preventing_open

    try:
        yield
    except HastewardError as error:
        if why := damage_preventing_open(error, location):
            raise Unproven(
                f"{why}: nothing in the repository can be restored until it is repaired",
                hint="restore the file from a copy of the repository or a snapshot of its volume,"
                " or with `hasteward recover` from a bucket with versioning",
                code="check.closed",
            ) from error
        raise


def _affected_snapshots(
    run: Execution, launcher: Launcher, findings: Findings, snapshots: Iterable[Snapshot]
) -> frozenset[str]:
    """Return the ids of the snapshots that need damaged data. Without an index, no search is possible."""
    if findings.no_index or not findings.messages:
        return frozenset()
    from hasteward_commands.check.affected_snapshots import affected

    run.recorder.emit(PhaseStarted("damage", "looking for the backups that need damaged data"))
    return affected(launcher, findings, {snapshot.id: snapshot.tree for snapshot in snapshots})


def _access_findings(access: AccessDamage) -> Iterator[str]:
    """Yield a message for each damaged key file and lock file."""
    for key in access.keys:
        yield f"key {key}: its file is damaged"
    for lock in access.locks:
        yield f"lock {lock}: its file is damaged, so no backup can begin"


def _repair_steps(
    repository: RepositoryRequest, access: AccessDamage, findings: Findings, backups: list[DamagedBackup]
) -> Iterator[str]:
    """Yield the steps by which the user can repair the damage, in the order in which to take them."""
    restic = partial(restic_command, repository.location, repository.words)
    if access.keys:
        yield "restore the file in keys/ from a copy of the repository, or remove it if nobody needs the key"
    if access.locks:
        yield "when no other restic is running: " + restic("unlock", "--remove-all")
    if findings.undelivered:
        yield "find out why the backend does not deliver these files, then check again: the rest was not read"
    if findings.broken:
        yield restic("repair", "packs", *sorted(findings.broken))
    elif findings.packs or findings.trees or (findings.no_index and not findings.undelivered):
        yield restic("repair", "index")
    if findings.snapshots:
        names = ", ".join(sorted(findings.snapshots))
        yield f"restore these files in snapshots/ from a copy of the repository, or remove them: {names}"
    if any(backup.lack is DamagedPart.DATA for backup in backups):
        yield "then take a new backup, which also repairs older ones with data that the database still has"
    if gone := [backup.snapshot.short_id for backup in backups if backup.lack is DamagedPart.SNAPSHOT]:
        yield (
            f"only a manifest is left of a backup ({', '.join(gone)}): where a prune was interrupted, or the"
            " backup was removed on purpose, `hasteward prune` does the rest"
        )


def _log_repair_steps(
    repository: RepositoryRequest, damaged_logs: Iterable[DamagedLogsData]
) -> Iterator[str]:
    """Yield what to do about damaged pieces of saved logs."""
    for logs in damaged_logs:
        if logs.hole:
            yield f"then back up {logs.cluster}, so that its newer logs can be recovered"
        short_ids = [piece[:8] for piece in logs.pieces[:_MAX_NAMED_PIECES]]
        forget = restic_command(repository.location, repository.words, "forget", *short_ids)
        yield "remove the pieces that the next check still finds damaged: " + forget


def _damaged_logs(snapshots: Sequence[Snapshot], pieces: Sequence[Snapshot]) -> tuple[DamagedLogsData, ...]:
    """Group the damaged `pieces`, which are oldest first, by their cluster."""
    if not pieces:
        return ()
    # Without the records of damage, because pieces that are known to be damaged are in no chain.
    chains = log_chains([snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.LOGS])
    needed = {stored.snapshot.id for chain in chains for stored in chain.pieces}
    rows = []
    for cluster in sorted({piece.tags.subject for piece in pieces}):
        own = [piece for piece in pieces if piece.tags.subject == cluster]
        hole = next((piece.time for piece in own if piece.id in needed), None)
        rows.append(DamagedLogsData(cluster, tuple(piece.id for piece in own), hole))
    return tuple(rows)


def _damaged_data(backup: DamagedBackup) -> DamagedBackupData:
    snapshot = backup.snapshot
    tags = snapshot.tags
    return DamagedBackupData(
        id=snapshot.id,
        time=snapshot.time,
        type=tags.type,
        engine=tags.engine,
        namespace=tags.namespace,
        cluster=tags.cluster,
        path=snapshot.path,
        lacks=backup.lack.value,
    )


def _cluster_summaries(
    snapshots: list[Snapshot], damaged_backups: list[DamagedBackup]
) -> tuple[ClusterBackupsData, ...]:
    """Return, for each cluster, how many backups are intact and which of them is the newest."""
    return tuple(
        ClusterBackupsData(
            engine=backups.engine,
            namespace=backups.namespace,
            cluster=backups.cluster,
            backups=backups.count,
            whole=len(backups.whole),
            newest=backups.whole[0].id if backups.whole else "",
            time=backups.whole[0].time if backups.whole else None,
        )
        for backups in by_cluster(snapshots, damaged_backups)
    )
