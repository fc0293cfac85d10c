"""The scratch server of the toy database, for ``hasteward verify``."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from hasteward.domain.inventory import DumpObject
from hasteward.kit.streaming import upload
from hasteward.ports.context import DumpProof, DumpSink, EngineContext, RestoreOutcome, RestoreSource
from hasteward.ports.drill import Inventory
from hasteward.ports.host import Place
from hasteward.streams.proof import Algorithm


class ToyInventory:
    """Implements `Inventory`: the number of rows and their digest, by table, which is the first word of a
    row.
    """

    def __init__(self) -> None:
        self._tables: dict[str, DumpObject] = {}
        self._rest = b""

    def begin(self, kind: str, name: str) -> None:
        """Every section ends with a whole line."""

    def write(self, data: bytes | memoryview) -> None:
        """Count the whole lines."""
        *lines, self._rest = (self._rest + bytes(data)).split(b"\n")
        for line in lines:
            if not line.startswith(b"--"):
                name = line.partition(b" ")[0].decode("utf-8", "replace")
                table = self._tables.setdefault(f"table {name}", DumpObject(rows=0))
                table.digest += hash(line)
                table.rows = (table.rows or 0) + 1

    def things(self) -> Mapping[str, DumpObject]:
        """Each table by its name."""
        return self._tables


@dataclass(frozen=True, slots=True)
class ToyScratch:
    """Implements `ScratchServer`. `write` dumps a server; a `sealed` one cannot be dumped."""

    context: EngineContext
    place: Place
    write: Callable[[EngineContext, DumpSink, Place], DumpProof]
    sealed: bool

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        """Load the rows."""
        for section, pieces in source.read(["body:box"]):
            digest = Algorithm(section.algorithm)
            upload(self.context, self.place, ["toyload", "live"], pieces, what="the load", algorithm=digest)
        return RestoreOutcome(("box",))

    def dump(self, sink: DumpSink) -> DumpProof | None:
        """Dump it like any other server."""
        return None if self.sealed else self.write(self.context, sink, self.place)

    def inventory(self) -> Inventory:
        """Reads dumps of all toy servers."""
        return ToyInventory()
