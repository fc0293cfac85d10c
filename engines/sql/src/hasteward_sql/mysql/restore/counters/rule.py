# ruff: noqa: S608 - every name goes through quoting.py
"""The rule of `hasteward_sql.counters` as statements for MariaDB and MySQL. Pure.

The statements only read, and work in user variables, so a restore and the SQL file of a comparison run the
same text. Numbers are multiplied by the counter's direction, so that the furthest is always the greatest.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.restore.counters.number_feeds import NumberFeed, NumberForm

#: The results: the number after which the counter must continue, or NULL, and the index of its holder.
NUMBER = "@hasteward_number"
HOLDER = "@hasteward_holder"
#: The largest values of INT and INT UNSIGNED. A sequence's range goes further than most columns.
_PLACEHOLDERS = "2147483647, 4294967295"
#: `first` lies before `upcoming` if the server may still have numbers in its cache.
_READ_COUNTER = """SELECT IF(step < 0, -1, 1), GREATEST(ABS(step), 1), cycles, upcoming, final,
    upcoming - cached * IF(step, step, 1), final - IF(cycles, 0, TRUNCATE((final - upcoming) / 1000, 0)),
    FALSE
  INTO @hasteward_sign, @hasteward_stride, @hasteward_cycles, @hasteward_upcoming, @hasteward_final,
    @hasteward_first, @hasteward_far, @hasteward_is_behind
  FROM ({state}) AS counter"""


@dataclass(frozen=True, slots=True)
class ColumnKey:
    """The narrowest key that contains a column: its `others` columns, and whether the column is its first."""

    others: tuple[str, ...] = ()
    is_first: bool = True


def narrowest_key(column: str, unique_keys: Iterable[Sequence[str]]) -> ColumnKey | None:
    """Return the key that tells the series of the numbers in `column`, or None if no key contains it."""
    for key in sorted(unique_keys, key=len):
        names = [name.lower() for name in key]
        if column in names:
            return ColumnKey(tuple(name for name in names if name != column), is_first=names[0] == column)
    return None


@dataclass(frozen=True, slots=True)
class Holder:
    """A column with a counter's numbers. Its rows are given as tables or subqueries, without an alias."""

    feed: NumberFeed
    key: ColumnKey | None
    #: its rows after the command
    after: str
    #: the rows that the counter has lived with until the command; "" if they are not known
    before: str = ""
    #: the rows that the command brings together with the counter; "" if the command changes neither
    arriving: str = ""

    @property
    def has_series(self) -> bool:
        """Whether the column is only a part of its key."""
        return bool(self.key and self.key.others)


def sequence_state(sequence: str) -> str:
    """Return the query for the state of a live sequence, in the form that `rule_statements` takes."""
    return (
        "SELECT CAST(next_not_cached_value AS DECIMAL(30)) AS upcoming, increment AS step,"
        " CAST(IF(increment < 0, minimum_value, maximum_value) AS DECIMAL(30)) AS final,"
        " IF(cycle_option, 0, CAST(cache_size AS DECIMAL(30))) AS cached, cycle_option AS cycles"
        f" FROM {sequence}"
    )


def known_state(*, upcoming: int, final: int, step: int, cached: int, cycles: bool) -> str:
    """Return the same query as `sequence_state`, for values that have been read already."""
    numbers = {"upcoming": upcoming, "final": final, "step": step, "cached": cached, "cycles": int(cycles)}
    return "SELECT " + ", ".join(f"CAST({value} AS DECIMAL(30)) AS {name}" for name, value in numbers.items())


def rule_statements(state: str, holders: Sequence[Holder]) -> list[str]:
    """Return the statements that set `NUMBER` and `HOLDER` for the counter that the query `state` describes.

    Most counters are ahead of all rows. Then only the arriving rows are searched, through an index if any.
    """
    statements = [_READ_COUNTER.format(state=state)]
    for holder in holders:
        if holder.arriving:
            statements.append(
                f"SELECT @hasteward_is_behind OR EXISTS (SELECT 1 FROM {holder.arriving} AS held\n"
                f"  WHERE {_is_ahead(holder.feed)}) INTO @hasteward_is_behind"
            )
    signs_of_restart = ["''"]
    closed_series = ["''"]
    for index, holder in enumerate(holders):
        # A column in no key is judged by the arriving rows alone: live rows may have repeated their numbers.
        rows = holder.after if holder.key else holder.arriving or holder.after
        after = f"@hasteward_after_{index}"
        statements += _reading(holder, rows, after)
        if not holder.has_series or holder.feed.siblings is not None:
            continue
        is_first = holder.key is None or holder.key.is_first
        if not is_first:
            signs_of_restart.append(f"IF({after}_share > 0.5, {after}_series, '')")
        if holder.before:
            before = after if holder.before == rows else f"@hasteward_before_{index}"
            if before != after:
                statements += _reading(holder, holder.before, before)
            # A live sequence seems to be behind the numbers that it has given out from its cache.
            held = f"{before}_furthest"
            was_behind = _is_uncached(held) if is_first else f"{held} IS NOT NULL"
            signs_of_restart.append(f"IF({before}_share > 0 AND {was_behind}, {before}_series, '')")
            closed_series.append(f"IF({_is_uncached(f'{before}_series_furthest')}, {before}_series, '')")
    statements.append(
        f"SET @hasteward_newest = {_greatest(signs_of_restart)},\n"
        f"  @hasteward_closed = {_greatest(closed_series)}"
    )
    statements.append(_decision(holders))
    return statements


