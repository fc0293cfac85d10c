"""Prepare for the day when a repository is full."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from hasteward.adapters.location import command_for
from hasteward.domain.errors import HastewardError
from hasteward.domain.suggestion import Advised, Hint
from hasteward_restic.free_space import expected_growth, shortage
from hasteward_restic.parts import local_disk

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import RepositoryRequest

#: with room for this many times what a run has added, the snapshots are not listed
_AMPLE_SPACE_FACTOR = 100


def after_writing(run: Execution, request: RepositoryRequest, repository: Repository, added: int) -> None:
    """Warn if a local repository will soon be full, and top up the space reserved for a prune.

    `added` is the number of bytes that the run has written. If there is room for many times as much, the
    forecast is skipped, because it has to list the snapshots. Never fails the run.
    """
    disk = local_disk(repository)
    if disk is None:
        return
    disk.keep_reserve()
    space = disk.space()
    if not space or not shortage(space, _AMPLE_SPACE_FACTOR * added):
        return
    with suppress(HastewardError):
        if reason := shortage(space, expected_growth(repository.snapshots(), run.clock.now())):
            text = Advised(f"the file system of the repository will soon be full: {reason}", remedy(request))
            run.warn("repository.space", text)


def remedy(request: RepositoryRequest) -> str:
    """Return the advice for a nearly full repository, with a ``prune --dry-run`` command."""
    by_policy = ("--by-policy",) if request.name.startswith("kubernetes:") else ()
    prune = command_for(request.location, request.words, "prune", *by_policy, "--dry-run")
    return Hint("enlarge it, or see what a prune would remove: ", prune)
