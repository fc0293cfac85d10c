"""Finds out from defaults, triggers and foreign keys where the numbers in a column come from. Pure.

Each such link from a sequence or a column to another column is called a feed.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from enum import Enum, auto

from hasteward_sql.mysql.collect.parked_tables import TableName
from hasteward_sql.mysql.facts.program_rewrite import statements
from hasteward_sql.mysql.facts.quoting import encoded
from hasteward_sql.mysql.facts.scanner import is_code, tokens, unquoted

#: Functions that return one of their arguments, at most padded, and which arguments these are.
_RETURNED_ARGUMENTS = {
    "COALESCE": slice(None),
    "IFNULL": slice(None),
    "NVL": slice(None),
    "IF": slice(1, None),
    "CAST": slice(1),
    "LPAD": slice(1),
}
_ENDS_LIST = {";", ")", "AS", "FROM", "INTO", "WHERE", "ON"}
_BEFORE_TABLE = {"INTO", "IGNORE", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED"}
_ENDS_IN_NON_DIGIT = re.compile(r"'.*\D'")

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

    table: TableName
    column: str = ""
    position: int = 0

    def __str__(self) -> str:
        return ".".join(filter(None, [*self.table, self.column]))


@dataclass(frozen=True, slots=True)
class NumberFeed:
    """The column `holder` gets its numbers from `origin`. `copied` means by a trigger from another column.

    If `holder` gets them through a foreign key, `siblings` are the other columns of that key.
    """

    origin: NumberPlace
    holder: NumberPlace
    form: NumberForm = NumberForm.PLAIN
    copied: bool = False
    siblings: tuple[str, ...] | None = field(default=None, compare=False)


def feeds_of_default(column: NumberPlace, default: str) -> list[NumberFeed]:
    """Return a link (feed) to `column` from each sequence in its default, such as ``nextval(`s`.`ids`)``."""
    return _FeedReader(column.table).feeds(column, _words(default))


def feeds_of_trigger(table: TableName, body: str) -> list[NumberFeed]:
    """Return a link (feed) for each column that a trigger on `table` fills from a sequence or a column.

    Routines that the trigger calls are not followed.
    """
    return list(_FeedReader(table).read(_words(body)))


def feeds_of_programs(schema: str, programs: bytes) -> Iterator[NumberFeed]:
    """Yield a link (feed) for each column that a dumped trigger fills from a sequence or another column."""
    for program in list(statements(programs))[1:]:
        if program.title()[0] != "trigger":
            continue
        words = [program.tokens[at].decode(program.codec, "replace") for at in program.code()]
        upper = [word.upper() for word in words]
        if "EACH" in upper:  # ON table FOR EACH ROW body
            index = upper.index("EACH")
            table = unquoted(words[index - 2])
            body = words[index + 2 :]
            yield from _FeedReader((schema, table)).read(body)


def feeds_of_key(table: TableName, clause: str) -> Iterator[NumberFeed]:
    """Yield a link (feed) from each parent column of a foreign key to the column that holds its ids.

    `clause` defines a key of `table`: ``CONSTRAINT k FOREIGN KEY (a, b) REFERENCES shop.parent (x, y)``.
    """
    words = _words(clause)
    own_columns, rest = _split_list(words[words.index("(") + 1 :])
    parent, rest = _take_name(rest[2:], table[0])  # after ") REFERENCES"
    parent_columns, _ = _split_list(rest[1:])
    own = [_column(table, name[0]) for name in own_columns]
    return feeds_of_columns(own, [_column(parent, name[0]) for name in parent_columns])


def feeds_of_columns(own: Sequence[NumberPlace], referenced: Sequence[NumberPlace]) -> Iterator[NumberFeed]:
    """Yield a link (feed) from each `referenced` column of a foreign key to the key's `own` column."""
    for holder, origin in zip(own, referenced, strict=True):
        yield NumberFeed(origin, holder, siblings=tuple(other.column for other in own if other != holder))


def _words(sql: str) -> list[str]:
    """Split SQL into tokens, without white space and comments."""
    return [token.decode(errors="replace") for token in tokens(encoded(sql)) if is_code(token)]


def _column(table: TableName, word: str) -> NumberPlace:
    """Return the column of `table` that a token names, unquoted and in lower case."""
    return NumberPlace(table, unquoted(word).lower())


def _begins(words: Words, *expected: str) -> bool:
    """Return whether `words` begin with the `expected` tokens, whatever their case."""
    return tuple(word.upper() for word in words[: len(expected)]) == expected


