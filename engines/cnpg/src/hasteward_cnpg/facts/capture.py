"""Parses the state of a member's files, which is read before and after they are captured."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from hasteward import Algorithm
from hasteward_cnpg.facts.shell import parse_sections

#: the first file in the tar of a capture
NOTE: Final = "hasteward-capture.json"
_VERSION = re.compile(r"\(PostgreSQL\) (\S+)")


@dataclass(frozen=True, slots=True)
class FilesState:
    """The state of a member's files; two states are equal unless something wrote in between.

    `mark` is a checksum of the control file and of the names, sizes and times of the WAL segments. `size` is
    the size on disk. `version` is the version of the installed programs, which may be a newer minor release.
    """

    running: bool
    major: str
    version: str
    size: int
    tablespaces: Mapping[str, str]
    mark: tuple[str, ...]
    algorithm: Algorithm


def parse_state(text: str, algorithm: Algorithm) -> FilesState:
    """Parse the ``@@`` sections that describe a data directory before or after its capture.

    Raises ValueError if a required section is missing or empty.
    """
    sections = parse_sections(text)
    if "end" not in sections:
        raise ValueError("the output about the data directory is incomplete")

    def value(name: str) -> str:
        """Return the first line of a required section."""
        lines = sections.get(name) or [""]
        if not lines[0]:
            raise ValueError(f"the output has no {name}")
        return lines[0]

    major = "".join(sections.get("major", []))  # PG_VERSION may be gone
    match = _VERSION.search(" ".join(sections.get("version", [])))
    tablespaces = {}
    for line in sections.get("tablespaces", []):
        oid, _, location = line.partition(" ")
        tablespaces[oid] = location
    return FilesState(
        running=value("server") != "gone",
        major=major,
        version=match[1] if match else major,
        size=int(value("kib")) * 1024,
        tablespaces=tablespaces,
        mark=tuple(sections.get("mark", [])),
        algorithm=algorithm,
    )
