"""The policy of a cluster: its BackupPolicy, and the annotations on its object.

Invalid values raise no error. Each is described in `problems` and replaced by the safer choice: no automatic
repair, no fewer backups than the BackupPolicy asks for, and no removal of backups that it keeps.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from enum import StrEnum
from functools import lru_cache

from hasteward.domain.backups.retention_policy import Policy as Retention
from hasteward.domain.errors import InvalidInput
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.option import MOST_SECONDS
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward_monitoring.scheduling.schedule import UTC_ZONE, Schedule, time_zone

#: clusters with the same policy share the schedules of their repositories
_parse_schedule = lru_cache(maxsize=4096)(Schedule.parse)

#: the prefix of all annotations
PREFIX = LABEL_PREFIX
#: disables a schedule; in an annotation, it also overrides the schedule of the BackupPolicy
NEVER = "never"
_DEFAULT_RETENTION = Retention()
_COUNTS = ("last", "daily", "weekly", "monthly", "yearly")
#: the annotations that users set; the operator writes the others with this prefix
SETTINGS = (
    "policy",
    "exclude",
    "suspend",
    "mode",
    "backup-schedule",
    "logs-schedule",
    "triage-schedule",
    "verify-schedule",
    "native-verify-schedule",
    "repositories",
    "databases",
    "exclude-databases",
    "exclude-table-data",
    *(f"retention-keep-{count}" for count in _COUNTS),
    "retention-keep-after-loss",
    "retention-keep-logs",
    "heal-timeout",
    "delete-timeout",
    "restore-to",
    "accept-gaps",
    "may-shrink",
    "point-in-time",
)
#: used if a schedule is invalid
_FALLBACK_SCHEDULES = {"backup": "H H * * *", "logs": "H/5 * * * *", "triage": "H/15 * * * *"}
#: how similar an unknown annotation must be to a known one to count as misspelt, from 0 to 1
_SIMILARITY = 0.8
#: the maximum length of a value in a message
_MAX_QUOTED = 60
_TRUE = frozenset({"true", "yes", "on", "1"})
_FALSE = frozenset({"false", "no", "off", "0", ""})


class Mode(StrEnum):
    """What the operator may do. `DISABLED` disables everything, including backups."""

    TRIAGE = "triage"
    REPAIR = "repair"
    DISABLED = "disabled"


class Method(StrEnum):
    """Who makes the backups: hasteward, the database's own operator, or both."""

    DUMP = "dump"
    NATIVE = "native"
    BOTH = "both"


@dataclass(frozen=True, slots=True)
class PolicySpec:
    """The values of a BackupPolicy as they were written. An empty schedule is disabled."""

    backup_schedule: str = ""
    triage_schedule: str = ""
    verify_schedule: str = ""
    check_schedule: str = ""
    prune_schedule: str = "H H * * *"
    time_zone: str = UTC_ZONE
    mode: Mode = Mode.TRIAGE
    suspend: bool = False
    method: Method = Method.DUMP
    repositories: tuple[str, ...] = ()
    copy_to: tuple[str, ...] = ()
    keep_last: int = _DEFAULT_RETENTION.last
    keep_daily: int = _DEFAULT_RETENTION.daily
    keep_weekly: int = _DEFAULT_RETENTION.weekly
    keep_monthly: int = _DEFAULT_RETENTION.monthly
    keep_yearly: int = _DEFAULT_RETENTION.yearly
    keep_within: str = ""
    verify_namespace: str = "hasteward-drills"
    heal_timeout: int = 600
    delete_timeout: int = 300
    verify_pull_secrets: tuple[str, ...] = ()
    native_verify_schedule: str = ""
    keep_after_loss: int = _DEFAULT_RETENTION.after_loss
    keep_logs: int = _DEFAULT_RETENTION.logs
    logs_schedule: str = ""
    logs_may_contain: tuple[str, ...] = ()


#: used if the BackupPolicy does not exist
_MISSING_SPEC = PolicySpec(prune_schedule="")


@dataclass(frozen=True, slots=True)
class Maintenance:
    """When a repository is checked and pruned. None disables a schedule."""

    repository: str
    check: Schedule | None = None
    prune: Schedule | None = None


