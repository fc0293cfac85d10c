"""``restore --at`` and ``verify --method native`` on a real server that archives to pgBackRest."""

# ruff: noqa: S608 - the statements are ours

from __future__ import annotations

import hashlib
import os
import re
import shlex
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pgbackrest_server
import pytest
import sweeps
from own_machine import NOBODY, Machine
from pgbackrest_server import AS_OWNER, ArchivingPostgres, archiving_postgres, eventually

from hasteward_lab.conformance import Hasteward, cheap_repository

from tests.engines.sql.postgresql.support import postgres_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]
long = pytest.mark.long
REFUSED, INVALID, UNTRIED, UNPROVEN, PARTIAL = 21, 3, 4, 22, 5
ADD = "INSERT INTO orders SELECT max(id) + 1 FROM orders;"


@dataclass
class Site:
    """A server whose database shop has the order 1, and the command line."""

    db: ArchivingPostgres
    tool: Hasteward
    via: tuple[str, ...] = ()

    @property
    def where(self) -> tuple[str, ...]:
        via = shlex.join([*self.via, *self.db.prefix, f"TMPDIR={self.db.folder}/tmp"])
        name = "db-" + hashlib.sha256(bytes(self.db.folder)).hexdigest()[:8]
        return ("-e", "standalone", "-n", "here", "-c", name, "--db-type", "postgres", "--via", via)

    def commit(self, sql: str = ADD) -> str:
        """Returns a time just after it."""
        self.db.psql(sql, "shop")
        return self.db.now()

    def orders(self, database: str = "shop", table: str = "orders") -> str:
        return self.db.psql(f"SELECT string_agg(id::text, ',' ORDER BY id) FROM {table}", database)

    def argv(self, at: str, *more: str) -> tuple[str, ...]:
        return ("restore", *self.where, "--at", at, "--database", "shop", *more)

    def restore(self, at: str, *more: str) -> dict[str, Any]:
        answer = self.tool.answer(*self.argv(at, *more), "--yes")
        assert self.scratch() == []
        return answer

    def orders_at(self, at: str) -> str:
        self.db.psql("DROP DATABASE IF EXISTS past")
        self.restore(at, "--as", "past")
        return self.orders("past")

    def refusal(self, at: str, *more: str, status: int = REFUSED) -> dict[str, Any]:
        databases = "SELECT oid, datname FROM pg_database ORDER BY 1"
        before = self.db.psql(databases)
        (error,) = self.tool.answer(*self.argv(at, *more), "--yes", status=status)["errors"]
        assert (self.db.psql(databases), self.scratch()) == (before, [])
        return dict(error)

    def verify(self) -> subprocess.CompletedProcess[str]:
        return self.tool("verify", *self.where, "--method", "native")

    def scratch(self) -> list[Path]:
        return list((self.db.folder / "tmp").iterdir())

    def configure(self, **settings: str) -> None:
        self.db.psql("".join(f"ALTER SYSTEM SET {name} = $${value}$$;" for name, value in settings.items()))
        self.db.stop()
        self.db.start()


@pytest.fixture
def bare(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Site]:
    """Without a base backup. A parameter is the size of a WAL segment in MiB."""
    programs, segment = postgres_kit.debian(), f"--wal-segsize={getattr(request, 'param', 1)}"
    assert programs
    with (
        archiving_postgres(programs, segment, below="/dev/shm") as db,
        Hasteward.at(tmp_path, password="word") as tool,
    ):
        cheap_repository(tool.repository, "word")
        db.run("mkdir", db.folder / "tmp")
        db.psql("CREATE DATABASE shop")
        db.psql("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)", "shop")
        yield Site(db, tool)


@pytest.fixture
def site(bare: Site) -> Site:
    bare.db.base_backup()
    return bare


def files(*folders: Path) -> dict[Path, tuple[int, str]]:
    paths = (path for folder in folders for path in folder.rglob("*") if path.is_file())
    return {path: (path.stat().st_mtime_ns, hashlib.sha256(path.read_bytes()).hexdigest()) for path in paths}


