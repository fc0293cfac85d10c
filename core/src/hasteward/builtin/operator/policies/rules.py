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

from hasteward.domain.container import LABEL_PREFIX
from hasteward.domain.errors import InvalidInput
from hasteward.domain.retention_policy import Policy as Retention
from hasteward.domain.selection import WHOLE, Selection
from hasteward.scheduling.schedule import UTC_ZONE, Schedule, time_zone

#: clusters with the same policy share the schedules of their repositories
_parse = lru_cache(maxsize=4096)(Schedule.parse)

#: the prefix of all annotations
PREFIX = LABEL_PREFIX
#: disables a schedule, also that of the BackupPolicy
NEVER = "never"
_KEPT = Retention()
_COUNTS = ("last", "daily", "weekly", "monthly", "yearly")
_SELECTION = ("databases", "exclude-databases", "exclude-table-data")
#: the annotations that users set; the operator writes the others with this prefix
SETTINGS = (
    "policy",
    "exclude",
    "suspend",
    "mode",
    "backup-schedule",
    "triage-schedule",
    "verify-schedule",
    "native-verify-schedule",
    "repositories",
    *_SELECTION,
    *(f"retention-keep-{count}" for count in _COUNTS),
    "retention-keep-after-loss",
    "heal-timeout",
    "delete-timeout",
    "restore-to",
    "accept-gaps",
    "may-shrink",
)
#: used if a schedule is invalid
_FALLBACKS = {"backup": "H H * * *", "triage": "H/15 * * * *"}
#: how similar an unknown annotation must be to a known one to count as misspelt, from 0 to 1
_SIMILARITY = 0.8
#: the maximum length of a value in a message
_QUOTED = 60
_TRUE, _FALSE = frozenset({"true", "yes", "on", "1"}), frozenset({"false", "no", "off", "0", ""})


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
    keep_last: int = _KEPT.last
    keep_daily: int = _KEPT.daily
    keep_weekly: int = _KEPT.weekly
    keep_monthly: int = _KEPT.monthly
    keep_yearly: int = _KEPT.yearly
    keep_within: str = ""
    verify_namespace: str = "hasteward-drills"
    heal_timeout: int = 600
    delete_timeout: int = 300
    verify_pull_secrets: tuple[str, ...] = ()
    native_verify_schedule: str = ""
    keep_after_loss: int = _KEPT.after_loss


#: used if the BackupPolicy does not exist
_MISSING = PolicySpec(prune_schedule="")


@dataclass(frozen=True, slots=True)
class Maintenance:
    """When a repository is checked and pruned. None disables a schedule."""

    repository: str
    check: Schedule | None = None
    prune: Schedule | None = None


@dataclass(frozen=True, slots=True)
class PolicyGap:
    """A reason why something that was asked for is not done at all."""

    code: str
    text: str


@dataclass(frozen=True, slots=True)
class ClusterPolicy:
    """The policy of one cluster. None disables a schedule.

    `policy` is the name of the BackupPolicy. Backups are stored in `repositories`, and copied from the first
    of them to `copy_to`; `upkeep` is for all of these. If `retention` is None, it is not known, and no backup
    of the cluster may be removed. `problems` describe invalid values; those that end a protection are
    also in `gaps`. `accepted` are the ids of the gaps of backups that a person has accepted.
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

    @property
    def active(self) -> bool:
        """Whether the operator does anything for the cluster."""
        return not self.suspended and self.mode is not Mode.DISABLED


def cluster_policy(
    policies: Mapping[str, PolicySpec], annotations: Mapping[str, str], cluster: str
) -> ClusterPolicy | None:
    """The policy of a cluster whose object has these annotations; None if it names no policy or is excluded.

    `policies` are all BackupPolicies by name. The values of ``H`` in schedules are derived from the name
    `cluster`.
    """
    given = _Annotations(annotations)
    name = policy_name(annotations)
    if not name or given.flag("exclude"):
        return None
    spec = policies.get(name)
    if spec is None:
        given.invalid("policy", "is not an existing BackupPolicy; only the other annotations apply")
        given.gaps.append(PolicyGap("policy.gone", f"there is no valid BackupPolicy {name[:_QUOTED]}"))
        given.ambiguous = True
        spec = _MISSING
    zone = _zone(given, spec)
    repositories = _repositories(given, spec)
    copy_to = tuple(one for one in dict.fromkeys(spec.copy_to) if one not in repositories)
    backup = _schedule(given, "backup", spec.backup_schedule, zone, cluster)
    if backup and not repositories and spec.method is not Method.NATIVE:
        given.problems.append(f"BackupPolicy {name}: no repository is set, so no backups are made")
        given.gap("policy.no_repository")
    selection = _selection(given)
    given.find_misspelt()
    return ClusterPolicy(
        policy=name,
        suspended=given.flag("suspend") or spec.suspend,
        method=spec.method,
        backup=backup,
        triage=_schedule(given, "triage", spec.triage_schedule, zone, cluster),
        verify=_schedule(given, "verify", spec.verify_schedule, zone, cluster),
        native_verify=_schedule(given, "native-verify", spec.native_verify_schedule, zone, cluster),
        verify_namespace=spec.verify_namespace,
        verify_pull_secrets=spec.verify_pull_secrets,
        repositories=repositories,
        copy_to=copy_to,
        upkeep=tuple(_upkeep(given, spec, zone, one) for one in (*repositories, *copy_to)),
        retention=None if spec is _MISSING else _retention(given, spec),
        heal_seconds=given.seconds("heal-timeout", spec.heal_timeout),
        delete_seconds=given.seconds("delete-timeout", spec.delete_timeout),
        accepted=_accepted(given),
        mode=_mode(given, spec.mode),  # last, because any ambiguous annotation disables repairs
        problems=tuple(dict.fromkeys(given.problems)),
        gaps=tuple(dict.fromkeys(given.gaps)),
        time_zone=zone,
        selection=selection,
        may_shrink=_names(given, "may-shrink"),
    )


def belongs_to(operator: str, labels: Mapping[str, str]) -> bool:
    """Whether a BackupPolicy or BackupRepository with these labels is for the operator in this namespace."""
    return not operator or labels.get(f"{PREFIX}operator", operator) == operator


def policy_name(annotations: Mapping[str, str]) -> str:
    """The BackupPolicy that a cluster's object names; "" if it names none."""
    return _Annotations(annotations).text("policy").lower()


