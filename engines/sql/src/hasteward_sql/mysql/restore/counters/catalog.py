# ruff: noqa: S608 - every name and value goes through quoting.py
"""Reads the sequences and AUTO_INCREMENT columns that a restore concerns, with the columns that they feed.

Tables have the names that they will have once the restore is live. `Arrivals` knows where they are till then.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import Schema, is_ours, not_system_schema
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.collect.foreign_keys import OWN_KEYS, ForeignKeyDefinition
from hasteward_sql.mysql.collect.parked_tables import TableName
from hasteward_sql.mysql.facts.quoting import batches, qualified, text_literal
from hasteward_sql.mysql.restore.counters.number_feeds import (
    NumberFeed,
    NumberForm,
    NumberPlace,
    by_origin,
    feeds_of_columns,
    feeds_of_default,
    feeds_of_key,
    feeds_of_programs,
    feeds_of_trigger,
    reached_from,
)
from hasteward_sql.mysql.restore.counters.rule import ColumnKey, Holder, known_state, narrowest_key

_BITS = {"tinyint": 8, "smallint": 16, "mediumint": 24, "int": 32}
_SEQUENCE_COLUMNS = "next_not_cached_value, minimum_value, maximum_value, increment, cache_size, cycle_option"


@dataclass(slots=True)
class Arrivals:
    """The tables that are about to go live, in a server that has `schemas`."""

    schemas: Mapping[str, Schema]
    #: where each table waits, by its live name
    tables: dict[TableName, TableName] = field(default_factory=dict)
    #: the schemas whose live tables leave
    replaced: set[str] = field(default_factory=set)
    #: the feeds of the triggers and foreign keys that are not created yet
    feeds: list[NumberFeed] = field(default_factory=list)
    #: where the rows wait that replace the rows of a live table, by that table's name
    rows: dict[TableName, TableName] = field(default_factory=dict)
    #: Whether the arriving counters are exactly as they were beside the arriving rows. They are not after a
    #: recovery or in Galera, because neither the binary log nor replication has every advance of a sequence.
    is_one_moment: bool = True

    def brings_rows(self, table: TableName) -> bool:
        """Return whether the restore gives the table its rows."""
        return table in self.tables or table in self.rows

    def add_schema(self, live: str, waiting: str, marks: Mapping[str, bytes]) -> None:
        """Record that the tables of the schema `waiting` will replace the tables of `live`.

        `marks` has the schema's programs and its foreign keys into other schemas, which are not created yet.
        They show which columns get their numbers from which counters (`feeds`).
        """
        self.replaced.add(live)
        for table in self.schemas[waiting].content:
            self.tables[live, table] = (waiting, table)
        self.feeds += feeds_of_programs(live, marks.get("programs", b""))
        for stored in json.loads(marks.get(OWN_KEYS, b"[]")):
            key = ForeignKeyDefinition(*stored)
            self.feeds += feeds_of_key((live, key.table), key.clause)

    def locations(self) -> dict[TableName, TableName]:
        """Map the name that each table will have after the restore to the name that it has now."""
        staying: dict[TableName, TableName] = {}
        for schema in self.schemas.values():
            if schema.name not in self.replaced and not is_ours(schema.name):
                staying |= {(schema.name, table): (schema.name, table) for table in schema.content}
        return staying | self.tables


@dataclass(frozen=True, slots=True)
class NumberCounter:
    """A sequence or an AUTO_INCREMENT, which will give out the numbers from `upcoming` to `last`.

    A sequence that is in use may still give out `cached` numbers before `upcoming`. A `step` of 0 is left to
    auto_increment_increment.
    """

    place: NumberPlace
    #: a link to each column that holds numbers from this counter
    feeds: Sequence[NumberFeed]
    upcoming: int
    last: int
    step: int = 1
    cached: int = 0
    cycles: bool = False

    def __str__(self) -> str:
        return counter_name(self.place)

    @property
    def state(self) -> str:
        """The counter in the form that the rule takes."""
        return known_state(
            upcoming=self.upcoming, final=self.last, step=self.step, cached=self.cached, cycles=self.cycles
        )


def counter_name(place: NumberPlace) -> str:
    """Return how messages name the AUTO_INCREMENT of a column, or a sequence."""
    return f"AUTO_INCREMENT of {place}" if place.column else f"sequence {place}"


class CounterCatalog:
    """Reads the catalog as it will be when `arrivals` are live."""

    def __init__(self, context: EngineContext, server: Server, arrivals: Arrivals) -> None:
        """Prepare to read the counters of `server`. `arrivals` has the tables that a restore puts live."""
        self._context = context
        self._server = server
        self._restore = arrivals
        #: each table's current name by its name after the restore, and the reverse
        self._current_names = arrivals.locations()
        self._live_names = {location: name for name, location in self._current_names.items()}

    def counters(self) -> list[NumberCounter]:
        """Return the counters to check: those that are restored, or whose numbers a restored column holds.

        A feed says that a column gets its numbers from a counter or from another column: by a default, a
        foreign key or a trigger. Each counter comes with the feeds that it must be compared with.
        """
        feeds_by_counter = {}
        for counter, reached in self.reached.items():
            affected = [feed for feed in reached if self.is_affected(feed)]
            if counter.column and counter.table in self._restore.rows:
                affected.insert(0, NumberFeed(counter, counter))
            if affected and not counter.column:
                # The other columns of a sequence show whether the application restarts it.
                affected += [feed for feed in reached if not feed.copied and feed not in affected]
            if affected:
                feeds_by_counter[counter] = affected
        return self._read_positions(feeds_by_counter)

    def counters_at(self, places: Collection[NumberPlace]) -> list[NumberCounter]:
        """Return those of these counters that exist, each with all columns that hold its numbers."""
        feeds_by_counter = {}
        for place in places:
            if place in self.reached:
                own_column = [NumberFeed(place, place)] if place.column else []
                feeds_by_counter[place] = own_column + self.reached[place]
        return self._read_positions(feeds_by_counter)

    def has_table(self, table: TableName) -> bool:
        """Return whether the server will have this table after the restore."""
        return table in self._current_names

    def holders(self, counter: NumberCounter) -> list[Holder]:
        """Describe the columns of `counter` for the rule. A column that is computed from it is left out."""
        restore = self._restore
        counter_arrives = counter.place.table in restore.tables
        holders = []
        for feed in counter.feeds:
            if feed.form is NumberForm.COMPUTED:
                continue
            table = feed.holder.table
            current = qualified(*self._current_names[table])
            after = qualified(*restore.rows[table]) if table in restore.rows else current
            if counter_arrives:
                has_lived_together = table in restore.tables and restore.is_one_moment
            else:
                has_lived_together = table not in restore.tables
            holders.append(
                Holder(
                    feed,
                    self._key_of(feed),
                    after,
                    before=current if has_lived_together else "",
                    arriving=after if self.is_affected(feed) else "",
                )
            )
        return holders

    @cached_property
    def reached(self) -> dict[NumberPlace, list[NumberFeed]]:
        """Each counter of the server, with a link (feed) to each existing column that holds its numbers."""
        auto_increment_limits, default_feeds = self._numbered_columns
        sequences = [
            NumberPlace(name)
            for name, (schema, table) in self._current_names.items()
            if table in self._restore.schemas[schema].sequences
        ]
        if not auto_increment_limits and not sequences:
            return {}
        feeds = [*self._restore.feeds, *default_feeds, *self.key_feeds, *self._trigger_feeds()]
        feeds_by_origin = by_origin(map(self._with_live_names, feeds))
        reached = {}
        for counter in (*auto_increment_limits, *sequences):
            all_feeds = reached_from(counter, feeds_by_origin)
            reached[counter] = [feed for feed in all_feeds if feed.holder.table in self._current_names]
        return reached

    def _read_positions(self, fed: Mapping[NumberPlace, Sequence[NumberFeed]]) -> list[NumberCounter]:
        """Read the next value of each counter in `fed`, which maps counters to their feeds."""
        named = {place: list(map(self._with_column_name, feeds)) for place, feeds in fed.items()}
        limits, _ = self._numbered_columns
        return [*self._auto_increments(named, limits), *self._sequences(named)]

    def _key_of(self, feed: NumberFeed) -> ColumnKey | None:
        """Return the key that tells the series of a column's numbers.

        No application restarts an AUTO_INCREMENT, and a column that a trigger copies into repeats numbers
        anyway. So all their numbers count.
        """
        if feed.origin.column or feed.copied:
            return ColumnKey()
        if feed.siblings is not None:
            return ColumnKey(feed.siblings)
        return narrowest_key(feed.holder.column, self._unique_keys.get(feed.holder.table, {}).values())

    @cached_property
    def _unique_keys(self) -> dict[TableName, dict[str, list[str]]]:
        """The columns of each unique key, by table and key name."""
        keys: dict[TableName, dict[str, list[str]]] = {}
        condition = "NON_UNIQUE = 0 ORDER BY SEQ_IN_INDEX"
        for table, (key, column) in self._catalog_rows(
            "STATISTICS", ("INDEX_NAME", "COLUMN_NAME"), condition
        ):
            keys.setdefault(table, {}).setdefault(key, []).append(column)
        return keys

    @cached_property
    def _numbered_columns(self) -> tuple[dict[NumberPlace, int], list[NumberFeed]]:
        """Read the columns that get their numbers from a counter.

        Return the largest value that each AUTO_INCREMENT column's type can hold, and a feed (a link from
        sequence to column) for each default that uses a sequence.
        """
        limits: dict[NumberPlace, int] = {}
        feeds: list[NumberFeed] = []
        columns = ("COLUMN_NAME", "COLUMN_DEFAULT", "EXTRA", "DATA_TYPE", "COLUMN_TYPE")
        condition = "(EXTRA LIKE '%auto_increment%' OR COLUMN_DEFAULT LIKE '%nextval(%')"
        for table, (name, default, extra, kind, declared) in self._catalog_rows(
            "COLUMNS", columns, condition
        ):
            column = NumberPlace(table, name.lower())
            if "auto_increment" in extra:
                sign_bits = 0 if "unsigned" in declared else 1
                limits[column] = 2 ** (_BITS.get(kind, 64) - sign_bits) - 1
            else:
                feeds += feeds_of_default(column, default)
        return limits, feeds

    def is_affected(self, feed: NumberFeed) -> bool:
        """Return whether the restore could leave a counter behind the numbers in a column that it fills.

        That can happen if the counter (`feed.origin`) or the column (`feed.holder`) is restored.
        """
        counter_is_restored = feed.origin.table in self._restore.tables
        column_is_restored = self._restore.brings_rows(feed.holder.table)
        if feed.copied:
            # A trigger copies these numbers, as into an audit table, which may hold the ids of many tables.
            # So the column counts only if it stays live while the counter goes back to the backup.
            return counter_is_restored and not column_is_restored
        return counter_is_restored or column_is_restored

    def _catalog_rows(
        self, view: str, columns: Sequence[str], condition: str
    ) -> Iterator[tuple[TableName, list[str]]]:
        """Yield the rows of a view of information_schema, each with its table's name after the restore.

        Rows of tables that will not be live then are skipped. NULL becomes "".
        """
        names = ("TABLE_SCHEMA", "TABLE_NAME")
        if view == "TRIGGERS":
            names = ("EVENT_OBJECT_SCHEMA", "EVENT_OBJECT_TABLE")
        selected = ", ".join(map(as_hex, (*names, *columns)))
        query = (
            f"SELECT {selected} FROM information_schema.{view} WHERE"
            f" {not_system_schema(names[0])} AND {condition}"
        )
        for schema, table, *values in self._server.rows(self._context, query):
            if name := self._live_names.get((str(schema), str(table))):
                yield name, [value or "" for value in values]

    @cached_property
    def key_feeds(self) -> list[NumberFeed]:
        """A link (`NumberFeed`) from each referenced column to the foreign key column that uses it.

        Child rows hold the parent's ids, so the parent's counter must not give these out again.
        """
        parents = ("REFERENCED_TABLE_SCHEMA", "REFERENCED_TABLE_NAME", "REFERENCED_COLUMN_NAME")
        condition = "REFERENCED_TABLE_NAME IS NOT NULL ORDER BY ORDINAL_POSITION"
        rows = self._catalog_rows("KEY_COLUMN_USAGE", ("CONSTRAINT_NAME", "COLUMN_NAME", *parents), condition)
        keys: dict[tuple[TableName, str], tuple[list[NumberPlace], list[NumberPlace]]] = {}
        for table, (key, column, schema, parent, parent_column) in rows:
            own, referenced = keys.setdefault((table, key), ([], []))
            own.append(NumberPlace(table, column.lower()))
            referenced.append(NumberPlace((schema, parent), parent_column.lower()))
        feeds: list[NumberFeed] = []
        for own, referenced in keys.values():
            feeds += feeds_of_columns(own, referenced)
        return feeds

    def _trigger_feeds(self) -> Iterator[NumberFeed]:
        """Find the columns that the server's triggers fill from a sequence, as in ``NEW.id = NEXTVAL(s)``.

        Yield a link (`NumberFeed`) from the source of the numbers to each column that such a trigger fills,
        so that the sequence can be raised past the numbers in that column.
        """
        server_has_triggers = any(schema.triggers for schema in self._restore.schemas.values())
        if not server_has_triggers:
            return
        may_use_sequence = "UPPER(ACTION_STATEMENT) LIKE '%NEXT%'"  # NEXTVAL or NEXT VALUE FOR
        for table, (body,) in self._catalog_rows(
            "TRIGGERS", ["ACTION_STATEMENT"], condition=may_use_sequence
        ):
            yield from feeds_of_trigger(table, body)

    def _with_live_names(self, feed: NumberFeed) -> NumberFeed:
        """Return a link between a column and the source of its numbers, with post-restore table names."""
        return replace(feed, origin=self._live_place(feed.origin), holder=self._live_place(feed.holder))

    def _live_place(self, place: NumberPlace) -> NumberPlace:
        """Return the column or sequence with the name that its table will have after the restore."""
        table = place.table
        if self._server.lower_case and table not in self._live_names:
            table = (table[0].lower(), table[1].lower())
        return replace(place, table=self._live_names.get(table, table))

    def _with_column_name(self, feed: NumberFeed) -> NumberFeed:
        """Return `feed` with the name of the column that receives the numbers (`holder`) filled in.

        A trigger's ``INSERT INTO t VALUES (...)`` gives only the position among the visible columns.
        """
        if not feed.holder.position:
            return feed
        schema, name = map(text_literal, self._current_names[feed.holder.table])
        condition = (
            f"TABLE_SCHEMA = {schema} AND TABLE_NAME = {name} AND EXTRA NOT LIKE '%INVISIBLE%'"
            f" ORDER BY ORDINAL_POSITION LIMIT {feed.holder.position - 1}, 1"
        )
        for table, (column,) in self._catalog_rows("COLUMNS", ["COLUMN_NAME"], condition):
            return replace(feed, holder=NumberPlace(table, column.lower()))
        return feed

    def _auto_increments(
        self, fed: Mapping[NumberPlace, Sequence[NumberFeed]], limits: Mapping[NumberPlace, int]
    ) -> Iterator[NumberCounter]:
        """Read the next value of each AUTO_INCREMENT column among the counters in `fed`.

        `fed` maps counters to the columns that get their numbers. `limits` has the maximum of each column's
        type.
        """
        places = {place.table: place for place in fed if place.column}
        if not places:
            return
        for table, (upcoming,) in self._catalog_rows("TABLES", ["AUTO_INCREMENT"], "TABLE_TYPE <> 'VIEW'"):
            if place := places.get(table):
                # A stored value at the type's maximum is taken for a sentinel, and ignored: with its counter
                # raised past that, the table would accept no more rows.
                yield NumberCounter(place, fed[place], int(upcoming or 1), last=limits[place] - 1)

    def _sequences(self, fed: Mapping[NumberPlace, Sequence[NumberFeed]]) -> Iterator[NumberCounter]:
        """Read the next value, limit, step and cache size of each sequence among the counters in `fed`.

        `fed` maps counters to the columns that get their numbers. A counter with no column is a sequence.
        """
        places = [place for place in fed if not place.column]
        names = [qualified(*self._current_names[place.table]) for place in places]
        queries = [f"SELECT {_SEQUENCE_COLUMNS} FROM {name}" for name in names]
        rows = []
        for batch in batches(queries):
            rows += self._server.table(self._context, "; ".join(batch))
        for place, row in zip(places, rows, strict=True):
            upcoming, lowest, highest, step, cache, cycles = map(int, row)
            # A sequence that is live already may still give out cached numbers before `upcoming`.
            may_be_in_use = self._current_names[place.table] == place.table
            yield NumberCounter(
                place,
                fed[place],
                upcoming,
                last=lowest if step < 0 else highest,
                step=step,
                cached=cache if may_be_in_use and not cycles else 0,
                cycles=bool(cycles),
            )
