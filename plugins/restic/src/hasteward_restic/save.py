"""Save a stream so that the snapshot exists only after our commit.

When its input ends, restic saves whatever it has received, even if we were killed. So its input is the output
of a helper, which succeeds only if it reads the word `commit` from a pipe of ours::

    restic backup --stdin-from-command -- sh -c '(echo $$) >READY; read -r w <WORD && [ "$w" = commit ]'

The helper only keeps restic's input pipe open; we write the data directly into that pipe, because copying
every byte would cost a tenth of the CPU time of a backup. If the pipe cannot be opened from outside, the word
`copy` makes the helper copy the data. If we die, all our pipes close, the helper fails, and restic saves
nothing.
"""

from __future__ import annotations

import contextlib
import os
import select
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial

from hasteward.domain.errors import HastewardError, InvalidInput, Unproven
from hasteward.domain.snapshots.listing import HOST, METADATA_TYPES, SnapshotTags, SnapshotType
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.repository import Saved
from hasteward_restic import locks
from hasteward_restic.failures import ResticExit
from hasteward_restic.lock_guard import LockGuard
from hasteward_restic.lock_loss import discard_snapshots
from hasteward_restic.process import PIPE_BYTES, Launcher, ResticProcess, ResticStalled, enlarge_pipe

# /dev/fd/N and not <&N, because dash refuses descriptors above 9. echo runs in a subshell, so that the
# shell's own stdout is never redirected: we open it through /proc as soon as we have read the process id.
_HELPER = (
    "(echo $$) >/dev/fd/{ready}; read -r w </dev/fd/{word} &&"
    ' if [ "$w" = copy ]; then cat /dev/fd/{data} && read -r w </dev/fd/{word}; fi &&'
    ' [ "$w" = commit ]'
)
_COPY = b"copy\n"
_COMMIT = b"commit\n"
#: buffered until restic has opened the repository, so that the producer does not have to wait
_EARLY_BYTES = PIPE_BYTES
#: seconds that restic may need to remove its lock after its helper has failed
_ABORT_SECONDS = 5.0


