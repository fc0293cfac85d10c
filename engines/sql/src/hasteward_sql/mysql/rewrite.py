"""Changes the stored programs and views of a dump for another place than they came from. Pure.

The text is read as the client reads it, so nothing inside a string or a comment is taken for a statement.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache

from hasteward import InvalidInput
from hasteward_sql.mysql.charsets import CODECS
from hasteward_sql.mysql.compatibility import unwrapped
from hasteward_sql.mysql.quoting import account, encoded, identifier
from hasteward_sql.mysql.rows import NAME
from hasteward_sql.mysql.views import LOST

#: user and host; a role of MariaDB has no host
User = tuple[str, str | None]

_QUOTED = rb'(?:%b|"(?:[^"]|"")*")' % NAME
#: these begin a line, and the dump program or `views` has written them
_OF_DUMP = (
    rb"^(?P<head>(?:%b)?(?:CREATE (?:OR REPLACE )?(?:ALGORITHM=\w+ )?|/\*!50013 )(?:DEFINER=|(?=SQL SEC)))"
    rb"(?P<user>%b)?(?:@(?P<host>%b))?"
    rb"|^(?:/\*!\d+ )?SET character_set_client += (?P<charset>@?\w+)"
    rb"|^/\*!\d+ SET sql_mode += (?P<mode>'[\w,]*'|@\w+)"
    rb"|^ALTER DATABASE (?P<altered>%b )(?=CHARACTER SET \w+ COLLATE \w+ ;)"
) % (re.escape(LOST.encode()), _QUOTED, _QUOTED, NAME)
#: first bytes of characters whose second byte may be that of a backslash
_FIRST_BYTES = {
    **dict.fromkeys(("sjis", "cp932"), rb"[\x81-\x9f\xe0-\xfc]"),
    **dict.fromkeys(("big5", "gbk", "gb18030"), rb"[\x81-\xfe]"),
}
_SKIPPED = re.compile(rb"\s|--|#|/\*")
_KINDS = {b"VIEW", b"TRIGGER", b"EVENT", b"PROCEDURE", b"FUNCTION", b"PACKAGE"}
#: after these, ``a.b`` is an object of schema ``a``, and not a column of table ``a``
_BEFORE_OBJECT = re.compile(
    rb"FROM|JOIN|STRAIGHT_JOIN|INTO|INSERT|REPLACE|UPDATE|IGNORE|TABLE|TRUNCATE|EXISTS|CALL|TRIGGER|FOR"
    rb"|NEXTVAL|LASTVAL|SETVAL"
)


@cache
def _token(charset: str, *, escapes: bool, ansi: bool) -> re.Pattern[bytes]:
    pair = _FIRST_BYTES[charset] + rb"[\x40-\xfe]|" if charset in _FIRST_BYTES else b""
    inner = pair + (rb"\\.|" if escapes else b"")
    double = rb'"(?:%b""|[^"])*+"' % (b"" if ansi else inner)
    comment = rb"/\*(?!M?!).*?\*/|(?:--(?=\s)|#)[^\n]*"
    words = rb"'(?:%b[^'])*+'|%b|%b|@[\w.$]*|[\w$\x80-\xff]+|\s+|." % (inner, double, NAME)
    return re.compile(b"|".join([_OF_DUMP, comment, words]), re.MULTILINE | re.DOTALL)


@dataclass(slots=True)
class Statement:
    """A program or a view, and the settings that follow it. Its second token is the definer, or empty."""

    codec: str = "utf-8"
    ansi: bool = False
    definer: User | None = None
    tokens: list[bytes] = field(default_factory=list)

    def code(self) -> list[int]:
        """The positions of the tokens that are neither space nor comment."""
        return [at for at, token in enumerate(self.tokens) if token and not _SKIPPED.match(token)]

    def name(self, token: bytes) -> str:
        """What a token names; a string stays in its quotes."""
        quoted = token[:1] == b"`" or (self.ansi and token[:1] == b'"')
        return (_unquoted(token) if quoted else token).decode(self.codec, "replace")

    def title(self) -> tuple[str, str]:
        """Its kind and its name."""
        words = [self.tokens[at] for at in self.code()]
        for at, word in enumerate(words[:-1]):
            if word.upper() in _KINDS:
                fillers = {b"IF", b"NOT", b"EXISTS", *([b"BODY"] if word.upper() == b"PACKAGE" else [])}
                rest = [part for part in words[at + 1 : at + 8] if part.upper() not in fillers]
                name = rest[2] if rest[1:2] == [b"."] else rest[0]
                # the server prints these names in UTF-8, whatever the program was written in
                return word.decode().lower(), _unquoted(name).decode(errors="replace")
        return "", ""


def _unquoted(name: bytes) -> bytes:
    quote = name[:1]
    return name[1:-1].replace(quote * 2, quote) if quote in {b"`", b'"'} else name


def statements(text: bytes) -> Iterator[Statement]:
    """What precedes the first program or view, then each of them."""
    text, at, charset, mode, one = unwrapped(text), 0, "", b"", Statement()
    while found := _token(charset, escapes=b"NO_BACKSLASH" not in mode, ansi=b"ANSI" in mode).match(text, at):
        at = found.end()
        charset = found["charset"].decode() if found["charset"] else charset
        mode = found["mode"] or mode
        if head := found["head"]:
            yield one
            codec = "utf-8" if head.startswith(b"--") else CODECS.get(charset, "utf-8")
            one = Statement(codec, b"ANSI" in mode, _definer(found), [head, found[0][len(head) :]])
        elif found["altered"]:
            # around a program whose schema had another collation; without a name it means the current schema
            one.tokens.append(b"ALTER DATABASE ")
        else:
            one.tokens.append(found[0])
    yield one


def _definer(head: re.Match[bytes]) -> User | None:
    user, host = (part and _unquoted(part).decode(errors="replace") for part in head.group("user", "host"))
    return None if user is None else (str(user), None if host is None else str(host))


def definers_in(text: bytes) -> set[User]:
    """The accounts as which these programs or views run."""
    return {one.definer for one in statements(text) if one.definer}


def kinds_in(text: bytes) -> set[str]:
    """The kinds of these programs, such as ``trigger``."""
    return {one.title()[0] for one in statements(text) if one.definer}


@dataclass(frozen=True, slots=True)
class Rewritten:
    """`events` were switched off, and have these definers. `unsure` may still refer to the old schema."""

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

    def apply(self, text: bytes) -> Rewritten:
        """Change programs or views."""
        parts, events, unsure = [], {}, []
        for one in statements(text):
            if one.definer and one.definer in self.definers:
                one.definer = self.definers[one.definer]
                one.tokens[1] = encoded(account(*one.definer))
            kind, name = one.title()
            if self.switch_off and kind == "event" and _switch_off(one):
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


def _switch_off(event: Statement) -> bool:
    """Returns whether it was on. A replica shows an event that runs on its source as DISABLE ON SLAVE."""
    code = event.code()
    words = [event.tokens[at] for at in code]
    status = words.index(b"PRESERVE") + 1 if b"PRESERVE" in words else 0
    if words[status] == b"ENABLE":
        event.tokens[code[status]] = b"DISABLE"
        return True
    return words[status : status + 2] == [b"DISABLE", b"ON"]
