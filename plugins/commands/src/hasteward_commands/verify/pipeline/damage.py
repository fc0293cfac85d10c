"""Find the damaged parts of a stored dump."""

from __future__ import annotations

from hasteward.domain.errors import Unproven
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.domain.snapshots.manifest import Manifest, Section
from hasteward.pipelines.snapshots.sections import ChunkCursor
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import Repository
from hasteward.streams.proof import Algorithm, new_digest


def find_damage(
    context: EngineContext, repository: Repository, snapshot: Snapshot, manifest: Manifest
) -> list[str]:
    """Read a stored dump, and return a message for each damaged section that names its first damaged part.

    If the size of the dump has changed, the offsets of later sections are wrong, so only the first damaged
    section is reported.
    """
    messages: list[str] = []
    stall = context.tuning.stall_seconds
    with repository.read(snapshot.id, snapshot.path, stall_seconds=stall) as chunks:
        cursor = ChunkCursor(chunks)
        for section in manifest.sections:
            if part := _damaged_part(cursor, section):
                messages.append(f"{part} in the repository differs from what was dumped")
                if snapshot.size != manifest.size:
                    break
        if not messages and cursor.has_more():
            messages.append("the file in the repository is longer than what was dumped")
    return messages


def _damaged_part(cursor: ChunkCursor, section: Section) -> str:
    """Read a section, and return its name with the name of its first damaged part; "" if it is intact."""
    name = f"{section.kind} {section.name}".rstrip()
    digest = new_digest(Algorithm(section.algorithm))
    # Each checkpoint has the digest of the section from its start up to that offset.
    checkpoints = [*section.parts, ("", section.length, section.digest)]
    position = 0
    try:
        for part, end, expected in checkpoints:
            for piece in cursor.take(end - position):
                digest.update(piece)
            position = end
            if not digest.hexdigest().startswith(expected):
                unread = section.length - position
                cursor.skip_to(cursor.position + unread)
                return f"{name}: {part}" if part else name
    except Unproven:
        return f"{name}: its end"
    return ""