class ResticSaveStream:
    """A snapshot that is being written; see `hasteward.ports.repository.SaveStream`."""

    def __init__(
        self,
        launcher: Launcher,
        start: Callable[[], tuple[ResticProcess, _Pipes]],
        *,
        path: str,
        stall_seconds: float,
        guard: LockGuard,
        is_manifest: bool,
        on_saved: Callable[[str], None],
        is_record: bool = False,
    ) -> None:
        """Launch restic by calling `start`, which is called again if the repository is locked."""
        self._launcher = launcher
        self._guard = guard
        self._is_manifest = is_manifest
        self._is_record = is_record
        self._on_saved = on_saved
        self._start = start
        self._process, self._pipes = start()
        self._doing = f"saving {path}"
        self._path = path
        self._stall_seconds = stall_seconds
        self._startup_buffer = bytearray()
        self._is_connected = False
        self._ended = False
        self._written = 0
        self._error: HastewardError | None = None

    def write(self, data: bytes | memoryview) -> None:
        """Pass bytes to restic, buffering them while it starts up. Raise if restic has exited or stalled."""
        self._check_alive()
        if self._ended:
            raise ValueError("write after end")
        view = memoryview(data).cast("B")
        if not self._is_connected:
            if len(self._startup_buffer) + len(view) <= _EARLY_BYTES and not self._wait_ready(0):
                self._startup_buffer += view
                self._written += len(view)
                return
            self.wait_for_lock()
        self._write_all(view)
        self._written += len(view)

    def wait_for_lock(self) -> None:
        """Wait until restic has locked the repository and is ready, and write what was buffered."""
        if self._is_connected:
            return
        # A backup has its Lease and its facts by now. So its caller waits instead, and begins again.
        seconds = None if self._is_record else 0
        locks.retry_while_locked(self._launcher, self._connect, seconds=seconds, before_retry=self._restart)
        self._is_connected = True
        self._guard.note_locked(self._process)
        early, self._startup_buffer = self._startup_buffer, bytearray()
        self._write_all(memoryview(early))

    def _restart(self) -> None:
        """Replace a restic that has found the repository locked, and so has read nothing."""
        self._process.end(0)
        self._process, self._pipes = self._start()
        self._error = None

    def _connect(self) -> None:
        """Wait until restic has started its helper, and open restic's input. Raise if it exits or stalls."""
        if not self._process.wait_until(self._wait_ready, self._stall_seconds):
            raise self._store_error(self._process.stall_error(self._doing, self._stall_seconds))
        if not self._pipes.connect():
            raise self._exit_error()

    def _wait_ready(self, seconds: float) -> bool:
        """Return whether the helper has started, or restic has exited, within `seconds`."""
        poller = select.poll()
        poller.register(self._pipes.ready, select.POLLIN)
        return bool(poller.poll(seconds * 1000))

    def _write_all(self, view: memoryview) -> None:
        """Write all bytes to restic's input, waiting while the pipe is full. Raise if it exits or stalls."""
        while len(view):
            try:
                count = os.write(self._pipes.data, view)
            except BlockingIOError:
                writable = partial(self._wait_for, self._pipes.data, select.POLLOUT)
                if not self._process.wait_until(writable, self._stall_seconds):
                    raise self._store_error(
                        self._process.stall_error(self._doing, self._stall_seconds)
                    ) from None
                continue
            except BrokenPipeError:
                raise self._exit_error() from None
            view = view[count:]

    def end(self) -> None:
        """Signal the end of the data."""
        self._check_alive()
        self.wait_for_lock()
        self._ended = True
        self._pipes.close_data()

    def commit(self) -> Saved:
        """Let restic save the snapshot, and check that it holds exactly what was written."""
        self.end()
        if self._written == 0:
            raise Unproven(
                f"{self._path} has no bytes, so it was not saved",
                hint="an empty dump is a failed one; look at the database's own log",
                code="proof.empty",
            )
        if self._is_manifest:
            # One look serves the whole backup, since its other streams are still running.
            self._guard.look_for_locks()
        self._guard.require_locks()
        # POSIX guarantees that a write of seven bytes to an empty pipe is atomic and does not block
        with contextlib.suppress(BrokenPipeError):
            os.write(self._pipes.word, _COMMIT)
        self._pipes.close_word()
        try:
            outcome = self._process.wait_finished(self._stall_seconds)
        except ResticStalled:
            raise self._stalled_after_commit() from None
        self._guard.require_locks()
        saved = self._verify_saved(outcome)
        self._on_saved(saved.snapshot_id)
        return saved

    def _verify_saved(self, outcome: ResticExit) -> Saved:
        """Return the saved snapshot if restic succeeded and stored exactly as many bytes as were written.

        Otherwise raise, and try to remove the snapshot, so that an incomplete dump does not pass for a
        backup.
        """
        from hasteward_restic.messages import SummaryMessage, find_message

        summary = find_message(SummaryMessage, outcome.stdout.decode("utf-8", "replace"))
        snapshot = summary.snapshot_id if summary else ""
        size = summary.total_bytes_processed if summary else 0
        if outcome.status == 0 and summary and snapshot and size == self._written:
            return Saved(snapshot, size, summary.data_added, summary.data_added_packed)
        if not snapshot:
            if outcome.status != 0:
                raise self._store_error(self._process.failure(self._doing, self._launcher.location))
            raise Unproven(
                f"restic ended without naming a snapshot of {self._path}",
                hint=Hint("check the repository: ", Suggestion("check")),
                code="proof.no_snapshot",
            )
        raise Unproven(
            f"snapshot {snapshot[:8]} of {self._path} holds {size} of {self._written} bytes"
            f" (restic exited with {outcome.status}){self._discard(snapshot)}",
            hint=Hint("the repository may have lost data: ", Suggestion("check")),
            code="proof.size",
        )

    def _discard(self, snapshot: str) -> str:
        """Try to remove an incomplete snapshot. Return a clause for the error that says if this worked."""
        self._guard.make_way()
        if obstacle := discard_snapshots(self._launcher, [snapshot]):
            return f"; it could not be removed and must not be used: {obstacle}"
        return "; it was removed"

    def abort(self) -> None:
        """Close the pipes and end restic. Nothing is saved, unless `commit` was called before."""
        self._pipes.close()
        # after an error, do not wait: a restic that has stalled does not exit by itself
        self._process.end(0 if self._error else _ABORT_SECONDS)

    def _check_alive(self) -> None:
        if self._error:
            raise self._error
        if self._is_connected and self._process.gone:
            raise self._exit_error()

    def _wait_for(self, descriptor: int, event: int, seconds: float) -> bool:
        """Return whether the poll `event` occurred within `seconds`. Raise restic's error if it has
        exited.
        """
        poller = select.poll()
        poller.register(descriptor, event)
        poller.register(self._process.bell, select.POLLIN)
        events = dict(poller.poll(seconds * 1000))
        if self._process.bell in events:
            raise self._exit_error()
        return bool(events)

    def _exit_error(self) -> HastewardError:
        """Wait briefly for a restic that has stopped reading to exit; store and return its error."""
        # nobody reads the data any more; closing the pipes lets the helper and restic exit
        self._pipes.close()
        self._process.wait_gone(_ABORT_SECONDS)
        if not self._process.gone:
            return self._store_error(self._process.stall_error(self._doing, _ABORT_SECONDS))
        return self._store_error(self._process.failure(self._doing, self._launcher.location))

    def _stalled_after_commit(self) -> HastewardError:
        """Stop a restic that stalled after the commit. Return an error saying that the snapshot may exist."""
        error = self._process.stall_error(self._doing, self._stall_seconds)
        self._process.end(0)
        error.hint = (
            "the dump was complete, but whether restic finished the snapshot is not known:"
            " list the backups before running it again"
        )
        return self._store_error(error)

    def _store_error(self, error: HastewardError) -> HastewardError:
        """Store the error, to raise it again on the next call."""
        self._error = error
        return error


