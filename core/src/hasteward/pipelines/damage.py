"""Find the damaged parts of a stored dump."""

from __future__ import annotations

from collections import deque

from hasteward.domain.errors import Unproven
from hasteward.domain.manifest import Manifest, Section
from hasteward.domain.snapshot import Snapshot
from hasteward.pipelines.sections import Cursor
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import Repository
from hasteward.streams.proof import Algorithm, new_digest


def damaged(
    context: EngineContext, repository: Repository, snapshot: Snapshot, manifest: Manifest
) -> list[str]:
    """The damaged sections, with the first damaged part of each. If the size has changed, the offsets of
    later sections are wrong, so only the first one is reported.
    """
    found: list[str] = []
    stall = context.tuning.stall_seconds
    with repository.read(snapshot.id, snapshot.path, stall_seconds=stall) as chunks:
        cursor = Cursor(chunks)
        for section in manifest.sections:
            if part := _damaged_part(cursor, section):
                found.append(f"{part} in the repository differs from what was dumped")
                if snapshot.size != manifest.size:
                    break
        if not found and cursor.has_more():
            found.append("the file in the repository is longer than what was dumped")
    return found


def _damaged_part(cursor: Cursor, section: Section) -> str:
    """The section and its first damaged part; "" if it is intact."""
    name, digest, position = (
        f"{section.kind} {section.name}".rstrip(),
        new_digest(Algorithm(section.algorithm)),
        0,
    )
    try:
        for part, end, known in (*section.parts, ("", section.length, section.digest)):
            for piece in cursor.take(end - position):
                digest.update(piece)
            position = end
            if not digest.hexdigest().startswith(known):
                deque(cursor.take(section.length - position), maxlen=0)
                return f"{name}: {part}" if part else name
    except Unproven:
        return f"{name}: its end"
    return ""
