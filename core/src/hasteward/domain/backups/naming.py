"""How the backups of a cluster are named in listings and in suggested commands."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward.domain.snapshots.listing import Snapshot
from hasteward.domain.suggestion import Flags


@dataclass(frozen=True, slots=True)
class Naming:
    """The display name of a repository, and the flags that select it and a cluster in suggested commands."""

    repository: str = ""
    repository_flags: str = ""
    cluster_flags: str = ""

    @property
    def flags(self) -> str:
        """The flags that select both the cluster and the repository."""
        return Flags(self.cluster_flags, self.repository_flags)


def name_of(snapshot: Snapshot) -> str:
    """Return the full name of the snapshot's cluster: ``ENGINE/NAMESPACE/NAME``."""
    return f"{snapshot.tags.engine}/{snapshot.cluster}"
