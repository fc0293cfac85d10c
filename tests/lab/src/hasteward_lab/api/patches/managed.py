"""Field ownership: maintains `metadata.managedFields` on every write."""

from __future__ import annotations

import copy
from dataclasses import dataclass, replace
from typing import Any

from hasteward_lab.api.patches import fields
from hasteward_lab.api.patches.fields import Fields
from hasteward_lab.api.patches.shape import Shapes
from hasteward_lab.api.store import now

Object = dict[str, Any]

APPLY, UPDATE = "Apply", "Update"


@dataclass(frozen=True)
class Owner:
    """The identity of a managedFields entry: manager, operation, API version and subresource."""

    manager: str
    operation: str
    api_version: str
    subresource: str = ""

    def spoken(self) -> str:
        """Format the owner as in a conflict message."""
        text = f'"{self.manager}"'
        if self.subresource:
            text += f' with subresource "{self.subresource}"'
        return f"{text} using {self.api_version}" if self.operation == UPDATE else text


@dataclass(frozen=True)
class Entry:
    """One managedFields entry: owner, fields and time."""

    owner: Owner
    held: Fields
    time: str

    def without(self, taken: Fields) -> Entry:
        """Return the entry without the fields that another manager took over."""
        return replace(self, held=self.held - taken)


def read(item: Object) -> list[Entry]:
    """Parse the managedFields of an object."""
    return [
        Entry(
            Owner(row["manager"], row["operation"], row["apiVersion"], row.get("subresource", "")),
            fields.decode(row.get("fieldsV1", {})),
            row.get("time", ""),
        )
        for row in item.get("metadata", {}).get("managedFields") or []
    ]


def write(item: Object, entries: list[Entry]) -> None:
    """Store the entries in an object, dropping those that own no field."""
    rows = []
    order = sorted(
        entries, key=lambda entry: (entry.owner.operation != APPLY, entry.time, entry.owner.manager)
    )
    for entry in order:
        if entry.held:
            owner = entry.owner
            row: Object = {"manager": owner.manager, "operation": owner.operation}
            row["apiVersion"] = owner.api_version
            row |= {"time": entry.time, "fieldsType": "FieldsV1", "fieldsV1": fields.encode(entry.held)}
            rows.append({**row, "subresource": owner.subresource} if owner.subresource else row)
    if rows:
        item["metadata"]["managedFields"] = rows
    else:
        item["metadata"].pop("managedFields", None)


def bare(item: Object) -> Object:
    """Return a shallow copy of the object without its managedFields."""
    stripped = copy.copy(item)
    stripped["metadata"] = {k: v for k, v in item.get("metadata", {}).items() if k != "managedFields"}
    return stripped


def updated(old: Object | None, new: Object, owner: Owner, shapes: Shapes) -> None:
    """Record an Update in the managedFields of `new`: `owner` takes over the changed fields.

    `old` is None if the object is being created.
    """
    before = bare(old) if old else {}
    changed, removed = fields.compare(before, bare(new), shapes)
    if owner.subresource == "status":
        changed = frozenset(path for path in changed if path[0] == "f:status")
    other_entries = []
    own_entry = Entry(owner, frozenset(), now())
    # A client may reset the list with `[{}]`; any other value that it sends is ignored.
    old_entries = read(old) if old and new["metadata"].get("managedFields", None) != [{}] else []
    for entry in old_entries:
        if entry.owner == owner:
            own_entry = replace(entry, time=now() if changed or removed else entry.time)
        else:
            other_entries.append(entry.without(changed | removed))
    held = (own_entry.held | changed) - removed
    write(new, [*other_entries, replace(own_entry, held=held)])
