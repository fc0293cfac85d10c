"""What status, metrics and the console say would be lost with a machine, and the mail on its archiver."""

from __future__ import annotations

import html
import re
import shlex
import shutil
from datetime import datetime, timedelta
from typing import Any

import pytest
from metric_samples import parse_samples
from pgbackrest_server import ArchivingPostgres, archiving_postgres, eventually

from .host import Host
from tests.console.support.running_console import started, tokens
from tests.engines.sql.postgresql.support import postgres_kit

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("clean_environment"), pytest.mark.timeout(600)]
STANZA = "pgBackRest stanza main"
LOST = "site: no point-in-time recovery"


def row_of(host: Host, *flags: str) -> Any:
    (row,) = host("get", "status", *flags)["data"]["clusters"]
    return row


def metric(host: Host) -> list[float]:
    printed = host.printed("get", "status", "--output=prometheus")
    return [sample.value for sample in parse_samples(printed, "hasteward_recovery_point_timestamp")]


def move_far_away(host: Host) -> None:
    """hasteward takes a remote of rclone for another machine."""
    (host.folder / "bin/rclone").symlink_to(str(shutil.which("rclone")))
    host.configure("repositories.far", backups_path=f"rclone::local:{host.folder}/far")


def test_only_the_copy_elsewhere_counts_in_text_json_metrics_and_console(host: Host) -> None:
    move_far_away(host)
    host.clock.behind = timedelta(hours=5)
    host.succeeds("run")
    assert (row_of(host)["possibleLoss"]["extent"], metric(host)) == ("everything", [0])

    host.succeeds("copy", "--to", "far")
    copied = row_of(host)["lastBackup"]
    host.clock.behind = timedelta()
    host.succeeds("run")

    row = row_of(host)
    place = {"form": "backup", "reason": "", "selection": []}
    assert row["possibleLoss"] == {
        "extent": "since",
        "since": copied,
        "place": "far",
        "doubts": [],
        "places": [
            place | {"place": "near", "where": "same-machine", "until": row["lastBackup"]},
            place | {"place": "far", "where": "elsewhere", "until": copied},
        ],
    }
    assert metric(host) == [pytest.approx(datetime.fromisoformat(copied).timestamp(), abs=1)]
    print(text := host.printed("get", "status", "-c", "site"))
    header, line, *_ = text.splitlines()
    assert line[header.index("WOULD LOSE") :] == "5h"
    assert re.search(r"the rest is in far\n.*\n +near +same-machine .*\n +far +elsewhere ", text)
    with started(host.environment, *tokens(host.folder)) as console:
        assert console.clusters()["site"]["protection"]["possibleLoss"]["place"] == "far"
        pages = re.sub("<.*?>", "", html.unescape(console.page("/") + console.page("/cluster?name=site")))
    assert "would lose: the writes since 5 h" in pages
    assert re.search(r"Stored elsewhere: far \(backup, .*Stored on its own machine: near", pages, re.DOTALL)

    for name in ("far", host.tables["repositories.far"]["backups_path"]):
        data = host.succeeds("get", "status", "-c", "site", "--backups-path", name)
        assert (data["repository"], data["clusters"][0]["lastBackup"]) == ("far", copied)
        assert [backup["repository"] for backup in data["recoverable"][0]["backups"]] == ["far"]
    assert row_of(host, "--backups-path", "near")["possibleLoss"]["extent"] == "everything"

    (host.folder / "far").rename(host.folder / "gone")
    assert (row_of(host)["possibleLoss"]["doubts"], metric(host)) == (["far: it cannot be read"], [])


def test_logs_elsewhere_count_only_as_far_as_they_were_copied(host: Host) -> None:
    move_far_away(host)
    wiki = host.logging_server("site")
    host.succeeds("run")
    host.configure("jobs.logs", command="backup", method="logs")
    wiki.sql("INSERT INTO a.t (n) VALUES (2)")
    host.succeeds("run", "logs")
    host.succeeds("copy", "--to", "far")
    copied = row_of(host, "--backups-path", "far")["logsUntil"]
    wiki.sql("DO SLEEP(1); INSERT INTO a.t (n) VALUES (3)")
    host.succeeds("run", "logs")

    row = row_of(host)

    assert row["possibleLoss"]["since"] == copied < row["logsUntil"]


@pytest.fixture
def server(host: Host) -> ArchivingPostgres:
    programs = postgres_kit.debian()
    assert programs
    made = host.cleanup.enter_context(archiving_postgres(programs))
    made.psql("ALTER SYSTEM SET autovacuum = off; SELECT pg_reload_conf(); CREATE DATABASE shop")
    made.base_backup()
    del host.tables["clusters.site"]
    host.configure("clusters.site", db_type="postgres", via=shlex.join(made.prefix))
    return made


def archive_of(host: Host) -> Any:
    (archive,) = (place for place in row_of(host)["possibleLoss"]["places"] if place["form"] == "archive")
    return archive


def archived_until(host: Host) -> datetime:
    return datetime.fromisoformat(archive_of(host)["until"])


def now_of(server: ArchivingPostgres) -> datetime:
    return datetime.fromisoformat(server.now())


