"""``hasteward get kept`` and ``hasteward discard``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Argument, Command, Work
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
    "Only what has been kept for more days than this; a recovered server only if it is named.",
    metavar="DAYS",
)
_MARK = per_run(
    "mark",
    Kind.TEXT,
    "Say that this database, which a killed restore has left marked as incomplete, is whole. Only the mark is"
    " removed.",
    metavar="NAME",
)
#: HASTEWARD_FORCE may be set for repairs, and must not delete what an application has written
_FORCE = replace(
    FORCE, env=(), help="Also remove data that is open, or was written to after it was set aside."
)
SERVER_SETTINGS = (ENGINE, NAME, NAMESPACE, VIA, *ACCESS, STALL_TIMEOUT)
_CLUSTER = (*SERVER_SETTINGS, *SHARE)
_CODES = {
    ExitCode.INVALID: "a value is invalid, or what it names does not exist",
    ExitCode.DEPENDENCY: "the API cannot be reached, or a right is missing",
}


def _get_kept_work(inputs: Inputs) -> Work:
    from hasteward.builtin.kept.request import KeptRequest
    from hasteward.builtin.kept.text import listing

    cluster = inputs.selected_cluster()
    return Work(KeptRequest(cluster), partial(listing, cluster=cluster))


def _discard_work(inputs: Inputs) -> Work:
    """Build the work of ``discard``, which removes data that restores have set aside."""
    from hasteward.builtin.kept.request import DiscardRequest
    from hasteward.builtin.kept.text import discarded
    from hasteward.domain.restore.kept_data import Unwanted

    settings = inputs.settings
    # ``--mark ""``, as from an unset variable, must not count as no --mark, which would discard everything
    mark = None if settings.resolved(_MARK.name).value is None else settings.text(_MARK.name)
    unwanted = Unwanted(inputs.words("name"), settings.integer(_OLDER_THAN.name), mark)
    cluster = inputs.selected_cluster()
    request = DiscardRequest(cluster, unwanted, force=settings.flag(_FORCE.name))
    return Work(request, partial(discarded, cluster=cluster))


GET = Command(
    _get_kept_work,
    "Lists what restores and undos have replaced, and what killed ones have left, with size and age. It takes"
    " space in the server or directory until `hasteward discard` removes it.",
    settings=_CLUSTER,
    exit_codes=_CODES,
    data="hasteward.builtin.kept.request:KeptListData",
    examples=("hasteward get kept -c shop -n db", "hasteward get kept -c shop -n db --output json"),
)
DISCARD = Command(
    _discard_work,
    "Removes kept data for good: it may be in no backup, and its run can no longer be undone. NAME is a name"
    " or a run that `hasteward get kept` lists; without one, all kept data of the cluster is meant. What is"
    " open, or was written to after it was set aside, is skipped. Live data is never removed.",
    settings=(_OLDER_THAN, _MARK, _FORCE, YES, CONFIRM, DRY_RUN, *_CLUSTER),
    exit_codes={
        **_CODES,
        ExitCode.PARTIAL: "some data is in use and was skipped; the rest is removed",
        ExitCode.REFUSED: "it was not confirmed, is still needed or in use, or another run is active",
    },
    arguments=(Argument("name", required=False, several=True),),
    notes={"yes": "Confirm what the plan removes."},
    data="hasteward.builtin.kept.request:DiscardData",
    examples=(
        "hasteward discard -c shop -n db --dry-run",
        "hasteward discard -c shop -n db --older-than 14 --yes",
    ),
)