@pytest.mark.parametrize("bare", [16], indirect=True)
def test_a_confirmed_plan_brings_back_the_moment_and_undo_the_present(site: Site) -> None:
    site.commit("CREATE ROLE reader; GRANT SELECT ON orders TO reader; CREATE ROLE former")
    moment = site.commit()
    site.commit("DROP TABLE orders; CREATE TABLE orders AS SELECT 9 AS id; DROP ROLE reader, former")
    unchanged = "SELECT pg_snapshot_xmax(pg_current_snapshot())"
    before = site.db.psql(unchanged)
    plan = site.tool.json(*site.argv(moment, "--dry-run"))["plan"]
    assert site.db.psql(unchanged) == before
    site.tool.said(*site.argv(moment, "--confirm", plan["token"]))
    assert (site.orders(), site.scratch()) == ("1,2", [])
    assert "roles that were dropped after this moment come back" in str(plan["notes"])
    assert site.db.psql("SELECT rolname FROM pg_roles WHERE rolname IN ('reader', 'former')") == "reader"
    site.tool.said("undo", *site.where, "--yes")
    assert site.orders() == "9"


def test_the_plan_names_who_may_lose_access_and_its_command_keeps_the_owner(site: Site) -> None:
    site.db.psql("CREATE ROLE app")
    site.tool.said("backup", *site.where)
    moment = site.commit()
    site.commit("ALTER TABLE orders OWNER TO app; DELETE FROM orders")
    assert site.refusal(moment, "--owner", "ap", status=INVALID)["code"] == "restore.no_such_role"

    notes = site.tool.json(*site.argv(moment, "--dry-run"))["plan"]["notes"]

    assert re.fullmatch(r"judging by backup \w+, role app loses access to shop: ownership of .*", notes[0])
    (offer,) = [note for note in notes if note.startswith("to give the restored data to app: ")]
    site.tool.said(*shlex.split(offer.partition(": hasteward ")[2]), "--yes")
    assert site.db.psql("SET ROLE app; SELECT count(*) FROM orders", "shop") == "2"


