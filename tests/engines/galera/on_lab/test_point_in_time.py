# ruff: noqa: S608 - statements of a test
"""Points in time on three real members: the saved logs through each kind of loss, and what a replay meets."""

from __future__ import annotations

import shutil
import time
from collections.abc import Iterator
from contextlib import ExitStack, nullcontext
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from local_servers import mariadb_11_8

from hasteward_lab.conformance import cheap_repository
from hasteward_lab.mariadb import config, files, hand

from tests.engines.galera.support.galera_logs import (
    ADVISED,
    LEDGER,
    ONE_DOMAIN,
    REQUIRED,
    SCRATCH,
    LoggedSite,
    logged_site,
)
from tests.engines.galera.support.galera_site import BOOTSTRAP, MEMBERS, Site, member_down

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1200)]
LATEST = ("--at", "latest")
STREAMING = "SET wsrep_trx_fragment_unit = 'rows', wsrep_trx_fragment_size = 3"
#: whether it is MariaDB 11.8, and the lines of spec.myCnf
SETUPS = {"11.8": (True, ADVISED), "own-gtids": (False, REQUIRED), "one-domain": (False, ONE_DOMAIN)}


@pytest.fixture
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[LoggedSite]:
    """db-2 was backed up while the others took writes, and its log is saved."""
    is_new, settings = SETUPS[getattr(request, "param", "11.8")]
    with ExitStack() as stack:
        with mariadb_11_8() if is_new else nullcontext():
            made = stack.enter_context(logged_site(tmp_path, settings))
        assert made.tool is not None
        cheap_repository(made.tool.repository)
        made.sql("db-0", f"{LEDGER}; CREATE EVENT ledger.e ON SCHEDULE EVERY 1 DAY DO SELECT 1")
        with made.writing():
            made.back_up("db-2")
        assert made.save_logs()["data"]["member"] == "db-2"
        yield made


def moment() -> str:
    """Return a time after all earlier commits and before all later ones. The log has whole seconds."""
    second = int(time.time()) + 1
    while time.time() < second + 1:
        time.sleep(0.05)
    return f"{datetime.fromtimestamp(second, UTC):%Y-%m-%d %H:%M:%S} UTC"


def break_of(site: LoggedSite, *flags: str) -> str:
    return str(site.save_logs(*flags, status=5)["data"]["logs"]["broken"]["reason"])


def break_with_backup(site: LoggedSite) -> str:
    """Return the reason of a break after which the log job makes a backup by itself."""
    logs = site.save_logs("--restart-chain", status=5)["data"]["logs"]
    assert (logs["broken"]["hasData"], bool(logs["backup"])) == (True, True), logs
    return str(logs["broken"]["reason"])


def break_without_backup(site: LoggedSite) -> str:
    """Return the reason of a break after which the log job leaves the choice to a person, in every run."""
    for _ in range(2):
        logs = site.save_logs("--restart-chain", status=5)["data"]["logs"]
        assert (logs["broken"]["hasData"], logs["backup"]) == (False, ""), logs
    return str(logs["broken"]["reason"])


def complaints(site: LoggedSite) -> list[Any]:
    """Return what ``get status`` and the plan of a plain restore warn of."""
    plan = site.hasteward("restore", "--dry-run")
    return [*site.hasteward("get", "status")["data"]["reasons"], *plan["warnings"]]


def replace_cluster(site: LoggedSite, saved: range) -> None:
    """Lose all volumes. The replacement must count up to a number in `saved`, and go on from there.

    It is recovered from a copy, so only the server can tell the log job of that.
    """
    site.lab.down()
    assert site.tool is not None
    folder = site.tool.folder / "replacement"
    folder.mkdir()
    (folder / "repository").symlink_to(site.tool.repository)
    with mariadb_11_8(), logged_site(folder) as empty:
        copy = shutil.copytree(site.tool.repository, folder / "copy")
        assert "another server" in break_without_backup(empty)
        empty.recover(*LATEST, "--backups-path", str(copy))
        events = "SELECT EVENT_NAME FROM information_schema.EVENTS WHERE STATUS = 'ENABLED'"
        assert [name for pod in MEMBERS for name in empty.sql(pod, events).split()] == ["e"]
        empty.count = empty.last_number()
        assert empty.count in saved
        empty.write(*MEMBERS)
        assert [empty.last_number(pod=pod) for pod in MEMBERS] == [empty.count] * 3
        empty.lab.wait(lambda: not empty.scratch_pods())
        assert "another server" in break_with_backup(empty)
        assert complaints(empty) == []


