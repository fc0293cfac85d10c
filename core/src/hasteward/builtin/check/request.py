"""Check a repository: what is damaged, which backups are affected, and which can still be restored."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, ClassVar

from hasteward.adapters.restic.program import program_name
from hasteward.app.document import Result
from hasteward.app.execution import Execution, launcher_of
from hasteward.app.report import error_data
from hasteward.app.results import ErrorData
from hasteward.builtin.check.damage import DamagedBackup, DamagedPart, by_cluster, damaged, orphaned_manifests
from hasteward.builtin.check.memory import CheckMemory
from hasteward.builtin.check.rotation import EVERYTHING, NOTHING, Share, share_again, share_due
from hasteward.domain.errors import ExitCode, HastewardError, Unproven
from hasteward.domain.events import PhaseStarted, Progress
from hasteward.domain.records import short
from hasteward.domain.snapshot import Snapshot, entries
from hasteward.domain.units import counted
from hasteward.ports.request import RepositoryRequest

if TYPE_CHECKING:
    from hasteward.adapters.restic.process import Launcher
    from hasteward.builtin.check.restic import AccessDamage, Findings

_AGAIN = ", and the files in which damage was found before"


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
    the number of manifests without a backup that are no damage: those of runs that failed or have not ended.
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

    @property
    def backups(self) -> int:
        """The number of backups, whole or not."""
        return sum(one.backups for one in self.clusters)

    @property
    def status(self) -> ExitCode:
        """UNPROVEN if anything is damaged."""
        return ExitCode.OK if self.whole else ExitCode.UNPROVEN

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """That there is damage."""
        if self.whole:
            return ()
        lost = f"{counted(len(self.damaged), 'backup')} cannot be restored"
        error = Unproven(
            f"the repository at {self.location} is damaged: {lost if self.damaged else self.findings[0]}",
            hint="; ".join(self.next),
            code="check.damaged",
        )
        return (error_data(error),)

    def summarize(self) -> dict[str, Any]:
        """The facts for the operator."""
        return {
            "whole": self.whole,
            "backups": self.backups,
            "damaged": len(self.damaged),
            "findings": self.findings,
            "parts": len(self.read.parts),
            "of": self.read.of,
        }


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
        """Check it, and read the files again in which damage was found before. The result is recorded in the
        repository; nothing else is changed.
        """
        from hasteward.builtin.check.restic import examine

        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        with _telling_damage(self.repository.location):
            info, launcher = repository.open(), launcher_of(repository)
        before = repository.snapshots()
        memory = CheckMemory(run, repository, self.repository.stall_seconds, before)
        share, again = self._shares(run, memory)
        what = f"the structure and {share} of the data" if share.parts else "the structure"
        run.recorder.emit(PhaseStarted("check", f"checking {what}{_AGAIN if memory.packs else ''}"))
        subsets = [f"{part}/{one.of}" for one in (share, again) for part in one.parts] or [""]
        access, found = examine(launcher, subsets, lambda count: run.recorder.emit(Progress("check", count)))
        broken = _broken(run, launcher, found, before)
        # a check that ended early has not shown that the damage of before is gone
        finished = not (found.undelivered or found.no_index)
        if not finished:
            broken |= {one.snapshot.id for one in entries(before) if one.damaged}
        # list the snapshots again, because the manifest of a running backup is saved before the backup;
        # leave out damaged ones, which this machine's cache may still have
        snapshots = [one for one in repository.snapshots() if one.short_id not in found.snapshots]
        alone = {short(one.id) for one in orphaned_manifests(snapshots)}
        seen = alone if found.snapshots or not alone else memory.seen()
        lacking = damaged(snapshots, broken, no_index=found.no_index, seen=seen)
        findings = (*_access_findings(access), *found.messages)
        if whole := not findings and not lacking:
            memory.sound(share, snapshots)
        else:
            memory.damaged(lacking, found.suspects if finished else found.suspects | memory.packs)
        data = RepositoryCheckData(
            repository=info.id,
            location=info.location,
            time=run.begun,
            whole=whole,
            read=ShareData(share.parts, share.of),
            last=memory.last,
            findings=findings,
            next=tuple(_next(info.location, access, found, lacking)),
            damaged=tuple(_damaged_data(one) for one in lacking),
            clusters=_clusters(snapshots, lacking),
            read_again=bool(memory.packs),
            leftovers=len(alone - {short(one.snapshot.id) for one in lacking}),
        )
        if whole and not data.backups:
            run.warn("check.empty", f"the repository at {info.location} holds no backup of hasteward")
        return data

    def _shares(self, run: Execution, memory: CheckMemory) -> tuple[Share, Share]:
        """The data that is due, and that which has to be read again in addition."""
        share = EVERYTHING if self.everything else share_due(run.begun, memory.last, self.days)
        again = share_again(memory.packs, share)
        return (again, NOTHING) if again.whole else (share, again)


@contextmanager
def _telling_damage(location: str) -> Iterator[None]:
    """If restic cannot open the repository because of damage, report that."""
    from hasteward.builtin.check.restic import closed_by

    try:
        yield
    except HastewardError as error:
        if why := closed_by(error, location):
            raise Unproven(
                f"{why}: nothing in the repository can be restored until it is repaired",
                hint="restore the file from a copy of the repository or a snapshot of its volume,"
                " or with `hasteward recover` from a bucket with versioning",
                code="check.closed",
            ) from error
        raise


def _broken(
    run: Execution, launcher: Launcher, found: Findings, snapshots: Iterable[Snapshot]
) -> frozenset[str]:
    """The snapshots that need damaged data."""
    if found.no_index or not found.messages:
        return frozenset()
    from hasteward.builtin.check.affected import affected

    run.recorder.emit(PhaseStarted("damage", "looking for the backups that need damaged data"))
    return affected(launcher, found, {one.id: one.tree for one in snapshots})


def _access_findings(access: AccessDamage) -> Iterator[str]:
    yield from (f"key {one}: its file is damaged" for one in access.keys)
    yield from (f"lock {one}: its file is damaged, so no backup can begin" for one in access.locks)


def _next(
    location: str, access: AccessDamage, found: Findings, lacking: list[DamagedBackup]
) -> Iterator[str]:
    """What to do, in this order."""
    restic = shlex.join([program_name(), "-r", location])
    if access.keys:
        yield "restore the file in keys/ from a copy of the repository, or remove it if nobody needs the key"
    if access.locks:
        yield f"when no other restic is running: {restic} unlock --remove-all"
    if found.undelivered:
        yield "find out why the backend does not deliver these files, then check again: the rest was not read"
    if found.broken:
        yield f"{restic} repair packs {' '.join(sorted(found.broken))}"
    elif found.packs or found.trees or (found.no_index and not found.undelivered):
        yield f"{restic} repair index"
    if found.snapshots:
        names = ", ".join(sorted(found.snapshots))
        yield f"restore these files in snapshots/ from a copy of the repository, or remove them: {names}"
    if any(one.lack is DamagedPart.DATA for one in lacking):
        yield "then take a new backup, which also repairs older ones with data that the database still has"
    if gone := [one.snapshot.short_id for one in lacking if one.lack is DamagedPart.SNAPSHOT]:
        yield (
            f"only a manifest is left of a backup ({', '.join(gone)}): where a prune was interrupted, or the"
            " backup was removed on purpose, `hasteward prune` does the rest"
        )


def _damaged_data(one: DamagedBackup) -> DamagedBackupData:
    snapshot, tags = one.snapshot, one.snapshot.tags
    return DamagedBackupData(
        id=snapshot.id,
        time=snapshot.time,
        type=tags.type,
        engine=tags.engine,
        namespace=tags.namespace,
        cluster=tags.cluster,
        path=snapshot.path,
        lacks=one.lack.value,
    )


def _clusters(snapshots: list[Snapshot], lacking: list[DamagedBackup]) -> tuple[ClusterBackupsData, ...]:
    return tuple(
        ClusterBackupsData(
            engine=one.engine,
            namespace=one.namespace,
            cluster=one.cluster,
            backups=one.count,
            whole=len(one.whole),
            newest=one.whole[0].id if one.whole else "",
            time=one.whole[0].time if one.whole else None,
        )
        for one in by_cluster(snapshots, lacking)
    )
