"""A request that only opens a repository, so that `Execution.perform` can run it where a PVC is mounted."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import RepositoryInfo
    from hasteward.ports.request import RepositoryRequest


@dataclass(frozen=True, slots=True)
class Opening:
    """Check that the repository exists, and that the password opens it."""

    repository: RepositoryRequest

    def perform(self, run: Execution) -> RepositoryInfo:
        """Open the repository."""
        return run.repository(self.repository).open()
