"""Parses the output of the script in `hasteward_cnpg.collect.wal`."""

from __future__ import annotations

import re

from hasteward_cnpg.evidence import Lsn
from hasteward_cnpg.evidence.wal import WalFacts, WalSlot
from hasteward_cnpg.facts.shell import parse_sections

_SEGMENT = re.compile(r"[0-9A-F]{24}")
_READY = ".ready"
#: the magic number of a slot's state file, and the versions (PostgreSQL 14 to 18) with the same beginning
_SLOT_MAGIC = 0x1051CA1
_SLOT_VERSIONS = frozenset({2, 3, 4, 5})


def parse_wal(text: str) -> WalFacts:
    """Parse the sections. Raises ValueError if one is missing, or if a slot has an unknown format."""
    sections = parse_sections(text)
    if missing := {"segments", "status", "slots", "special", "keep", "end"} - sections.keys():
        raise ValueError(f"the output about the WAL lacks {', '.join(sorted(missing))}")
    ready = {name.removesuffix(_READY) for name in sections["status"] if name.endswith(_READY)}
    return WalFacts(
        segments=tuple(sorted(name for name in sections["segments"] if _SEGMENT.fullmatch(name))),
        unarchived=frozenset(ready),
        slots=tuple(_slot(line) for line in sections["slots"]),
        special=tuple(sections["special"]),
        keep=int(sections["keep"][0]) if sections["keep"] else None,
    )


def _slot(line: str) -> WalSlot:
    """``NAME MAGIC CHECKSUM VERSION LENGTH DATABASE RESTART``, the first fields of its state file."""
    words = line.split()
    numbers = [int(word) for word in words[1:] if word.isdigit()]
    if len(numbers) != 6 or numbers[0] != _SLOT_MAGIC or numbers[2] not in _SLOT_VERSIONS:  # noqa: PLR2004  as above
        raise ValueError(f"the state of replication slot {words[0] if words else '?'} has an unknown format")
    return WalSlot(words[0], logical=numbers[4] != 0, restart=Lsn(numbers[5]) if numbers[5] else None)
