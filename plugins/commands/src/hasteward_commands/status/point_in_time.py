"""Ask a cluster's engine whether the present can be recovered, as evidence for ``get status``."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from functools import cache, partial
from typing import TYPE_CHECKING

from hasteward.app.execution import Execution
from hasteward.app.output.report import as_hasteward_error
from hasteward.app.state import StateFile
from hasteward.app.threads import call_with_timeout, map_in_threads
from hasteward.cli.shared.selection import POINT_IN_TIME
from hasteward.config.resolve import Origin
from hasteward.domain.errors import DependencyError, HastewardError, Refused, Untried
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.reading import Absent, Known, Reading, Unread
from hasteward.domain.snapshots.gaps import truncate_text
from hasteward.domain.snapshots.listing import manifest_path
from hasteward.domain.suggestion import Flags
from hasteward.ports.request import Confirmation
from hasteward_monitoring.listings import Listings, RepositoryContents
from hasteward_monitoring.scheduling.evidence import Evidence, Fact, PointInTime, Stored, StoredAs
from hasteward_monitoring.scheduling.point_in_time import NO_BASE
from hasteward_pitr.domain.coverage import ServerWindow
from hasteward_pitr.port import RecoveryOptions, RecoveryWindow
from hasteward_pitr.queries import ARCHIVER_FAILS, listed_options

if TYPE_CHECKING:
    from hasteward.app.world import World
    from hasteward.cli.inputs import Inputs
    from hasteward.domain.cluster import ClusterRef
    from hasteward.ports.context import RestoreSource
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.logs import SavedChain
    from hasteward.ports.request import ClusterRequest

#: the annotation with which a user asks for point-in-time recovery, or declines it
WANTED = "point-in-time"
#: the annotation in which the operator publishes its last `RecoveryCheck`, as JSON
PUBLISHED = "last-recovery-check"
_OFF = "recovery.off"
_UNPUBLISHED = frozenset({"window", "archive"})
_CHECK_SECONDS = 60
_MAX_TEXT_BYTES = 600
_UNCHECKED = Unread("the server's own logs were not checked")
_NO_RECOVERY = Absent("there is no point-in-time recovery for this kind of cluster")
_BOOLEANS = dict.fromkeys(("true", "yes", "on", "1"), True)
_BOOLEANS |= dict.fromkeys(("false", "no", "off", "0"), False)


@dataclass(frozen=True, slots=True)
class RecoveryCheck:
    """Whether the present can be recovered. If it can, `code` is ""; otherwise it is the error's.

    With `unread`, the error has only kept the check from finding out. `has_archive` means that somebody has
    set up a WAL archive, now or before: to switch it off is one way to lose the recovery. `window` is the
    period that the server's own logs cover, and `archive` what they have without the server. Both change all
    the time, and are not published.
    """

    code: str = ""
    text: str = ""
    hint: str = ""
    unread: bool = False
    has_archive: bool = False
    window: Reading[ServerWindow] = field(default=_UNCHECKED, compare=False)
    archive: Stored | None = field(default=None, compare=False)

    @property
    def has_failing_archiver(self) -> bool:
        """Whether new WAL does not arrive in the archive."""
        return self.code == ARCHIVER_FAILS

    @property
    def has_reached_server(self) -> bool:
        """Whether the server has answered: with a window, or with the reason why it has none."""
        has_verdict = bool(self.code) and not self.unread and self.text != _UNSUPPORTED.text
        return has_verdict or isinstance(self.window, Known)

    @property
    def stored(self) -> tuple[Stored, ...]:
        """What the cluster's archive has, if there is one from which something may be recovered."""
        if self.archive:
            return (self.archive,)
        if not self.has_archive or isinstance(self.window, Known) or self.code in {_OFF, *NO_BASE}:
            return ()
        why = Unread(self.text or "it was not checked")
        return (Stored("the WAL archive", StoredAs.ARCHIVE, why, is_apart=None),)

    @classmethod
    def published(cls, cluster: FoundCluster) -> RecoveryCheck:
        """Read the operator's last check. Without a valid annotation, no problem is known."""
        with suppress(ValueError, TypeError, KeyError, RecursionError):
            stored = json.loads(cluster.annotation(PUBLISHED))
            return cls(
                code=str(stored["code"]),
                text=str(stored["text"]),
                hint=str(stored["hint"]),
                unread=bool(stored["unread"]),
                has_archive=bool(stored["has_archive"]),
            )
        return cls()

    @property
    def annotations(self) -> dict[str, str | None]:
        """The annotation with which the operator publishes this check; None removes it."""
        published = {name: value for name, value in asdict(self).items() if name not in _UNPUBLISHED}
        return {PUBLISHED: json.dumps(published) if self != RecoveryCheck() else None}

    def after(self, earlier: RecoveryCheck) -> RecoveryCheck:
        """Return this check with what an earlier one knew. A known problem outlasts a check that failed."""
        is_still_known = self.unread and earlier.code and not earlier.unread
        latest = earlier if is_still_known else self
        return replace(latest, has_archive=self.has_archive or earlier.has_archive)


