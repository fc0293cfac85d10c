# ruff: noqa: S608 - statements of the tests
"""A real MySQL 5.7 is backed up, and restored into itself and into a current MySQL."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import Refused, Warned
from hasteward_via.processes import HostProcesses

from tests.engines.sql.mysql.support.mysql_kit import (
    PROGRAMS,
    PROGRAMS_5_7,
    MySQL,
    needs_mysql,
    needs_mysql_5_7,
    running,
)
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600), needs_mysql, needs_mysql_5_7]
CONTENT = Path(__file__).with_name("of_5_7.sql")
ROWS = """USE clinic; SELECT id, name, `rank`, flags + 0, doc, HEX(picture), shouted, seen FROM patients;
SELECT * FROM streets ORDER BY 1; SELECT * FROM visits; SELECT * FROM readings; SELECT * FROM ranks"""
ACCOUNTS = "app@localhost, `o'neil`@localhost"
GRANTS = (
    "SHOW GRANTS FOR app@localhost; SHOW CREATE USER app@localhost;"
    " SHOW GRANTS FOR `o'neil`@localhost; SHOW CREATE USER `o'neil`@localhost"
)


@pytest.fixture
def old() -> Iterator[MySQL]:
    with running(PROGRAMS_5_7) as server:
        server.sql(CONTENT.read_text("utf-8"))
        yield server


@pytest.fixture
def steward(old: MySQL, tmp_path: Path) -> Any:
    secret = tmp_path / "secret"
    secret.write_text(standalone_kit.PASSWORD)
    return standalone_kit.Steward(
        standalone_kit.local(tmp_path / "locks"),
        standalone_kit.HostRef(old.prefix),
        {"db_type": "mysql", "secret_file": str(secret)},
    )


def warnings(steward: Any) -> str:
    return "\n".join(event.text for event in steward.reporter.events if isinstance(event, Warned))


def test_everything_comes_back_and_the_restore_can_be_undone(old: MySQL, steward: Any) -> None:
    before, granted = old.content("clinic"), old.sql(GRANTS)
    steward.backup()
    old.sql(f"USE clinic; DELETE FROM visits; DROP TABLE audit; DROP TABLESPACE shelf; DROP USER {ACCOUNTS}")
    spoilt = old.content("clinic")

    steward.take_over()

    assert old.content("clinic").splitlines() == before.splitlines()
    assert old.sql(GRANTS) == granted
    old.sql(f"DROP USER {ACCOUNTS}")
    steward.undo(steward.last)
    assert old.content("clinic") == spoilt != before
    # The grant on a routine must not bring its dropped account back without a password.
    assert old.sql("SELECT user FROM mysql.user WHERE authentication_string = ''") == ""


def test_verify_needs_only_the_programs_of_the_official_image(steward: Any, tmp_path: Path) -> None:
    steward.backup()
    with tempfile.TemporaryDirectory(dir="/tmp") as image:
        Path(image).chmod(0o755)
        for program in Path("/usr/bin").iterdir():
            if program.name not in {"setsid", "flock", "unshare"}:
                Path(image, program.name).symlink_to(program)
        host = HostProcesses({**os.environ, "PATH": image}, tmp_path / "locks")

        result = replace(steward, host=host).verify(programs=str(PROGRAMS_5_7))

    assert (result.result, result.differences) == ("verified", ())


def test_an_account_without_super_restores_with_a_current_client(old: MySQL, steward: Any) -> None:
    old.sql(
        standalone_kit.BACKUP_USER
        + r"; GRANT ALL ON clinic.* TO keeper@localhost; GRANT ALL ON `hasteward\_%`.* TO keeper@localhost"
    )
    Path(steward.options["secret_file"]).write_text("x")
    steward.options["db_user"] = "keeper"
    steward.via = standalone_kit.HostRef(("env", f"HOME={old.folder}", f"PATH={PROGRAMS}:/usr/bin:/bin"))
    before = old.sql(ROWS)
    steward.backup()
    old.sql("DELETE FROM clinic.visits")

    with pytest.raises(Refused) as caught:
        steward.restore()
    steward.restore(force=True)

    assert caught.value.hint.endswith("GRANT SUPER ON *.* TO `keeper`@`localhost`")
    assert old.sql(ROWS) == before


def test_a_backup_is_restored_into_a_current_mysql(old: MySQL, steward: Any) -> None:
    old.sql(
        "CREATE DATABASE league; USE league; CREATE TABLE teams (rank INT);"
        "CREATE PROCEDURE best() SELECT MIN(rank) FROM teams;"
        "CREATE DATABASE vault; CREATE VIEW vault.coded AS SELECT ENCODE('word', 'key') AS code;"
        "USE clinic; CREATE TABLE gone (n INT); CREATE VIEW broken AS SELECT n FROM gone; DROP TABLE gone"
    )
    steward.backup()
    with running(PROGRAMS) as new:
        steward.via = standalone_kit.HostRef(new.prefix)

        with pytest.raises(Refused, match=r"procedure league\.best \(syntax error") as caught:
            steward.restore("clinic", "league")
        with pytest.raises(Refused, match=r"views of vault call .* ENCODE"):
            steward.restore("vault")
        assert (new.schemas(), "--database clinic" in caught.value.hint) == ([], True)
        skipped = steward.restore("clinic", "vault", skip_broken=True).outcome.skipped

        assert [view.name for view in skipped] == ["coded"]
        assert new.sql(ROWS) == old.sql(ROWS)
        assert new.sql("USE clinic; INSERT INTO visits (day) VALUES (NOW()); CALL tally()") == "1\n"
        assert new.sql("SELECT EVENT_NAME FROM information_schema.EVENTS") == "nightly\n"
        hashes = "SELECT authentication_string FROM mysql.user WHERE user = 'o''neil'"
        assert new.sql(hashes) == old.sql(hashes)
    for change in (
        "account app@localhost is locked",
        "mysql_native_password=ON",
        "call ENCODE() fail",
        "partitioned tables become InnoDB: clinic.readings",
    ):
        assert change in warnings(steward)


@pytest.mark.long
def test_passwords_carry_over_into_a_server_that_accepts_them(steward: Any) -> None:
    steward.backup()
    with running(PROGRAMS, "--mysql-native-password=ON") as new:
        steward.via = standalone_kit.HostRef(new.prefix)

        steward.restore()

        assert (
            new.run("mysql", "-uapp", "-NB", "clinic", text="CALL tally()", password="not-a-secret") == "0\n"
        )
    assert "password" not in warnings(steward)
