"""Measure for `doctor` how full a repository is."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.domain.snapshots.listing import SnapshotType
from hasteward_restic.free_space import Space, expected_growth
from hasteward_restic.parts import local_disk

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest


@dataclass(frozen=True, slots=True)
class Measures:
    """A repository's `space`, if it is known, its expected `growth`, and its `pieces` of logs."""

    space: Space | None
    growth: int
    pieces: int


@dataclass(frozen=True, slots=True)
class Measuring:
    """Measure a repository. This is a request, so that it can run where a PVC is mounted."""

    repository: RepositoryRequest

    def perform(self, run: Execution) -> Measures:
        """List the snapshots, and ask the storage for its space."""
        repository = run.repository(self.repository)
        snapshots = repository.snapshots()
        disk = local_disk(repository)
        return Measures(
            space=disk.space() if disk else None,
            growth=expected_growth(snapshots, run.clock.now()),
            pieces=sum(snapshot.tags.type == SnapshotType.LOGS for snapshot in snapshots),
        )
