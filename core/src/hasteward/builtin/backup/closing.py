"""Make sure that `after_backup` runs, even if the backup is killed or the machine goes down.

It is written to a file before `before_backup` starts, and removed when it has ended. The backup holds a lock
on that file, so whoever finds a program there and gets the lock knows that it is owed.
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
from hasteward.app.hook_programs import run_hook
from hasteward.app.state import StateFile, state_folder, unwritable
from hasteward.domain.errors import Refused, RunFailed

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.cluster import ClusterRef

_KIND = "closing"


@dataclass(frozen=True, slots=True)
class HookProgram:
    """A hook program with all that is needed to run it. `name` is for messages."""

    name: str
    argv: Sequence[str]
    environment: Mapping[str, str]
    seconds: float

    def run(self, detail: Callable[[str], None]) -> str:
        """Run it. Returns the reason if it failed, otherwise ""."""
        return run_hook(self.name, self.argv, self.environment, detail, seconds=self.seconds, chatty=True)


@contextmanager
def closing(run: Execution, cluster: ClusterRef, program: HookProgram) -> Iterator[None]:
    """Run the program after the block. Raises Refused if another run is in such a block for the cluster, and
    RunFailed if only the program has failed.
    """
    path = StateFile(_KIND, cluster.engine, cluster.namespace, cluster.name).path()
    try:
        file = _opened(path)
    except OSError as error:
        raise unwritable(path.parent, error) from error
    with file:
        if not try_lock(file):
            raise Refused(
                f"another run of hasteward is working on {cluster}",
                hint="wait until it has ended",
                code="lock.held",
            )
        _catch_up(run, file)
        try:
            file.write(json.dumps(asdict(program)).encode())
            os.fsync(file.fileno())
        except OSError as error:
            raise unwritable(path.parent, error) from error
        try:
            yield
        except BaseException:
            if why := _close(run, file, program):
                run.warn("hook.failed", why)
            raise
        if why := _close(run, file, program):
            raise RunFailed(f"the backup was made, but {why}", code="hook.failed")


def close_leftovers(run: Execution) -> None:
    """Run the programs that killed backups owe."""
    folder = state_folder(_KIND)
    for path in sorted(folder.glob("*")) if folder and not run.dry_run else ():
        with suppress(OSError):
            if path.stat().st_size:
                with _opened(path) as file:
                    if try_lock(file):
                        _catch_up(run, file)


def _opened(path: Path) -> BinaryIO:
    return os.fdopen(os.open(path, os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600), "r+b", buffering=0)


def _catch_up(run: Execution, file: BinaryIO) -> None:
    try:
        program = HookProgram(**json.loads(file.read()))
    except (ValueError, TypeError):
        file.truncate(0)  # empty, or cut while it was written: then nothing had been started
        return
    why = _close(run, file, program)
    run.warn("hook.leftover", f"a backup was killed; {why or f'{program.name} has now been run'}")


def _close(run: Execution, file: BinaryIO, program: HookProgram) -> str:
    try:
        why = program.run(run.recorder.detail)
    except KeyboardInterrupt:
        # the signal has ended the program half-way; a second signal ends us, and it stays owed
        _close(run, file, program)
        raise
    file.truncate(0)
    return why
