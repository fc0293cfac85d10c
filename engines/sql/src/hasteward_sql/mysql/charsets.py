"""Stored programs that were written in another character set than UTF-8. Pure.

A dump creates each in its own character set, as which the server has kept its body. But the server prints
what it has parsed (names, the comment, the type of a result) in UTF-8, so loading that as it is garbles them.
"""

from __future__ import annotations

import contextlib
import re

from hasteward_sql.mysql.scanner import ANY_NAME, TEXT, Unit, scan, tokens

#: Python's codecs for a server's character sets
CODECS = {
    **{name: name for name in ("cp850", "cp852", "cp866", "cp932", "cp1250", "cp1251", "cp1256", "cp1257")},
    **{
        name: name
        for name in ("big5", "euckr", "gb2312", "gb18030", "gbk", "greek", "hebrew", "sjis", "ujis")
    },
    "koi8r": "koi8_r",
    "koi8u": "koi8_u",
    "latin1": "cp1252",
    "latin2": "iso8859_2",
    "latin5": "iso8859_9",
    "latin7": "iso8859_13",
    "utf8": "utf-8",
    "utf8mb3": "utf-8",
    "utf8mb4": "utf-8",
}
_DEFINER = re.compile(rb"CREATE DEFINER=(?:%b|@)+ " % ANY_NAME)
_EVENT = re.compile(rb"EVENT (?>%b|%b|.)*? DO " % (ANY_NAME, TEXT), re.DOTALL)
_TRIGGER = re.compile(rb"TRIGGER (?>%b|.)*? FOR EACH ROW " % ANY_NAME, re.DOTALL)
_ROUTINE = re.compile(rb"(?:AGGREGATE )?(?:PROCEDURE|FUNCTION) %b(?=\()" % ANY_NAME)
_AFTER_PARAMETERS = re.compile(
    rb"(?: RETURNS? [^\n]*)?\n(?:    (?:[A-Z ]*SQL[A-Z ]*|DETERMINISTIC)\n)*(?:    COMMENT %b\n)?" % TEXT
)


def in_own_charsets(programs: bytes, *, names_parsed: bool) -> bytes:
    """The `unwrapped` programs, each wholly in the character set that is set for it.

    `names_parsed` is for MySQL; MariaDB prints the names of routines and triggers as they were written.
    """
    if programs.isascii():
        return programs
    return b"".join(_recoded(unit, names=names_parsed) for unit in scan([programs]))


def _recoded(unit: Unit, *, names: bool) -> bytes:
    data, codec = unit.data, CODECS.get(unit.dialect.charset, "utf-8")
    if codec != "utf-8" and (definer := _DEFINER.match(data)):
        for begin, end in reversed([definer.span(), *_parsed(unit, definer.end(), names=names)]):
            with contextlib.suppress(UnicodeError):
                data = data[:begin] + data[begin:end].decode().encode(codec) + data[end:]
    return data


def _parsed(program: Unit, at: int, *, names: bool) -> list[tuple[int, int]]:
    """The parts in UTF-8 of the program whose kind stands at `at`."""
    data = program.data
    if head := _EVENT.match(data, at) or (names and _TRIGGER.match(data, at)):
        return [head.span()]
    head = _ROUTINE.match(data, at)
    if head is None:
        return []
    spans, depth, at = [head.span()] if names else [], 0, head.end()
    for token in tokens(data[at:], program.dialect):
        depth, at = depth + (token == b"(") - (token == b")"), at + len(token)
        if not depth:
            after = _AFTER_PARAMETERS.match(data, at)
            return [*spans, after.span()] if after else spans
    return spans
