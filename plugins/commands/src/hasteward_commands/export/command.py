"""``hasteward export``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import CLUSTER, PART, REPOSITORY, SNAPSHOT, TABLE
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

FILE = per_run(
    "file",
    Kind.TEXT,
    "File to write, compressed if its name ends in .gz; `-` is standard output.",
    short="-o",
    metavar="FILE",
    is_path=True,
)
RAW = per_run(
    "raw",
    Kind.BOOLEAN,
    "With -i: export the captured files of the member as a tar archive, without converting them to a dump.",
)


def takes_stdout(inputs: Inputs) -> bool:
    """Return whether ``-o -`` sends the file to standard output, so that the report must go to stderr.

    A dry run writes no file. Raises InvalidInput if a machine-readable result needs standard output too.
    """
    from hasteward.app.output_file import STDOUT

    settings = inputs.settings
    to_stdout = settings.text(FILE.name) == STDOUT
    if to_stdout and settings.text("output") not in {"human", "wide"}:
        raise InvalidInput(
            f"-o - and --output {settings.text('output')} both write to standard output",
            hint="name a file: -o FILE",
            code="setting.conflict",
        )
    return to_stdout and not inputs.execution.dry_run


def _work(inputs: Inputs) -> Work:
    from hasteward.ports.context import ExportOptions
    from hasteward_commands.export.request import ExportRequest
    from hasteward_commands.export.text import export

    settings = inputs.settings
    name = settings.required("file")
    cluster = inputs.cluster()
    to_stdout = takes_stdout(inputs)
    request = ExportRequest(
        cluster,
        inputs.repository(),
        name,
        snapshot=settings.text("snapshot"),
        instance=settings.integer("instance"),
        raw=settings.flag("raw"),
        force=settings.flag("force"),
        options=ExportOptions(inputs.typed("database"), "".join(inputs.typed("table"))),
        selection=inputs.selection(),
    )
    return Work(request, export, to_stderr=to_stdout)


COMMAND = Command(
    _work,
    "Writes plain SQL for an SQL database, and a tar archive for directories. The file appears only after"
    " all data has matched its checksums.",
    settings=(SNAPSHOT, FILE, *PART, TABLE, RAW, *CLUSTER, *REPOSITORY),
    exit_codes={
        **STORE_CODES,
        ExitCode.INVALID: "a value is invalid, no such snapshot, or the file exists",
        ExitCode.UNPROVEN: "the stored data does not match its checksums",
    },
    notes={
        "instance": "Export the diverged snapshot of this member. Captured files are converted to a dump"
        " first, in a temporary scratch server.",
        "force": "Replace the file if it exists.",
    },
    backups_only=True,
    data="hasteward_commands.export.request:ExportData",
    examples=(
        "hasteward export -c shop -n db --backups-path /backups -o shop.sql.gz",
        "hasteward export -c shop -n db --backups-path /backups --snapshot 4f2a9c1e -o -",
    ),
    ignores=GLOBAL_FLAGS,
    essential=("cluster", "namespace", "backups_path", "snapshot", "file", "database", "table", "force"),
)