_UNSUPPORTED = RecoveryCheck(_OFF, "there is none for this kind of cluster")


class _UnreadBackupsError(DependencyError):
    """The check needs the cluster's backups, but their repository cannot be read here."""


def check_recovery(
    world: World, request: ClusterRequest, listings: Listings | None = None, *, wanted: bool | None
) -> RecoveryCheck:
    """Check whether the present of a cluster can be recovered. Never raises, and changes nothing.

    `listings` show in which repository its backups are. `wanted` is the user's setting, if there is one.
    """
    if wanted is False:
        return RecoveryCheck()
    # a run of its own, because many clusters are checked at once, and its warnings would repeat the answer
    run = Execution("get status", world, Confirmation())
    listings = listings or Listings(run, _CHECK_SECONDS)
    try:
        # Without its cache, restic needs minutes for the index of years. It has a stall timeout of its own.
        check = call_with_timeout(
            partial(_check, run, request, listings, wanted=wanted),
            _CHECK_SECONDS,
            extension=lambda: _CHECK_SECONDS - listings.idle_seconds(),
        )
    except TimeoutError:
        check = RecoveryCheck("recovery.window", f"no answer within {_CHECK_SECONDS} s", unread=True)
    finally:
        run.release()
    text = truncate_text(run.recorder.clean(check.text), _MAX_TEXT_BYTES)
    window = check.window
    if check.code:
        window = Absent(text) if check.code == _OFF else Unread(text)
    return replace(check, text=text, hint=run.recorder.clean(check.hint), window=window)


def _check(
    run: Execution, request: ClusterRequest, listings: Listings, *, wanted: bool | None
) -> RecoveryCheck:
    """Ask the engine for the window of recovery, and classify its answer."""
    unsupported = _UNSUPPORTED if wanted else RecoveryCheck(window=_NO_RECOVERY)
    archives = False
    name = str(request.cluster)

    def has_saved_logs() -> bool:
        # Saved logs give a window too. To take them for an archive would demand one after they are retired.
        return any(contents.chains.get(name) for contents in listings)

    try:
        engine = run.plugins.engine(request.cluster.engine)
        layout = engine.layout(request.options)
        if not (layout.recovers and engine.supports("recovery_window")):
            return unsupported
        if request.via is None and not (layout.recovers_in_pods or wanted):
            return unsupported
        archives = engine.info.archives is not None and engine.info.archives(request.options)
        context = run.context(request)
        may_skip = engine.supports("skip_reason")
        if may_skip and engine.hooks.skip_reason(context=context, cluster=request.cluster):
            return RecoveryCheck()  # a standby: the primary's machine checks the archive
        if not layout.has_base_backups:
            _prefetch_manifest(listings, name)
        options = _monitoring_options(run, request, listings)
        window = engine.hooks.recovery_window(context=context, cluster=request.cluster, options=options)
    except _UnreadBackupsError:
        return RecoveryCheck()  # that has its own reason, and the server's logs were found in order
    except Exception as failure:  # noqa: BLE001  it must not hide the other clusters
        error = as_hasteward_error(failure)
        is_verdict = isinstance(error, Refused) and error.code.startswith("recovery.")
        # Other errors, such as a failed login, say nothing about an archive.
        has_logs = isinstance(error, Untried) or (is_verdict and error.code != _OFF)
        if error.code in NO_BASE and has_saved_logs():
            has_logs = False
        return RecoveryCheck(
            error.code, error.message, error.hint, unread=not is_verdict, has_archive=archives and has_logs
        )
    if window is None:
        return unsupported
    has_archive = archives and (window.archived is not None or not has_saved_logs())
    return _check_of_window(window, run.recorder.clean, has_archive=has_archive)


def _check_of_window(
    window: RecoveryWindow, clean: Callable[[str], str], *, has_archive: bool
) -> RecoveryCheck:
    """Return the check that has found a window. `clean` masks secrets."""
    source, archived = clean(window.source), window.archived
    if isinstance(archived, Unread):
        archived = Unread(truncate_text(clean(archived.reason), _MAX_TEXT_BYTES))
    is_apart = None if window.is_archive_on_server is None else not window.is_archive_on_server
    return RecoveryCheck(
        has_archive=has_archive,
        window=Known(ServerWindow(window.earliest, window.latest, window.logs_since, archived), source),
        archive=Stored(source, StoredAs.ARCHIVE, archived, is_apart) if archived else None,
    )


def _prefetch_manifest(listings: Listings, cluster: str) -> None:
    """Let restic read the newest backup's manifest while the saved logs are decoded and the server is asked.

    Without saved logs, the server may keep none, and the engine would not ask for a backup.
    """
    contents = _with_newest_backup(listings, cluster)
    if contents and cluster in contents.chains and (newest := contents.backups[cluster][0]).proven:
        path = manifest_path(newest.snapshot.path)
        listings.repository_of(contents).prefetch("read_small", newest.manifest_id, path)


