# ruff: noqa: S608 - statements of a test
"""Restores under a new name, of one table and from another cluster; selections; users with few rights."""

from __future__ import annotations

import io
import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import ExportOptions, InvalidInput, Refused, RestoreOptions, Selection, Unproven, Warned
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.ports.context import TakeoverOptions
from hasteward_commands.export.pipeline import export

from tests.engines.sql.mysql.support.death_kit import FORGET
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS, MySQL, needs_mysql
from tests.engines.standalone.support import standalone_kit
from tests.support.pages import documented_grants

pytestmark = pytest.mark.servers
CLUSTER = standalone_kit.CLUSTER
MARKERS = "\n--\n-- Table structure for table `log`\n--\nUSE s;\nDELIMITER ;;\n-- Dump completed\n"
#: all name their schema; the routine is older than the schema's collation, so its dump alters the schema
NAMING = f"""
CREATE DATABASE s CHARACTER SET latin1; CREATE DATABASE far; CREATE TABLE far.f (n INT PRIMARY KEY); USE s;
CREATE TABLE parent (n INT PRIMARY KEY); CREATE TABLE log (n INT);
CREATE TABLE t (n INT PRIMARY KEY, p INT, note TEXT, CONSTRAINT positive CHECK (n > 0),
  CONSTRAINT up FOREIGN KEY (p) REFERENCES parent (n) ON DELETE CASCADE);
INSERT INTO parent VALUES (1); INSERT INTO t VALUES (1, 1, '{MARKERS}');
CREATE TRIGGER s.noted AFTER INSERT ON s.t FOR EACH ROW INSERT INTO s.log VALUES (NEW.n);
CREATE PROCEDURE wipe() DELETE FROM `s`.t WHERE note <> '{MARKERS}';
ALTER DATABASE s CHARACTER SET utf8mb4;
CREATE VIEW v AS SELECT COUNT(*) AS c FROM t LEFT JOIN far.f USING (n); CREATE VIEW w AS SELECT c FROM v;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01' COMMENT 'ENABLE' DO CALL s.wipe();
CREATE EVENT paused ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01' DISABLE DO SELECT 1;
INSERT INTO t VALUES (2, 1, '');
"""
EVENTS = "SELECT EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' AND EVENT_SCHEMA = '{}'"
NO_SUPER = (
    "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, PROCESS, REFERENCES, INDEX, ALTER, EXECUTE, CREATE VIEW,"
    " SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE, CREATE USER, EVENT, TRIGGER"
)


@pytest.fixture(scope="module")
def oracle() -> Iterator[MySQL]:
    server = MySQL(Path(tempfile.mkdtemp(prefix="hso-", dir="/tmp")))
    try:
        server.start("--partial-revokes=ON", "--log-bin-trust-function-creators=ON")
        word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
        server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
        yield server
    finally:
        server.stop()
        shutil.rmtree(server.folder, ignore_errors=True)


@pytest.fixture(params=["mariadb", pytest.param("oracle", marks=[pytest.mark.long, needs_mysql])])
def server(request: pytest.FixtureRequest, steward: Any) -> Iterator[Any]:
    found = request.getfixturevalue(request.param)
    steward.via = standalone_kit.HostRef(found.prefix)
    found.sql(f"DROP DATABASE IF EXISTS hasteward_schema; {NAMING}")
    yield found
    drops = "".join(f"DROP DATABASE `{name.replace('`', '``')}`;" for name in found.schemas())
    found.sql(
        f"SET foreign_key_checks = 0; {drops} DROP USER IF EXISTS few@localhost, app@'%', app@localhost, cron"
    )


def restored(steward: Any, *databases: str, **options: Any) -> Any:
    request = RestoreParameters(options=RestoreOptions(databases=databases, **options))
    return restore(standalone_kit.engine(), steward.context(), CLUSTER, steward.repository, request).outcome


def saved(steward: Any, **selection: tuple[str, ...]) -> Any:
    options = BackupOptions(selection=Selection(**selection))
    return backup(standalone_kit.engine(), steward.context(), CLUSTER, steward.repository, options)


def exported(steward: Any, *databases: str, table: str = "") -> str:
    file, engine, options = io.BytesIO(), standalone_kit.engine(), ExportOptions(databases, table)
    export(
        steward.context(),
        steward.repository,
        "latest",
        SnapshotFilter(),
        file,
        engine=engine,
        options=options,
    )
    return file.getvalue().decode()


def verified(steward: Any, server: Any) -> tuple[str, tuple[str, ...]]:
    result = steward.verify(programs=str(PROGRAMS) if isinstance(server, MySQL) else "")
    return result.result, result.differences


