"""What a logged statement does, and to what. No literal of it is returned. Pure."""

from __future__ import annotations

import re

from hasteward_sql.mysql.facts.scanner import ANY_NAME, NAME, TEXT, unquoted

_QUOTED_NAME = rb'%b|"(?:[^"\\]|\\.)*"' % NAME
_LITERAL = rb"%b|'.*|(?<!\$)\b(?:0x\w+|\d+)\b(?!\$)" % TEXT
#: of an executable comment, only the brackets
_COMMENT = rb"/\*M?!\d*|\*/|/\*.*?\*/|(?:--\s|#)[^\n]*"
_NOISE = re.compile(rb"(?s)(%b)|(%b)|%b" % (_QUOTED_NAME, _LITERAL, _COMMENT))
_TABLE = rb"(?:(%b)\s*\.\s*)?(%b)" % (ANY_NAME, ANY_NAME)
#: the white space and comments with which raw SQL may begin
COMMENTS = rb"(?>(?:\s|/\*(?!M?!).*?\*/|(?:--\s|#)[^\n]*)*)"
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


def outline(text: bytes, length: int = _READ, *, keep_numbers: bool = False) -> bytes:
    """Return the first `length` bytes of SQL without comments, and with ``?`` for numbers and 'strings'."""
    return _NOISE.sub(_token_or_number if keep_numbers else _outline_token, text[:length])


def _token_or_number(match: re.Match[bytes]) -> bytes:
    return match[0] if match[0].isdigit() else _outline_token(match)


def _outline_token(match: re.Match[bytes]) -> bytes:
    """Keep a quoted name, and replace a literal by ``?`` and a comment by a space."""
    quoted_name, literal = match[1], match[2]
    if quoted_name:
        return quoted_name
    return b"?" if literal else b" "


def effects(selected: bytes, outlined: bytes) -> list[tuple[str, str, str]]:
    """Return (action, schema, table) for each object that a statement creates, drops or overwrites.

    The table is "" for a whole schema. `selected` is the default schema; `outlined` comes from `outline`.
    """
    match = _ACTION.match(outlined)
    if not match:
        return []
    verb, names = match[1], match[2]
    action = " ".join(verb.decode().upper().split()).replace("SCHEMA", "DATABASE")
    if action == "ALTER":
        destructive_clause = _LOSING.search(outlined, match.end())
        if not destructive_clause:
            return []
        action = f"ALTER TABLE {destructive_clause[0].decode().upper()}"
    if action == "DELETE" and b"FROM" not in match[0].upper():
        # In "DELETE o FROM orders o", the name is an alias.
        before_alias = rb"(?i)(?:FROM|JOIN|,)\s*%b\s+(?:AS\s+)?" % _TABLE
        table = re.search(before_alias + re.escape(names) + rb"(?!\w)", outlined)
        if table:
            return [(action, unquoted(table[1] or selected), unquoted(table[2]))]
    if action.endswith("DATABASE"):
        return [(action, unquoted(names), "")]
    tables = re.findall(_TABLE, names)
    return [(action, unquoted(schema or selected), unquoted(name)) for schema, name in tables]
