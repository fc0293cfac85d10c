"""``hasteward backup``."""

from __future__ import annotations

import re
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import WORK_CODES, Command, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import CLUSTER, REPOSITORY, SELECTION
from hasteward.cli.shared.hooks import AROUND_BACKUP
from hasteward.cli.shared.selection import MAY_SHRINK
from hasteward.config.setting import Kind, Setting, lasting, per_run
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.app.run import Request
    from hasteward.builtin.backup.request import BackupRequest, NativeBackupRequest
    from hasteward.cli.inputs import Inputs
    from hasteward.config.resolve import Settings
    from hasteward.ports.request import ClusterRequest

METHOD = Setting(
    "method",
    Kind.CHOICE,
    "`dump`: save a dump to the repository; `native`: let the database's operator or own program make a"
    " backup in its own storage.",
    short="-m",
    env=("HASTEWARD_BACKUP_METHOD",),
    default="dump",
    choices=("dump", "native"),
)
SCHEDULE = per_run(
    "schedule",
    Kind.TEXT,
    "When this backup is repeated, as five fields of cron. It is only recorded, so that `get status --fleet`"
    " can tell when one is late. Jobs and policies give their own.",
    metavar="CRON",
)
SCHEDULE_NAME = per_run(
    "schedule_name",
    Kind.TEXT,
    "Name of that schedule, by default its text. If it goes on with another selection, the earlier selection"
    " is not expected any more.",
    metavar="NAME",
)
USUAL_SIZE = per_run(
    "usual_size",
    Kind.INTEGER,
    "Size of the earlier backups. If the new one has at least half of it, the snapshots are not listed, and"
    " so there is no warning of known damage. The operator gives it to its Jobs.",
    metavar="BYTES",
)
BASELINE = per_run(
    "baseline",
    Kind.TEXT,
    "With --usual-size: the `baseline` in the result of the last backup. The snapshots are also listed if"
    " that one had a gap, other databases or other sizes. The operator gives it to its Jobs.",
    metavar="TEXT",
)
ACCEPTED = per_run(
    "accepted",
    Kind.LIST,
    "Accept the gap of the last backup that has this id, as `hasteward accept` does. Other ids are ignored."
    " The operator gives those of the cluster's annotation to its Jobs.",
    metavar="ID",
)
SAVE_CONFIG = lasting(
    "save_config",
    Kind.CHOICE,
    "Save the configuration with each backup, without its secrets. `with-hooks` adds what may hold some:"
    " hooks, commands that print passwords, and the addresses of messages and pings.",
    default="yes",
    choices=("yes", "with-hooks", "no"),
    has_flag=False,
)


def _schedule(settings: Settings) -> str:
    """Return the validated cron expression of ``--schedule``, or "" if it is not given."""
    text = settings.text("schedule")
    if not text:
        return ""
    from hasteward.scheduling.schedule import Schedule

    # `H` stands for a number that is derived from a hash, so the text alone does not give the time
    if re.search(r"(^|[\s,])H", text, re.IGNORECASE):
        raise InvalidInput(
            f"--schedule {text!r} does not say when the backup runs",
            hint="write the number that H stands for",
            code="schedule.invalid",
        )
    return Schedule.parse(text).text


def require_dump(settings: Settings) -> None:
    """Refuse a restore with ``--method native``: only the database's operator can restore such backups."""
    if settings.text("method") != "dump":
        raise InvalidInput(
            f"--method {settings.text('method')}: only the database's operator can restore its backups, into"
            " a new cluster",
            hint="omit --method to restore a snapshot of the repository, or give --at for a past moment",
            code="method.unavailable",
        )


def _add_hooks(request: BackupRequest | NativeBackupRequest, inputs: Inputs) -> Request:
    """Wrap the request in its hook programs and ping, or return it unchanged if there are none."""
    # The hook timeout has a default, so it does not show that anything is configured.
    optional = [setting for setting in AROUND_BACKUP if setting.default is None]
    if not any(inputs.settings.resolved(setting.name).value for setting in optional):
        return request
    from hasteward.builtin.backup.hooks import with_hooks

    return with_hooks(request, inputs, request.cluster, getattr(request, "repository", None))


