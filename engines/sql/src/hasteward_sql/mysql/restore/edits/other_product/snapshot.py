"""A snapshot of one product that reads as if the other had made it."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace

from hasteward import Manifest, RestoreSource, Section, SectionBytes
from hasteward_sql.changed_bytes import ChangedBytes
from hasteward_sql.mysql.facts.scanner import Chunks, edited
from hasteward_sql.mysql.restore.edits.other_product.accounts import MovedAccount
from hasteward_sql.mysql.restore.edits.other_product.conversion import Conversion
from hasteward_sql.mysql.restore.edits.other_product.programs import converted_programs
from hasteward_sql.mysql.restore.edits.other_product.tables import TableConverter


@dataclass(frozen=True, slots=True)
class ConvertedSnapshot:
    """A `RestoreSource` that converts the `stored` snapshot between MySQL and MariaDB as it is read.

    The stored bytes are checked against their digests as they pass.
    """

    stored: RestoreSource
    snapshot_id: str
    manifest: Manifest
    conversion: Conversion
    accounts: Mapping[str, MovedAccount]

    def read(self, keys: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        """Yield these sections converted, and without their digests, which apply only to the stored bytes."""
        for section, chunks in self.stored.read(keys):
            yield replace(section, algorithm="", digest=""), ChangedBytes(self._converted(section, chunks))

    def _converted(self, section: Section, chunks: Chunks) -> Chunks:
        """Convert a section from MySQL to MariaDB or back. Tables are streamed; the rest is read whole.

        An account's section is replaced by the SQL that is already prepared in `accounts`.
        """
        if section.kind == "tables":
            return edited(chunks, TableConverter(self.conversion, section.name).converted)
        text = b"".join(map(bytes, chunks))
        if section.kind in {"programs", "views"}:
            return [converted_programs(self.conversion, section.name, text)]
        return [self.accounts[section.name].create if section.kind == "account" else text]
