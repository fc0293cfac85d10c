"""The numbered slices of `make test-long`. Run as a script, it prints their numbers as JSON.

A slice is a range of test files in alphabetical order. So every file is in exactly one slice, a new file
moves no other, and neighbours, which share servers, stay together.
"""

from __future__ import annotations

import json

#: Where each slice starts, below `tests/`. It ends at the next start in alphabetical order.
#: To split a slow slice, add a start inside of it with the next free number.
STARTS = {
    1: "compatibility/",
    2: "core/",
    3: "core/builtin/operator/on_lab/",
    4: "core/builtin/operator/on_lab/test_objects.py",
    5: "core/builtin/prune/",
    6: "downstream/",
    7: "engines/cnpg/",
    8: "engines/cnpg/on_lab/",
    9: "engines/cnpg/on_lab/test_kills.py",
    10: "engines/cnpg/on_lab/test_scenarios.py",
    11: "engines/cnpg/on_lab/test_walks.py",
    12: "engines/galera/",
    13: "engines/galera/on_lab/",
    14: "engines/galera/on_lab/test_round_trip.py",
    15: "engines/galera/on_lab/test_walks.py",
    16: "engines/sql/mysql/",
    17: "engines/sql/postgresql/",
    18: "engines/standalone/",
    19: "engines/standalone/on_lab/",
    20: "engines/vault/",
    21: "engines/vault/on_lab/",
    22: "labtests/",
    23: "labtests/cnpg/",
    24: "labtests/scenarios/",
    25: "protection/",
    26: "scenarios/",
    27: "sequences/",
    28: "",  # all that comes before the first slice: architecture/, with the mutants
    29: "engines/sql/comparison/",
}


def slice_of(file: str) -> int:
    """Return the number of the slice that has this file, whose path is relative to `tests/`."""
    started = [number for number, start in STARTS.items() if start <= file]
    return max(started, key=lambda number: STARTS[number])


if __name__ == "__main__":
    print(json.dumps(list(STARTS)))
