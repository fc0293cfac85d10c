"""After the file is applied, a database is as if the accident had never happened.

The oracle is a second database on the same server, which gets the same rows and the same later writes, but no
accident. The output of a failed test has all statements. ACCIDENT_SEEDS=7,8 repeats these seeds in the sweep.
"""

from __future__ import annotations

import os
import random
from collections.abc import Sequence

import pytest
import sweeps

from tests.engines.sql.comparison.support.comparison_kit import DATABASE, SPARE_DATABASE, Shop
from tests.engines.sql.comparison.support.random_schema import PARENT_ROWS, ROWS, RandomSchema, RandomTable

pytestmark = pytest.mark.servers

#: the values of each row, by the table's name and the row's number
Content = dict[tuple[str, int], str]
LATER_WRITES = 25


class Story:
    """A schema, an accident and later writes, all chosen by a seed."""

    def __init__(self, shop: Shop, seed: int) -> None:
        self.shop = shop
        self.dice = random.Random(seed)  # noqa: S311  it must be repeatable
        # Small seeds take the four kinds of story in turn.
        self.is_update = seed % 2 == 1
        self.has_second_backup = seed % 4 >= 2
        self.schema = RandomSchema(self.dice, is_postgresql=shop.is_postgresql)
        self.victim = self.dice.choice(self.schema.tables[:2])
        self.overwritten_columns: set[str] = set()
        self.damaged_rows: set[tuple[str, int]] = set()
        self.live_rows: dict[str, list[int]] = {table.name: [] for table in self.schema.tables}

    def run(self, statements: Sequence[str], *databases: str) -> None:
        text = ";\n".join(statements)
        print(f"-- in {' and '.join(databases)}\n{text};")
        if not self.shop.is_postgresql:
            text = f"SET sql_mode = 'STRICT_ALL_TABLES'; {text}"  # MySQL's default forbids zero dates
        for database in databases:
            self.shop.server.sql(text, database)

    def content(self, database: str) -> Content:
        queries = ";".join(self.schema.select(table) for table in self.schema.tables)
        content = {}
        for line in self.shop.server.sql(queries, database):
            position, row, values = line.split("|", 2)
            place = (self.schema.tables[int(position)].name, int(row))
            assert place not in content, "a row exists twice"
            content[place] = values
        return content

    def have_accident(self) -> None:
        before = self.content(DATABASE)
        after = before
        while after == before:  # an UPDATE may write the values that are there
            self.run([self._accident()], DATABASE)
            after = self.content(DATABASE)
        self.damaged_rows = {place for place in before if after.get(place) != before[place]}
        for table_name, row in sorted(after):
            self.live_rows[table_name].append(row)

    def later_writes(self) -> list[str]:
        statements = []
        for number in range(LATER_WRITES):
            table = self.dice.choice(self.schema.tables)
            kind = self.dice.choice(("insert", "update", "update", "delete"))
            if kind == "insert" or not self.live_rows[table.name]:
                statements += self._insert(table, row=len(ROWS) + number)
            elif kind == "update":
                statements += self._update(table)
            else:
                statements += self._delete(table)
        return statements

    def changed_flags(self) -> list[str]:
        return [f"--changed={self.victim.name}.{column}" for column in sorted(self.overwritten_columns)]

    def _accident(self) -> str:
        if not self.is_update:
            return self.schema.delete(self.victim, self.dice.sample(PARENT_ROWS, self.dice.randint(1, 4)))
        parents = {table.name: list(PARENT_ROWS) for table in self.schema.tables}
        values = self._new_values(self.victim, parents) | self._new_values(self.victim, parents)
        self.overwritten_columns.update(values)
        return self.schema.update(
            self.victim, self.dice.sample(ROWS, self.dice.randint(3, len(ROWS))), values
        )

    def _new_values(self, table: RandomTable, parents: dict[str, list[int]]) -> dict[str, str]:
        """Another value for a column, or another parent."""
        links = [link for link in table.links if parents[link.parent.name] and not link.is_identifying]
        if links and self.dice.random() < 0.3:
            link = self.dice.choice(links)
            return self.schema.reference(link, parents[link.parent.name])
        column = self.dice.choice(list(table.payload))
        return {column: self.schema.value(table, column)}

    def _live_parents(self) -> dict[str, list[int]]:
        parents = {}
        for table_name, rows in self.live_rows.items():
            parents[table_name] = [row for row in rows if not _is_childless(row)]
        return parents

    def _insert(self, table: RandomTable, row: int) -> list[str]:
        parents = self._live_parents()
        if not all(parents[link.parent.name] for link in table.links):
            return []
        self.live_rows[table.name].append(row)
        return [self.schema.insert(table, row, parents)]

    def _update(self, table: RandomTable) -> list[str]:
        row = self.dice.choice(self.live_rows[table.name])
        values = self._new_values(table, self._live_parents())
        if self._collides_with_accident(table, row, values):
            return []
        return [self.schema.update(table, [row], values)]

    def _collides_with_accident(self, table: RandomTable, row: int, values: dict[str, str]) -> bool:
        """Whether the write cannot be told from the accident, or rightly stops the file."""
        is_damaged = (table.name, row) in self.damaged_rows
        if table is self.victim and not self.overwritten_columns.isdisjoint(values):
            return is_damaged if self.has_second_backup else row in ROWS
        is_link = table.payload.keys().isdisjoint(values)
        if is_link and is_damaged:
            return self.has_second_backup or "NULL" in values.values()
        return False

    def _delete(self, table: RandomTable) -> list[str]:
        """Only a second backup tells a deliberate deletion from the accident."""
        row = self.dice.choice(self.live_rows[table.name])
        if not self.has_second_backup or not _is_childless(row) or (table.name, row) in self.damaged_rows:
            return []
        self.live_rows[table.name].remove(row)
        return [self.schema.delete(table, [row])]


