"""Rewrites stored programs and views for a restore into another schema or another cluster. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

from hasteward import InvalidInput
from hasteward_sql.mysql.facts.charsets import CODECS
from hasteward_sql.mysql.facts.compatibility import unwrapped
from hasteward_sql.mysql.facts.quoting import account, encoded, identifier
from hasteward_sql.mysql.facts.scanner import (
    ANY_NAME,
    INVALID_VIEW_COMMENT,
    NAME,
    Dialect,
    Unit,
    UnitKind,
    is_code,
    scan,
    tokens,
    unquoted,
)

#: user and host; a role of MariaDB has no host
User = tuple[str, str | None]

#: The start of a program or a view up to its definer, as the dump program or hasteward writes it.
#: mysqldump writes an extra line `before` the definer of a view.
_HEAD = re.compile(
    rb"(?P<before>/\*!50001 CREATE ALGORITHM=\w+ \*/\n)?"
    rb"(?P<head>(?:%b)?(?:CREATE (?:OR REPLACE )?(?:ALGORITHM=\w+ )?|/\*!50013 )(?:DEFINER=|(?=SQL SEC)))"
    rb"(?P<definer>(?<==)(?P<user>%b)(?:@(?P<host>%b))?|)"
    % (re.escape(INVALID_VIEW_COMMENT.encode()), ANY_NAME, ANY_NAME)
)
#: The dump has this statement around a program that was created when its schema had another collation.
#: With the name removed, it applies to the current schema.
_ALTER_DATABASE = re.compile(rb"\A(ALTER DATABASE )%b (?=CHARACTER SET \w+ COLLATE \w+ ;)" % NAME)
_KINDS = {b"VIEW", b"TRIGGER", b"EVENT", b"PROCEDURE", b"FUNCTION", b"PACKAGE"}
_DEFINER_TOKEN = 1
#: How many tokens after a schema's name decide what the name means.
_LOOKAHEAD = 4
#: After these keywords, ``a.b`` is an object of schema ``a``, and not a column of table ``a``
_BEFORE_OBJECT = re.compile(
    rb"FROM|JOIN|STRAIGHT_JOIN|INTO|INSERT|REPLACE|UPDATE|IGNORE|TABLE|TRUNCATE|EXISTS|CALL|TRIGGER|FOR"
    rb"|USING|LOW_PRIORITY|HIGH_PRIORITY|DELAYED|VIEW|EVENT|PROCEDURE|FUNCTION|SEQUENCE|TO|REFERENCES"
)
#: The same with a bracket in between. REPLACE, INSERT and TRUNCATE are then functions.
_BEFORE_BRACKET = re.compile(rb"FROM|JOIN|STRAIGHT_JOIN|UPDATE|NEXTVAL|LASTVAL|SETVAL")


class ProgramTitle(NamedTuple):
    """The kind of a program or a view in lower case, such as ``trigger``, and its name."""

    kind: str
    name: str


@dataclass(slots=True)
class Statement:
    """The tokens of a stored program or a view, and of the settings that follow it.

    The second token is the definer, and is empty if there is none.
    """

    codec: str = "utf-8"
    ansi: bool = False
    definer: User | None = None
    tokens: list[bytes] = field(default_factory=list)
    #: The index of the statement's delimiter in `tokens`.
    end: int = 0

    def code(self) -> list[int]:
        """Return the indexes of the tokens that are neither whitespace nor comments."""
        return [index for index, token in enumerate(self.tokens) if is_code(token)]

    def name(self, token: bytes) -> str:
        """Decode `token`, and remove its quotes if it is an identifier. A string keeps its quotes."""
        quoted = token[:1] == b"`" or (self.ansi and token[:1] == b'"')
        return unquoted(token, self.codec) if quoted else token.decode(self.codec, "replace")

    def title(self) -> ProgramTitle:
        """Return the kind and the name of the object that the statement creates. Both are "" if none."""
        words = [self.tokens[index] for index in self.code()]
        for index, word in enumerate(words[:-1]):
            if word.upper() not in _KINDS:
                continue
            fillers = {b"IF", b"NOT", b"EXISTS"}
            if word.upper() == b"PACKAGE":
                fillers.add(b"BODY")
            # The longest form has seven tokens: BODY IF NOT EXISTS schema . name
            rest = [part for part in words[index + 1 : index + 8] if part.upper() not in fillers]
            is_qualified = rest[1:2] == [b"."]
            name = rest[2] if is_qualified else rest[0]
            # The server prints these names in UTF-8, whatever the program was written in.
            return ProgramTitle(word.decode().lower(), unquoted(name))
        return ProgramTitle("", "")


def statements(text: bytes) -> Iterator[Statement]:
    """Split `text` into its programs and views. The first item is the header that precedes them."""
    statement = Statement()
    for unit in scan([unwrapped(text)]):
        # Each line of a comment may hold an invalid view.
        pieces = re.findall(rb".*\n", unit.data) if unit.kind is UnitKind.COMMENT else [unit.data]
        for data in pieces:
            if head := _HEAD.match(data):
                statement.tokens += tokens(head["before"] or b"")
                yield statement
                statement = _parse_statement(head, unit)
            else:
                statement.tokens += tokens(_ALTER_DATABASE.sub(rb"\1", data), unit.dialect)
    yield statement


def _parse_statement(head: re.Match[bytes], unit: Unit) -> Statement:
    """Tokenise the program or view in `unit`. `head` has matched its beginning, up to the definer."""
    dialect = Dialect() if unit.kind is UnitKind.COMMENT else unit.dialect
    user, host = head.group("user", "host")
    definer = None
    if user:
        definer = (unquoted(user), unquoted(host) if host else None)
    rest = head.string[head.end() :]
    body = rest.removesuffix(b"\n").rstrip(b";")
    delimiter = rest[len(body) :]
    before_delimiter = [head["head"], head["definer"], *tokens(body, dialect)]
    return Statement(
        codec=CODECS.get(dialect.charset, "utf-8"),
        ansi=dialect.ansi,
        definer=definer,
        tokens=before_delimiter + tokens(delimiter),
        end=len(before_delimiter),
    )


def definers_in(text: bytes) -> set[User]:
    """Return the definers of the programs and views in `text`: the accounts as which they run."""
    return {statement.definer for statement in statements(text) if statement.definer}


def kinds_in(text: bytes) -> set[str]:
    """Return the kinds of the programs in `text`, such as ``trigger``."""
    return {statement.title().kind for statement in statements(text) if statement.definer}


@dataclass(frozen=True, slots=True)
class Rewritten:
    """Rewritten programs or views, and what the user should know about them."""

    text: bytes
    #: The events that are disabled but may have been enabled in the source, each with its definer.
    events: Mapping[str, User | None]


@dataclass(frozen=True, slots=True)
class Rewrite:
    """The changes to make in stored programs and views.

    References to the schema `old` become references to `new`. `definers` maps accounts
    to their replacements. With `switch_off`, enabled events are disabled.
    """

    old: str = ""
    new: str = ""
    ignore_case: bool = False
    switch_off: bool = False
    definers: Mapping[User, User] = field(default_factory=dict)
    #: Whether an event is really enabled, by name. Applies to events that were dumped as DISABLE ON SLAVE.
    enabled: Mapping[str, bool] = field(default_factory=dict)

    def apply(self, text: bytes) -> Rewritten:
        """Replace the definers, the status of events and the schema's name in the programs or views."""
        output = []
        disabled_events = {}
        for statement in statements(text):
            if statement.definer and statement.definer in self.definers:
                statement.definer = self.definers[statement.definer]
                statement.tokens[_DEFINER_TOKEN] = encoded(account(*statement.definer))
            kind, name = statement.title()
            if kind == "event":
                is_off = _set_event_status(
                    statement, enabled=self.enabled.get(name), switch_off=self.switch_off
                )
                if is_off:
                    disabled_events[name] = statement.definer
            if self.old:
                self._rename_schema(statement)
            output += statement.tokens
        return Rewritten(b"".join(output), disabled_events)

    def _is_old_schema(self, name: str) -> bool:
        return name.lower() == self.old.lower() if self.ignore_case else name == self.old

    def _rename_schema(self, statement: Statement) -> None:
        """Replace the old schema with the new schema in the qualified names of `statement`, in place.

        A reference may remain in an ambiguous name, or in a string.
        """
        positions = statement.code()
        words = [statement.tokens[position].upper() for position in positions] + [b""] * _LOOKAHEAD
        mentions = [
            index
            for index, position in enumerate(positions)
            if self._is_old_schema(statement.name(statement.tokens[position]))
        ]
        # A mention without a dot after it shows that a table, alias or variable has the name of the schema.
        is_ambiguous = any(words[index + 1] != b"." for index in mentions)
        for index in mentions:
            starts_qualified_name = words[index + 1] == b"." and words[index - 1] != b"."
            if not starts_qualified_name:
                continue
            if not is_ambiguous or is_schema_qualifier(words, index):
                statement.tokens[positions[index]] = self._new_schema_token(statement)

    def _new_schema_token(self, program: Statement) -> bytes:
        """Return the quoted name of the new schema in the program's character set, or raise InvalidInput."""
        try:
            return identifier(self.new).encode(program.codec)
        except UnicodeEncodeError:
            raise InvalidInput(
                f"{' '.join(program.title())} is written in {program.codec}, which cannot express {self.new}",
                hint="give --as a name in ASCII",
                code="restore.name",
            ) from None


