"""What a newer release does differently with a statement that an older one has logged. Pure.

Where no setting brings the old behaviour back (see `release_settings`), the statement is rewritten to mean
what it meant. Where that is impossible too, its event is marked, and its tables are in doubt.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from hasteward_sql.mysql.collect.client import Flavour, release
from hasteward_sql.mysql.facts.scanner import is_code, tokens
from hasteward_sql.mysql.recovery.binlog.log_events import COMPRESSED, FORMAT, QUERY, Difference, LogEvent
from hasteward_sql.mysql.recovery.parsing.table_access import QUALIFIED

_WORD_START, _WORD_END = rb"(?<![\w$@\x80-\xff])", rb"(?![\w$\x80-\xff])"
_TABLE_DDL = rb"\s*(?:CREATE|ALTER)\s+(?:(?:OR\s+REPLACE|TEMPORARY|ONLINE|IGNORE)\s+)*TABLE\b"
#: The first two alternatives pass over the REFERENCES of a FOREIGN KEY clause.
_REFERENCES = re.compile(
    rb"(?is)\bDROP\s+FOREIGN\s+KEY\b|\bFOREIGN\s+KEY\b.*?\bREFERENCES\b"
    rb"|(?P<inline>(?<!\.)%bREFERENCES%b\s*%b(?:\s*\([^)]*\))?(?:\s*MATCH\s+\w+)?"
    rb"(?:\s*ON\s+(?:DELETE|UPDATE)\s+(?:(?:SET|NO)\s+)?\w+)*)" % (_WORD_START, _WORD_END, QUALIFIED)
)
#: the times that only the unsigned TIMESTAMP of MariaDB 11.5 holds, roughly
_LATE_DATE = re.compile(rb"""['"](?:203[89]|20[4-9]\d|210[0-6])-\d""")
_UNIX_TIME = re.compile(rb"(?i)\bFROM_UNIXTIME\s*\(\s*(\d{10})\b")
_CONVERTS_TIME = re.compile(rb"(?i)\b(?:UNIX_TIMESTAMP|CONVERT_TZ)\s*\(\s*[^\s)]")
_IGNORES_ERRORS = re.compile(rb"(?i)\s*(?:INSERT|UPDATE)\s+(?:\w+_PRIORITY\s+)?IGNORE\b")
_UNNAMED_KEY = re.compile(rb"(?i)(?:[(,]|\bADD\b|\bCONSTRAINT\b)\s*FOREIGN\s+KEY\s*\(")
#: STRICT_TRANS_TABLES and STRICT_ALL_TABLES in the logged sql_mode
_STRICT = 3 << 21


class _Statement(NamedTuple):
    """A logged statement. `code` is as long as `text`, and hides comments and what is in quotes."""

    text: bytes
    code: bytes
    sql_mode: int

    @classmethod
    def of(cls, event: LogEvent, text: bytes) -> _Statement:
        return cls(text, b"".join(map(_masked, tokens(text, event.dialect))), event.sql_mode)

    def replaced(self, matches: Iterable[re.Match[bytes]], template: bytes) -> bytes:
        """Return the text with these matches of `code` replaced by a template of `re.Match.expand`."""
        parts, at = [], 0
        for match in matches:
            parts += [self.text[at : match.start()], match.expand(template)]
            at = match.end()
        return b"".join([*parts, self.text[at:]])


class _ReleaseChange(NamedTuple):
    """A change of behaviour in the release `since`. It concerns only statements in which `hint` is found.

    `rewrite` returns a statement's equivalent. If `differs` holds, there is none, for this `reason`.
    """

    flavour: Flavour
    since: tuple[int, ...]
    hint: re.Pattern[bytes]
    rewrite: Callable[[_Statement], bytes] | None = None
    differs: Callable[[_Statement], object] | None = None
    reason: str = ""


def _masked(token: bytes) -> bytes:
    if not is_code(token):
        return b" " * len(token)
    if len(token) > 1 and token.startswith((b"`", b"'", b'"')):
        return token[:1] + b"_" * (len(token) - 2) + token[:1]
    return token


def _reserved(flavour: Flavour, since: tuple[int, ...], words: bytes) -> _ReleaseChange:
    """Return the change that has reserved these words. Before, they could only be names, so quote them."""
    word = re.compile(rb"(?i)%b(?:%b)%b" % (_WORD_START, words, _WORD_END))
    return _ReleaseChange(
        flavour, since, word, lambda statement: statement.replaced(word.finditer(statement.code), rb"`\g<0>`")
    )


def _retyped(flavour: Flavour, since: tuple[int, ...], function: str) -> _ReleaseChange:
    """Return the change of a function's type, which CREATE TABLE ... SELECT gives to a column."""
    call = rb"\b%b\s*\(" % function.encode()
    copy = re.compile(rb"(?is)%b.*?\bSELECT\b(?:(?!\bFROM\b).)*?%b" % (_TABLE_DDL, call))
    return _ReleaseChange(
        flavour,
        since,
        re.compile(rb"(?i)" + call),
        differs=lambda statement: copy.match(statement.code),
        reason=f"created it from {function}(), which has another type",
    )


def _built_in(flavour: Flavour, since: tuple[int, ...], functions: bytes) -> _ReleaseChange:
    """Return the change that has built in these functions. They hide stored functions of the same name."""
    call = re.compile(rb"(?i)(?<!\.)%b(?:%b)\s*\(" % (_WORD_START, functions))
    return _ReleaseChange(
        flavour,
        since,
        call,
        differs=lambda statement: call.search(statement.code),
        reason="wrote it with a stored function whose name is built in",
    )


def _without_inline_references(statement: _Statement) -> bytes:
    """Remove REFERENCES from the definitions of columns, where MySQL 8 has ignored it."""
    if not re.match(rb"(?i)" + _TABLE_DDL, statement.code):
        return statement.text
    return statement.replaced(
        (match for match in _REFERENCES.finditer(statement.code) if match["inline"]), b""
    )


def _without_flush_hosts(statement: _Statement) -> bytes:
    """Flush the counters in place of the host cache. Neither holds data."""
    if not re.match(rb"(?i)\s*FLUSH\b(?!\s+TABLES?\b)", statement.code):
        return statement.text
    return statement.replaced(re.finditer(rb"(?i)\bHOSTS\b", statement.code), b"STATUS")


def _has_late_time(statement: _Statement) -> bool:
    """Return whether a literal time after 2038 may have become zero or NULL. Strict mode has refused it."""
    if any(2**31 <= int(seconds) < 2**32 for seconds in _UNIX_TIME.findall(statement.code)):
        return True
    is_lenient = not statement.sql_mode & _STRICT or _IGNORES_ERRORS.match(statement.code)
    return bool(_LATE_DATE.search(statement.text) and (is_lenient or _CONVERTS_TIME.search(statement.code)))


def _has_unnamed_key(statement: _Statement) -> bool:
    """Return whether a statement leaves it to the server to name a foreign key."""
    return (
        bool(_UNNAMED_KEY.search(statement.code)) or _without_inline_references(statement) != statement.text
    )


_CHANGES = (
    _reserved(Flavour.MARIADB, (11, 3), rb"sql_after_gtids|sql_before_gtids"),
    _reserved(Flavour.MARIADB, (11, 7), rb"vector"),
    _reserved(Flavour.MARIADB, (12, 0), rb"st_collect"),
    _reserved(Flavour.MARIADB, (12, 3), rb"conversion|to_date"),
    # A name between two dollar signs now opens a string.
    _reserved(Flavour.MYSQL, (8, 1), rb"manual|parallel|qualify|tablesample|\$\w*\$[\w$]*"),
    _reserved(Flavour.MYSQL, (9, 2), rb"library"),
    _reserved(Flavour.MYSQL, (9, 4), rb"external"),
    _reserved(Flavour.MYSQL, (9, 6), rb"sets"),
    _ReleaseChange(Flavour.MYSQL, (8, 3), re.compile(rb"(?i)\bHOSTS\b"), _without_flush_hosts),
    _ReleaseChange(Flavour.MYSQL, (9, 0), re.compile(rb"(?i)\bREFERENCES\b"), _without_inline_references),
    _retyped(Flavour.MARIADB, (11, 7), "FROM_UNIXTIME"),
    _retyped(Flavour.MYSQL, (8, 1), "YEAR"),
    _built_in(Flavour.MARIADB, (11, 0), rb"format_pico_time"),
    _built_in(Flavour.MARIADB, (11, 1), rb"json_schema_valid"),
    _built_in(
        Flavour.MARIADB, (11, 2), rb"json_(?:array_intersect|key_value|object_(?:filter_keys|to_array))"
    ),
    _built_in(Flavour.MARIADB, (11, 3), rb"kdf"),
    _built_in(Flavour.MARIADB, (11, 8), rb"format_bytes|vec_(?:distance\w*|fromtext|totext)"),
    _built_in(Flavour.MARIADB, (12, 2), rb"to_number|trunc"),
    _ReleaseChange(
        Flavour.MARIADB,
        (11, 5),
        re.compile(rb"%b|(?i:FROM_UNIXTIME)" % _LATE_DATE.pattern),
        differs=_has_late_time,
        reason="wrote it with a time after 2038, which a TIMESTAMP can hold",
    ),
    _ReleaseChange(
        Flavour.MARIADB,
        (11, 5),
        re.compile(rb"(?i)\brow_end\b"),
        differs=lambda statement: re.search(rb"(?i)\bSELECT\b", statement.code),
        reason="wrote it from ROW_END, which is 2106 for current rows",
    ),
    _ReleaseChange(
        Flavour.MARIADB,
        (12, 1),
        re.compile(rb"(?i)\bREFERENCES\b"),
        differs=_has_unnamed_key,
        reason="gave it a foreign key without a name, which is named differently",
    ),
)


def as_written(events: Iterable[LogEvent], flavour: Flavour, version: str) -> Iterator[LogEvent]:
    """Yield the events so that a server of `version` does what the server did that wrote their file."""
    replaying = release(version)
    changes: list[_ReleaseChange] = []
    for event in events:
        if event.kind == FORMAT:
            writing = release(event.server_version)
            changes = [
                change
                for change in _CHANGES
                if change.flavour is flavour and writing < change.since <= replaying
            ]
        # The server words a logged LOAD DATA itself, with quoted names.
        yield _adapted(event, changes) if changes and event.kind in {QUERY, COMPRESSED} else event


def _adapted(event: LogEvent, changes: Iterable[_ReleaseChange]) -> LogEvent:
    head, _, text = event.statement()
    for change in changes:
        if not change.hint.search(text):
            continue
        statement = _Statement.of(event, text)
        if change.differs and change.differs(statement):
            since = ".".join(map(str, change.since))
            event = event._replace(difference=Difference(f"{change.reason} since {change.flavour} {since}"))
        if change.rewrite and (text := change.rewrite(statement)) != statement.text:
            event = event.changed(head + text, QUERY)
    return event