def _is_childless(row: int) -> bool:
    return row in ROWS and row not in PARENT_ROWS


def play(shop: Shop, seed: int) -> None:
    story = Story(shop, seed)
    shop.server.create(SPARE_DATABASE)
    story.run(story.schema.creation(), DATABASE, SPARE_DATABASE)
    snapshots = [shop.backup()]
    story.have_accident()
    if story.has_second_backup:
        # A cascade can delete most rows of the database, which a backup reports with status 5.
        snapshots.append(shop.backup(f"--may-shrink={DATABASE}"))
    story.run(story.later_writes(), DATABASE, SPARE_DATABASE)
    expected = story.content(SPARE_DATABASE)
    assert story.content(DATABASE) != expected

    arguments = [*snapshots, *story.changed_flags()]
    report = shop.diff(*arguments)
    if report.doubted_keys:
        # No key was used again, so the user follows the advice.
        shop.diff(*arguments, *(f"--trust-key={table}" for table in report.doubted_keys))
    shop.apply()
    assert story.content(DATABASE) == expected

    shop.apply_is_stopped()
    assert story.content(DATABASE) == expected


def swept_seeds() -> list[int]:
    if "ACCIDENT_SEEDS" in os.environ:
        return [int(seed) for seed in os.environ["ACCIDENT_SEEDS"].split(",")]
    return sweeps.dice("accidents").sample(range(1_000_000), sweeps.size(25, 500))


@pytest.mark.parametrize("seed", [1, 2, *(pytest.param(seed, marks=pytest.mark.long) for seed in (0, 3, 4))])
def test_lost_rows_come_back_and_later_writes_stay(shop: Shop, seed: int) -> None:
    play(shop, seed)


@pytest.mark.long
@pytest.mark.parametrize("seed", swept_seeds())
def test_lost_rows_come_back_with_new_seeds(shop: Shop, seed: int) -> None:
    play(shop, seed)
