"""What a dump of MySQL 5.7 needs in order to mean the same in MySQL 8 and newer. Pure."""

from __future__ import annotations

import re

from hasteward_sql.mysql.facts.scanner import Unit, created_table
from hasteward_sql.mysql.restore.edits.other_product.collations import with_explicit_collations
from hasteward_sql.mysql.restore.edits.other_product.conversion import Conversion, MaskedSql

#: Functions that MySQL 8.0 has removed: those for weak encryption, and the usual spatial ones without ST_.
_REMOVED_CALL = re.compile(
    r"(?<![\w$.])(password|encode|decode|encrypt|des_encrypt|des_decrypt"
    r"|astext|aswkt|asbinary|aswkb|(?:geom|geometry|point|line|linestring|poly|polygon)from(?:text|wkb)"
    r"|glength|centroid|envelope|intersects|within|contains)\(",
    re.IGNORECASE,
)
#: only InnoDB has partitions of its own, and MySQL 8.0 has removed those for other storage engines
_WITHOUT_PARTITIONS = r"(\bENGINE ?= ?)(?:MyISAM|ARCHIVE|MEMORY|CSV)\b"


def is_upgrade(source: tuple[int, ...], destination: tuple[int, ...]) -> bool:
    """Return whether a dump moves from MySQL 5 to 8 or newer. The oldest snapshots record no version."""
    return (5,) <= source < (8,) <= destination


def upgraded_table(conversion: Conversion, schema: str, unit: Unit) -> bytes:
    """Return the SQL that replaces this unit of a dump of tables. Only a CREATE TABLE changes.

    It gets its collations spelled out. MySQL 8 has another default for utf8mb4, under which rows would sort
    differently, and a unique key could find duplicates.
    """
    title = created_table(unit)
    if title is None:
        return unit.data
    subject = f"{schema}.{title[1]}"
    sql = MaskedSql(unit.data)
    sql.code = with_explicit_collations(conversion, sql.code)
    if " PARTITION BY " in sql.code and sql.replace(_WITHOUT_PARTITIONS, r"\1InnoDB"):
        conversion.note("partitioned tables become InnoDB", subject)
    return sql.sql


def removed_functions(sql: MaskedSql) -> list[str]:
    """Return the removed functions that `sql` calls, as in ``ENCODE()``."""
    return sorted({f"{name.upper()}()" for name in _REMOVED_CALL.findall(sql.code)})
