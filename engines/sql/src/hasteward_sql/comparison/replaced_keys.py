"""Finds the keys that stand for other rows once a table's rows are replaced, for the plan of that work.

Both sets of rows pass through the temporary file of a comparison, reduced to their unique columns and a hash
of the whole row. Nothing is refused here: the user has named the table.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from hasteward import DependencyError, EngineContext, RunFailed, Warned, counted, some_of
from hasteward_sql.comparison.differences import Differences, Row, RowState
from hasteward_sql.comparison.key_rule import KeyRule, Sameness
from hasteward_sql.comparison.pairs import TablePair
from hasteward_sql.comparison.storage import Spool, Storage, ValueSet, open_storage
from hasteward_sql.comparison.tables import NULL, SEPARATOR, Column, Table

#: Takes the names of a table's columns, and whole rows of these, spelled as a `DumpReader` passes them on.
TakeLines = Callable[[Sequence[str], bytes], None]

#: for the plan that is confirmed before a point in time is recovered
NOT_CHECKED_YET = (
    "keys are compared only after the recovery, and the restore then goes on with a warning if some were"
    " reused; to see them first, run hasteward diff --rows for this moment"
)
#: no real column has this name
_ROW_HASH = Column("")
_MOST_SHOWN = 8
#: A plan goes to logs and events, so a longer key, which may be a session's token, is not shown.
_SHOWN_VALUE = re.compile(rb"-?\d{1,19}|[\w.-]{1,12}")


@dataclass(frozen=True, slots=True)
class Referrer:
    """A foreign key of the other table `name`. `read` passes on that table's live rows."""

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

    def warn(self, context: EngineContext) -> None:
        """Repeat the notes after the replacement, for a user who has confirmed without reading the plan."""
        for note in self.notes:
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
        note = f"not checked whether the keys of {name} still stand for the same rows: {error.message}"
        return KeyDoubts((note,), is_reused=was_reused)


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


def _find(
    storage: Storage, name: str, table: Table, *, incoming: ReadRows, live: ReadRows, was_reused: bool
) -> KeyDoubts:
    """Match both sides by key, and describe the keys that the rule doubts."""
    if not table.keys:
        return KeyDoubts()
    live_rows = _ReducedRows(storage, table)
    live_facts = live(live_rows.take)
    if not live_rows.spool.rows:
        return KeyDoubts()
    incoming_rows = _ReducedRows(storage, table)
    incoming_facts = incoming(incoming_rows.take)
    pair = TablePair(
        incoming_rows.table(incoming_facts), live_rows.table(live_facts), lambda _old, _new: True
    )
    differences = Differences(storage, pair)
    differences.find(incoming_rows.spool, live_rows.spool, keep_equal_rows=False)
    if not differences.is_matched:
        raise RunFailed("several rows have the same key")
    rule = differences.key_rule()
    if was_reused:
        rule = replace(rule, counter_went_back=True)
    # A foreign key that only the backup declares still links the rows, as after DROP TABLE ... CASCADE.
    referrers = list(dict.fromkeys(chain(live_facts.referrers, incoming_facts.referrers)))
    reused = _DoubtedRows(storage, differences, rule, Sameness.REUSED)
    altered = _DoubtedRows(storage, differences, rule, Sameness.UNIQUE_CHANGED)

    notes = []
    if reused.count:
        notes.append(
            f"{counted(reused.count, 'key')} of {name} may have been reused, and will stand for a different"
            f" row than now{reused.listed()}"
        )
        if referring := reused.referring_rows(referrers):
            notes.append(f"these rows refer to such a key, and will belong to a different row: {referring}")
    if altered.count and (referring := altered.referring_rows(referrers)):
        notes.append(
            f"a unique value differs under {counted(altered.count, 'key')} of {name}{altered.listed()};"
            f" if that is another row, these rows will belong to it: {referring}"
        )
    return KeyDoubts(tuple(notes), is_reused=reused.count > 0)


class _ReducedRows:
    """Stores the unique columns of each row, and a hash that tells whether the row differs."""

    def __init__(self, storage: Storage, table: Table) -> None:
        self.spool = Spool(storage)
        self._table = table
        unique = set(chain(*table.keys, *table.nullable_keys))
        self._columns = [column for column in table.columns if column.name in unique]

    def take(self, columns: Sequence[str], lines: bytes) -> None:
        """Store rows that have the table's columns in any order."""
        names = self._table.column_names
        if set(columns) != set(names):
            raise RunFailed("the columns have changed")
        in_table_order = [columns.index(name) for name in names]
        unique = [columns.index(column.name) for column in self._columns]
        reduced = []
        for values in _split(lines):
            row_hash = hash(SEPARATOR.join([values[position] for position in in_table_order]))
            reduced.append(SEPARATOR.join([*(values[position] for position in unique), b"%x\n" % row_hash]))
        self.spool.append(b"".join(reduced))

    def table(self, facts: RowSetFacts) -> Table:
        """Return the definition of the stored rows, with the counters of their side."""
        columns = [
            replace(column, next_number=facts.next_numbers.get(column.name)) for column in self._columns
        ]
        return replace(self._table, columns=(*columns, _ROW_HASH))


class _DoubtedRows:
    """The changed rows on which the rule gives one `verdict`."""

    def __init__(self, storage: Storage, differences: Differences, rule: KeyRule, verdict: Sameness) -> None:
        self._storage = storage
        self._differences = differences
        self._pair = differences.pair
        self._rule = rule
        self._verdict = verdict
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
                if count := self._count_referring(referrer):
                    texts.append(f"{counted(count, 'row')} of {place}")
            except RunFailed:
                texts.append(f"any of {place}, which could not be counted")
        return "; ".join(texts)

    def _count_referring(self, referrer: Referrer) -> int:
        """Count the rows of `referrer` that refer to these rows. Raises RunFailed if that is not possible."""
        pair = self._pair
        referred = referrer.parent_columns
        if not pair.compares(referred):
            raise RunFailed("the foreign key refers to columns that are not unique")
        doubted = ValueSet(
            self._storage, (pair.folded(referred, pair.pick(row.newer, referred)) for row in self._rows())
        )
        count = 0

        def take(columns: Sequence[str], lines: bytes) -> None:
            nonlocal count
            if not set(referrer.columns) <= set(columns):
                raise RunFailed("the columns have changed")
            positions = [columns.index(name) for name in referrer.columns]
            for values in _split(lines):
                reference = [values[position] for position in positions]
                count += NULL not in reference and pair.folded(referred, reference) in doubted

        referrer.read(take)
        return count

    def _rows(self) -> Iterator[Row]:
        for row in self._differences.rows(RowState.CHANGED):
            if self._rule.judge(row.older, row.newer) is self._verdict:
                yield row


def _split(lines: bytes) -> Iterator[list[bytes]]:
    """Yield the values of each of these whole rows."""
    for line in lines.split(b"\n")[:-1]:
        yield line.split(SEPARATOR)


def _follows(key: Sequence[bytes], previous: Sequence[bytes]) -> bool:
    """Return whether `key` is a single number, and one more than `previous`."""
    return (
        len(key) == 1 and key[0].isdigit() and previous[0].isdigit() and int(key[0]) == int(previous[0]) + 1
    )