def test_the_saved_logs_outlast_a_state_transfer_and_the_loss_of_all_volumes(site: LoggedSite) -> None:
    site.lab.chaos.lose_pvc("db-2")
    site.write("db-0")
    site.settle()
    assert "as after a state transfer" in break_with_backup(site)

    with site.writing():
        site.lab.wait(lambda: site.count > 200, 120)
        committed = site.count
        site.save_logs("--restart-chain")
        saved = range(committed, site.count + 21)
    site.write(*MEMBERS)
    replace_cluster(site, saved)


@pytest.mark.parametrize("last", ["db-1", pytest.param("db-2", marks=pytest.mark.long)])
def test_the_log_job_goes_on_after_the_operator_has_recovered_the_cluster_under_a_new_uuid(
    site: LoggedSite, last: str
) -> None:
    """The member that stops `last` is bootstrapped, and keeps its log. The others get a state transfer."""
    site.write("db-0")
    early = (moment(), site.count)
    site.write("db-1")
    site.save_logs()
    hand.delete_all_pods(site.lab, sorted(MEMBERS, key=lambda pod: pod == last))
    site.lab.operator_up()
    site.lab.wait(lambda: hand.told(site.lab, last).startswith("Synced"), 300)
    # On a busy machine the lab's operator would time out, and start again from another member.
    site.lab.operator_down()
    site.lab.exec(last, ["rm", BOOTSTRAP])
    site.write(last)
    site.lab.wait(lambda: all(hand.told(site.lab, pod) == "Synced 3" for pod in MEMBERS), 300)
    hand.latch(site.lab, on=False)
    site.lab.operator_up()
    site.settle()

    assert "no longer has the galera uuid" in break_with_backup(site)
    site.write(*MEMBERS)
    site.save_logs()
    assert complaints(site) == []
    assert site.recovered_number(*LATEST) == site.count
    assert site.recovered_number("--at", early[0]) == early[1]


@pytest.mark.long
def test_the_log_job_goes_on_after_all_members_were_killed(site: LoggedSite) -> None:
    site.write(*MEMBERS)
    site.save_logs()
    site.lab.operator_down()
    site.lab.stop("db-2")
    site.lab.wait(lambda: hand.told(site.lab, "db-0") == "Synced 2", 60)
    site.write("db-0")
    for pod in ("db-0", "db-1"):
        site.lab.stop(pod)
    site.lab.chaos.lose("db-2", "grastate.dat")
    site.lab.operator_up()
    hand.healthy(site.lab, 300)

    assert "as after a state transfer" in break_with_backup(site)


def bootstrap_by_hand(site: LoggedSite, pod: str, position: tuple[str, int]) -> None:
    """Start a stopped member as a cluster of one."""
    site.lab.chaos.put(pod, BOOTSTRAP, '[galera]\nwsrep_new_cluster="ON"\n')
    state = files.GaleraState("2.1", *position, safe_to_bootstrap=True)
    site.lab.chaos.put(pod, files.GRASTATE, state.render())
    site.lab.start(pod)
    site.lab.wait(lambda: hand.told(site.lab, pod) == "Synced 1", 120)
    site.lab.exec(pod, ["rm", BOOTSTRAP])


def join_by_state_transfer(site: LoggedSite, pod: str, size: int) -> None:
    """Start a stopped member, and wait until the cluster of that `size` has no donor."""
    site.lab.chaos.lose(pod, files.GRASTATE)
    site.lab.start(pod)
    site.lab.wait(
        lambda: [hand.told(site.lab, name) for name in MEMBERS].count(f"Synced {size}") == size, 300
    )


@pytest.mark.long
@pytest.mark.parametrize("has_new_uuid", [False, True])
def test_numbers_that_are_reached_again_after_a_restart_from_behind_are_no_evidence(
    site: LoggedSite, has_new_uuid: bool
) -> None:
    site.lab.operator_down()
    site.lab.shut_down("db-1")
    site.write("db-0")
    saved, saved_at = site.count, moment()
    site.save_logs()
    for pod in ("db-0", "db-2"):
        site.lab.shut_down(pod)
    uuid, seqno = hand.position(site.lab, "db-1")
    bootstrap_by_hand(site, "db-1", (uuid, -1 if has_new_uuid else seqno))
    site.count = site.last_number(pod="db-1")
    while site.count <= saved + 20:
        site.write("db-1")

    join_by_state_transfer(site, "db-2", 2)
    assert site.save_logs("--restart-chain", status=21)["errors"][0]["code"] == "logs.member_away"
    join_by_state_transfer(site, "db-0", 3)
    site.lab.operator_up()
    site.settle()
    assert ("galera uuid" if has_new_uuid else "a member that was behind") in break_without_backup(site)

    site.hasteward("backup")
    site.save_logs()
    assert site.hasteward("restore", "--dry-run")["data"]["passedOver"]
    assert site.recovered_number("--at", saved_at) == saved


