"""Converts the stored programs and views of a dump for the other product. Pure."""

from __future__ import annotations

import re

from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.facts.compatibility import unwrapped
from hasteward_sql.mysql.facts.scanner import Unit, UnitKind, scan
from hasteward_sql.mysql.restore.edits.other_product.collations import (
    convert_collations,
    with_explicit_collations,
)
from hasteward_sql.mysql.restore.edits.other_product.conversion import Conversion, MaskedSql
from hasteward_sql.mysql.restore.edits.other_product.expressions import use_regexp_operator
from hasteward_sql.mysql.restore.edits.other_product.upgrade import removed_functions

SQL_MODE = re.compile(rb"/\*!\d+ SET sql_mode += '([\w,]*)'")
#: The modes that each product lacks, and whether it behaves that way without them.
_MODES = {
    Flavour.MARIADB: {"TIME_TRUNCATE_FRACTIONAL": True, "NOT_USED": True},
    Flavour.MYSQL: {
        **dict.fromkeys(("NO_AUTO_CREATE_USER", "TIME_ROUND_FRACTIONAL"), True),
        **dict.fromkeys(("DB2", "MAXDB", "MSSQL", "MYSQL323", "MYSQL40", "ORACLE", "POSTGRESQL"), False),
        **dict.fromkeys(("NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS"), False),
        **dict.fromkeys(
            ("EMPTY_STRING_IS_NULL", "IGNORE_BAD_TABLE_OPTIONS", "SIMULTANEOUS_ASSIGNMENT"), False
        ),
    },
}
_RESULT = re.compile(r"\) RETURNS [^\n]*")
_COLUMN, _PATH = r"([\w$`.]+)\s*", r"""\s*(['"]\d+['"])"""


def converted_programs(conversion: Conversion, schema: str, text: bytes) -> bytes:
    """Return the dump of a schema's stored programs or views, converted for the other product."""
    return b"".join(_converted(conversion, schema, unit) for unit in scan([unwrapped(text)]))


def _converted(conversion: Conversion, schema: str, unit: Unit) -> bytes:
    """Convert one statement of a dump from MySQL to MariaDB or back. Other units pass unchanged.

    This covers its sql_mode, its collations and MySQL-only syntax. `schema` is named in the plan's notes.
    """
    if unit.kind is not UnitKind.STATEMENT:
        return unit.data
    if setting := SQL_MODE.match(unit.data):
        modes = _known_modes(conversion, schema, setting[1].decode().split(","))
        return unit.data.replace(setting[1], ",".join(modes).encode(), 1)
    sql = MaskedSql(unit.data, unit.dialect)
    sql.code = _RESULT.sub(lambda result: with_explicit_collations(conversion, result[0]), sql.code, count=1)
    convert_collations(conversion, sql, schema)
    if conversion.is_upgrade:
        # The server accepts such a program, and reports the function only when the program runs.
        for function in removed_functions(sql):
            conversion.note(f"views and programs that call {function} fail, because it was removed", schema)
    if conversion.into is Flavour.MARIADB:
        use_regexp_operator(sql)
        sql.replace(" PRESERVE DISABLE ON REPLICA ", " PRESERVE DISABLE ON SLAVE ")
        as_text = sql.replace(f"{_COLUMN}->>{_PATH}", r"JSON_UNQUOTE(JSON_EXTRACT(\1, \2))")
        as_json = sql.replace(f"{_COLUMN}->{_PATH}", r"JSON_EXTRACT(\1, \2)")
        if as_text or as_json:
            conversion.note("stored programs use JSON_EXTRACT in place of -> and ->>", schema)
    return sql.sql


def _known_modes(conversion: Conversion, schema: str, modes: list[str]) -> list[str]:
    """Return the sql_mode values that the destination knows, and note each one that is dropped."""
    lacking = _MODES[conversion.into]
    for mode in modes:
        if mode in lacking:
            effect = "which changes nothing" if lacking[mode] else "and may behave differently"
            conversion.note(f"stored programs lose the sql_mode {mode}, {effect}", schema)
    return [mode for mode in modes if mode not in lacking]
