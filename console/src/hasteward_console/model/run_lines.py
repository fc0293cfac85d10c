"""Read the lines of a run's ``--output jsonl``. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import hasteward as hw


def log_of(lines: Iterable[hw.Json]) -> Iterator[hw.Json]:
    """Yield the lines that a page shows. A step that ends in the words with which it began is shown once."""
    begun = None
    for line in lines:
        if line["type"] == "phase":
            begun = line["message"]
        if line["type"] != "progress" and (line["type"], line.get("message")) != ("step", begun):
            yield line


def runs_ended_by(command: str, result: hw.Json) -> set[str]:
    """Return the restores that an ``undo`` has undone, or whose copies a ``discard`` has deleted, by id."""
    data = result.get("data") or {}
    if command == "undo":
        return {data.get("run", ""), *data.get("tries", ())}
    return {row["run"] for row in data.get("kept", ()) if row["kind"] == "replaced"}
