"""Look at a server of the recovered configuration, to see what the loss has done to it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.domain.backups.sizes import BackupPart, Sizes, sizes_of
from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError
from hasteward.domain.hosts.machine import is_of_machine
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.domain.recovery.survival import (
    Fate,
    LiveData,
    Survival,
    is_saved_server,
    judge_survival,
    may_be_older_copy,
    may_restore_part,
)
from hasteward.domain.snapshots.identity import Identity, may_be_same
from hasteward.domain.snapshots.lost_data import DataKind, LostData
from hasteward.pipelines.snapshots.ownership import read_identity
from hasteward.pipelines.snapshots.sections import StoredSections, StoredTree
from hasteward.ports.reading import attempt, short
from hasteward_commands.diff.pipeline.measurement import measure_live
from hasteward_hosts.first_config.live_losses import judge_losses
from hasteward_pitr.logs.survey import check_seam
from hasteward_pitr.port import RecoveryTarget
from hasteward_pitr.queries import LogAccess

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.ports.request import ClusterRequest
    from hasteward_hosts.first_config.former_config import LastBackup
    from hasteward_hosts.first_config.recovery import Recovery

#: The smallest databases are read until their dumps reach this size, so that a look takes minutes at most.
_MEASURED_BYTES = 4 * 1024**3


@dataclass(frozen=True, slots=True)
class Look:
    """A server's fate, and what it needs: the restores of single `losses`, or one that `is_whole`.

    With the settings in `narrowing`, a whole restore leaves alone the directories that have survived. A
    survivor may still have `emptied` tables, lack rows in `unmeasured` databases, or be an older copy.
    """

    survival: Survival
    is_whole: bool = False
    narrowing: Mapping[str, Value] = field(default_factory=dict)
    losses: tuple[LostData, ...] = ()
    emptied: tuple[str, ...] = ()
    unmeasured: tuple[str, ...] = ()
    may_be_older: bool = False


def look_at(
    recovery: Recovery,
    request: ClusterRequest,
    backup: LastBackup,
    *,
    counts: Callable[[LostData], bool],
    may_shrink: Collection[str],
) -> Look:
    """Compare a server with the newest data that was saved of it. Nothing is changed.

    A loss for which `counts` does not hold is left to another backup.
    """
    run = recovery.run
    engine = run.engine(request)
    context = short(run.context(request))
    identity = read_identity(engine, context, request.cluster)
    if identity and is_of_machine(identity.identifiers):
        identity = None  # It says nothing about the files on that machine.
    live = identity or Identity()
    data: Reading[LiveData]
    if engine.supports("compare_live"):
        stored = StoredTree if backup.snapshot.is_tree else StoredSections
        source = stored(context, recovery.opened, backup.snapshot, lambda: backup.manifest)
        compare = partial(engine.hooks.compare_live, context=context, cluster=request.cluster, source=source)
        data = attempt("it could not be read", compare)
    elif isinstance(live.data, Known):
        missing = ("its data",) if live.empty and not backup.snapshot.empty else ()
        data = Known(LiveData(live.empty, missing), live.data.source)
    else:
        data = live.data if isinstance(live.data, Unread) else Unread("its engine cannot tell")
    saved = backup.newest_state
    is_in_log = None
    chain = backup.logs_chain
    is_known = is_saved_server(saved, live)
    if chain and may_be_same(live.identifiers, saved.identifiers) and engine.saves_logs(request.options):
        with suppress(HastewardError):  # a log that is off or unreadable proves nothing
            log = engine.hooks.logs(context=context, cluster=request.cluster, member=chain.last.member)
            broken = check_seam(log, chain)
            # An intact seam also shows the original, where no identifier does.
            if is_known or not broken:
                is_in_log = broken.has_data if broken else True
                saved = replace(saved, is_broken=not is_in_log)
    if not (isinstance(data, Known) and may_restore_part(saved, identity, is_in_log=is_in_log)):
        survival = judge_survival(saved, live, data, is_in_log=is_in_log)
        return Look(survival, is_whole=survival.fate is not Fate.SURVIVED)
    found = data.value
    measured = None
    unmeasured: tuple[str, ...] = ()
    if engine.supports("compare_live") and (identity or found.is_original) and not found.is_empty:
        measured, unmeasured = _measure(run, request, backup, found, counts)
    now = int(run.clock.now().timestamp())
    found = judge_losses(found, backup.manifest, measured=measured, may_shrink=may_shrink, now=now)
    found = replace(found, losses=tuple(filter(counts, found.losses)))
    survival = judge_survival(saved, live, Known(found, data.source), is_in_log=is_in_log)
    is_whole = bool(found.missing) or not survival.is_original
    return Look(
        survival,
        is_whole=is_whole,
        narrowing=found.restore,
        losses=() if is_whole and not found.restore else found.losses,
        emptied=found.emptied,
        unmeasured=unmeasured,
        may_be_older=may_be_older_copy(saved, live, is_in_log=is_in_log),
    )


def gone_since_saved_logs(recovery: Recovery, request: ClusterRequest, backup: LastBackup) -> list[str]:
    """Return the databases that exist at the end of the saved logs, but not on the server.

    Only the plan of a recovery is made. If that fails, there is no restore to suggest either.
    """
    run = recovery.run
    engine = run.engine(request)
    context = run.context(request)
    if not (backup.logs_chain and engine.saves_logs(request.options)):
        return []
    with suppress(HastewardError):
        saved = LogAccess(run, request, recovery.source, snapshot=backup.taken.id).options
        options = replace(saved, target=RecoveryTarget(latest=True))
        planned = engine.require(Capability.RECOVER).recover(
            context=context, cluster=request.cluster, options=options
        )
        member = backup.logs_chain.last.member
        live = engine.hooks.logs(context=context, cluster=request.cluster, member=member).databases()
        return [name for name in planned.databases or () if name not in live]
    return []


def _measure(
    run: Execution,
    request: ClusterRequest,
    backup: LastBackup,
    found: LiveData,
    counts: Callable[[LostData], bool],
) -> tuple[Sizes | None, tuple[str, ...]]:
    """Return the live sizes of the backup's databases, and the names of those that were not measured."""
    sizes = sizes_of(backup.manifest)
    without_rows = {loss.container for loss in found.losses if not loss.name}
    databases = [
        name
        for name in sizes.databases - without_rows
        if counts(LostData(DataKind.DATABASE, name, "", 0, None))
    ]
    chosen = []
    total = 0
    for name in sorted(databases, key=lambda name: (sizes.size(BackupPart(name)), name)):
        total += sizes.size(BackupPart(name))
        if total <= _MEASURED_BYTES and name in sizes.member_kinds:
            chosen.append(name)
    measured = None
    if chosen:
        with suppress(HastewardError):  # the result names them as unmeasured
            context = run.context(request)
            measured = measure_live(run.engine(request), context, request.cluster, backup.manifest, chosen)
    with_tables = {part.container for part, size in sizes.by_part.items() if part.member and size}
    unmeasured = with_tables.intersection(databases).difference(chosen if measured else ())
    return measured, tuple(sorted(unmeasured))