def number_sql(feed: NumberFeed) -> str:
    """Return SQL for the number in a column. A SUFFIX column has it at the end of a text, as in INV-0042."""
    value = identifier(feed.holder.column)
    return f"NULLIF(REGEXP_SUBSTR({value}, '[0-9]+$'), '')" if feed.form is NumberForm.SUFFIX else value


def _directed(feed: NumberFeed) -> str:
    return f"CAST({number_sql(feed)} AS DECIMAL(30)) * @hasteward_sign"


def _is_ahead(feed: NumberFeed) -> str:
    """Return the condition that the counter has yet to give out a row's number."""
    number = number_sql(feed)
    return (
        f"{number} BETWEEN LEAST(@hasteward_first, @hasteward_far)"
        " AND GREATEST(@hasteward_first, @hasteward_far)\n"
        f"    AND {number} NOT IN ({_PLACEHOLDERS})"
        f" AND ABS(MOD(CAST({number} AS DECIMAL(30)) - @hasteward_first, @hasteward_stride)) = 0"
    )


def _is_uncached(number: str) -> str:
    return f"{number} >= @hasteward_upcoming * @hasteward_sign"


def _greatest(series: Sequence[str]) -> str:
    values = ", ".join(f"CAST({value} AS BINARY)" for value in series)
    return f"GREATEST({values})" if len(series) > 1 else values


def _reading(holder: Holder, rows: str, prefix: str) -> Iterator[str]:
    """Yield the statements that describe the numbers in `rows`, in variables whose names begin with `prefix`.

    These are the ``nearest`` and the ``furthest`` number ahead of the counter. If there is such a number,
    and the column is not alone in its key, they are followed by the newest ``series``, its furthest number,
    the ``share`` of its numbers that other series have too, and whether it ``repeats`` any number.
    """
    feed = holder.feed
    yield (
        f"SELECT MIN({_directed(feed)}), MAX({_directed(feed)}) INTO {prefix}_nearest, {prefix}_furthest\n"
        f"  FROM {rows} AS held WHERE @hasteward_is_behind AND {_is_ahead(feed)}"
    )
    if holder.key and not holder.has_series:
        return
    # Padded, so that numbers, dates and codes compare as their texts do.
    padded = [f"LPAD(CAST({identifier(name)} AS BINARY), 64, '0')" for name in _series_columns(holder)]
    series = f"CAST(CONCAT_WS(',', '0', {', '.join(padded)}) AS BINARY)" if padded else "CAST('0' AS BINARY)"
    numbered = f"{rows} AS held WHERE {prefix}_furthest IS NOT NULL AND {number_sql(feed)} IS NOT NULL"
    yield f"SELECT MAX({series}) INTO {prefix}_series FROM {numbered}"
    yield (
        "SELECT MAX(IF(is_ahead, number, NULL)), AVG(total > own), MAX(total) > 1\n"
        f"  INTO {prefix}_series_furthest, {prefix}_share, {prefix}_repeats FROM (\n"
        f"    SELECT {_directed(feed)} AS number, MAX({_is_ahead(feed)}) AS is_ahead, COUNT(*) AS total,\n"
        f"      SUM({series} = {prefix}_series) AS own\n"
        f"    FROM {numbered} GROUP BY 1) AS uses WHERE own > 0"
    )


def _series_columns(holder: Holder) -> Sequence[str]:
    return holder.key.others if holder.key else ()


def _decision(holders: Sequence[Holder]) -> str:
    """Return the statement that chooses the furthest of the numbers that count."""
    counted = []
    for index, holder in enumerate(holders):
        after = f"@hasteward_after_{index}"
        number = f"{after}_furthest"
        if holder.key is None:
            number = f"IF(@hasteward_newest = '' AND NOT {after}_repeats, {number}, NULL)"
        elif holder.has_series:
            is_open = f"{after}_series >= @hasteward_newest AND {after}_series > @hasteward_closed"
            number = f"IF(@hasteward_newest = '', {number}, IF({is_open}, {after}_series_furthest, NULL))"
        counted.append(
            f"SELECT CAST({number} AS DECIMAL(30)) AS number, {after}_nearest AS nearest, {index} AS holder"
        )
    is_first_round = (
        "MIN(nearest) = @hasteward_upcoming * @hasteward_sign"
        " AND @hasteward_final * @hasteward_sign - MAX(number) >= @hasteward_stride"
    )
    union = "\n    UNION ALL ".join(counted)
    return (
        f"SELECT IF(NOT @hasteward_cycles OR {is_first_round}, MAX(number) * @hasteward_sign, NULL),\n"
        "    SUBSTRING_INDEX(GROUP_CONCAT(holder ORDER BY number DESC, holder), ',', 1)\n"
        f"  INTO {NUMBER}, {HOLDER} FROM ({union}) AS counted WHERE number IS NOT NULL"
    )
