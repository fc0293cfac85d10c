"""Columns that have got more digits after the point, as from ``datetime`` to ``datetime(6)``. Pure.

Their values are the same, but a dump now fills them up with zeros.
"""

from __future__ import annotations

import re

from hasteward_sql.comparison.tables import Column

#: PostgreSQL's times are dumped without zeros. They do not match, because their types end in "time zone".
_FIXED_DIGITS = re.compile(
    r"(?P<kind>decimal|numeric|datetime|timestamp|time)(?:\((?:\d+,)?(?P<digits>\d+)\))?(?: unsigned)?"
)


def added_zeros(old: Column, new: Column) -> bytes:
    """Return what a dump of the new type appends to a value of the old type; empty for any other change."""
    old_type = _FIXED_DIGITS.fullmatch(old.type)
    new_type = _FIXED_DIGITS.fullmatch(new.type)
    if old_type is None or new_type is None or old_type["kind"] != new_type["kind"]:
        return b""
    if old.type == "numeric":
        return b""  # each value had its own number of digits
    old_digits = int(old_type["digits"] or 0)
    new_digits = int(new_type["digits"] or 0)
    if new_digits <= old_digits:
        return b""
    point = b"" if old_digits else b"."
    return point + b"0" * (new_digits - old_digits)
