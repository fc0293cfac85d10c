"""The one rule for raising counters (sequences and AUTO_INCREMENT), and the plans' words for it. Pure.

A command raises a counter that would give out a number again which a column holds. It looks at the counters
that it restores, and at live counters that are behind the rows that it restores. A column holds a counter's
numbers through its default, a trigger or a foreign key. Which numbers count depends on the column:

* Alone in a key or a foreign key: all numbers.
* Part of a key, as in (year, number): all numbers, unless the application restarts the counter. Then only the
  newest series (the greatest year) counts, and not even that if the counter was behind it before the command.
* In no key: all numbers, unless the column repeats some. In PostgreSQL such a column also raises no counter
  that was behind it before the command. In MariaDB that shows no intent, because advances can get lost.

The application restarts a counter if, before the command, the counter was behind and the newest series shared
a number with another series. If the number is not the key's first column, it is also enough that the newest
series shares most of its numbers after the command.

Numbers between a counter's steps belong to somebody else, such as a second primary. The last thousandth of
its range holds placeholders, such as 2147483647. A cycling counter is raised only in its first round, and
only if its very next number is taken. An undo sets a raised counter back if nobody has drawn from it since.

The rule runs in the server, so that the SQL file of a comparison can apply it too. Its SQL is in
`hasteward_sql.postgresql.sequences` and `hasteward_sql.mysql.restore.counters.rule`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

#: No counter has more digits.
_MOST_DIGITS = 20
_DECIMAL = re.compile(rb"(-?\d{1,20})(?:\.\d*)?")
#: as in INV-0042
_SUFFIX = re.compile(rb"(\d{1,20})\Z")


@dataclass(frozen=True, slots=True)
class NumberRange:
    """The lowest and the highest number in a column."""

    lowest: int
    highest: int


def widened(known: NumberRange | None, values: Iterable[bytes]) -> NumberRange | None:
    """Return the range that covers `known` and the numbers among dumped `values`; None without any."""
    numbers = [known.lowest, known.highest] if known else []
    for value in values:
        if value.isdigit() and len(value) <= _MOST_DIGITS:
            numbers.append(int(value))
        elif number := _DECIMAL.fullmatch(value) or _SUFFIX.search(value):
            numbers.append(int(number[1]))
    return NumberRange(min(numbers), max(numbers)) if numbers else None


@dataclass(frozen=True, slots=True)
class CounterPosition:
    """A counter, as in "sequence public.ids", and the first number that it may give out, if known."""

    name: str
    upcoming: int | None
    step: int = 1

    def may_be_behind(self, held: NumberRange | None) -> bool:
        """Return whether the counter may give out a number again, in a column with the numbers `held`."""
        if held is None:
            return False
        if self.upcoming is None:
            return True
        return held.lowest <= self.upcoming if self.step < 0 else held.highest >= self.upcoming


def raise_notes(counters: Iterable[str]) -> list[str]:
    """Return the plan's note that names each of the `counters` that a command may raise; none without any."""
    names = sorted(set(counters))
    if not names:
        return []
    return [f"these counters are raised if they would give out a number that is in use: {', '.join(names)}"]


def set_back_notes(counters: Iterable[str]) -> list[str]:
    """Return the note of an undo's plan about the `counters` that the restore has raised."""
    names = sorted(set(counters))
    if not names:
        return []
    return [f"will be set back as far as the rows allow, if unused since the restore: {', '.join(names)}"]
