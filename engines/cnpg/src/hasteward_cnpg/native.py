"""Lets CloudNativePG make a backup through a Backup object, and waits for the result.

The object is created once, with a name derived from the run, and never deleted: backups of the operator
belong to its own retention. A failed Backup is final; the next run creates a new one.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NoReturn

from hasteward import (
    ApiNotFound,
    ClusterRef,
    EngineContext,
    HastewardError,
    Hint,
    Json,
    Known,
    NativeOutcome,
    PhaseStarted,
    Refused,
    RunFailed,
    StepDone,
    Suggestion,
    Wait,
    Warned,
    attempt,
    kubectl,
)
from hasteward_cnpg.collect.triage import cluster_body
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.facts.archive import archive_of
from hasteward_cnpg.facts.native import (
    BackupState,
    DeclaredMethod,
    Method,
    Phase,
    backup_body,
    backup_name,
    declared_methods,
    native_plan,
    parse_backup,
    stuck_backups,
)
from hasteward_cnpg.facts.objects import mapping, parse_cluster
from hasteward_cnpg.resources import BACKUPS, BARMAN_PLUGIN, HIBERNATION

_POLL_SECONDS = 1.0
#: seconds between progress messages


def native(context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
    """Create a Backup object with a method that the Cluster declares, and wait until the operator completes
    it.
    """
    body = cluster_body(context, cluster)
    facts = parse_cluster(body)
    if facts.hibernated:
        raise Refused(
            f"cluster {cluster.namespace}/{cluster.name} is hibernated, so its operator makes no backups",
            hint=commands.annotate(cluster, f"--overwrite {HIBERNATION}=off"),
            code="native.hibernated",
        )
    methods = declared_methods(body)
    method = _choose_method(context, cluster, methods)
    if method.method is Method.OBJECT_STORE and facts.archive_error:
        raise Refused(
            f"WAL archiving of cluster {cluster.namespace}/{cluster.name} fails ({facts.archive_error}), so a"
            " Backup would never start, and would block later ones",
            hint=Suggestion("triage", cluster.flags),
            code="native.archive_failing",
        )
    _check_not_blocked(context, cluster)
    name = backup_name(cluster, context.run.job)
    other_methods = [other for other in methods if other != method]
    if not context.approve(native_plan(cluster, name, method, other_methods)):
        return NativeOutcome(name, method.method.value, planned_only=True)
    _create_backup(context, cluster, backup_body(cluster, name, method, context.run.id))
    context.reporter.emit(StepDone("native", f"Backup {name} is created ({method})"))
    try:
        state = _BackupWatcher(context, cluster, name).until_completed()
    except KeyboardInterrupt:
        text = Hint(f"Backup {name} continues in the background: ", _show_backup_command(cluster, name))
        context.reporter.emit(Warned("native.goes_on", text))
        raise
    details = dict(state.details)
    archive = archive_of(body)
    if archive and archive.store and method.plugin == BARMAN_PLUGIN:
        # the plugin's Backups do not say where they are
        details.setdefault("serverName", archive.server)
    return NativeOutcome(name, method.method.value, state.member, state.started, state.stopped, details)


def _check_not_blocked(context: EngineContext, cluster: ClusterRef) -> None:
    """Raise RunFailed if a stuck Backup blocks all later ones. If Backups cannot be listed, assume none
    does.
    """
    listed = attempt("the Backups", lambda: context.kubernetes.list(BACKUPS, cluster.namespace))
    names = stuck_backups(cluster, listed.value) if isinstance(listed, Known) else []
    if names:
        raise _stuck_error(cluster, names)


def _stuck_error(cluster: ClusterRef, names: Sequence[str]) -> RunFailed:
    """Return the error for Backups that are stuck in walArchivingFailing, with the command to delete them."""
    delete = kubectl(f"delete backups.postgresql.cnpg.io {' '.join(names)} -n {cluster.namespace}")
    return RunFailed(
        f"Backup {', '.join(names)} is in walArchivingFailing: it has saved nothing and never starts, even"
        " when WAL archiving works again, and no later Backup starts until it is deleted",
        hint=delete,
        code="native.stuck",
    )


def _choose_method(
    context: EngineContext, cluster: ClusterRef, methods: Sequence[DeclaredMethod]
) -> DeclaredMethod:
    """Return the declared backup method that ``--native-method`` asks for, or the first if it is not
    given.
    """
    requested = str(context.options.get("native_method") or "")
    matching = [candidate for candidate in methods if not requested or candidate.method.value == requested]
    if matching:
        return matching[0]
    where = f"cluster {cluster.namespace}/{cluster.name}"
    if methods:
        available = ", ".join(str(candidate) for candidate in methods)
        raise Refused(
            f"{where} does not declare backup method {requested}, only {available}",
            hint="omit --native-method",
            code="native.not_declared",
        )
    raise Refused(
        f"{where} declares no backup method in spec.plugins or spec.backup",
        hint=Hint(Suggestion("backup", cluster.flags, method="dump"), "   (into the restic repository)"),
        code="native.not_declared",
    )


def _create_backup(context: EngineContext, cluster: ClusterRef, body: Json) -> None:
    """Create the Backup object, without a retry. If the answer was lost, check whether it was created."""
    name = str(body["metadata"]["name"])
    try:
        context.kubernetes.create(BACKUPS, cluster.namespace, body)
    except HastewardError as error:
        if not error.retryable:
            raise
        if not _was_created(context, cluster, body):
            raise type(error)(
                f"{error.message}: it is unknown whether Backup {name} was created",
                hint=_show_backup_command(cluster, name),
                code=error.code,
            ) from error


def _was_created(context: EngineContext, cluster: ClusterRef, body: Json) -> bool:
    """Return whether the Backup exists with all annotations of `body`, which shows that this run made it."""
    metadata = body["metadata"]
    try:
        existing = context.kubernetes.get(BACKUPS, cluster.namespace, str(metadata["name"]))
    except HastewardError:
        return False
    existing_annotations = mapping(mapping(existing.get("metadata")).get("annotations"))
    return all(item in existing_annotations.items() for item in metadata["annotations"].items())


def _show_backup_command(cluster: ClusterRef, name: str) -> str:
    return kubectl(f"get backups.postgresql.cnpg.io {name} -n {cluster.namespace} -o yaml")


class _BackupWatcher:
    """Polls the Backup until it ends, and tolerates a temporary outage of the API server."""

    def __init__(self, context: EngineContext, cluster: ClusterRef, name: str) -> None:
        """Watch the Backup object `name`. The timeouts for its start and for an API outage count from now."""
        self._context = context
        self._cluster = cluster
        self._name = name
        self._reported_status = ""
        now = context.clock.monotonic()
        self._started_at = now
        self._answered_at = now

    def until_completed(self) -> BackupState:
        """Poll until the Backup is completed, and return its state. Raise RunFailed if it fails or is
        stuck.
        """
        wait = Wait(self._context, "native", f"the operator to complete Backup {self._name}")
        while True:
            state = self._read()
            if state is not None:
                self._report_progress(state)
                match state.phase:
                    case Phase.COMPLETED:
                        return state
                    case Phase.FAILED:
                        self._raise_failure(state)
                    case Phase.STUCK:
                        raise _stuck_error(self._cluster, [self._name])
                    case Phase.WAITING:
                        self._check_start_timeout(state)
                    case Phase.WORKING:
                        pass
            wait.sleep(_POLL_SECONDS, f"it is {state.status}" if state else "the API server does not answer")

    def _read(self) -> BackupState | None:
        """Return the Backup's state, or None during an outage of the API server that is still tolerated."""
        now = self._context.clock.monotonic()
        try:
            body = self._context.kubernetes.get(BACKUPS, self._cluster.namespace, self._name)
        except ApiNotFound as error:
            raise RunFailed(
                f"Backup {self._name} was deleted before it was completed",
                hint="run the same command again",
                code="native.gone",
            ) from error
        except HastewardError as error:
            if error.retryable and now - self._answered_at < self._context.tuning.stall_seconds:
                return None
            raise type(error)(
                f"{error.message}; Backup {self._name} continues in the background",
                hint=_show_backup_command(self._cluster, self._name),
                code=error.code,
            ) from error
        self._answered_at = now
        return parse_backup(body)

    def _report_progress(self, state: BackupState) -> None:
        """Report the Backup's status when it changes."""
        now = self._context.clock.monotonic()
        if state.status == self._reported_status:
            return
        self._reported_status = state.status
        where = f" on {state.member}" if state.member else ""
        since = f", {now - self._started_at:.0f} s so far" if now > self._started_at else ""
        self._context.reporter.emit(
            PhaseStarted("native", f"Backup {self._name} is {state.status}{where}{since}")
        )

    def _check_start_timeout(self, state: BackupState) -> None:
        """Raise RunFailed if the Backup has been waiting for the operator for ``--heal-timeout`` or
        longer.
        """
        waited = self._context.clock.monotonic() - self._started_at
        if waited < self._context.tuning.heal_seconds:
            return
        _check_not_blocked(self._context, self._cluster)
        why = f" ({state.error})" if state.error else ""
        raise RunFailed(
            f"the operator has not started Backup {self._name} within {waited:.0f} s: it is"
            f" {state.status}{why};"
            " it is kept and will start when possible",
            hint=Hint("--heal-timeout waits longer; ", _show_backup_command(self._cluster, self._name)),
            code="native.not_begun",
        )

    def _raise_failure(self, state: BackupState) -> NoReturn:
        """Raise RunFailed with the operator's reason for the failure of the Backup."""
        where = f" on {state.member}" if state.member else ""
        again = "run the same command again after fixing the cause"
        why = state.error or f"the operator reports only {state.status!r}"
        raise RunFailed(
            f"Backup {self._name}{where} failed: {why}",
            hint=Hint(again, "; ", _show_backup_command(self._cluster, self._name)),
            code="native.failed",
        )