class _Pipes:
    """Our ends of the pipes to the helper and to restic; -1 when closed.

    `ready` delivers the helper's process id, `data` takes the dump, and `word` takes "copy" or "commit".
    """

    def __init__(self, ready: int, data: int, word: int) -> None:
        self.ready = ready
        self.data = data
        self.word = word

    def connect(self) -> bool:
        """Read the helper's process id, and open restic's input pipe directly through /proc.

        If that fails, the helper is asked to copy the data. Return False if the helper has exited.
        """
        pid_line = os.read(self.ready, 32)
        if not pid_line.endswith(b"\n"):
            return False
        try:
            restic_input = os.open(f"/proc/{int(pid_line)}/fd/1", os.O_WRONLY | os.O_NONBLOCK)
        except OSError:
            with contextlib.suppress(BrokenPipeError):
                os.write(self.word, _COPY)
        else:
            os.close(self.data)
            self.data = restic_input
        enlarge_pipe(self.data)
        return True

    def close(self) -> None:
        """Close the commit pipe first, so that no snapshot can be saved afterwards."""
        self.close_word()
        self.close_data()
        if self.ready >= 0:
            os.close(self.ready)
            self.ready = -1

    def close_word(self) -> None:
        """Close the commit pipe. Unless "commit" was written, the helper fails and restic saves nothing."""
        if self.word >= 0:
            os.close(self.word)
            self.word = -1

    def close_data(self) -> None:
        if self.data >= 0:
            os.close(self.data)
            self.data = -1


