"""Query point-in-time recovery for commands that may have no repository."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING

from hasteward.app.output.report import as_hasteward_error
from hasteward.app.world import is_out_of_reach
from hasteward.domain.check import Check, CheckStatus
from hasteward.domain.errors import InvalidInput, Refused, Untried
from hasteward.domain.moment import format_moment
from hasteward.domain.reading import Known, Unread
from hasteward_pitr.port import RecoveryOptions, RecoveryTarget, RecoveryWindow

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.recovery.request import Holdings, PassedOver
    from hasteward.ports.context import RestoreSource
    from hasteward.ports.logs import SavedChain
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import ClusterRequest, RepositoryRequest
    from hasteward_pitr.recover.history import ClusterHistory
    from hasteward_pitr.recover.saved_logs import SavedRoute

#: the code of the refusal if new WAL does not arrive in the archive
ARCHIVER_FAILS = "recovery.archiver"
_ARCHIVE_FAULTS = frozenset({ARCHIVER_FAILS, "recovery.archive"})


@dataclass(frozen=True)
class LogAccess:
    """Access to a cluster's backups and saved logs. The repository is opened only if they are asked for.

    With `is_test`, the saved logs take the place of the server's, as long as they go on. So do those that
    continue the backup with the id `snapshot`.
    """

    run: Execution
    request: ClusterRequest
    repository: RepositoryRequest | None
    is_test: bool = False
    snapshot: str = ""

    @property
    def options(self) -> RecoveryOptions:
        """Recovery options that name no point in time."""
        only_saved = self.is_test or bool(self.snapshot)
        return RecoveryOptions(backups=self._backups, chains=self._chains, only_saved=only_saved)

    def earlier_logs(self) -> PassedOver | None:
        """Return the saved logs that end before those of the `options`."""
        return self._route.point.earlier if self._is_readable else None

    @property
    def _is_readable(self) -> bool:
        return self.repository is not None and not is_out_of_reach(self.repository)

    @cached_property
    def _history(self) -> ClusterHistory:
        from hasteward_pitr.recover.history import ClusterHistory

        if self.repository is None or not self._is_readable:
            raise InvalidInput(
                "the logs are replayed onto a backup, but no repository can be read here",
                hint="give --backups-path",
                code="setting.missing",
            )
        run, request = self.run, self.request
        opened = run.repository(self.repository)
        return ClusterHistory(run.engine(request), run.context(request), request.cluster, opened)

    @cached_property
    def _route(self) -> SavedRoute:
        from hasteward.domain.recovery.request import LATEST
        from hasteward_pitr.lineage import default_lineage
        from hasteward_pitr.recover.saved_logs import SavedRoute

        return SavedRoute(
            self._history, RecoveryTarget(), default_lineage(), self.snapshot or LATEST, is_test=self.is_test
        )

    def _chains(self) -> Iterable[SavedChain]:
        return self._route.saved_chains if self._is_readable or self.snapshot else ()

    def _backups(self) -> Iterable[RestoreSource]:
        return self._history.bases()


def untargeted_options(
    run: Execution, request: ClusterRequest, repository: RepositoryRequest | None, *, only_saved: bool = False
) -> RecoveryOptions:
    """Return recovery options that name no point in time, for example to ask for the recovery window.

    With `only_saved`, the saved logs take the place of the server's, as long as they go on.
    """
    return LogAccess(run, request, repository, is_test=only_saved).options


def listed_options(
    run: Execution, request: ClusterRequest, repository: Repository, listed: Holdings
) -> RecoveryOptions:
    """Return the options for monitoring, from what the caller has `listed` of the cluster in `repository`."""
    from hasteward_pitr.lineage import default_lineage
    from hasteward_pitr.recover.history import ClusterHistory
    from hasteward_pitr.recover.saved_logs import SavedRoute

    engine, context = run.engine(request), run.context(request)
    history = ClusterHistory(engine, context, request.cluster, repository, listed=listed)
    route = SavedRoute(history, RecoveryTarget(), default_lineage())
    return RecoveryOptions(backups=history.bases_to_monitor, chains=lambda: route.saved_chains)


def check_window(
    run: Execution,
    request: ClusterRequest,
    repository: RepositoryRequest | None = None,
    *,
    has_log_job: bool = False,
) -> Check | None:
    """Return a check that states the window of point-in-time recovery, or why there is no window.

    Returns None for data that has no transaction logs.
    """
    try:
        engine = run.engine(request)
        options = untargeted_options(run, request, repository)
        if not engine.supports("recovery_window"):
            return None
        context = run.context(request)
        window = engine.hooks.recovery_window(context=context, cluster=request.cluster, options=options)
    except Refused as refusal:
        is_off = refusal.code == "recovery.off"
        if is_off and has_log_job:  # the refusal's hint would advise adding that job
            return Check("recovery", "point-in-time recovery begins when the first logs are saved")
        state = "is off" if is_off else "needs attention"
        status = CheckStatus.OK if is_off else CheckStatus.WARNING
        if refusal.code in _ARCHIVE_FAULTS:
            status = CheckStatus.PROBLEM
        return Check("recovery", f"point-in-time recovery {state}: {refusal.message}", status, refusal.hint)
    except Exception as failure:  # noqa: BLE001  the rest of a triage must still be reported
        error = as_hasteward_error(failure)
        # Somebody has set up that archive, and nothing could be recovered from it.
        is_problem = isinstance(error, Untried) and _keeps_archive(run, request)
        status = CheckStatus.PROBLEM if is_problem else CheckStatus.SKIPPED
        return Check("recovery", f"the recovery window is not known: {error.message}", status, error.hint)
    if window is None:
        return None
    # rounded inwards, so that both times can be given to --at
    earliest = datetime.fromtimestamp(math.ceil(window.earliest.timestamp()), UTC)
    latest = max(earliest, window.latest.astimezone(UTC).replace(microsecond=0))
    text = (
        f"point-in-time recovery from {format_moment(earliest)} to {format_moment(latest)},"
        f" by {window.source}"
    )
    return Check("recovery", "; ".join([text, *_archive_notes(window), *window.notes]))


def _keeps_archive(run: Execution, request: ClusterRequest) -> bool:
    archives = run.engine(request).info.archives
    return archives is not None and archives(request.options)


def _archive_notes(window: RecoveryWindow) -> Iterable[str]:
    """Yield what of the window would be lost with the server."""
    if window.is_archive_on_server:
        yield "the archive is on the server's own machine"
    if isinstance(window.archived, Unread):
        yield f"it is not known how much of that is archived: {window.archived.reason}"
    elif isinstance(window.archived, Known) and window.archived.value < window.latest:
        yield f"the commits since {format_moment(window.archived.value)} are not archived yet"