def is_uncovered(annotations: Mapping[str, str]) -> bool:
    """Whether a cluster's object names no policy, never did, and is not excluded."""
    given = _Annotations(annotations)
    return not (given.text("policy") or given.text("managed") or given.flag("exclude"))


def lost_policy(annotations: Mapping[str, str]) -> ClusterPolicy | None:
    """What is left for a cluster that had a policy and names none any more; None if it is excluded."""
    given = _Annotations(annotations)
    if given.flag("exclude"):
        return None
    text = (
        f"the annotation {PREFIX}policy is gone, so nothing is backed up. Set it again where the object is"
        f" declared, for example in Git; if this was intended, set {PREFIX}exclude=true"
    )
    return ClusterPolicy(
        "",
        mode=_mode(given, Mode.TRIAGE),
        suspended=given.flag("suspend"),
        retention=None,
        accepted=_accepted(given),
        gaps=(PolicyGap("policy.annotation_gone", text),),
    )


@dataclass(slots=True)
class _Annotations:
    """The annotations of a cluster's object. Reading an invalid one adds to `problems`.

    `ambiguous` is set if an invalid annotation may have been meant to stop the operator.
    """

    values: Mapping[str, str]
    problems: list[str] = field(default_factory=list)
    gaps: list[PolicyGap] = field(default_factory=list)
    ambiguous: bool = False

    def gap(self, code: str) -> None:
        """The last problem has the effect that something is not done at all."""
        self.gaps.append(PolicyGap(code, self.problems[-1]))

    def text(self, name: str) -> str:
        """The value without surrounding whitespace; "" if it is missing."""
        return self.values.get(PREFIX + name, "").strip()

    def invalid(self, name: str, why: str) -> None:
        """Add a problem with the value of an annotation."""
        self.problems.append(f"annotation {PREFIX}{name}: {self.text(name)[:_QUOTED]!r} {why}")

    def flag(self, name: str) -> bool:
        """Whether the annotation is true."""
        value = self.text(name).lower()
        if value not in _TRUE | _FALSE:
            self.ambiguous = True
            self.invalid(
                name, "is neither true nor false; automatic repairs are disabled until it is corrected"
            )
        return value in _TRUE

    def count(self, name: str, default: int) -> int:
        """The number, or `default` if it is missing or invalid."""
        value = self.text(name)
        if re.fullmatch("[0-9]{1,9}", value):
            return int(value)
        if value:
            self.invalid(name, "is not a number")
        return default

    def seconds(self, name: str, default: int) -> int:
        """The number of seconds, or `default` if it is missing or invalid."""
        value = self.count(name, default)
        if value == 0:
            self.invalid(name, "is too short")
            return default
        return value

    def schedule(self, place: str, text: str, zone: str, name: str) -> Schedule | None:
        """Parse a schedule that was found at `place`; None if it is invalid."""
        try:
            return _parse(text, zone, name)
        except InvalidInput as error:
            self.problems.append(f"{place}: {error.message}; {error.hint}")
            return None

    def find_misspelt(self) -> None:
        """Add a problem for each unknown annotation that is similar to a known one."""
        for key in self.values:
            meant = _meant(key.removeprefix(PREFIX)) if key.startswith(PREFIX) else ""
            if meant:
                self.ambiguous = True
                self.problems.append(f"unknown annotation {key}; did you mean {meant}?")


