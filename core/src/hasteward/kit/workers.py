"""Do the pieces of a restore side by side. The first failure ends them all.

The stored file is read once, in order, by the thread that has made the `Workers`. That thread starts pieces,
and passes them their bytes through a `Feed`. A section that it reads raises Unproven at its end if it is
damaged, and each `upload` compares what has arrived; so when the ``with`` block has ended well, every byte
was covered by a digest, and no piece is running.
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
_TELL_SECONDS = 0.5
#: after a failure, `stop` is called this often, with a second between
_STOPS = 30


class CancelledError(RunFailed):
    """Another piece has failed. That failure is what the ``with`` block raises."""

    def __init__(self) -> None:
        super().__init__("another part of the load has failed", code="load.failed")


@dataclass(eq=False, slots=True)
class Piece:
    """Work that was given to `Workers.start`."""

    work: Callable[[], object]
    name: str
    rank: tuple[float, int]
    waits_for: int = 0
    followers: list[Piece] = field(default_factory=list)
    done: bool = False


class Workers:
    """Runs at most `size` pieces at a time. Use it in a ``with`` block, whose end waits for all of them.

    If a piece or the block raises, nothing more is started, feeds raise in their readers, and `stop` is
    called until all pieces have ended: it must end their sessions in the server. Then that first error is
    raised. If `stop` fails too, the pieces are not waited for.

    `work` is the total of what the pieces pass to `advance`, in a unit of the caller's choice, and `about`
    that of the bytes.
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
        self.size = size
        self._about = about
        self._context = context
        self._stop = stop
        self._changed = threading.Condition()
        self._ready: list[tuple[tuple[float, int], Piece]] = []
        self._numbers = count()
        self._running = self._buffered = 0
        self._failure: BaseException | None = None
        self._work, self._worked, self._sent = max(1, work), 0, 0
        self._told: float | None = None

    def start(
        self, work: Callable[[], object], *, after: Iterable[Piece] = (), name: str = "", weight: float = 0
    ) -> Piece:
        """Run `work` when the pieces `after` have ended well; returns at once. Of those that could run, the
        heaviest is first, and then the oldest. The time of a piece that has a `name` is reported.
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
        """A feed that ends with the block. Start its readers first, and fill only one feed at a time."""
        feed = Feed(self)
        yield feed
        with self._changed:
            feed.complete = True
            self._changed.notify_all()

    def check(self) -> None:
        """Raise if something has failed. A piece of several steps calls it between them."""
        if self._failure is not None:
            raise CancelledError

    def advance(self, work: int, *, sent: int = 0) -> None:
        """So much more of the work is done, and so many more bytes have reached the server."""
        with self._changed:
            self._worked += work
            # what each session is sent first would count many times
            self._sent = min(self._sent + sent, self._about or self._sent + sent)
            now = self._context.clock.monotonic()
            if (
                self._told is None
                or now - self._told >= _TELL_SECONDS
                or (work and self._worked >= self._work)
            ):
                self._told = now
                share = round(min(1.0, self._worked / self._work), 4)
                self._context.reporter.emit(Progress("restore", self._sent, self._about, share))

    def __enter__(self) -> Self:
        self.advance(0)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if error is None:
            try:
                self._wait(lambda: not self._running)
                assert not self._buffered, "a feed was not read to its end"  # noqa: S101  a mistake of ours
            except BaseException as late:  # noqa: BLE001  also a signal; raised below
                error = late
            else:
                self.advance(max(0, self._work - self._worked))
                return
        self._fail(error)
        self._end_all()
        assert self._failure is not None  # noqa: S101  for the type checker
        raise self._failure if isinstance(error, Exception) else error

    def _wait(self, until: Callable[[], bool]) -> None:
        """Wait in the reading thread. Progress is repeated meanwhile: the time left changes."""
        with self._changed:
            while not self._changed.wait_for(lambda: self._failure is not None or until(), 1.0):
                assert self._running, "a feed has no reader"  # noqa: S101  a mistake of ours
                self.advance(0)
            self.check()

    def _dispatch(self, pieces: Iterable[Piece]) -> None:
        for piece in pieces:
            if not piece.waits_for:
                heapq.heappush(self._ready, (piece.rank, piece))
        while self._ready and self._running < self.size and self._failure is None:
            self._running += 1
            # a daemon: it may hang on a server that is gone
            threading.Thread(target=self._run, args=(heapq.heappop(self._ready)[1],), daemon=True).start()

    def _run(self, piece: Piece) -> None:
        clock = self._context.clock
        try:
            begun = clock.monotonic()
            self._context.check_lease()
            piece.work()
            if piece.name:
                text = f"{piece.name}: {clock.monotonic() - begun:.2f} s"
                self._context.reporter.emit(StepDone("restore", text))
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
        with self._changed:
            if self._failure is None:
                self._failure = error
            self._changed.notify_all()

    def _end_all(self) -> None:
        """A piece may connect just after `stop`, so that is repeated."""
        with contextlib.suppress(HastewardError):
            for attempt in range(_STOPS):
                with self._changed:
                    if self._changed.wait_for(lambda: not self._running, 1.0 if attempt else 0.1):
                        return
                self._stop()


class Feed:
    """Bytes on their way from the reading thread to pieces. If several iterate over it, each block goes to
    one of them. The iteration ends normally only if the feed is `complete`.
    """

    # ruff: noqa: SLF001 - it shares the lock and the buffer of its workers

    def __init__(self, workers: Workers) -> None:
        self._workers = workers
        self._blocks: deque[bytes] = deque()
        self._is_read = False
        self.complete = False

    def put(self, block: bytes | memoryview) -> None:
        """Add a copy of `block`. Waits while too much is buffered."""
        workers, kept = self._workers, bytes(block)
        with workers._changed:
            # readers of this feed may occupy all workers, while the buffer is full for pieces that wait
            workers._wait(lambda: workers._buffered < _BUFFERED or (self._is_read and not self._blocks))
            self._blocks.append(kept)
            workers._buffered += len(kept)
            workers._changed.notify_all()

    def __iter__(self) -> Iterator[bytes]:
        workers = self._workers
        while True:
            with workers._changed:
                if not self._is_read:
                    self._is_read = True
                    workers._changed.notify_all()
                workers._changed.wait_for(lambda: self._blocks or self.complete or workers._failure)
                workers.check()
                if not self._blocks:
                    return
                block = self._blocks.popleft()
                workers._buffered -= len(block)
                workers._changed.notify_all()
            yield block
