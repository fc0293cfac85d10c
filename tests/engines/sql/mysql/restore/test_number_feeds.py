"""Which columns a trigger fills from sequences."""

from __future__ import annotations

import pytest

from hasteward_sql.mysql.restore.counters.number_feeds import feeds_of_trigger


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("SET NEW.a = 1, NEW.`N` = NEXT VALUE FOR far.s", "far.s d.t.n PLAIN"),
        ("IF NEW.a = 0 THEN SET NEW.n := (SELECT nextval(s)); END IF", "d.s d.t.n PLAIN"),
        ("SET NEW.n = COALESCE(NEW.n, NEXTVAL(s))", "d.s d.t.n PLAIN"),
        ("BEGIN :NEW.n := s.nextval; END", "d.s d.t.n PLAIN"),
        ("BEGIN DECLARE v INT DEFAULT NEXTVAL(s); SET NEW.n = v; END", "d.s d.t.n PLAIN"),
        ("BEGIN SELECT NEXTVAL(s) INTO @v; SET NEW.n = @v; END", "d.s d.t.n PLAIN"),
        ("INSERT INTO far.log (a, n) VALUES (IF(1, 2, 3), NEXTVAL(s))", "d.s far.log.n PLAIN"),
        ("UPDATE log SET n = NEXTVAL(s) WHERE a = 1", "d.s d.log.n PLAIN"),
        ("SET NEW.n = CONCAT(YEAR(NOW()), '-', LPAD(NEXTVAL(s), 6, '0'))", "d.s d.t.n SUFFIX"),
        ("SET NEW.n = CONCAT('2026', NEXTVAL(s))", "d.s d.t.n COMPUTED"),
        ("SET NEW.n = (NEXTVAL(s)) * (10)", "d.s d.t.n COMPUTED"),
        ("SET NEW.n = REPLACE('NEXTVAL(s)', 'a', '') /* , NEW.a = NEXTVAL(s) */", ""),
    ],
)
def test_a_trigger_tells_which_column_a_sequence_feeds(body: str, expected: str) -> None:
    feeds = {feed for feed in feeds_of_trigger(("d", "t"), body) if not feed.copied}

    assert ", ".join(f"{feed.origin} {feed.holder} {feed.form.name}" for feed in feeds) == expected
