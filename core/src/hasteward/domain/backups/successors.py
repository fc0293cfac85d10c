"""Find the members of a database or path that have taken the place of lost members.

A renamed table has the same rows under another name. A rotated archive has a successor of like name and size.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Mapping

from hasteward.domain.backups.size_check import has_shrunk
from hasteward.domain.backups.sizes import BackupPart, Sizes
from hasteward.domain.snapshots.lost_data import DataKind

_DATE_WORDS = (
    "jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:tember)?"
    "|oct(?:ober)?|nov(?:ember)?|dec(?:ember)?|(?:mon|tues|wednes|thurs|fri|satur|sun)day"
    "|mon|tue|wed|thu|fri|sat|sun"
)
#: what differs between the names of a rotation: ids, numbers, and the names of months and days
_SERIAL = re.compile(
    r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|(?<![a-z0-9])[0-9a-f]{7,}(?![a-z0-9])|\d+"
    rf"|(?<![a-z])(?:{_DATE_WORDS})(?![a-z])",
    re.IGNORECASE,
)
#: a name with a counter: its only number is too short for a date
_COUNTER = re.compile(r"\D*(\d{1,5})\D*")
#: Without a sample, a new table counts as a renamed one only if their sizes differ by less than this share.
_ESTIMATE_ERROR = 0.05
#: a table has checksums of at most this many columns, the smallest
_SAMPLED_COLUMNS = 6


def family_of(part: BackupPart) -> BackupPart:
    """Return what members of like name have in common: ``db-#.gz`` for ``db-20270131.gz``."""
    return BackupPart(part.container, _SERIAL.sub("#", _short_name(part)))


def _short_name(part: BackupPart) -> str:
    return part.member.removeprefix(f"{part.container}/")


def out_of_sequence(gone: Iterable[BackupPart], present: Iterable[BackupPart]) -> set[BackupPart]:
    """Return the families whose numbers are those of customers, say, and not those of a rotation.

    In a rotation the lowest numbers go, and few numbers are skipped. Dates and ids are not judged.
    """
    gone_numbers = _counters(gone)
    present_numbers = _counters(present) if gone_numbers else {}
    families = set()
    for family, went in gone_numbers.items():
        numbers = went + present_numbers.get(family, [])
        are_lowest = sorted(numbers)[: len(went)] == sorted(went)
        if not are_lowest or max(numbers) - min(numbers) >= 2 * len(numbers):
            families.add(family)
    return families


def _counters(parts: Iterable[BackupPart]) -> dict[BackupPart, list[int]]:
    """Return the numbers in the names that have a counter, by family."""
    numbers = defaultdict(list)
    for part in parts:
        name = _short_name(part)
        if (counter := _COUNTER.fullmatch(name)) and len(_SERIAL.findall(name)) == 1:
            numbers[family_of(part)].append(int(counter[1]))
    return numbers


def renamed_tables(shrunk: Iterable[BackupPart], before: Sizes, after: Sizes) -> set[BackupPart]:
    """Return the `shrunk` tables and collections whose rows another table of their database has gained."""
    tables = [part for part in shrunk if before.kind(part) in {DataKind.TABLE, DataKind.COLLECTION}]
    if not tables:
        return set()
    growth = {part: size - before.size(part) for part, size in after.of.items() if part.member}
    gained_by: dict[tuple[str, str], list[BackupPart]] = defaultdict(list)
    for part in growth:
        for checksum in after.sample(part) - before.sample(part):
            gained_by[part.container, checksum].append(part)
    new_tables = [part for part in growth if part not in before.of]
    renamed = set()
    for table in tables:
        lost = before.size(table) - after.size(table)
        if before.sample(table):
            keys = ((table.container, checksum) for checksum in sorted(before.sample(table)))
            candidates = (part for key in keys for part in gained_by[key])
        else:  # the earlier backup is of a release without samples
            in_database = (part for part in new_tables if part.container == table.container)
            candidates = (part for part in in_database if _is_about(growth[part], lost))
        # Rows may have been deleted or added besides. A table that had lost half of them is a loss.
        heir = next((part for part in candidates if lost > 0 and not has_shrunk(growth[part], lost)), None)
        if heir is not None:
            growth[heir] -= lost
            renamed.add(table)
    return renamed


def widened_tables(gone: Iterable[BackupPart], before: Sizes, after: Sizes) -> set[BackupPart]:
    """Return the `gone` tables that were probably renamed and given further columns."""
    new_tables: dict[tuple[str, str], list[BackupPart]] = defaultdict(list)
    for part in after.columns.keys() - before.of.keys():
        for checksum in after.columns[part]:
            new_tables[part.container, checksum].append(part)
    heirs: dict[BackupPart, BackupPart] = {}
    for table in sorted(before.columns.keys() & gone):
        columns = before.columns[table]
        for part in sorted(new_tables[table.container, min(columns)]):
            is_as_large = after.size(part) >= before.size(table)
            if is_as_large and part not in heirs and _has_columns(after.columns[part], columns):
                heirs[part] = table
                break
    return set(heirs.values())


def _has_columns(sample: frozenset[str], columns: frozenset[str]) -> bool:
    """Return whether the `sample` has all `columns`, except those that smaller checksums have pushed out."""
    if len(sample) >= _SAMPLED_COLUMNS:
        columns = frozenset(checksum for checksum in columns if checksum <= max(sample))
    return len(columns) > 1 and columns <= sample  # The ids alone are the same in any two tables.


def _is_about(size: int, estimate: int) -> bool:
    # An estimate leaves out up to 1 KiB for statements.
    return -_ESTIMATE_ERROR * estimate <= size - estimate <= _ESTIMATE_ERROR * estimate + 1024


def match_successors(
    gone: Mapping[BackupPart, int], arrivals: Mapping[BackupPart, int]
) -> dict[BackupPart, BackupPart]:
    """Return the successor of each `gone` member that has one among the `arrivals`. Both map to sizes.

    A successor has a like name, and between half and twice the size. It takes the place of only one member,
    so that one new archive does not explain the loss of all old ones.
    """
    if not gone or not arrivals:
        return {}
    waiting: dict[BackupPart, list[BackupPart]] = defaultdict(list)
    for part in sorted(arrivals, key=lambda part: (arrivals[part], part)):
        waiting[family_of(part)].append(part)
    successors = {}
    for part in sorted(gone, key=lambda part: (-gone[part], part)):
        candidates = waiting[family_of(part)]
        while candidates and has_shrunk(gone[part], arrivals[candidates[-1]]):
            candidates.pop()  # too large for this member, and for all that follow
        if candidates and not has_shrunk(arrivals[candidates[-1]], gone[part]):
            successors[part] = candidates.pop()
    return successors
