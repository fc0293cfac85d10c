"""A restore drill of a real MariaDB reports no false differences, and names the real ones."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import Untried
from hasteward.domain.snapshots.verdict import VerdictResult

from tests.engines.sql.mysql.support.mysql_kit import dumping_with
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]


@pytest.mark.usefixtures("shop")
def test_every_kind_of_object_is_restored_and_verified(steward: Any) -> None:
    steward.backup()

    result = steward.verify()

    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())


@pytest.mark.usefixtures("shop")
def test_a_changed_cell_in_a_snapshot_is_named(steward: Any) -> None:
    steward.backup()
    (snapshot,) = [one for one in steward.repository.listed if one.tags.type == "backup"]
    files = steward.repository.files
    files[snapshot.id] = files[snapshot.id].replace(b"(1,", b"(9,", 1)

    result = steward.verify()

    assert result.result is VerdictResult.DIFFERS
    assert result.differences[0].startswith("tables ")
    assert ": rows of table " in result.differences[0]


def test_an_account_with_a_plugin_that_only_its_provider_has_is_named_and_left_out(
    mariadb: Any, steward: Any
) -> None:
    mariadb.sql(
        """CREATE DATABASE app; CREATE TABLE app.t (n INT); CREATE USER iam; GRANT SELECT ON app.* TO iam;
        CREATE DEFINER=iam VIEW app.v AS SELECT n FROM app.t; CREATE VIEW app.w AS SELECT n FROM app.v;
        UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '$.plugin', 'AWSAuthenticationPlugin')
        WHERE User = 'iam'; FLUSH PRIVILEGES"""
    )
    try:
        steward.backup()
    finally:
        mariadb.sql("DROP DATABASE app; DROP USER iam")

    result = steward.verify()

    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())
    assert "verify.accounts" in steward.reporter.warnings()


#: Objects that depend on server settings, or whose definition the server does not return verbatim.
SPECIAL = f"""CREATE DATABASE app; USE app;
CREATE TABLE wide ({", ".join(f"c{n} CHAR(250) NOT NULL DEFAULT 'x'" for n in range(40))}) CHARSET latin1;
INSERT INTO wide () VALUES ();
CREATE TABLE keyed (name VARCHAR(3000) PRIMARY KEY) CHARSET latin1;
CREATE TABLE t (id INT PRIMARY KEY, raw BLOB, luck DOUBLE AS (RAND()), part DOUBLE AS (id / 3) STORED);
INSERT INTO t (id, raw) VALUES (1, X'E4275C000A'), (2, ''), (4, NULL);
CREATE TABLE heap (n INT, KEY (n)) ENGINE MyISAM PARTITION BY HASH (n) PARTITIONS 3;
INSERT INTO heap SELECT seq FROM seq_1_to_100; DELETE FROM heap WHERE n < 50;
INSERT INTO heap VALUES (1), (2);
CREATE VIEW v AS SELECT _latin1 X'E4' AS a, NOT id BETWEEN 1 AND 2, N'x' FROM t;
CREATE TABLE gone (n INT); CREATE USER clerk; GRANT SELECT ON gone TO clerk; GRANT SELECT ON t TO clerk;
DROP TABLE gone;
INSERT INTO mysql.time_zone VALUES (1, 'N'); INSERT INTO mysql.time_zone_name VALUES ('Europe/Berlin', 1);
INSERT INTO mysql.time_zone_transition_type VALUES (1, 0, 3600, 0, 'CET');
SET time_zone = 'Europe/Berlin'; CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY DO SELECT 1;
{standalone_kit.IN_LATIN1}
SET timestamp = 1700000000; CREATE EVENT past ON SCHEDULE AT '2024-01-01' DO SELECT 1
"""  # noqa: S608 - statements of a test


@pytest.fixture(scope="module")
def special(tmp_path_factory: pytest.TempPathFactory) -> Any:
    """hasteward with a backup of a server that has non-default settings."""
    settings = ("--innodb-page-size=32k", "--div-precision-increment=12")
    server = standalone_kit.MariaDB(Path(tempfile.mkdtemp(prefix="hsd-")), options=settings, fixed=settings)
    try:
        server.start()
        server.sql(SPECIAL, password="")
        with dumping_with("hex-blob", "complete-insert", "skip-extended-insert", "order-by-primary"):
            host = standalone_kit.local(tmp_path_factory.mktemp("locks"))
            via = standalone_kit.HostRef(server.prefix)
            steward = standalone_kit.Steward(host, via, {"db_type": "mariadb"})
            steward.backup()
    finally:
        server.stop()
        shutil.rmtree(server.folder, ignore_errors=True)
    return steward


@pytest.mark.long
def test_the_scratch_server_is_set_up_like_the_source_and_meaning_is_compared(special: Any) -> None:
    result = special.verify()

    assert (result.result, result.differences) == (VerdictResult.VERIFIED, ())


def test_a_server_that_cannot_take_the_backup_gives_no_verdict_and_says_what_it_needs(special: Any) -> None:
    before = list(special.repository.listed)

    with pytest.raises(Untried, match=r"table app.wide .* ERROR 1118 .*Row size too large") as caught:
        special.verify(settings=(("innodb_page_size", "4k"),))

    assert caught.value.hint.startswith("--scratch-setting innodb_page_size=SIZE")
    assert special.repository.listed == before


def test_a_server_that_does_not_start_is_quoted(special: Any) -> None:
    with pytest.raises(Untried, match=r"did not start: .*unknown variable 'no_such=1'.*exit status \d"):
        special.verify(settings=(("no_such", "1"),))


@dataclass
class Spoiling:
    """A host on which `sql` changes the scratch server before it is dumped, as a faulty restore would."""

    inner: Any
    sql: str

    @contextlib.contextmanager
    def run(self, host: Any, argv: Sequence[str], *, stall_seconds: float) -> Iterator[Any]:
        if self.sql and any("SHOW CREATE USER" in word for word in argv) and self._restored(host):
            subprocess.run([*host.prefix, "mariadb", "-uroot", "app", "-e", self.sql], check=True)
            self.sql = ""
        with self.inner.run(host, argv, stall_seconds=stall_seconds) as stream:
            yield stream

    @staticmethod
    def _restored(host: Any) -> bool:
        asked = [*host.prefix, "mariadb", "-uroot", "app", "-e", ""]
        return subprocess.run(asked, check=False, capture_output=True).returncode == 0


def test_whatever_a_restore_changes_is_named(special: Any) -> None:
    changes = (
        "UPDATE t SET raw = X'E4275C000B' WHERE id = 1; DELETE FROM heap WHERE n = 1;"
        "ALTER TABLE heap DROP KEY n; REVOKE SELECT ON t FROM clerk;"
        "ALTER TABLE wide MODIFY c0 CHAR(250) COLLATE latin1_bin NOT NULL DEFAULT 'x'; DROP EVENT nightly;"
        "ALTER VIEW v AS SELECT _latin1 X'E4' AS a, NOT id BETWEEN 1 AND 3, N'x' FROM t"
    )

    result = replace(special, host=Spoiling(special.host, changes)).verify()

    assert sorted(one.removeprefix("schema app: ") for one in result.differences) == [
        "event nightly is missing",
        "grants clerk@%: not the same",
        "rows of table heap: 52 instead of 53",
        "rows of table t: not the same",
        "table heap: not the same",
        "table wide: not the same",
        "view v: not the same",
    ]