@pytest.mark.long
def test_an_installer_on_new_volumes_is_not_taken_for_the_saved_data(site: LoggedSite) -> None:
    saved = site.count
    site.lab.operator_down()
    for pod in MEMBERS:
        site.lab.shut_down(pod)
    site.lab.chaos.put("db-0", BOOTSTRAP, '[galera]\nwsrep_new_cluster="ON"\n')
    for pod in MEMBERS:
        site.lab.chaos.lose_pvc(pod)
    # An operator that came back during the state transfers would start a recovery, and restart the members.
    site.lab.wait(lambda: all(hand.told(site.lab, pod) == "Synced 3" for pod in MEMBERS), 300)
    site.lab.exec("db-0", ["rm", BOOTSTRAP])
    site.sql("db-0", LEDGER)
    site.count = 0
    while site.count <= saved + 20:
        site.write("db-0")
    site.lab.operator_up()
    site.settle()

    assert "no longer has the galera uuid" in break_without_backup(site)
    assert site.recovered_number(*LATEST) == saved


@pytest.mark.long
@pytest.mark.parametrize("site", ["11.8", "own-gtids"], indirect=True)
def test_an_incremental_transfer_continues_the_chain_and_a_full_one_breaks_it(site: LoggedSite) -> None:
    site.lab.shut_down("db-2")
    site.write("db-0", "db-1")
    assert site.save_logs(status=21)["errors"][0]["code"] == "logs.member_away"
    site.lab.start("db-2")
    site.settle()
    site.save_logs()
    saved = site.count

    site.lab.shut_down("db-2")
    site.write("db-0")
    site.lab.chaos.lose("db-2", "grastate.dat")
    site.lab.start("db-2")
    site.settle()
    assert "as after a state transfer" in break_of(site)
    assert site.recover("--at", moment(), status=21)["errors"][0]["code"] == "recovery.logs_end"
    assert site.recovered_number(*LATEST) == saved


def test_the_log_job_waits_for_its_member_while_that_is_a_donor(site: LoggedSite) -> None:
    assert site.tool is not None
    site.sql("db-2", "SET GLOBAL wsrep_desync = ON")
    site.write("db-0")

    run = site.tool.start("backup", "--method", "logs", *site.where, HASTEWARD_CONTEXT="backup")
    assert run.stderr is not None
    assert any("waiting for a state transfer to end: db-2 is Donor/Desynced" in line for line in run.stderr)
    site.sql("db-2", "SET GLOBAL wsrep_desync = OFF")
    said = run.communicate(timeout=site.tool.patience)

    assert run.returncode == 0, said
    assert site.save_logs()["data"]["member"] == "db-2"


@pytest.mark.long
def test_the_chain_starts_again_on_another_member_if_its_own_stays_away(site: LoggedSite) -> None:
    site.lab.chaos.isolate("db-2")
    site.lab.wait(lambda: hand.told(site.lab, "db-0") == "Synced 2", 60)
    site.write("db-0")
    assert site.save_logs(status=21)["errors"][0]["code"] == "logs.member_away"
    site.lab.chaos.heal()
    site.settle()

    with member_down(site):
        site.lab.wait(lambda: hand.told(site.lab, "db-0") == "Synced 2", 60)
        assert site.recover(*LATEST, "--dry-run", status=21)["errors"][0]["code"] == "restore.not_proven"
        status = site.lab.pod("db-2")["status"]
        for condition in status["conditions"]:
            condition["lastTransitionTime"] = f"{datetime.now(UTC) - timedelta(minutes=11):%FT%TZ}"
        site.lab.client.call("PATCH", "/api/v1/namespaces/db/pods/db-2/status", {"status": status})
        assert "they are of db-2" in break_with_backup(site)
        site.write("db-0", "db-1")
        site.save_logs("--restart-chain")
        saved = site.count
        site.write("db-0")
    replace_cluster(site, range(saved, saved + 1))


