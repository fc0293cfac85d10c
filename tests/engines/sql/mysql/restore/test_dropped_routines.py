"""The server drops the grants on a routine with it, so a restore brings both back."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from hasteward import Warned

from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers

SAVED = """SET NAMES utf8mb4;
CREATE DATABASE s; USE s; CREATE TABLE t (n INT); CREATE USER app@localhost; CREATE ROLE callers;
CREATE PROCEDURE Pay() DO 1; CREATE FUNCTION `größe`() RETURNS INT DETERMINISTIC RETURN 1;
CREATE PROCEDURE stays() DO 1;
GRANT EXECUTE ON PROCEDURE Pay TO app@localhost WITH GRANT OPTION;
GRANT EXECUTE ON FUNCTION `größe` TO callers, PUBLIC; GRANT EXECUTE ON PROCEDURE stays TO app@localhost
"""
DROP = "SET NAMES utf8mb4; DROP PROCEDURE s.Pay; DROP FUNCTION s.`größe`;"
REVOKE = "REVOKE EXECUTE ON PROCEDURE s.stays FROM app@localhost;"
REVOKED = "GRANT EXECUTE ON PROCEDURE `s`.`stays` TO `app`@`localhost`"


@pytest.fixture
def server(mariadb: Any, steward: Any) -> Iterator[Any]:
    mariadb.sql(SAVED)
    steward.backup()
    yield mariadb
    mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))
    mariadb.sql("DROP USER IF EXISTS app@localhost, keeper@localhost; DROP ROLE callers")
    mariadb.sql("DELETE FROM mysql.procs_priv; FLUSH PRIVILEGES")


def grants(server: Any) -> set[str]:
    shown = (
        "SET NAMES utf8mb4; SHOW GRANTS FOR app@localhost; SHOW GRANTS FOR callers; SHOW GRANTS FOR PUBLIC"
    )
    return {line for line in server.sql(shown).splitlines() if "EXECUTE" in line}


def warnings(steward: Any) -> list[str]:
    texts = [event.text for event in steward.reporter.events if isinstance(event, Warned)]
    steward.reporter.events.clear()
    return [text for text in texts if "grant" in text]


def test_dropped_routines_return_with_their_grants_but_a_revoked_grant_does_not(
    server: Any, steward: Any
) -> None:
    saved = grants(server)
    server.sql(DROP + REVOKE)

    assert steward.restore().lacks == ()

    assert grants(server) == saved - {REVOKED}
    assert warnings(steward) == [
        f"account app@localhost exists, and lacks grants that it has in the snapshot: {REVOKED}"
    ]
    (note,) = (note for note in steward.approval.plans[-1].notes if "come back with their grants" in note)
    assert set(note.partition(": ")[2].split("; ")) == saved - {REVOKED}
    steward.undo()
    assert grants(server) == set()


def test_the_grants_return_to_an_emptied_schema_and_after_an_undo(server: Any, steward: Any) -> None:
    saved = grants(server)
    server.sql(f"{DROP} DROP PROCEDURE s.stays; DROP TABLE s.t")
    steward.restore()
    assert grants(server) == saved

    # DROP DATABASE leaves the grants, so one that is missing then was revoked.
    server.sql(f"{REVOKE} DROP DATABASE s")
    steward.restore()
    assert grants(server) == saved - {REVOKED}

    steward.undo()
    steward.restore()
    assert grants(server) == saved - {REVOKED}


def test_an_earlier_undo_brings_no_revoked_grant_back_with_a_dropped_schema(
    server: Any, steward: Any
) -> None:
    saved = grants(server)
    steward.restore()
    steward.undo()
    server.sql(f"{REVOKE} DROP DATABASE s")

    steward.restore()

    assert grants(server) == saved - {REVOKED}


@pytest.mark.parametrize(
    "rights", ["", "GRANT SELECT ON mysql.* TO keeper@localhost"], ids=["unseen", "seen"]
)
def test_a_grant_that_the_login_cannot_give_is_lacking(
    server: Any, steward: Any, tmp_path: Any, rights: str
) -> None:
    saved = grants(server)
    server.sql(
        f"{DROP} DROP PROCEDURE s.stays; CREATE USER keeper@localhost IDENTIFIED BY 'x';"
        " GRANT ALL ON s.* TO keeper@localhost; GRANT ALL ON `hasteward\\_%`.* TO keeper@localhost;"
        f" GRANT SET USER ON *.* TO keeper@localhost; {rights}"
    )
    (tmp_path / "keeper").write_text("x")

    lacks = steward.restore("s", db_user="keeper", secret_file=str(tmp_path / "keeper")).lacks

    assert grants(server) == set()
    server.sql("SET NAMES utf8mb4;" + "".join(lack.remedy for lack in lacks))
    assert grants(server) == saved


def test_a_restore_that_is_repeated_after_a_kill_has_the_same_grants_and_warnings(
    server: Any, steward: Any
) -> None:
    saved = grants(server)
    server.sql(REVOKE.replace("stays", "Pay"))
    server.sql("SET NAMES utf8mb4; DROP FUNCTION s.`größe`")
    alive = steward.host

    def die_once_the_grants_are_dropped(_argv: object) -> None:
        if dying.at == 0 and REVOKED not in grants(server):
            dying.at = dying.calls + 1

    dying = standalone_kit.DyingHost(alive, 0, done=False)
    steward.host = standalone_kit.Watched(dying, die_once_the_grants_are_dropped)
    with suppress(standalone_kit.Death):
        steward.restore()
    assert dying.dead
    steward.host = alive
    steward.reporter.events.clear()

    assert steward.restore().lacks == ()

    assert grants(server) == {line for line in saved if "EXECUTE ON PROCEDURE `s`.`pay`" not in line}
    assert not [text for text in warnings(steward) if "stays" in text or "größe" in text]


def test_grants_that_give_access_to_nothing_do_not_disturb_a_restore_test(server: Any, steward: Any) -> None:
    server.sql("FLUSH PRIVILEGES")  # MariaDB reads the name that is not ASCII back as another.
    assert not any("größe" in line for line in grants(server))
    steward.backup()

    assert steward.verify().differences == ()
    assert warnings(steward) == []