def _take_name(words: Words, schema: str) -> tuple[TableName, Words]:
    """Return the table or sequence that `words` begin with, and the remaining words.

    `schema` applies if the name has no schema of its own.
    """
    match words:
        case [other_schema, ".", name, *rest]:
            return (unquoted(other_schema), unquoted(name)), rest
        case _:
            return (schema, unquoted("".join(words[:1]))), words[1:]


def _split_list(words: Words) -> tuple[list[list[str]], Words]:
    """Split the comma-separated list that `words` begin with. Return its expressions and the other words."""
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


def _first_expression(words: Words) -> list[str]:
    """Return the expression that `words` begin with, up to a comma or the end of its list."""
    expressions, _ = _split_list(words)
    return expressions[0]


def _is_bracketed(words: Words) -> bool:
    """Return whether the first word opens a bracket that the last word closes."""
    depth = 0
    for at, word in enumerate(words):
        depth += {"(": 1, ")": -1}.get(word, 0)
        if depth == 0:
            return at > 0 and at == len(words) - 1
    return False


_Origins = dict[NumberPlace, NumberForm]


@dataclass(slots=True)
class _FeedReader:
    """Reads a default or a trigger of `table`, and remembers what was assigned to `variables`."""

    table: TableName
    variables: dict[str, _Origins] = field(default_factory=dict)

    def read(self, body: Words) -> Iterator[NumberFeed]:
        """Find the columns that a trigger fills from a sequence or another column, in its body's tokens.

        Yield a link (feed) from that source to each such column.
        """
        # sql_mode=ORACLE writes :NEW.id := ...
        for at, word in enumerate(body):
            if word == ":" and _begins(body[at + 1 : at + 2], "="):
                # The target is three tokens (NEW . column), or one (a variable).
                start = at - 3 if body[at - 2] == "." else at - 1
                yield from self._assign(body[start:at], _first_expression(body[at + 2 :]))
            elif word.upper() in {"INSERT", "REPLACE", "UPDATE"}:
                yield from self._feeds_of_write(body[at + 1 :])
            elif word.upper() in {"SET", "SELECT", "DECLARE"}:
                for target, value in _assignments(word.upper(), body[at + 1 :]):
                    yield from self._assign(target, value)

    def feeds(self, holder: NumberPlace, value: Words) -> list[NumberFeed]:
        """Return a link (feed) to the column `holder` from each sequence or column that `value` uses.

        `value` is the SQL expression that is stored in `holder`. Another column counts only if its number is
        copied unchanged.
        """
        return [
            NumberFeed(origin, holder, form, copied=bool(origin.column))
            for origin, form in self._origins(value).items()
            if form is NumberForm.PLAIN or not origin.column
        ]

    def _assign(self, target: Words, value: Words) -> Iterator[NumberFeed]:
        """Follow a trigger's assignment ``target = value``, to learn where a column's numbers come from.

        For ``NEW.column``, yield a link (feed) to it from each sequence or column in `value`. For a variable,
        only remember these origins, because it may be stored in a column later.
        """
        if _begins(target[-3:], "NEW", "."):
            yield from self.feeds(_column(self.table, target[-1]), value)
        elif target:
            self.variables.setdefault(target[0].lower(), {}).update(self._origins(value))

    def _feeds_of_write(self, words: Words) -> Iterator[NumberFeed]:
        """Yield a link (feed) to each column that a trigger's write fills from a sequence or a column.

        `words` follow INSERT, REPLACE or UPDATE: ``t SET a = ...``, ``t (a, b) VALUES (...)`` or ``t (a, b)
        SELECT ...``. Without a list of columns, a link has only its column's position.
        """
        while words and words[0].upper() in _BEFORE_TABLE:
            words = words[1:]
        table, rest = _take_name(words, self.table[0])
        if _begins(rest, "SET"):
            for target, value in _assignments("SET", rest[1:]):
                yield from self.feeds(_column(table, target[-1]), value)
            return
        names: list[list[str]] = []
        if _begins(rest, "("):
            names, rest = _split_list(rest[1:])
            rest = rest[1:]
        if _begins(rest, "VALUES", "(") or _begins(rest, "VALUE", "("):
            rest = rest[1:]
        elif not _begins(rest, "SELECT"):
            return
        columns = {position: _column(table, name[-1]) for position, name in enumerate(names, 1) if name}
        values, _ = _split_list(rest[1:])  # after "(" or SELECT
        for position, value in enumerate(values, 1):
            yield from self.feeds(columns.get(position, NumberPlace(table, position=position)), value)

    def _origins(self, value: Words) -> _Origins:
        """Return the sequences and columns whose numbers the SQL expression `value` may give.

        Each comes with the form of its number in the result: unchanged, at the end of a text, or computed.
        """
        value = [word for word in value if word.upper() not in {":", "SELECT"}]
        origins, rest = self._take_origin(value)
        if not rest:
            return origins
        if _is_bracketed(value):
            return self._origins(_first_expression(value[1:]))
        if _is_bracketed(value[1:]):  # a function call
            arguments, _ = _split_list(value[2:])
            origins = self._origins_of_call(value[0].upper(), arguments)
            if origins:
                return origins
        # any other expression is computed from all the origins that it mentions
        used: list[NumberPlace] = []
        for start in range(len(value)):
            origins, _ = self._take_origin(value[start:])
            used.extend(origins)
        return dict.fromkeys(used, NumberForm.COMPUTED)

    def _origins_of_call(self, function: str, arguments: Sequence[Words]) -> _Origins:
        """Return the sequences and columns whose numbers can still be read from the result of a call.

        That holds for functions that return an argument, such as COALESCE, and for ``CONCAT('INV-',
        number)``, where a string that ends in no digit precedes the number.
        """
        origins: _Origins = {}
        if function in _RETURNED_ARGUMENTS:
            for argument in arguments[_RETURNED_ARGUMENTS[function]]:
                origins |= self._origins(argument)
        elif (
            function == "CONCAT"
            and arguments[1:]
            and _ENDS_IN_NON_DIGIT.fullmatch("".join(arguments[-2][-1:]))
        ):
            for origin, form in self._origins(arguments[-1]).items():
                origins[origin] = NumberForm.SUFFIX if form is NumberForm.PLAIN else form
        return origins

    def _take_origin(self, words: Words) -> tuple[_Origins, Words]:
        """Return the origin of numbers that `words` begin with, if any, and the remaining words.

        An origin is ``NEXTVAL(s)``, ``NEXT VALUE FOR s``, ``s.NEXTVAL``, ``NEW.column`` or an assigned
        variable.
        """
        schema = self.table[0]
        if _begins(words, "NEXTVAL", "("):
            sequence, rest = _take_name(words[2:], schema)
            return {NumberPlace(sequence): NumberForm.PLAIN}, rest[1:]
        if _begins(words, "NEXT", "VALUE", "FOR"):
            sequence, rest = _take_name(words[3:], schema)
            return {NumberPlace(sequence): NumberForm.PLAIN}, rest
        for length in (1, 3):  # the tokens of "sequence" and of "schema.sequence"
            if _begins(words[length:], ".", "NEXTVAL"):
                sequence, _ = _take_name(words[:length], schema)
                return {NumberPlace(sequence): NumberForm.PLAIN}, words[length + 2 :]
        if _begins(words, "NEW", ".") and words[2:]:
            return {_column(self.table, words[2]): NumberForm.PLAIN}, words[3:]
        return dict(self.variables.get("".join(words[:1]).lower(), {})), words[1:]


