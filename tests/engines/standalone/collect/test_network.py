"""Real servers that are reached by host and port, with TLS, and through PgBouncer."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from local_servers import free_port, make_certificate

from hasteward import DependencyError, HostRef, InvalidInput, Refused, RunFailed

from tests.engines.sql.mysql.support import mysql_kit
from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.standalone.support.standalone_kit import PASSWORD, MariaDB, Steward, Watched, local

pytestmark = pytest.mark.servers

#: an address of this machine that stands for another one
HOST = "127.0.0.2"
#: what is wrong, what the error says of it, and the option that its hint names
WRONG = [
    ({"db_port": 1}, "refused|Can't connect", "--db-host and --db-port"),
    ({"secret_file": "wrong"}, "authentication failed|Access denied", "password in --secret-file"),
    ({"db_ca": "other.crt"}, "certificate", "--db-ca"),
    ({"db_host": "127.0.0.1"}, "certificate", "must name --db-host"),
    ({"db_ca": None, "db_tls": "disable"}, "no encryption|Access denied|insecure transport", "--db-"),
]


def steward_of(folder: Path, db_type: str, port: int, ca: Path) -> Steward:
    """hasteward with this machine's client programs. It fails the test if the password is in an argument."""
    (folder / "secret").write_text(PASSWORD)
    (folder / "wrong").write_text("wrong")
    make_certificate(folder, "other")
    options = {"db_type": db_type, "db_host": HOST, "db_port": port, "db_ca": str(ca)}

    def check(argv: Any) -> None:
        assert "% password" not in " ".join(argv)

    host = Watched(local(folder / "locks"), check)
    return Steward(host, HostRef(), options | {"secret_file": str(folder / "secret")})


def check_wrong_options(steward: Steward, folder: Path) -> None:
    """Each is one error that names the cause, before there is a plan."""
    plans = len(steward.approval.plans)
    for wrong, cause, hint in WRONG:
        options = {
            key: str(folder / one) if one in {"wrong", "other.crt"} else one for key, one in wrong.items()
        }
        with pytest.raises(RunFailed, match=cause) as caught:
            steward.restore(**options)
        assert hint in caught.value.hint, caught.value.message
        assert "loose" not in caught.value.message
    assert len(steward.approval.plans) == plans


@pytest.fixture(scope="module")
def far() -> Iterator[Any]:
    """A PostgreSQL that accepts TCP only with TLS."""
    programs = postgres_kit.debian()
    if programs is None:
        pytest.skip("PostgreSQL is not installed: apt-get install postgresql")
    rules = f'local all all trust\nhostssl all "{HOST}" all cert\nhostssl all all all scram-sha-256\n'
    server = postgres_kit.Postgres(programs, rules)
    try:
        make_certificate(Path(server.data), "server")
        key = Path(server.data) / "server.key"
        key.chmod(0o600)
        shutil.chown(key, server.user)
        server.program("pg_ctl", "-D", server.data, "stop")
        server.settings = f"-c ssl=on -c ssl_ca_file=server.crt -c listen_addresses=127.0.0.1,{HOST}"
        server.start()
        server.psql(
            "CREATE DATABASE shop STRATEGY file_copy;\n\\connect shop\n"
            "CREATE TABLE t AS SELECT timestamptz '2026-01-01 00:00+00' + n * interval '1 day' AS at"
            " FROM generate_series(1, 2) n; CREATE ROLE clerk;"
            # every session starts with these, unless it sets its own
            "ALTER DATABASE shop SET role = clerk; ALTER DATABASE shop SET TimeZone = 'Asia/Tokyo'"
        )
        yield server
    finally:
        server.stop()


@pytest.fixture
def keeper(far: Any, tmp_path: Path) -> Steward:
    return steward_of(tmp_path, "postgres", far.port, Path(far.data) / "server.crt")


def rows(server: Any) -> str:
    return str(server.psql("SET ROLE none; SELECT count(*) FROM t", "shop"))


def test_postgresql_is_saved_restored_undone_and_verified_over_tls(
    far: Any, keeper: Steward, tmp_path: Path
) -> None:
    assert keeper.backup().member == f"{HOST}:{far.port} (from this host)"
    check_wrong_options(keeper, tmp_path)
    far.psql("SET ROLE none; DELETE FROM t", "shop")

    keeper.restore()

    plan = keeper.approval.plans[-1]
    assert f"{HOST}:{far.port}" in plan.title
    assert any(note.startswith("free space cannot be read over the network") for note in plan.notes)
    assert rows(far) == "2"
    keeper.undo(db_ca=None, db_tls="require")
    assert rows(far) == "0"
    keeper.restore(db_host=str(far.folder), db_ca=None, keep_old=False)
    assert rows(far) == "2"
    keeper.options["db_port"] = 1  # a drill does not connect to the source
    assert keeper.verify().result == "verified"


