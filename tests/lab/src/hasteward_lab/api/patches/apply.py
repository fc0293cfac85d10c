"""Server-side apply: merges a configuration, reports conflicts and removes omitted fields."""

from __future__ import annotations

import copy
from dataclasses import replace
from typing import Any

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.patches import fields, managed
from hasteward_lab.api.patches.fields import Fields, Path
from hasteward_lab.api.patches.managed import Entry, Owner
from hasteward_lab.api.patches.shape import Shapes
from hasteward_lab.api.store import now

Object = dict[str, Any]


def apply(live: Object, wanted: Object, owner: Owner, shapes: Shapes, *, force: bool) -> Object:
    """Apply the configuration `wanted` to the `live` object, and return it with new managedFields.

    Changing a field of another manager raises 409, unless `force` takes the field over. Fields that `owner`
    applied earlier and now omits are removed, unless another manager also owns them.
    """
    applied = fields.of_object(wanted, shapes)
    merged: Object = _merge(managed.bare(live), wanted, shapes, ())
    changed, _ = fields.compare(managed.bare(live), merged, shapes)
    previously_applied: Fields = frozenset()
    others: list[Entry] = []
    applied_at = now()
    for entry in managed.read(live):
        if replace(entry.owner, api_version=owner.api_version) == owner:
            previously_applied |= entry.held
            if entry.held == applied and not changed:
                applied_at = entry.time
        else:
            others.append(entry)
    if force:
        others = [entry.without(changed & applied) for entry in others]
    else:
        _check_conflicts(others, changed & applied)
    held_by_others = frozenset().union(*(entry.held for entry in others))
    # Remove outer paths first: a list item is found by its key, which is one of its own fields.
    for path in sorted(previously_applied - applied, key=len):
        if not any(held[: len(path)] == path for held in held_by_others | applied):
            _remove(merged, path, shapes, ())
    managed.write(merged, [*others, Entry(owner, applied, applied_at)])
    return merged


def _check_conflicts(others: list[Entry], changed: Fields) -> None:
    """Raise 409 if another field manager owns any of the changed fields."""
    conflicts: list[tuple[Owner, Path]] = []
    for entry in others:
        conflicts += [(entry.owner, path) for path in sorted(entry.held & changed)]
    if conflicts:
        raise _conflict_error(conflicts)


def _conflict_error(conflicts: list[tuple[Owner, Path]]) -> ApiError:
    """Build the 409 error of a server-side apply, listing each conflicting field and its manager."""
    causes = [
        {
            "reason": "FieldManagerConflict",
            "message": f"conflict with {owner.spoken()}",
            "field": fields.spoken(path),
        }
        for owner, path in conflicts
    ]
    if len(conflicts) == 1:
        owner, path = conflicts[0]
        text = f"Apply failed with 1 conflict: conflict with {owner.spoken()}: {fields.spoken(path)}"
    else:
        lines = []
        for name in sorted({owner.spoken() for owner, _ in conflicts}):
            lines.append(f"conflicts with {name}:")
            lines += [f"- {fields.spoken(path)}" for owner, path in conflicts if owner.spoken() == name]
        text = f"Apply failed with {len(conflicts)} conflicts: " + "\n".join(lines)
    return ApiError(409, text, reason="Conflict", details={"causes": causes})


def _merge(live: Any, wanted: Any, shapes: Shapes, names: Path) -> Any:
    """Merge an applied value into the live value at the field path `names`.

    Maps, sets and keyed lists are merged; anything else is replaced.
    """
    if isinstance(wanted, dict) and isinstance(live, dict) and not shapes.atomic_map(names):
        result = dict(live)
        for key, value in wanted.items():
            result[key] = _merge(live.get(key), value, shapes, (*names, key))
        return result
    if isinstance(wanted, list) and isinstance(live, list):
        shape = shapes.of_list(names)
        if shape.is_set:
            return [*live, *(item for item in wanted if item not in live)]
        if shape.keys:
            wanted_by_key = {fields.item_key(item, shape.keys): item for item in wanted}
            live_by_key = {fields.item_key(item, shape.keys): item for item in live}
            kept = [
                _merge(item, wanted_by_key.get(key, {}), shapes, names) for key, item in live_by_key.items()
            ]
            return kept + [
                copy.deepcopy(item) for key, item in wanted_by_key.items() if key not in live_by_key
            ]
    return copy.deepcopy(wanted)


def _remove(target: Any, path: Path, shapes: Shapes, names: Path) -> None:
    """Remove a field if it is present; an emptied parent stays."""
    for part in path[:-1]:
        children = fields.children(target, (), names, shapes) or {}
        if part not in children:
            return
        target, names = children[part], fields.names_below(names, part)
    last = path[-1]
    if isinstance(target, dict):
        target.pop(last[2:], None)
    elif isinstance(target, list):
        children = fields.children(target, (), names, shapes) or {}
        if last in children:
            target.remove(children[last])
