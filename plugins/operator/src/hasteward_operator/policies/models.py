"""The fields of BackupPolicy and BackupRepository.

``tools/crds`` generates the CustomResourceDefinitions in ``deploy/crds`` from them, and ``kubectl explain``
prints the descriptions. The API server checks the rules of `_rule` when an object is written. They are not
checked again when it is read: `domain` parses schedules and time zones, and a single invalid value must not
disable the whole policy.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, field_validator
from pydantic.alias_generators import to_camel

from hasteward.domain.backups.retention_policy import Policy as RetentionPolicy
from hasteward.domain.restic_options import OPTION
from hasteward_operator.policies.rules import Method, Mode


def _rule(rule: str, message: str) -> dict[str, Any]:
    """Return the schema extension for a validation rule in CEL, which only the API server evaluates."""
    return {"x-kubernetes-validations": [{"rule": rule, "message": message}]}


_DEFAULT_RETENTION = RetentionPolicy()

# Lengths are limited because the API server rejects definitions whose rules could take too long.
Name = Annotated[str, Field(min_length=1, max_length=253, pattern=r"^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$")]
Key = Annotated[str, Field(min_length=1, max_length=253, pattern=r"^[A-Za-z0-9._-]+$")]
Names = Annotated[tuple[Name, ...], Field(max_length=20, json_schema_extra={"x-kubernetes-list-type": "set"})]
Schedule = Annotated[
    str,
    Field(
        max_length=100,
        json_schema_extra=_rule(
            r"self.matches('^ *([^ @]+( +[^ ]+){4}"
            r"|@(hourly|daily|midnight|weekly|monthly|yearly|annually)|never)? *$')",
            "a schedule has five fields (minute, hour, day of month, month, day of week), as in '0 2 * * *',"
            " or is one of @hourly, @daily, @weekly, @monthly, @yearly, never",
        ),
    ),
]
Count = Annotated[int, Field(ge=0, le=100000)]
Seconds = Annotated[int, Field(ge=1)]


_BACKENDS = "s3|sftp|rest|b2|azure|gs|swift|rclone"
_LOCATION = f"^(/|local:/|({_BACKENDS}):)"
#: ssh and rclone would interpret a host that begins with a dash as an option
_HOST_WITH_DASH = "^(sftp|rclone):(//)?([^/]*@)?-"
#: the options with which rclone runs a program on our side
RCLONE_PROGRAMS = "bearer_token_command|password_command|metadata_mapper|ssh"
_NOT_A_LOCATION = f"is neither an absolute path nor a URL for restic ({_BACKENDS.replace('|', ', ')})"


def _validate_location(text: str) -> str:
    """Return a repository location, or raise ValueError if it is invalid or could make restic run a program.

    The API server has a rule for locations too. They are checked again on reading, because restic passes
    parts of them to ssh and rclone.
    """
    if not re.search(_LOCATION, text) or re.search(_HOST_WITH_DASH, text) or not text.isprintable():
        raise ValueError(_NOT_A_LOCATION)
    if text.startswith("rclone:") and re.search(rf",\s*({RCLONE_PROGRAMS})\s*=", text, re.IGNORECASE):
        raise ValueError("rclone would run a program")
    return text


Place = Annotated[
    str,
    Field(
        min_length=1,
        max_length=1000,
        json_schema_extra=_rule(
            f"self.matches('{_LOCATION}') && !self.matches('{_HOST_WITH_DASH}')", _NOT_A_LOCATION
        ),
    ),
    AfterValidator(_validate_location),
]


class Part(BaseModel):
    """A part of an object. Unknown fields are ignored; a newer release may have added them."""

    model_config = ConfigDict(frozen=True, alias_generator=to_camel, populate_by_name=True)


class Retention(Part):
    """How many backups of each cluster are kept. A backup is kept if any of the rules keeps it. The newest
    proven and the newest verified backup are always kept.
    """

    model_config = ConfigDict(
        json_schema_extra=_rule(
            "self.keepLast + self.keepDaily + self.keepWeekly + self.keepMonthly + self.keepYearly > 0"
            " || (has(self.keepWithin) && self.keepWithin.matches('[1-9]'))",
            "the retention keeps nothing: every value is 0",
        )
    )

    keep_last: Count = Field(_DEFAULT_RETENTION.last, description="Keep the last N backups.")
    keep_daily: Count = Field(
        _DEFAULT_RETENTION.daily,
        description="Keep the newest backup of each of the last N days that have one.",
    )
    keep_weekly: Count = Field(
        _DEFAULT_RETENTION.weekly,
        description="Keep the newest backup of each of the last N weeks that have one.",
    )
    keep_monthly: Count = Field(
        _DEFAULT_RETENTION.monthly,
        description="Keep the newest backup of each of the last N months that have one.",
    )
    keep_yearly: Count = Field(
        _DEFAULT_RETENTION.yearly,
        description="Keep the newest backup of each of the last N years that have one.",
    )
    keep_within: str = Field(
        "",
        max_length=30,
        pattern=r"^([0-9]+[ymdh])*$",
        description="Keep all backups of this period before the newest one, for example 14d or 1y5m7d2h.",
    )
    keep_after_loss: Count = Field(
        _DEFAULT_RETENTION.after_loss,
        description="When a database, a path or a top-level file or folder has gone or halved, keep the last"
        " backup before that for N days; 0 turns this off.",
    )
    keep_logs: Count = Field(
        _DEFAULT_RETENTION.logs,
        description="Keep the saved logs of N days before the newest, and the backups that they continue.",
    )


class BackupPolicySpec(Part):
    """What the operator does for the clusters whose annotation clinic.hasteward.prplanit.com/policy has the
    name of this policy. Other annotations override single fields for one cluster.
    """

    model_config = ConfigDict(
        json_schema_extra=_rule(
            "!has(self.copyTo) || !has(self.repositories)"
            " || self.copyTo.all(one, !(one in self.repositories))",
            "copyTo contains a repository that is also in repositories",
        )
    )

    backup_schedule: Schedule = Field("", description="When backups are made; never if empty.")
    logs_schedule: Schedule = Field(
        "",
        description="When the new part of the binlog is saved in the first of repositories, for example"
        " H/5 * * * *; never if empty. It does not apply to clusters of other databases.",
    )
    logs_may_contain: tuple[Annotated[str, Field(min_length=1, max_length=255)], ...] = Field(
        (),
        max_length=1000,
        description="The databases and table patterns whose changes may be in the saved logs, although a"
        " cluster's annotations leave them out of its backups. No annotation overrides this.",
    )
    triage_schedule: Schedule = Field("", description="When the clusters are triaged; never if empty.")
    mode: Mode = Field(
        Mode.TRIAGE,
        description="What the operator may do. triage: everything except repairs. repair: also repair members"
        " that stay unhealthy. disabled: nothing, not even backups.",
    )
    repositories: Names = Field((), description="The BackupRepositories in which backups are stored.")
    retention: Retention = Field(
        default_factory=Retention,
        # the API server evaluates the rule before it sets the defaults of the fields
        json_schema_extra={"default": Retention().model_dump(by_alias=True, exclude={"keep_within"})},
    )
    heal_timeout: Seconds = Field(600, description="Seconds to wait for a member to become healthy.")
    delete_timeout: Seconds = Field(300, description="Seconds to wait until an object is deleted.")
    method: Method = Field(
        Method.DUMP,
        description="Who makes the backups: hasteward (dump), the database's own operator (native), or both.",
    )
    copy_to: Names = Field(
        (),
        description="The BackupRepositories to which new backups are copied, from the first of repositories.",
    )
    verify_schedule: Schedule = Field(
        "",
        description="When the newest backup is restored into a scratch server and compared; never if empty.",
    )
    verify_namespace: Name = Field(
        "hasteward-drills",
        description="The namespace for the scratch servers of restore tests, and of point-in-time recoveries"
        " from binary logs; deploy/verify creates it.",
    )
    verify_pull_secrets: Names = Field(
        (), description="The Secrets in that namespace with which the images of scratch servers are pulled."
    )
    native_verify_schedule: Schedule = Field(
        "",
        description="When a point-in-time recovery is tested in a scratch server; never if empty. Binary logs"
        " are tested only with a logsSchedule. A WAL archive needs the role hasteward-recover in the"
        " cluster's namespace.",
    )
    check_schedule: Schedule = Field(
        "", description="When the repositories are checked for damage; never if empty."
    )
    prune_schedule: Schedule = Field(
        "H H * * *",
        description="When backups that the retention does not keep are removed from the repositories; never"
        " if empty. H is a minute or hour that is derived from the name, so that not all run at once.",
    )
    time_zone: str = Field(
        "Etc/UTC",
        min_length=1,
        max_length=100,
        pattern=r"^[A-Za-z0-9_+/-]+$",
        description="The time zone of the schedules and of the retention's days, for example Europe/Berlin.",
    )
    suspend: bool = Field(default=False, description="If true, no new runs are started.")


class SecretRef(Part):
    """A Secret."""

    name: Name
    namespace: Name


class SecretKeyRef(SecretRef):
    """A key of a Secret."""

    key: Key = "password"


class Restic(Part):
    """Where the repository is, and its credentials."""

    model_config = ConfigDict(
        json_schema_extra=_rule(
            "!has(self.volumeClaim) || self.repository.startsWith('/')",
            "volumeClaim requires a repository that is a path",
        )
    )

    repository: Place = Field(
        description="An absolute path, or a URL for restic: s3:https://HOST/BUCKET, rest:https://HOST/,"
        " sftp:USER@HOST:/PATH.",
    )
    password_secret_ref: SecretKeyRef = Field(description="The Secret with the repository's password.")
    env_secret_ref: SecretRef | None = Field(
        None,
        description="A Secret whose keys are environment variables for the repository's backend, for example"
        " AWS_ACCESS_KEY_ID.",
    )
    files_secret_ref: SecretRef | None = Field(
        None,
        description="A Secret with files for the repository's backend: ca.crt, an authority to trust; tls.crt"
        " and tls.key, a client certificate; ssh-privatekey and known_hosts for sftp; key.json for gs.",
    )
    volume_claim: Name | None = Field(
        None,
        description="If the repository is a path: the PersistentVolumeClaim in the operator's namespace that"
        " is mounted there.",
    )
    options: tuple[Annotated[str, Field(pattern=f"^{OPTION}$")], ...] = Field(
        (),
        description="Extended options of restic, such as s3.storage-class=STANDARD_IA. Those that name a"
        " program or its arguments are refused.",
    )
    limit_upload: int = Field(0, ge=0, description="Limit for uploads in KiB/s; 0 is none.")
    limit_download: int = Field(0, ge=0, description="Limit for downloads in KiB/s; 0 is none.")

    @field_validator("options")
    @classmethod
    def _runs_no_program(cls, options: tuple[str, ...]) -> tuple[str, ...]:
        """Reject restic options that name a program or its arguments.

        The privilege to edit a BackupRepository must not allow running programs as the operator.
        """
        for option in options:
            name = option.partition("=")[0]
            if name.endswith((".command", ".program", ".args")):
                raise ValueError(f"{name} would run a program")
        return options


class BackupRepositorySpec(Part):
    """A restic repository. It must be created with hasteward init."""

    restic: Restic


class Condition(Part):
    """A standard condition of Kubernetes."""

    type: str = Field(max_length=316)
    status: Literal["True", "False", "Unknown"]
    reason: str = Field(max_length=1024)
    message: str = Field(max_length=32768)
    last_transition_time: datetime
    observed_generation: int | None = None


Conditions = Annotated[
    tuple[Condition, ...],
    Field(json_schema_extra={"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"]}),
]


class Unwritten(Part):
    """An object to which the operator cannot write."""

    name: str = Field(description="ENGINE/NAMESPACE/NAME of a cluster, or the name of a BackupRepository.")
    message: str


class UnlistedEngine(Part):
    """An engine whose clusters the operator cannot list."""

    engine: str
    message: str


class MissingDatabase(Part):
    """A protected cluster that the operator no longer finds."""

    name: str = Field(description="ENGINE/NAMESPACE/NAME.")
    since: datetime = Field(description="When the operator noticed it.")
    unseen: str | None = Field(None, description="Why it cannot be listed. Without this, it was deleted.")
    last_backup: datetime | None = Field(None, description="The time of its last backup.")
    repository: str | None = Field(None, description="The BackupRepository that has that backup.")


class PromiseStatus(Part):
    """What is known of the prunes or the checks of a repository."""

    kind: str
    repository: str | None = None
    due: datetime | None = Field(None, description="The first time for which no run has succeeded.")
    succeeded: datetime | None = Field(None, description="The end of the last successful run.")
    seconds: int | None = Field(None, description="How long a run usually takes.")
    queued: datetime | None = Field(None, description="Since when a late run waits for others.")
    begun: datetime | None = Field(None, description="When a late run has begun.")
    error: str | None = Field(None, description="The code of the last failure since the last success.")
    obstacle: str | None = Field(None, description="Its text.")
    hint: str | None = Field(None, description="What to do about it.")
    retry: datetime | None = Field(None, description="When it is tried again.")


class BackupPolicyStatus(Part):
    """The status that the operator writes. The conditions are Ready, Kept and NeedsAttention."""

    conditions: Conditions = ()
    observed_generation: int | None = Field(None, description="The generation that the status refers to.")
    clusters: int | None = Field(None, description="The number of clusters with this policy.")
    unwritten: tuple[Unwritten, ...] = Field(
        (), description="The clusters and repositories whose own status the operator cannot write, and why."
    )
    unlisted: tuple[UnlistedEngine, ...] = Field((), description="What the operator cannot list, and why.")
    protected: tuple[str, ...] = Field(
        (), description="The clusters whose disappearance is reported, as ENGINE/NAMESPACE/NAME."
    )
    missing: tuple[MissingDatabase, ...] = Field((), description="Those of them that have disappeared.")
    uncovered_told: datetime | None = Field(
        None, description="Clusters without a policy have been reported if they were created by this time."
    )


class BackupRepositoryStatus(Part):
    """The status that the operator writes after each run on the repository."""

    ready: bool | None = Field(None, description="Whether the repository could be opened, and is not full.")
    repository_id: str | None = Field(
        None, description="Restic's id of the repository. Another repository at the same location is refused."
    )
    location_digest: str | None = Field(
        None, description="A digest of the location where repositoryId was read."
    )
    last_check: datetime | None = Field(None, description="When the last check that found no damage ended.")
    snapshot_count: int | None = Field(None, description="The number of backups.")
    total_size: int | None = Field(
        None, description="The size of all backups if they were restored, in bytes."
    )
    deduplicated_size: int | None = Field(None, description="The size of the repository, in bytes.")
    last_error: str | None = Field(None, description="Why the repository is not ready, or empty.")
    shortage: str | None = Field(None, description="Why the next backups may not fit; empty if they do.")
    last_full: str | None = Field(
        None, description="When the repository was last full; empty if it has space again."
    )
    damage: str | None = Field(None, description="The damage that a check has found; empty if it is gone.")
    last_damage: datetime | None = Field(None, description="When a check last found damage.")
    promises: tuple[PromiseStatus, ...] = Field(
        (),
        description="When a prune and a check last succeeded, when the next are due, and what blocks them.",
    )
    conditions: Conditions = ()
    observed_generation: int | None = Field(None, description="The generation that the status refers to.")
