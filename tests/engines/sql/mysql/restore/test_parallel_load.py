# ruff: noqa: S608 - statements of a test
"""A restore through several sessions gives what one session gives, and leaves nothing if a piece fails."""

from __future__ import annotations

import re
import subprocess
import threading
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

import pytest

from hasteward import Progress, RunFailed, StepDone, Unproven
from hasteward_sql import mysql
from hasteward_sql.mysql.facts import table_offsets
from hasteward_sql.mysql.facts.manifest import SpansEntry
from hasteward_sql.mysql.facts.scanner import scan
from hasteward_sql.mysql.facts.table_offsets import SectionCutter, Span, SpanRecorder, SplitDefinition

from tests.engines.standalone.support import standalone_kit

HEAD = b"-- a dump\n\n/*!40101 SET NAMES utf8mb4 */;\n/*!40103 SET TIME_ZONE='+00:00' */;\n"
CREATE = (
    b"CREATE TABLE `t` (\n  `n` int COMMENT 'it''s `;',\n  `m;'` int,\n  PRIMARY KEY (`n`),\n"
    b"  KEY `m` (`m;'`)\n) ENGINE=InnoDB;\n/*!40101 SET character_set_client = @saved_cs_client */;\n"
)
OPENING = b"\n--\n-- Dumping data for table `t`\n--\n\nset autocommit=0;\n"
INSERTS = [b"INSERT INTO `t` VALUES\n(1,';\\n\\'`'),\n(2,'-- ;');\n", b"INSERT INTO `t` VALUES (3,'');\n"]
DUMP = HEAD + b"\n-- it's a table\n" + CREATE + OPENING + b"".join(INSERTS) + b"commit;\n-- Dump completed\n"

#: a text that looks like the dump's own statements and headings
MARKERS = r"';\n\n--\n-- Table structure for table `x`\n--\n\nDROP TABLE a;\nINSERT INTO `a` VALUES (''\\'"
CONTENT = f"""
CREATE DATABASE many; USE many; SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO', foreign_key_checks = 0;
CREATE TABLE a (n INT PRIMARY KEY AUTO_INCREMENT, p INT, q INT, at TIMESTAMP NULL, u INT UNIQUE, said TEXT,
  KEY `by ``p``;` (p, at DESC) COMMENT 'it''s,', KEY (said(9)), CHECK (u >= 0),
  CONSTRAINT up FOREIGN KEY (p) REFERENCES parent (n) ON DELETE SET NULL ON UPDATE CASCADE,
  FOREIGN KEY (q) REFERENCES a (n) ON DELETE NO ACTION, FOREIGN KEY (u) REFERENCES referred (k));
CREATE TABLE parent (n INT PRIMARY KEY, k INT, KEY (k));
CREATE TABLE parted (n INT PRIMARY KEY, k INT, KEY (k)) PARTITION BY HASH (n) PARTITIONS 3;
CREATE TABLE referred (n INT PRIMARY KEY, k INT, KEY (k));
CREATE TABLE counter (k INT PRIMARY KEY, n INT AUTO_INCREMENT, KEY (n));
CREATE TABLE heap (n INT, k INT, KEY (k));
INSERT INTO a SELECT seq, seq % 7, 0, '2020-01-01', seq, CONCAT(REPEAT({MARKERS}, 20), ';')
  FROM seq_0_to_2000;
INSERT INTO parent SELECT seq, seq FROM seq_0_to_9;
INSERT INTO parted SELECT * FROM parent; INSERT INTO referred SELECT * FROM parent;
INSERT INTO counter SELECT * FROM parent; INSERT INTO heap SELECT * FROM parent ORDER BY n DESC;
CREATE FUNCTION f() RETURNS TEXT DETERMINISTIC RETURN {MARKERS};
CREATE DATABASE odd; CREATE TABLE odd.t (n INT PRIMARY KEY, `;
INSERT INTO t` INT); INSERT INTO odd.t VALUES (1, 2);
"""


