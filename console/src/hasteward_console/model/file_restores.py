"""Describe a restore of single files by their names. The command speaks of directories and patterns.

A line that is not recognised here is shown unchanged, so no replaced data can be hidden.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

import hasteward as hw


def plan_by_file(plan: hw.Json, patterns: Sequence[str]) -> hw.Json:
    """Return the plan of a restore with ``--include-path``, with only live files under `givesUp`.

    The command has a line for the patterns even if they match nothing, and then a line for each live match.
    """
    listed = ", ".join(patterns)
    summary = re.compile(rf"the files in .* that match {re.escape(listed)}.* \(([^()]*)\)", re.DOTALL)
    replaced = []
    fate = ""
    for line in plan["givesUp"]:
        if match := summary.fullmatch(line):
            fate = f" ({match[1]})"
        else:
            replaced.append(line.removesuffix(" (if the backup has it)") + fate)
    notes = [note for note in plan["notes"] if note != f"only what matches {listed} is replaced"]
    return {**plan, "givesUp": replaced, "notes": notes}


def result_by_file(data: hw.Json) -> hw.Json:
    """Return the result of a restore, with the `added` and `replaced` files instead of their directory."""
    files: dict[str, list[str]] = {"added": [], "replaced": []}
    checks = []
    for line in data.get("checks", ()):
        verb, _, names = line.partition(": ")
        if verb in files:
            files[verb].append(names)
        else:
            checks.append(line)
    if not any(files.values()):
        return data
    kept = data["kept"] if files["replaced"] else []
    return {**data, **files, "restored": [], "kept": kept, "checks": checks}
