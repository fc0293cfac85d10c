# ruff: noqa: S608 - every name and value goes through quoting.py
"""Raises sequences and AUTO_INCREMENT counters for a restore or an undo, as `rule` decides.

A counter is behind if other tables have moved on since the backup, and after a recovery: MariaDB does not log
every advance of a sequence. The next customer would then get the id, and so the orders, of another.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from hasteward import EngineContext, Lack, LackKind, RunFailed, Unproven, Warned
from hasteward_sql.mysql.collect.catalog import read_marks, read_marks_of, read_schemas
from hasteward_sql.mysql.collect.client import Server, plain_each
from hasteward_sql.mysql.collect.lacks import report_lack
from hasteward_sql.mysql.collect.marks import KeptSchema, set_mark_sql
from hasteward_sql.mysql.collect.parked_tables import TableName
from hasteward_sql.mysql.facts.quoting import batches, qualified, script, text_literal, use
from hasteward_sql.mysql.restore.counters.catalog import Arrivals, CounterCatalog, NumberCounter
from hasteward_sql.mysql.restore.counters.number_feeds import (
    NumberFeed,
    NumberForm,
    NumberPlace,
    feeds_of_key,
    feeds_of_programs,
)
from hasteward_sql.mysql.restore.counters.rule import HOLDER, NUMBER, Holder, number_sql, rule_statements
from hasteward_sql.mysql.restore.server.blockers import session_sql
from hasteward_sql.mysql.restore.swap.schemas import SwapNames
from hasteward_sql.mysql.restore.table.dropped_table import TableAttachments

#: an error of the server, as opposed to a lost connection, which has a number from 2000 to 2999
_SERVER_ERRORS = ("ERROR 1", "ERROR 3", "ERROR 4")
#: the row of a kept schema's marker table that lists the live counters which its run has raised
_RAISED = "raised counters"
_BEHIND = re.compile(r"<behind (-?\d+) (\d+)>")


class Move(NamedTuple):
    """The next number of a live counter before and after a run has raised it."""

    before: int
    after: int


@dataclass(frozen=True, slots=True)
class Lag:
    """A counter that must continue after `number`, which the column of `feed` holds.

    `location` is the current name of the counter's table or sequence.
    """

    counter: NumberCounter
    location: TableName
    number: int
    feed: NumberFeed


def recorded_moves(marks: Iterable[Mapping[str, bytes]]) -> dict[NumberPlace, Move]:
    """Return the live counters that a run has raised, from the marker tables of its kept schemas."""
    moves = {}
    for rows in marks:
        for schema, table, column, before, after in json.loads(rows.get(_RAISED, b"[]")):
            moves[NumberPlace((schema, table), column)] = Move(int(before), int(after))
    return moves


@dataclass(slots=True)
class CounterRaiser:
    """Raises the counters of one run. `raised` collects a line for the result about each moved counter.

    A raiser that `only_plans` warns of nothing, because the run itself will.
    """

    context: EngineContext
    server: Server
    #: see `Arrivals.is_one_moment`
    is_one_moment: bool = True
    only_plans: bool = False
    raised: list[str] = field(default_factory=list)
    #: the arriving tables whose counters feed live tables, which go on taking rows until the swap
    _shared: set[TableName] = field(default_factory=set)
    _moves: dict[NumberPlace, Move] = field(default_factory=dict)
    _warned: set[str] = field(default_factory=set)

    def behind_schemas(
        self, waiting: Sequence[SwapNames], definitions: Mapping[str, Mapping[str, bytes]]
    ) -> list[Lag]:
        """Return the counters that would repeat numbers in use after a swap.

        `waiting` names the schemas that are about to replace the live ones. Their triggers and foreign keys
        show which columns hold such numbers; they are in `definitions`, or else in the marker tables.
        """
        arrivals = Arrivals(read_schemas(self.context, self.server), is_one_moment=self.is_one_moment)
        marked = [names.new for names in waiting if not definitions.get(names.live)]
        stored = read_marks_of(self.context, self.server, marked)
        for names in waiting:
            marks = definitions.get(names.live) or stored[names.new]
            arrivals.add_schema(names.live, names.new, marks)
        return self._find_lags(arrivals)

    def behind_table(
        self, names: SwapNames, loaded: str, name: str, belongings: TableAttachments
    ) -> list[Lag]:
        """Return the counters that would be behind once the table `loaded` is live as `name`.

        `belongings` are the sequences, triggers and foreign keys that are restored with the table. They show
        which columns get their numbers from which counters.
        """
        schemas = read_schemas(self.context, self.server)
        table = (names.live, name)
        arrivals = Arrivals(schemas, {table: (names.new, loaded)}, is_one_moment=self.is_one_moment)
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
        return self._find_lags(arrivals)

    def behind_rows(self, table: TableName, source: str) -> list[Lag]:
        """Return the counters that would be behind once `table` has the rows of its copy in `source`.

        Raise them only after the replacement, which may be refused: SETVAL cannot be rolled back.
        """
        schemas = read_schemas(self.context, self.server)
        return self._find_lags(Arrivals(schemas, rows={table: (source, table[1])}))

    def behind_kept(self, chosen: Mapping[KeptSchema, SwapNames]) -> list[Lag]:
        """Return the counters that would be behind once an undo has put the `chosen` kept data back."""
        swaps = [names for kept, names in chosen.items() if names.new and not kept.table]
        lags = self.behind_schemas(swaps, {}) if swaps else []
        for kept, names in chosen.items():
            if kept.only_rows:
                lags += self.behind_rows((kept.live, kept.table), kept.name)
            elif kept.table and not kept.made:
                marks = read_marks(self.context, self.server, kept.name)
                lags += self.behind_table(names, kept.table, kept.table, TableAttachments.stored_in(marks))
        return lags

    def raise_all(self, lags: Iterable[Lag]) -> None:
        """Make each counter continue after its number, and report that."""
        for lag in lags:
            self._raise_counter(lag)

    def after_swap(self) -> None:
        """Catch up with the numbers that the replaced counters gave out while the swap was waiting.

        This concerns the restored counters whose numbers also go into tables that stayed live (`_shared`).
        They are live already, so a failure is only a warning.
        """
        if not self._shared:
            return
        try:
            schemas = read_schemas(self.context, self.server)
            existing = self._shared.intersection(Arrivals(schemas).locations())
            # Each table has its final name already.
            self.raise_all(self._find_lags(Arrivals(schemas, tables={table: table for table in existing})))
        except RunFailed as error:
            self._warn_once(f"counters were not checked again after the swap: {error.message}")

    def remember(self, kept_schemas: Iterable[str]) -> None:
        """Record the raised live counters in the first of `kept_schemas` that exists, for an undo."""
        if not self._moves:
            return
        rows = [[*place.table, place.column, *move] for place, move in self._moves.items()]
        with self._warn_on_error("an undo will leave the raised counters as they are"):
            existing = read_schemas(self.context, self.server)
            for name in kept_schemas:
                if name in existing:
                    mark = set_mark_sql(name, _RAISED, json.dumps(rows).encode())
                    self.server.run(self.context, mark, what="recording the raised counters")
                    return

    def set_back(self, moves: Mapping[NumberPlace, Move]) -> None:
        """After an undo, set the counters that the undone run had raised back as far as the rows allow.

        A counter that was drawn from since stays, because that number may be known outside the database.
        """
        if not moves:
            return
        with self._warn_on_error("raised counters were not set back"):
            arrivals = Arrivals(read_schemas(self.context, self.server))
            catalog = CounterCatalog(self.context, self.server, arrivals)
            for counter in catalog.counters_at(moves):
                move = moves[counter.place]
                if counter.upcoming != move.after:
                    self.raised.append(f"{counter} stays raised, because it has been used since")
                    continue
                former = replace(counter, upcoming=move.before, cached=0)
                holders = [replace(holder, arriving=holder.after) for holder in catalog.holders(former)]
                lag = self._apply_rule(former, counter.place.table, holders) if holders else None
                self._lower(counter, lag.number + (counter.step or 1) if lag else move.before)

    def _lower(self, counter: NumberCounter, upcoming: int) -> None:
        """Make `upcoming` the next number of `counter`, unless the application draws from it first."""
        if (counter.upcoming - upcoming) * (counter.step or 1) <= 0:
            return
        name = qualified(*counter.place.table)
        # The server sets no AUTO_INCREMENT below a row of its table.
        statements = [f"ALTER TABLE {name} AUTO_INCREMENT = {upcoming}"]
        if not counter.place.column:
            restart = text_literal(f"ALTER SEQUENCE {name} RESTART WITH {upcoming}")
            choice = f"IF(next_not_cached_value = {counter.upcoming}, {restart}, 'DO 0')"
            statements = [
                f"LOCK TABLES {name} WRITE",
                f"SELECT {choice} INTO @hasteward_restart FROM {name}",
                "EXECUTE IMMEDIATE @hasteward_restart",
            ]
        self._change(counter.place.table, statements, what=f"setting back {counter}")
        self.raised.append(f"{counter} is set back to {upcoming}")

    def _find_lags(self, arrivals: Arrivals) -> list[Lag]:
        """Apply the rule to the counters that `arrivals` concern. What cannot be compared gets a warning."""
        catalog = CounterCatalog(self.context, self.server, arrivals)
        candidates: list[tuple[NumberCounter, list[Holder]]] = []
        with self._warn_on_error("sequences and AUTO_INCREMENT counters were not checked"):
            candidates = [(counter, catalog.holders(counter)) for counter in catalog.counters()]
        # The rule takes a session for each counter, so a short query first sorts out those that are ahead.
        searches: dict[str, NumberFeed] = {}
        for counter, holders in candidates:
            for feed in counter.feeds:
                if feed.form is NumberForm.COMPUTED and catalog.is_affected(feed):
                    self._warn_once(
                        f"{counter} was not compared with {feed.holder}, which is computed from it"
                    )
            for holder in holders:
                searches[_search_sql(counter, holder)] = holder.feed
                # A live table goes on taking numbers until the swap, so this counter is checked again then.
                if counter.place.table in arrivals.tables and holder.feed.holder.table not in arrivals.tables:
                    self._shared.add(counter.place.table)
        answers = self._run_queries(searches)
        locations = arrivals.locations()
        lags = []
        for counter, holders in candidates:
            readable = [holder for holder in holders if _search_sql(counter, holder) in answers]
            if not any(
                answers[_search_sql(counter, holder)] == "1" for holder in readable if holder.arriving
            ):
                continue
            with self._warn_on_error(f"{counter} may be behind its rows"):
                if lag := self._apply_rule(counter, locations[counter.place.table], readable):
                    lags.append(lag)
        return lags

    def _apply_rule(
        self, counter: NumberCounter, location: TableName, holders: Sequence[Holder]
    ) -> Lag | None:
        """Return how far `counter` is behind `holders`, or None if it can stay as it is."""
        answer = f"SELECT CONCAT('<behind ', CAST({NUMBER} AS DECIMAL(30)), ' ', {HOLDER}, '>') AS answer"
        sql = script([session_sql(self.context), *rule_statements(counter.state, holders), answer])
        proof = self.server.load(self.context, [sql], what=f"checking {counter}", silent=True, short=True)
        behind = _BEHIND.search(proof.said)
        return Lag(counter, location, int(behind[1]), holders[int(behind[2])].feed) if behind else None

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

    def _raise_counter(self, lag: Lag) -> None:
        """Make a counter continue after the number of `lag`, and report that."""
        counter, number = lag.counter, lag.number
        is_own_column = lag.feed.holder == counter.place
        behind = f"{counter} was behind {'the rows' if is_own_column else lag.feed.holder}"
        by_hand = _raise_sql(counter, counter.place.table, number)
        lack = Lack(
            LackKind.OBJECT, f"the next value of {counter}", f"{behind} and could not be raised", by_hand
        )
        with self._warn_on_error(lack):
            # Only SETVAL tells how far a sequence is within its cache: NULL means past this number.
            probe = f"SELECT SETVAL({qualified(*lag.location)}, {number}, 0)"
            self.context.check_lease()
            if counter.cached and self.server.lines(self.context, probe) == ["NULL"]:
                return
            if not is_own_column:  # The server has raised that AUTO_INCREMENT when it got the rows.
                statement = _raise_sql(counter, lag.location, number)
                self._change(lag.location, [statement], what=f"raising {counter}")
            self.raised.append(f"{behind}, and goes on after {number}")
            self._warn_once(self.raised[-1])
            step = counter.step or 1
            # Neither within a cache nor on another Galera member would a later use of the counter show.
            shows_use = (number - counter.upcoming) * step >= 0 and not self.server.galera
            if shows_use and lag.location == counter.place.table:
                self._moves[counter.place] = Move(counter.upcoming, number + step)

    def _change(self, location: TableName, statements: Sequence[str], *, what: str) -> None:
        """Run statements that change the counter of the table or sequence `location`."""
        self.context.check_lease()
        sql = script([session_sql(self.context), use(location[0]), *statements])
        # silent, because MyISAM copies the table
        self.server.load(self.context, [sql], what=what, silent=True, short=True)

    @contextlib.contextmanager
    def _warn_on_error(self, text: str | Lack) -> Iterator[None]:
        """Turn an SQL error or a stall in the block into the warning or lack `text`.

        A live table that is locked, damaged or forbidden to the user must not fail the restore. A lost
        connection is raised.
        """
        try:
            yield
        except (RunFailed, Unproven) as error:
            if isinstance(error, RunFailed) and not any(code in error.message for code in _SERVER_ERRORS):
                raise
            if isinstance(text, Lack):
                report_lack(
                    self.context, self.server, replace(text, reason=f"{text.reason} ({error.message})")
                )
            else:
                self._warn_once(f"{text} ({error.message})")

    def _warn_once(self, text: str) -> None:
        if text not in self._warned and not self.only_plans:
            self._warned.add(text)
            self.context.reporter.emit(Warned("restore.sequence", text))


def _search_sql(counter: NumberCounter, holder: Holder) -> str:
    """Return a query that prints 1 if a column has any number that `counter` may yet give out, else 0."""
    first = counter.upcoming - counter.cached * (counter.step or 1)
    lowest, highest = sorted([first, counter.last])
    condition = f"{number_sql(holder.feed)} BETWEEN {lowest} AND {highest}"
    return f"SELECT EXISTS (SELECT 1 FROM {holder.after} WHERE {condition})"


def _raise_sql(counter: NumberCounter, table: TableName, number: int) -> str:
    """Return the statement that makes an AUTO_INCREMENT or a sequence continue after `number`."""
    if counter.place.column:
        return f"ALTER TABLE {qualified(*table)} AUTO_INCREMENT = {number + 1}"
    return f"DO SETVAL({qualified(*table)}, {number})"
