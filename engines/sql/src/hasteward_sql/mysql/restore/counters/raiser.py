# ruff: noqa: S608 - every name and value goes through quoting.py
"""Raises sequences and AUTO_INCREMENT counters past the numbers that columns still hold.

A counter is behind if other tables have moved on since the backup, and after a recovery: MariaDB does not log
every advance of a sequence. The next customer would then get the id, and so the orders, of another.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from hasteward import EngineContext, RunFailed, Unproven, Warned
from hasteward_sql.mysql.collect.catalog import read_marks, read_schemas
from hasteward_sql.mysql.collect.client import Server, plain_each
from hasteward_sql.mysql.collect.parked_tables import TableName
from hasteward_sql.mysql.facts.quoting import batches, identifier, qualified, script, use
from hasteward_sql.mysql.restore.counters.catalog import Arrivals, CounterCatalog, NumberCounter
from hasteward_sql.mysql.restore.counters.number_feeds import (
    NumberFeed,
    NumberForm,
    feeds_of_key,
    feeds_of_programs,
)
from hasteward_sql.mysql.restore.server.blockers import session_sql
from hasteward_sql.mysql.restore.swap.schemas import SwapNames
from hasteward_sql.mysql.restore.table.dropped_table import TableAttachments

#: an error of the server, as opposed to a lost connection, which has a number from 2000 to 2999
_SERVER_ERRORS = ("ERROR 1", "ERROR 3", "ERROR 4")


@dataclass(slots=True)
class CounterRaiser:
    """Raises the counters of one run. `raised` collects a line for the result about each raised counter."""

    context: EngineContext
    server: Server
    raised: list[str] = field(default_factory=list)
    #: the arriving tables whose counters feed live tables, which go on taking rows until the swap
    _shared: set[TableName] = field(default_factory=set)
    _warned: set[str] = field(default_factory=set)

    def for_schemas(
        self, waiting: Sequence[SwapNames], definitions: Mapping[str, Mapping[str, bytes]]
    ) -> None:
        """Before a swap, raise the sequences and AUTO_INCREMENTs that would then repeat numbers in use.

        `waiting` names the schemas that are about to replace the live ones. Their triggers and foreign keys
        show which columns hold such numbers; they are in `definitions`, or else in the marker tables.
        """
        arrivals = Arrivals(read_schemas(self.context, self.server))
        for names in waiting:
            marks = definitions.get(names.live) or read_marks(self.context, self.server, names.new)
            arrivals.add_schema(names.live, names.new, marks)
        self._raise_all(arrivals)

    def for_table(self, names: SwapNames, loaded: str, name: str, belongings: TableAttachments) -> None:
        """Raise the counters that would be behind once the table `loaded` is live as `name`.

        `belongings` are the sequences, triggers and foreign keys that are restored with the table. They show
        which columns get their numbers from which counters.
        """
        schemas = read_schemas(self.context, self.server)
        table = (names.live, name)
        arrivals = Arrivals(schemas, {table: (names.new, loaded)})
        # A sequence that the table uses is restored with it only if the live schema lacks it.
        used = {sequence.lower() for sequence in belongings.sequences}
        for sequence in schemas[names.new].sequences:
            if sequence.lower() in used and sequence not in schemas[names.live].sequences:
                arrivals.tables[names.live, sequence] = (names.new, sequence)
        arrivals.feeds += feeds_of_programs(names.live, belongings.triggers)
        for clause in belongings.keys:
            arrivals.feeds += feeds_of_key(table, clause.decode(errors="replace"))
        # These keys may have been dropped to make way for DROP TABLE, but their rows still refer to it.
        for key in belongings.incoming:
            arrivals.feeds += feeds_of_key((names.live, key.table), key.clause)
        self._raise_all(arrivals)

    def after_swap(self) -> None:
        """Catch up with the numbers that the replaced counters gave out while the swap was waiting.

        This concerns the restored counters whose numbers also go into tables that stayed live (`_shared`).
        """
        if self._shared:
            self.for_live_tables(self._shared)

    def for_live_tables(self, tables: set[TableName]) -> None:
        """Raise the sequences and AUTO_INCREMENTs that concern restored `tables` past the numbers in use.

        The tables are live already, so a failure is only a warning.
        """
        try:
            schemas = read_schemas(self.context, self.server)
            existing = tables.intersection(Arrivals(schemas).locations())
            # Each table has its final name already.
            self._raise_all(Arrivals(schemas, tables={table: table for table in existing}))
        except RunFailed as error:
            self._warn_once(f"counters were not checked again after the swap: {error.message}")

    def _raise_all(self, arrivals: Arrivals) -> None:
        """Raise the sequences and AUTO_INCREMENTs that a restore affects past the numbers that are in use.

        `arrivals` has the restored tables. A counter that stayed behind would give out a number twice. Each
        of a counter's `feeds` names a column that holds its numbers.
        """
        counters: list[NumberCounter] = []
        with self._warn_on_error("sequences and AUTO_INCREMENT counters were not checked"):
            counters = CounterCatalog(self.context, self.server, arrivals).counters()
        current_names = arrivals.locations()
        extremes = self._read_extremes(counters, arrivals)
        for counter in counters:
            in_use: dict[int, NumberFeed] = {}
            for feed in counter.feeds:
                in_use |= {int(number): feed for number in extremes.get(feed, ()) if number != "NULL"}
            number = number_to_pass(counter, list(in_use))
            if number is not None:
                self._raise_counter(counter, current_names[counter.place.table], number, in_use[number])

    def _read_extremes(
        self, counters: Sequence[NumberCounter], arrivals: Arrivals
    ) -> dict[NumberFeed, list[str]]:
        """Query each column that `counters` fill for its MIN and MAX among the numbers yet to be given out.

        Return the printed values ("NULL" if there are none) by feed, the link from a counter to a column
        (`holder`). A column that cannot be compared gets a warning. `arrivals` has the restored tables.
        """
        current_names = arrivals.locations()
        queries: dict[NumberFeed, str] = {}
        for counter in counters:
            for feed in counter.feeds:
                if feed.form is NumberForm.COMPUTED:
                    self._warn_once(
                        f"{counter} was not compared with {feed.holder}, which is computed from it"
                    )
                    continue
                queries[feed] = _extremes_sql(counter, feed, current_names[feed.holder.table])
                # A live table goes on taking numbers until the swap, so this counter is checked again then.
                if feed.holder.table not in arrivals.tables:
                    self._shared.add(counter.place.table)
        answers = self._run_queries({query: feed for feed, query in queries.items()})
        return {feed: answers.get(query, "").split() for feed, query in queries.items()}

    def _run_queries(self, queries: Mapping[str, NumberFeed]) -> dict[str, str]:
        """Run one-row queries in batches, and return the line that each query prints.

        A batch that fails is repeated query by query. A query that still fails gets no answer, but a warning
        that names the counter and the column of its feed.
        """
        answers: dict[str, str] = {}
        for batch in batches(queries):
            try:
                answers |= self._run_batch(batch)
            except RunFailed:
                for query in batch:
                    feed = queries[query]
                    with self._warn_on_error(f"counter {feed.origin} was not compared with {feed.holder}"):
                        answers |= self._run_batch([query])
        return answers

    def _run_batch(self, queries: Sequence[str]) -> dict[str, str]:
        """Run one-row queries in one session, and return the line that each query prints."""
        (output,) = plain_each(self.context, [self.server], "; ".join([session_sql(self.context), *queries]))
        return dict(zip(queries, output.splitlines(), strict=True))

    def _raise_counter(
        self, counter: NumberCounter, location: TableName, number: int, feed: NumberFeed
    ) -> None:
        """Make a counter continue after `number`, which the column of `feed` holds, and report that.

        `location` is the current name of the counter's table or sequence.
        """
        context = self.context
        server = self.server
        behind = f"{counter} was behind {feed.holder}"
        by_hand = _raise_sql(counter, counter.place.table, number)
        context.check_lease()
        with self._warn_on_error(f"{behind} and could not be raised; run {by_hand}"):
            # Only SETVAL tells how far a sequence is within its cache: NULL means past this number.
            probe = f"SELECT SETVAL({qualified(*location)}, {number}, 0)"
            if counter.cached and server.lines(context, probe) == ["NULL"]:
                return
            sql = script([session_sql(context), use(location[0]), _raise_sql(counter, location, number)])
            # silent, because MyISAM copies the table
            server.load(context, [sql], what=f"raising {counter}", silent=True, short=True)
            self.raised.append(f"{behind}, and goes on after {number}")
            self._warn_once(self.raised[-1])

    @contextlib.contextmanager
    def _warn_on_error(self, text: str) -> Iterator[None]:
        """Turn an SQL error or a stall in the block into the warning `text`. A lost connection is raised.

        A live table that is locked, damaged or forbidden to the user must not fail the restore.
        """
        try:
            yield
        except (RunFailed, Unproven) as error:
            if isinstance(error, RunFailed) and not any(code in error.message for code in _SERVER_ERRORS):
                raise
            self._warn_once(f"{text} ({error.message})")

    def _warn_once(self, text: str) -> None:
        if text not in self._warned:
            self._warned.add(text)
            self.context.reporter.emit(Warned("restore.sequence", text))


def number_to_pass(counter: NumberCounter, held: Sequence[int]) -> int | None:
    """Return the number after which `counter` must continue, or None if it can stay as it is.

    `held` has the lowest and highest numbers that columns hold ahead of the counter. A cycling sequence
    repeats numbers by design, so it is moved only if its next number is taken and it has not wrapped around
    yet.
    """
    if not held:
        return None
    furthest = min(held) if counter.step < 0 else max(held)
    at_its_end = abs(counter.last - furthest) < abs(counter.step or 1)
    if counter.cycles and (at_its_end or counter.upcoming not in held):
        return None
    return furthest


def _extremes_sql(counter: NumberCounter, feed: NumberFeed, location: TableName) -> str:
    """Return a query for the lowest and the highest number in a column that `counter` has yet to give out.

    The column is `feed.holder`, and `location` is the name that its table has now. A SUFFIX column has the
    number at the end of a text, as in INV-0042.
    """
    value = identifier(feed.holder.column)
    if feed.form is NumberForm.SUFFIX:
        value = f"NULLIF(REGEXP_SUBSTR({value}, '[0-9]+$'), '')"
    number = f"CAST({value} AS DECIMAL(30))"
    first = counter.upcoming - counter.cached * (counter.step or 1)
    lowest, highest = (counter.last, first) if counter.step < 0 else (first, counter.last)
    condition = f"{value} BETWEEN {lowest} AND {highest}"
    if abs(counter.step) > 1:
        # Numbers between its steps belong to somebody else, such as the other one of two primaries.
        condition += f" AND NOT ABS(MOD({number} - ({first}), {counter.step}))"
    return f"SELECT MIN({number}), MAX({number}) FROM {qualified(*location)} WHERE {condition}"


def _raise_sql(counter: NumberCounter, table: TableName, number: int) -> str:
    """Return the statement that makes an AUTO_INCREMENT or a sequence continue after `number`."""
    if counter.place.column:
        return f"ALTER TABLE {qualified(*table)} AUTO_INCREMENT = {number + 1}"
    return f"DO SETVAL({qualified(*table)}, {number})"
