"""Describe the result of a restore of single files by their names, and not by their directory."""

from __future__ import annotations

import hasteward as hw


def result_by_file(data: hw.Json) -> hw.Json:
    """Return the result of a restore, without its directory if it names `added` or `replaced` files."""
    if "added" not in data:
        data = _with_files_of_old_record(data)
    if not (data["added"] or data["replaced"]):
        return data
    return {**data, "restored": [], "kept": data["kept"] if data["replaced"] else []}


def _with_files_of_old_record(data: hw.Json) -> hw.Json:
    """Read a run record of 0.2.3 or earlier, which has stored the files as two kinds of `checks`."""
    lists: dict[str, list[str]] = {"added": [], "replaced": [], "checks": []}
    for line in data.get("checks", ()):
        verb, _, names = line.partition(": ")
        if verb in {"added", "replaced"}:
            lists[verb].append(names)
        else:
            lists["checks"].append(line)
    return {**data, **lists}
