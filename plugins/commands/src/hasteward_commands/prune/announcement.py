"""Tell `check` and `keep` on all hosts which backups a prune removes. See `hasteward_commands.removals`."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from hasteward.domain.errors import HastewardError
from hasteward_commands.removals import removal_records
from hasteward_restic.failures import is_repository_full
from hasteward_restic.parts import local_disk

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.snapshots.listing import Snapshot
    from hasteward.ports.repository import Repository

_PATH = "hasteward/removal.json"


def announce_removal(
    run: Execution,
    repository: Repository,
    snapshots: Sequence[Snapshot],
    backup_ids: Collection[str],
    stall_seconds: float,
) -> None:
    """Save the records that announce the removal of these backups.

    Without them, a `keep` would call a backup held that is then removed. So a prune goes on without them only
    in a full repository, which it must be able to free, and where no hold can be saved either.
    """
    disk = local_disk(repository)
    records = [] if disk and disk.is_tight() else removal_records(snapshots, backup_ids)
    try:
        for tags in records:
            with repository.save(_PATH, tags, run.clock.now(), stall_seconds=stall_seconds) as stream:
                stream.write(json.dumps({"run": run.run.id}).encode())
                stream.commit()
    except HastewardError as error:
        if not is_repository_full(error):
            raise
        run.recorder.detail(f"the removal was not announced to checks: {error.message}")
