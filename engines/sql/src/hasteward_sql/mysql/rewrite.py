"""Changes the stored programs and views of a dump for another place than they came from. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

from hasteward import InvalidInput
from hasteward_sql.mysql.charsets import CODECS
from hasteward_sql.mysql.compatibility import unwrapped
from hasteward_sql.mysql.quoting import account, encoded, identifier
from hasteward_sql.mysql.scanner import ANY_NAME, NAME, Dialect, Kind, Unit, is_code, scan, tokens, unquoted
from hasteward_sql.mysql.views import LOST

#: user and host; a role of MariaDB has no host
User = tuple[str, str | None]

#: as the dump program or `views` writes it; mysqldump has a line `before` the definer of a view
_HEAD = re.compile(
    rb"(?P<before>/\*!50001 CREATE ALGORITHM=\w+ \*/\n)?"
    rb"(?P<head>(?:%b)?(?:CREATE (?:OR REPLACE )?(?:ALGORITHM=\w+ )?|/\*!50013 )(?:DEFINER=|(?=SQL SEC)))"
    rb"(?P<definer>(?<==)(?P<user>%b)(?:@(?P<host>%b))?|)" % (re.escape(LOST.encode()), ANY_NAME, ANY_NAME)
)
#: around a program whose schema had another collation; without a name it means the current schema
_ALTERED = re.compile(rb"\A(ALTER DATABASE )%b (?=CHARACTER SET \w+ COLLATE \w+ ;)" % NAME)
_KINDS = {b"VIEW", b"TRIGGER", b"EVENT", b"PROCEDURE", b"FUNCTION", b"PACKAGE"}
#: after these, ``a.b`` is an object of schema ``a``, and not a column of table ``a``
_BEFORE_OBJECT = re.compile(
    rb"FROM|JOIN|STRAIGHT_JOIN|INTO|INSERT|REPLACE|UPDATE|IGNORE|TABLE|TRUNCATE|EXISTS|CALL|TRIGGER|FOR"
    rb"|NEXTVAL|LASTVAL|SETVAL"
)


@dataclass(slots=True)
class Statement:
    """A program or a view, and the settings that follow it. Its second token is the definer, or empty."""

    codec: str = "utf-8"
    ansi: bool = False
    definer: User | None = None
    tokens: list[bytes] = field(default_factory=list)
    #: the position of its delimiter
    end: int = 0

    def code(self) -> list[int]:
        """The positions of the tokens that are neither space nor comment."""
        return [at for at, token in enumerate(self.tokens) if is_code(token)]

    def name(self, token: bytes) -> str:
        """What a token names; a string stays in its quotes."""
        quoted = token[:1] == b"`" or (self.ansi and token[:1] == b'"')
        return unquoted(token, self.codec) if quoted else token.decode(self.codec, "replace")

    def title(self) -> tuple[str, str]:
        """Its kind and its name."""
        words = [self.tokens[at] for at in self.code()]
        for at, word in enumerate(words[:-1]):
            if word.upper() in _KINDS:
                fillers = {b"IF", b"NOT", b"EXISTS", *([b"BODY"] if word.upper() == b"PACKAGE" else [])}
                rest = [part for part in words[at + 1 : at + 8] if part.upper() not in fillers]
                name = rest[2] if rest[1:2] == [b"."] else rest[0]
                # the server prints these names in UTF-8, whatever the program was written in
                return word.decode().lower(), unquoted(name)
        return "", ""


def statements(text: bytes) -> Iterator[Statement]:
    """What precedes the first program or view, then each of them."""
    one = Statement()
    for unit in scan([unwrapped(text)]):
        for data in re.findall(rb".*\n", unit.data) if unit.kind is Kind.COMMENT else [unit.data]:
            if head := _HEAD.match(data):
                one.tokens += tokens(head["before"] or b"")
                yield one
                one = _begun(head, unit)
            else:
                one.tokens += tokens(_ALTERED.sub(rb"\1", data), unit.dialect)
    yield one


def _begun(head: re.Match[bytes], unit: Unit) -> Statement:
    dialect = Dialect() if unit.kind is Kind.COMMENT else unit.dialect
    user, host = head.group("user", "host")
    rest = head.string[head.end() :]
    body = rest.removesuffix(b"\n").rstrip(b";")
    own = [head["head"], head["definer"], *tokens(body, dialect)]
    return Statement(
        CODECS.get(dialect.charset, "utf-8"),
        dialect.ansi,
        (unquoted(user), unquoted(host) if host else None) if user else None,
        own + tokens(rest[len(body) :]),
        len(own),
    )


def definers_in(text: bytes) -> set[User]:
    """The accounts as which these programs or views run."""
    return {one.definer for one in statements(text) if one.definer}


def kinds_in(text: bytes) -> set[str]:
    """The kinds of these programs, such as ``trigger``."""
    return {one.title()[0] for one in statements(text) if one.definer}


@dataclass(frozen=True, slots=True)
class Rewritten:
    """`events`, with their definers, are off and may have been on. `unsure` may still name the old schema."""

    text: bytes
    events: Mapping[str, User | None]
    unsure: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Rewrite:
    """What to change: the schema `old`, which has `tables`, becomes `new`, and `definers` are replaced."""

    old: str = ""
    new: str = ""
    tables: Collection[str] = ()
    ignore_case: bool = False
    switch_off: bool = False
    definers: Mapping[User, User] = field(default_factory=dict)
    #: for events that say DISABLE ON SLAVE; see `events`
    enabled: Mapping[str, bool] = field(default_factory=dict)

    def apply(self, text: bytes) -> Rewritten:
        """Change programs or views."""
        parts, events, unsure = [], {}, []
        for one in statements(text):
            if one.definer and one.definer in self.definers:
                one.definer = self.definers[one.definer]
                one.tokens[1] = encoded(account(*one.definer))
            kind, name = one.title()
            if kind == "event" and _set_status(
                one, enabled=self.enabled.get(name), switch_off=self.switch_off
            ):
                events[name] = one.definer
            if self.old and not self._rename(one) and kind != "view":
                unsure.append(f"{kind} {name}")
            parts += one.tokens
        return Rewritten(b"".join(parts), events, tuple(unsure))

    def _is_old(self, name: str) -> bool:
        return name.lower() == self.old.lower() if self.ignore_case else name == self.old

    def _rename(self, one: Statement) -> bool:
        """Returns False if the old schema may still be named, for example in a string that is prepared."""
        code = one.code()
        words = [*(one.tokens[at].upper() for at in code), *[b""] * 4]
        named = [n for n, at in enumerate(code) if self._is_old(one.name(one.tokens[at]))]
        # a table, an alias or a variable may have the name of the schema
        ambiguous = any(words[n + 1] != b"." for n in named)
        sure = True
        for n in named:
            if words[n + 1] != b"." or words[n - 1] == b".":
                continue
            if not ambiguous or _names_object(words, n):
                one.tokens[code[n]] = self._new(one)
            elif one.name(one.tokens[code[n + 2]]) in self.tables:
                sure = False
        in_text = re.compile(rf"\b{re.escape(self.old)}[`\"]?\.", re.IGNORECASE if self.ignore_case else 0)
        strings = (token for token in one.tokens if token[:1] in {b"'", b'"'})
        return sure and not any(in_text.search(text.decode(one.codec, "replace")) for text in strings)

    def _new(self, one: Statement) -> bytes:
        try:
            return identifier(self.new).encode(one.codec)
        except UnicodeEncodeError:
            raise InvalidInput(
                f"{' '.join(one.title())} is written in {one.codec}, which cannot express {self.new}",
                hint="give --as a name in ASCII",
                code="restore.name",
            ) from None


def _names_object(words: list[bytes], at: int) -> bool:
    before = next((word for word in reversed(words[:at]) if word != b"("), b"")
    after = words[at + 3 : at + 5]
    return bool(_BEFORE_OBJECT.fullmatch(before)) or after[0] in {b".", b"("} or after == [b"FOR", b"EACH"]


def _set_status(event: Statement, *, enabled: bool | None, switch_off: bool) -> bool:
    """Returns whether the event is off now, although it may have been on."""
    code = event.code()
    words = [event.tokens[at] for at in code]
    status = words.index(b"PRESERVE") + 1 if b"PRESERVE" in words else 0
    if switch_off and words[status] == b"ENABLE":
        event.tokens[code[status]] = b"DISABLE"
        return True
    replicated = words[status : status + 2] == [b"DISABLE", b"ON"]
    if not replicated or enabled is None:
        return replicated
    event.tokens[code[status] : code[status + 2] + 1] = [b"ENABLE" if enabled else b"DISABLE"]
    return False
