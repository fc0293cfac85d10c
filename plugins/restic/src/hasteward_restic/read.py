"""Read a stored file, and never mistake a part of it for the whole."""

from __future__ import annotations

import os
import re
import select
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager

from hasteward.domain.errors import HastewardError, RunFailed
from hasteward_restic.process import Launcher, ResticProcess, enlarge_pipe

CHUNK_BYTES = 256 * 1024
_SMALL_LIMIT = 16 * 1024 * 1024
#: Data that is merely missing does not count, because a prune may just have moved it.
_CORRUPT = re.compile(r"decrypting blob .* failed|wrong data returned")


def is_corruption(error: HastewardError) -> bool:
    """Return whether a read has failed because the stored bytes do not match their checksum."""
    return error.code == "restic.failed" and bool(_CORRUPT.search(error.message))


class DumpedFile(Iterator[memoryview]):
    """The bytes of a stored file. All chunks share one buffer, so each is valid until the next one is
    requested.

    The iteration ends normally only if restic has reported success; otherwise it raises.
    """

    def __init__(self, process: ResticProcess, *, doing: str, location: str, stall_seconds: float) -> None:
        self._process = process
        self._doing = doing
        self._location = location
        self._stall_seconds = stall_seconds
        self._buffer = bytearray(CHUNK_BYTES)
        self._view = memoryview(self._buffer)
        self._done = False
        self._error: HastewardError | None = None
        self._poller = select.poll()
        self._poller.register(process.stdout, select.POLLIN)

    def __next__(self) -> memoryview:
        if self._error:
            raise self._error
        if self._done:
            raise StopIteration
        if not self._process.wait_until(self._wait_readable, self._stall_seconds):
            self._error = self._process.stall_error(self._doing, self._stall_seconds)
            raise self._error
        count = os.readv(self._process.stdout, [self._buffer])
        if count:
            return self._view[:count]
        return self._finish()

    def _wait_readable(self, seconds: float) -> bool:
        return bool(self._poller.poll(seconds * 1000))

    def _finish(self) -> memoryview:
        """End the iteration: raise StopIteration if restic has succeeded, and otherwise its error.

        The output also ends when restic fails, so only the exit status shows that the file is complete.
        """
        if self._process.outcome().status != 0:
            self._error = self._process.failure(self._doing, self._location)
            raise self._error
        self._done = True
        raise StopIteration


def reading(
    launcher: Launcher, snapshot_id: str, path: str, *, stall_seconds: float
) -> AbstractContextManager[DumpedFile]:
    """Return a context manager that streams a file from a snapshot, with ``restic dump``."""
    stored = f"/{path.removeprefix('/')}"
    # No lock: a read-only or append-only repository cannot store one, and a restore must not wait for a
    # prune. If data is removed meanwhile, restic fails; it never reports success for a truncated file.
    arguments = ["dump", "--no-lock", snapshot_id, stored]
    doing = f"reading {stored} from snapshot {snapshot_id[:8]}"
    return output_of(launcher, arguments, doing=doing, stall_seconds=stall_seconds)


@contextmanager
def output_of(
    launcher: Launcher, arguments: Sequence[str], *, doing: str, stall_seconds: float
) -> Iterator[DumpedFile]:
    """Read what restic prints. If the context ends early, restic is ended."""
    process = launcher.start(arguments, stream_stdout=True)
    try:
        enlarge_pipe(process.stdout)
        yield DumpedFile(process, doing=doing, location=launcher.location, stall_seconds=stall_seconds)
    finally:
        process.kill()


class SmallFile:
    """A stored file that is read into memory in the background."""

    def __init__(self, launcher: Launcher, snapshot_id: str, path: str) -> None:
        self._description = f"{path} in snapshot {snapshot_id[:8]}"
        self._stack = ExitStack()
        opened = reading(launcher, snapshot_id, path, stall_seconds=launcher.patience)
        self._chunks = self._stack.enter_context(opened)

    def answer(self) -> bytes:
        """Wait for the file and return its content. Raise RunFailed if it is larger than 16 MiB."""
        content = bytearray()
        for chunk in self._chunks:
            content += chunk
            if len(content) > _SMALL_LIMIT:
                raise RunFailed(f"{self._description} is larger than 16 MiB")
        return bytes(content)

    def close(self) -> None:
        """End restic if it is still running."""
        self._stack.close()
