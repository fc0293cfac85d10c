"""Saves a stopped member's data directory as a tar, and describes it for the manifest."""

from __future__ import annotations

import contextlib
import tarfile
from collections.abc import Callable
from dataclasses import dataclass

from hasteward import (
    Captures,
    DependencyError,
    DumpProof,
    DumpSink,
    EngineContext,
    PhaseStarted,
    PodRef,
    Progress,
    RunFailed,
    SectionWriter,
    capture,
    watched_captures,
)
from hasteward_galera.facts.volumes import SIZE, TAR, script
from hasteward_galera.resources import CAPTURE_FILE, CAPTURE_FORMAT

#: a tar ends with blocks of zeroes
_END_MARKER = bytes(tarfile.BLOCKSIZE)
_CHECK_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class StoppedMember:
    """A stopped member, and where its files can be read: a pod that uses its volumes exclusively."""

    name: str
    ordinal: int
    pod: PodRef
    data: str
    image: str = ""
    position: str = ""
    doubt: str = ""


class _PeriodicCheck:
    """Calls `check` every few seconds, so that a long capture ends early if a server starts."""

    def __init__(self, context: EngineContext, check: Callable[[], None]) -> None:
        self._clock = context.clock
        self._check = check
        self._checked_at = self._clock.monotonic()

    def __call__(self) -> None:
        if self._clock.monotonic() - self._checked_at > _CHECK_SECONDS:
            with contextlib.suppress(DependencyError):  # a failed request must not waste hours of work
                self._check()
            self._checked_at = self._clock.monotonic()


def save_datadir(
    context: EngineContext, captures: Captures, member: StoppedMember, check: Callable[[], None]
) -> str:
    """Capture the member's files into the repository. Returns the id of the proven snapshot.

    The caller MUST have verified that no server uses them, and that none can start. `check` raises if that
    has changed; it is called during the capture, and before its proof.
    """
    context.reporter.emit(PhaseStarted("capture", f"capturing the files of {member.name}"))
    answer = capture(context, member.pod, script(SIZE, member.data))
    if answer.exit_status != 0:
        message = " ".join(answer.stderr.split()) or "no message"
        raise RunFailed(f"the files of {member.name} cannot be captured: {message}", code="capture.no_files")
    size = int(answer.stdout) * 1024

    def produce(sink: DumpSink) -> DumpProof:
        """Stream the data directory to `sink` as a tar, and check that no server has started meanwhile."""
        context.reporter.emit(Progress("dump", 0, about=size))
        writer = SectionWriter(context, sink, answer.algorithm)
        writer.stream("files", "", member.pod, script(TAR, member.data), end_marker=_END_MARKER)
        check()
        catalog = {
            "member": member.name,
            "image": member.image,
            "bytes": size,
            "position": member.position,
            "doubt": member.doubt,
        }
        return DumpProof(member.name, member.image.rpartition(":")[2], writer.sections, catalog)

    watched = watched_captures(captures, _PeriodicCheck(context, check))
    return watched.save(member.ordinal, CAPTURE_FILE, CAPTURE_FORMAT, produce)
