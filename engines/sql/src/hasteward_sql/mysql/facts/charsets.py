"""Fixes the encoding of stored programs that were not written in UTF-8. Pure.

A dump creates each program in its own character set, in which the server has stored the body. But the server
prints what it has parsed (names, the comment, the result type) in UTF-8, so loading the dump unchanged would
garble those parts.
"""

from __future__ import annotations

import contextlib
import re

from hasteward_sql.mysql.facts.scanner import ANY_NAME, TEXT, Unit, scan, tokens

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
    """Return `unwrapped` programs, each encoded entirely in the character set that the dump sets for it.

    `names_parsed` is for MySQL, which prints the names of routines and triggers in UTF-8. MariaDB prints them
    as they were written.
    """
    if programs.isascii():
        return programs
    return b"".join(_recoded(unit, names_parsed=names_parsed) for unit in scan([programs]))


def _recoded(unit: Unit, *, names_parsed: bool) -> bytes:
    """Return the CREATE statement of a program encoded entirely in the program's own character set.

    The server prints the body in that character set, but the parts that it has parsed in UTF-8, so a load
    would garble these. With `names_parsed` (MySQL), they include the names of routines and triggers.
    """
    data = unit.data
    codec = CODECS.get(unit.dialect.charset, "utf-8")
    definer = _DEFINER.match(data)
    if codec == "utf-8" or definer is None:
        return data
    spans = [definer.span(), *_utf8_spans(unit, definer.end(), names_parsed=names_parsed)]
    for begin, end in reversed(spans):  # from the end, so that the other offsets stay valid
        with contextlib.suppress(UnicodeError):
            data = data[:begin] + data[begin:end].decode().encode(codec) + data[end:]
    return data


def _utf8_spans(program: Unit, start: int, *, names_parsed: bool) -> list[tuple[int, int]]:
    """Return the byte ranges of a program that the server has parsed, and therefore prints in UTF-8.

    `start` is the offset of the keyword EVENT, TRIGGER, PROCEDURE or FUNCTION. With `names_parsed` (MySQL),
    the names of routines and triggers are among these ranges.
    """
    data = program.data
    head = _EVENT.match(data, start)
    if head is None and names_parsed:
        head = _TRIGGER.match(data, start)
    if head:
        return [head.span()]
    head = _ROUTINE.match(data, start)
    if head is None:
        return []
    spans = [head.span()] if names_parsed else []
    # skip the parameters; the result type and the comment follow them
    depth = 0
    offset = head.end()
    for token in tokens(data[offset:], program.dialect):
        offset += len(token)
        depth += {b"(": 1, b")": -1}.get(token, 0)
        if depth == 0:
            after = _AFTER_PARAMETERS.match(data, offset)
            return [*spans, after.span()] if after else spans
    return spans
