"""Mount the backups of a repository as files, until the run ends."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.app.world import require_in_reach
from hasteward.domain.events import PhaseStarted
from hasteward.ports.request import RepositoryRequest
from hasteward_restic.parts import launcher_of

if TYPE_CHECKING:
    from hasteward.app.execution import Execution

_SLICE_SECONDS = 0.5


@dataclass(frozen=True, slots=True)
class MountData(Result):
    """The directory, which is unmounted by now."""

    directory: str


@dataclass(frozen=True, slots=True)
class MountRequest:
    """Mount the backups on an empty `directory`, read-only, until the run is interrupted."""

    command: ClassVar[str] = "mount"
    on_this_machine: ClassVar[bool] = True
    repository: RepositoryRequest
    directory: str

    def perform(self, run: Execution) -> MountData:
        """Mount the backups, and wait until they are unmounted. Ctrl-C is the normal end, not an error."""
        from hasteward_commands.mount.restic import mounted, require_empty, require_fuse

        directory = Path(self.directory).absolute()
        require_in_reach(self.repository)
        require_fuse()
        require_empty(directory)
        launcher = launcher_of(run.repository(self.repository))
        with contextlib.suppress(KeyboardInterrupt), mounted(launcher, directory) as process:
            text = f"the backups are in {directory}/ids and {directory}/times; Ctrl-C unmounts them"
            run.recorder.emit(PhaseStarted("mount", text))
            # wait for short times only, because a signal just before a wait is handled after it
            while not process.wait_gone(_SLICE_SECONDS):
                pass
        return MountData(str(directory))