@dataclass(frozen=True, slots=True)
class PolicyGap:
    """A fault of a policy that stops a task from being scheduled at all. Unrelated to a `BackupGap`."""

    code: str
    text: str


@dataclass(frozen=True, slots=True)
class ClusterPolicy:
    """The policy of one cluster. None disables a schedule.

    `policy` is the name of the BackupPolicy. Backups are stored in `repositories`, and copied from the first
    of them to `copy_to`. `upkeep` has the check and prune schedules of all these repositories. If `retention`
    is None, it is not known, and no backup of the cluster may be removed.

    `problems` describe invalid values; a problem that stops a task altogether is also in `gaps`. `accepted`
    has the ids from the annotation ``accept-gaps``, which are about data that backups lack.
    """

    policy: str
    mode: Mode = Mode.TRIAGE
    suspended: bool = False
    method: Method = Method.DUMP
    backup: Schedule | None = None
    triage: Schedule | None = None
    verify: Schedule | None = None
    verify_namespace: str = ""
    repositories: tuple[str, ...] = ()
    copy_to: tuple[str, ...] = ()
    upkeep: tuple[Maintenance, ...] = ()
    retention: Retention | None = field(default_factory=Retention)
    heal_seconds: float = 600.0
    delete_seconds: float = 300.0
    problems: tuple[str, ...] = ()
    gaps: tuple[PolicyGap, ...] = ()
    time_zone: str = UTC_ZONE
    selection: Selection = WHOLE
    verify_pull_secrets: tuple[str, ...] = ()
    accepted: tuple[str, ...] = ()
    native_verify: Schedule | None = None
    may_shrink: tuple[str, ...] = ()
    #: whether the cluster has logs that can be saved; its recoveries then start from a dump
    saves_logs: bool = False
    logs: Schedule | None = None
    #: only from the BackupPolicy, so that a tenant cannot have the changes of other tenants saved
    logs_may_contain: tuple[str, ...] = ()

    @property
    def active(self) -> bool:
        """Whether the operator does anything for the cluster."""
        return not self.suspended and self.mode is not Mode.DISABLED


def cluster_policy(
    policies: Mapping[str, PolicySpec], annotations: Mapping[str, str], cluster: str
) -> ClusterPolicy | None:
    """Combine a cluster's BackupPolicy with the annotations on its object, which override the policy.

    Return None if the cluster names no policy or is excluded. `policies` are all BackupPolicies by name.
    Invalid values raise nothing, and are listed in `problems`. An ``H`` in a schedule stands for a value
    derived from the name `cluster`, so that not all clusters run at once.
    """
    reader = _AnnotationReader(annotations)
    name = policy_name(annotations)
    if not name or reader.flag("exclude"):
        return None
    spec = policies.get(name)
    if spec is None:
        reader.report_invalid("policy", "is not an existing BackupPolicy; only the other annotations apply")
        reader.gaps.append(PolicyGap("policy.gone", f"there is no valid BackupPolicy {name[:_MAX_QUOTED]}"))
        reader.ambiguous = True
        spec = _MISSING_SPEC
    zone = _zone(reader, spec)
    repositories = _repositories(reader, spec)
    copy_to = tuple(
        repository for repository in dict.fromkeys(spec.copy_to) if repository not in repositories
    )
    backup = _schedule(reader, "backup", spec.backup_schedule, zone, cluster)
    if backup and not repositories and spec.method is not Method.NATIVE:
        reader.problems.append(f"BackupPolicy {name}: no repository is set, so no backups are made")
        reader.mark_last_as_gap("policy.no_repository")
    selection = _selection(reader)
    reader.flag("point-in-time")  # only validated here; the check of recovery reads it
    reader.find_misspelt()
    return ClusterPolicy(
        policy=name,
        suspended=reader.flag("suspend") or spec.suspend,
        method=spec.method,
        backup=backup,
        logs=_schedule(reader, "logs", spec.logs_schedule, zone, cluster),
        logs_may_contain=spec.logs_may_contain,
        triage=_schedule(reader, "triage", spec.triage_schedule, zone, cluster),
        verify=_schedule(reader, "verify", spec.verify_schedule, zone, cluster),
        native_verify=_schedule(reader, "native-verify", spec.native_verify_schedule, zone, cluster),
        verify_namespace=spec.verify_namespace,
        verify_pull_secrets=spec.verify_pull_secrets,
        repositories=repositories,
        copy_to=copy_to,
        upkeep=tuple(
            _maintenance(reader, spec, zone, repository) for repository in (*repositories, *copy_to)
        ),
        retention=None if spec is _MISSING_SPEC else _retention(reader, spec),
        heal_seconds=reader.seconds("heal-timeout", spec.heal_timeout),
        delete_seconds=reader.seconds("delete-timeout", spec.delete_timeout),
        accepted=_accepted_gap_ids(reader),
        mode=_mode(reader, spec.mode),  # last, because any ambiguous annotation disables repairs
        problems=tuple(dict.fromkeys(reader.problems)),
        gaps=tuple(dict.fromkeys(reader.gaps)),
        time_zone=zone,
        selection=selection,
        may_shrink=_names(reader, "may-shrink"),
    )


