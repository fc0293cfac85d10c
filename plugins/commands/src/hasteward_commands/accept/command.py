"""``hasteward accept``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import CONFIRM, DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY, YES
from hasteward.cli.shared.repository import SELECTING
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.accept.request import AcceptData

GAP = per_run("gap", Kind.LIST, "Accept only the gap with this id, as `get backups` shows it.", metavar="ID")


def _text(data: AcceptData, paint: Paint) -> Iterable[str]:
    """Yield for each repository the accepted gaps or the error, and the plan in a dry run."""
    from hasteward.cli.common_text import dry_run
    from hasteward.cli.render.hints import indented_hint

    for result in data.repositories:
        if result.error:
            yield f"{paint.bad('error')}: nothing is accepted in {result.name}: {result.error.message}"
            yield from indented_hint(result.error.hint)
        elif not result.gaps:
            yield f"Nothing of {data.cluster.name} is left to accept in {result.name}."
        elif not data.dry_run:
            yield from (f"Gap {gap.id} is {paint.good('accepted')} in {result.name}" for gap in result.gaps)
    if data.unread:
        yield f"note: each repository has its own gaps; those in {', '.join(data.unread)} were not read"
    if data.dry_run:
        yield from dry_run(data.plan, paint, token=True)


def _work(inputs: Inputs) -> Work:
    """Build the request of ``accept``, for the given repository or else for all configured repositories."""
    from hasteward.config.tables import tables
    from hasteward.domain.snapshots.gaps import split_ids
    from hasteward.domain.snapshots.listing import SnapshotFilter
    from hasteward_commands.accept.request import AcceptRequest
    from hasteward_commands.fleet.settings import chosen_repositories

    settings = inputs.settings
    wanted = SnapshotFilter(
        settings.text("engine").lower(), settings.text("namespace"), settings.text("cluster"), type="backup"
    )
    repositories = chosen_repositories(inputs) or {settings.text("backups_path"): inputs.repository()}
    unread: set[str] = set()
    if len(repositories) == 1:
        # the other configured repositories have their own gaps, which the output points out
        unread = tables(settings.file, "repositories").keys() - repositories.keys()
    request = AcceptRequest(
        repositories, wanted, ids=split_ids(inputs.typed("gap")), unread=tuple(sorted(unread))
    )
    return Work(request, _text)


COMMAND = Command(
    _work,
    "A gap is data that a backup lacks, such as a dropped database. After you accept a gap, backups no"
    " longer exit with status 5 because of it, and `prune` may delete the last backup that has the data. If"
    " the backup has shrunk, its new size counts as normal. A gap that closes and returns must be accepted"
    " again. If two branches of the cluster have backups, --gap chooses between them. Without"
    " --backups-path, the command covers all configured repositories.",
    settings=(NAME, NAMESPACE, ENGINE, GAP, DRY_RUN, YES, CONFIRM, *REPOSITORY),
    exit_codes={
        **STORE_CODES,
        ExitCode.PARTIAL: "one of several repositories could not be read or written",
        ExitCode.REPOSITORY_LOCKED: "a prune is running",
    },
    notes={
        **SELECTING,
        "cluster": "The cluster whose gaps are accepted. Required if there are several.",
        "yes": "Accept the gaps without asking.",
        "confirm": "Accept only if the gaps have not changed since the dry run that printed this token.",
    },
    data="hasteward_commands.accept.request:AcceptData",
    examples=("hasteward accept -c shop --dry-run", "hasteward accept -c shop --gap 5d41402a --yes"),
)