@pytest.fixture(autouse=True)
def every_table_is_large(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(table_offsets, "LARGE", 1)


def chunked(data: bytes, size: int) -> list[bytes]:
    return [data[at : at + size] for at in range(0, len(data), size)]


def recorded(data: bytes, size: int = 7) -> SpansEntry:
    recorder = SpanRecorder()
    for unit in scan(chunked(data, size)):
        recorder.take(unit)
    return recorder.entry()


@pytest.mark.parametrize("size", [*range(1, 12), len(DUMP)])
def test_a_dump_is_cut_between_statements_wherever_its_chunks_end(size: int) -> None:
    entry = recorded(DUMP, size)
    (span,) = (Span(*numbers) for numbers in entry["spans"])
    cutter = SectionCutter(chunked(DUMP, size))
    assert cutter.text(entry["head"]) == HEAD
    cutter.text(span.definition)
    assert (cutter.text(span.opening), cutter.text(span.rows), span.indexes) == (CREATE, OPENING, 1)
    blocks = list(map(bytes, cutter.statements(span.end)))
    assert blocks in (INSERTS, [b"".join(INSERTS)])
    assert b"".join(cutter.rest()) == b"commit;\n-- Dump completed\n"
    assert SplitDefinition.of(CREATE, later=True).indexes == (b"KEY `m` (`m;'`)",)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (b"`m;'`", b"`m;\n`"),
        (b"`t`", b'"t"'),
        (b"/*!40101 SET NAMES utf8mb4 */", b"USE `live`"),
        (b"set autocommit=0", b"LOCK TABLES `t` WRITE"),
        (b"InnoDB", b"MyISAM"),
        (b"PRIMARY KEY", b"UNIQUE KEY `n`"),
        (b"  KEY `m`", b"  FULLTEXT KEY `m`"),
        (b"(3,'')", b"(3,'%b')" % (b"x" * 2**22)),
        (b"commit;\n", b"INSERT INTO"),
    ],
    ids=lambda text: text[:16].decode(),
)
def test_what_is_not_known_to_be_safe_is_not_cut(old: bytes, new: bytes) -> None:
    assert recorded(DUMP.replace(old, new), 4096) == {}


@pytest.mark.parametrize("end", [5, len(INSERTS[0]) + 1])
def test_an_offset_that_is_not_the_end_of_a_statement_fails(end: int) -> None:
    with pytest.raises(Unproven, match="manifest records"):
        list(SectionCutter(INSERTS[:1]).statements(end))


@pytest.mark.parametrize(
    ("clause", "referenced", "later", "expected"),
    [
        (b"", [], False, True),
        (b"", ["t"], True, False),
        (b",\n  `k` int DEFAULT nextval(`a`.`s`)", [], True, False),
        (b",\n  CONSTRAINT `up` FOREIGN KEY (`n`) REFERENCES `p` (`n`)", ["p"], False, False),
        (b",\n  CONSTRAINT `up` FOREIGN KEY (`n`) REFERENCES `p` (`n`)", ["p"], True, True),
    ],
)
def test_a_table_is_independent_unless_it_locks_another(
    clause: bytes, referenced: list[str], *, later: bool, expected: bool
) -> None:
    create = CREATE.replace(b"`t`", b"`T`").replace(b"\n) ENGINE", clause + b"\n) ENGINE")
    assert SplitDefinition.of(create, later=later).is_independent(referenced) is expected


@pytest.fixture
def many(mariadb: Any, steward: Any) -> Iterator[Any]:
    mariadb.sql(CONTENT)
    steward.tuning = replace(steward.tuning, parallel=4)
    yield mariadb
    drops = "".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas())
    mariadb.sql(f"SET foreign_key_checks = 0; {drops}")


def pieces(steward: Any) -> set[str]:
    steps = (one.text for one in steward.reporter.events if isinstance(one, StepDone))
    return {found[1] for text in steps if (found := re.fullmatch(r"(.*): [\d.]+ s", text))}


@pytest.mark.servers
def test_four_sessions_restore_what_one_does(many: Any, steward: Any) -> None:
    good = many.content("many", "odd")
    steward.backup()
    many.sql("DROP DATABASE many; DROP DATABASE odd")
    replace(steward, tuning=replace(steward.tuning, parallel=1)).restore()
    steward.runs += 1
    assert (many.content("many", "odd"), pieces(steward)) == (good, {"tables of many, odd"})
    steward.reporter.events.clear()
    steward.restore()
    assert many.content("many", "odd") == good
    assert pieces(steward) == {
        *("tables of many", "tables of odd", "foreign keys of many"),
        *(f"rows of many.{name}" for name in ("a", "counter", "parent", "parted", "referred")),
        *(f"indexes of many.{name}" for name in ("a", "parent", "parted")),
    }
    assert [one.share for one in steward.reporter.events if isinstance(one, Progress)][-1] == 1
    steward.restore("many", rename="copy")
    assert many.content("copy").replace("copy", "many") == many.content("many")