def belongs_to(operator: str, labels: Mapping[str, str]) -> bool:
    """Return whether a BackupPolicy or BackupRepository with these labels is meant for an operator.

    If several operators are installed, the label ``operator`` assigns an object to the operator in that
    namespace. An object without the label is for all. `operator` is our namespace; "" matches everything.
    """
    return not operator or labels.get(f"{PREFIX}operator", operator) == operator


def policy_name(annotations: Mapping[str, str]) -> str:
    """Return the name of the BackupPolicy in a cluster's annotations, or "" if they name none."""
    return _AnnotationReader(annotations).text("policy").lower()


def is_uncovered(annotations: Mapping[str, str]) -> bool:
    """Return whether a cluster names no policy, was never managed, and is not excluded on purpose."""
    reader = _AnnotationReader(annotations)
    return not (reader.text("policy") or reader.text("managed") or reader.flag("exclude"))


def lost_policy(annotations: Mapping[str, str]) -> ClusterPolicy | None:
    """Return the placeholder policy of a managed cluster whose annotation ``policy`` has disappeared.

    It schedules nothing, and has a gap which reports that the backups have stopped. Return None if the
    cluster is excluded on purpose.
    """
    reader = _AnnotationReader(annotations)
    if reader.flag("exclude"):
        return None
    text = (
        f"the annotation {PREFIX}policy is gone, so nothing is backed up. Set it again where the object is"
        f" declared, for example in Git; if this was intended, set {PREFIX}exclude=true"
    )
    return ClusterPolicy(
        "",
        mode=_mode(reader, Mode.TRIAGE),
        suspended=reader.flag("suspend"),
        retention=None,
        accepted=_accepted_gap_ids(reader),
        gaps=(PolicyGap("policy.annotation_gone", text),),
    )


