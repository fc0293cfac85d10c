"""The fields of DatabaseBackup and DatabaseRestore, from which ``tools/crds`` generates their definitions.

Tenants write them, and the run has the privileges of the operator's Jobs. So the fields are a list of what
is allowed: none is a path, a URL, a command or a Secret, and none overrides a safety check.
"""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from typing import Annotated, Any, Self

from pydantic import ConfigDict, Field, model_validator
from pydantic.alias_generators import to_camel

from hasteward.cli.shared import SNAPSHOT, TABLE
from hasteward.config.setting import Setting
from hasteward.domain.option import Value
from hasteward_commands.restore.command import AS, AT, BEFORE, FROM_CLUSTER, ORIGINAL_IS_GONE, SKIP_BROKEN
from hasteward_operator.policies.models import Conditions, Name, Part

_LABEL = "[a-z0-9]([a-z0-9.-]*[a-z0-9])?"
#: the name of a database or a table: no control characters
_TEXT = r"[^\x00-\x1f\x7f]"
_MAX_TEXT = 255
#: with a date and a zone, so that the plan and the run read it as the same moment
_TIME = r"[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}(:[0-9]{2}(\.[0-9]{1,6})?)?(Z|[+-][0-9]{2}:[0-9]{2})"


def _setting(setting: Setting, form: str, more: str = "") -> Any:
    """Return a text field with the name, default and help of a command's setting.

    The value must be empty or match the regular expression `form`. `more` is appended to the help.
    """
    description = f"{setting.help} {more}".strip()
    default = setting.default or ""
    pattern = f"^({form})?$"
    return Field(
        default, alias=to_camel(setting.name), description=description, pattern=pattern, max_length=600
    )


class Phase(StrEnum):
    """The phase of a backup or restore."""

    PENDING = "Pending"
    PLANNING = "Planning"
    AWAITING = "AwaitingConfirmation"
    RUNNING = "Running"
    SUCCEEDED = "Succeeded"
    FAILED = "Failed"


class Spec(Part):
    """What both kinds have. An unknown field is an error, because ignoring it could replace too much."""

    model_config = ConfigDict(extra="forbid", populate_by_name=False)

    cluster: Name = Field(description="The name of a cluster in this namespace.")
    engine: Name | None = Field(None, description="The engine, if several clusters have this name.")


class DatabaseBackupSpec(Spec):
    """Back up what the cluster's BackupPolicy selects."""

    repository: Name | None = Field(
        None, description="One of the policy's repositories; by default the first."
    )


class DatabaseRestoreSpec(Spec):
    """Restore a backup or a past moment into the cluster, or undo a restore. What is replaced is kept."""

    repository: Name | None = Field(
        None,
        description="A BackupRepository from repositories or copyTo in the policy of the source or the"
        " target. The default is the first.",
    )
    snapshot: str = _setting(SNAPSHOT, "[0-9a-f]{4,64}|latest|latest-verified")
    # never empty: a template with an unset variable would restore the latest backup
    at: str | None = Field(
        None,
        pattern=f"^({_TIME}|latest)$",
        description="Recover the data of this moment from the WAL or binlog, instead of a backup. A time"
        " with its zone, such as 2026-12-29T14:31:00+01:00, or latest for the end of the saved logs."
        " With latest, snapshot selects the logs that continue that backup.",
    )
    before: str | None = Field(
        None,
        pattern=f"^{_TEXT}+$",
        max_length=_MAX_TEXT,
        description="Recover to just before this transaction. hasteward get changes lists the ids.",
    )
    from_cluster: str = _setting(
        FROM_CLUSTER,
        f"({_LABEL}/){{1,2}}{_LABEL}",
        "A source in another namespace must list this namespace in its annotation restore-to.",
    )
    original_is_gone: bool = Field(
        default=False,
        description=f"{ORIGINAL_IS_GONE.help} All its roles are restored. Without it, fromCluster makes a"
        " copy in which all that is off. The source must be in this namespace.",
    )
    databases: tuple[Annotated[str, Field(pattern=f"^{_TEXT}+$", max_length=_MAX_TEXT)], ...] = Field(
        (), max_length=100, description="Only these databases; by default all of the backup."
    )
    table: str = _setting(TABLE, f"{_TEXT}+")
    rename: str = _setting(AS, f"{_TEXT}+")
    skip_broken: bool = Field(default=False, description=SKIP_BROKEN.help)
    undo: str = Field(
        "",
        pattern="^([0-9a-f]{16}|latest)?$",
        description="Undo a restore instead: the one with this status.run, or the latest.",
    )
    confirm: str = Field(
        "",
        max_length=100,
        description="Set this to status.token to confirm an undo, or a plan that replaces live data."
        " Any other text makes every plan wait.",
    )

    @model_validator(mode="after")
    def _undo_stands_alone(self) -> Self:
        """Reject ``undo`` together with a field that selects what to restore."""
        chosen = (self.repository, self.from_cluster, self.databases, self.table, self.rename)
        if self.undo and (any(chosen) or self.snapshot not in {"", SNAPSHOT.default}):
            raise ValueError("undo excludes repository, snapshot, fromCluster, databases, table and as")
        return self

    @model_validator(mode="after")
    def _only_databases_take_over(self) -> Self:
        """Reject ``originalIsGone`` for what cannot take the place of the original."""
        if self.original_is_gone and (self.table or self.rename or self.undo):
            raise ValueError("originalIsGone excludes table, as and undo")
        return self

    @model_validator(mode="after")
    def _moment_is_the_only_source(self) -> Self:
        """Reject ``at`` or ``before`` together with any other source of the data."""
        has_snapshot = self.snapshot not in {"", SNAPSHOT.default} and self.at != "latest"
        if self.recovers and ((self.at and self.before) or has_snapshot or self.from_cluster or self.undo):
            raise ValueError("at and before exclude each other, snapshot, fromCluster and undo")
        return self

    @property
    def recovers(self) -> bool:
        """Whether this is a point-in-time recovery. Its snapshot does not exist until the run creates it."""
        return bool(self.at or self.before)

    def values(self) -> dict[str, Value]:
        """Return the values for the settings of the command, by their names."""
        if self.undo:
            return {"undo": self.undo}
        texts = {SNAPSHOT: self.snapshot, FROM_CLUSTER: self.from_cluster, TABLE: self.table, AS: self.rename}
        given: dict[str, Value] = {setting.name: text for setting, text in texts.items() if text}
        if self.skip_broken:
            given[SKIP_BROKEN.name] = True
        if self.original_is_gone:
            given[ORIGINAL_IS_GONE.name] = True
        return {"database": self.databases, AT.name: self.at, BEFORE.name: self.before, **given}


