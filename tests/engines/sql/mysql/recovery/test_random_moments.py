# ruff: noqa: S608 - statements of the test
"""At any moment of a busy application, a recovery gives that moment's data, also in MyISAM."""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest
import sweeps

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site, stamp
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(2400)]

#: MySQL has no sequences. MariaDB does not log the advance of this one, because its table has a trigger.
NUMBERS = {"mysql": "AUTO_INCREMENT", "mariadb": "DEFAULT NEXTVAL(numbers)"}
SCHEMA = """CREATE DATABASE shop; USE shop; /*M! CREATE SEQUENCE numbers CACHE 5 */;
CREATE TABLE invoices (n BIGINT {numbers} PRIMARY KEY, x TEXT);
CREATE TABLE postings (n BIGINT AUTO_INCREMENT PRIMARY KEY, x BIGINT UNIQUE,
  FOREIGN KEY (x) REFERENCES invoices (n) ON DELETE CASCADE);
CREATE TRIGGER post AFTER INSERT ON invoices FOR EACH ROW INSERT INTO postings (x) VALUES (NEW.n);
CREATE TABLE visits (n BIGINT AUTO_INCREMENT PRIMARY KEY, x TEXT) ENGINE=MyISAM"""
INVOICE = "INSERT INTO invoices (x) VALUES (UUID())"
VISIT = "INSERT INTO visits (x) VALUES (UUID())"
#: each is one commit
TRANSACTIONS = (
    INVOICE,
    f"BEGIN; {INVOICE}; {INVOICE}; COMMIT",
    f"BEGIN; {INVOICE}; ROLLBACK",
    "UPDATE invoices SET x = RAND() WHERE n % 7 = 0",
    "DELETE FROM invoices ORDER BY x LIMIT 1",
)
#: one line for each table
DIGESTS = ";".join(
    f"SELECT COUNT(*), SUM(CRC32(CONCAT(n, ' ', x))) FROM shop.{table}"
    for table in ("invoices", "postings", "visits")
)


@dataclass(frozen=True)
class WriterCommit:
    begun: float
    digests: list[str]
    ended: float


class Writer:
    def __init__(self, site: LoggedSite) -> None:
        self.site = site
        self.commits: list[WriterCommit] = []
        self._dice = sweeps.dice("writer")

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        stop = threading.Event()

        def write() -> None:
            while not stop.wait(0.02):
                self._commit(self._dice.choice(TRANSACTIONS))
                self._commit(VISIT)

        with ThreadPoolExecutor() as pool:
            writing = pool.submit(write)
            try:
                yield
            finally:
                stop.set()
            writing.result()

    def _commit(self, sql: str) -> None:
        begun = time.time()
        digests = self.site.sql(f"USE shop; {sql}; {DIGESTS}").splitlines()
        self.commits.append(WriterCommit(begun, digests, time.time()))

    def digests_at(self, second: int) -> list[list[str]]:
        """A commit that was under way may be on either side of the moment."""
        done = [commit.digests for commit in self.commits if commit.ended < second]
        under_way = [commit.digests for commit in self.commits if commit.begun < second <= commit.ended]
        return done[-1:] + under_way


def passing_seconds(count: int) -> range:
    first = int(time.time()) + 2
    time.sleep(count + 2)
    return range(first, first + count)


def require_working_application(site: LoggedSite) -> None:
    """A duplicate fails the INSERT, or lands in a hole below the highest number."""
    highest = site.sql("SELECT MAX(n) FROM shop.invoices")
    site.sql(f"USE shop; {f'{INVOICE}; {VISIT};' * 10}")
    assert site.sql(f"SELECT COUNT(*) FROM shop.postings WHERE x > {highest}") == "10"


@pytest.mark.parametrize("flavour", ["mariadb", pytest.param("mysql", marks=needs_mysql)])
def test_twenty_moments_are_exact(flavour: str) -> None:
    dice, is_mysql = sweeps.dice(flavour), flavour == "mysql"
    backup = ("backup", "--binlog-lock") if is_mysql else ("backup",)
    with logged_site("--binlog-format=ROW", mysql=is_mysql) as site:
        site.sql(SCHEMA.format(numbers=NUMBERS[flavour]))
        writer = Writer(site)
        with writer.running():
            site.said(*backup)
            seconds = dice.sample(passing_seconds(10), 5)
            site.said(*backup)
            seconds += dice.sample(passing_seconds(25), 15)

        for second in seconds:
            site.said("restore", "--at", stamp(second), "--database", "shop", "--yes")
            assert site.sql(DIGESTS).splitlines() in writer.digests_at(second)
            require_working_application(site)
