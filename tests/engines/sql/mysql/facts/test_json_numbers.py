"""Which JSON documents MySQL gets as an expression; without a server."""

from __future__ import annotations

import pytest

from hasteward_sql.mysql.facts.json_numbers import exact_expression


@pytest.mark.parametrize(
    ("document", "sql"),
    [
        (b'{"a": [19.99, 1.0, -0.0, 18446744073709551615, 0.30000000000000004]}', None),
        (b'["1.10, 1e5]", "12345678901234567890123"]', None),
        (b"1.10, SLEEP(9)", None),
        (b"1.10", b"CAST(1.10 AS JSON)"),
        (
            b'{"a": [1.10, 1.5, 7, null], "b\\"": {}}',
            b"JSON_OBJECT('a',JSON_ARRAY(1.10,1.5e0,7,null),'b\"',JSON_OBJECT())",
        ),
        (b"[0.1234567890123456789]", b"JSON_ARRAY(0.1234567890123456789)"),
        (b"[-9223372036854775809]", b"JSON_ARRAY(-9223372036854775809)"),
        (b"[1.2345e-30, true]", b"JSON_ARRAY(1.2345e-30,true)"),
    ],
)
def test_only_json_whose_numbers_would_change_becomes_an_expression(
    document: bytes, sql: bytes | None
) -> None:
    assert exact_expression(document, lambda text: b"'%b'" % text) == sql