@lru_cache(maxsize=1024)
def _meant(name: str) -> str:
    """The setting that a misspelt name is similar to; "" if the name is correct or similar to none."""
    return "" if name in SETTINGS else next(iter(get_close_matches(name, SETTINGS, 1, _SIMILARITY)), "")


def _mode(given: _Annotations, default: Mode) -> Mode:
    value, mode = given.text("mode").lower(), default
    if value in tuple(Mode):
        mode = Mode(value)
    elif value:
        given.ambiguous = True
        why = f"is not one of {', '.join(Mode)}; automatic repairs are disabled until it is corrected"
        given.invalid("mode", why)
    return Mode.TRIAGE if given.ambiguous and mode is Mode.REPAIR else mode


def _zone(given: _Annotations, spec: PolicySpec) -> str:
    try:
        return time_zone(spec.time_zone)
    except InvalidInput as error:
        given.problems.append(f"{_field(given, 'timeZone')}: {error.message}; {UTC_ZONE} is used")
        return UTC_ZONE


def _field(given: _Annotations, name: str) -> str:
    return f"BackupPolicy {given.text('policy').lower()}: spec.{name}"


def _schedule(given: _Annotations, kind: str, default: str, zone: str, cluster: str) -> Schedule | None:
    """The schedule of the annotation, or else `default`, that of the BackupPolicy. If what is set is invalid,
    `_FALLBACKS`.
    """
    places = {
        f"annotation {PREFIX}{kind}-schedule": given.text(f"{kind}-schedule"),
        _field(given, f"{kind}Schedule".replace("-verify", "Verify")): default.strip(),
    }
    written = {place: text for place, text in places.items() if text}
    for place, text in written.items():
        if text.lower() == NEVER:
            return None
        found = given.schedule(place, text, zone, f"{cluster} {kind}")
        if found:
            return found
    if not written:
        return None
    if kind not in _FALLBACKS:
        given.gap("policy.schedule")
        return None
    return Schedule.parse(_FALLBACKS[kind], zone, f"{cluster} {kind}")


def _repositories(given: _Annotations, spec: PolicySpec) -> tuple[str, ...]:
    """The repositories of the annotation, or else of the BackupPolicy; both if the annotation is invalid."""
    names = list(filter(None, re.split(r"[\s,]+", given.text("repositories").lower())))
    valid = [one for one in names if re.fullmatch("[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?", one)]
    if valid != names:
        given.invalid(
            "repositories", "is not a list of BackupRepositories; those of the policy are also used"
        )
    return tuple(dict.fromkeys(valid if valid and valid == names else (*valid, *spec.repositories)))


def _names(given: _Annotations, annotation: str) -> tuple[str, ...]:
    """Names and patterns may contain spaces, so only commas and line breaks separate them."""
    words = map(str.strip, re.split(r"[,\n]", given.text(annotation)))
    return tuple(dict.fromkeys(filter(None, words)))


def _selection(given: _Annotations) -> Selection:
    selection = Selection(*(_names(given, annotation) for annotation in _SELECTION))
    if not all(map(selection.holds, selection.databases)):
        given.invalid("exclude-databases", "names a selected database; everything is backed up")
        return WHOLE
    return selection


def _accepted(given: _Annotations) -> tuple[str, ...]:
    words = list(filter(None, re.split(r"[\s,+]+", given.text("accept-gaps"))))
    ids = [word for word in words if re.fullmatch("[0-9a-f]{8}", word)]
    if ids != words:
        given.invalid("accept-gaps", "is not a list of the ids of gaps; `hasteward get status` prints them")
    return tuple(ids)


def _upkeep(given: _Annotations, spec: PolicySpec, zone: str, repository: str) -> Maintenance:
    def schedule(kind: str, text: str) -> Schedule | None:
        if text.strip().lower() in {"", NEVER}:
            return None
        found = given.schedule(_field(given, f"{kind}Schedule"), text, zone, f"{repository} {kind}")
        if found is None:
            given.gap("policy.schedule")
        return found

    return Maintenance(
        repository, check=schedule("check", spec.check_schedule), prune=schedule("prune", spec.prune_schedule)
    )


def _retention(given: _Annotations, spec: PolicySpec) -> Retention | None:
    """The retention of the BackupPolicy, with the numbers of the annotations. If one of them is invalid, the
    others can only increase the values of the policy.
    """
    default = {
        "last": spec.keep_last,
        "daily": spec.keep_daily,
        "weekly": spec.keep_weekly,
        "monthly": spec.keep_monthly,
        "yearly": spec.keep_yearly,
        "after_loss": spec.keep_after_loss,
    }
    known = len(given.problems)
    wanted = {
        name: given.count(f"retention-keep-{name.replace('_', '-')}", count)
        for name, count in default.items()
    }
    if len(given.problems) > known:
        wanted = {name: max(count, default[name]) for name, count in wanted.items()}
    for counts in (wanted, default):
        try:
            return Retention(**counts, within=spec.keep_within)
        except InvalidInput as error:
            given.problems.append(f"retention: {error.message}")
    given.gap("policy.retention")
    return None
