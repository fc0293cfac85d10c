"""Save the live data in the repository, for an engine that cannot keep it beside the restored data.

The copy has the type of a recovered snapshot, which every release knows: it can be restored by its id, is
never ``latest``, pushes out no backup, and expires.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.events import PhaseStarted, StepDone
from hasteward.domain.snapshots.identity import to_tag
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType, data_path
from hasteward.domain.snapshots.selection import WHOLE
from hasteward.domain.snapshots.tags import PRE_RESTORE
from hasteward.domain.suggestion import Hint, with_flags
from hasteward.pipelines.backup.run import base_tags, save_proven
from hasteward.pipelines.backup.sink import SnapshotSink
from hasteward.pipelines.common.approval import already_approved
from hasteward.pipelines.snapshots.hold import shared_lock
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.ownership import read_identifiers
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import DumpOptions, DumpProof, EngineContext, RestoreSource
from hasteward.ports.repository import Repository

_LIFETIME = timedelta(days=30)


@dataclass(slots=True)
class LiveCopy:
    """Implements `EngineContext.save_live_data`.

    `command` is the user's command, and `plain_command` restores the cluster without this run's options.
    """

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository
    command: str
    plain_command: str
    #: the command that restores the copy; "" until that is saved
    way_back: str = ""

    def save(
        self,
        *,
        check: Callable[[RestoreSource], None] | None = None,
        last_whole: str = "",
        is_whole: bool = True,
    ) -> str:
        """Dump the cluster under the restore's lock, and return the id of the proven snapshot."""
        context = self.context
        context.check_lease()
        context.reporter.emit(
            PhaseStarted("restore", "backing up the live data (--no-keep-old skips this)", of_live_data=True)
        )
        layout = self.engine.layout(context.options)
        tags = replace(
            base_tags(context, self.cluster, SnapshotType.RECOVERED, layout.format),
            reason=PRE_RESTORE,
            identity=to_tag(read_identifiers(self.engine, context, self.cluster)),
            selection=layout.tag(WHOLE),
            expires=(context.run.started + _LIFETIME).isoformat(),
        )
        path = data_path(self.cluster, layout.file)
        try:
            with shared_lock(self.repository):
                saved = save_proven(context, self.repository, path, tags, self._dump)
            if check:
                snapshot = Snapshot(saved.snapshot, context.run.started, path, tags, tree="")
                manifest = manifest_of(
                    self.repository, SnapshotEntry(snapshot, proven=True, manifest_id=saved.manifest)
                )
                check(StoredSections(context, self.repository, snapshot, lambda: manifest))
        except HastewardError as error:
            error.message = f"nothing was loaded, because the live data cannot be backed up: {error.message}"
            error.add_hint(
                Hint("to restore without a copy of it: ", with_flags(self.command, no_keep_old=True))
            )
            raise
        if not (is_whole or last_whole):
            return saved.snapshot
        self.way_back = with_flags(self.plain_command, snapshot=(last_whole or saved.snapshot)[:8])
        # Said now, because a run that is killed during the load prints nothing more.
        context.reporter.emit(StepDone("restore", Hint("the way back: ", self.way_back)))
        return saved.snapshot

    def _dump(self, sink: SnapshotSink) -> DumpProof:
        context = replace(self.context, approve=already_approved, reporter=sink.comparison)
        options = DumpOptions(flag_incomplete=sink.flag_incomplete)
        hooks = self.engine.require(Capability.DUMP)
        proof = hooks.dump(context=context, cluster=self.cluster, sink=sink, options=options)
        moment = {"time": context.run.started.isoformat(), "position": ""}
        return replace(proof, catalog=proof.catalog | {"recovered": moment})