def warned(steward: Any, code: str) -> list[str]:
    return [one.text for one in steward.reporter.events if isinstance(one, Warned) and one.code == code]


def live(server: Any) -> list[str]:
    return [name for name in server.schemas() if not name.startswith("hasteward_old_")]


def become(steward: Any, server: Any, grants: str) -> None:
    server.sql(f"CREATE USER few@localhost IDENTIFIED BY 'x'; {grants}")
    Path(steward.options["secret_file"]).write_text("x")
    steward.options["db_user"] = "few"


def test_a_copy_says_how_to_make_the_views_of_each_definer_work(server: Any, steward: Any) -> None:
    for user in ("reader", "gone"):
        server.sql(f"CREATE USER {user}; GRANT SELECT ON s.* TO {user}")
        server.sql(f"CREATE DEFINER={user} VIEW s.of_{user} AS SELECT n FROM s.parent")
    steward.backup()
    server.sql("DROP USER gone")

    lines = [line for line in restored(steward, "s", rename="c").switched_off if line.startswith("the views")]

    remedies = [line.partition(": ")[2] for line in lines]
    server.sql(";".join(remedies))
    rows = server.sql("SELECT * FROM c.of_reader, c.of_gone; DROP USER reader, gone")
    assert (len(remedies), remedies[1], rows) == (2, "GRANT SELECT ON `c`.* TO `reader`@`%`", "1\t1\n")


def test_a_copy_works_on_its_own_tables_and_undo_takes_it_away(server: Any, steward: Any) -> None:
    steward.backup()
    server.sql("DROP TRIGGER s.noted; ALTER DATABASE s CHARACTER SET ascii")
    before = server.content("s")
    done = restored(steward, "s", rename="c$o; `py")
    assert (done.restored, server.sql(EVENTS.format("c$o; `py"))) == (("c$o; `py",), "")
    for line in done.switched_off:  # the event, the view of another schema, and the view on that
        server.sql(line.partition(": ")[2])
    used = "INSERT INTO @.t VALUES (3, 1, ''); CALL @.wipe(); SELECT * FROM @.log; SELECT c FROM @.w"
    assert server.sql(used.replace("@", "`c$o; ``py`")) == "2\n3\n1\n"
    assert server.sql(EVENTS.format("c$o; `py")) == "nightly\n"
    copy = server.content("c$o; `py")
    steward.undo()
    assert (live(server), server.content("s")) == (["far", "s"], before)
    steward.undo(steward.last)
    assert server.content("c$o; `py") == copy


@pytest.mark.long
def test_views_on_views_keep_a_definer_that_has_no_rights_on_the_copy(server: Any, steward: Any) -> None:
    server.sql(
        "CREATE USER cron; GRANT SELECT ON s.* TO cron; USE s;"
        "CREATE DEFINER=cron VIEW z AS SELECT n FROM log;"
        "CREATE DEFINER=cron VIEW y AS SELECT n FROM z; CREATE DEFINER=cron VIEW x AS SELECT n FROM y"
    )
    steward.backup()
    restored(steward, "s", rename="copy")
    views = "SELECT TABLE_NAME, DEFINER FROM information_schema.VIEWS WHERE TABLE_SCHEMA = '{}'"
    views += " AND TABLE_NAME > 'w' ORDER BY 1"
    assert server.sql(views.format("copy")) == server.sql(views.format("s"))
    assert server.sql("GRANT SELECT ON copy.* TO cron; SELECT * FROM copy.x") == "2\n"
    assert verified(steward, server) == ("verified", ())


def test_a_view_of_a_schema_that_is_gone_is_lacking_until_its_statement_runs(
    server: Any, steward: Any
) -> None:
    steward.backup()
    server.sql("DROP DATABASE far")

    lacks = steward.restore("s").lacks

    assert [lack.name for lack in lacks] == ["view v in s", "view w in s"]
    assert steward.restore("far").lacks == ()
    assert server.sql("".join(lack.remedy for lack in lacks) + "SELECT c FROM w") == "2\n"


def test_a_view_of_a_schema_that_is_gone_does_not_stop_a_backup(server: Any, steward: Any) -> None:
    rows = server.sql("SELECT * FROM s.t")
    server.sql("DROP DATABASE far")

    steward.backup()

    server.sql("DROP DATABASE s")
    steward.restore("s")
    assert server.sql("SELECT * FROM s.t") == rows


