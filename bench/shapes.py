"""Tables whose number, sizes, columns, indexes and foreign keys are drawn from a seed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random

#: Every database has this table, its largest. Like all tables, it has the columns `id` and `price`.
ORDERS = "orders"
TOTAL = f"SELECT count(*), sum(price) FROM {ORDERS}"
#: Galera limits the size of a transaction.
ROWS_AT_ONCE = 40_000
_FIXED_COLUMNS = "id bigint PRIMARY KEY, price decimal(8, 2), parent bigint"
#: of those columns in a dump
_FIXED_BYTES = 20


@dataclass(frozen=True, slots=True)
class Dialect:
    """`numbers` is a table with the column `n`, from {first} to {last}. `moment` is made of `n`."""

    numbers: str
    moment_type: str
    moment: str


POSTGRESQL = Dialect(
    "generate_series({first}::bigint, {last}) n", "timestamp", "timestamp '2026-01-01' + n * interval '7 s'"
)
MARIADB = Dialect(
    "(SELECT seq n FROM seq_{first}_to_{last}) numbers", "datetime", "'2026-01-01' + INTERVAL n * 7 SECOND"
)


@dataclass(frozen=True, slots=True)
class Column:
    """`value` is made of the row's number `n`, and takes `size` bytes in a dump."""

    type: str
    value: str
    size: int


@dataclass(frozen=True, slots=True)
class Table:
    """`indexed` has numbers of columns. A foreign key leads to `parent`."""

    name: str
    rows: int
    columns: Sequence[Column]
    indexed: Sequence[int]
    parent: Table | None = None

    def statements(self, dialect: Dialect) -> Iterator[str]:
        definitions = ", ".join(f"c{number} {column.type}" for number, column in enumerate(self.columns))
        yield f"CREATE TABLE {self.name} ({_FIXED_COLUMNS}, {definitions})"
        parent = f"1 + n * 7919 % {self.parent.rows}" if self.parent else "NULL"
        values = ", ".join(["n", "n % 1000 * 0.99", parent, *(column.value for column in self.columns)])
        for first in range(1, self.rows + 1, ROWS_AT_ONCE):
            numbers = dialect.numbers.format(first=first, last=min(self.rows, first + ROWS_AT_ONCE - 1))
            yield f"INSERT INTO {self.name} SELECT {values} FROM {numbers}"
        for number in self.indexed:
            yield f"CREATE INDEX {self.name}_c{number} ON {self.name} (c{number})"
        if self.parent:
            yield f"CREATE INDEX {self.name}_parent ON {self.name} (parent)"
            yield f"ALTER TABLE {self.name} ADD FOREIGN KEY (parent) REFERENCES {self.parent.name} (id)"


def _short_column(random: Random, dialect: Dialect) -> Column:
    salt = random.randrange(3, 100_000)
    number = Column("int", f"n * {salt} % 100003", 6)
    code = Column("char(32)", f"md5(concat(n, '-{salt}'))", 33)
    return random.choice([number, code, code, Column(dialect.moment_type, dialect.moment, 20)])


def _text(random: Random) -> Column:
    """It compresses well, as business data does."""
    repeats = random.randint(2, 5)
    return Column("text", f"repeat(md5(concat(n % {random.randrange(100, 2000)})), {repeats})", 32 * repeats)


def _script(tables: Sequence[Table], dialect: Dialect) -> str:
    return "".join(f"{statement};\n" for table in tables for statement in table.statements(dialect))


def application(random: Random, dialect: Dialect, megabytes: float) -> str:
    """The statements for a few tables of unequal sizes, whose dump has about this size."""
    count, steepness = random.randint(3, 6), random.uniform(1.5, 2.5)
    shares = {rank: rank**-steepness for rank in range(count, 0, -1)}
    tables: list[Table] = []
    for rank, share in shares.items():
        short = [_short_column(random, dialect) for _ in range(random.randint(2, 4))]
        columns = [*short, _text(random)]
        size = megabytes * 1_000_000 * share / sum(shares.values())
        rows = max(1, round(size / (_FIXED_BYTES + sum(column.size for column in columns))))
        indexed = random.sample(range(len(short)), random.randint(1, 2))
        parent = random.choice(tables) if tables else None
        tables.append(Table(ORDERS if rank == 1 else f"t{rank}", rows, columns, indexed, parent))
    return _script(tables, dialect)


def tiny_tables(random: Random, dialect: Dialect, count: int) -> str:
    """The statements for so many tables with about 100 rows and two indexes."""
    names = [ORDERS, *(f"t{number}" for number in range(1, count))]
    tables = [Table(name, random.randint(10, 190), [_short_column(random, dialect)], [0]) for name in names]
    return _script(tables, dialect)
