"""Finds out from defaults, triggers and foreign keys where the numbers in a column come from. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto

from hasteward_sql.mysql.parked import Table
from hasteward_sql.mysql.quoting import encoded
from hasteward_sql.mysql.rewrite import statements
from hasteward_sql.mysql.scanner import is_code, tokens, unquoted

#: Functions that return one of their arguments, at most padded, and which arguments these are.
_PASSING = {
    "COALESCE": slice(None),
    "IFNULL": slice(None),
    "NVL": slice(None),
    "IF": slice(1, None),
    "CAST": slice(1),
    "LPAD": slice(1),
}
_ENDS_LIST = {";", ")", "AS", "FROM", "INTO", "WHERE", "ON"}
_BEFORE_TABLE = {"INTO", "IGNORE", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED"}
_SEPARATOR = re.compile(r"'.*\D'")

Words = Sequence[str]


class NumberForm(Enum):
    """How a column holds a number."""

    PLAIN = auto()
    #: at the end of a text, as in INV-0042
    SUFFIX = auto()
    #: in a way that cannot be reversed
    COMPUTED = auto()


@dataclass(frozen=True, slots=True, order=True)
class NumberPlace:
    """A column, in lower case, or a sequence. An INSERT without names gives only the column's `position`."""

    table: Table
    column: str = ""
    position: int = 0

    def __str__(self) -> str:
        return ".".join(filter(None, [*self.table, self.column]))


@dataclass(frozen=True, slots=True)
class NumberFeed:
    """The column `holder` gets its numbers from `origin`. `copied` means by a trigger from another column."""

    origin: NumberPlace
    holder: NumberPlace
    form: NumberForm = NumberForm.PLAIN
    copied: bool = False


def feeds_of_default(column: NumberPlace, default: str) -> list[NumberFeed]:
    """Return the feeds of a default such as ``nextval(`shop`.`numbers`)``."""
    return _FeedReader(column.table).feeds(column, _words(default))


def feeds_of_trigger(table: Table, body: str) -> list[NumberFeed]:
    """Return the feeds of one trigger on `table`. Routines that it calls are not followed."""
    return list(_FeedReader(table).read(_words(body)))


def feeds_of_programs(schema: str, programs: bytes) -> Iterator[NumberFeed]:
    """Yield the feeds of the triggers among dumped programs."""
    for program in list(statements(programs))[1:]:
        if program.title()[0] != "trigger":
            continue
        words = [program.tokens[at].decode(program.codec, "replace") for at in program.code()]
        upper = [word.upper() for word in words]
        if "EACH" in upper:  # ON table FOR EACH ROW body
            each = upper.index("EACH")
            yield from _FeedReader((schema, unquoted(words[each - 2]))).read(words[each + 2 :])


def feeds_of_key(table: Table, clause: str) -> Iterator[NumberFeed]:
    """Yield a feed for each column of a foreign key of `table`, given as SHOW CREATE TABLE prints it."""
    words = _words(clause)
    own_columns, rest = _split(words[words.index("(") + 1 :])
    parent, rest = _take_name(rest[2:], table[0])
    for own, referenced in zip(own_columns, _split(rest[1:])[0], strict=True):
        yield NumberFeed(_column(parent, referenced[0]), _column(table, own[0]))


def _words(sql: str) -> list[str]:
    return [token.decode(errors="replace") for token in tokens(encoded(sql)) if is_code(token)]


def _column(table: Table, word: str) -> NumberPlace:
    return NumberPlace(table, unquoted(word).lower())


def _begins(words: Words, *expected: str) -> bool:
    return tuple(word.upper() for word in words[: len(expected)]) == expected


def _take_name(words: Words, schema: str) -> tuple[Table, Words]:
    """Return the table or sequence that `words` begin with, and the remaining words."""
    match words:
        case [other_schema, ".", name, *rest]:
            return (unquoted(other_schema), unquoted(name)), rest
        case _:
            return (schema, unquoted("".join(words[:1]))), words[1:]


def _split(words: Words) -> tuple[list[list[str]], Words]:
    """Return the expressions of the list that `words` begin with, and the remaining words."""
    expressions: list[list[str]] = [[]]
    depth = 0
    for at, word in enumerate(words):
        if depth == 0 and word.upper() in _ENDS_LIST:
            return expressions, words[at:]
        depth += {"(": 1, ")": -1}.get(word, 0)
        if depth == 0 and word == ",":
            expressions.append([])
        else:
            expressions[-1].append(word)
    return expressions, []


def _is_bracketed(words: Words) -> bool:
    """Whether the first word opens a bracket that the last word closes."""
    depth = 0
    for at, word in enumerate(words):
        depth += {"(": 1, ")": -1}.get(word, 0)
        if depth == 0:
            return 0 < at == len(words) - 1
    return False


_Origins = dict[NumberPlace, NumberForm]


