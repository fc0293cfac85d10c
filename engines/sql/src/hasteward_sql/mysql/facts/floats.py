"""SQL conditions for the FLOAT values that a server prints with six digits. Pure."""

from __future__ import annotations

#: for a row of information_schema.COLUMNS; a FLOAT(M,D) is printed with all its decimals
IS_PLAIN_FLOAT = "DATA_TYPE = 'float' AND NUMERIC_SCALE IS NULL AND IFNULL(GENERATION_EXPRESSION, '') = ''"


def looks_rounded(value: str) -> str:
    """Return the condition under which the expression `value` may have had more than six digits.

    Values such as 19.99 have come through whole, unless they are beyond the integers that six digits hold.
    """
    mantissa = f"SUBSTRING_INDEX(CONCAT({value}), 'e', 1)"
    digits = f"TRIM(BOTH '0' FROM REPLACE(REPLACE({mantissa}, '.', ''), '-', ''))"
    return f"LENGTH({digits}) >= 6 OR ABS({value}) >= 1e6"
