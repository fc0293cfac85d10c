"""Look at a server of the recovered configuration, to see what the loss has done to it."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.domain.recovery.survival import (
    Fate,
    LiveData,
    Survival,
    is_saved_server,
    judge_survival,
    may_be_older_copy,
    narrowing_of,
)
from hasteward.domain.snapshots.identity import Identity
from hasteward.kit.reading import attempt, short
from hasteward.pipelines.logs.survey import check_seam
from hasteward.pipelines.snapshots.ownership import read_identity
from hasteward.pipelines.snapshots.sections import StoredSections, StoredTree

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import ClusterRequest
    from hasteward_hosts.first_config.former_config import LastBackup


class Look(NamedTuple):
    """A server's fate. With the settings in `narrowing`, a restore leaves alone what is whole.

    A survivor may still have `emptied` tables, or be an older copy of itself.
    """

    survival: Survival
    narrowing: Mapping[str, Value]
    emptied: tuple[str, ...] = ()
    may_be_older: bool = False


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
    is_in_log = None
    chain = backup.logs_chain
    if chain and is_saved_server(saved, live) and engine.saves_logs(request.options):
        with suppress(HastewardError):  # a log that is off or unreadable proves nothing
            log = engine.hooks.logs(context=context, cluster=request.cluster, member=chain.last.member)
            broken = check_seam(log, chain)
            is_in_log = broken.has_data if broken else True
            saved = replace(saved, is_broken=not is_in_log)
    survival = judge_survival(saved, live, data, is_in_log=is_in_log)
    look = Look(survival, narrowing_of(saved, identity, data, is_in_log=is_in_log))
    if survival.fate is Fate.SURVIVED and isinstance(data, Known):
        may_be_older = may_be_older_copy(saved, live, is_in_log=is_in_log)
        return look._replace(emptied=data.value.emptied, may_be_older=may_be_older)
    return look
