"""Find the members of a database or path that have taken the place of lost members.

A renamed table has the same rows under another name, and an altered table has most of the same columns.
Either is the heir of the old table. A rotated archive has a successor of like name and size.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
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


def file_family_sizes(sizes: Sizes, parts: Iterable[BackupPart]) -> Counter[BackupPart]:
    """Return, by family, the bytes of those `parts` that are files or folders with an id, number or date."""
    families: Counter[BackupPart] = Counter()
    for part in parts:
        if sizes.kind(part) is DataKind.FILE and _SERIAL.search(_short_name(part)):
            families[family_of(part)] += sizes.size(part)
    return families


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


def renamed_tables(shrunk: Iterable[BackupPart], before: Sizes, after: Sizes) -> dict[BackupPart, BackupPart]:
    """Return the heir of each `shrunk` table or collection whose rows another of its database has gained."""
    tables = [part for part in shrunk if before.kind(part) in {DataKind.TABLE, DataKind.COLLECTION}]
    if not tables:
        return {}
    growth = {part: size - before.size(part) for part, size in after.by_part.items() if part.member}
    gained_by: dict[tuple[str, str], list[BackupPart]] = defaultdict(list)
    for part in growth:
        for checksum in after.sample(part) - before.sample(part):
            gained_by[part.container, checksum].append(part)
    new_tables = [part for part in growth if part not in before.by_part]
    renamed = {}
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
            renamed[table] = heir
    return renamed


def altered_tables(shrunk: Iterable[BackupPart], before: Sizes, after: Sizes) -> dict[BackupPart, BackupPart]:
    """Return the heir of each `shrunk` table whose rows seem to be in another table, with other columns."""
    gained_by: dict[tuple[str, str], set[BackupPart]] = defaultdict(set)
    for part, columns in after.columns.items():
        # A table that had rows before has other rows at its start.
        if not before.size(part):
            for checksum in columns:
                gained_by[part.container, checksum].add(part)
    heirs: dict[BackupPart, BackupPart] = {}
    taken: set[BackupPart] = set()
    for table in sorted(before.columns.keys() & shrunk):
        candidates = {
            part for checksum in before.columns[table] for part in gained_by[table.container, checksum]
        }
        for part in sorted(candidates - taken):
            if have_like_columns(table, part, before, after) and _has_room_for(table, part, before, after):
                heirs[table] = part
                taken.add(part)
                break
    return heirs


def have_like_columns(table: BackupPart, later_table: BackupPart, before: Sizes, after: Sizes) -> bool:
    """Return whether two tables start with the same rows, although columns were added, dropped or changed."""
    old = before.columns.get(table, frozenset())
    new = after.columns.get(later_table, frozenset())
    shared = old & new
    if len(shared) <= 1:  # The ids alone are the same in any two tables.
        return False
    dropped = _surely_lacking(old, new)
    added = _surely_lacking(new, old)
    return not dropped or not added or len(shared) > max(dropped, added)


def _surely_lacking(columns: frozenset[str], sample: frozenset[str]) -> int:
    """Count the `columns` that the `sample` lacks, except those that smaller checksums have pushed out."""
    lacking = columns - sample
    if len(sample) < _SAMPLED_COLUMNS:
        return len(lacking)
    return sum(checksum < max(sample) for checksum in lacking)


def _has_room_for(table: BackupPart, heir: BackupPart, before: Sizes, after: Sizes) -> bool:
    """Return whether the `heir` is large enough to have the rows that the `table` has lost."""
    lost = before.size(table) - after.size(table)
    has_only_gained_columns = before.columns[table] < after.columns[heir]
    if has_only_gained_columns:
        return after.size(heir) >= (1 - _ESTIMATE_ERROR) * lost
    # Under its old name too, a table that has lost half of its bytes would be a loss.
    return not has_shrunk(after.size(heir), lost)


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