@dataclass(slots=True)
class _AnnotationReader:
    """The annotations of a cluster's object. Reading an invalid one adds to `problems`.

    `ambiguous` is set if an invalid annotation may have been meant to stop the operator.
    """

    values: Mapping[str, str]
    problems: list[str] = field(default_factory=list)
    gaps: list[PolicyGap] = field(default_factory=list)
    ambiguous: bool = False

    def mark_last_as_gap(self, code: str) -> None:
        """Also record the most recent problem as a gap: because of it, some task is not done at all."""
        self.gaps.append(PolicyGap(code, self.problems[-1]))

    def text(self, name: str) -> str:
        """Return the annotation's value without surrounding whitespace, or "" if it is missing."""
        return self.values.get(PREFIX + name, "").strip()

    def report_invalid(self, name: str, why: str) -> None:
        """Add a problem with the value of an annotation."""
        self.problems.append(f"annotation {PREFIX}{name}: {self.text(name)[:_MAX_QUOTED]!r} {why}")

    def flag(self, name: str) -> bool:
        """Return whether the annotation is true.

        An invalid value counts as false, but disables automatic repairs: it may have been meant to stop the
        operator.
        """
        value = self.text(name).lower()
        if value not in _TRUE | _FALSE:
            self.ambiguous = True
            self.report_invalid(
                name, "is neither true nor false; automatic repairs are disabled until it is corrected"
            )
        return value in _TRUE

    def count(self, name: str, default: int) -> int:
        """Return the annotation as a number, or `default` if it is missing or invalid."""
        value = self.text(name)
        if re.fullmatch("[0-9]{1,9}", value):
            return int(value)
        if value:
            self.report_invalid(name, "is not a number")
        return default

    def seconds(self, name: str, default: int) -> int:
        """Return the annotation as a timeout in seconds, or `default` if it is missing, invalid or 0.

        A timeout above the range of the setting is shortened, because the Jobs would refuse it.
        """
        value = self.count(name, default)
        if value == 0:
            self.report_invalid(name, "is too short")
            value = default
        return min(value, MOST_SECONDS)

    def schedule(self, place: str, text: str, zone: str, name: str) -> Schedule | None:
        """Parse the cron schedule `text`. If it is invalid, add a problem and return None.

        `place` names the annotation or field in that problem. The values of ``H`` are derived from `name`.
        """
        try:
            return _parse_schedule(text, zone, name)
        except InvalidInput as error:
            self.problems.append(f"{place}: {error.message}; {error.hint}")
            return None

    def find_misspelt(self) -> None:
        """Add a problem for each unknown annotation that is similar to a known one.

        This also disables automatic repairs, because the annotation may have been meant to stop the operator.
        """
        for key in self.values:
            meant = _intended_setting(key.removeprefix(PREFIX)) if key.startswith(PREFIX) else ""
            if meant:
                self.ambiguous = True
                self.problems.append(f"unknown annotation {key}; did you mean {meant}?")


@lru_cache(maxsize=1024)
def _intended_setting(name: str) -> str:
    """Return the setting that a misspelt name resembles; "" if the name is correct or resembles none."""
    if name in SETTINGS:
        return ""
    matches = get_close_matches(name, SETTINGS, n=1, cutoff=_SIMILARITY)
    return matches[0] if matches else ""


def _mode(reader: _AnnotationReader, default: Mode) -> Mode:
    """Return the mode from the annotation, or else `default`.

    If any annotation is ambiguous, ``repair`` is lowered to ``triage``, because the user may have meant to
    stop the operator.
    """
    value = reader.text("mode").lower()
    mode = default
    if value in tuple(Mode):
        mode = Mode(value)
    elif value:
        reader.ambiguous = True
        why = f"is not one of {', '.join(Mode)}; automatic repairs are disabled until it is corrected"
        reader.report_invalid("mode", why)
    return Mode.TRIAGE if reader.ambiguous and mode is Mode.REPAIR else mode


def _zone(reader: _AnnotationReader, spec: PolicySpec) -> str:
    """Return the policy's time zone. If it is invalid, add a problem and return UTC."""
    try:
        return time_zone(spec.time_zone)
    except InvalidInput as error:
        reader.problems.append(f"{_field_label(reader, 'timeZone')}: {error.message}; {UTC_ZONE} is used")
        return UTC_ZONE


def _field_label(reader: _AnnotationReader, name: str) -> str:
    """Return how a message refers to a field of the cluster's BackupPolicy."""
    return f"BackupPolicy {reader.text('policy').lower()}: spec.{name}"


def _schedule(reader: _AnnotationReader, kind: str, default: str, zone: str, cluster: str) -> Schedule | None:
    """Return the schedule for a kind of task: from the annotation, or else the BackupPolicy's `default`.

    Return None if the task is disabled. If only invalid schedules are set, backups, logs and triages get a
    fallback schedule, so that a typo does not stop them. Other tasks are then reported as a gap.
    """
    field_name = f"{kind}Schedule".replace("-verify", "Verify")
    places = {
        f"annotation {PREFIX}{kind}-schedule": reader.text(f"{kind}-schedule"),
        _field_label(reader, field_name): default.strip(),
    }
    configured = {place: text for place, text in places.items() if text}
    for place, text in configured.items():
        if text.lower() == NEVER:
            return None
        schedule = reader.schedule(place, text, zone, f"{cluster} {kind}")
        if schedule:
            return schedule
    if not configured:
        return None
    if kind not in _FALLBACK_SCHEDULES:
        reader.mark_last_as_gap("policy.schedule")
        return None
    return Schedule.parse(_FALLBACK_SCHEDULES[kind], zone, f"{cluster} {kind}")


