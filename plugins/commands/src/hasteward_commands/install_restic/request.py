"""Download restic, test it, and only then replace the previously installed binary."""

from __future__ import annotations

import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from hasteward.adapters.files import publish, sync
from hasteward.app.output.document import Result
from hasteward.app.output.event_lines import plan_data
from hasteward.app.output.results import PlanData
from hasteward.domain.errors import DependencyError, InvalidInput, RunFailed
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward_commands.install_restic.sources import BY_HAND, ResticSource
from hasteward_restic.program import find_program, own_path

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class InstalledResticData(Result):
    """The restic that hasteward uses from now on. `version` is empty in a dry run."""

    path: str
    version: str
    dry_run: bool
    plan: PlanData


@dataclass(frozen=True, slots=True)
class InstallResticRequest:
    """Install the restic of `source` in hasteward's data folder."""

    command: ClassVar[str] = "install-restic"
    source: ResticSource

    def perform(self, run: Execution) -> InstalledResticData:
        """Install restic. A run that fails or is killed leaves the earlier restic in use."""
        path = own_path()
        if path is None:
            raise InvalidInput("there is no data folder", hint="set HOME", code="setting.missing")
        steps = (
            Step(str(self.source)),
            Step("check that it runs here, and its version"),
            Step(f"move it to {path}", Reversal.REVERSIBLE),
        )
        plan = Plan("install restic", steps)
        version = ""
        if run.approve(plan):
            try:
                version = self._install(path)
            except OSError as error:
                raise RunFailed(
                    f"{path} cannot be written: {error.strerror}",
                    hint="check the free space and the permissions there",
                    code="output.failed",
                ) from error
        return InstalledResticData(str(path), version, run.dry_run, plan_data(plan))

    def _install(self, path: Path) -> str:
        """Fetch restic, check that it runs, move it to `path` atomically, and return its version."""
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        # next to the destination, because a rename is atomic only within one file system
        with tempfile.TemporaryDirectory(dir=path.parent, prefix=".restic-") as folder:
            fetched = self.source.fetch(Path(folder))
            fetched.chmod(0o755)
            try:
                version = find_program(str(fetched)).version
            except DependencyError as error:
                reason = error.message.replace(str(fetched), "what was fetched")
                raise DependencyError(reason, hint=BY_HAND, code=error.code) from error
            sync(fetched)
            publish(fetched, path)
        return version
