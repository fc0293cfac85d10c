"""Choose how to restore the data that a gap names, and narrow a lost folder down to its files. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Literal

import hasteward as hw

#: A file that has lost no more than this many bytes has not shrunk.
_NOISE_BYTES = 4096
#: Each missing file becomes an argument of the restore.
_MAX_FILES = 500
#: Each table needs a restore of its own.
_MAX_TABLES = 5


@dataclass(frozen=True, slots=True)
class Loss:
    """An entry of the last good backup that a later backup lacks, or has with a much smaller `size`.

    An ``unsaved`` entry could not be backed up, so it may be intact on the server.
    """

    entry: hw.Json
    state: Literal["missing", "shrunk", "unsaved"]
    size: int | None = None

    @property
    def place(self) -> tuple[str, ...]:
        """The path of a file, or the names of a database and its table."""
        return tuple(self.entry["place"])


@dataclass(frozen=True, slots=True)
class Remedy:
    """One restore of `entries`. It adds missing data, makes a copy under a new name, or replaces data."""

    entries: tuple[hw.Json, ...]
    effect: Literal["add", "copy", "replace"]
    #: the id of the backup that has the entries, if that is not the gap's last good backup
    snapshot: str = ""

    @property
    def copyable(self) -> tuple[hw.Json, ...]:
        """The entries that could be restored as copies instead of under their own names."""
        if self.effect == "copy":
            return ()
        return tuple(entry for entry in self.entries if "as" in entry["offers"])

    def settings(self, snapshot: str) -> dict[str, Any]:
        """Return the settings of ``restore`` that select all entries, and name the copy if there is one."""
        settings: dict[str, Any] = {"snapshot": snapshot}
        for entry in self.entries:
            for name, value in entry["restore"].items():
                if isinstance(value, list):
                    settings[name] = list(dict.fromkeys([*settings.get(name, ()), *value]))
                else:
                    settings[name] = value
        if self.effect == "copy":
            settings["as"] = copy_name(self.entries[0], snapshot)
        return settings


def copy_name(entry: hw.Json, snapshot: str) -> str:
    """Return the name for a copy of a database or table, such as ``orders_f110991c``."""
    unqualified = entry["name"].rpartition(".")[2]
    identifier = re.sub("[^a-z0-9]", "_", unqualified.lower())
    return f"{identifier[:20]}_{snapshot[:8]}"


def describe(entry: hw.Json) -> str:
    """Return how pages name an entry, such as ``table public.orders in shop``."""
    if not entry["place"]:
        return "the whole backup"
    return f"{entry['kind']} {' in '.join(reversed(entry['place']))}"


def lost_files(before: Iterable[hw.Json], after: Iterable[hw.Json]) -> list[Loss]:
    """Return the files that are missing or have halved. A missing directory stands for its contents."""
    remaining = {tuple(entry["place"]): entry for entry in after}
    losses = []
    for entry in before:
        later = remaining.get(tuple(entry["place"]))
        if later is None:
            losses.append(Loss(entry, "missing"))
        elif _has_shrunk(entry, later):
            losses.append(Loss(entry, "shrunk", later["size"]))
    directories = {loss.place[0] for loss in losses if loss.entry["kind"] == "directory"}
    outermost = [loss for loss in losses if loss.place[0].rpartition("/")[0] not in directories]
    return sorted(outermost, key=lambda loss: (not loss.entry["opens"], -(loss.entry["size"] or 0)))


def _has_shrunk(before: hw.Json, after: hw.Json) -> bool:
    if before["size"] is None or after["size"] is None:
        return False
    lost_bytes: int = before["size"] - after["size"]
    return bool(lost_bytes > max(after["size"], _NOISE_BYTES))


def named_loss(entry: hw.Json, named: hw.Json) -> Loss:
    """Return the loss that a gap has `named`, for its `entry` in the listing of the backup that has it."""
    state: Literal["missing", "shrunk"] = "missing" if named["after"] is None else "shrunk"
    return Loss({**entry, "size": named["before"]}, state, named["after"])


def whole_remedy(entry: hw.Json) -> Remedy:
    """Return the restore of an entry that may have newer live data: a copy, if the engine can make one."""
    return Remedy((entry,), "copy" if "as" in entry["offers"] else "replace")


def remedies_within(part: hw.Json, losses: Sequence[Loss], entry_count: int) -> list[Remedy]:
    """Return the restores for the `losses` in a database or directory of `entry_count` entries."""
    separable = [loss for loss in losses if loss.entry["restore"] is not None]
    missing = tuple(loss.entry for loss in separable if loss.state == "missing")
    for_shrunk = [whole_remedy(loss.entry) for loss in separable if loss.state == "shrunk"]
    if part["kind"] == "directory":
        if not separable or len(missing) > _MAX_FILES:
            return [whole_remedy(part)]
        return [Remedy(missing, "add"), *for_shrunk] if missing else for_shrunk
    if len(missing) == entry_count > 1:
        return [Remedy((part,), "replace")]
    if not separable or len(separable) > _MAX_TABLES:
        return [whole_remedy(part)]
    by_table = [*(Remedy((table,), "add") for table in missing), *for_shrunk]
    if for_shrunk and len(by_table) > 1:
        # The first restore has to cover every table that has lost rows.
        return [whole_remedy(part), *by_table]
    return by_table