def _repositories(reader: _AnnotationReader, spec: PolicySpec) -> tuple[str, ...]:
    """Return the repositories from the annotation, or else from the BackupPolicy.

    If the annotation is partly invalid, both are used, so that a typo does not lead to fewer backups.
    """
    names = re.findall(r"[^\s,]+", reader.text("repositories").lower())
    repositories = [name for name in names if re.fullmatch("[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?", name)]
    is_invalid = repositories != names
    if is_invalid:
        reader.report_invalid(
            "repositories", "is not a list of BackupRepositories; those of the policy are also used"
        )
    if is_invalid or not names:
        repositories += spec.repositories
    return tuple(dict.fromkeys(repositories))


def _names(reader: _AnnotationReader, annotation: str) -> tuple[str, ...]:
    """Return the distinct names or patterns that an annotation lists.

    They may contain spaces, so only commas and line breaks separate them.
    """
    names = [name.strip() for name in re.split(r"[,\n]", reader.text(annotation))]
    return tuple(dict.fromkeys(name for name in names if name))


def _selection(reader: _AnnotationReader) -> Selection:
    """Return what the annotations select for backups. If they contradict each other, select everything."""
    selection = Selection(
        databases=_names(reader, "databases"),
        exclude_databases=_names(reader, "exclude-databases"),
        exclude_table_data=_names(reader, "exclude-table-data"),
    )
    if not all(selection.holds(database) for database in selection.databases):
        reader.report_invalid("exclude-databases", "names a selected database; everything is backed up")
        return WHOLE
    return selection


def _accepted_gap_ids(reader: _AnnotationReader) -> tuple[str, ...]:
    """Return the gap ids in the annotation ``accept-gaps``, such as ``1a2b3c4d,5e6f7a8b``."""
    words = re.findall(r"[^\s,+]+", reader.text("accept-gaps"))
    ids = [word for word in words if re.fullmatch("[0-9a-f]{8}", word)]
    if ids != words:
        reader.report_invalid(
            "accept-gaps", "is not a list of the ids of gaps; `hasteward get status` prints them"
        )
    return tuple(ids)


def _maintenance(reader: _AnnotationReader, spec: PolicySpec, zone: str, repository: str) -> Maintenance:
    """Return when a repository is checked and pruned. An invalid schedule is disabled and reported as a gap.

    An ``H`` in a schedule stands for a value derived from a name. Here that is the repository's name, so all
    clusters of the policy get the same times.
    """

    def schedule(kind: str, text: str) -> Schedule | None:
        if text.strip().lower() in {"", NEVER}:
            return None
        parsed = reader.schedule(_field_label(reader, f"{kind}Schedule"), text, zone, f"{repository} {kind}")
        if parsed is None:
            reader.mark_last_as_gap("policy.schedule")
        return parsed

    return Maintenance(
        repository, check=schedule("check", spec.check_schedule), prune=schedule("prune", spec.prune_schedule)
    )


def _retention(reader: _AnnotationReader, spec: PolicySpec) -> Retention | None:
    """Return the retention of the BackupPolicy, with the counts that annotations override.

    If one of these annotations is invalid, the others can only raise the counts, so that a typo removes no
    backup. Return None, which prevents pruning, if even the policy's own retention is invalid.
    """
    policy_counts = {
        "last": spec.keep_last,
        "daily": spec.keep_daily,
        "weekly": spec.keep_weekly,
        "monthly": spec.keep_monthly,
        "yearly": spec.keep_yearly,
        "after_loss": spec.keep_after_loss,
        "logs": spec.keep_logs,
    }
    earlier_problems = len(reader.problems)
    wanted = {
        name: reader.count(f"retention-keep-{name.replace('_', '-')}", count)
        for name, count in policy_counts.items()
    }
    if len(reader.problems) > earlier_problems:
        wanted = {name: max(count, policy_counts[name]) for name, count in wanted.items()}
    for counts in (wanted, policy_counts):
        try:
            return Retention(**counts, within=spec.keep_within)
        except InvalidInput as error:
            reader.problems.append(f"retention: {error.message}")
    reader.mark_last_as_gap("policy.retention")
    return None
