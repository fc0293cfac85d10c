"""Look at a server of the recovered configuration, to see what the loss has done to it."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from hasteward.domain.reading import Known, Reading, Unread
from hasteward.domain.recovery.survival import LiveData, Survival, judge_survival, narrowing_of
from hasteward.domain.snapshots.identity import Identity
from hasteward.kit.reading import attempt, short
from hasteward.pipelines.snapshots.ownership import read_identity
from hasteward.pipelines.snapshots.sections import StoredSections, StoredTree

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import ClusterRequest
    from hasteward_hosts.first_config.former_config import LastBackup


class Look(NamedTuple):
    """A server's fate. With the settings in `narrowing`, a restore leaves alone what is whole."""

    survival: Survival
    narrowing: Mapping[str, Value]


def look_at(run: Execution, repository: Repository, request: ClusterRequest, backup: LastBackup) -> Look:
    """Compare a server with the newest data that was saved of it. Nothing is changed."""
    engine = run.engine(request)
    context = short(run.context(request))
    identity = read_identity(engine, context, request.cluster)
    live = identity or Identity()
    data: Reading[LiveData]
    if engine.supports("compare_live"):
        stored = StoredTree if backup.snapshot.is_tree else StoredSections
        source = stored(context, repository, backup.snapshot, lambda: backup.manifest)
        compare = partial(engine.hooks.compare_live, context=context, cluster=request.cluster, source=source)
        data = attempt("it could not be read", compare)
    elif isinstance(live.data, Known):
        missing = ("its data",) if live.empty and not backup.snapshot.empty else ()
        data = Known(LiveData(live.empty, missing), live.data.source)
    else:
        data = live.data if isinstance(live.data, Unread) else Unread("its engine cannot tell")
    saved = backup.newest_state
    return Look(judge_survival(saved, live, data), narrowing_of(saved, identity, data))
