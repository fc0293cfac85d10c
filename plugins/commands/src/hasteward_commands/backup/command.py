"""``hasteward backup``."""

from __future__ import annotations

import re
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import WORK_CODES, Command, Verbosity, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import CLUSTER, REPOSITORY, SELECTION
from hasteward.cli.shared.hooks import AROUND_BACKUP
from hasteward.cli.shared.output import is_verbose
from hasteward.cli.shared.selection import LOGS_MAY_CONTAIN, MAY_SHRINK, POINT_IN_TIME
from hasteward.config.setting import Kind, Setting, lasting, per_run
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.app.run import Request
    from hasteward.cli.inputs import Inputs
    from hasteward.config.resolve import Settings
    from hasteward.ports.request import ClusterRequest, RepositoryRequest
    from hasteward_commands.backup.request import BackupRequest, NativeBackupRequest

METHOD = Setting(
    "method",
    Kind.CHOICE,
    "`dump` saves a dump to the repository, and `logs` the new part of the binlog or WAL. `native` uses the"
    " backup tool and storage of the database or its operator.",
    short="-m",
    env=("HASTEWARD_BACKUP_METHOD",),
    default="dump",
    choices=("dump", "logs", "native"),
)
SCHEDULE = per_run(
    "schedule",
    Kind.TEXT,
    "Record this cron schedule with the backup, so that `get status --fleet` can report an overdue backup."
    " It schedules nothing. Jobs and policies set it automatically.",
    metavar="CRON",
)
SCHEDULE_NAME = per_run(
    "schedule_name",
    Kind.TEXT,
    "Name of the --schedule. If a schedule keeps its name but backs up other data, backups of the earlier"
    " data are no longer expected. Default: the cron expression.",
    metavar="NAME",
)
USUAL_SIZE = per_run(
    "usual_size",
    Kind.INTEGER,
    "Set by the operator: the size of earlier backups. If the new backup is at least half as large,"
    " hasteward does not list the snapshots, and so cannot warn of known damage.",
    metavar="BYTES",
    internal=True,
)
BASELINE = per_run(
    "baseline",
    Kind.TEXT,
    "Set by the operator with --usual-size: the `baseline` from the result of the last backup. If that"
    " backup had a gap, other databases or other sizes, hasteward does list the snapshots.",
    metavar="TEXT",
    internal=True,
)
ACCEPTED = per_run(
    "accepted",
    Kind.LIST,
    "Set by the operator from the cluster's annotation: the id of a gap to accept, as with `hasteward"
    " accept`. An id that matches no gap of the last backup is ignored.",
    metavar="ID",
    internal=True,
)
LOST_AT = per_run(
    "lost_at",
    Kind.LIST,
    "Set by the operator: the id of a table at which an earlier backup has lost its connection. A second"
    " loss there is taken for a crash.",
    metavar="ID",
    internal=True,
)
NEW_BASE = per_run(
    "new_base",
    Kind.BOOLEAN,
    "With --method logs, for PostgreSQL: make a base backup now, although the saved WAL needs none yet.",
)
RESTART_CHAIN = per_run(
    "restart_chain",
    Kind.BOOLEAN,
    "With --method logs: after a break, a crash or an undo, also make the backup that the logs need, at"
    " most once an hour and only if the server still has its data. Jobs and policies set it automatically.",
)
LAST_PIECE = per_run(
    "last_piece",
    Kind.TEXT,
    "Set by the operator with --method logs: the `snapshot` from the result of the last run. hasteward then"
    " does not list the other snapshots, and so does not notice a newer backup.",
    metavar="ID",
    internal=True,
)
SAVE_CONFIG = lasting(
    "save_config",
    Kind.CHOICE,
    "Save the configuration with each backup, without secrets. `with-hooks` also saves settings that may"
    " contain secrets: hooks, password commands, and notification and ping URLs.",
    default="yes",
    choices=("yes", "with-hooks", "no"),
    has_flag=False,
)


def _schedule(settings: Settings) -> str:
    """Return the validated cron expression of ``--schedule``, or "" if it is not given."""
    text = settings.text("schedule")
    if not text:
        return ""
    from hasteward_monitoring.scheduling.schedule import Schedule

    # `H` stands for a number that is derived from a hash, so the text alone does not give the time
    if re.search(r"(^|[\s,])H", text, re.IGNORECASE):
        raise InvalidInput(
            f"--schedule {text!r} does not say when the backup runs",
            hint="write the number that H stands for",
            code="schedule.invalid",
        )
    return Schedule.parse(text).text


def require_dump(settings: Settings) -> None:
    """Refuse a restore with another method than ``dump``."""
    if settings.text("method") == "logs":
        raise InvalidInput(
            "--method logs only saves logs",
            hint="omit --method, and give --at latest or another moment",
            code="method.unavailable",
        )
    if settings.text("method") != "dump":
        raise InvalidInput(
            f"--method {settings.text('method')}: only the database's operator can restore its backups, into"
            " a new cluster",
            hint="omit --method to restore a snapshot of the repository, or give --at for a past moment",
            code="method.unavailable",
        )


def _add_hooks(
    request: BackupRequest | NativeBackupRequest, inputs: Inputs, repository: RepositoryRequest | None = None
) -> Request:
    """Wrap the request in its hook programs and ping, or return it unchanged if there are none."""
    # The hook timeout has a default, so it does not show that anything is configured.
    optional = [setting for setting in AROUND_BACKUP if setting.default is None]
    if not any(inputs.settings.resolved(setting.name).value for setting in optional):
        return request
    from hasteward_commands.backup.hooks import with_hooks

    return with_hooks(request, inputs, request.cluster, repository)


