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
    Json,
    Known,
    NativeOutcome,
    PhaseStarted,
    Refused,
    RunFailed,
    StepDone,
    Warned,
    attempt,
)
from hasteward_cnpg.collect import cluster_body
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.facts.archive import archive_of
from hasteward_cnpg.facts.native import (
    BackupState,
    Declared,
    Method,
    Phase,
    backup_body,
    backup_name,
    declared,
    native_plan,
    parse_backup,
    stuck_backups,
)
from hasteward_cnpg.facts.objects import mapping, parse_cluster
from hasteward_cnpg.resources import BACKUPS, BARMAN_PLUGIN, HIBERNATION

_POLL_SECONDS = 1.0
#: seconds between progress messages
_REPORT_SECONDS = 60.0


def native(context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
    """Create a Backup with the declared method and wait for its end."""
    body = cluster_body(context, cluster)
    facts = parse_cluster(body)
    if facts.hibernated:
        raise Refused(
            f"cluster {cluster.namespace}/{cluster.name} is hibernated, so its operator makes no backups",
            hint=commands.annotate(cluster, f"--overwrite {HIBERNATION}=off"),
            code="native.hibernated",
        )
    methods = declared(body)
    method = _chosen(context, cluster, methods)
    if method.method is Method.OBJECT_STORE and facts.archive_error:
        raise Refused(
            f"WAL archiving of cluster {cluster.namespace}/{cluster.name} fails ({facts.archive_error}), so a"
            " Backup would never start, and would block later ones",
            hint=f"hasteward triage {cluster.flags}",
            code="native.archive_failing",
        )
    _check_not_blocked(context, cluster)
    name = backup_name(cluster, context.run.job)
    others = [one for one in methods if one != method]
    if not context.approve(native_plan(cluster, name, method, others)):
        return NativeOutcome(name, method.method.value, planned_only=True)
    _create(context, cluster, backup_body(cluster, name, method, context.run.id))
    context.reporter.emit(StepDone("native", f"Backup {name} is created ({method})"))
    try:
        state = _Watch(context, cluster, name).until_completed()
    except KeyboardInterrupt:
        text = f"Backup {name} continues in the background: {_look(cluster, name)}"
        context.reporter.emit(Warned("native.goes_on", text))
        raise
    member, details = state.member, dict(state.details)
    archive = archive_of(body)
    if archive and archive.store and method.plugin == BARMAN_PLUGIN:
        # the plugin's Backups do not say where they are
        details.setdefault("serverName", archive.server)
    return NativeOutcome(name, method.method.value, member, state.started, state.stopped, details)


def _check_not_blocked(context: EngineContext, cluster: ClusterRef) -> None:
    """Raises RunFailed if a Backup is stuck. If the Backups cannot be listed, ours is tried."""
    listed = attempt("the Backups", lambda: context.kubernetes.list(BACKUPS, cluster.namespace))
    names = stuck_backups(cluster, listed.value) if isinstance(listed, Known) else []
    if names:
        raise _stuck(cluster, names)


def _stuck(cluster: ClusterRef, names: Sequence[str]) -> RunFailed:
    delete = f"kubectl delete backups.postgresql.cnpg.io {' '.join(names)} -n {cluster.namespace}"
    return RunFailed(
        f"Backup {', '.join(names)} is in walArchivingFailing: it has saved nothing and never starts, even"
        " when WAL archiving works again, and no later Backup starts until it is deleted",
        hint=delete,
        code="native.stuck",
    )


def _chosen(context: EngineContext, cluster: ClusterRef, methods: Sequence[Declared]) -> Declared:
    wish = str(context.options.get("native_method") or "")
    found = [one for one in methods if not wish or one.method.value == wish]
    if found:
        return found[0]
    where = f"cluster {cluster.namespace}/{cluster.name}"
    if methods:
        has = ", ".join(str(one) for one in methods)
        raise Refused(
            f"{where} does not declare backup method {wish}, only {has}",
            hint="omit --native-method",
            code="native.not_declared",
        )
    raise Refused(
        f"{where} declares no backup method in spec.plugins or spec.backup",
        hint=f"hasteward backup {cluster.flags} --method dump   (into the restic repository)",
        code="native.not_declared",
    )


def _create(context: EngineContext, cluster: ClusterRef, body: Json) -> None:
    """Create it once. If the answer was lost, check whether the object exists."""
    name = str(body["metadata"]["name"])
    try:
        context.kubernetes.create(BACKUPS, cluster.namespace, body)
    except HastewardError as error:
        if not error.retryable:
            raise
        if not _is_ours(context, cluster, body):
            raise type(error)(
                f"{error.message}: it is unknown whether Backup {name} was created",
                hint=_look(cluster, name),
                code=error.code,
            ) from error


def _is_ours(context: EngineContext, cluster: ClusterRef, body: Json) -> bool:
    metadata = body["metadata"]
    try:
        found = context.kubernetes.get(BACKUPS, cluster.namespace, str(metadata["name"]))
    except HastewardError:
        return False
    given = mapping(mapping(found.get("metadata")).get("annotations"))
    return bool(given.items() >= metadata["annotations"].items())


def _look(cluster: ClusterRef, name: str) -> str:
    return f"kubectl get backups.postgresql.cnpg.io {name} -n {cluster.namespace} -o yaml"


class _Watch:
    """Polls the Backup until it ends, and tolerates a temporary outage of the API server."""

    def __init__(self, context: EngineContext, cluster: ClusterRef, name: str) -> None:
        self._context = context
        self._cluster = cluster
        self._name = name
        self._status = ""
        now = context.clock.monotonic()
        self._begun = self._told = self._answered = now

    def until_completed(self) -> BackupState:
        """The state after success. Raises RunFailed with the operator's message otherwise."""
        while True:
            state = self._read()
            if state is not None:
                self._tell(state)
                match state.phase:
                    case Phase.COMPLETED:
                        return state
                    case Phase.FAILED:
                        self._failed(state)
                    case Phase.STUCK:
                        raise _stuck(self._cluster, [self._name])
                    case Phase.WAITING:
                        self._expect_begin(state)
                    case Phase.WORKING:
                        pass
            self._context.clock.sleep(_POLL_SECONDS)

    def _read(self) -> BackupState | None:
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
            if error.retryable and now - self._answered < self._context.tuning.stall_seconds:
                return None
            raise type(error)(
                f"{error.message}; Backup {self._name} continues in the background",
                hint=_look(self._cluster, self._name),
                code=error.code,
            ) from error
        self._answered = now
        return parse_backup(body)

    def _tell(self, state: BackupState) -> None:
        now = self._context.clock.monotonic()
        if state.status == self._status and now - self._told < _REPORT_SECONDS:
            return
        self._status, self._told = state.status, now
        where = f" on {state.member}" if state.member else ""
        since = f", {now - self._begun:.0f} s so far" if now > self._begun else ""
        self._context.reporter.emit(
            PhaseStarted("native", f"Backup {self._name} is {state.status}{where}{since}")
        )

    def _expect_begin(self, state: BackupState) -> None:
        waited = self._context.clock.monotonic() - self._begun
        if waited < self._context.tuning.heal_seconds:
            return
        _check_not_blocked(self._context, self._cluster)
        why = f" ({state.error})" if state.error else ""
        raise RunFailed(
            f"the operator has not started Backup {self._name} within {waited:.0f} s: it is"
            f" {state.status}{why};"
            " it is kept and will start when possible",
            hint=f"--heal-timeout waits longer; {_look(self._cluster, self._name)}",
            code="native.not_begun",
        )

    def _failed(self, state: BackupState) -> NoReturn:
        where = f" on {state.member}" if state.member else ""
        again = "run the same command again after fixing the cause"
        why = state.error or f"the operator reports only {state.status!r}"
        raise RunFailed(
            f"Backup {self._name}{where} failed: {why}",
            hint=f"{again}; {_look(self._cluster, self._name)}",
            code="native.failed",
        )
