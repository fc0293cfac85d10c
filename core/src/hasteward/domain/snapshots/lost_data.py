"""Lost tables, files and databases as they are shown to the user, and the restores that bring them back.

The command line, notifications and the console all get their names and commands from here.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from hasteward.domain.suggestion import Flags, Suggestion
from hasteward.domain.units import size, some_of

#: A gap or a result names this many losses, and counts the others.
NAMED_LOSSES = 10
#: A message describes this many losses in a sentence, and gives only the names of the others.
_DESCRIBED_LOSSES = 3


class DataKind(StrEnum):
    """What a part of a backup is. A `FILE` is a file or folder at the top of a backed-up `PATH`."""

    BACKUP = "backup"
    DATABASE = "database"
    TABLE = "table"
    COLLECTION = "collection"
    PATH = "path"
    FILE = "file"


@dataclass(frozen=True, slots=True)
class LostData:
    """A part of a backup that has gone, or has less than half of its size left.

    `kind` is backup, database, table, collection, path or file. `container` is the database or backed-up
    path, and `name` the table, collection or file in it. `before` and `after` are bytes; `after` is null if
    the part has gone. `snapshot` is the id of the backup from which to restore it, or empty if there is none.
    `in_cycle` says that the table is in a cycle of foreign keys.
    """

    kind: str
    container: str
    name: str
    before: int
    after: int | None
    snapshot: str = ""
    in_cycle: bool = False

    @property
    def label(self) -> str:
        """How messages refer to the part, such as ``table public.orders in shop``."""
        if self.kind in {DataKind.TABLE, DataKind.COLLECTION}:
            return f"{self.kind} {self.name} in {self.container}"
        if self.kind == DataKind.DATABASE:
            return f"database {self.container}"
        return self.name or self.container or "the backup"

    @property
    def text(self) -> str:
        """The loss in words, such as ``database shop has gone``."""
        if self.after is None:
            return f"{self.label} has gone"
        if self.after == 0 and self.kind in {DataKind.TABLE, DataKind.COLLECTION}:
            return f"{self.label} is empty"
        return f"{self.label} has shrunk from {size(self.before)} to {size(self.after)}"


@dataclass(frozen=True, slots=True)
class MovedTable:
    """A table or collection of `database` whose rows are now in `new_name`, perhaps with other columns."""

    database: str
    name: str
    new_name: str


def describe_moves(tables: Sequence[MovedTable]) -> str:
    """Describe the moves for a message, such as ``docs in wiki is now documents``."""
    return some_of([f"{table.name} in {table.database} is now {table.new_name}" for table in tables])


def describe_losses(losses: Sequence[LostData], more: int = 0) -> str:
    """Describe the losses for a message. `more` is the number of further losses, which are not named."""
    text = ", ".join(loss.text for loss in losses[:_DESCRIBED_LOSSES])
    others = [
        loss.name.removeprefix(f"{loss.container}/") or loss.container for loss in losses[_DESCRIBED_LOSSES:]
    ]
    if more:
        others.append(f"and {more} more" if others else f"{more} more")
    return f"{text}; also {', '.join(others)}" if others else text


def restore_flags(losses: Sequence[LostData], more: int = 0, paths: Sequence[str] = ()) -> list[str]:
    """Return the flags of each ``hasteward restore`` that is needed to bring back the `losses`, in order.

    Each restore is as narrow as possible, because everything else has newer data. If there are `more` losses
    than are named, whole databases and paths are restored. So is a database whose lost tables refer to each
    other, as none of them can come first. `paths` are the backup's ``--path`` flags.
    """
    by_container: dict[str, list[LostData]] = defaultdict(list)
    for loss in losses:
        if loss.snapshot:
            by_container[loss.container].append(loss)
    restores: list[str] = []
    for in_container in by_container.values():
        kinds = {loss.kind for loss in in_container}
        has_cycle = sum(loss.in_cycle for loss in in_container) > 1
        if kinds == {DataKind.TABLE} and not more and not has_cycle:
            restores += map(_table_flags, in_container)
        elif kinds == {DataKind.FILE} and not more:
            restores += _file_flags(in_container, paths)
        else:
            restores.append(_container_flags(max(in_container, key=lambda loss: loss.before), paths))
    return restores


def restore_command(cluster_flags: str, flags: str) -> str:
    """Return the command that shows the plan of a restore with one of the `restore_flags`."""
    return Suggestion("restore", cluster_flags, flags, dry_run=True)


def _table_flags(loss: LostData) -> str:
    return Flags(
        snapshot=loss.snapshot[:8],
        database=loss.container,
        table=loss.name,
        replace_table=loss.after is not None,
    )


def _file_flags(losses: Sequence[LostData], paths: Sequence[str]) -> list[str]:
    """Return the flags of one restore for each backup that has some of the lost files."""
    by_snapshot: dict[str, list[str]] = defaultdict(list)
    for loss in losses:
        pattern = re.sub(r"([\\*?\[])", r"\\\1", loss.name)
        by_snapshot[loss.snapshot].append(pattern)
    return [
        Flags(Flags(snapshot=snapshot[:8]), Flags.of_words(paths), include_path=patterns)
        for snapshot, patterns in by_snapshot.items()
    ]


def _container_flags(loss: LostData, paths: Sequence[str]) -> str:
    snapshot = Flags(snapshot=loss.snapshot[:8])
    if loss.kind in {DataKind.PATH, DataKind.FILE}:
        return Flags(snapshot, path=loss.container)
    if loss.kind == DataKind.BACKUP:
        return Flags(snapshot, Flags.of_words(paths))
    return Flags(snapshot, database=loss.container)
