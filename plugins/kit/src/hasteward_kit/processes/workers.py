"""Run the pieces of a restore in parallel. The first failure ends them all.

The stored file is read once, in order, by the reading thread: the thread that created the `Workers`. It
starts pieces, and passes them their bytes through a `Feed`. A damaged section raises Unproven at its end, and
each `upload` compares what has arrived. So when the ``with`` block ends without an error, every byte was
covered by a digest, and no piece is running.
"""

from __future__ import annotations

import contextlib
import heapq
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import count
from types import TracebackType
from typing import Self

from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.domain.events import Progress, StepDone
from hasteward.ports.context import EngineContext

#: bytes that were read and wait for a worker
_BUFFERED = 16 * 1024 * 1024
_PROGRESS_SECONDS = 0.5
#: after a failure, `stop` is called this often, with a second between
_STOP_ATTEMPTS = 30


class CancelledError(RunFailed):
    """Another piece has failed. That failure is what the ``with`` block raises."""

    def __init__(self) -> None:
        super().__init__("another part of the load has failed", code="load.failed")


@dataclass(eq=False, slots=True)
class Piece:
    """A unit of work that was given to `Workers.start`.

    Among the pieces that can run, the lowest `rank` starts first. `waits_for` counts the unfinished pieces
    that this piece depends on, and `followers` are the pieces that depend on it.
    """

    work: Callable[[], object]
    name: str
    rank: tuple[float, int]
    waits_for: int = 0
    followers: list[Piece] = field(default_factory=list)
    done: bool = False