def _with_newest_backup(
    repositories: Iterable[RepositoryContents], cluster: str
) -> RepositoryContents | None:
    holding = (contents for contents in repositories if contents.backups.get(cluster))
    return max(holding, key=lambda contents: contents.backups[cluster][0].snapshot.time, default=None)


def _monitoring_options(run: Execution, request: ClusterRequest, listings: Listings) -> RecoveryOptions:
    """Return options that give the engine the cluster's newest backups and its newest saved logs.

    Mostly both are in one repository. It is not listed again.
    """
    repositories = list(listings)
    name = str(request.cluster)

    @cache
    def options_at(location: str) -> RecoveryOptions:
        (contents,) = (contents for contents in repositories if contents.location == location)
        return listed_options(run, request, listings.repository_of(contents), contents.holdings(name))

    def chains() -> Iterable[SavedChain]:
        holding = [contents for contents in repositories if contents.chains.get(name)]
        if not holding:
            return ()
        newest = max(holding, key=lambda contents: contents.chains[name][0].until)
        return options_at(newest.location).chains()

    def backups() -> Iterable[RestoreSource]:
        if newest := _with_newest_backup(repositories, name):
            return options_at(newest.location).backups()
        if not repositories or any(contents.unread for contents in repositories):
            raise _UnreadBackupsError("its backups cannot be read")
        return ()

    return RecoveryOptions(backups=backups, chains=chains, monitoring=True)


def recovery_of_named(
    run: Execution,
    named: Mapping[str, Inputs],
    listings: Listings,
    checked: Callable[[ClusterRef, RecoveryCheck], None] = lambda *_: None,
) -> list[Evidence]:
    """Check the clusters of the configuration file, given by the names of their tables.

    `checked` is called with each check, including those that give no evidence.
    """
    world = replace(run.world, loaded=run.plugins)

    def evidence_of(name: str) -> Evidence:
        request = named[name].cluster()
        setting = named[name].settings.resolved(POINT_IN_TIME.name)
        wanted = None if setting.value is None else bool(setting.value)
        check = check_recovery(world, request, listings, wanted=wanted)
        check = _with_remembered_archive(request, check, wanted=wanted)
        checked(request.cluster, check)
        # A default for all clusters is meant for those that can have it, and not for directories.
        is_exempt = check == _UNSUPPORTED and setting.origin is not Origin.TABLE
        if is_exempt or (not check.code and wanted is not False):
            return Evidence(request.cluster, check.stored)
        flags = Flags(cluster=name) if name else request.cluster.flags
        fact = _fact(check, flags, f"{POINT_IN_TIME.name} = false in its config section", wanted=wanted)
        if _options_expect_recovery(run, request):
            fact = replace(fact, configured=True)
        return Evidence(request.cluster, (fact, *check.stored))

    return map_in_threads(list(named), evidence_of)


def _options_expect_recovery(run: Execution, request: ClusterRequest) -> bool:
    """Return whether the cluster has an engine option that only serves point-in-time recovery."""
    with suppress(HastewardError):
        expects = run.plugins.engine(request.cluster.engine).info.expects_recovery
        return expects is not None and expects(request.options)
    return False


def _with_remembered_archive(
    request: ClusterRequest, check: RecoveryCheck, *, wanted: bool | None
) -> RecoveryCheck:
    """Remember on this machine that the cluster has had an archive, until the user declines recovery."""
    file = StateFile("recovery", str(request.cluster), shlex.join(request.via.prefix if request.via else ()))
    had_archive = bool(file.read().get("has_archive"))
    has_archive = (had_archive or check.has_archive) and wanted is not False
    if has_archive != had_archive:
        with suppress(DependencyError):
            file.write({"has_archive": has_archive})
    return replace(check, has_archive=has_archive)


def wanted_by(cluster: FoundCluster) -> bool | None:
    """Return what the cluster's annotations say about point-in-time recovery; None if nothing."""
    if _BOOLEANS.get(cluster.annotation("exclude").strip().lower()):
        return False
    return _BOOLEANS.get(cluster.annotation(WANTED).strip().lower())


def recovery_of_listed(cluster: FoundCluster, check: RecoveryCheck) -> tuple[Fact, ...]:
    """Return the check of a cluster in Kubernetes as facts; nothing if there is nothing to say."""
    wanted = wanted_by(cluster)
    if cluster.paused or (not check.code and wanted is not False):
        return check.stored
    opt_out = f"the annotation {LABEL_PREFIX}{WANTED}=false"
    return (_fact(check, cluster.cluster.flags, opt_out, wanted=wanted), *check.stored)


def _fact(check: RecoveryCheck, flags: str, opt_out: str, *, wanted: bool | None) -> PointInTime:
    return PointInTime(
        code=check.code,
        text=check.text,
        hint=check.hint,
        flags=flags,
        opt_out=opt_out,
        wanted=wanted,
        configured=check.has_archive,
        unread=check.unread,
    )
