"""``hasteward verify``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import WORK_CODES, Command, Verbosity, Work
from hasteward.cli.shared import CLUSTER, REPOSITORY, SELECTION, SNAPSHOT
from hasteward.config.setting import Kind, Setting
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward_commands.restore.command import AS_SUPERUSER, PARALLEL
from hasteward_commands.scratch_settings import SCRATCH, scratch_options

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.verify.request import LogReplayData, VerifyData

#: this setting has no variable, because that would also change what the Jobs of a policy verify
VERIFY_METHOD = Setting(
    "verify_method",
    Kind.CHOICE,
    "`dump`: restore a snapshot of the repository; `native`: recover from the database's own archive.",
    short="-m",
    default="dump",
    choices=("dump", "native"),
    spelled="--method",
)
REPLAY_LOGS = Setting(
    "replay_logs",
    Kind.BOOLEAN,
    "After the test of the dump, replay the saved logs in a scratch server, if the cluster has any.",
    default=False,
)


def _text(data: VerifyData, paint: Paint) -> Iterable[str]:
    """Yield the verdict of the restore test with any differences, then the results of the other series."""
    from hasteward.cli.common_text import dry_run
    from hasteward.domain.moment import format_moment
    from hasteward.domain.units import duration

    about = f"Snapshot {data.snapshot[:8]}"
    match data.verdict:
        case None:
            yield from dry_run(data.plan, paint)
        case "verified" if data.last_commit:
            took = duration(data.restore_seconds)
            yield f"The archive is {paint.good('verified')}: recovered in {took}, and all data can be read"
            yield f"  last commit: {format_moment(data.last_commit.astimezone())}"
            if data.saved_until:
                yield f"  the saved logs end at {format_moment(data.saved_until.astimezone())}"
        case "verified":
            took = duration(data.restore_seconds)
            yield f"{about} is {paint.good('verified')}: restored in {took}, and nothing differs"
        case "loads":
            yield f"{about} {paint.warn('loads, but was not compared')}"
        case "sealed":
            yield f"{about} {paint.warn('loads, sealed')}: without unseal keys its content cannot be compared"
        case _:
            yield f"{about} {paint.bad('differs')} from what was dumped:"
            yield from (f"  {text}" for text in data.differences)
    yield from (f"Of {other}" for other in data.others)
    if data.logs:
        yield from _log_lines(data.logs, paint)


def _log_lines(logs: LogReplayData, paint: Paint) -> Iterable[str]:
    """Yield the result of ``--replay-logs``."""
    from hasteward.cli.common_text import dry_run
    from hasteward.cli.render.hints import indented_hint
    from hasteward.domain.moment import format_moment
    from hasteward.domain.units import duration

    if logs.verdict == "verified" and logs.saved_until:
        until = format_moment(logs.saved_until.astimezone())
        took = duration(logs.seconds)
        yield f"The saved logs are {paint.good('verified')}: replayed up to {until} in {took}"
    elif logs.verdict == "superseded":
        yield f"The saved logs from before the newest backup {paint.warn('do not replay')}"
    elif logs.error:
        heading = f"The saved logs {paint.bad('do not replay')}" if logs.verdict else paint.bad("error")
        yield f"{heading}: {logs.error.message}"
        yield from indented_hint(logs.error.hint)
    else:
        yield from dry_run(logs.plan, paint)


def _has_passed(data: VerifyData) -> bool:
    return data.verdict in {"verified", "loads"} and not (data.logs and data.logs.error)


def _work(inputs: Inputs) -> Work:
    """Build the request to test a snapshot, or with ``--method native`` the database's own archive."""
    from hasteward_commands.verify.request import VerifyRequest

    settings = inputs.settings
    options = scratch_options(settings)
    snapshot = settings.text("snapshot")
    instance = settings.integer("instance")
    if settings.text(VERIFY_METHOD.name) == "native":
        from hasteward_commands.verify.native import NativeVerifyRequest

        if inputs.typed("snapshot") or instance is not None:
            raise InvalidInput(
                "--method native tests the database's own archive, not a snapshot",
                hint="omit --snapshot and -i",
                code="setting.conflict",
            )
        repository = inputs.repository() if settings.text("backups_path") else None
        native = NativeVerifyRequest(inputs.selected_cluster(), repository, options)
        return Work(native, _text, verbosity=Verbosity.BRIEF, is_all_well=_has_passed)
    request = VerifyRequest(
        inputs.cluster(), inputs.repository(), snapshot, instance, options, inputs.selection()
    )
    if settings.flag(REPLAY_LOGS.name):
        from hasteward_commands.verify.saved_logs import LogReplayRequest, VerifyWithLogs

        both = VerifyWithLogs(request, LogReplayRequest(request.cluster, request.repository, options))
        return Work(both, _text, verbosity=Verbosity.BRIEF, is_all_well=_has_passed)
    return Work(request, _text, verbosity=Verbosity.BRIEF, is_all_well=_has_passed)


COMMAND = Command(
    _work,
    "Restores the snapshot into a temporary, isolated server (the scratch server), dumps it again, and"
    " compares the dumps. The live database is not touched. The result is stored in the repository.",
    settings=(
        SNAPSHOT,
        VERIFY_METHOD,
        REPLAY_LOGS,
        *SCRATCH,
        AS_SUPERUSER,
        PARALLEL,
        *SELECTION,
        *CLUSTER,
        *REPOSITORY,
    ),
    exit_codes={
        **WORK_CODES,
        ExitCode.DEPENDENCY: "the restore test could not run, and the error says what is missing",
        ExitCode.UNPROVEN: "the backup does not load, the restored data differs, or the logs do not replay",
    },
    notes={
        "instance": "Verify the diverged dump of this member.",
        "database": "Test the newest backup that contains this database.",
        "exclude_database": "Let `latest` select a backup that excludes this database.",
        "exclude_table_data": "Let `latest` select a backup that excludes the rows of these tables.",
    },
    needs_repository=lambda settings: settings.text(VERIFY_METHOD.name) == "dump",
    data="hasteward_commands.verify.request:VerifyData",
    examples=(
        "hasteward verify -c shop",
        "hasteward verify -c shop -n db --scratch-namespace restore-tests",
    ),
    job=True,
    essential=(
        "cluster",
        "namespace",
        "backups_path",
        "snapshot",
        "programs",
        "scratch_namespace",
        "verify_method",
    ),
)