class Workers:
    """Runs at most `size` pieces at a time. Use it in a ``with`` block, whose end waits for all of them.

    If a piece or the block raises, nothing more is started, feeds raise in their readers, and `stop` is
    called until all pieces have ended. `stop` must end the pieces' sessions in the server. Then the first
    error is raised. If `stop` fails too, the pieces are not waited for.

    `work` is the total of what the pieces pass to `advance`, in a unit of the caller's choice. `about` is the
    estimated total of bytes.
    """

    def __init__(
        self,
        context: EngineContext,
        size: int,
        *,
        stop: Callable[[], None],
        work: int,
        about: int | None = None,
    ) -> None:
        """Prepare to run `size` pieces at a time. After a failure, `stop` must end their server sessions.

        For the progress, `work` is the total that the pieces will pass to `advance`, and `about` the
        estimated total of bytes.
        """
        self.size = size
        self._total_bytes = about
        self._context = context
        self._stop = stop
        self._changed = threading.Condition()
        self._ready: list[tuple[tuple[float, int], Piece]] = []
        self._numbers = count()
        self._running = 0
        self._buffered = 0
        self._failure: BaseException | None = None
        self._total_work = max(1, work)
        self._done_work = 0
        self._sent_bytes = 0
        self._reported_at: float | None = None

    def start(
        self, work: Callable[[], object], *, after: Iterable[Piece] = (), name: str = "", weight: float = 0
    ) -> Piece:
        """Schedule `work` to run once the pieces in `after` have succeeded, and return at once.

        Among the pieces that can run, the highest `weight` starts first, then the oldest. If the piece has a
        `name`, its duration is reported.
        """
        with self._changed:
            self.check()
            piece = Piece(work, name, (-weight, next(self._numbers)))
            for earlier in after:
                if not earlier.done:
                    piece.waits_for += 1
                    earlier.followers.append(piece)
            self._dispatch([piece])
        return piece

    @contextlib.contextmanager
    def feed(self) -> Iterator[Feed]:
        """Yield a `Feed` that passes bytes to pieces. It is complete when the block ends without an error.

        Start the feed's readers first, and fill only one feed at a time.
        """
        feed = Feed(self)
        yield feed
        with self._changed:
            feed.complete = True
            self._changed.notify_all()

    def check(self) -> None:
        """Raise RunFailed if the restore has failed elsewhere. A long piece calls this between its steps."""
        if self._failure is not None:
            raise CancelledError

    def advance(self, work: int, *, sent: int = 0) -> None:
        """Record that `work` more units are done, and that `sent` more bytes have reached the server.

        Progress is reported at most twice a second, and when the work is complete.
        """
        with self._changed:
            self._done_work += work
            self._sent_bytes += sent
            if self._total_bytes:
                # Every session is sent the same preamble, which would push the count past the total.
                self._sent_bytes = min(self._sent_bytes, self._total_bytes)
            now = self._context.clock.monotonic()
            is_due = self._reported_at is None or now - self._reported_at >= _PROGRESS_SECONDS
            has_just_finished = work != 0 and self._done_work >= self._total_work
            if is_due or has_just_finished:
                self._reported_at = now
                share = round(min(1.0, self._done_work / self._total_work), 4)
                self._context.reporter.emit(Progress("restore", self._sent_bytes, self._total_bytes, share))

    def __enter__(self) -> Self:
        self.advance(0)  # show the progress from 0 %
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Wait for all pieces. After a failure, stop them and raise the first error."""
        if error is None:
            try:
                self._wait(lambda: not self._running)
                assert not self._buffered, "a feed was not read to its end"  # noqa: S101  a mistake of ours
            except BaseException as late:  # noqa: BLE001  also a signal; raised below
                error = late
            else:
                self.advance(max(0, self._total_work - self._done_work))
                return
        self._fail(error)
        self._end_all()
        assert self._failure is not None  # noqa: S101  for the type checker
        if not isinstance(error, Exception):
            raise error  # an interrupt takes precedence over an earlier failure
        raise self._failure

    def _wait(self, until: Callable[[], bool]) -> None:
        """Block the reading thread until `until()` is true. Raise CancelledError if a piece fails.

        Progress is reported again every second, because the estimated time left keeps changing.
        """
        with self._changed:
            while not self._changed.wait_for(lambda: self._failure is not None or until(), 1.0):
                assert self._running, "a feed has no reader"  # noqa: S101  a mistake of ours
                self.advance(0)
            self.check()

    def _dispatch(self, pieces: Iterable[Piece]) -> None:
        """Queue the `pieces` that wait for no other piece, and start queued pieces while workers are free.

        The caller holds the lock. Nothing is started after a failure.
        """
        for piece in pieces:
            if not piece.waits_for:
                heapq.heappush(self._ready, (piece.rank, piece))
        while self._ready and self._running < self.size and self._failure is None:
            self._running += 1
            _, next_piece = heapq.heappop(self._ready)
            # The thread is a daemon, because it may hang on a server that is gone.
            threading.Thread(target=self._run, args=(next_piece,), daemon=True).start()

    def _run(self, piece: Piece) -> None:
        """Run a piece in its worker thread, record a failure, and start the pieces that can run next."""
        clock = self._context.clock
        try:
            begun = clock.monotonic()
            self._context.check_lease()
            piece.work()
            if piece.name:
                text = f"{piece.name}: {clock.monotonic() - begun:.2f} s"
                self._context.reporter.emit(StepDone("restore", text, routine=True))
        except BaseException as error:  # noqa: BLE001  raised in the reading thread
            self._fail(error)
        with self._changed:
            self._running -= 1
            piece.done = True
            for follower in piece.followers:
                follower.waits_for -= 1
            try:
                self._dispatch(piece.followers)
            except RuntimeError as error:  # no more threads
                self._fail(error)
            self._changed.notify_all()

    def _fail(self, error: BaseException) -> None:
        """Record `error` unless an earlier failure is recorded, and wake all waiting threads."""
        with self._changed:
            if self._failure is None:
                self._failure = error
            self._changed.notify_all()

    def _end_all(self) -> None:
        """After a failure, call `stop` until no piece is running, or until `stop` fails or attempts run out.

        One call is not enough, because a piece may connect to the server just after it.
        """
        with contextlib.suppress(HastewardError):
            for attempt in range(_STOP_ATTEMPTS):
                timeout = 0.1 if attempt == 0 else 1.0
                with self._changed:
                    if self._changed.wait_for(lambda: not self._running, timeout):
                        return
                self._stop()


class Feed:
    """A queue of bytes from the reading thread to pieces.

    If several pieces iterate over the feed, each block goes to one of them. The iteration ends normally only
    if the feed is `complete`.
    """

    # ruff: noqa: SLF001 - it shares the lock and the buffer of its workers

    def __init__(self, workers: Workers) -> None:
        self._workers = workers
        self._blocks: deque[bytes] = deque()
        self._has_reader = False
        self.complete = False

    def put(self, block: bytes | memoryview) -> None:
        """Add a copy of `block`. Waits while too much is buffered."""
        workers = self._workers
        copy = bytes(block)
        with workers._changed:
            # An empty feed that has a reader may exceed the limit. Otherwise its readers could occupy all
            # workers while blocks for queued pieces fill the buffer, which would be a deadlock.
            workers._wait(lambda: workers._buffered < _BUFFERED or (self._has_reader and not self._blocks))
            self._blocks.append(copy)
            workers._buffered += len(copy)
            workers._changed.notify_all()

    def __iter__(self) -> Iterator[bytes]:
        """Yield blocks as they arrive, until the feed is complete. Raise CancelledError after a failure."""
        workers = self._workers
        while True:
            with workers._changed:
                if not self._has_reader:
                    self._has_reader = True
                    workers._changed.notify_all()
                workers._changed.wait_for(lambda: self._blocks or self.complete or workers._failure)
                workers.check()
                if not self._blocks:
                    return
                block = self._blocks.popleft()
                workers._buffered -= len(block)
                workers._changed.notify_all()
            yield block