def _dump_request(inputs: Inputs, cluster: ClusterRequest, instance: int | None) -> BackupRequest:
    """Build the request for a backup into a repository.

    A PVC's Job may run an older release that does not know `ContinuedBackup`. So that class is used only if
    one of its fields has a value.
    """
    from hasteward.builtin.backup.configuration import configuration
    from hasteward.builtin.backup.request import BackupRequest, ContinuedBackup
    from hasteward.domain.snapshots.gaps import split_ids

    settings = inputs.settings
    schedule = _schedule(settings)
    repository = inputs.repository()
    request = ContinuedBackup(
        cluster=cluster,
        repository=repository,
        instance=instance,
        selection=inputs.selection(),
        schedule=schedule,
        schedule_name=settings.text("schedule_name"),
        usual_size=settings.integer("usual_size"),
        baseline=settings.text("baseline"),
        accepted=tuple(sorted(split_ids(settings.items("accepted")))),
        configuration=configuration(settings, cluster, repository),
        may_shrink=tuple(settings.items("may_shrink")),
    )
    if request.baseline or request.accepted or request.configuration or request.may_shrink:
        return request
    return BackupRequest(
        cluster=cluster,
        repository=repository,
        instance=instance,
        selection=request.selection,
        schedule=schedule,
        schedule_name=request.schedule_name,
        usual_size=request.usual_size,
    )


def _work(inputs: Inputs) -> Work:
    """Build the request for a dump or a native backup. Raises InvalidInput for flags that conflict."""
    from hasteward.builtin.backup.request import NativeBackupRequest
    from hasteward.builtin.backup.text import backup

    cluster = inputs.cluster()
    instance = inputs.settings.integer("instance")
    is_dump = inputs.settings.text("method") == "dump"
    # Only flags conflict. A selection in the configuration file applies to ordinary backups alone.
    selection_flags = [setting.flag for setting in SELECTION if inputs.typed(setting.name)]
    if selection_flags and (instance is not None or not is_dump):
        raise InvalidInput(
            f"{selection_flags[0]}: a backup with {'-i' if is_dump else '--method native'} is always whole",
            hint=f"omit {selection_flags[0]}",
            code="setting.conflict",
        )
    if is_dump:
        request = _dump_request(inputs, cluster, instance)
        return Work(_add_hooks(request, inputs), partial(backup, members=inputs.has_triage(cluster)))
    if instance is not None:
        raise InvalidInput(
            "--method native and -i exclude each other: the cluster's configuration chooses the member",
            hint="omit -i",
            code="setting.conflict",
        )
    return Work(_add_hooks(NativeBackupRequest(cluster), inputs), backup)


COMMAND = Command(
    _work,
    "The snapshot is saved only after the checksum of every section of the dump, computed next to the"
    " database, matches the data that arrived here. If anything fails before that, nothing is saved. With"
    " --method native the database's operator makes and stores the backup, and no repository is needed.",
    settings=(
        METHOD,
        SCHEDULE,
        SCHEDULE_NAME,
        USUAL_SIZE,
        BASELINE,
        ACCEPTED,
        SAVE_CONFIG,
        *SELECTION,
        MAY_SHRINK,
        *AROUND_BACKUP,
        *CLUSTER,
        *REPOSITORY,
    ),
    exit_codes={
        **WORK_CODES,
        ExitCode.PARTIAL: "saved and proven, but much smaller than earlier backups, without data that they"
        " had, or with an incomplete database",
        ExitCode.REPOSITORY_LOCKED: "the repository is locked",
        ExitCode.UNPROVEN: "not proven, nothing saved",
    },
    notes={
        "instance": "Back up only this member, as a snapshot of type `diverged`: a dump, or its files if its"
        " server is not running.",
        "heal_timeout": "With --method native: seconds to wait until the operator starts the backup.",
        "force": "Accepted; a backup has nothing to override.",
    },
    needs_repository=lambda settings: settings.text("method") == "dump",
    data="hasteward.builtin.backup.request:BackupData",
    examples=("hasteward backup -c shop -n db --backups-path /backups", "hasteward backup -c wiki --dry-run"),
    job=True,
    essential=("dry_run", "database", "db_type", "path", "method"),
    ignores=GLOBAL_FLAGS,
)