@pytest.mark.long
@pytest.mark.parametrize("site", ["own-gtids"], indirect=True)
def test_a_backup_of_another_member_moves_the_chain_without_a_hole(site: LoggedSite) -> None:
    site.write(*MEMBERS)
    site.lead("db-2")
    early = (moment(), site.count)
    with site.writing(("db-0", "db-2")):
        site.back_up("db-1")
    assert site.save_logs()["data"]["member"] == "db-1"
    site.write(*MEMBERS)
    site.sql("db-0", "DELETE FROM ledger.l")
    site.save_logs()
    assert site.recovered_number("--at", early[0]) == early[1]
    assert site.hasteward("verify", "--method", "native", *SCRATCH)["data"]["verdict"] == "verified"

    site.lab.operator_down()
    for pod in MEMBERS:
        site.lab.stop(pod)
    listed = site.hasteward("get", "changes", "--min-rows", "1")
    assert [change["rows"] for change in listed["data"]["changes"]] == [site.count]
    assert {warning["code"] for warning in listed["warnings"]} >= {"recovery.no_server", "changes.saved"}
    compare = ("diff", "--rows", "--database", "ledger", "--at", early[0], *SCRATCH)
    assert site.hasteward(*compare, "latest")["data"]["databases"][0]["tables"]


@pytest.mark.parametrize("site", ["11.8", pytest.param("own-gtids", marks=pytest.mark.long)], indirect=True)
def test_a_dropped_table_comes_back_after_all_that_galera_logs_in_its_own_way(site: LoggedSite) -> None:
    site.sql(
        "db-0",
        f"USE ledger; CREATE TABLE t (n INT PRIMARY KEY) SELECT seq AS n FROM seq_1_to_5; {STREAMING};"
        "BEGIN; INSERT INTO t SELECT seq FROM seq_6_to_20; COMMIT;"
        "BEGIN; INSERT INTO t SELECT seq FROM seq_21_to_40; ROLLBACK",
    )
    for pod in MEMBERS:
        site.sql(pod, f"ALTER TABLE ledger.t ADD c{pod[-1]} INT DEFAULT 7")
        assert site.lab.exec(pod, _as_root("ALTER TABLE ledger.t ADD c0 INT")).returncode == 1
        assert site.lab.exec(pod, _as_root("ALTER TABLE ledger.t ADD UNIQUE (c0)")).returncode == 1
        site.sql(pod, "FLUSH BINARY LOGS")
    site.sql("db-2", f"{STREAMING}; UPDATE ledger.t SET c2 = n")
    site.hasteward("restore", "--database", "ledger", "--as", "copy", "--yes")
    site.sql("db-1", "INSERT INTO ledger.t (n) SELECT 100 + COUNT(*) FROM copy.l")
    site.save_logs()
    site.sql("db-2", "INSERT INTO ledger.t (n) VALUES (99)")
    content = "SET wsrep_sync_wait = 15; SELECT * FROM ledger.t"
    before = site.sql("db-0", content)
    site.sql("db-1", "DROP TABLE ledger.t")

    accident = site.hasteward("get", "changes")["data"]["changes"][-1]
    assert (accident["action"], accident["subject"]) == ("DROP TABLE", "ledger.t")
    asked = ("--before", accident["id"], "--database", "ledger", "--table", "t")
    assert "--scratch-namespace" in site.hasteward("restore", *asked, status=3)["errors"][0]["hint"]
    refusal = site.hasteward("restore", *asked, "--scratch-namespace", "default", status=4)["errors"][0]
    assert refusal["code"] == "permission.missing"
    site.recover(*asked)
    assert [site.sql(pod, content) for pod in MEMBERS] == [before] * 3


@pytest.mark.long
@pytest.mark.parametrize("site", ["own-gtids"], indirect=True)
def test_the_pod_of_a_killed_recovery_is_removed_by_the_next(site: LoggedSite) -> None:
    assert site.tool is not None
    process = site.tool.start("verify", *site.where, "--method", "native", *SCRATCH)
    site.lab.wait(lambda: bool(site.scratch_pods()), 120)
    process.kill()
    process.communicate()
    assert site.recovered_number(*LATEST) == site.count
    site.lab.wait(lambda: not site.scratch_pods())

    window = recovery_check(site)
    assert (window["state"], "should also have wsrep_gtid_mode=ON" in str(window)) == ("ok", True)