def test_postgresql_is_backed_up_over_tls_without_an_option_for_it(far: Any, keeper: Steward) -> None:
    rules = Path(far.data) / "pg_hba.conf"
    only_tls = rules.read_text()
    rules.write_text(f"hostnossl all all all trust\n{only_tls}")
    far.psql("ALTER SYSTEM SET log_connections = on; SELECT pg_reload_conf()")
    try:
        keeper.backup(db_ca=None)
    finally:
        rules.write_text(only_tls)
        far.psql("ALTER SYSTEM RESET log_connections; SELECT pg_reload_conf()")

    log = (far.folder / "log").read_text().splitlines()
    logins = [line for line in log if "connection authorized" in line and "=hasteward-" in line]
    assert {"SSL enabled" in line for line in logins} == {True}


def test_the_variables_of_libpq_are_honoured_here_and_refused_behind_a_prefix(
    far: Any, keeper: Steward, monkeypatch: pytest.MonkeyPatch
) -> None:
    variables = {"PGHOST": HOST, "PGPORT": str(far.port), "PGPASSWORD": PASSWORD, "PGSSLMODE": "require"}
    keeper.options = {"db_type": "postgres"}
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    assert keeper.backup().member == f"{HOST}:{far.port} (from this host)"

    monkeypatch.setenv("PGSSLMODE", "disable")
    with pytest.raises(RunFailed, match="no encryption"):
        keeper.backup()
    monkeypatch.setenv("PGPORT", "none")
    with pytest.raises(InvalidInput, match="taken from PGHOST, PGPORT"):
        keeper.backup()
    keeper.backup(db_host=HOST, db_port=far.port, db_tls="require")  # options win
    monkeypatch.setenv("PGSERVICE", "other")
    with pytest.raises(InvalidInput, match=r"^PGSERVICE: set here, but not passed on"):
        keeper.backup()
    keeper.via = HostRef(("env", "PGSSLMODE=disable", "PGSERVICE=other"))
    with pytest.raises(InvalidInput, match=r"^PGHOST, PGPORT: set here") as caught:
        keeper.backup()
    assert "--db-host, --db-port if needed" in caught.value.hint


