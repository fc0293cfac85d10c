"""What the other current series of a cluster hold, and the backup that is taken does not."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from hasteward.domain.lacks import Lack, LackKind
from hasteward.domain.recovery.current_series import current_backups, databases_in
from hasteward.domain.recovery.request import PassedOver
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.suggestion import Hint


class Elsewhere(NamedTuple):
    """Databases, and the newest current backup that holds them."""

    entry: SnapshotEntry
    databases: tuple[str, ...]


def held_elsewhere(
    taken: SnapshotEntry, backups: Sequence[SnapshotEntry], wanted: Selection
) -> Iterator[Elsewhere]:
    """Yield the `wanted` databases that only other series than that of `taken` hold.

    `backups` are the cluster's, newest first. A database that a later backup selects and does not hold was
    dropped, and does not count.
    """
    selection = Selection.of(taken.snapshot.selection)
    held = databases_in(taken)
    later: list[Selection] = []
    for entry in current_backups(backups):
        may_be_new = held is not None and (entry.position > taken.position or taken.snapshot.empty)
        names = tuple(
            name
            for name in databases_in(entry) or ()
            if wanted.holds(name) and not any(other.holds(name) for other in later)
            if not selection.holds(name) or (may_be_new and name not in (held or ()))
        )
        if names:
            yield Elsewhere(entry, names)
        later.append(Selection.of(entry.snapshot.selection))


def known_databases(backups: Sequence[SnapshotEntry], wanted: Selection) -> tuple[str, ...] | None:
    """Return the `wanted` databases in the current backups; None if the listing does not tell them all."""
    names: set[str] = set()
    for entry in current_backups(backups):
        held = databases_in(entry)
        if held is None:
            return None
        names.update(filter(wanted.holds, held))
    return tuple(sorted(names))


def databases_of(selection: Selection) -> Selection:
    """Return the selection with all rows of its databases."""
    return replace(selection, exclude_table_data=())


def common_part(first: Selection, second: Selection) -> Selection | None:
    """Return the databases that both select, or None if there are none."""
    if named := first.databases or second.databases:
        names = tuple(name for name in named if first.holds(name) and second.holds(name))
        return Selection(names) if names else None
    return Selection(
        exclude_databases=tuple(dict.fromkeys(first.exclude_databases + second.exclude_databases))
    )


def remainder(wanted: Selection, taken: Selection) -> Selection | None:
    """Return the `wanted` databases that `taken` does not select, or None if there are none."""
    if taken.databases:
        return common_part(wanted, Selection(exclude_databases=taken.databases))
    return common_part(wanted, Selection(taken.exclude_databases)) if taken.exclude_databases else None


def lacking_databases(passed_over: Iterable[PassedOver], held: Sequence[str], command: str) -> list[Lack]:
    """Return the databases of other series that a restore of the `held` ones lacks. `command` is its own."""
    return [
        Lack(
            LackKind.ROWS,
            f"database {name}",
            f"it is in another backup, {data.backup.short_id}",
            Hint("to restore it: ", replace(data, databases=(name,)).command(command)),
        )
        for data in passed_over
        for name in data.databases
        if name not in held
    ]
