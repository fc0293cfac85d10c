"""Stop a log job before its repository fills a disk that the server needs."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

from hasteward.domain.errors import Refused
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.logs import LogSource
from hasteward.ports.optional import provides
from hasteward.ports.repository import Repository
from hasteward_kit.domain.disk_reserve import reserve_of
from hasteward_pitr.port import BaseBackupSource
from hasteward_restic.parts import local_disk


def space_guard(repository: Repository, source: LogSource | None) -> Callable[[int], None]:
    """Return a function that raises Refused if so many more bytes would use up the server's reserve.

    A file system is recognised by its size, because a container sees it under other names and numbers.
    """
    disk = local_disk(repository)
    if disk is None or not provides(source, BaseBackupSource):
        return lambda _bytes: None
    disk_sizes = cache(source.disk_sizes)

    def require_space(more_bytes: int) -> None:
        space = disk.space()
        if space is None or space.free - more_bytes >= reserve_of(space.total):
            return
        if space.total // 1024 in {total // 1024 for total in disk_sizes()}:
            raise Refused(
                f"the repository is on a disk of the server, which has only {space}",
                hint=Hint(
                    "move the repository to another disk, or free space: ", Suggestion("prune", dry_run=True)
                ),
                code="logs.disk",
            )

    return require_space