@pytest.mark.long
@pytest.mark.parametrize("count", [0, 20])
def test_each_moment_has_its_data_across_a_failover_a_restore_and_a_drop(bare: Site, count: int) -> None:
    site, db, dice = bare, bare.db, sweeps.dice("pgbackrest")
    site.configure(track_commit_timestamp="on")
    db.base_backup()
    noted: list[tuple[datetime, str]] = []

    def committed(row: str) -> None:
        time = db.psql(f"SELECT to_json(pg_xact_commit_timestamp(xmin)) FROM {row}", "shop")
        noted.append((datetime.fromisoformat(time.strip('"')), site.orders()))

    def write() -> None:
        for _ in range(count // 3 + 2):
            filler = f"SELECT pg_logical_emit_message(true, '', repeat('x', {dice.randrange(1_500_000)}))"
            site.commit(f"BEGIN; INSERT INTO orders VALUES ({len(noted) + 2}); {filler}; COMMIT")
            committed(f"orders WHERE id = {len(noted) + 2}")

    write()
    with db.abandoned():
        site.commit("INSERT INTO orders VALUES (-1)")
        db.base_backup()
        lost = db.now()
    write()
    assert "recovery.fork" in str(site.restore(lost))
    assert site.orders() == noted[count // 3 + 1][1]
    committed("pg_database WHERE datname = 'shop'")
    swap, tick = noted[-1][0], timedelta(microseconds=1)
    write()
    end = datetime.fromisoformat(db.now())
    db.psql("DROP DATABASE shop")
    times, moments = [*(time for time, _ in noted), end], [end, swap - tick, *([swap] if count else [])]
    for index in dice.sample(range(len(noted)), count):
        span = times[index + 1] - tick - times[index]
        moments.append(times[index] + span * dice.random())
    for moment in moments:
        assert site.orders_at(moment.isoformat()) == [rows for time, rows in noted if time <= moment][-1]


@long
def test_an_idle_server_is_recovered_to_its_last_commit_or_to_its_base_backup(site: Site) -> None:
    assert site.orders_at(site.db.now()) == "1"
    before, after = site.db.now(), site.commit()
    last = site.restore(after)["data"]["recovery"]["lastCommit"]
    assert datetime.fromisoformat(before) < datetime.fromisoformat(last) < datetime.fromisoformat(after)
    assert site.orders() == "1,2"


def test_a_table_comes_back_and_taken_names_are_refused_at_once(site: Site) -> None:
    moment = site.commit()
    for taken in (("--table", "orders"), ("--table", "public.x", "--as", "orders"), ("--as", "postgres")):
        assert site.refusal(moment, *taken, "--dry-run")["code"] == "restore.name_taken"
    site.commit("DROP TABLE orders")
    site.restore(moment, "--table", "orders")
    site.restore(moment, "--table", "orders", "--as", "earlier")
    assert (site.orders(), site.orders(table="earlier")) == ("1,2", "1,2")


@long
def test_an_existing_table_goes_back_to_a_moment_with_one_confirmation(site: Site) -> None:
    site.commit("CREATE UNLOGGED TABLE carts AS SELECT 1 AS id")
    moment = site.commit()
    assert site.refusal(moment, "--table", "carts", "--force")["code"] == "recovery.unlogged"
    offered = site.refusal(moment, "--table", "orders")["hint"].splitlines()[-1]
    argv = shlex.split(offered.partition(": hasteward ")[2])
    token = site.tool.answer(*argv, "--dry-run")["data"]["plan"]["token"]
    site.commit()

    site.tool.answer(*argv, "--confirm", token)

    assert site.orders() == "1,2"
    site.tool.answer("undo", *site.where, "--yes")
    assert site.orders() == "1,2,3"


def test_all_databases_are_restored_and_a_younger_one_stays(site: Site) -> None:
    site.db.psql("CREATE TABLE orders AS SELECT 7 AS id")
    moment = site.commit()
    site.db.psql("DELETE FROM orders")
    site.commit(f"{ADD} CREATE DATABASE young")
    assert site.refusal(moment, "--database", "young", status=INVALID)["code"] == "recovery.no_such_database"
    argv = ("restore", *site.where, "--at", moment)
    site.tool.said(*argv, "--confirm", site.tool.json(*argv, "--dry-run")["plan"]["token"])
    assert (site.orders(), site.orders("postgres"), site.db.psql("SELECT 1", "young")) == ("1,2", "7", "1")


def test_no_configuration_leads_the_scratch_server_out_of_its_folder(bare: Site) -> None:
    site, db, folder = bare, bare.db, bare.db.folder
    db.run("mkdir", "-p", folder / "space", folder / "elsewhere", folder / "spool/archive/main/in")
    db.run("touch", folder / "spool/archive/main/in/waiting")
    db.stop()
    db.run("sh", "-c", 'mv "$0/data/pg_wal" "$0/wal" && ln -s "$0/wal" "$0/data/pg_wal"', folder)
    db.start()
    site.configure(
        recovery_end_command=f"touch {folder}/elsewhere/ended",
        external_pid_file=f"{folder}/elsewhere/pid",
        shared_preload_libraries="pg_prewarm",
        autovacuum="off",
    )
    site.commit(f"CREATE TABLESPACE far LOCATION '{folder}/space'; ALTER TABLE orders SET TABLESPACE far")
    db.base_backup()
    site.commit(
        f"CREATE SUBSCRIPTION feed CONNECTION 'host={folder}/none' PUBLICATION p WITH (connect = false);"
        "ALTER SUBSCRIPTION feed ENABLE"
    )
    moment = site.commit()
    site.commit(f"{ADD} CHECKPOINT")
    db.archive()
    options = (
        f"[global:archive-get]\narchive-async=y\n[global:restore]\ndelta=y\nlink-all=y\ndb-exclude=shop\n"
        f"link-map=pg_wal={folder}/wal\ntablespace-map=far={folder}/space\ntablespace-map-all={folder}/elsewhere\n"
        f"recovery-option=primary_conninfo=host={folder} port=5439\n"
    )
    db.run("tee", "-a", folder / "pgbackrest.conf", text=options)
    watched = [folder / name for name in ("repo", "space", "elsewhere", "spool", "logs", "lock")]
    before = files(*watched)
    kept = site.tool.json("restore", *site.where, "--at", moment, "--keep-server", "--yes")["recovery"]
    try:
        workers = (
            "SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'logical|prewarm|archiver|receiver'"
        )
        asked = shlex.join(["-XAtd", "shop", "-c", "TABLE orders", "-c", workers, "-c", "SHOW fsync"])
        assert site.tool.shell(f"{kept['connect']} {asked} 2>/dev/null").stdout == "1\n2\n0\non\n"
        (scratch,) = site.scratch()
        to_live = f"CREATE EXTENSION dblink; SELECT dblink_connect('host={folder} port=5439')"
        reach = ["-XAt", "-c", "SHOW restrict_nonsystem_relation_kind", "-c", to_live]
        answer = site.tool.shell(f"{kept['connect']} {shlex.join(reach)} 2>&1; :").stdout
        assert "foreign-table" in answer
        assert "a-scratch-server-connects-to-nothing" in answer
        devices = Path(f"/proc/{(scratch / 'pid').read_text().strip()}/net/dev")
        assert devices.stat().st_ino != Path("/proc/self/net/dev").stat().st_ino
        assert [path.resolve() for path in scratch.rglob("*") if path.is_symlink()] == [
            scratch / "spaces/far"
        ]
        assert kept["server"] in site.tool.said("get", "kept", *site.where)
    finally:
        site.tool.said("discard", *site.where, kept["server"], "--yes")
    assert (files(*watched), site.scratch(), site.orders()) == (before, [], "1,2,3")


def test_wal_that_is_missing_or_cut_or_creates_a_tablespace_is_refused(site: Site) -> None:
    db, space = site.db, site.db.folder / "space"
    db.run("mkdir", space)
    early = site.commit()
    site.commit(f"CREATE TABLESPACE far LOCATION '{space}'; ALTER TABLE orders SET TABLESPACE far")
    db.archive()
    site.commit(f"{ADD} CHECKPOINT")
    name = db.archive()
    late, before, segment = db.now(), files(space), db.archived(name)
    assert "a tablespace was created" in site.refusal(late)["message"]
    assert site.verify().returncode == UNTRIED
    assert files(space) == before
    os.truncate(segment, segment.stat().st_size // 2)
    assert f"WAL segment {name} cannot be used" in site.refusal(late)["message"]
    segment.unlink()
    assert f"{name} cannot be used for a recovery: it is not in the archive" in site.refusal(late)["message"]
    assert site.orders_at(early) == "1,2"


def test_damage_that_no_compression_notices_is_refused(site: Site) -> None:
    site.configure(archive_command=f"{' '.join(site.db.pgbackrest)} --compress-type=none archive-push %p")
    moment = site.commit("INSERT INTO orders SELECT generate_series(2, 2000)")
    segment = site.db.archived(site.db.archive())
    whole = segment.read_bytes()
    for damaged in (whole[:9000], whole[:9000].ljust(len(whole), b"\0")):
        segment.write_bytes(damaged)
        assert site.refusal(moment)["code"] == "recovery.archive"
    next((site.db.folder / "repo").glob("backup/main/2*/bundle/1")).unlink()
    assert site.refusal(moment)["message"].startswith("base backup ")


@long
def test_a_damaged_page_in_the_base_backup_is_a_verdict_and_names_the_nearest_backup(bare: Site) -> None:
    site, db = bare, bare.db
    site.tool.said("backup", *site.where)
    table = db.data / db.psql("SELECT pg_relation_filepath('orders')", "shop")
    db.stop()
    table.write_bytes(b"\xff" * 8192)
    db.start()
    db.base_backup()

    message = site.refusal(db.now())["message"]

    assert message.startswith("the recovered data is damaged")
    assert "the nearest backup is" in message
    assert site.verify().returncode == UNPROVEN


def test_unlogged_tables_replace_rows_only_by_force(site: Site) -> None:
    moment = site.commit("CREATE UNLOGGED TABLE carts AS SELECT 7 AS id")
    assert site.refusal(moment, "--dry-run")["code"] == "restore.empties"
    assert "public.carts: it is unlogged" in site.tool.said(*site.argv(moment, "--dry-run", "--force"))
    copied = site.tool.answer(*site.argv(moment, "--as", "past"), "--yes", status=PARTIAL)
    again = ("restore", *site.where, "--yes", "--snapshot", copied["data"]["snapshot"])
    site.commit("ALTER TABLE carts SET LOGGED")
    assert "would replace the rows of shop.public.carts with none" in site.tool.said(*again, status=REFUSED)
    site.tool.said(*again, "--force", status=PARTIAL)
    assert site.orders(table="carts") == ""
    assert "(recovered, last commit " in site.tool.said(*again, "--dry-run")


@long
def test_raised_limits_and_a_prepared_drop_do_not_stop_it(site: Site) -> None:
    site.configure(max_connections="300", max_worker_processes="20", max_prepared_transactions="5")
    site.commit(f"BEGIN; {ADD} PREPARE TRANSACTION 'add'")
    added = site.commit("COMMIT PREPARED 'add'")
    moment = site.commit("BEGIN; DROP TABLE orders; PREPARE TRANSACTION 'drop'; CREATE TABLE other ()")
    site.commit("COMMIT PREPARED 'drop'")
    site.configure(max_connections="50", max_prepared_transactions="0")
    assert site.orders_at(added) == "1,2"
    assert "1 prepared transaction" in str(site.restore(moment))
    assert site.orders() == "1,2"


@long
def test_a_missing_history_file_fails_the_verify_but_not_the_restore(site: Site) -> None:
    with site.db.abandoned():
        site.commit("INSERT INTO orders VALUES (-1)")
    moment = site.commit()
    site.db.archive()
    site.db.archived("00000002.history").unlink()
    assert site.orders_at(moment) == "1,2"
    failed = site.verify()
    assert failed.returncode not in {0, UNTRIED}
    printed = (failed.stdout + failed.stderr).splitlines()
    hint = next(line for line in printed if "archive-push" in line)
    assert site.tool.shell(hint[hint.index("env ") :]).returncode == 0
    assert site.verify().returncode == 0


@long
def test_a_failing_archiver_leaves_only_the_archived_moments(site: Site) -> None:
    early = site.commit()
    site.commit()
    site.configure(archive_command=f"false && {' '.join(site.db.pgbackrest)} archive-push %p")
    late = site.commit()
    with ThreadPoolExecutor(1) as pool:
        real_run = pool.submit(site.refusal, late)
        dry_run = pool.submit(site.refusal, late, "--dry-run")
        verify = pool.submit(site.verify)
        while not verify.done():
            site.db.psql("SELECT pg_reload_conf(), pg_sleep(1)")  # spares the archiver's pause of a minute
    assert real_run.result()["code"] == dry_run.result()["code"] == "recovery.archiver"
    assert verify.result().returncode not in {0, UNTRIED}
    assert re.search(r"last reachable time is (before )?\d", dry_run.result()["message"])
    assert site.orders_at(early) == "1,2"


def test_a_moment_while_a_restore_loads_the_database_is_refused(site: Site) -> None:
    site.configure(track_commit_timestamp="on")
    moment = site.commit()
    site.db.psql("DROP DATABASE shop")
    site.restore(moment)
    loading = site.db.psql("SELECT to_json(pg_xact_commit_timestamp(xmin)) FROM orders LIMIT 1", "shop")
    assert site.refusal(loading.strip('"'))["code"] == "recovery.incomplete"


def test_what_cannot_work_is_refused_with_the_plan(bare: Site) -> None:
    site, db, early = bare, bare.db, bare.db.now()
    assert site.refusal(early)["code"] == "recovery.no_base_backup"
    db.base_backup()
    assert site.refusal(early)["code"] == "recovery.outside_window"
    for setting in ("archive_mode=on", f"data_directory={db.data}"):
        assert (
            site.refusal(db.now(), "--scratch-setting", setting, status=INVALID)["code"] == "setting.invalid"
        )
    assert "nonsense" in site.refusal(db.now(), "--scratch-setting", "nonsense=1", status=UNTRIED)["message"]
    with archiving_postgres(db.programs) as other:
        site.configure(archive_command=f"true || {' '.join(other.pgbackrest)} archive-push %p")
        assert site.refusal(db.now())["code"] == "recovery.other_server"
    assert "pgbackrest.conf" in site.refusal(db.now(), status=UNTRIED)["message"]
    site.configure(archive_command="true")
    site.via = ("env", f"PGBACKREST_CONFIG={db.folder}/pgbackrest.conf")
    assert "stanza main" in site.tool.said(*site.argv(db.now(), "--dry-run"))
    site.configure(archive_mode="off")
    assert site.refusal(db.now())["code"] == "recovery.off"
    db.run("touch", db.data / "standby.signal")
    site.configure()
    assert site.refusal(db.now())["code"] == "restore.standby"
    db.stop()
    assert "Is the server running" in site.tool.said(*site.argv(early), status=1)


@long
@pytest.mark.skipif(not AS_OWNER, reason="only root can mount for another user")
def test_a_small_disk_is_not_filled(site: Site) -> None:
    early = site.commit(
        "SELECT pg_logical_emit_message(true, '', repeat('x', 1000000)) FROM generate_series(1, 150);" + ADD
    )
    late = site.commit(
        "CREATE TABLE big WITH (fillfactor=10) AS SELECT repeat('x', 900) FROM generate_series(1, 60000)"
    )
    for size, moment, status in (("99m", early, REFUSED), ("600m", late, REFUSED), ("600m", early, 0)):
        mount = f'mount -t tmpfs -o size={size} none {site.db.folder}/tmp && exec hasteward "$@"'
        done = site.tool.shell(
            shlex.join(["unshare", "--mount", "sh", "-c", mount, "sh", *site.argv(moment, "--yes")])
        )
        assert (done.returncode, "more space" in done.stdout) == (status, bool(status)), done.stdout
    assert site.orders() == "1,2"


@long
def test_a_killed_run_leaves_nothing(site: Site) -> None:
    moment = site.commit()
    site.commit()
    for stage in ("data", "wal", "log", "pid"):
        process = site.tool.start(*site.argv(moment, "--as", "past", "--yes"))
        eventually(lambda stage=stage: any((folder / stage).exists() for folder in site.scratch()))
        process.kill()
        process.communicate()
        eventually(lambda: not site.scratch())
        search = ["pgrep", "-f", f"{site.db.folder}/tmp/"]
        eventually(lambda search=search: subprocess.run(search, check=False).returncode)
    assert (site.orders_at(moment), site.orders()) == ("1,2", "1,2,3")


def test_a_live_server_that_is_process_1_is_put_at_risk_only_by_force(site: Site, tmp_path: Path) -> None:
    (tmp_path / "comm").write_text("postgres\n")
    site.via = ("bwrap", "--dev-bind", "/", "/", "--ro-bind", str(tmp_path / "comm"), "/proc/1/comm")
    moment = site.commit()

    assert site.refusal(moment)["code"] == "scratch.process_1"
    assert site.verify().returncode == REFUSED
    forced = site.tool("restore", *site.where, "--at", moment, "--keep-server", "--force", "--dry-run")
    assert (forced.returncode, "is process 1" in forced.stdout + forced.stderr) == (0, True)


@long
def test_a_second_repository_with_a_wrong_passphrase_is_named_and_left_out(site: Site) -> None:
    file = site.db.folder / "pgbackrest.conf"
    second = f"{file.read_text()}repo2-path={site.db.folder}/second\nrepo2-cipher-type=aes-256-cbc\n"
    site.db.run("tee", file, text=f"{second}repo2-cipher-pass=sesame\n")
    site.db.run(*site.db.pgbackrest, "stanza-create")
    moment = site.commit()
    site.commit()
    site.db.archive()
    site.db.run("tee", file, text=f"{second}repo2-cipher-pass=sesame2\n")

    done = site.tool(*site.argv(moment, "--as", "past", "--yes"))

    assert "without pgBackRest's repo2" in done.stderr
    assert (done.returncode, site.orders("past"), "sesame" in done.stdout + done.stderr) == (0, "1,2", False)


_ON_A_MACHINE = """
import pathlib, shlex, subprocess, sys, pgbackrest_server
with pgbackrest_server.archiving_postgres(pathlib.Path(sys.argv[1]), below="/dev/shm") as db:
    where = ["-e", "standalone", "-n", "here", "-c", "shop", "--db-type", "postgres"]
    where += ["--via", shlex.join([*db.prefix, "TMPDIR=/dev/shm"])]
    subprocess.run(["hasteward", "doctor", *where])
    db.base_backup()
    print("AFTER THE BACKUP", flush=True)
    subprocess.run(["hasteward", "doctor", *where])
    subprocess.run(["hasteward", "verify", "--method", "native", *where], check=True)
"""


@long
def test_doctor_names_the_window_and_verify_needs_no_root(tmp_path: Path) -> None:
    done = Machine(tmp_path, NOBODY).run(
        *("python", "-c", _ON_A_MACHINE, str(postgres_kit.debian())),
        PYTHONPATH=str(Path(pgbackrest_server.__file__).parent),
        HASTEWARD_BACKUPS_PATH=str(cheap_repository(tmp_path / "repository", "word")),
        RESTIC_PASSWORD="word",
    )
    assert done.returncode == 0, done.stdout + done.stderr
    before, after = " ".join(done.stdout.split()).split("AFTER THE BACKUP")
    assert "pgBackRest stanza main has no base backup" in before
    assert ("pgBackRest stanza main" in after, "no base backup" in after) == (True, False)


@long
def test_rows_of_a_moment_come_back_and_later_ones_stay(site: Site) -> None:
    at = site.commit()
    site.commit("DELETE FROM orders; INSERT INTO orders VALUES (9)")

    script, _ = site.tool.told("diff", "--rows", *site.where, "--at", at, "-o", "-")

    assert (site.orders(), site.scratch()) == ("9", [])
    site.db.psql(script, "shop")
    assert site.orders() == "1,2,9"
