"""Find the members of a database or path that have taken the place of lost members.

A table whose rows have moved has an heir, which begins with the same rows and has nearly as many. A rotated
archive has a successor of like name and size.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping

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
#: A table has moved if its heir has this share of its rows.
_MOVED_ROWS = 0.9
#: Files count as replaced if those that were not have at most this share of the bytes, as a lock file has.
_UNREPLACED_BYTES = 0.1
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


def moved_tables(shrunk: Iterable[BackupPart], before: Sizes, after: Sizes) -> dict[BackupPart, BackupPart]:
    """Return the heir of each `shrunk` table or collection whose rows another of its database has gained."""
    tables = [part for part in shrunk if before.kind(part) in {DataKind.TABLE, DataKind.COLLECTION}]
    if not tables:
        return {}
    gains = _Gains(before, after)
    heirs = {}
    for table in sorted(tables):
        if heir := gains.claim_heir(table):
            heirs[table] = heir
    return heirs


class _Gains:
    """The rows that tables have gained between two backups. Each gained row stands for only one lost row."""

    def __init__(self, before: Sizes, after: Sizes) -> None:
        self._before = before
        self._after = after
        self._claimed_rows: Counter[BackupPart] = Counter()
        self._claimed_bytes: Counter[BackupPart] = Counter()
        #: the tables that have gained a checksum, by their database and that checksum
        self._by_row: dict[tuple[str, str], set[BackupPart]] = defaultdict(set)
        self._by_column: dict[tuple[str, str], set[BackupPart]] = defaultdict(set)
        for part in after.samples:
            for checksum in after.sample(part) - before.sample(part):
                self._by_row[part.container, checksum].add(part)
        for part, columns in after.columns.items():
            # A table that had rows before has other rows at its start.
            if not before.size(part):
                for checksum in columns:
                    self._by_column[part.container, checksum].add(part)
        self._new_tables = [part for part in after.by_part if part.member and part not in before.by_part]

    def claim_heir(self, table: BackupPart) -> BackupPart | None:
        """Return the table that has the rows which `table` has lost, if there is one."""
        lost_bytes = -self._gained_bytes(table)
        if lost_bytes <= 0:
            return None
        row_change = self._gained_rows(table)
        for heir in self._with_like_rows(table):
            gained_rows = self._gained_rows(heir)
            if row_change is not None and gained_rows is not None:
                if gained_rows >= _MOVED_ROWS * -row_change > 0:
                    self._claimed_rows[heir] -= row_change
                    return heir
            elif self._gained_bytes(heir) >= _MOVED_ROWS * lost_bytes and not self._is_wider(heir, table):
                # Earlier releases did not count rows. Bytes prove as much if the rows are no wider.
                self._claimed_bytes[heir] += lost_bytes
                return heir
        return None

    def _with_like_rows(self, table: BackupPart) -> Iterator[BackupPart]:
        """Yield the tables that have gained the first rows of `table`, with or without other columns."""
        before = self._before
        database = table.container
        if not before.sample(table):
            # Releases before 0.2.2 took no samples. Their size of a table is an estimate.
            lost = -self._gained_bytes(table)
            in_database = (part for part in self._new_tables if part.container == database)
            yield from (part for part in in_database if _is_about(self._gained_bytes(part), lost))
        for checksum in sorted(before.sample(table)):
            yield from sorted(self._by_row[database, checksum] - {table})
        sharing: set[BackupPart] = set()
        for checksum in before.columns.get(table, ()):
            sharing |= self._by_column[database, checksum]
        yield from (part for part in sorted(sharing) if _have_like_columns(table, part, before, self._after))

    def _gained_bytes(self, table: BackupPart) -> int:
        return self._after.size(table) - self._before.size(table) - self._claimed_bytes[table]

    def _gained_rows(self, table: BackupPart) -> int | None:
        old = self._before.row_count(table)
        new = self._after.row_count(table)
        return None if old is None or new is None else new - old - self._claimed_rows[table]

    def _is_wider(self, heir: BackupPart, table: BackupPart) -> bool:
        """Return whether the `heir` has a column that the `table` lacked, and so none of the same rows."""
        if self._before.sample(table) & self._after.sample(heir) or table not in self._before.columns:
            return False
        return bool(_surely_lacking(self._after.columns[heir], self._before.columns[table]))


def _have_like_columns(table: BackupPart, later_table: BackupPart, before: Sizes, after: Sizes) -> bool:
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


def _is_about(size: int, estimate: int) -> bool:
    # An estimate leaves out up to 1 KiB for statements.
    return -_ESTIMATE_ERROR * estimate <= size - estimate <= _ESTIMATE_ERROR * estimate + 1024


def replaced_files(gone: Mapping[BackupPart, int], new: Mapping[BackupPart, int]) -> set[BackupPart]:
    """Return the `gone` files whose path has as many `new` files of like size. Both map to sizes."""
    successors = match_successors(gone, new, group_of=lambda part: part.owner)
    all_bytes: Counter[BackupPart] = Counter()
    unreplaced: Counter[BackupPart] = Counter()
    for part, size in gone.items():
        all_bytes[part.owner] += size
        if part not in successors:
            unreplaced[part.owner] += size
    # If fewer have come than gone, nobody can tell which were replaced.
    paths = {path for path, size in all_bytes.items() if unreplaced[path] <= _UNREPLACED_BYTES * size}
    return {part for part in successors if part.owner in paths}


def match_successors(
    gone: Mapping[BackupPart, int],
    arrivals: Mapping[BackupPart, int],
    group_of: Callable[[BackupPart], BackupPart] = family_of,
) -> dict[BackupPart, BackupPart]:
    """Return the successor of each `gone` member that has one among the `arrivals`. Both map to sizes.

    A successor is of the same group, and has between half and twice the size. It takes the place of only one
    member, so that one new archive does not explain the loss of all old ones.
    """
    if not gone or not arrivals:
        return {}
    waiting: dict[BackupPart, list[BackupPart]] = defaultdict(list)
    for part in sorted(arrivals, key=lambda part: (arrivals[part], part)):
        waiting[group_of(part)].append(part)
    successors = {}
    for part in sorted(gone, key=lambda part: (-gone[part], part)):
        candidates = waiting[group_of(part)]
        while candidates and has_shrunk(gone[part], arrivals[candidates[-1]]):
            candidates.pop()  # too large for this member, and for all that follow
        if candidates and not has_shrunk(arrivals[candidates[-1]], gone[part]):
            successors[part] = candidates.pop()
    return successors
