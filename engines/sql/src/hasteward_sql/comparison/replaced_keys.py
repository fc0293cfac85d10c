"""Finds the keys that stand for other rows once a table's rows are replaced, for the plan of that work.

The same goes for the keys of its parents, to which the restored rows refer.

Both sets of rows pass through the temporary file of a comparison, reduced to their unique columns and short
hashes of the others. Nothing is refused here: the user has named the table.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain
from zlib import crc32

from hasteward import DependencyError, EngineContext, RunFailed, Warned, counted, some_of
from hasteward_sql.comparison.differences import Differences, Row, RowState
from hasteward_sql.comparison.key_rule import KeyRule, Sameness
from hasteward_sql.comparison.pairs import TablePair
from hasteward_sql.comparison.storage import Spool, Storage, ValueSet, open_storage
from hasteward_sql.comparison.tables import NULL, SEPARATOR, Table

#: Takes the names of a table's columns, and whole rows of these, spelled as a `DumpReader` passes them on.
TakeLines = Callable[[Sequence[str], bytes], None]

#: for the plan that is confirmed before a point in time is recovered
NOT_CHECKED_YET = (
    "keys are compared only after the recovery, and the restore then goes on with a warning if some were"
    " reused; to see them first, run hasteward diff --rows for this moment"
)
#: a value of this length is no longer than its hash
_HASH_LENGTH = 8
#: what a note says about rows whose key is not in doubt, but the links to which are
_WEAKER_SIGNS = {
    Sameness.UNIQUE_CHANGED: "a unique value differs",
    Sameness.UNCONFIRMED: "every other column differs",
}
_MOST_SHOWN = 8
#: A plan goes to logs and events, so a longer key, which may be a session's token, is not shown.
_SHOWN_VALUE = re.compile(rb"-?\d{1,19}|[\w.-]{1,12}")


@dataclass(frozen=True, slots=True)
class Referrer:
    """A foreign key of the other table `name`. `read` passes on the rows of that table which matter."""

    name: str
    columns: tuple[str, ...]
    parent_columns: tuple[str, ...]
    read: Callable[[TakeLines], object] = field(compare=False)


@dataclass(frozen=True, slots=True)
class RowSetFacts:
    """What was learned while one set of rows was read: counters by column, and who refers to the table."""

    next_numbers: Mapping[str, int | None] = field(default_factory=dict)
    referrers: Sequence[Referrer] = ()


#: Passes on all rows of one side. Raises RunFailed if they cannot be read.
ReadRows = Callable[[TakeLines], RowSetFacts]


@dataclass(frozen=True, slots=True)
class KeyDoubts:
    """The plan's notes on keys. `is_reused` must be recorded with the replaced rows, for an undo."""

    notes: tuple[str, ...] = ()
    is_reused: bool = False

    def including(self, others: Iterable[KeyDoubts]) -> KeyDoubts:
        """Return these doubts with the notes of the `others`, which are about other tables."""
        return replace(self, notes=(*self.notes, *(note for other in others for note in other.notes)))

    def warn(self, context: EngineContext) -> None:
        """Repeat the notes after the replacement, for a user who has confirmed without reading the plan."""
        for note in self.notes:
            #: A key may now stand for another row than before, so rows of other tables may have the wrong
            #: parent. `hasteward undo` brings the replaced rows back.
            context.reporter.emit(Warned("restore.keys_in_doubt", note))


def find_key_doubts(
    name: str, describe: Callable[[], Table], *, incoming: ReadRows, live: ReadRows, was_reused: bool = False
) -> KeyDoubts:
    """Compare the `incoming` rows with the `live` rows of the table `name`, which `describe` defines.

    `was_reused` is for an undo: rows that were kept have no counter, so the restore's finding stands in.
    If the rows cannot be compared, as under a lock or without temporary space, the note says that.
    """
    try:
        with open_storage() as storage:
            return _find(storage, name, describe(), incoming=incoming, live=live, was_reused=was_reused)
    except (RunFailed, DependencyError) as error:
        return replace(not_checked(name, error), is_reused=was_reused)


def find_parent_doubts(
    name: str,
    describe: Callable[[], Table],
    *,
    dumped: ReadRows,
    live: ReadRows,
    children: Sequence[Referrer],
) -> KeyDoubts:
    """Return the doubts about those keys of the live table `name` to which the restored `children` refer.

    `dumped` reads that table in the backup that the children come from.
    """
    try:
        with open_storage() as storage:
            differences, _ = _match(storage, describe(), older=dumped, newer=live, needs_all_columns=False)
            notes = _parent_notes(storage, name, differences, children) if differences else ()
            return KeyDoubts(tuple(notes))
    except (RunFailed, DependencyError) as error:
        return not_checked(name, error)


def not_checked(name: str, error: RunFailed | DependencyError) -> KeyDoubts:
    """Return the note that `error` has prevented the check of the table `name`."""
    return KeyDoubts(
        (f"not checked whether the keys of {name} still stand for the same rows: {error.message}",)
    )