class Status(Part):
    """What both kinds report."""

    phase: Phase | None = None
    message: str | None = Field(None, description="What the run waits for, its result, or its error.")
    error: str | None = Field(None, description="The code of the error, if the run has failed.")
    snapshot: str | None = Field(None, description="The id of the snapshot.")
    repository: str | None = Field(None, description="The BackupRepository.")
    job: str | None = Field(None, description="The name of the last Job, in the operator's namespace.")
    start_time: datetime | None = Field(None, description="When the run was started.")
    completion_time: datetime | None = Field(None, description="When the run succeeded or failed.")
    conditions: Conditions = ()
    observed_generation: int | None = Field(None, description="The generation that the status refers to.")


class GapStatus(Part):
    """Something that a backup lacks or holds inconsistently."""

    id: str = Field(description="For the annotation accept-gaps of the cluster.")
    code: str
    message: str


class DatabaseBackupStatus(Status):
    """The status that the operator writes. The conditions are Complete and Failed."""

    size: int | None = Field(None, description="The size of the backup in bytes.")
    gaps: tuple[GapStatus, ...] = Field((), description="The gaps that were open when the backup was saved.")


class PlanStatus(Part):
    """What the run will do, as a dry run has found. An ellipsis marks where it was shortened."""

    title: str | None = None
    steps: tuple[str, ...] = ()
    replaces: tuple[str, ...] = Field((), description="The live data that is replaced.")
    subjects: str | None = Field(None, description="The first few of these, without details such as sizes.")
    lacks: tuple[str, ...] = Field(
        (), description="What will not come back, each with its reason and remedy."
    )
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    snapshot: str | None = Field(None, description="The full id of the snapshot.")
    manifest: str | None = Field(None, description="The full id of its manifest.")


class DatabaseRestoreStatus(Status):
    """The status that the operator writes. The conditions are Planned, Complete and Failed."""

    plan: PlanStatus | None = None
    token: str | None = Field(
        None,
        description="A digest of this object's UID, the target, the snapshot or moment and what is replaced.",
    )
    run: str | None = Field(None, description="The id of the run, written before it changes any live data.")
    wait: str | None = Field(None, description="What the running restore is waiting for, in its own words.")
    restored: tuple[str, ...] = Field((), description="The data that was restored.")
    kept: tuple[str, ...] = Field((), description="Where the pre-restore copies are.")
    undone_runs: tuple[str, ...] = Field((), description="The status.run of each restore that was undone.")
    lacks: tuple[str, ...] = Field(
        (),
        description="What has not come back, each with its reason and remedy. If an ellipsis shortens the"
        " list, the log of the Job has all of it.",
    )
    skipped: tuple[str, ...] = Field((), description="The objects among these, after skipBroken.")
    last_commit: datetime | None = Field(None, description="The newest transaction in the recovered data.")
    last_commit_position: str | None = Field(None, description="The WAL or binlog position of lastCommit.")
    saved_until: datetime | None = Field(
        None, description="Where the logs end, if the recovery has read them from the repository."
    )
    expires: datetime | None = Field(None, description="When prune may remove the recovered snapshot.")
