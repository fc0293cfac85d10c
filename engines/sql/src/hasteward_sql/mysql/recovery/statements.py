"""What a logged statement does, and to what. No literal of it is returned. Pure."""

from __future__ import annotations

import re

from hasteward_sql.mysql.scanner import ANY_NAME, NAME, TEXT, unquoted

_QUOTED_NAME = rb'%b|"(?:[^"\\]|\\.)*"' % NAME
_LITERAL = rb"%b|'.*|\b(?:0x\w+|\d+)\b" % TEXT
#: of an executable comment, only the brackets
_COMMENT = rb"/\*M?!\d*|\*/|/\*.*?\*/|(?:--\s|#)[^\n]*"
_NOISE = re.compile(rb"(?s)(%b)|(%b)|%b" % (_QUOTED_NAME, _LITERAL, _COMMENT))
_TABLE = rb"(?:(%b)\s*\.\s*)?(%b)" % (ANY_NAME, ANY_NAME)
#: what may precede the verb
PREFIX = rb"\s*(?:SET\s+STATEMENT\b.*?\bFOR\s+)?(?:ANALYZE\s+)?"
_VERB = (
    rb"UPDATE|DELETE|TRUNCATE|ALTER(?=(?:\s+(?:ONLINE|IGNORE))*\s+TABLE\b)|"
    rb"(?:DROP|CREATE(?:\s+OR\s+REPLACE)?)\s+(?:TABLE|DATABASE|SCHEMA|SEQUENCE|VIEW)"
)
#: ONLINE, QUICK and HISTORY can also be a table's name
_MODIFIER = (
    rb"TABLE|FROM|IGNORE|LOW_PRIORITY|IF|NOT|EXISTS|(?:ONLINE|QUICK|HISTORY)(?=\s+(?:FROM|IGNORE|TABLE)\b)"
)
_TABLES = rb"%b(?:\s*,\s*%b)*" % (_TABLE, _TABLE)
_ACTION = re.compile(rb"(?is)%b(%b)\b(?:\s*\b(?:%b)\b)*[\s(]*(%b)" % (PREFIX, _VERB, _MODIFIER, _TABLES))
_LOSING = re.compile(
    rb"(?i)\b(?:TRUNCATE(?=\s+PARTITION)|DROP)\b(?!\s+(?:FOREIGN|PRIMARY|INDEX|KEY|CONSTRAINT|CHECK|DEFAULT)\b)"
)
_READ = 64 * 1024


def outline(text: bytes, length: int = _READ) -> bytes:
    """Its beginning without comments, and with ``?`` for numbers and for what is in single quotes."""
    return _NOISE.sub(lambda found: found[1] or (b"?" if found[2] else b" "), text[:length])


def effects(selected: bytes, outlined: bytes) -> list[tuple[str, str, str]]:
    """Action, schema and table ("" for a whole schema) of what it creates, drops or overwrites."""
    if not (found := _ACTION.match(outlined)):
        return []
    action = " ".join(found[1].decode().upper().split()).replace("SCHEMA", "DATABASE")
    if action == "ALTER":
        if not (losing := _LOSING.search(outlined, found.end())):
            return []
        action = f"ALTER TABLE {losing[0].decode().upper()}"
    alias = rb"(?i)(?:FROM|JOIN|,)\s*%b\s+(?:AS\s+)?" % _TABLE
    if (
        action == "DELETE"
        and b"FROM" not in found[0].upper()
        and (real := re.search(alias + re.escape(found[2]) + rb"(?!\w)", outlined))
    ):
        return [(action, unquoted(real[1] or selected), unquoted(real[2]))]
    if action.endswith("DATABASE"):
        return [(action, unquoted(found[2]), "")]
    return [
        (action, unquoted(schema or selected), unquoted(name))
        for schema, name in re.findall(_TABLE, found[2])
    ]
