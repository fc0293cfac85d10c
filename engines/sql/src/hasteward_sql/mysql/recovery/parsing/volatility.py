"""Finds the expressions whose result the binary log does not hold. Pure.

The log has a statement's time, time zone, schema and connection id, so NOW() and the like replay exactly.
It has the seed of RAND() and the user variables of a write, but in row format not those of an ALTER TABLE.
"""

from __future__ import annotations

import re

from hasteward_sql.mysql.facts.scanner import ANY_NAME, NAME, unquoted

_FUNCTIONS = (
    rb"uuid(?:_short|_v4|_v7)?|sys_guid|sysdate|random_bytes|load_file|nextval|lastval|found_rows|row_count"
    rb"|get_lock|release_lock|is_free_lock|is_used_lock"
)
#: The format MIXED logs these as statements, although they depend on the order in which rows are read, on
#: chance, or on the statistics of a full-text index.
_UNNOTICED = (
    rb"(?<![\w$.@])(?:row_number|rownum|ntile|lag|lead|(?:first|last|nth|any)_value|encrypt|against)\s*\("
    rb"|\brows\s+(?:between|unbounded\s+preceding|\S+\s+preceding)\b"
)
#: USER and VERSION are also common names of tables, which a list of columns may follow
_CALL = (
    rb"(?<![\w$.@])(?:(?:%b)\s*\(|(?:(?:session_|system_)?user|version)\s*\(\s*\)"
    rb"|current_(?:user|role)\b|(?:next|previous)\s+value\s+for\b)" % _FUNCTIONS
)
_VARIABLE = (
    rb"@@(?!(?:session\.|local\.)?(?:time_zone|timestamp|sql_mode|character_set_|collation_|auto_increment_"
    rb"|foreign_key_checks|unique_checks|identity|last_insert_id|insert_id|lc_time_names|pseudo_thread_id"
    rb"|sql_auto_is_null))[\w.]+"
)
_IN_WRITE = re.compile(rb"(?i)%b|%b|%b" % (_CALL, _VARIABLE, _UNNOTICED))
#: an assignment to a user variable within an expression, which counts or sums rows in their order
_ASSIGNMENT = re.compile(rb"@\s*[\w$.]+\s*:=")
_IN_DEFAULT = re.compile(rb"(?i)%b|%b|\brand\s*\(|(?<!@)@\w+|\bnextval\b" % (_CALL, _VARIABLE))
_HINT = re.compile(
    rb"%b|(?:user|version|rand|row_number|rownum|ntile|lag|lead|_value|encrypt|against)\s*\(|current_[ur]"
    rb"|value\s+for|limit|fetch|preceding|following|@@|:=|_schema|(?:sys|mysql)[`\"\s]*\." % _FUNCTIONS
)
_QUOTED = re.compile(rb'%b|"(?:[^"\\]|\\.)*"' % NAME)
_NAMED_TABLE = re.compile(rb"(?i)\b(?:(?:INSERT|REPLACE|IGNORE|INTO|REFERENCES)\s+)+\w+")
_ADDED = re.compile(rb"(?i)\s*ADD\b\s*(?:COLUMN\b\s*)?(?:IF\s+NOT\s+EXISTS\s*)?(%b)?" % ANY_NAME)
_REDEFINED = re.compile(
    rb"(?i)\s*(?:ALTER|MODIFY|CHANGE)\b\s*(?:COLUMN\b\s*)?(?:IF\s+EXISTS\s*)?(%b)" % ANY_NAME
)


def keywords(outlined: bytes) -> bytes:
    """Return outlined SQL in upper case and without quoted names, so that it can be searched for keywords."""
    return _QUOTED.sub(b" _ ", outlined).upper()


def may_be_volatile(text: bytes) -> bool:
    """Return whether raw SQL may be non-deterministic. This quick test spares most statements the parsing."""
    return bool(_HINT.search(text.lower()))


def volatile_call(outlined: bytes) -> str:
    """Return the first function or variable whose value the log does not hold, such as UUID(), or ""."""
    return _first_expression(_IN_WRITE, keywords(outlined))


def volatile_write(outlined: bytes) -> str:
    """Return why a write may replay differently, or ""."""
    words = keywords(outlined)
    # The text does not tell whether an order has ties.
    if re.search(rb"(?<![.@])\b(?:LIMIT|FETCH\s+(?:FIRST|NEXT))\b", words):
        return "LIMIT"
    if _ASSIGNMENT.search(words):
        return "a user variable that changes from row to row"
    if re.search(rb"\bRAND\s*\(", words) and re.search(rb"\A(?:UPDATE|DELETE)\b|\bSELECT\b", words):
        return "RAND() on rows in no fixed order"
    return _first_expression(_IN_WRITE, words)


def volatile_default(definition: bytes) -> str:
    """Return the function or variable in a column's default whose value the log does not hold, or ""."""
    return _first_expression(_IN_DEFAULT, keywords(definition).partition(b"DEFAULT")[2])


def volatile_columns(clauses: list[bytes]) -> dict[str, str]:
    """Return the columns that an ALTER TABLE adds and fills non-deterministically, each with the cause.

    The name is "" for columns that are added as a list. A new default of an existing column fills no row.
    """
    statement = keywords(b",".join(clauses))
    # A single mention adds a primary key without dropping one, so the table had none. AUTO_INCREMENT then
    # numbers the rows in the order in which they happen to be stored.
    is_unordered = len(re.findall(rb"\bPRIMARY\s+KEY\b", statement)) == 1
    additions = filter(None, map(_ADDED.match, clauses))
    new_names = {_column_name(addition) for addition in additions}
    columns = {}
    for clause in clauses:
        # in MariaDB, another clause of the statement can give a new column its default
        column = _ADDED.match(clause) or _REDEFINED.match(clause)
        if column is None or new_names.isdisjoint({_column_name(column), ""}):
            continue
        definition = keywords(clause[column.end() :])
        cause = volatile_default(definition)
        if is_unordered and re.search(rb"\bAUTO_INCREMENT\b|^\s*SERIAL\b", definition):
            cause = "AUTO_INCREMENT"
        if cause:
            columns[_column_name(column)] = cause
    return columns


def _column_name(clause: re.Match[bytes]) -> str:
    """Return the column that a clause of ALTER TABLE names, in lower case; "" for a list of columns."""
    return unquoted(clause[1] or b"").lower()


def _first_expression(pattern: re.Pattern[bytes], words: bytes) -> str:
    """Return the first function or variable that matches, as messages show it (``UUID()``), or "".

    Table names after INSERT and REFERENCES are skipped, because with a column list they look like calls.
    """
    match = pattern.search(_NAMED_TABLE.sub(b"", words))
    if match is None:
        return ""
    name, bracket, _ = match[0].decode().partition("(")
    return " ".join(name.split()) + ("()" if bracket else "")
