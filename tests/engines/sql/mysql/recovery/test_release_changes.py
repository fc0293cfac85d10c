"""What becomes of a statement that an older release has logged."""

import struct

import pytest

from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.recovery.binlog.log_events import FORMAT, HEADER, QUERY, LogEvent
from hasteward_sql.mysql.recovery.doubts import DoubtTracker
from hasteward_sql.mysql.recovery.release_changes import as_written
from hasteward_sql.mysql.recovery.tolerance import ReplayTolerance

STRICT = 1 << 21
NO_BACKSLASH_ESCAPES = 1 << 20
UTF8, GBK = 45, 28


def event(kind: int, body: bytes) -> LogEvent:
    return LogEvent(kind, 0, HEADER.pack(0, kind, 1, HEADER.size + len(body), 0, 0) + body, body, "log.1", 0)


def opening(version: str) -> LogEvent:
    return event(FORMAT, b"\4\0" + version.encode().ljust(54, b"\0"))


def query(text: bytes, sql_mode: int = STRICT, charset: int = UTF8) -> LogEvent:
    variables = struct.pack("<BIBQ", 0, 0, 1, sql_mode) + b"\6\3std" + struct.pack("<B3H", 4, charset, 8, 8)
    return event(QUERY, struct.pack("<IiBHH", 1, 0, 2, 0, len(variables)) + variables + b"db\0" + text)


def adapted(releases: str, logged: LogEvent) -> LogEvent:
    """Return the event as the second of two `releases` replays it, if the first has logged it."""
    writing, replaying = releases.split()
    flavour = Flavour.MARIADB if writing.startswith("1") else Flavour.MYSQL
    return list(as_written([opening(f"{writing}.1-log"), logged], flavour, f"{replaying}.2"))[1]


@pytest.mark.parametrize(
    ("releases", "logged", "replayed"),
    [
        (
            "10.11 11.8",
            "ALTER TABLE t ADD Vector INT, ADD vectors INT",
            "ALTER TABLE t ADD `Vector` INT, ADD vectors INT",
        ),
        ("10.11 11.8", "UPDATE t SET `vector` = 'it\\'s a vector', b = @vector /* vector */ -- vector", None),
        ("11.8 11.8", "CREATE TABLE t (v VECTOR(3))", None),
        (
            "11.8 12.3",
            "UPDATE t SET to_date = STR_TO_DATE(a, b), conversion = st_collect",
            "UPDATE t SET `to_date` = STR_TO_DATE(a, b), `conversion` = `st_collect`",
        ),
        ("12.3 13.0", "UPDATE t SET a = TO_DATE(b DEFAULT c ON CONVERSION ERROR, d)", None),
        ("10.11 11.4", "CREATE TABLE t (vector INT)", None),
        (
            "8.0 8.4",
            "CREATE TABLE manual ($a$ INT, $b INT, sets INT)",
            "CREATE TABLE `manual` (`$a$` INT, $b INT, sets INT)",
        ),
        (
            "8.0 9.6",
            "CREATE TABLE manual (sets INT, vector INT)",
            "CREATE TABLE `manual` (`sets` INT, vector INT)",
        ),
        ("8.0 8.4", "flush hosts, PRIVILEGES", "flush STATUS, PRIVILEGES"),
        ("8.0 8.4", "FLUSH TABLES hosts", None),
        ("8.0 8.4", "CREATE TABLE t (a INT REFERENCES p (id))", None),
        (
            "8.4 9.6",
            "CREATE TABLE t (a INT REFERENCES `b`.`p q` (`)`) ON DELETE SET NULL ON UPDATE CASCADE, b INT)",
            "CREATE TABLE t (a INT , b INT)",
        ),
        (
            "8.4 9.6",
            "ALTER TABLE t DROP FOREIGN KEY k, ADD a INT references p, ADD FOREIGN KEY (b) REFERENCES p (id)",
            "ALTER TABLE t DROP FOREIGN KEY k, ADD a INT , ADD FOREIGN KEY (b) REFERENCES p (id)",
        ),
        ("8.4 9.6", "CREATE TABLE t (`references` INT COMMENT 'references p', references_n INT)", None),
        ("8.4 9.6", "GRANT REFERENCES ON db.* TO u", None),
    ],
)
def test_a_statement_is_rewritten_to_mean_what_it_meant(
    releases: str, logged: str, replayed: str | None
) -> None:
    result = adapted(releases, query(logged.encode()))
    assert (result.statement()[2].decode(), result.difference) == (replayed or logged, None)


