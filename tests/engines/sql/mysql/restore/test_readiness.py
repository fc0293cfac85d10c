# ruff: noqa: F811 - imported fixtures
"""`doctor` and the plan name what would stop a restore, with the statement that helps."""

from __future__ import annotations

import re
from typing import Any

import pytest

from hasteward import Check, CheckStatus, Refused, RunFailed

from tests.engines.sql.mysql.restore.test_concurrent_changes import server  # noqa: F401 - a fixture
from tests.engines.sql.mysql.restore.test_schema_copies import become, oracle  # noqa: F401 - a fixture
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql
from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers


def findings(steward: Any) -> list[Check]:
    checks = standalone_kit.engine().hooks.checks(context=steward.context(), cluster=standalone_kit.CLUSTER)
    return [check for check in checks if check.verdict is not CheckStatus.OK]


def test_the_grants_that_doctor_names_let_a_backup_login_restore(server: Any, steward: Any) -> None:
    server.sql("CREATE TABLE tiny.child (n INT, FOREIGN KEY (n) REFERENCES tiny.a (n))")
    assert findings(steward) == []
    become(steward, server, "GRANT SELECT, SHOW VIEW, TRIGGER, EVENT ON *.* TO few@localhost")
    steward.backup()

    warnings = findings(steward)
    for check in warnings:
        server.sql(";".join(re.findall(r"GRANT [^;]+ TO [^;]+", f"{check.what}; {check.remedy}")))

    assert ({check.verdict for check in warnings}, findings(steward)) == ({CheckStatus.WARNING}, [])
    assert steward.restore().outcome.restored == ("tiny",)


def test_force_does_not_begin_in_a_server_that_takes_no_write(server: Any, steward: Any) -> None:
    steward.backup()
    become(steward, server, "GRANT ALL ON tiny.* TO few@localhost; SET GLOBAL read_only = ON")
    try:
        assert "read-only (read_only) for few" in findings(steward)[0].what
        with pytest.raises(Refused, match="read-only"):
            steward.restore(force=True)
    finally:
        server.sql("SET GLOBAL read_only = OFF")


@needs_mysql
@pytest.mark.parametrize("server", ["oracle"], indirect=True)
def test_a_function_that_the_binary_log_forbids_is_refused_before_the_load(server: Any, steward: Any) -> None:
    server.sql(
        "USE tiny; CREATE FUNCTION f() RETURNS INT RETURN 1; CREATE FUNCTION g() RETURNS INT no sql RETURN 1"
    )
    steward.backup()
    server.sql("DROP DATABASE tiny; SET GLOBAL log_bin_trust_function_creators = OFF")
    try:
        with pytest.raises(Refused, match=r"SQL DATA: tiny\.f$"):
            steward.restore()
    finally:
        server.sql("SET GLOBAL log_bin_trust_function_creators = ON")


@pytest.mark.parametrize("moment", ["confirmation", "load"])
def test_a_server_that_steps_down_meanwhile_keeps_its_data(server: Any, steward: Any, moment: str) -> None:
    steward.backup()
    server.sql("CREATE TABLE tiny.later (n INT)")

    def step_down() -> None:
        if any(name.startswith("hasteward_new") for name in server.schemas()):
            server.sql("SET GLOBAL read_only = ON")

    def confirm(_plan: object) -> bool:
        server.sql("SET GLOBAL read_only = ON")
        return True

    if moment == "load":
        steward.on_lease = step_down
    else:
        steward.approval = confirm
    try:
        with pytest.raises(RunFailed, match="it is now read-only; nothing was swapped"):
            steward.restore()
    finally:
        server.sql("SET GLOBAL read_only = OFF")

    assert (server.schemas(), server.sql("SELECT COUNT(*) FROM tiny.later")) == (["tiny"], "0\n")
