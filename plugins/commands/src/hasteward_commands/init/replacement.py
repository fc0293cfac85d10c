"""Create or accept another repository for a BackupRepository whose id the operator has recorded."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, ClassVar

from hasteward.domain.suggestion import Hint, kubectl
from hasteward.ports.kubernetes import ApiForbidden
from hasteward_commands.init.creation_record import ACCEPTED_ID, KUBERNETES_PREFIX, REPOSITORIES
from hasteward_commands.init.request import InitData, InitRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class ReplaceRepository:
    """Carry out `request`, and write the new id to the BackupRepository."""

    command: ClassVar[str] = "init"
    #: the Job for a PVC may not change a BackupRepository
    on_this_machine: ClassVar[bool] = True
    request: InitRequest

    def perform(self, run: Execution) -> InitData:
        """Create or accept the repository, and annotate the BackupRepository to accept its new id.

        A user who may not change that object gets a warning with the command for an administrator.
        """
        repository = self.request.repository
        # without `expected_ids`, because they would refuse any repository but the old one
        data: InitData = run.perform(replace(self.request, repository=replace(repository, expected_ids=())))
        if data.dry_run or data.id in repository.expected_ids:
            return data
        name = repository.name.removeprefix(KUBERNETES_PREFIX)
        change = {"metadata": {"annotations": {ACCEPTED_ID: data.id}}}
        try:
            run.kubernetes(repository.access).patch(REPOSITORIES, "", name, change)
        except ApiForbidden:
            command = kubectl(f"annotate --overwrite backuprepository {name} {ACCEPTED_ID}={data.id}")
            run.warn(
                "repository.unrecorded", Hint("it is refused until an administrator accepts it: ", command)
            )
        return data