@pytest.mark.parametrize(
    ("ending", "sql_mode", "charset"), [(b"\\", NO_BACKSLASH_ESCAPES, UTF8), (b"\x95\\", 0, GBK)]
)
def test_strings_end_where_they_ended_for_the_session(ending: bytes, sql_mode: int, charset: int) -> None:
    text = b"UPDATE t SET a = '%b', %b = ' vector '"
    result = adapted("10.11 11.8", query(text % (ending, b"vector"), sql_mode, charset))
    assert result.statement()[2] == text % (ending, b"`vector`")


def tracked(releases: str, text: str, sql_mode: int = STRICT) -> DoubtTracker:
    tracker = DoubtTracker()
    if difference := adapted(releases, query(text.encode(), sql_mode)).difference:
        tracker.take_difference(b"db", text.encode(), difference.reason)
    return tracker


@pytest.mark.parametrize(
    ("releases", "text", "sql_mode", "is_in_doubt"),
    [
        ("10.11 11.8", "INSERT t VALUES ('2040-01-01')", 0, True),
        ("10.11 11.8", "INSERT t VALUES ('2040-01-01')", STRICT, False),
        ("10.11 11.8", "INSERT t VALUES ('2037-01-01'), ('9999-12-31')", 0, False),
        ("10.11 11.4", "INSERT t VALUES ('2040-01-01')", 0, False),
        ("10.11 11.8", "UPDATE t SET a = UNIX_TIMESTAMP('2040-01-01')", STRICT, True),
        ("10.11 11.8", "UPDATE t SET a = UNIX_TIMESTAMP(), b = '2040-01-01'", STRICT, False),
        ("10.11 11.8", "UPDATE t SET a = FROM_UNIXTIME(3000000000)", 0, True),
        ("10.11 11.8", "UPDATE t SET a = FROM_UNIXTIME(1700000000)", 0, False),
        ("10.11 11.8", "CREATE TABLE t SELECT FROM_UNIXTIME(a) b FROM p", STRICT, True),
        ("10.11 11.8", "CREATE TABLE t SELECT a FROM p WHERE b > FROM_UNIXTIME(a)", STRICT, False),
        ("8.0 8.4", "CREATE TABLE t SELECT YEAR(a) b FROM p", STRICT, True),
        ("10.11 11.8", "INSERT t SELECT `row_end` FROM p", STRICT, True),
        ("10.11 11.8", "CREATE TABLE t (row_end TIMESTAMP(6))", STRICT, False),
        ("10.11 11.8", "UPDATE t SET a = format_bytes(b)", STRICT, True),
        ("10.11 11.8", "UPDATE t SET a = sys.format_bytes(b), c = 'kdf()'", STRICT, False),
        ("11.8 12.3", "ALTER TABLE p ADD FOREIGN KEY (a) REFERENCES q (a), RENAME TO t", STRICT, True),
        ("11.8 12.3", "UPDATE t SET a = trunc(b)", STRICT, True),
        ("12.1 12.2", "UPDATE t SET a = TO_NUMBER(b)", STRICT, True),
        ("11.8 12.3", "UPDATE t SET a = TRUNCATE(b, 1), c = db.to_number(d)", STRICT, False),
        ("11.8 12.3", "CREATE TABLE t (a CHAR(3) REFERENCES q (a))", STRICT, True),
        ("11.8 12.3", "ALTER TABLE t ADD CONSTRAINT k FOREIGN KEY (a) REFERENCES q (a)", STRICT, False),
    ],
)
def test_only_a_statement_without_an_equivalent_puts_its_table_in_doubt(
    releases: str, text: str, sql_mode: int, is_in_doubt: bool
) -> None:
    assert list(map(str, tracked(releases, text, sql_mode).doubts)) == ["db.t"] * is_in_doubt


@pytest.mark.parametrize(("table", "clause"), [(b"t", b"KEY IF EXISTS"), (b"p", b"KEY")])
def test_a_foreign_key_that_got_another_name_does_not_fail_the_replay(table: bytes, clause: bytes) -> None:
    tracker = tracked("11.8 12.3", "CREATE TABLE t (a INT, FOREIGN KEY (a) REFERENCES q (a))")
    text = b"ALTER TABLE %b DROP FOREIGN %b t_ibfk_1"
    (replayed,) = ReplayTolerance(tracker, Flavour.MARIADB).take(query(text % (table, b"KEY")))
    assert replayed.statement()[2] == text % (table, clause)


def test_each_file_is_read_as_of_its_own_release() -> None:
    create = query(b"CREATE TABLE t (a INT REFERENCES p (id))")
    events = list(as_written([opening("8.4.2"), create, opening("9.6.0"), create], Flavour.MYSQL, "9.6.0"))
    assert (events[1].statement()[2], events[3]) == (b"CREATE TABLE t (a INT )", create)