def is_schema_qualifier(words: list[bytes], index: int) -> bool:
    """Return whether the ``a.b`` at `index` certainly means ``schema.object``, and not ``table.column``.

    That is so after a keyword such as FROM, and in ``a.b.c``, ``a.b(...)`` and ``a.b FOR EACH``.
    """
    preceding = (word for word in reversed(words[:index]) if word != b"(")
    keywords = _BEFORE_BRACKET if words[index - 1] == b"(" else _BEFORE_OBJECT
    following = words[index + 3 : index + 5]
    # ON DUPLICATE KEY UPDATE is followed by an assignment to a column.
    if keywords.fullmatch(next(preceding, b"")) and following[0] != b"=":
        return True
    return following[0] in {b".", b"("} or following == [b"FOR", b"EACH"]


def _set_event_status(event: Statement, *, enabled: bool | None, switch_off: bool) -> bool:
    """Rewrite the status in a CREATE EVENT, which follows ``ON COMPLETION [NOT] PRESERVE``.

    With `switch_off`, ENABLE becomes DISABLE. A replica shows DISABLE ON SLAVE, which hides the real status:
    that becomes what `enabled` says, and stays if `enabled` is None (unknown).

    Return True if the event is now off but may have run in the source, so that the user can be told.
    """
    positions = event.code()
    words = [event.tokens[position] for position in positions]
    index = words.index(b"PRESERVE") + 1 if b"PRESERVE" in words else 0
    if switch_off and words[index] == b"ENABLE":
        event.tokens[positions[index]] = b"DISABLE"
        return True
    replicated = words[index : index + 2] == [b"DISABLE", b"ON"]
    if not replicated or enabled is None:
        return replicated
    event.tokens[positions[index] : positions[index + 2] + 1] = [b"ENABLE" if enabled else b"DISABLE"]
    return False