@pytest.mark.long
def test_live_logs_serve_without_saved_ones_also_from_the_member_of_an_earlier_backup(tmp_path: Path) -> None:
    with logged_site(tmp_path) as site:
        assert site.tool is not None
        cheap_repository(site.tool.repository)
        site.sql("db-0", LEDGER)
        site.back_up("db-2")
        site.write(*MEMBERS)
        site.sql("db-0", "DELETE FROM ledger.l")
        local_write = "CREATE TABLE ledger.notes (n INT) ENGINE=Aria; INSERT INTO ledger.notes VALUES (1)"
        site.sql("db-2", local_write)
        site.lead("db-2")
        site.back_up("db-1")
        (accident,) = site.hasteward("get", "changes", "--min-rows", "1")["data"]["changes"]
        assert site.recovered_number("--before", accident["id"]) == site.count
        # Only db-2 has this id, and on the listed member it would be another transaction.
        refusal = site.recover("--before", "1-1-1", "--dry-run", status=21)["errors"][0]
        assert refusal["code"] == "recovery.no_such_change"


@pytest.mark.long
def test_triage_names_what_an_incomplete_log_lacks_and_a_rolling_update_adds_it(tmp_path: Path) -> None:
    with logged_site(tmp_path, "log_bin\n") as site:
        assert site.tool is not None
        cheap_repository(site.tool.repository)
        site.sql("db-0", LEDGER)
        assert "add log_slave_updates=ON, wsrep" in site.hasteward("triage")["data"]["recoveryHint"]

        old_pods = set(site.pods().values())
        site.lab.client.call("PATCH", site.lab.cluster_path, {"spec": {"myCnf": config.MY_CNF + ADVISED}})
        site.lab.wait(lambda: old_pods.isdisjoint(site.pods().values()), 300)
        site.settle()
        site.hasteward("backup")
        site.write(*MEMBERS)
        site.save_logs()

        assert site.recovered_number(*LATEST) == site.count


@pytest.mark.long
@pytest.mark.parametrize("site", ["one-domain"], indirect=True)
def test_a_domain_for_local_writes_is_added_without_a_break_and_keeps_the_ids_apart(site: LoggedSite) -> None:
    site.sql("db-0", "CREATE TABLE ledger.notes (n INT) ENGINE=Aria")
    local_writes = "SET wsrep_sync_wait = 15;" + "INSERT INTO ledger.notes VALUES (1);" * 3
    site.sql("db-2", local_writes)
    site.save_logs()
    assert "should also have gtid_domain_id=1" in str(recovery_check(site))

    old_pods = set(site.pods().values())
    site.lab.client.call("PATCH", site.lab.cluster_path, {"spec": {"myCnf": config.MY_CNF + ADVISED}})
    site.lab.wait(lambda: old_pods.isdisjoint(site.pods().values()), 600)
    site.settle()
    site.save_logs()
    assert "should also have" not in str(recovery_check(site))
    assert complaints(site) == []

    site.write(*MEMBERS)
    site.sql("db-2", f"{local_writes} DELETE FROM ledger.notes LIMIT 5")
    before_local = site.count
    site.write("db-0")
    site.sql("db-0", "DELETE FROM ledger.l")
    site.save_logs()
    local, replicated = site.hasteward("get", "changes", "--min-rows", "1")["data"]["changes"]
    assert (local["id"], replicated["id"][:4]) == ("1-1-4", "0-1-")
    site.sql("db-0", "DROP TABLE ledger.notes")
    site.save_logs()
    for change, count in ((local, before_local), (replicated, site.count)):
        site.recover("--before", change["id"], "--database", "ledger", "--table", "l", "--replace-table")
        assert site.last_number() == count
    site.save_logs()
    assert site.recovered_number(*LATEST) == site.count


def test_a_cluster_without_a_log_stays_green_and_only_doctor_names_the_settings(
    galera_lab: Site, tmp_path: Path
) -> None:
    plain = Site(galera_lab.lab, tmp_path)
    plain.hasteward("init")
    plain.settle()
    assert plain.hasteward("triage")["data"]["recovery"] == ""
    check = recovery_check(plain)
    assert (check["state"], "add log_bin, log_slave_updates=ON" in str(check)) == ("ok", True)
    assert "gtid_domain_id=1, binlog_expire_logs_seconds=259200" in str(check)


def recovery_check(site: Site) -> dict[str, str]:
    assert site.tool is not None
    checks = site.tool.answer("doctor", "-n", "db", HASTEWARD_CONTEXT="repair")["data"]["checks"]
    (check,) = [check for check in checks if check["name"] == "recovery"]
    return dict(check)


def _as_root(sql: str) -> list[str]:
    return ["sh", "-c", 'MYSQL_PWD=$MARIADB_ROOT_PASSWORD exec mariadb -uroot -e "$0"', sql]
