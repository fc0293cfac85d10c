"""``hasteward export``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.shared import SNAPSHOT
from hasteward.cli.verb import CLUSTER, REPOSITORY, STORE_CODES, Answer, Kind, Setting, Verb
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.session import Session

FILE = Setting(
    "file",
    Kind.TEXT,
    "File to write, compressed if its name ends in .gz; `-` is standard output.",
    short="-o",
    metavar="FILE",
    in_file=False,
    is_path=True,
)
RAW = Setting(
    "raw",
    Kind.BOOLEAN,
    "With -i: export the captured files of the member as a tar archive, without converting them to a dump.",
    default=False,
    in_file=False,
)


def _run(session: Session) -> Answer:
    from hasteward.app.output_file import STDOUT
    from hasteward.builtin.export.request import ExportRequest
    from hasteward.builtin.export.text import export
    from hasteward.cli.render.console import Mode

    settings = session.settings
    name = settings.required("file")
    cluster = session.cluster()
    to_stdout = name == STDOUT
    if to_stdout and session.console.mode is not Mode.HUMAN:
        raise InvalidInput(
            f"-o - and --output {session.console.mode} both write to standard output",
            hint="name a file: -o FILE",
            code="setting.conflict",
        )
    request = ExportRequest(
        cluster,
        session.repository(),
        name,
        snapshot=settings.text("snapshot"),
        instance=settings.integer("instance"),
        raw=settings.flag("raw"),
        force=settings.flag("force"),
    )
    return session.perform(request, export, to_stderr=to_stdout and not session.execution.dry_run)


VERB = Verb(
    _run,
    "Writes plain SQL. The file appears under its name only after all data has matched its checksums.",
    settings=(SNAPSHOT, FILE, RAW, *CLUSTER, *REPOSITORY),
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
    data="hasteward.builtin.export.request:ExportData",
)