def _dump_request(inputs: Inputs, cluster: ClusterRequest, instance: int | None) -> BackupRequest:
    """Build the request for a backup into a repository."""
    from hasteward.domain.snapshots.gaps import split_ids
    from hasteward_commands.backup.configuration import configuration
    from hasteward_commands.backup.request import BackupRequest

    settings = inputs.settings
    schedule = _schedule(settings)
    repository = inputs.repository()
    return BackupRequest(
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
        lost_at=tuple(settings.items(LOST_AT.name)),
    )


def _logs_work(inputs: Inputs) -> Work:
    """Build the request that saves the logs. It runs every few minutes, so it has no hooks and no ping."""
    from hasteward_commands.backup.configuration import configuration
    from hasteward_commands.backup.logs import LogsRequest
    from hasteward_commands.backup.text import saved_logs

    settings = inputs.settings
    if settings.integer("instance") is not None:
        raise InvalidInput(
            "--method logs and -i exclude each other: the logs are those of the member that was backed up",
            hint="omit -i",
            code="setting.conflict",
        )
    cluster = inputs.cluster()
    repository = inputs.repository()
    restart_chain = settings.flag(RESTART_CHAIN.name)
    request = LogsRequest(
        cluster=cluster,
        repository=repository,
        selection=inputs.selection(),
        may_contain=tuple(settings.items(LOGS_MAY_CONTAIN.name)),
        schedule=_schedule(settings),
        last_piece=settings.text(LAST_PIECE.name),
        restart_chain=restart_chain,
        new_base=settings.flag(NEW_BASE.name),
        configuration=configuration(settings, cluster, repository) if restart_chain else None,
        may_shrink=tuple(settings.items("may_shrink")),
        lost_at=tuple(settings.items(LOST_AT.name)),
    )
    return Work(
        request, saved_logs, verbosity=Verbosity.BRIEF, is_all_well=lambda data: not data.errors_within
    )


def _work(inputs: Inputs) -> Work:
    """Build the request for the method. Raises InvalidInput for flags that conflict."""
    if inputs.settings.text("method") == "logs":
        return _logs_work(inputs)
    from hasteward_commands.backup.request import NativeBackupRequest
    from hasteward_commands.backup.text import backup, has_no_open_gap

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
    # The run of a job includes other jobs.
    text = partial(backup, elapsed=None if inputs.job else inputs.execution.elapsed)
    if is_dump:
        request = _dump_request(inputs, cluster, instance)
        text = partial(text, members=inputs.has_triage(cluster), verbose=is_verbose(inputs.settings))
        with_hooks = _add_hooks(request, inputs, request.repository)
        return Work(with_hooks, text, verbosity=Verbosity.BRIEF, is_all_well=has_no_open_gap)
    if instance is not None:
        raise InvalidInput(
            "--method native and -i exclude each other: the cluster's configuration chooses the member",
            hint="omit -i",
            code="setting.conflict",
        )
    return Work(
        _add_hooks(NativeBackupRequest(cluster), inputs),
        text,
        verbosity=Verbosity.BRIEF,
        is_all_well=has_no_open_gap,
    )


COMMAND = Command(
    _work,
    "The snapshot is saved only if it is proven: the dump program has succeeded, and all of its output has"
    " arrived unchanged. For a cluster in the configuration file, -c is the only option you need.",
    settings=(
        METHOD,
        SCHEDULE,
        SCHEDULE_NAME,
        USUAL_SIZE,
        BASELINE,
        ACCEPTED,
        LOST_AT,
        LOGS_MAY_CONTAIN,
        NEW_BASE,
        RESTART_CHAIN,
        LAST_PIECE,
        SAVE_CONFIG,
        *SELECTION,
        MAY_SHRINK,
        POINT_IN_TIME,  # for the configuration that is saved with the backup
        *AROUND_BACKUP,
        *CLUSTER,
        *REPOSITORY,
    ),
    exit_codes={
        **WORK_CODES,
        ExitCode.PARTIAL: "saved and proven, but the backup has shrunk a lot, lacks data that earlier"
        " backups had, or contains an incomplete database, or the saved logs have a break",
        ExitCode.REPOSITORY_LOCKED: "the repository is locked",
        ExitCode.UNPROVEN: "not proven, nothing saved",
    },
    notes={
        "instance": "Back up only member N, as a snapshot of type `diverged`. If its server is not running,"
        " its files are saved instead of a dump.",
        "heal_timeout": "With --method native: seconds to wait until the operator starts the backup.",
        "force": "Accepted, but has no effect on a backup.",
    },
    needs_repository=lambda settings: settings.text("method") != "native",
    data="hasteward_commands.backup.request:BackupData",
    examples=(
        "hasteward backup -c shop -n db --backups-path /backups",
        "hasteward backup -c wiki --dry-run",
        "hasteward backup -c wiki --method logs",
    ),
    job=True,
    ignores=GLOBAL_FLAGS,
    essential=(
        "cluster",
        "namespace",
        "engine",
        "via",
        "backups_path",
        "restic_password_file",
        "database",
        "dry_run",
        "quiet",
        "verbose",
    ),
)
