"""Write a dump as sections: byte ranges that are proven and restored one by one."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Protocol

from hasteward.domain.errors import Unproven
from hasteward.domain.events import StepDone
from hasteward.domain.snapshots.manifest import MAX_PARTS, Section
from hasteward.domain.units import size
from hasteward.ports.context import DumpSink, EngineContext
from hasteward.ports.host import Place, is_local
from hasteward.ports.optional import provides
from hasteward.streams.proof import Algorithm, Tail, TailDigest
from hasteward_kit.processes.streaming import Download, start_download
from hasteward_kit.streams.appendix import AppendixSplitter
from hasteward_kit.streams.parts import PartsDigest

_Closing = Callable[[bytes], int]
_Title = Callable[[bytes], str]
_Write = Callable[[bytes | memoryview], None]
#: bytes that are buffered while sections can still be dropped
_MAX_BUFFERED = 8 * 1024 * 1024


class _SectionSink(Protocol):
    """A sink that reads a dump section by section."""

    def begin(self, kind: str, name: str) -> None:
        """Announce the section whose bytes follow."""


class _RestartableSink(Protocol):
    """A sink that can drop what it has received."""

    def restart(self, without: Sequence[str], changing: Sequence[str]) -> None:
        """See `SectionWriter.restart`."""


class _BufferedSink:
    """A sink that can hold writes back, so that they can still be dropped.

    Bytes that have reached the repository cannot be taken back. If the wrapped sink has a method
    ``begin(kind, name)``, that method is called before the bytes of each section.
    """

    def __init__(self, sink: DumpSink) -> None:
        self._sink = sink
        self._begin = sink.begin if provides(sink, _SectionSink) else None
        self._pending_calls: list[Callable[[], None]] = []
        self._buffered_bytes = 0
        self._is_buffering = False

    @property
    def reads_sections(self) -> bool:
        """Whether the sink consumes the dump section by section, instead of storing it with a manifest.

        Such a sink has a method ``begin``. Work that only serves the manifest can then be skipped.
        """
        return self._begin is not None

    @property
    def position(self) -> int:
        """The number of bytes written so far, including the buffered bytes."""
        return self._sink.position + self._buffered_bytes

    def begin(self, kind: str, name: str) -> None:
        """Announce a new section to a sink that wants to know. While buffering, the call is deferred."""
        if self._begin is None:
            return
        if self._is_buffering:
            self._pending_calls.append(partial(self._begin, kind, name))
        else:
            self._begin(kind, name)

    def write(self, data: bytes | memoryview) -> None:
        """Buffer the data if buffering is on and it fits. Otherwise flush the buffer and write through."""
        if self._is_buffering and self._buffered_bytes + len(data) <= _MAX_BUFFERED:
            self._pending_calls.append(partial(self._sink.write, bytes(data)))
            self._buffered_bytes += len(data)
            return
        self.release()
        self._sink.write(data)

    def hold(self) -> None:
        """Buffer the following writes, until `release` or `drop` is called or the buffer is full."""
        self._is_buffering = True

    def release(self) -> None:
        """Pass the buffered writes on to the sink, and stop buffering."""
        calls = self._pending_calls
        self._reset_buffer()
        for call in calls:
            call()

    def drop(self) -> bool:
        """Drop the writes since `hold`. Return False if some of them have reached the sink already."""
        was_buffering = self._is_buffering
        self._reset_buffer()
        return was_buffering

    def restart(self, without: Sequence[str], changing: Sequence[str]) -> bool:
        """Discard the whole dump so far, to begin it again. Return False if the sink cannot do that.

        The new dump lacks the databases in `without`, and may lack rows of those in `changing`.
        """
        if not provides(self._sink, _RestartableSink):
            return False
        self.drop()
        self._sink.restart(without, changing)
        return True

    def _reset_buffer(self) -> None:
        self._pending_calls = []
        self._buffered_bytes = 0
        self._is_buffering = False


class SectionWriter:
    """Appends proven sections to a sink; `sections` becomes part of the manifest.

    `algorithm` must be one that the pod offers: take `Captured.algorithm` of any `capture` there.
    """

    def __init__(self, context: EngineContext, sink: DumpSink, algorithm: Algorithm) -> None:
        self._context = context
        self._sink = _BufferedSink(sink)
        self._algorithm = algorithm
        self._sections: list[Section] = []
        self._parts_left = MAX_PARTS

    def restart(self, *, without: Sequence[str] = (), changing: Sequence[str] = ()) -> bool:
        """Drop everything written so far, to begin the dump again.

        Returns False if the sink has no method ``restart``. The new dump lacks the databases in `without`,
        and may lack rows of the databases in `changing`. The backup is flagged as incomplete for both.
        """
        if not self._sink.restart(without, changing):
            return False
        self._sections = []
        self._parts_left = MAX_PARTS
        return True

    @property
    def sections(self) -> tuple[Section, ...]:
        """The sections written so far, in order."""
        return tuple(self._sections)

    @property
    def torn(self) -> bool:
        """Whether the last write ended within a section; then the dump cannot continue."""
        if not self._sections:
            return self._sink.position != 0
        last = self._sections[-1]
        return self._sink.position != last.offset + last.length

    @contextlib.contextmanager
    def together(self) -> Iterator[None]:
        """Write all sections of the block, or none.

        If the block raises, its sections are dropped, unless they were too large to buffer.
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
        """Write `data`, a short output that is already proven complete, as a section of the dump.

        `closing` gets the last bytes, and returns how many of them a restore leaves out.
        """
        digest = TailDigest(self._algorithm)
        digest.update(data)
        offset = self._sink.position
        self._sink.begin(kind, name)
        self._sink.write(data)
        self._add_section(kind, name, offset=offset, length=len(data), digest=digest, closing=closing)

    def stream(
        self,
        kind: str,
        name: str,
        pod: Place,
        argv: Sequence[str],
        *,
        end_marker: bytes = b"",
        memory_limit: int = 0,
        feed: str = "",
        closing: _Closing | None = None,
        title: _Title | None = None,
        watch: _Write | None = None,
    ) -> str:
        """Write the output of a command in `pod` as a section, and return what the command wrote to stderr.

        If every complete dump of the format ends with an `end_marker`, give it: the last bytes must then
        contain it. `feed` is text for the command's standard input, for example a password.

        `closing` is called with the last 512 bytes, and returns how many of them a restore leaves out (see
        `Section.closing`). `title` returns a name for the heading lines of an SQL dump, so that damage can be
        reported by table. `watch` sees each piece of the output, to collect facts for the manifest; it is not
        called if no manifest is stored. `memory_limit` caps the command's memory in bytes; 0 is no limit.
        """
        what = f"the dump of {kind} {name}".rstrip()
        with start_download(
            self._context,
            pod,
            argv,
            what=what,
            algorithm=self._algorithm,
            memory_limit=memory_limit,
            feed=feed,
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
        end_marker: bytes = b"",
        closing: _Closing | None = None,
        title: _Title | None = None,
        watch: _Write | None = None,
        appendix: _Write | None = None,
    ) -> str:
        """Write the output of a command that is already running as a section, and return its stderr.

        Raises Unproven unless the last bytes contain `end_marker`. Three callbacks serve the manifest, as in
        `stream`: `closing` counts the last bytes that a restore leaves out, `title` names the parts of an SQL
        dump, and `watch` sees each piece of the section.

        With `appendix`, the section ends before the first zero byte of the output, and `appendix` is called
        with the bytes after it. The same proof covers both.
        """
        write = partial(self._write_watched, watch)
        offset = self._sink.position
        digest = self._new_digest(started.place, title)
        self._sink.begin(kind, name)
        if appendix is None:
            proof = started.finish(write, digest)
        else:
            divided = AppendixSplitter(digest, write, appendix)
            proof = started.finish(divided.write, divided)
        require_end(started.what, started.place, digest.tail, end_marker)
        length = self._sink.position - offset
        self._add_section(kind, name, offset=offset, length=length, digest=digest, closing=closing)
        self._context.reporter.emit(
            StepDone("dump", f"{kind} {name}: {size(length)}, proven complete", routine=True)
        )
        return proof.said

    @contextlib.contextmanager
    def range(
        self,
        kind: str,
        name: str,
        pod: Place,
        *,
        title: _Title | None = None,
        closing: _Closing | None = None,
        watch: _Write | None = None,
    ) -> Iterator[_Write]:
        """Write a section that is cut out of a longer `download` from `pod`. Yields the write function.

        The section is proven only once `download` has returned. If `download` raises, the dump MUST drop the
        section, or fail. `title`, `closing` and `watch` are as in `stream`.
        """
        offset = self._sink.position
        digest = self._new_digest(pod, title)

        def write(data: bytes | memoryview) -> None:
            digest.update(data)
            self._write_watched(watch, data)

        self._sink.begin(kind, name)
        yield write
        length = self._sink.position - offset
        self._add_section(kind, name, offset=offset, length=length, digest=digest, closing=closing)

    def _write_watched(self, watch: _Write | None, data: bytes | memoryview) -> None:
        """Write to the sink. If a manifest will be stored, let `watch` collect its facts too."""
        self._sink.write(data)
        if watch and not self._sink.reads_sections:
            watch(data)

    def _new_digest(self, pod: Place, title: _Title | None) -> TailDigest:
        """Return the digest for a new section, which computes no more than is needed.

        For a manifest it also records the section's parts, such as tables, if there is a `title` function to
        name them. A sink that `reads_sections` stores no manifest. If its bytes also come through a local
        pipe, which loses nothing, only the last bytes are kept, to check the end marker.
        """
        if title and not self._sink.reads_sections:
            return PartsDigest(self._algorithm, title, self._parts_left)
        if self._sink.reads_sections and is_local(pod):
            return Tail()
        return TailDigest(self._algorithm)

    def _add_section(
        self,
        kind: str,
        name: str,
        *,
        offset: int,
        length: int,
        digest: TailDigest,
        closing: _Closing | None = None,
    ) -> None:
        """Record a finished section, with its digests and parts, for the manifest.

        `closing` returns how many of the section's last bytes a restore leaves out.
        """
        closing_length = closing(digest.tail) if closing else 0
        parts = digest.parts() if isinstance(digest, PartsDigest) else ()
        self._parts_left -= len(parts)
        body_digest = digest.hexdigest(without=closing_length) if closing_length else ""
        section = Section(
            kind=kind,
            name=name,
            offset=offset,
            length=length,
            algorithm=self._algorithm,
            digest=digest.hexdigest(),
            closing=closing_length,
            body_digest=body_digest,
            parts=parts,
        )
        self._sections.append(section)


def require_end(what: str, place: Place, tail: bytes, marker: bytes) -> None:
    """Raise Unproven unless `tail`, the last bytes of a dump, contains `marker`."""
    if not tail:
        raise Unproven(
            f"{what} from {place} is empty",
            hint="an empty dump is a failed one; look at the database's own log",
            code="proof.empty",
        )
    if marker not in tail:
        raise Unproven(
            f"{what} from {place} does not end with {marker.decode('utf-8', 'replace')!r}",
            hint="look at the database's own log",
            code="proof.end_marker",
        )
