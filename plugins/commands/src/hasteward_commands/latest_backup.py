"""What ``latest`` means to a command that needs only the repository."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, SnapshotType, newest_proven
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.snapshots.catalog import find_snapshot, require_one_cluster
from hasteward.pipelines.snapshots.dump_choice import dump_filter

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.recovery.request import Holdings
    from hasteward.ports.repository import Repository


def snapshot_filter(inputs: Inputs) -> SnapshotFilter:
    """Return a filter for the backups that a restore with these settings would choose from.

    Settings that are not given do not narrow the filter.
    """
    engine_name, namespace, cluster = (
        inputs.settings.text(name) for name in ("engine", "namespace", "cluster")
    )
    wanted = SnapshotFilter(engine_name.lower(), namespace, cluster, SnapshotType.BACKUP)
    if engine := inputs.execution.plugins.engines.get(engine_name):
        engine.require(Capability.DUMP)
    if engine and namespace and cluster:
        with contextlib.suppress(InvalidInput):  # the options leave the kind of data open
            layout = engine.layout(inputs.settings.options())
            wanted = dump_filter(layout, ClusterRef(engine_name, namespace, cluster), None)
    return replace(wanted, selected=inputs.selection())


def latest_backup(
    run: Execution, repository: Repository, holdings: Holdings, reference: str, wanted: SnapshotFilter
) -> SnapshotEntry:
    """Return ``latest`` or ``latest-verified`` (the `reference`) of the only cluster that matches."""
    require_one_cluster(holdings.entries, wanted)
    if not (wanted.path or wanted.selected) and (newest := newest_proven(holdings.entries, wanted)):
        # the cluster's settings are unknown, so what its last backup leaves out is taken as intended
        selection = Selection.of(newest.snapshot.selection)
        wanted = replace(wanted, excluded=newest.snapshot.excluded, selected=selection)
    engine = run.plugins.engines.get(wanted.engine)
    selections = engine.info.selections if engine else None
    return find_snapshot(
        repository, reference, wanted, selections=selections, tell=run.recorder.emit, holdings=holdings
    )
