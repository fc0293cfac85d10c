"""Write a dump as sections: byte ranges that are proven and restored one by one."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from hasteward.domain.errors import Unproven
from hasteward.domain.events import StepDone
from hasteward.domain.manifest import MAX_PARTS, Section
from hasteward.kit.streaming import Download, is_scratch, start_download
from hasteward.ports.context import DumpSink, EngineContext
from hasteward.ports.host import Place
from hasteward.streams.divided import Divided
from hasteward.streams.parts import PartsDigest
from hasteward.streams.proof import Algorithm, Tail, TailDigest

_Closing = Callable[[bytes], int]
_Title = Callable[[bytes], str]
_Write = Callable[[bytes | memoryview], None]
#: bytes that are buffered while sections can still be dropped
_HELD = 8 * 1024 * 1024


class _BufferedSink:
    """Can buffer what is written, so that it can be dropped; bytes that have reached the repository cannot.

    If the sink has a method ``begin(kind, name)``, it is called before the bytes of each section.
    """

    def __init__(self, sink: DumpSink) -> None:
        self._sink = sink
        self._begin: Callable[[str, str], None] | None = getattr(sink, "begin", None)
        self._kept: list[Callable[[], None]] = []
        self._size = 0
        self._holding = False

    @property
    def reads(self) -> bool:
        """Whether the sink reads the sections itself, so that no manifest has to name their parts."""
        return self._begin is not None

    @property
    def position(self) -> int:
        return self._sink.position + self._size

    def begin(self, kind: str, name: str) -> None:
        if self._begin is not None:
            tell = partial(self._begin, kind, name)
            self._kept.append(tell) if self._holding else tell()

    def write(self, data: bytes | memoryview) -> None:
        if self._holding and self._size + len(data) <= _HELD:
            self._kept.append(partial(self._sink.write, bytes(data)))
            self._size += len(data)
            return
        self.release()
        self._sink.write(data)

    def hold(self) -> None:
        self._holding = True

    def release(self) -> None:
        """Pass on what was buffered, and stop buffering."""
        kept, self._kept, self._size, self._holding = self._kept, [], 0, False
        for pass_on in kept:
            pass_on()

    def drop(self) -> bool:
        """Drop what was buffered; False if some of it was passed on already."""
        whole, self._kept, self._size, self._holding = self._holding, [], 0, False
        return whole

    def restart(self, without: Sequence[str], changing: Sequence[str]) -> bool:
        if not hasattr(self._sink, "restart"):
            return False
        self.drop()
        self._sink.restart(without, changing)
        return True


class SectionWriter:
    """Appends proven sections to a sink; `sections` becomes part of the manifest.

    `algorithm` must be one that the pod offers: take `Captured.algorithm` of any `capture` there.
    """

    def __init__(self, context: EngineContext, sink: DumpSink, algorithm: Algorithm) -> None:
        self._context = context
        self._sink = _BufferedSink(sink)
        self._algorithm = algorithm
        self._sections: list[Section] = []
        self._parts = MAX_PARTS

    def restart(self, *, without: Sequence[str] = (), changing: Sequence[str] = ()) -> bool:
        """Drop all that was written, to begin again; False if the sink has no method ``restart`` for that.

        The new dump lacks the databases `without`, and may lack rows of those that keep `changing`. The
        backup is flagged as incomplete for both.
        """
        if not self._sink.restart(without, changing):
            return False
        self._sections, self._parts = [], MAX_PARTS
        return True

    @property
    def sections(self) -> tuple[Section, ...]:
        """The sections written so far, in order."""
        return tuple(self._sections)

    @property
    def torn(self) -> bool:
        """Whether the last write ended within a section; then the dump cannot continue."""
        last = self._sections[-1] if self._sections else None
        return self._sink.position != (last.offset + last.length if last else 0)

    @contextlib.contextmanager
    def together(self) -> Iterator[None]:
        """Write several sections or none: if the block raises, they are dropped, unless they were too large
        to buffer.
        """
        before = len(self._sections)
        self._sink.hold()
        try:
            yield
        except BaseException:
            if self._sink.drop():
                del self._sections[before:]
            raise
        self._sink.release()

    def text(self, kind: str, name: str, data: bytes, *, closing: _Closing | None = None) -> None:
        """Write `data`, which was captured with proof, as a section. `closing` is as in `stream`."""
        digest = TailDigest(self._algorithm)
        digest.update(data)
        offset = self._sink.position
        self._sink.begin(kind, name)
        self._sink.write(data)
        self._add((kind, name, offset, len(data)), digest, closing)

    def stream(
        self,
        kind: str,
        name: str,
        pod: Place,
        argv: Sequence[str],
        *,
        end_marker: bytes,
        memory_limit: int = 0,
        feed: str = "",
        closing: _Closing | None = None,
        title: _Title | None = None,
        watch: _Write | None = None,
    ) -> str:
        """Write the output of a command in `pod` as a section. Its last bytes must contain `end_marker`,
        which a complete dump of this format ends with.

        Returns what the command wrote to stderr. `feed` is text for its standard input, for example a
        password. `closing` is called with the last 512 bytes and returns how many of them a restore leaves
        out (see `Section.closing`). `title` returns a name for the heading lines of an SQL dump, so that
        damage can be reported by table. `watch` is shown the bytes, unless no manifest will be stored.
        """
        what, algorithm = f"the dump of {kind} {name}".rstrip(), self._algorithm
        with start_download(
            self._context, pod, argv, what=what, algorithm=algorithm, memory_limit=memory_limit, feed=feed
        ) as started:
            return self.receive(
                kind, name, started, end_marker=end_marker, closing=closing, title=title, watch=watch
            )

    def receive(
        self,
        kind: str,
        name: str,
        started: Download,
        *,
        end_marker: bytes,
        closing: _Closing | None = None,
        title: _Title | None = None,
        watch: _Write | None = None,
        appendix: _Write | None = None,
    ) -> str:
        """Like `stream`, for a command that is running. With `appendix`, the section ends before the first
        zero byte, and that function gets what follows it, under the same proof.
        """

        def write(data: bytes | memoryview) -> None:
            self._sink.write(data)
            if watch and not self._sink.reads:
                watch(data)

        offset, digest = self._sink.position, self._digest(started.place, title)
        self._sink.begin(kind, name)
        if appendix is None:
            proof = started.finish(write, digest)
        else:
            divided = Divided(digest, write, appendix)
            proof = started.finish(divided.write, divided)
        require_end(started.what, started.place, digest.tail, end_marker)
        length = self._sink.position - offset
        self._add((kind, name, offset, length), digest, closing)
        self._context.reporter.emit(StepDone("dump", f"{kind} {name}: {length} bytes, digest compared"))
        return proof.said

    @contextlib.contextmanager
    def range(self, kind: str, name: str, pod: Place, *, title: _Title | None = None) -> Iterator[_Write]:
        """A section that is cut out of a longer `download` from `pod`; yields the function that writes it.

        It is proven when that has returned. If that raises, the dump MUST drop the section, or fail.
        """
        offset, digest = self._sink.position, self._digest(pod, title)

        def write(data: bytes | memoryview) -> None:
            digest.update(data)
            self._sink.write(data)

        self._sink.begin(kind, name)
        yield write
        self._add((kind, name, offset, self._sink.position - offset), digest, None)

    def _digest(self, pod: Place, title: _Title | None) -> TailDigest:
        if title and not self._sink.reads:
            return PartsDigest(self._algorithm, title, self._parts)
        return Tail() if self._sink.reads and is_scratch(pod) else TailDigest(self._algorithm)

    def _add(self, section: tuple[str, str, int, int], digest: TailDigest, closing: _Closing | None) -> None:
        left_out = closing(digest.tail) if closing else 0
        parts = digest.parts() if isinstance(digest, PartsDigest) else ()
        self._parts -= len(parts)
        body = digest.hexdigest(without=left_out) if left_out else ""
        known = (*section, self._algorithm, digest.hexdigest())
        self._sections.append(Section(*known, closing=left_out, body_digest=body, parts=parts))


def require_end(what: str, place: Place, tail: bytes, marker: bytes) -> None:
    """Raise Unproven unless `tail`, the last bytes of a dump, contains `marker`."""
    if not tail:
        raise Unproven(f"{what} from {place} is empty", code="proof.empty")
    if marker not in tail:
        raise Unproven(
            f"{what} from {place} does not end with {marker.decode('utf-8', 'replace')!r}",
            code="proof.end_marker",
        )