@dataclass(slots=True)
class _FeedReader:
    """Reads a default or a trigger of `table`, and remembers what was assigned to `variables`."""

    table: Table
    variables: dict[str, _Origins] = field(default_factory=dict)

    def read(self, body: Words) -> Iterator[NumberFeed]:
        # sql_mode=ORACLE writes :NEW.id := ...
        for at, word in enumerate(body):
            if word == ":" and _begins(body[at + 1 : at + 2], "="):
                start = at - 3 if body[at - 2] == "." else at - 1
                yield from self._assign(body[start:at], _split(body[at + 2 :])[0][0])
            elif word.upper() in {"INSERT", "REPLACE", "UPDATE"}:
                yield from self._write(body[at + 1 :])
            elif word.upper() in {"SET", "SELECT", "DECLARE"}:
                for target, value in _assignments(word.upper(), body[at + 1 :]):
                    yield from self._assign(target, value)

    def feeds(self, holder: NumberPlace, value: Words) -> list[NumberFeed]:
        return [
            NumberFeed(origin, holder, form, copied=bool(origin.column))
            for origin, form in self._origins(value).items()
            if form is NumberForm.PLAIN or not origin.column
        ]

    def _assign(self, target: Words, value: Words) -> Iterator[NumberFeed]:
        if _begins(target[-3:], "NEW", "."):
            yield from self.feeds(_column(self.table, target[-1]), value)
        elif target:
            self.variables.setdefault(target[0].lower(), {}).update(self._origins(value))

    def _write(self, words: Words) -> Iterator[NumberFeed]:
        """Read what follows INSERT, REPLACE or UPDATE."""
        while words and words[0].upper() in _BEFORE_TABLE:
            words = words[1:]
        table, rest = _take_name(words, self.table[0])
        if _begins(rest, "SET"):
            for target, value in _assignments("SET", rest[1:]):
                yield from self.feeds(_column(table, target[-1]), value)
            return
        names: list[list[str]] = []
        if _begins(rest, "("):
            names, rest = _split(rest[1:])
            rest = rest[1:]
        if _begins(rest, "VALUES", "(") or _begins(rest, "VALUE", "("):
            rest = rest[1:]
        elif not _begins(rest, "SELECT"):
            return
        columns = {position: _column(table, name[-1]) for position, name in enumerate(names, 1) if name}
        for position, value in enumerate(_split(rest[1:])[0], 1):
            yield from self.feeds(columns.get(position, NumberPlace(table, position=position)), value)

    def _origins(self, value: Words) -> _Origins:
        """Return the sequences and columns whose numbers the expression `value` may give."""
        value = [word for word in value if word.upper() not in {":", "SELECT"}]
        origins, rest = self._take_origin(value)
        if not rest:
            return origins
        if _is_bracketed(value):
            return self._origins(_split(value[1:])[0][0])
        if _is_bracketed(value[1:]) and (origins := self._of_call(value[0].upper(), _split(value[2:])[0])):
            return origins
        used = [origin for at in range(len(value)) for origin in self._take_origin(value[at:])[0]]
        return dict.fromkeys(used, NumberForm.COMPUTED)

    def _of_call(self, function: str, arguments: Sequence[Words]) -> _Origins:
        origins: _Origins = {}
        if function in _PASSING:
            for argument in arguments[_PASSING[function]]:
                origins |= self._origins(argument)
        elif function == "CONCAT" and arguments[1:] and _SEPARATOR.fullmatch("".join(arguments[-2][-1:])):
            for origin, form in self._origins(arguments[-1]).items():
                origins[origin] = NumberForm.SUFFIX if form is NumberForm.PLAIN else form
        return origins

    def _take_origin(self, words: Words) -> tuple[_Origins, Words]:
        """Return the origin that `words` begin with, if any, and the remaining words."""
        schema = self.table[0]
        if _begins(words, "NEXTVAL", "("):
            sequence, rest = _take_name(words[2:], schema)
            return {NumberPlace(sequence): NumberForm.PLAIN}, rest[1:]
        if _begins(words, "NEXT", "VALUE", "FOR"):
            sequence, rest = _take_name(words[3:], schema)
            return {NumberPlace(sequence): NumberForm.PLAIN}, rest
        for length in (1, 3):
            if _begins(words[length:], ".", "NEXTVAL"):
                sequence, _ = _take_name(words[:length], schema)
                return {NumberPlace(sequence): NumberForm.PLAIN}, words[length + 2 :]
        if _begins(words, "NEW", ".") and words[2:]:
            return {_column(self.table, words[2]): NumberForm.PLAIN}, words[3:]
        return dict(self.variables.get("".join(words[:1]).lower(), {})), words[1:]


def _assignments(verb: str, words: Words) -> Iterator[tuple[Words, Words]]:
    """Yield target and value of each assignment that follows SET, SELECT or DECLARE."""
    expressions, rest = _split(words)
    if verb == "SELECT":
        if _begins(rest, "INTO"):
            yield from zip(_split(rest[1:])[0], expressions, strict=False)
        return
    sign = "=" if verb == "SET" else "DEFAULT"
    for expression in expressions:
        upper = [word.upper() for word in expression]
        if sign in upper[1:]:
            at = upper.index(sign, 1)
            yield expression[:at], expression[at + 1 :]


def by_origin(feeds: Iterable[NumberFeed]) -> dict[NumberPlace, list[NumberFeed]]:
    """Group feeds for `reached_from`."""
    grouped: dict[NumberPlace, list[NumberFeed]] = {}
    for feed in feeds:
        grouped.setdefault(feed.origin, []).append(feed)
    return grouped


def reached_from(counter: NumberPlace, feeds: dict[NumberPlace, list[NumberFeed]]) -> list[NumberFeed]:
    """Return a feed for each column that gets numbers from `counter`, also by way of other columns."""
    reached = list(dict.fromkeys(feeds.get(counter, ())))
    for feed in reached:  # grows while it is read
        for onward in feeds.get(feed.holder, ()):
            further = replace(feed, holder=onward.holder, copied=feed.copied or onward.copied)
            if further not in reached:
                reached.append(further)
    return [feed for feed in reached if feed.holder != counter]
