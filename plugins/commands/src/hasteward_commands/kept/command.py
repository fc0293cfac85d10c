"""``hasteward get kept`` and ``hasteward discard``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Argument, Command, Work
from hasteward.cli.parsing.global_flags import REPOSITORY_FLAGS
from hasteward.cli.shared import ACCESS, CONFIRM, DRY_RUN, ENGINE, NAME, NAMESPACE, VIA, YES
from hasteward.cli.shared.cluster import FORCE, STALL_TIMEOUT
from hasteward.cli.shared.selection import SHARE
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

_OLDER_THAN = per_run(
    "older_than",
    Kind.INTEGER,
    "Delete only copies older than this many days. A recovered server is then deleted only if you name it.",
    metavar="DAYS",
)
_MARK = per_run(
    "mark",
    Kind.TEXT,
    "Remove the `incomplete` mark that an interrupted restore left on this database. No data is deleted.",
    metavar="NAME",
)
#: HASTEWARD_FORCE may be set for repairs, and must not delete what an application has written
_FORCE = replace(
    FORCE, env=(), help="Also delete copies that are in use, or may have been modified since the restore."
)
SERVER_SETTINGS = (ENGINE, NAME, NAMESPACE, VIA, *ACCESS, STALL_TIMEOUT)
_CLUSTER = (*SERVER_SETTINGS, *SHARE)
_CODES = {
    ExitCode.INVALID: "a value is invalid, or names something that does not exist",
    ExitCode.DEPENDENCY: "the Kubernetes API cannot be reached, or a privilege is missing",
}


def _get_kept_work(inputs: Inputs) -> Work:
    from hasteward_commands.kept.request import KeptRequest
    from hasteward_commands.kept.text import listing

    cluster = inputs.selected_cluster()
    can_undo = inputs.execution.engine(cluster).supports("put_back")
    return Work(KeptRequest(cluster), partial(listing, cluster=cluster, can_undo=can_undo))


def _discard_work(inputs: Inputs) -> Work:
    """Build the work of ``discard``, which removes data that restores have set aside."""
    from hasteward_commands.kept.request import DiscardRequest
    from hasteward_commands.kept.text import discarded
    from hasteward_kit.domain.kept_data import Unwanted

    settings = inputs.settings
    # ``--mark ""``, as from an unset variable, must not count as no --mark, which would discard everything
    mark = None if settings.resolved(_MARK.name).value is None else settings.text(_MARK.name)
    unwanted = Unwanted(inputs.words("name"), settings.integer(_OLDER_THAN.name), mark)
    cluster = inputs.selected_cluster()
    request = DiscardRequest(cluster, unwanted, force=settings.flag(_FORCE.name))
    return Work(request, partial(discarded, cluster=cluster))


GET = Command(
    _get_kept_work,
    "`restore` and `undo` keep a copy of the data that they replace. This command lists those copies and the"
    " leftovers of interrupted runs, with size and age. They use disk space until you run `hasteward"
    " discard`.",
    settings=_CLUSTER,
    ignores=REPOSITORY_FLAGS,
    exit_codes=_CODES,
    data="hasteward_commands.kept.request:KeptListData",
    examples=("hasteward get kept -c shop -n db", "hasteward get kept -c shop -n db --output json"),
)
DISCARD = Command(
    _discard_work,
    "Deletion is permanent: the data may be in no backup, and the restore can no longer be undone. NAME is a"
    " name or a run id from `hasteward get kept`. Without NAME, the cluster's pre-restore copies are"
    " deleted, except those that `get kept` says must be named, and a recovered server. Copies that are in"
    " use, or may have been modified after the restore, are skipped. Live data is never"
    " deleted.",
    settings=(_OLDER_THAN, _MARK, _FORCE, YES, CONFIRM, DRY_RUN, *_CLUSTER),
    ignores=REPOSITORY_FLAGS,
    exit_codes={
        **_CODES,
        ExitCode.PARTIAL: "some copies are in use and were skipped",
        ExitCode.REFUSED: "confirmation is missing, the copy is still needed or in use, or another run is"
        " active",
    },
    arguments=(Argument("name", required=False, several=True),),
    notes={"yes": "Delete without asking for confirmation."},
    data="hasteward_commands.kept.request:DiscardData",
    examples=(
        "hasteward discard -c shop -n db --dry-run",
        "hasteward discard -c shop -n db --older-than 14 --yes",
    ),
)