def _assignments(verb: str, words: Words) -> Iterator[tuple[Words, Words]]:
    """Yield target and value of each assignment that follows SET, SELECT or DECLARE."""
    expressions, rest = _split_list(words)
    if verb == "SELECT":
        if _begins(rest, "INTO"):
            yield from zip(_split_list(rest[1:])[0], expressions, strict=False)
        return
    sign = "=" if verb == "SET" else "DEFAULT"
    for expression in expressions:
        upper = [word.upper() for word in expression]
        if sign in upper[1:]:
            at = upper.index(sign, 1)
            yield expression[:at], expression[at + 1 :]


def by_origin(feeds: Iterable[NumberFeed]) -> dict[NumberPlace, list[NumberFeed]]:
    """Group links between columns and their sources of numbers by the source, for `reached_from`."""
    grouped: dict[NumberPlace, list[NumberFeed]] = {}
    for feed in feeds:
        grouped.setdefault(feed.origin, []).append(feed)
    return grouped


def reached_from(counter: NumberPlace, feeds: dict[NumberPlace, list[NumberFeed]]) -> list[NumberFeed]:
    """Return a link (feed) to each column that gets numbers from `counter`, also through other columns.

    `feeds` has the direct links by their origin. For example, a sequence fills orders.id, and a foreign key
    carries these numbers on to items.order_id.
    """
    reached = list(dict.fromkeys(feeds.get(counter, ())))
    for feed in reached:  # grows while it is read
        for onward in feeds.get(feed.holder, ()):
            is_copied = feed.copied or onward.copied
            further = replace(feed, holder=onward.holder, copied=is_copied, siblings=onward.siblings)
            if further not in reached:
                reached.append(further)
    return [feed for feed in reached if feed.holder != counter]
