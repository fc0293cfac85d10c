"""A repair that looks for its repository only when it has something to save."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar, cast

from hasteward.app.world import Lazy, require_in_reach
from hasteward.domain.capability import Capability
from hasteward.domain.errors import InvalidInput
from hasteward_commands import permissions

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import ClusterRequest, RepositoryRequest
    from hasteward_commands.repair.request import RepairData, RepairRequest


@dataclass(frozen=True, slots=True)
class RepairWithRepositoryOnDemand:
    """A repair that calls `find_repository` only when it has data to save.

    A restart or a bootstrap saves nothing, so it must not wait for a bucket, a Secret or a Job.
    """

    command: ClassVar[str] = "repair"
    repair: RepairRequest
    find_repository: Callable[[], RepositoryRequest]

    @property
    def cluster(self) -> ClusterRequest:
        """The cluster, for observers."""
        return self.repair.cluster

    def perform(self, run: Execution) -> RepairData:
        """Repair from this machine, looking up the repository only if data has to be saved.

        If the repository then turns out to be on a PVC, the repair starts again in a Job that mounts it.
        """
        repository = cast("Repository", Lazy(lambda: self._repository(run)))
        try:
            return self.repair.perform(run, on_demand=repository)
        except InvalidInput as error:
            if error.code != "repository.in_cluster":
                raise
        # The error came from planning, so nothing is overwritten yet. The Job reads the members again.
        return cast("RepairData", run.perform(replace(self.repair, repository=self.find_repository())))

    def _repository(self, run: Execution) -> Repository:
        """Look up the repository, and check that it is reachable from here and that the user may dump."""
        request = self.find_repository()
        require_in_reach(request)
        permissions.require(run, self.cluster, run.engine(self.cluster), Capability.DUMP)
        return run.repository(request)
