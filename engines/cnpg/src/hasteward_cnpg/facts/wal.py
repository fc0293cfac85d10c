"""Parses the output of the WAL script in `collect.deep_triage`."""

from __future__ import annotations

import re

from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.wal import WalFacts, WalSlot
from hasteward_cnpg.facts.shell import parse_sections

_SEGMENT = re.compile(r"[0-9A-F]{24}")
_READY = ".ready"
#: the magic number of a slot's state file, and the versions (PostgreSQL 14 to 18) with the same beginning
_SLOT_MAGIC = 0x1051CA1
_SLOT_VERSIONS = frozenset({2, 3, 4, 5})


def parse_wal(text: str) -> WalFacts:
    """Parse the ``@@`` sections that list a member's WAL segments, their archive status and its slots.

    Raises ValueError if a section is missing, or if a slot has an unknown format.
    """
    sections = parse_sections(text)
    if missing := {"segments", "status", "slots", "special", "keep", "end"} - sections.keys():
        raise ValueError(f"the output about the WAL lacks {', '.join(sorted(missing))}")
    ready = {name.removesuffix(_READY) for name in sections["status"] if name.endswith(_READY)}
    segments = sorted(name for name in sections["segments"] if _SEGMENT.fullmatch(name))
    return WalFacts(
        segments=tuple(segments),
        unarchived=frozenset(ready),
        slots=tuple(_parse_slot(line) for line in sections["slots"]),
        special=tuple(sections["special"]),
        keep=int(sections["keep"][0]) if sections["keep"] else None,
    )


def _parse_slot(line: str) -> WalSlot:
    """Parse a replication slot's name and the first fields of its state file.

    The line is ``NAME MAGIC CHECKSUM VERSION LENGTH DATABASE RESTART``. Only a logical slot has a database,
    and a restart position of 0 means none. Raises ValueError for an unknown format.
    """
    words = line.split()
    name = words[0] if words else "?"
    numbers = [int(word) for word in words[1:] if word.isdigit()]
    match numbers:
        case [magic, _, version, _, database, restart] if magic == _SLOT_MAGIC and version in _SLOT_VERSIONS:
            return WalSlot(name, logical=database != 0, restart=Lsn(restart) if restart else None)
        case _:
            raise ValueError(f"the state of replication slot {name} has an unknown format")
