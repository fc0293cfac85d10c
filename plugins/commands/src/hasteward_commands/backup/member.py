"""Save the data of one member: a dump, or its files if its server is down."""

from __future__ import annotations

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.events import Warned
from hasteward.pipelines.backup.escrow import Escrow, can_capture_instead
from hasteward.pipelines.backup.run import BackupOptions, BackupResult, backup, dry_run_result
from hasteward.pipelines.common.approval import guarded
from hasteward.pipelines.snapshots.hold import write_hold
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import Repository


def save_member(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    options: BackupOptions,
) -> BackupResult:
    """Make a backup. If the member `options.instance` is down, capture its files instead of dumping it."""
    try:
        return backup(engine, context, cluster, repository, options)
    except HastewardError as error:
        if options.instance is None or not can_capture_instead(engine, error):
            raise
        text = f"{error.message}; its files are captured instead"
        context.reporter.emit(
            Warned(
                "backup.files_instead",
                f"{text}; they do not count as the cluster's backup, so also back up without -i",
            )
        )
    with guarded(context, hold=write_hold(repository), lock=cluster) as leased:
        captures = Escrow(engine, leased, cluster, repository)
        engine.hooks.capture(context=leased, cluster=cluster, captures=captures, instance=options.instance)
    return captures.saved or dry_run_result()
