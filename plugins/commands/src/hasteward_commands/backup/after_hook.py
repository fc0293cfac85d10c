"""Make sure that `after_backup` runs, even if the backup is killed or the machine goes down.

The program is written to a state file before `before_backup` starts, and cleared when it has run. The backup
holds a lock on that file. So a program in an unlocked file was left by a killed backup and must still run.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO

from hasteward.adapters.files import try_lock
from hasteward.app.state import StateFile, state_folder, unwritable
from hasteward.domain.errors import Refused, RunFailed
from hasteward_monitoring.hook_programs import run_hook

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.cluster import ClusterRef

_STATE_FOLDER = "closing"


@dataclass(frozen=True, slots=True)
class HookProgram:
    """A hook program with all that is needed to run it. `name` is for messages."""

    name: str
    argv: Sequence[str]
    environment: Mapping[str, str]
    seconds: float

    def run(self, detail: Callable[[str], None]) -> str:
        """Run the program. Return the reason if it failed, otherwise ""."""
        return run_hook(self.name, self.argv, self.environment, detail, seconds=self.seconds, chatty=True)


@contextmanager
def run_afterwards(run: Execution, cluster: ClusterRef, program: HookProgram) -> Iterator[None]:
    """Run `program` after the block, and record it first so that a later run can catch up after a kill.

    Raises Refused if another run is in such a block for the cluster, and RunFailed if the block succeeded but
    the program failed.
    """
    path = StateFile(_STATE_FOLDER, cluster.engine, cluster.namespace, cluster.name).path()
    try:
        file = _open_state_file(path)
    except OSError as error:
        raise unwritable(path.parent, error) from error
    with file:
        if not try_lock(file):
            raise Refused(
                f"another run of hasteward is working on {cluster}",
                hint="wait until it has ended",
                code="lock.held",
            )
        _run_pending(run, file)
        try:
            file.write(json.dumps(asdict(program)).encode())
            os.fsync(file.fileno())
        except OSError as error:
            raise unwritable(path.parent, error) from error
        try:
            yield
        except BaseException:
            if failure := _run_and_clear(run, file, program):
                #: The hook that follows a failed backup has failed too. Check what it has left undone.
                run.warn("hook.failed", failure)
            raise
        if failure := _run_and_clear(run, file, program):
            raise RunFailed(
                f"the backup was made, but {failure}",
                hint="fix the hook, and check what it has left undone",
                code="hook.failed",
            )


def run_pending_hooks(run: Execution) -> None:
    """Run the `after_backup` programs that killed backups have left pending."""
    folder = state_folder(_STATE_FOLDER)
    if not folder or run.dry_run:
        return
    for path in sorted(folder.glob("*")):
        with suppress(OSError):
            if not path.stat().st_size:
                continue
            with _open_state_file(path) as file:
                if try_lock(file):
                    _run_pending(run, file)


def _open_state_file(path: Path) -> BinaryIO:
    return os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600), "r+b", buffering=0)


def _run_pending(run: Execution, file: BinaryIO) -> None:
    """Run the program that a killed backup has left in the locked state file, if any, and warn about it."""
    try:
        program = HookProgram(**json.loads(file.read()))
    except ValueError, TypeError:
        # The file is empty or half-written. In both cases `before_backup` had not started.
        file.truncate(0)
        return
    failure = _run_and_clear(run, file, program)
    outcome = failure or f"{program.name} has now been run"
    run.warn("hook.leftover", f"a backup was killed; {outcome}")


def _run_and_clear(run: Execution, file: BinaryIO, program: HookProgram) -> str:
    """Run the program and clear it from the state file. Return the reason if it failed, otherwise ""."""
    try:
        failure = program.run(run.recorder.detail)
    except KeyboardInterrupt:
        # The signal has ended the program half-way, so run it again. A second signal ends this process,
        # and the program stays pending.
        _run_and_clear(run, file, program)
        raise
    file.truncate(0)
    return failure
