"""Decide what a live server has lost since a backup, by the rules that judge the next backup.

Also choose the restores that bring back just that, and leave all newer data in place.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from hasteward.domain.backups.expected_losses import ExpectedLosses, is_allowed_to_shrink
from hasteward.domain.backups.loss_history import History, decode_history
from hasteward.domain.backups.losses import TABLE_KINDS, TRIVIAL_ROWS_BYTES
from hasteward.domain.backups.size_check import has_collapsed, has_shrunk
from hasteward.domain.backups.sizes import BackupPart, Sizes, sizes_of
from hasteward.domain.backups.successors import moved_tables, replaced_files
from hasteward.domain.option import Value
from hasteward.domain.recovery.survival import LiveData
from hasteward.domain.snapshots.lost_data import DataKind, LostData
from hasteward.domain.snapshots.manifest import Manifest

#: what rotation adds to the name of a log: ``.1``, ``-20270131.gz``
_ROTATED = re.compile(r"(.*?)[._-]\d[\d._-]*(?:\.[a-z0-9]{2,4})?", re.DOTALL)
#: A command names at most this many files, so that a shell takes it.
_FILES_IN_COMMAND = 200
#: ends the name of a copy beside the live data
_COPY_SUFFIX = "_restored"


class PartialRestore(NamedTuple):
    """The `settings` with which ``hasteward restore`` brings back only the `losses`."""

    settings: Mapping[str, Value]
    losses: tuple[LostData, ...]


def part_of(loss: LostData) -> BackupPart:
    """Return the part of a backup in which the loss is. For a file, that is its top-level entry."""
    if loss.kind != DataKind.FILE:
        return BackupPart(loss.container, loss.name)
    top = loss.name.removeprefix(f"{loss.container}/").partition("/")[0]
    return BackupPart(loss.container, f"{loss.container}/{top}")


def judge_losses(
    found: LiveData, backup: Manifest, *, measured: Sizes | None, may_shrink: Collection[str], now: int
) -> LiveData:
    """Return what was `found` with only the real losses, in the order in which to restore them.

    `measured` are the sizes of the live databases whose rows were read.
    """
    before = sizes_of(backup)
    history = decode_history(backup.history) or History()
    losses = [_with_saved_size(loss, before) for loss in found.losses]
    if measured:
        losses = _with_measured(losses, before, measured)
    # Nothing is ordinary about a server without any data.
    if not found.is_empty:
        losses = _unexpected(losses, before, history, may_shrink, now)
        losses = _without_replaced_files(losses, found.new_files)
    losses = _by_database(losses, found.losses)
    small = [loss for loss in losses if _is_small_table(loss, before)]
    emptied = (f"{loss.container}.{loss.name}" for loss in small if not loss.after)
    rank = {table: position for position, table in enumerate(before.referenced)}
    parents_first = sorted(losses, key=lambda loss: rank.get(part_of(loss), len(rank)))
    real = tuple(loss for loss in parents_first if loss not in small)
    return replace(found, losses=real, emptied=(*found.emptied, *emptied))


def _with_saved_size(loss: LostData, before: Sizes) -> LostData:
    """Return the loss with the size that backups compare: a table's rows, a database file's used pages."""
    part = BackupPart(loss.container, loss.name)
    return replace(loss, before=before.size(part)) if loss.name and part in before.by_part else loss


def _with_measured(losses: Sequence[LostData], before: Sizes, live: Sizes) -> list[LostData]:
    """Add the tables that have lost most of their rows. Leave out those whose rows have moved."""
    databases = live.member_kinds.keys() & before.member_kinds.keys()
    tables = (part for part in before.by_part if part.member and part.container in databases)
    shrunk = [table for table in tables if has_shrunk(live.size(table), before.size(table))]
    moved = moved_tables(shrunk, before, live)

    def stays(loss: LostData) -> bool:
        # A partition has rows in the dump, but counts as its parent.
        is_partition = loss.kind == DataKind.TABLE and loss.before and part_of(loss) not in before.by_part
        return part_of(loss) not in moved and not (is_partition and loss.container in databases)

    named = set(map(part_of, losses))
    further = [
        LostData(before.kind(table), *table, before.size(table), live.size(table))
        for table in shrunk
        if table not in named and table not in moved
    ]
    return [*filter(stays, losses), *further]


def _unexpected(
    losses: Sequence[LostData], before: Sizes, history: History, may_shrink: Collection[str], now: int
) -> list[LostData]:
    """Leave out what may shrink, queues, logs, and what a person has accepted to lose."""
    left = Counter(before.by_part)
    for loss in losses:
        left[part_of(loss)] -= loss.before - (loss.after or 0)
    expected = ExpectedLosses(before, replace(before, by_part=+left), history, now)

    def is_expected(loss: LostData) -> bool:
        part = part_of(loss)
        is_file = loss.kind == DataKind.FILE
        if loss.after is None and not is_file:
            return False  # the application misses even an empty table
        names = {part, BackupPart(loss.container, loss.name)}
        if any(is_allowed_to_shrink(name, may_shrink, is_path=is_file) for name in names):
            return True
        # That a folder has a log does not explain why another file has gone.
        return (loss.after is not None or bool(history.accepted)) and expected.has(part, before.size(part))

    return [loss for loss in losses if not is_expected(loss)]


def _without_replaced_files(losses: Sequence[LostData], new_files: Mapping[str, int]) -> list[LostData]:
    """Leave out the files that have hardly shrunk, were rotated, or were replaced by as many of like size."""

    def in_folder(path: str) -> BackupPart:
        return BackupPart(path.rpartition("/")[0], path)

    files = [loss for loss in losses if loss.kind == DataKind.FILE]
    gone = {in_folder(loss.name): loss.before for loss in files if loss.after is None}
    replaced = replaced_files(gone, {in_folder(path): size for path, size in new_files.items()})
    rotated = {match[1] for match in map(_ROTATED.fullmatch, new_files) if match}

    def is_lost(file: LostData) -> bool:
        if file.after is None:
            return file.before > 0 and in_folder(file.name) not in replaced
        older_log = _ROTATED.fullmatch(file.name)
        is_rotated = file.name in rotated or (older_log is not None and older_log[1].endswith(".log"))
        return has_collapsed(file.after, file.before) and not is_rotated

    return [loss for loss in losses if loss.kind != DataKind.FILE or is_lost(loss)]


def _by_database(losses: Sequence[LostData], found: Sequence[LostData]) -> list[LostData]:
    """Let a database without any rows stand for its tables, unless all their `found` losses are ordinary."""
    ordinary = {loss.container for loss in found if loss.name} - {
        loss.container for loss in losses if loss.name
    }
    databases = [loss for loss in losses if not loss.name and loss.container not in ordinary]
    whole = {loss.container for loss in databases}
    return [*databases, *(loss for loss in losses if loss.name and loss.container not in whole)]


def _is_small_table(loss: LostData, before: Sizes) -> bool:
    """Return whether a table that nothing refers to has lost a few rows, as a queue does every day."""
    if loss.kind not in TABLE_KINDS or loss.after is None:
        return False
    is_emptied_parent = not loss.after and part_of(loss) in before.referenced
    return loss.before - loss.after <= TRIVIAL_ROWS_BYTES and not is_emptied_parent


def partial_restores(losses: Sequence[LostData]) -> Iterator[PartialRestore]:
    """Yield the restores that bring back the `losses` of one backup, and replace no row.

    What still has rows comes back as a copy. So does a collection, which cannot be restored by itself.
    """
    by_kind: dict[str, list[LostData]] = defaultdict(list)
    for loss in losses:
        by_kind[loss.kind].append(loss)
    if databases := tuple(by_kind[DataKind.DATABASE]):
        yield PartialRestore({"database": tuple(loss.container for loss in databases)}, databases)
    for table in by_kind[DataKind.TABLE]:
        settings: dict[str, Value] = {"database": (table.container,), "table": table.name}
        if table.after:
            settings["as"] = re.sub(r"\W", "", table.name.rpartition(".")[2]) + _COPY_SUFFIX
        elif table.after is not None:
            settings["replace_table"] = True
        yield PartialRestore(settings, (table,))
    for name in dict.fromkeys(loss.container for loss in by_kind[DataKind.COLLECTION]):
        collections = tuple(loss for loss in by_kind[DataKind.COLLECTION] if loss.container == name)
        yield PartialRestore({"database": (name,), "as": name + _COPY_SUFFIX}, collections)
    yield from _file_restores(by_kind[DataKind.FILE])


def _file_restores(losses: Sequence[LostData]) -> Iterator[PartialRestore]:
    """Yield the restores of lost files. A directory, whose name ends with a slash, stands for its files."""
    directories = tuple(loss.name for loss in losses if loss.name.endswith("/"))
    files = [loss for loss in losses if loss.name.endswith("/") or not loss.name.startswith(directories)]
    for start in range(0, len(files), _FILES_IN_COMMAND):
        some = tuple(files[start : start + _FILES_IN_COMMAND])
        patterns = tuple(re.sub(r"([\\*?\[])", r"\\\1", file.name.rstrip("/")) for file in some)
        named = tuple(file.name for file in some if file.name.endswith("/"))
        inside = (loss for loss in losses if loss.name.startswith(named) and loss.name not in named)
        yield PartialRestore({"include_path": patterns}, (*some, *inside))