def doctor(host: Host) -> tuple[str, str]:
    (check,) = (check for check in host("doctor")["data"]["checks"] if check["name"] == "recovery")
    return check["state"], check["text"]


def set_command(server: ArchivingPostgres, command: str) -> None:
    server.psql(f"ALTER SYSTEM SET archive_command = '{command}'; SELECT pg_reload_conf(), pg_sleep(0.2)")


def test_an_archive_ends_at_the_first_commit_that_it_lacks(host: Host, server: ArchivingPostgres) -> None:
    server.psql("CHECKPOINT")  # This writes WAL, but nothing that could be lost.
    idle = now_of(server)
    assert archived_until(host) > idle

    before = now_of(server)
    server.psql("CREATE TABLE t ()")
    after = now_of(server)
    server.psql("DROP TABLE t; SELECT pg_sleep(2)")
    assert before - timedelta(seconds=1) < archived_until(host) < after
    periods = host("get", "status", "-c", "site")["data"]["recoverable"][0]["periods"]
    assert periods[-1]["text"] == "the running server alone: its newest logs are not archived yet"
    assert re.search("own machine; the commits since .* are not archived yet", doctor(host)[1])

    server.archive()
    assert archived_until(host) > after + timedelta(seconds=2)


def test_an_archive_counts_only_if_it_is_elsewhere(host: Host, server: ArchivingPostgres) -> None:
    host.succeeds("run")
    assert (archive_of(host)["where"], metric(host)) == ("same-machine", [0])

    # pgBackRest's type for a Windows share works on any directory.
    server.run("tee", "-a", server.folder / "pgbackrest.conf", text="repo1-type=cifs\n")
    loss = row_of(host)["possibleLoss"]
    assert (loss["extent"], loss["place"]) == ("since", STANZA)


def test_wal_that_the_log_job_saves_elsewhere_counts_and_is_no_archive(
    host: Host, server: ArchivingPostgres
) -> None:
    move_far_away(host)
    set_command(server, "true")
    server.psql("ALTER SYSTEM SET wal_keep_size = '1GB'; SELECT pg_reload_conf()")
    host.configure("jobs.copy", to=["far"])
    host.configure("jobs.logs", command="backup", method="logs", clusters=["site"], follow_copies=True)
    host.succeeds("run", "backup")
    host.succeeds("run", "logs")
    server.psql("CREATE TABLE t ()", "shop")
    committed = now_of(server)
    server.psql("SELECT pg_sleep(1)")
    host.succeeds("run", "logs")
    assert datetime.fromisoformat(row_of(host)["possibleLoss"]["since"]) > committed

    server.stop()

    loss = row_of(host)["possibleLoss"]
    assert (loss["extent"], loss["place"]) == ("since", "far")


def test_a_failing_archiver_is_mailed_at_the_next_start_of_the_timer(
    host: Host, server: ArchivingPostgres
) -> None:
    def start_timer(minutes_ago: int) -> list[str]:
        host.clock.behind = timedelta(minutes=minutes_ago)
        host.succeeds("run", "--due")
        return host.subjects

    assert (start_timer(15), start_timer(10)) == ([], [])
    set_command(server, f"false && {' '.join(server.pgbackrest)} archive-push %p")
    server.psql("CREATE TABLE t (); SELECT pg_switch_wal()")
    eventually(lambda: server.psql("SELECT failed_count > 0 FROM pg_stat_archiver") == "t")
    assert start_timer(5) == [LOST]
    assert doctor(host)[0] == "problem"

    set_command(server, f"{' '.join(server.pgbackrest)} archive-push %p")
    server.psql("DROP TABLE t")
    server.archive()
    assert start_timer(0) == [LOST, "site: recovery OK again"]


def test_an_archive_that_cannot_be_read_is_a_problem_before_the_archiver_has_work(
    host: Host, server: ArchivingPostgres
) -> None:
    (server.folder / "repo").chmod(0)
    state, text = doctor(host)
    assert (state, "cannot read its repository" in text) == ("problem", True)
    assert row_of(host)["possibleLoss"]["extent"] == "unknown"


def test_an_archiver_whose_statistics_show_no_failure_is_found_out(
    host: Host, server: ArchivingPostgres
) -> None:
    push = f"{' '.join(server.pgbackrest)} archive-push %p"
    set_command(server, f"true || {push}")
    server.psql("CREATE TABLE t ()")
    dropped = server.archive()
    eventually(lambda: server.psql("SELECT last_archived_wal FROM pg_stat_archiver") == dropped)
    state, text = doctor(host)
    assert (state, text.endswith(f"success, but {STANZA} lacks WAL file {dropped}")) == ("problem", True)

    set_command(server, f"no-such-program && {push}")
    waiting = server.psql("DROP TABLE t; SELECT pg_walfile_name(pg_switch_wal() - 1)")
    server.psql("SELECT pg_stat_reset_shared('archiver')")
    server.run("touch", "-d", "6 minutes ago", server.data / f"pg_wal/archive_status/{waiting}.ready")
    state, text = doctor(host)
    assert (state, "hangs or cannot start its command" in text) == ("problem", True)
