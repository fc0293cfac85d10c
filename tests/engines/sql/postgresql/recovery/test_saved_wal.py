"""``backup --method logs`` on a real PostgreSQL, and what comes back from its base backups and WAL."""

# ruff: noqa: S608 - the statements are ours

from __future__ import annotations

import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from local_servers import free_port
from pgbackrest_server import eventually

from hasteward_lab.conformance import cheap_repository

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.wal_kit import WalSite, wal_site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]
long = pytest.mark.long
INVALID, FAILED, PARTIAL, REFUSED, UNPROVEN = 3, 1, 5, 21, 22
#: too long for a socket below it
NEW = "new directory " + "x" * 60
SLOTS = "SELECT count(*) FROM pg_replication_slots"
BACKUPS = "SELECT count(*) FROM pg_stat_progress_basebackup"
#: about 3 MB of WAL, in several segments
BULK = """CREATE TABLE IF NOT EXISTS bulk (t text);
INSERT INTO bulk SELECT md5(n::text) FROM generate_series(1, 30000) n;"""


@pytest.fixture
def site(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[WalSite]:
    """A parameter is the major version."""
    major = getattr(request, "param", "")
    programs = postgres_kit.programs_of(major) if major else postgres_kit.debian()
    assert programs
    with wal_site(programs, tmp_path) as started:
        yield started


def codes(answer: dict[str, Any], kind: str = "errors") -> list[str]:
    return [item["code"] for item in answer[kind]]


def shim(site: WalSite, program: str, script: str) -> None:
    """Put a script in the place of one of the server's programs, which it finds in $REAL."""
    folder = site.db.folder / "bin"
    if not folder.exists():
        folder.mkdir()
        for real in site.db.programs.iterdir():
            (folder / real.name).symlink_to(real)
        site.db.programs = folder
    path = folder / program
    real = path.readlink()
    path.unlink()
    path.write_text(f"#!/bin/sh\nREAL={real}\n{script}\n")
    path.chmod(0o755)


def restored_into(site: WalSite, *more: str, status: int = 0) -> dict[str, Any]:
    return site.restore("--into", str(site.db.folder / NEW), *more, status=status)


def test_a_lost_server_comes_back_from_the_repository_alone_and_its_logs_go_on(site: WalSite) -> None:
    site.dump()
    assert site.save()["data"]["logs"]["backup"]
    moment = site.commit()
    site.commit(BULK)
    site.commit()
    site.next_second()
    assert site.save()["data"]["logs"]["backup"] == ""
    site.commit()
    site.lose()

    assert codes(site.save(status=PARTIAL)) == ["logs.broken"]
    assert codes(site.restore(status=REFUSED)) == ["snapshot.newer_logs"]
    warnings = codes(site.restore("--at", "latest", "--original-is-gone"), "warnings")
    assert "recovery.not_replaced" not in warnings
    assert (site.orders(), site.orders_at(moment)) == ("1,2,3", "1,2")

    assert site.save(status=PARTIAL)["data"]["logs"]["backup"]
    site.commit()
    site.save()
    site.lose()
    assert site.restore("--at", "latest", "--original-is-gone")["data"]["passedOver"] == []
    assert site.orders() == "1,2,3,4"


@pytest.mark.parametrize(
    "site", ["", *(pytest.param(major, marks=long) for major in ("13", "18"))], indirect=True
)
def test_a_data_directory_takes_the_place_of_a_lost_server_and_continues_its_logs(site: WalSite) -> None:
    site.db.configure(
        track_commit_timestamp="on", synchronous_standby_names="gone", synchronous_commit="local"
    )
    site.save()
    site.commit(BULK)
    site.commit()
    site.save()
    site.db.destroy()

    recovery = site.restore("--at", "latest", "--into", str(site.db.data), "--original-is-gone")["data"][
        "recovery"
    ]

    assert "shut down\n" in site.db.run("pg_controldata", site.db.data)
    assert (site.db.data.stat().st_mode & 0o777, list(site.db.data.glob("hasteward*"))) == (0o700, [])
    with site.started(recovery):
        site.commit(f"SET synchronous_commit = on; {BULK}")
        assert site.db.psql("SELECT count(pg_xact_commit_timestamp(xmin)) FROM orders", "shop") == "1"
        answer = site.save()
        assert (answer["data"]["logs"]["backup"], answer["warnings"]) == ("", [])
        assert site.orders_at("latest") == "1,2"


@pytest.mark.parametrize("segment_mib", [16, pytest.param(1, marks=long)])
def test_a_backlog_is_saved_in_growing_pieces(tmp_path: Path, segment_mib: int) -> None:
    programs = postgres_kit.debian()
    assert programs
    with wal_site(programs, tmp_path, f"--wal-segsize={segment_mib}") as site:
        site.db.configure(wal_keep_size="256MB")
        site.save()
        site.commit("SELECT txid_current(); SELECT pg_switch_wal();" * (160 // segment_mib))
        site.commit(BULK)
        site.commit()
        site.next_second()
        assert site.save()["data"]["logs"]["pieces"] == 2
        site.lose()
        site.restore("--at", "latest", "--original-is-gone")
        assert (site.orders(), site.db.psql("SELECT count(DISTINCT t) FROM bulk", "shop")) == ("1,2", "30000")


def test_a_copy_of_a_moment_is_inert_and_says_what_it_lacks(site: WalSite) -> None:
    site.commit("CREATE UNLOGGED TABLE sessions AS SELECT 1 AS id")
    site.save()
    moment = site.commit()
    site.commit()

    answer = restored_into(site, "--at", moment, status=PARTIAL)

    assert [lack["name"] for lack in answer["data"]["lacks"]] == ["shop.public.sessions"]
    with site.started(answer["data"]["recovery"]):
        ask = "SELECT max(id), current_setting('max_logical_replication_workers') FROM orders"
        assert site.db.run("psql", "-XAt", "-h", "/tmp", "-p", "5499", "-c", ask, "shop") == "2|0"
        assert codes(restored_into(site, "--at", moment, status=REFUSED)) == ["restore.directory"]
    assert site.orders() == "1,2,3"


def test_a_failover_continues_the_chain_and_the_commits_that_it_lost_stay_reachable(site: WalSite) -> None:
    site.save()
    site.commit()
    site.db.copy_files()
    lost = site.commit("INSERT INTO orders VALUES (7)")
    site.commit(BULK)
    site.save()
    site.db.replace_by(promote=True)
    site.commit()

    answer = site.save()

    assert (answer["data"]["logs"]["backup"], codes(answer, "warnings")) == ("", ["logs.fork"])
    site.lose()
    assert "recovery.fork" in codes(site.restore("--at", "latest", "--original-is-gone"), "warnings")
    assert (site.orders(), site.orders_at(lost)) == ("1,2,3", "1,2,7")


def test_recycled_wal_is_a_break_that_the_job_heals_and_an_older_copy_is_one_that_it_does_not(
    site: WalSite,
) -> None:
    site.save()
    in_hole = site.commit()
    site.db.recycle_wal()
    healed = site.save(status=PARTIAL)["data"]["logs"]
    assert ("recycled" in healed["broken"]["reason"], bool(healed["backup"])) == (True, True)
    assert codes(site.restore("--at", in_hole, status=REFUSED)) == ["recovery.outside_window"]

    site.db.copy_files()
    site.commit()
    site.save()
    site.db.replace_by(promote=False)
    site.commit(BULK)
    logs = site.save(status=PARTIAL)["data"]["logs"]
    assert (logs["broken"]["hasLostData"], logs["backup"]) == (True, "")
    assert site.orders_at("latest") == "1,2,3"

    site.dump()
    assert site.save(status=PARTIAL)["data"]["logs"]["backup"]


@long
def test_what_no_replay_could_follow_is_a_break_although_it_is_gone_again(site: WalSite) -> None:
    def healed_break() -> str:
        logs = site.save(status=PARTIAL)["data"]["logs"]
        assert logs["backup"]
        return str(logs["broken"]["reason"])

    site.db.run("mkdir", site.db.folder / "space")
    site.next_second()
    site.save()
    site.db.configure(work_mem="8MB")
    site.save()
    site.commit(f"CREATE TABLESPACE cold LOCATION '{site.db.folder}/space'; DROP TABLESPACE cold")
    assert "tablespace" in healed_break()
    site.db.configure(wal_level="minimal", max_wal_senders="0")
    site.commit()
    site.db.configure(wal_level="replica", max_wal_senders="5")
    assert "minimal" in healed_break()

    site.lose()
    site.restore("--at", "latest", "--original-is-gone")
    assert site.orders() == "1,2"


def test_a_replay_that_ends_early_is_no_success(site: WalSite) -> None:
    site.save()
    site.commit(BULK)
    site.save()
    # The last segment vanishes after it was searched for commits.
    shim(
        site, "pg_ctl", '[ "$2" = "${2%/data}" ] || rm -f "$(ls "$2"/../wal/* | tail -n 1)"; exec $REAL "$@"'
    )

    answer = restored_into(site, "--at", "latest", "--programs", str(site.db.programs), status=REFUSED)

    assert (codes(answer), (site.db.folder / NEW).exists()) == (["recovery.not_reached"], False)


def test_a_copy_and_a_prune_keep_what_a_recovery_needs_and_no_other_base_backup(
    site: WalSite, tmp_path: Path
) -> None:
    site.save()
    site.commit()
    site.save()
    site.save("--new-base")
    site.commit()
    site.next_second()
    site.save()
    copy = str(cheap_repository(tmp_path / "copy", "word"))
    site.tool.answer("copy", "--to", copy)
    site.tool.answer("prune", "--keep-last", "1", "--keep-logs", "0", "--yes")
    site.tool.answer("check", "--read-data")

    assert site.types() == ["base"]
    assert site.tool.json("verify", *site.where, "--method", "native")["verdict"] == "verified"
    site.db.destroy()
    recovery = restored_into(site, "--at", "latest", "--original-is-gone", "--backups-path", copy)["data"][
        "recovery"
    ]
    with site.started(recovery):
        assert site.orders() == "1,2,3"


def test_a_killed_base_backup_leaves_nothing_and_a_second_run_does_not_copy_too(site: WalSite) -> None:
    slow = site.db.folder / "slow"
    slow.touch()
    shim(site, "pg_basebackup", f'[ ! -e {slow} ] || set -- --max-rate=100k "$@"; exec $REAL "$@"')
    first = site.tool.start("backup", *site.where, "--method", "logs")
    eventually(lambda: site.db.psql(BACKUPS) == "1")
    assert codes(site.save(status=REFUSED)) == ["lock.held"]

    first.kill()

    eventually(lambda: (site.db.psql(SLOTS), site.db.psql(BACKUPS)) == ("0", "0"))
    assert site.types() == []
    slow.unlink()
    site.save()
    assert (site.types(), site.db.psql(SLOTS)) == (["base"], "0")


def test_a_server_whose_wal_cannot_be_saved_is_told_why(site: WalSite) -> None:
    def refusal(of: WalSite, status: int = REFUSED) -> str:
        (error,) = of.save(status=status)["errors"]
        return f"{error['message']}; {error['hint']}"

    site.db.psql("CREATE ROLE tenant LOGIN")
    assert "tenant is not a superuser" in refusal(replace(site, flags=("--db-user", "tenant")))
    assert "--logs-may-contain shop" in refusal(replace(site, flags=("--exclude-database", "shop")))
    site.db.run("tee", site.db.folder / "pg_hba.conf", text="local all all trust")
    site.db.psql("SELECT pg_reload_conf()")
    assert "local replication postgres peer" in refusal(site, FAILED)
    site.db.run("mkdir", site.db.folder / "space")
    site.db.psql(f"CREATE TABLESPACE cold LOCATION '{site.db.folder}/space'")
    assert "it has cold" in refusal(site)
    assert (site.types(), site.db.psql(SLOTS)) == ([], "0")
    site.db.psql("DROP TABLESPACE cold")
    site.tool.answer("backup", *site.where, "--exclude-table-data", "shop.public.orders")
    assert "--logs-may-contain shop.public.orders" in refusal(site)


@long
def test_the_wal_is_saved_over_the_network_with_a_password(site: WalSite) -> None:
    port = str(free_port())
    site.db.psql("ALTER ROLE postgres PASSWORD 'hidden-word'")
    rules = "local all all trust\nhost all all 127.0.0.1/32 md5\nhost replication all 127.0.0.1/32 md5\n"
    site.db.run("tee", site.db.folder / "pg_hba.conf", text=rules)
    site.db.psql(f"ALTER SYSTEM SET listen_addresses = '127.0.0.1'; ALTER SYSTEM SET port = {port}")
    site.db.stop()
    site.db.start()
    secret = site.tool.folder / "secret"
    secret.write_text("hidden-word")
    remote = replace(site, flags=("--db-host", "127.0.0.1", "--db-port", port, "--secret-file", str(secret)))

    said = remote.save()["said"]
    site.db.run("psql", "-p", port, "-c", "INSERT INTO orders VALUES (2)", "shop")
    said += remote.save()["said"]
    site.db.destroy()

    with site.started(restored_into(remote, "--at", "latest", "--original-is-gone")["data"]["recovery"]):
        assert site.db.run("psql", "-XAt", "-p", port, "-c", "SELECT max(id) FROM orders", "shop") == "2"
    assert "hidden-word" not in said


@long
def test_rows_are_compared_and_a_table_a_server_and_another_cluster_get_a_moment(site: WalSite) -> None:
    site.save()
    moment = site.commit()
    site.commit("DELETE FROM orders")
    site.next_second()
    site.save()
    compared = site.tool(
        "diff", *site.where, "--rows", "--at", moment, "--database", "shop", "--output", "json"
    )
    assert '"missing": 2' in json.dumps(json.loads(compared.stdout)["data"]), (
        compared.stdout + compared.stderr
    )
    site.restore("--at", moment, "--database", "shop", "--table", "orders", "--replace-table")
    assert site.orders() == "1,2"

    site.db.destroy()
    kept = site.tool.json("restore", *site.where, "--at", moment, "--keep-server", "--yes")["recovery"]
    try:
        asked = site.tool.shell(kept["connect"] + " -XAt -d shop -c 'SELECT max(id) FROM orders'")
        assert asked.stdout.splitlines()[-1] == "2"
    finally:
        site.tool.answer("discard", kept["server"], *site.where, "--yes")

    site.db.create()
    source = site.where[site.where.index("-c") + 1]
    other = ["staging" if word == source else word for word in site.where]
    site.tool.answer("restore", *other, "--from-cluster", f"here/{source}", "--at", moment, "--yes")
    assert site.orders() == "1,2"


@long
def test_logs_are_saved_during_a_long_base_backup(site: WalSite) -> None:
    site.save()
    shim(site, "pg_basebackup", 'exec $REAL --max-rate=400k "$@"')
    run = site.tool.start("backup", *site.where, "--method", "logs", "--new-base")
    eventually(lambda: site.db.psql(BACKUPS) == "1")
    snapshots = site.tool.stored("snapshots")
    site.commit()

    eventually(lambda: site.tool.stored("snapshots") != snapshots)

    assert site.db.psql(BACKUPS) == "1"
    run.kill()
    site.lose()
    site.restore("--at", "latest", "--original-is-gone")
    assert site.orders() == "1,2"


@long
@pytest.mark.skipif(os.getuid() != 0, reason="only root can mount a small disk")
def test_neither_the_slot_nor_the_repository_fills_a_disk_of_the_server(site: WalSite) -> None:
    db = site.db
    disk = db.folder / "disk"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200M", "none", disk], check=True)
    try:
        db.configure(wal_keep_size="0", max_wal_size="8MB", min_wal_size="2MB")
        db.stop()
        db.run("mv", db.data / "pg_wal", disk / "wal")
        db.run("ln", "-s", disk / "wal", db.data / "pg_wal")
        db.start()
        with (disk / "other").open("wb") as other:
            os.posix_fallocate(other.fileno(), 0, shutil.disk_usage(disk).free - 21 * 2**20)
        beside = str(cheap_repository(disk / "repository", "word"))
        assert codes(site.save("--backups-path", beside, status=REFUSED)) == ["logs.disk"]

        shim(site, "pg_basebackup", 'exec $REAL --max-rate=1M "$@"')
        run = site.tool.start("backup", *site.where, "--method", "logs")
        eventually(lambda: db.psql(BACKUPS) == "1")
        for _ in range(4):
            site.commit(BULK)
        assert "given up before it fills the server's disk" in run.communicate()[1]
        assert (db.psql(SLOTS), site.types()) == ("0", [])
    finally:
        db.destroy()
        subprocess.run(["umount", "-l", disk], check=True)


@long
def test_indexes_are_rebuilt_for_another_collation_and_other_programs_are_refused(site: WalSite) -> None:
    site.commit("CREATE TABLE names (name text COLLATE \"de-x-icu\" UNIQUE); INSERT INTO names VALUES ('ä')")
    index = "SELECT pg_relation_filenode('names_name_key')"
    before = site.db.psql(index, "shop")
    # The source's psql reports another version of ICU.
    edit = """sed 's/"i" : "[0-9.]*"/"i" : "1.2"/'"""
    shim(site, "psql", f'case "$*" in *actual_version*) $REAL "$@" | {edit} ;; *) exec $REAL "$@" ;; esac')
    site.save()
    (site.db.programs / "psql").unlink()
    (site.db.programs / "psql").symlink_to((site.db.programs / "pg_ctl").readlink().with_name("psql"))
    site.db.destroy()

    newer = str(postgres_kit.programs_of("18"))
    (error,) = restored_into(site, "--at", "latest", "--programs", newer, status=4)["errors"]
    assert error["code"] == "scratch.programs"
    data = restored_into(site, "--at", "latest", "--original-is-gone")["data"]
    assert "rebuilt, because the collations of ICU" in str(data["checks"])
    with site.started(data["recovery"]):
        assert site.db.psql(index, "shop") != before


@long
def test_a_standby_gives_the_base_backup_and_the_wal_as_far_as_it_has_replayed(site: WalSite) -> None:
    db = site.db
    db.run("pg_basebackup", "-D", db.folder / "standby", "--checkpoint=fast", "--no-sync", "-R")
    db.run("cp", db.folder / "pg_hba.conf", db.folder / "pg_ident.conf", db.folder / "standby")
    db.run("tee", db.folder / "standby/postgresql.conf", text="listen_addresses=''\nwal_keep_size=64MB\n")
    control = ("pg_ctl", "-D", db.folder / "standby", "-l", db.folder / "standby.log", "-w")
    db.run(*control, "-o", f"-p 5440 -k {db.folder}", "start")
    standby = replace(site, flags=("--db-port", "5440"))
    try:
        standby.save()
        site.commit()
        eventually(lambda: db.run("psql", "-XAt", "-p", "5440", "-c", "TABLE orders", "shop") == "1\n2")
        standby.save()
        db.run("psql", "-p", "5440", "-c", "SELECT pg_wal_replay_pause()")
        site.commit()
        assert site.save()["data"]["logs"]["backup"] == ""
        assert codes(standby.save(status=REFUSED)) == ["logs.stale"]
    finally:
        db.run(*control, "-m", "immediate", "stop")
    site.lose()
    site.restore("--at", "latest", "--original-is-gone")
    assert site.orders() == "1,2,3"
