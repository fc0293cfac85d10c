"""Only the number -0 gets an exponent, wherever the chunks of a dump end."""

from __future__ import annotations

import pytest

from hasteward_sql.mysql.facts.negative_zeros import NegativeZeros
from hasteward_sql.mysql.facts.scanner import Scanner

DUMP = b"""CREATE TABLE `t` (
  `a` double DEFAULT NULL,
  `b` text
) ENGINE=InnoDB;
INSERT INTO `t` VALUES (%b,'(-0,\\\\'),(-0.5,'\\',-0)'),(1e-0,''),(%b,NULL);
"""


@pytest.mark.parametrize("size", [1, 7, 1000])
def test_a_negative_zero_is_spelled_out_but_not_in_a_text(size: int) -> None:
    dump = DUMP % (b"-0", b"-0")
    scanner, zeros = Scanner(), NegativeZeros()
    written = b""
    for start in range(0, len(dump), size):
        written += b"".join(unit.data for unit in zeros.spelled_out(scanner.feed(dump[start : start + size])))

    assert written == DUMP % (b"-0e0", b"-0e0")
