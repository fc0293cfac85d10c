"""``hasteward import``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import WORK_CODES, Argument, Command, Verbosity, Work
from hasteward.cli.shared import CLUSTER, PART, REPOSITORY
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.suggestion import Suggestion
from hasteward_commands.scratch_settings import SCRATCH, scratch_options

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.imports.request import ImportData

FROM_SNAPSHOT = per_run(
    "from_snapshot",
    Kind.TEXT,
    "Take FILE from this snapshot of the repository, which any tool may have made. FILE may be omitted if it"
    " has only one.",
    metavar="ID",
)


def _text(data: ImportData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.common_text import dry_run
    from hasteward.cli.render.hints import indented_hint
    from hasteward.domain.moment import format_moment
    from hasteward.domain.suggestion import Hint

    if data.dry_run and not data.snapshot:
        yield from dry_run(data.plan, paint)
        return
    snapshot = data.snapshot[:8]
    time = format_moment(data.time.astimezone())
    yield f"{data.file} {paint.good('is imported')} as snapshot {snapshot}, dated {time}"
    for gap in data.gaps:
        yield f"  {paint.warn('lacks')}: {gap.text}; {gap.hint}"
    yield "It is used only by its id, and stays until you release it."
    restore = Suggestion("restore", snapshot=snapshot, dry_run=True)
    yield from indented_hint(Hint(Suggestion("ls", snapshot=snapshot), "\n", restore))


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.imports.request import ImportRequest

    (file,) = inputs.words("file") or ("",)
    snapshot = inputs.settings.text(FROM_SNAPSHOT.name)
    databases = inputs.typed("database")
    if not (file or snapshot):
        raise InvalidInput(
            "no dump was named",
            hint="give a FILE, - for standard input, or --from-snapshot ID",
            code="setting.missing",
        )
    if len(databases) > 1:
        raise InvalidInput(
            "a dump has only one unnamed database", hint="give --database once", code="setting.conflict"
        )
    request = ImportRequest(
        inputs.cluster(),
        inputs.repository(),
        file=file,
        snapshot=snapshot,
        database=databases[0] if databases else "",
        scratch=scratch_options(inputs.settings),
    )
    return Work(request, _text, verbosity=Verbosity.BRIEF)


COMMAND = Command(
    _work,
    "FILE is SQL text, an archive or directory of pg_dump, or an archive of mongodump, plain or compressed; -"
    " is standard input. It is loaded into a temporary, isolated server (the scratch server), and that is"
    " backed up. The live database is not touched.",
    settings=(FROM_SNAPSHOT, *PART, *SCRATCH, *CLUSTER, *REPOSITORY),
    arguments=(Argument("file", required=False),),
    exit_codes={
        **WORK_CODES,
        ExitCode.DEPENDENCY: "the scratch server could not run, and the error says what is missing",
        ExitCode.PARTIAL: "imported, but something is lacking, which the result lists",
        ExitCode.UNPROVEN: "the dump is cut or does not load; nothing was saved",
    },
    notes={
        "cluster": "Cluster that the dump belongs to.",
        "database": "Name for the database of a dump that has none.",
    },
    backups_only=True,
    data="hasteward_commands.imports.request:ImportData",
    examples=(
        "hasteward import -c shop /var/backups/shop.sql.gz --database shop",
        "hasteward import -c shop --from-snapshot 4f2a9c1e /var/backups/all.sql",
    ),
    essential=("cluster", "backups_path", "from_snapshot", "database", "programs"),
)
