"""Stored programs that were written in another character set than UTF-8. Pure.

A dump creates each in its own character set, as which the server has kept its body. But the server prints
what it has parsed (names, the comment, the type of a result) in UTF-8, so loading that as it is garbles them.
"""

from __future__ import annotations

import re

from hasteward_sql.mysql.rows import NAME, TEXT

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
_PROGRAM = re.compile(
    rb"^/\*!\d+ SET character_set_client += (\w+) \*/.*\n(?:(?:/\*!\d+ SET |DELIMITER ).*\n)*"
    rb'(CREATE DEFINER=(?:%b|"[^"]*"|@)+ )' % NAME,
    re.MULTILINE,
)
_QUOTED = rb'%b|%b|"[^"]*"' % (NAME, TEXT)
_EVENT = re.compile(rb"EVENT (?:%b|[^`'\"])*? DO " % _QUOTED)
_TRIGGER = re.compile(rb"TRIGGER (?:%b|[^`'\"])*? FOR EACH ROW " % _QUOTED)
_ROUTINE = re.compile(rb'(?:AGGREGATE )?(?:PROCEDURE|FUNCTION) (?:%b|"[^"]*"|[^(]+)(?=\()' % NAME)
_BRACKET = re.compile(rb"%b|/\*.*?\*/|(?:-- |#)[^\n]*|[()]" % _QUOTED, re.DOTALL)
_AFTER_PARAMETERS = re.compile(
    rb"(?: RETURNS? [^\n]*)?\n(?:    (?:[A-Z ]*SQL[A-Z ]*|DETERMINISTIC)\n)*(?:    COMMENT (?:%b)+\n)?" % TEXT
)


def in_own_charsets(programs: bytes, *, names_parsed: bool) -> bytes:
    """The `unwrapped` programs, each wholly in the character set that is set for it.

    `names_parsed` is for MySQL; MariaDB prints the names of routines and triggers as they were written.
    """
    parts, done = [], 0
    for found in () if programs.isascii() else _PROGRAM.finditer(programs):
        codec = CODECS.get(found[1].decode(), "utf-8")
        if codec == "utf-8":
            continue
        for begin, end in [found.span(2), *_parsed(programs, found.end(), names=names_parsed)]:
            try:
                recoded = programs[begin:end].decode().encode(codec)
            except UnicodeError:
                continue
            parts += [programs[done:begin], recoded]
            done = end
    return b"".join([*parts, programs[done:]])


def _parsed(programs: bytes, at: int, *, names: bool) -> list[tuple[int, int]]:
    """The parts in UTF-8 of the program whose kind stands at `at`."""
    if head := _EVENT.match(programs, at) or (names and _TRIGGER.match(programs, at)):
        return [head.span()]
    head = _ROUTINE.match(programs, at)
    if head is None:
        return []
    spans, depth = [head.span()] if names else [], 0
    for sign in _BRACKET.finditer(programs, head.end()):
        depth += (sign[0] == b"(") - (sign[0] == b")")
        if not depth:
            after = _AFTER_PARAMETERS.match(programs, sign.end())
            return [*spans, after.span()] if after else spans
    return spans
