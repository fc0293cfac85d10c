"""Open a repository, as a request of its own: `Execution.perform` then finds the place to do it."""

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
        """Open it."""
        return run.repository(self.repository).open()