@pytest.mark.servers
def test_a_large_table_goes_first_and_is_not_blamed_for_a_small_one(mariadb: Any, steward: Any) -> None:
    """Without a primary key, `a` is never cut. Its dump lacks decimals, so it gets a duplicate."""
    mariadb.sql(
        "CREATE DATABASE lab; USE lab; CREATE TABLE a (f FLOAT UNIQUE) SELECT 1 f;"
        "CREATE TABLE b (n INT PRIMARY KEY, k INT, KEY (k)) SELECT 1 n, 1 k"
    )
    steward.tuning = replace(steward.tuning, parallel=2)
    try:
        steward.backup()
        steward.restore(keep_old=False)
        by_age = (
            "SELECT NAME FROM information_schema.INNODB_SYS_TABLES WHERE NAME LIKE 'lab/%' ORDER BY SPACE"
        )
        assert mariadb.sql(by_age).split() == ["lab/b", "lab/a"]

        mariadb.sql("INSERT INTO lab.a VALUES (7.1), (7.2); ALTER TABLE lab.a MODIFY f FLOAT(9, 0)")
        steward.backup()
        with pytest.raises(RunFailed, match=r"constraint a\.f of schema lab"):
            steward.restore()
    finally:
        mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))


@pytest.mark.servers
def test_a_piece_that_fails_ends_the_others_and_nothing_goes_live(many: Any, steward: Any) -> None:
    steward.backup()
    many.sql("DELETE FROM many.heap")
    live = many.content("many")
    blockers: list[subprocess.Popen[bytes]] = []
    # Indexes are built by several threads. All must wait, or the index of `a` is built before `a` is dropped.
    preparing = threading.Lock()

    def before(argv: Sequence[str]) -> None:
        """Before the first index is built, lock one table for good and drop another."""
        builds_an_index = any("connect-timeout=5" in word for word in argv)
        with preparing:
            if builds_an_index and not blockers:
                option = next(word for word in argv if word.startswith("--database="))
                schema = option.removeprefix("--database=")
                blockers.append(
                    many.session("SELECT SLEEP(600) FROM (SELECT COUNT(*) FROM parent) n", schema)
                )
                many.sql("SET foreign_key_checks = 0; DROP TABLE a", schema)

    steward.host = standalone_kit.Watched(steward.host, before)
    # Another table's index may begin while the rows of `a` are still loading.
    with pytest.raises(RunFailed, match=r"the (indexes of many\.a|tables of many) .* ERROR 1146"):
        steward.restore()
    assert blockers[0].wait(60) != 0
    assert (many.schemas(), many.content("many")) == (["many", "odd"], live)
    assert "hasteward_new" not in many.sql("SELECT DB FROM information_schema.PROCESSLIST")


@pytest.mark.servers
@pytest.mark.long
def test_small_schemas_share_a_session_and_an_error_names_its_schema(many: Any, steward: Any) -> None:
    many.sql("CREATE DATABASE z; CREATE TABLE z.t (n INT)")
    steward.backup()
    loads = []

    def before(argv: Sequence[str]) -> None:
        """Somebody creates a table where the second schema is about to be loaded."""
        loading = [name for name in many.schemas() if name.startswith("hasteward_new")]
        if "--binary-mode" in argv and loading and not loads:
            loads.append(len(loading))
            many.sql("CREATE TABLE t (n INT)", loading[1])

    steward.tuning = replace(steward.tuning, parallel=1)
    steward.host = standalone_kit.Watched(steward.host, before)
    with pytest.raises(RunFailed, match=r"^the tables of odd in .* ERROR 1050"):
        steward.restore()
    assert (loads, many.schemas()) == ([3], ["many", "odd", "z"])


@pytest.mark.servers
def test_the_next_run_ends_a_statement_that_a_dead_one_has_left(many: Any, steward: Any) -> None:
    steward.backup()
    many.sql(
        "CREATE DATABASE hasteward_new_x; CREATE TABLE hasteward_new_x.hasteward_kept (part INT, body INT)"
    )
    left = many.session("SELECT SLEEP(600), COUNT(*) FROM hasteward_kept", "hasteward_new_x")
    bystander = many.session("SELECT SLEEP(600)", "odd")
    steward.restore("odd", keep_old=False)
    assert (left.wait(60) != 0, bystander.poll(), many.schemas()) == (True, None, ["many", "odd"])
    many.settle()
    bystander.wait(60)


@pytest.mark.servers
def test_an_index_may_take_longer_than_the_stall_timeout(steward: Any) -> None:
    server = mysql.connect(steward.context(), steward.via, user="root", password=standalone_kit.PASSWORD)
    steward.tuning = replace(steward.tuning, stall_seconds=5)
    assert server.load(steward.context(), [b"DO SLEEP(6);\n"], what="an index", silent=True).length == 13