@contextmanager
def saving(
    launcher: Launcher,
    path: str,
    tags: SnapshotTags,
    time: datetime,
    *,
    stall_seconds: float,
    guard: LockGuard | None = None,
    on_saved: Callable[[str], None] = lambda _: None,
) -> Iterator[ResticSaveStream]:
    """Begin a snapshot of one file. Nothing is saved if the context ends without `commit`.

    The snapshots of one backup share a `guard`, so that none is saved if another has lost its lock.
    `on_saved` is called with the id of the committed snapshot.
    """
    guard = guard or LockGuard(launcher)
    is_manifest = tags.type == SnapshotType.MANIFEST
    # A piece of a log is its own manifest. Its run holds no lock in the database, so it waits like a record.
    is_piece = tags.type == SnapshotType.LOGS
    # A check must be able to record the damage that holds backups back.
    is_backup = is_manifest or tags.type not in METADATA_TYPES
    with guard.writing(launcher, is_backup=is_backup) as watched:
        stream = ResticSaveStream(
            launcher,
            lambda: _start(watched, path, tags, time),
            path=path,
            stall_seconds=stall_seconds,
            guard=guard,
            is_manifest=is_manifest or is_piece,
            on_saved=on_saved,
            is_record=is_piece or not is_backup,
        )
        try:
            yield stream
        finally:
            stream.abort()


def _start(launcher: Launcher, path: str, tags: SnapshotTags, time: datetime) -> tuple[ResticProcess, _Pipes]:
    """Start ``restic backup`` with the helper script; return the process and our ends of the pipes."""
    ready_reader, ready_writer = os.pipe()
    data_reader, data_writer = os.pipe()
    word_reader, word_writer = os.pipe()
    helper_ends = (ready_writer, data_reader, word_reader)
    pipes = _Pipes(ready_reader, data_writer, word_writer)
    try:
        os.set_blocking(data_writer, False)
        arguments = backup_arguments(path, tags, time, ready=ready_writer, data=data_reader, word=word_reader)
        return launcher.start(arguments, descriptors=helper_ends), pipes
    except BaseException:
        pipes.close()
        raise
    finally:
        for descriptor in helper_ends:
            os.close(descriptor)


def snapshot_flags(tags: SnapshotTags, time: datetime) -> list[str]:
    """Return restic's flags for the host, time and tags of a new snapshot. Restic runs with TZ=UTC."""
    if time.tzinfo is None:
        raise ValueError("the time of a snapshot needs a zone")
    flags = ["--host", HOST, "--time", time.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S")]
    for pair in tags.pairs():
        if "," in pair:
            # restic would split it into two tags
            raise InvalidInput(f"the tag {pair!r} holds a comma, which restic does not allow")
        flags += ["--tag", pair]
    return flags


def backup_arguments(
    path: str, tags: SnapshotTags, time: datetime, *, ready: int, data: int, word: int
) -> list[str]:
    """Return restic's arguments for saving a stream through the helper script, which waits for our commit.

    The helper writes its process id to the descriptor `ready`, and reads "copy" or "commit" from `word`.
    After "copy", it passes the dump from `data` on to restic.
    """
    return [
        "backup",
        "--json",
        "--quiet",
        # no parent: a stream gains nothing from one, and restic fails if the parent is damaged
        "--force",
        "--stdin-filename",
        path,
        *snapshot_flags(tags, time),
        *from_helper(_HELPER.format(ready=ready, data=data, word=word)),
    ]


def from_helper(script: str) -> list[str]:
    """Return the final arguments that make ``restic backup`` save the output of a shell script."""
    # The shell must not inherit the backend's credentials from restic.
    clear_environment = [_program_path("env"), "-i", f"PATH={os.environ.get('PATH', os.defpath)}"]
    return ["--stdin-from-command", "--", *clear_environment, _program_path("sh"), "-c", script]


def _program_path(name: str) -> str:
    return shutil.which(name) or name
