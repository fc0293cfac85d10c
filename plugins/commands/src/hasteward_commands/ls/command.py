"""``hasteward ls``."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Argument, Command, Work
from hasteward.cli.shared import ENGINE, NAME, NAMESPACE, PART, REPOSITORY, SNAPSHOT, VIA
from hasteward.cli.shared.repository import SELECTING
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode
from hasteward.domain.suggestion import Flags, Suggestion, WholeSuggestion

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

_LISTING_SETTINGS = (
    per_run("recursive", Kind.BOOLEAN, "List recursively.", short="-R"),
    per_run("match", Kind.TEXT, "List only names that contain this text, ignoring case.", metavar="TEXT"),
    per_run("offset", Kind.INTEGER, "Skip the first N entries.", metavar="N"),
    per_run("limit", Kind.INTEGER, "List at most N entries: 1000 by default, all with 0.", metavar="N"),
)


def _restore_command(inputs: Inputs, repository_flags: tuple[str, ...], flags: Flags) -> Suggestion:
    """Return the restore with these `flags`, to be pasted.

    If the cluster was only inferred from the snapshot (`inputs.assumed`), it is left out, so that the restore
    checks its target itself. Only `repository_flags` and ``--config`` are added then.
    """
    from hasteward.cli.session import Session

    if isinstance(inputs, Session) and inputs.assumed.isdisjoint({NAME.name, NAMESPACE.name, VIA.name}):
        return Suggestion("restore", flags)
    return WholeSuggestion("restore", flags, Flags.of_words(repository_flags), config=inputs.typed("config"))


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.latest_backup import snapshot_filter
    from hasteward_commands.ls.request import LsRequest
    from hasteward_commands.ls.text import listing

    settings = inputs.settings
    request = LsRequest(
        wanted=snapshot_filter(inputs),
        repository=inputs.repository(),
        snapshot=settings.text("snapshot"),
        place=(*inputs.typed("database"), *inputs.words("name")),
        recursive=settings.flag("recursive"),
        match=settings.text("match"),
        offset=settings.integer("offset") or 0,
        limit=settings.integer("limit"),
    )
    restore = partial(_restore_command, inputs, request.repository.words)
    return Work(request, partial(listing, asked=request, restore=restore))


COMMAND = Command(
    _work,
    "NAME is a database, a database and a table, or the full path of a directory or file. The output ends"
    " with the command that restores NAME. `ls` needs only the repository, and never prints rows or file"
    " contents.",
    settings=(SNAPSHOT, *_LISTING_SETTINGS, *PART, ENGINE, NAME, NAMESPACE, VIA, *REPOSITORY),
    arguments=(Argument("name", required=False, several=True),),
    exit_codes={**STORE_CODES, ExitCode.UNPROVEN: "the stored data does not match its checksums"},
    notes={**SELECTING, "database": "Database to list, as an alternative to NAME."},
    needs_cluster=False,
    backups_only=True,
    data="hasteward_commands.ls.request:LsData",
    examples=(
        "hasteward ls -c shop orders --backups-path /backups",
        "hasteward ls --snapshot 4f2a9c1e /srv/www --recursive --match logo --backups-path /backups",
    ),
    essential=("cluster", "namespace", "backups_path", "snapshot", "recursive", "match", "limit"),
)