def test_a_copy_takes_numbers_from_its_own_sequence(mariadb: Any, steward: Any) -> None:
    mariadb.sql(
        "CREATE DATABASE q; USE q; CREATE SEQUENCE n NOCACHE; CREATE TABLE t (n INT DEFAULT NEXTVAL(n))"
    )
    try:
        steward.backup()
        restored(steward, "q", rename="r", keep_old=False)
        restored(steward, "q", table="t", rename="u", keep_old=False)
        used = "INSERT INTO r.t VALUES (); INSERT INTO q.u VALUES (); SELECT NEXTVAL(q.n), NEXTVAL(r.n)"
        assert (mariadb.sql(used), mariadb.schemas()) == ("1\t2\n", ["q", "r"])
    finally:
        mariadb.sql("DROP DATABASE q; DROP DATABASE IF EXISTS r")


def test_a_table_comes_beside_the_live_one_and_is_tied_to_nothing(server: Any, steward: Any) -> None:
    rows = server.sql("SELECT * FROM s.t")
    steward.backup()
    assert restored(steward, "s", table="t", rename="t `before").restored == ("s.t `before",)
    server.sql("DELETE FROM s.parent")
    assert server.sql("SELECT * FROM s.`t ``before`; SELECT * FROM s.t; SELECT * FROM s.log") == rows + "2\n"
    steward.undo()
    assert server.sql("SHOW TABLES FROM s").split() == ["log", "parent", "t", "v", "w"]
    steward.undo(steward.last)
    assert server.sql("SELECT * FROM s.`t ``before`") == rows
    server.sql("DROP TABLE s.`t ``before`")
    restored(steward, "s", table="log", rename="again", keep_old=False)
    assert server.schemas() == ["far", "s"]


def test_bad_names_are_refused_before_anything_is_touched(server: Any, steward: Any) -> None:
    steward.backup()
    for options, error in [
        ({"rename": "far"}, "schema far exists"),
        ({"rename": "mysql"}, "schema mysql exists"),
        ({"rename": "x" * 65}, "cannot be a name"),
        ({"rename": "v", "table": "t"}, "table v of s exists"),
        ({"rename": "hasteward_kept", "table": "t"}, "is reserved"),
        ({"rename": "x", "table": "logs"}, "no table logs in schema s"),
    ]:
        with pytest.raises(InvalidInput, match=error):
            restored(steward, "s", **options)
    assert server.schemas() == ["far", "s"]


def test_damage_anywhere_in_the_schema_keeps_its_table_out(server: Any, steward: Any) -> None:
    files, snapshot = steward.repository.files, steward.backup().snapshot
    files[snapshot] = files[snapshot].replace(b"`positive`", b"`negative`")
    with pytest.raises(Unproven, match="does not match its digest"):
        restored(steward, "s", table="log", rename="before")
    assert (server.schemas(), server.sql("SHOW TABLES FROM s LIKE 'before'")) == (["far", "s"], "")


@pytest.mark.long
@pytest.mark.parametrize("table", ["", "t"])
def test_killed_at_any_command_there_is_the_whole_copy_or_none(server: Any, steward: Any, table: str) -> None:
    steward.backup()
    before, alive, rows = server.content("s"), steward.host, server.sql("SELECT * FROM s.t")
    steward.host = counted = standalone_kit.DyingHost(alive, 0, done=False)
    restored(steward, "s", table=table, rename="copy")
    calls, seen = counted.calls, set()
    for at in range(calls - 8, calls + 1):
        drops = [f"DROP DATABASE `{name}`;" for name in server.schemas() if name not in {"s", "far"}]
        server.sql(FORGET + "DROP TABLE IF EXISTS s.copy;" + "".join(drops))
        steward.host = standalone_kit.DyingHost(alive, at, done=True)
        with pytest.raises(standalone_kit.Death):
            restored(steward, "s", table=table, rename="copy")
        steward.host, killed = alive, steward.last
        try:
            restored(steward, "s", table=table, rename="copy")
            seen.add("none")
        except InvalidInput:
            seen.add("whole")
        assert server.sql(f"SELECT * FROM {'s.copy' if table else 'copy.t'}") == rows
        steward.undo()
        if "copy" in live(server):  # the incomplete one, which the second restore had replaced
            steward.undo(killed)
        assert (live(server), server.content("s")) == (["far", "s"], before)
    assert seen == {"none", "whole"}


@pytest.mark.long
def test_a_killed_undo_of_a_copy_is_finished_by_the_next(server: Any, steward: Any) -> None:
    steward.backup()
    before, alive = server.content("s"), steward.host
    restored(steward, "s", rename="copy")
    steward.host = counted = standalone_kit.DyingHost(alive, 0, done=False)
    steward.undo()
    for at in range(counted.calls - 11, counted.calls, 2):
        steward.host = alive
        restored(steward, "s", rename="copy")
        steward.host = standalone_kit.DyingHost(alive, at, done=True)
        with pytest.raises(standalone_kit.Death):
            steward.undo()
        steward.host = alive
        steward.undo()
        assert (live(server), server.content("s")) == (["far", "s"], before)


