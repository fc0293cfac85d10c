"""The scratch server of the toy database, for ``hasteward verify``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from hasteward.ports.context import DumpProof, DumpSink, EngineContext, RestoreOutcome, RestoreSource
from hasteward.ports.host import Place
from hasteward.streams.proof import Algorithm
from hasteward_kit.domain.inventory import DumpObject
from hasteward_kit.processes.streaming import upload
from hasteward_kit.scratch.port import Inventory


class ToyInventory:
    """Implements `Inventory`: each table's row count and digest. The first word of a row is its table."""

    def __init__(self) -> None:
        self._tables: dict[str, DumpObject] = {}
        self._partial_line = b""

    def begin(self, kind: str, name: str) -> None:
        """Start a section. There is nothing to reset, because every section ends with a whole line."""

    def write(self, data: bytes | memoryview) -> None:
        """Add each complete row to its table's count and digest, and keep a partial line for the next
        call.
        """
        *lines, self._partial_line = (self._partial_line + bytes(data)).split(b"\n")
        for line in lines:
            if not line.startswith(b"--"):
                name = line.partition(b" ")[0].decode("utf-8", "replace")
                table = self._tables.setdefault(f"table {name}", DumpObject(rows=0))
                table.digest += hash(line)
                table.rows = (table.rows or 0) + 1

    def things(self) -> Mapping[str, DumpObject]:
        """Return the row count and digest of each table, under the name ``table NAME``."""
        return self._tables


@dataclass(frozen=True, slots=True)
class ToyScratch:
    """Implements `ScratchServer`. `write` dumps a server; a `sealed` one cannot be dumped."""

    context: EngineContext
    place: Place
    write: Callable[[EngineContext, DumpSink, Place], DumpProof]
    sealed: bool

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Load the backup's rows into the scratch server."""
        for section, pieces in source.read(["body:box"]):
            digest = Algorithm(section.algorithm)
            upload(self.context, self.place, ["toyload", "live"], pieces, what="the load", algorithm=digest)
        return RestoreOutcome(("box",))

    def dump(self, sink: DumpSink) -> DumpProof | None:
        """Dump the scratch server into `sink`. Return None if it is `sealed`, which simulates a missing
        key.
        """
        return None if self.sealed else self.write(self.context, sink, self.place)

    def inventory(self) -> Inventory:
        """Return an empty inventory, which can read the dump of any toy server."""
        return ToyInventory()
