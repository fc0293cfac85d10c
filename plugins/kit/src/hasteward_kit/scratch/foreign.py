"""Dumps that other tools have made: how an engine reads one, and what it tells ``hasteward import``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from io import BufferedReader
from typing import Any, Protocol

from hasteward.domain.errors import Unproven
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.ports.context import DumpProof, DumpSink, EngineContext
from hasteward_kit.scratch.port import ScratchServer

#: the format in the manifest that describes a foreign dump to the hook `drill`; it is never stored
FOREIGN_FORMAT = "foreign"


class DumpFile(Protocol):
    """The file that is imported. A directory reads as a tar."""

    @property
    def name(self) -> str:
        """What messages call it."""

    def open(self) -> AbstractContextManager[BufferedReader]:
        """Read the file from its start, without its compression. ``peek`` returns at least 1 KiB of it.

        This can be repeated. At the end of the block the rest is read, and Unproven is raised if the
        compression is damaged, or the bytes are not those of the first time.
        """


@dataclass(frozen=True, slots=True)
class ForeignDump:
    """What an engine has found in a `DumpFile`.

    `server_version` is that of the dumped server, or "" if the dump does not say. `size` estimates the bytes
    of its data. `databases` are the names under which it is saved; none if it is of a whole server.
    `catalog` and `settings` set up the scratch server, like `Manifest.catalog` and `DrillOptions.settings`.

    `convert` loads the dump into that server, and then dumps the server as the hook `dump` would. It MUST
    raise `not_loaded` at the first error. Nothing of the scratch server's own, such as a login without a
    password, may get into the result.
    """

    server_version: str
    size: int
    databases: tuple[str, ...]
    convert: Callable[[EngineContext, ScratchServer, DumpSink], DumpProof]
    catalog: Mapping[str, Any] = field(default_factory=dict)
    settings: tuple[tuple[str, str], ...] = ()


def is_foreign(manifest: Manifest) -> bool:
    """Return whether `manifest` only describes a `ForeignDump`, for which any version of a server will do."""
    return manifest.format == FOREIGN_FORMAT


def cut_dump(file: DumpFile, evidence: str) -> Unproven:
    """Return the error for a dump that is incomplete. `evidence` says what shows that."""
    return Unproven(
        f"{file.name} is incomplete: {evidence}",
        hint="import another copy or an earlier dump; if it is still being written, wait for its end",
        code="import.cut",
    )


def not_loaded(file: DumpFile, first_error: str, hint: str = "") -> Unproven:
    """Return the error for a dump that the scratch server has rejected."""
    return Unproven(
        f"{file.name} does not load: {first_error}",
        hint=hint
        or "correct a copy of the dump; or choose the scratch server with --programs DIR or --scratch-image"
        " IMAGE, and set it up with --scratch-setting NAME=VALUE",
        code="import.unloadable",
    )