def test_only_a_variable_that_names_another_server_or_user_is_refused(
    keeper: Steward, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in {"PGUSER": "postgres", "PGOPTIONS": "-c jit=off", "PGDATABASE": "shop"}.items():
        monkeypatch.setenv(name, value)
    keeper.via = HostRef(("env",))
    keeper.backup()
    assert "variable.unused" in keeper.reporter.warnings()

    monkeypatch.setenv("PGUSER", "clerk")
    monkeypatch.setenv("PGHOSTADDR", "127.0.0.1")
    with pytest.raises(InvalidInput, match=r"^PGUSER, PGHOSTADDR: set here"):
        keeper.backup()


def test_postgresql_takes_a_client_certificate(far: Any, keeper: Steward, tmp_path: Path) -> None:
    far.psql(f'CREATE ROLE "{HOST}" LOGIN SUPERUSER')
    both = Path(shutil.copy(Path(far.data) / "server.pem", tmp_path))
    both.chmod(0o600)
    keeper.options |= {"db_user": HOST, "secret_file": None}

    with pytest.raises(RunFailed, match="certificate") as caught:
        keeper.backup()
    assert "--db-cert" in caught.value.hint
    with pytest.raises(InvalidInput, match="--db-key /nowhere cannot be read"):
        keeper.backup(db_cert=str(both), db_key="/nowhere")
    keeper.backup(db_cert=str(both))
    keeper.restore(db_cert=keeper.options["db_ca"], db_key=str(both), keep_old=False)


def test_verify_takes_the_cas_of_the_system_unless_libpq_has_its_own(keeper: Steward, tmp_path: Path) -> None:
    system = ("env", f"HOME={tmp_path}", f"SSL_CERT_FILE={keeper.options.pop('db_ca')}")
    keeper.via = HostRef(system)
    keeper.backup(db_tls="verify")

    for prefix in (system[:2], (*system, f"PGSSLROOTCERT={tmp_path}/other.crt")):
        keeper.via = HostRef(prefix)
        with pytest.raises(RunFailed, match="certificate verify failed"):
            keeper.backup(db_tls="verify")


def check_client_files(server: Any, steward: Steward, folder: Path, *prefix: str) -> None:
    """With the system's CAs and a client certificate, beside an option file with another password."""
    server.sql("CREATE USER saver IDENTIFIED BY 'wrong' REQUIRE X509; GRANT ALL ON *.* TO saver")
    (folder / "home").mkdir()
    # the rest of the file still counts
    (folder / "home/.my.cnf").write_text(f"[client]\npassword=near\nport={steward.options['db_port']}\n")
    via = HostRef(("env", f"HOME={folder}/home", f"SSL_CERT_FILE={folder}/server.crt", *prefix))
    login = {"db_user": "saver", "secret_file": f"{folder}/wrong", "db_tls": "verify"}
    other = replace(steward, via=via, options={**steward.options, **login, "db_ca": None, "db_port": None})

    with pytest.raises(RunFailed, match="Access denied"):
        other.backup()
    other.backup(db_cert=f"{folder}/server.pem")
    other.restore("shop", db_cert=f"{folder}/server.crt", db_key=f"{folder}/server.key", keep_old=False)


def test_client_programs_that_are_too_old_give_way_to_installed_ones(
    far: Any, keeper: Steward, tmp_path: Path
) -> None:
    for name in ("psql", "pg_dump"):
        (tmp_path / name).write_text(f"#!/bin/sh\necho '{name} (PostgreSQL) 13.4'\n")
        (tmp_path / name).chmod(0o755)
    keeper.via = HostRef(("env", f"PATH={tmp_path}:/usr/bin:/bin"))
    assert b"COPY public.t" in keeper.repository.files[keeper.backup().snapshot]

    hidden = ("unshare", "--map-root-user", "--mount", "sh", "-c")
    hidden += ('mount -t tmpfs none /usr/lib/postgresql && exec "$@"', "sh")
    keeper.via = HostRef((*hidden, "env", "PATH=/usr/bin:/bin"))
    with pytest.raises(DependencyError, match="there is no psql"):
        keeper.backup()


@contextlib.contextmanager
def pgbouncer(server: Any, *settings: str) -> Iterator[dict[str, Any]]:
    """A pooler in front of `server`; yields the options that lead to it."""
    program = shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin")
    if program is None:
        pytest.skip("no PgBouncer: tools/fetch-pgbouncer .tools")
    port, users, config = free_port(), server.folder / "users", server.folder / "pgbouncer.ini"
    users.write_text('"postgres" "{}"\n'.format(PASSWORD.replace('"', '""')))
    lines = ["[databases]", f"* = host={server.folder} port={server.port}", "[pgbouncer]", *settings]
    lines += [f"listen_addr = {HOST}", f"listen_port = {port}", f"unix_socket_dir = {server.folder}"]
    config.write_text("\n".join([*lines, "auth_type = scram-sha-256", f"auth_file = {users}", ""]))
    user = [f"--user={server.user}"] if os.getuid() == 0 else []
    with subprocess.Popen([program, "--quiet", *user, str(config)]) as process:
        try:
            while not (server.folder / f".s.PGSQL.{port}").exists():
                assert process.poll() is None
                time.sleep(0.05)
            yield {"db_port": port, "db_ca": None}
        finally:
            process.kill()


@pytest.mark.parametrize(
    "setting", ["", pytest.param("ignore_startup_parameters = options", marks=pytest.mark.long)]
)
def test_a_backup_through_pgbouncer_is_the_same_as_one_without(
    far: Any, keeper: Steward, setting: str
) -> None:
    def saved(**options: Any) -> list[bytes]:
        lines = keeper.repository.files[keeper.backup(**options).snapshot].split(b"\n")
        return [line for line in lines if b"restrict " not in line]

    with pgbouncer(far, setting) as pooled:
        assert saved(**pooled) == saved()
        with pytest.raises(Refused, match="is a connection pooler") as caught:
            keeper.restore(**pooled)
    assert caught.value.code == "restore.pooler"


def test_a_pooler_that_shares_sessions_is_refused(far: Any, keeper: Steward) -> None:
    with pgbouncer(far, "pool_mode = transaction") as pooled, pytest.raises(Refused, match="shares sessions"):
        keeper.backup(**pooled)


def test_mariadb_is_saved_restored_and_undone_over_tls(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    port, ca = free_port(), make_certificate(tmp_path, "server")
    network = (
        "--skip-networking=0",
        f"--bind-address=127.0.0.1,{HOST}",
        f"--port={port}",
        "--skip-name-resolve",
    )
    tls = (f"--ssl-cert={ca}", f"--ssl-key={tmp_path}/server.key", "--require-secure-transport")
    server = MariaDB(tmp_path, options=(*network, *tls, f"--ssl-ca={ca}"))
    steward = steward_of(tmp_path, "mariadb", port, ca)
    try:
        server.start()
        word = PASSWORD.replace("\\", "\\\\").replace("'", "''")
        server.sql(
            "CREATE DATABASE shop; CREATE TABLE shop.t AS SELECT 1 AS n UNION SELECT 2;"
            # with this limit, the dump program needs settings of its own
            "SET GLOBAL sql_select_limit = 1;"
            f"ALTER USER root@localhost IDENTIFIED BY '{word}', root@'127.0.0.1' IDENTIFIED BY '{word}'",
            password="",
        )
        server.sql("CREATE USER clerk@office")
        server.sql("FLUSH PRIVILEGES")
        assert steward.backup().member == f"{HOST}:{port} (from this host)"
        assert "dump.accounts" in steward.reporter.warnings()
        check_wrong_options(steward, tmp_path)
        server.sql("DELETE FROM shop.t")

        steward.restore()

        assert f"{HOST}:{port}" in steward.approval.plans[-1].title
        assert server.sql("SELECT SUM(n) FROM shop.t") == "3\n"
        steward.undo(db_ca=None, db_tls="require")
        assert server.sql("SELECT COUNT(*) FROM shop.t") == "0\n"
        server.sql("INSERT INTO shop.t VALUES (1)")
        check_client_files(server, steward, tmp_path)
        steward.options = {"db_type": "mariadb"}
        monkeypatch.setenv("MYSQL_UNIX_PORT", str(server.socket))
        monkeypatch.setenv("MYSQL_PWD", PASSWORD)
        assert steward.backup().member == str(server.socket)
    finally:
        server.stop()


def test_a_container_whose_variable_is_not_the_password_of_its_root_is_saved(tmp_path: Path) -> None:
    server = MariaDB(tmp_path)
    via = HostRef((*server.prefix, "env", "MYSQL_ROOT_PASSWORD=remote"))
    steward = Steward(local(tmp_path / "locks"), via, {"db_type": "mariadb", "container_login": True})
    (tmp_path / "secret").write_text("changed")
    try:
        server.start()
        server.sql("CREATE DATABASE shop; CREATE TABLE shop.t AS SELECT 1 AS n", password="")
        steward.backup()

        server.sql("ALTER USER root@localhost IDENTIFIED BY 'changed'", password="")
        with pytest.raises(RunFailed, match="using password: YES"):
            steward.backup()
        steward.via = HostRef((*via.prefix, "MYSQL_PASSWORD_FILE=/nowhere"))
        steward.backup(secret_file=str(tmp_path / "secret"))
    finally:
        server.stop()


@pytest.mark.long
@mysql_kit.needs_mysql
def test_mysql_is_saved_and_restored_over_tls_by_its_own_programs(tmp_path: Path) -> None:
    port, ca, server = free_port(), make_certificate(tmp_path, "server"), mysql_kit.MySQL(tmp_path)
    network = ("--skip-networking=0", f"--bind-address=127.0.0.1,{HOST}", f"--port={port}")
    steward = steward_of(tmp_path, "mysql", port, ca)
    try:
        server.start(*network, f"--ssl-cert={ca}", f"--ssl-key={tmp_path}/server.key", f"--ssl-ca={ca}")
        word = PASSWORD.replace("\\", "\\\\").replace("'", "''")
        setup = (
            "CREATE DATABASE shop; CREATE TABLE shop.t AS SELECT 1 AS n; RENAME USER root@localhost TO root;"
            f"SET GLOBAL require_secure_transport = ON; ALTER USER root IDENTIFIED BY '{word}'"
        )
        server.run("mysql", text=setup, password="")
        alone = tmp_path / "alone"  # without MariaDB's programs, which come first if both are there
        alone.mkdir()
        for program in Path("/usr/bin").iterdir():
            if not program.name.startswith(("maria", "mysql")):
                (alone / program.name).symlink_to(program)
        for path in ("/usr/bin", alone):
            steward.via = HostRef(("env", f"PATH={server.path}:{path}"))
            steward.backup()
        check_wrong_options(steward, tmp_path)
        server.sql("DELETE FROM shop.t")
        steward.restore()
        assert server.sql("SELECT n FROM shop.t") == "1\n"
        check_client_files(server, steward, tmp_path, f"PATH={server.path}:/usr/bin")
    finally:
        server.stop()