def test_another_cluster_keeps_its_passwords_and_runs_no_event(server: Any, steward: Any) -> None:
    server.sql(
        "CREATE USER cron, app@'%' IDENTIFIED BY 'production'; GRANT SELECT ON s.* TO app@'%';"
        "CREATE DEFINER=app@'%' VIEW s.his AS SELECT n FROM s.parent;"
        "CREATE DEFINER=cron PROCEDURE s.hers() DO 1;"
        "CREATE USER repl; GRANT REPLICATION SLAVE ON *.* TO repl"
    )
    steward.backup()
    server.sql("DROP VIEW s.his; DROP PROCEDURE s.hers; DROP USER repl, cron, app@'%'")
    server.sql("CREATE USER app@localhost; GRANT SELECT ON s.* TO app@localhost")
    before = server.content("s")
    done = restored(steward, "s", from_cluster=CLUSTER)
    users = "SELECT User, Host FROM mysql.user WHERE User IN ('app', 'cron', 'repl') ORDER BY 1"
    assert server.sql(f"{users}; SELECT * FROM s.his; {EVENTS.format('s')}") == "app\tlocalhost\ncron\t%\n1\n"
    assert (
        done.switched_off[0] == "event s.nightly: ALTER DEFINER=`root`@`localhost` EVENT `s`.`nightly` ENABLE"
    )
    steward.undo()
    assert server.content("s") == before


@pytest.mark.long
def test_a_takeover_after_a_copy_has_the_events_and_accounts(server: Any, steward: Any) -> None:
    usual, account = server.sql("SELECT @@event_scheduler"), f"app@{CLUSTER.namespace}"
    server.sql(f"CREATE USER {account}; SET GLOBAL event_scheduler = ON")
    steward.backup()
    server.sql(f"DROP USER {account}; CREATE USER app@localhost; SET GLOBAL event_scheduler = OFF")
    restored(steward, "s", from_cluster=CLUSTER)
    request = RestoreParameters(options=TakeoverOptions(databases=("s",), from_cluster=CLUSTER))

    done = restore(standalone_kit.engine(), steward.context(), CLUSTER, steward.repository, request)

    server.sql(f"SET GLOBAL event_scheduler = {usual}; DROP USER {account}")
    assert server.sql(EVENTS.format("s")) == "nightly\n"
    assert [line.partition(": ")[2] for line in done.outcome.switched_off] == [
        "SET GLOBAL event_scheduler = ON"
    ]
    assert f"account {account} cannot log in" in str(steward.approval.plans[-1].notes)


def test_an_exported_schema_and_table_replay_with_the_plain_client(server: Any, steward: Any) -> None:
    before, rows = server.content("s"), server.sql("SELECT * FROM s.t")
    steward.backup()
    server.sql(f"DROP DATABASE s; USE far;\n{exported(steward, 's', table='t')}")
    assert server.sql("SHOW TABLES FROM far; SELECT * FROM far.t") == f"f\nt\n{rows}"
    server.sql(exported(steward, "s"))
    assert server.content("s").split() == before.split()
    with pytest.raises(InvalidInput, match="no table v in schema s"):
        exported(steward, "s", table="v")


def test_a_selection_is_warned_of_verified_and_restored(server: Any, steward: Any) -> None:
    server.sql(
        "CREATE PROCEDURE far.p() SELECT 1; CREATE USER cron; GRANT EXECUTE ON PROCEDURE far.p TO cron;"
        "GRANT SELECT ON s.w TO cron; GRANT SELECT ON far.f TO cron"
    )
    with pytest.raises(InvalidInput, match="has no schema near"):
        saved(steward, databases=("near",))
    with pytest.raises(InvalidInput, match="is not a valid pattern"):
        saved(steward, exclude_table_data=("l[og",))
    saved(steward, exclude_databases=("far", "'; x"), exclude_table_data=("s.par*", "l?g", "$(x)"))
    assert warned(steward, "dump.unmatched") + warned(steward, "dump.foreign_key") == [
        "--exclude-database '; x matches nothing",
        "--exclude-table-data $(x) matches nothing",
        "foreign key up of s.t refers to s.parent, whose rows are left out",
    ]
    assert verified(steward, server) == ("verified", ())
    with pytest.raises(Refused, match=r"s\.log, s\.parent"):
        restored(steward)
    server.sql("INSERT INTO far.f VALUES (7)")
    restored(steward, force=True)
    left = "SELECT * FROM s.log; SELECT * FROM s.parent; SELECT c FROM s.w; SELECT * FROM far.f"
    assert server.sql(left) == "2\n7\n"


