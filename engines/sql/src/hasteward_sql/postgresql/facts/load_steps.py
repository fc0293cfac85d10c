"""Groups the spans of a dump into the steps of a parallel load, and finds the tables that a step locks. Pure.

The tables are read from the statements themselves, because a manifest names only the first table of a span.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from hasteward_sql.load_order import Locks
from hasteward_sql.postgresql.facts.spans import FOREIGN_KEY, INDEX, KEY, Span, SpanKind
from hasteward_sql.postgresql.facts.statements import NAME, QUALIFIED, Part, parts

#: These follow their index or constraint. In a span of indexes they may wait for the table's other indexes,
#: but hold no other table meanwhile.
_PROPERTY = re.compile(
    rb"COMMENT ON (?:CONSTRAINT|TRIGGER) %s ON (%s) IS " % (NAME, QUALIFIED)
    + rb"|ALTER TABLE (?:ONLY )?(%s) (?:CLUSTER ON|REPLICA IDENTITY USING INDEX) " % QUALIFIED
)
_TRIGGER = re.compile(rb"CREATE TRIGGER %s (?:BEFORE|AFTER) (?:%s,? )+?ON (%s) " % (NAME, NAME, QUALIFIED))


@dataclass(frozen=True, slots=True)
class Step:
    """Consecutive spans that one session loads. Only the sessions for `ROWS` share a step."""

    kind: SpanKind
    spans: list[Span]

    @property
    def length(self) -> int:
        """The number of its bytes in the dump."""
        return sum(span.length for span in self.spans)

    @property
    def work(self) -> int:
        """The estimated cost beyond its bytes, as `Span` counts it."""
        return sum(span.work for span in self.spans)

    @property
    def table(self) -> str:
        """The first table that it concerns, for messages."""
        return self.spans[0].table


def load_steps(spans: Sequence[Span]) -> Iterator[Step]:
    """Yield the steps of a dump in its order. Table data of any size forms a step of the kind `ROWS`."""
    # The dump starts with its settings, which the first session gets together with the definitions.
    step = Step(SpanKind.SERIAL, [])
    for span in spans:
        kind = SpanKind.ROWS if span.kind in {SpanKind.TABLES, SpanKind.COPY} else span.kind
        if not _continues(step, kind, span):
            yield step
            step = Step(kind, [])
        step.spans.append(span)
    yield step


def _continues(step: Step, kind: SpanKind, span: Span) -> bool:
    """Return whether `span`, which would start a step of this `kind`, belongs to the preceding `step`."""
    match step.kind:
        case SpanKind.SERIAL:
            return kind in {SpanKind.SERIAL, SpanKind.SETTINGS}
        case SpanKind.ROWS:
            return kind is SpanKind.ROWS
        case SpanKind.FOREIGN:
            return kind is SpanKind.FOREIGN and span.table == step.table
        case _:
            return False


class LockFinder:
    """Finds the tables that steps lock. It must be given the steps in the order of the dump."""

    def __init__(self) -> None:
        #: The backup records keys and foreign keys as such only for tables without partitions. A statement
        #: about any other table may lock tables that it does not name.
        self.plain_tables: set[bytes] = set()

    def locks(self, kind: SpanKind, text: bytes) -> Locks | None:
        """Return the locks of a step with the statements `text`; None if any of them is not understood."""
        tables: set[bytes] = set()
        has_unique_index = False
        for part, statement in parts([text]):
            if part is Part.COMMENT:
                continue
            named = _tables_of(kind, statement)
            if named is None:
                return None
            tables |= named
            has_unique_index |= statement.startswith(b"CREATE UNIQUE INDEX ")
        match kind:
            case SpanKind.INDEXES:
                # A foreign key may need a unique index.
                return Locks(shared=tables, can_be_last=not has_unique_index)
            case SpanKind.KEYS | SpanKind.FOREIGN:
                self.plain_tables |= tables
                return Locks(exclusive=tables)
            case _:
                return Locks(exclusive=tables) if tables <= self.plain_tables else None


def _tables_of(kind: SpanKind, statement: bytes) -> set[bytes] | None:
    """Return the tables that a statement in a step of this `kind` names; None if it is not understood."""
    builds_indexes = kind in {SpanKind.KEYS, SpanKind.INDEXES}
    if builds_indexes and statement.startswith(b"COMMENT ON INDEX "):
        return set()
    if builds_indexes and (index := KEY.match(statement) or INDEX.match(statement)):
        return {index[1]}
    if key := FOREIGN_KEY.match(statement):
        table, _name, referenced = key.groups()
        return {table, referenced}
    if other := _PROPERTY.match(statement) or _TRIGGER.match(statement):
        return {b"".join(other.groups(b""))}
    return None