def dropped_table_notes(children: Iterable[str]) -> list[str]:
    """Return the plan's note for a dropped table to which the tables `children` refer."""
    names = sorted(set(children))
    if not names:
        return []
    note = (
        f"the rows of {some_of(names)} will refer to the backup's rows by key; the dropped rows are gone, so"
        " it cannot be checked that each key still stood for the backup's row"
    )
    return [note]


def _match(
    storage: Storage, table: Table, *, older: ReadRows, newer: ReadRows, needs_all_columns: bool
) -> tuple[Differences | None, list[Referrer]]:
    """Match the live rows (`newer`) with the `older` rows by key; None without a key or without live rows.

    Also returns the foreign keys into the table.
    """
    if not table.keys:
        return None, []
    live_rows = _ReducedRows(storage, table, needs_all_columns=True)
    live_facts = newer(live_rows.take)
    if not live_rows.spool.rows:
        return None, []
    older_rows = _ReducedRows(storage, table, needs_all_columns=needs_all_columns)
    older_facts = older(older_rows.take)
    pair = TablePair(older_rows.table(older_facts), live_rows.table(live_facts), lambda _old, _new: True)
    if not pair.key:
        raise RunFailed("the columns have changed")
    differences = Differences(storage, pair)
    differences.find(older_rows.spool, live_rows.spool, keep_equal_rows=False)
    if not differences.is_matched:
        raise RunFailed("several rows have the same key")
    # A foreign key that only the backup declares still links the rows, as after DROP TABLE ... CASCADE.
    return differences, list(dict.fromkeys(chain(live_facts.referrers, older_facts.referrers)))


def _find(
    storage: Storage, name: str, table: Table, *, incoming: ReadRows, live: ReadRows, was_reused: bool
) -> KeyDoubts:
    """Describe the keys that the rule doubts."""
    differences, referrers = _match(storage, table, older=incoming, newer=live, needs_all_columns=True)
    if differences is None:
        return KeyDoubts()
    rule = differences.key_rule()
    if was_reused:
        rule = replace(rule, counter_went_back=True)

    def rows_with(verdict: Sameness) -> _DoubtedRows:
        return _DoubtedRows(storage, differences, lambda row: _doubt(rule, row) is verdict)

    notes = []
    reused = rows_with(Sameness.REUSED)
    if reused.count:
        notes.append(
            f"{counted(reused.count, 'key')} of {name} may have been reused, and will stand for a different"
            f" row than now{reused.listed()}"
        )
        if referring := reused.referring_rows(referrers):
            notes.append(f"these rows refer to such a key, and will belong to a different row: {referring}")
    for verdict, sign in _WEAKER_SIGNS.items():
        altered = rows_with(verdict)
        if altered.count and (referring := altered.referring_rows(referrers)):
            notes.append(
                f"{sign} under {counted(altered.count, 'key')} of {name}{altered.listed()};"
                f" if that is another row, these rows will belong to it: {referring}"
            )
    return KeyDoubts(tuple(notes), is_reused=reused.count > 0)


def _parent_notes(
    storage: Storage, name: str, differences: Differences, children: Sequence[Referrer]
) -> Iterator[str]:
    """Yield a note for each of the restored `children` that refers to keys in doubt of the table `name`."""
    rule = differences.key_rule()
    doubted = _DoubtedRows(storage, differences, lambda row: _doubt(rule, row) is not None)
    if not doubted.count:
        return
    for child in children:
        count, parents = doubted.parents_of(child)
        if count:
            yield (
                f"{counted(parents.count, 'key')} of {name} may have been reused since the backup"
                f"{parents.listed()}; if so, these restored rows will belong to a different row:"
                f" {counted(count, 'row')} of {child.name} ({', '.join(child.columns)})"
            )


def _doubt(rule: KeyRule, row: Row) -> Sameness | None:
    """Return the verdict on a changed row, if it casts doubt on the links to that row."""
    verdict = rule.judge(row.older, row.newer)
    if verdict is Sameness.UNCONFIRMED and not rule.looks_like_another(row.older, row.newer):
        return None
    return None if verdict is Sameness.SAME else verdict


def _unique_columns(table: Table) -> set[str]:
    return set(chain(*table.keys, *table.nullable_keys))