@pytest.mark.long
def test_the_grants_of_the_manual_suffice(server: Any, steward: Any) -> None:
    def grant(purpose: str) -> None:
        server.sql(documented_grants("mariadb", purpose).replace("hasteward@", "few@").replace("shop.", "s."))

    if isinstance(server, MySQL):
        server.sql("SET GLOBAL partial_revokes = OFF")
    grant("backup")
    Path(steward.options["secret_file"]).write_text("change-me")
    steward.options["db_user"] = "few"
    before = server.content("s")
    steward.backup()
    server.sql("DELETE FROM s.t")

    grant("restore")
    grant("definers in MySQL" if isinstance(server, MySQL) else "definers in MariaDB")
    restored(steward, "s")
    assert server.content("s").split() == before.split()
    steward.undo()
    assert server.sql("SELECT COUNT(*) FROM s.t") == "0\n"


@pytest.mark.long
def test_the_owner_of_a_schema_is_told_what_it_lacks_and_does_the_rest(server: Any, steward: Any) -> None:
    server.sql(
        "CREATE DATABASE own; USE own; CREATE TABLE t (n INT); INSERT INTO t VALUES (1);"
        "CREATE PROCEDURE hidden() SELECT 1"
    )
    become(steward, server, "GRANT ALL ON own.* TO few@localhost")
    server.sql(
        "USE own; CREATE DEFINER=few@localhost VIEW v AS SELECT n FROM t;"
        "CREATE DEFINER=few@localhost VIEW w AS SELECT n FROM v;"
        "CREATE DEFINER=few@localhost FUNCTION f() RETURNS INT DETERMINISTIC RETURN 1;"
        "CREATE DEFINER=few@localhost TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET NEW.n = f()"
    )
    with pytest.raises(Refused, match="cannot see everything") as caught:
        steward.backup()
    assert str(caught.value.hint).endswith("what it sees: --database own")
    with pytest.raises(Refused, match=r"cannot read routines of other definers: own\.hidden"):
        saved(steward, databases=("own",))
    server.sql("DROP PROCEDURE own.hidden")
    before = server.content("own")
    saved(steward, databases=("own",))
    assert warned(steward, "dump.accounts") == [
        "accounts and their grants are not dumped: few lacks SELECT on mysql.*"
    ]
    assert verified(steward, server) == ("verified", ())
    server.sql("DELETE FROM own.t")
    spoilt = server.content("own")
    if isinstance(server, MySQL):
        server.sql("SET GLOBAL partial_revokes = OFF")
    with pytest.raises(Refused, match="schemas in which a restore loads") as caught:
        restored(steward, "own")
    server.sql(str(caught.value.hint))
    restored(steward, "own")
    assert server.content("own") == before
    steward.undo()
    assert server.content("own") == spoilt


@pytest.mark.long
def test_the_admin_of_a_managed_server_takes_over_definers_only_if_forced(server: Any, steward: Any) -> None:
    root = replace(steward, options=dict(steward.options))
    grants = f"GRANT {NO_SUPER} ON *.* TO few@localhost WITH GRANT OPTION; CREATE USER cron;"
    grants += "GRANT SELECT ON s.* TO cron;"
    if isinstance(server, MySQL):
        grants += "SET GLOBAL partial_revokes = ON; REVOKE INSERT, EVENT ON mysql.* FROM few@localhost"
    become(steward, server, grants)
    before = server.content("s")
    steward.backup()
    server.sql("DROP USER cron")
    if isinstance(server, MySQL):
        with pytest.raises(Refused, match="lacks SYSTEM_USER"):
            restored(steward, "s", force=True)
        server.sql("REVOKE SYSTEM_USER ON *.* FROM root@localhost")
    with pytest.raises(Refused, match="other definers, and these have some: root@localhost"):
        restored(steward, "s")
    assert server.schemas() == ["far", "s"]
    restored(steward, "s", force=True)
    assert server.content("s").replace("`few`", "`root`").split() == before.split()
    assert server.sql("SELECT c FROM s.w; SELECT User FROM mysql.user WHERE User = 'cron'") == "2\ncron\n"
    Path(steward.options["secret_file"]).write_text(standalone_kit.PASSWORD)
    replace(root, runs=steward.runs).undo()
    assert server.content("s").split() == before.split()
