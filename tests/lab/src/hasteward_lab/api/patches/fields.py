"""Sets of fields, as `metadata.managedFields` keeps them (FieldsV1)."""

from __future__ import annotations

import json
from typing import Any

from hasteward_lab.api.patches.shape import DEFAULTS, Shapes

Object = dict[str, Any]
#: Each element is `f:NAME` (a field), `k:{KEYS}` (an item of a keyed list) or `v:VALUE` (an item of a set).
Path = tuple[str, ...]
Fields = frozenset[Path]

# Fields without an owner: the object's identity and what the server sets.
_UNOWNED = {
    ("f:apiVersion",),
    ("f:kind",),
    ("f:metadata",),
    *(
        ("f:metadata", f"f:{name}")
        for name in (
            "name",
            "namespace",
            "creationTimestamp",
            "selfLink",
            "uid",
            "clusterName",
            "generation",
            "managedFields",
            "resourceVersion",
            "deletionTimestamp",
            "deletionGracePeriodSeconds",
        )
    ),
}


def encode(fields: Fields) -> Object:
    """Encode a set of paths as a FieldsV1 tree. The key "." marks a parent that is itself in the set."""
    root: Object = {}
    parents = {path[:length] for path in fields for length in range(1, len(path))}
    for path in sorted(fields):
        node = root
        for part in path:
            node = node.setdefault(part, {})
        if path in parents:
            node["."] = {}
    return root


def decode(data: Object, path: Path = ()) -> Fields:
    """Decode a FieldsV1 tree, such as `{"f:spec": {".": {}, "f:replicas": {}}}`, into a set of paths."""
    paths: set[Path] = set()
    for key, subtree in data.items():
        if key == ".":
            paths.add(path)
        elif subtree:
            paths |= decode(subtree, (*path, key))
        else:
            paths.add((*path, key))
    return frozenset(paths)


def item_key(item: Any, keys: tuple[str, ...]) -> str:
    """Return the path element of an item in a keyed list, for example `k:{"name":"postgres"}`."""
    values = {key: item.get(key, DEFAULTS.get(key)) for key in keys}
    present = {key: value for key, value in sorted(values.items()) if value is not None}
    return "k:" + json.dumps(present, separators=(",", ":"))


def spoken(path: Path) -> str:
    """Format a path as in error messages: `.spec.containers[name="c"].image`."""
    text = ""
    for part in path:
        kind, rest = part[:2], part[2:]
        if kind == "f:":
            text += f".{rest}"
        elif kind == "v:":
            text += f"[={rest}]"
        else:
            pairs = ",".join(f"{key}={json.dumps(value)}" for key, value in json.loads(rest).items())
            text += f"[{pairs}]"
    return text


def children(value: Any, path: Path, names: Path, shapes: Shapes) -> dict[str, Any] | None:
    """Return the separately owned children of a value by their path element; None if it is atomic."""
    if isinstance(value, dict):
        return None if shapes.atomic_map(names) else {f"f:{key}": child for key, child in value.items()}
    if isinstance(value, list):
        shape = shapes.of_list(names)
        if shape.is_set:
            return {"v:" + json.dumps(item, separators=(",", ":")): item for item in value}
        if shape.keys and all(isinstance(item, dict) for item in value):
            return {item_key(item, shape.keys): item for item in value}
    return None


def names_below(names: Path, part: str) -> Path:
    """Extend a path of plain field names by the FieldsV1 element `part`; a list item adds no name."""
    return (*names, part[2:]) if part.startswith("f:") else names


def of_object(item: Object, shapes: Shapes) -> Fields:
    """Return every field that an applied configuration sets: its leaves and its list items."""
    paths: set[Path] = set()

    def walk(value: Any, path: Path, names: Path) -> None:
        members = children(value, path, names, shapes)
        if not members:
            paths.add(path)
            return
        if path and not path[-1].startswith("f:"):
            paths.add(path)
        for part, child in members.items():
            walk(child, (*path, part), names_below(names, part))

    walk(item, (), ())
    return frozenset(paths - _UNOWNED - {()})


def compare(old: Any, new: Any, shapes: Shapes) -> tuple[Fields, Fields]:
    """Return the fields that were added or changed between `old` and `new`, and the removed fields."""
    changed: set[Path] = set()
    removed: set[Path] = set()

    def add_subtree(value: Any, path: Path, names: Path, into: set[Path]) -> None:
        members = children(value, path, names, shapes)
        into.add(path)
        for part, child in (members or {}).items():
            add_subtree(child, (*path, part), names_below(names, part), into)

    def walk(before: Any, after: Any, path: Path, names: Path) -> None:
        if before == after:
            return
        old_children = children(before, path, names, shapes)
        new_children = children(after, path, names, shapes)
        if (
            old_children is None
            or new_children is None
            or isinstance(before, list) is not isinstance(after, list)
        ):
            add_subtree(after, path, names, changed)
            return
        for part, value in new_children.items():
            child_names = names_below(names, part)
            if part in old_children:
                walk(old_children[part], value, (*path, part), child_names)
            else:
                add_subtree(value, (*path, part), child_names, changed)
        for part, value in old_children.items():
            if part not in new_children:
                add_subtree(value, (*path, part), names_below(names, part), removed)

    walk(old, new, (), ())
    top_level = {("f:spec",), ("f:status",)}
    return frozenset(changed - _UNOWNED - top_level - {()}), frozenset(removed - _UNOWNED - {()})