class _ReducedRows:
    """Stores the unique columns of each row, and of each other column enough to tell whether it differs."""

    def __init__(self, storage: Storage, table: Table, *, needs_all_columns: bool) -> None:
        self.spool = Spool(storage)
        self._table = table
        self._needs_all_columns = needs_all_columns
        self._names = table.column_names

    def take(self, columns: Sequence[str], lines: bytes) -> None:
        """Store rows that have the table's columns in any order."""
        if self._needs_all_columns and set(columns) != set(self._table.column_names):
            raise RunFailed("the columns have changed")
        self._names = tuple(name for name in self._table.column_names if name in columns)
        unique = _unique_columns(self._table)
        in_table_order = [columns.index(name) for name in self._names]
        hashed = [columns.index(name) for name in self._names if name not in unique]
        reduced = []
        for values in _split(lines):
            for position in hashed:
                if len(values[position]) > _HASH_LENGTH:
                    values[position] = b"%x" % crc32(values[position])
            reduced.append(SEPARATOR.join([values[position] for position in in_table_order]) + b"\n")
        self.spool.append(b"".join(reduced))

    def table(self, facts: RowSetFacts) -> Table:
        """Return the definition of the stored rows, with the counters of their side."""
        columns = [
            replace(self._table.column(name), next_number=facts.next_numbers.get(name))
            for name in self._names
        ]
        return replace(self._table, columns=tuple(columns))


class _DoubtedRows:
    """The changed rows that `is_chosen` accepts."""

    def __init__(self, storage: Storage, differences: Differences, is_chosen: Callable[[Row], bool]) -> None:
        self._storage = storage
        self._differences = differences
        self._pair = differences.pair
        self._is_chosen = is_chosen
        self.count = sum(1 for _ in self._rows())

    def listed(self) -> str:
        """Return the first keys for a note, such as `` (id 1 to 25, 40)``; "" if they may be secret."""
        runs: list[list[list[bytes]]] = []  # each has its first and its last key
        shown = 0
        for row in self._rows():
            key = self._pair.pick(row.newer, self._pair.key)
            if not all(map(_SHOWN_VALUE.fullmatch, key)):
                return ""
            if runs and _follows(key, runs[-1][-1]):
                runs[-1][-1] = key
            elif len(runs) < _MOST_SHOWN:
                runs.append([key, key])
            else:
                break
            shown += 1
        texts = [" to ".join(dict.fromkeys(b"/".join(key).decode() for key in run)) for run in runs]
        if shown < self.count:
            texts.append(f"and {self.count - shown} more")
        return f" ({'/'.join(self._pair.key)} {', '.join(texts)})"

    def referring_rows(self, referrers: Sequence[Referrer]) -> str:
        """Return how many live rows of each of the `referrers` refer to these rows; "" if none does."""
        texts = []
        for referrer in referrers:
            place = f"{referrer.name} ({', '.join(referrer.columns)})"
            try:
                count, _ = self._count_referring(referrer)
                if count:
                    texts.append(f"{counted(count, 'row')} of {place}")
            except RunFailed:
                texts.append(f"any of {place}, which could not be counted")
        return "; ".join(texts)

    def parents_of(self, referrer: Referrer) -> tuple[int, _DoubtedRows]:
        """Return how many rows of `referrer` refer to these rows, and the rows that they refer to."""
        count, references = self._count_referring(referrer)

        def is_referred_to(row: Row) -> bool:
            return self._is_chosen(row) and self._offered(row, referrer) in references

        return count, _DoubtedRows(self._storage, self._differences, is_referred_to)

    def _count_referring(self, referrer: Referrer) -> tuple[int, ValueSet]:
        """Count the rows of `referrer` that refer to these rows, and collect the values by which they do.

        Raises RunFailed if that is not possible.
        """
        pair = self._pair
        referred = referrer.parent_columns
        if not pair.compares(referred) or not _unique_columns(pair.newer).issuperset(referred):
            raise RunFailed("the foreign key refers to columns that are not unique")
        doubted = ValueSet(self._storage, (self._offered(row, referrer) for row in self._rows()))
        used = ValueSet(self._storage, ())
        count = 0

        def take(columns: Sequence[str], lines: bytes) -> None:
            nonlocal count
            if not set(referrer.columns) <= set(columns):
                raise RunFailed("the columns have changed")
            positions = [columns.index(name) for name in referrer.columns]
            found = []
            for values in _split(lines):
                reference = [values[position] for position in positions]
                if NULL not in reference and (folded := pair.folded(referred, reference)) in doubted:
                    found.append(folded)
            count += len(found)
            used.add(found)

        referrer.read(take)
        return count, used

    def _offered(self, row: Row, referrer: Referrer) -> bytes:
        """Return the value by which `referrer` refers to the live `row`."""
        referred = referrer.parent_columns
        return self._pair.folded(referred, self._pair.pick(row.newer, referred))

    def _rows(self) -> Iterator[Row]:
        return filter(self._is_chosen, self._differences.rows(RowState.CHANGED))


def _split(lines: bytes) -> Iterator[list[bytes]]:
    """Yield the values of each of these whole rows."""
    for line in lines.split(b"\n")[:-1]:
        yield line.split(SEPARATOR)


def _follows(key: Sequence[bytes], previous: Sequence[bytes]) -> bool:
    """Return whether `key` is a single number, and one more than `previous`."""
    return (
        len(key) == 1 and key[0].isdigit() and previous[0].isdigit() and int(key[0]) == int(previous[0]) + 1
    )
