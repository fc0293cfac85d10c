"""The standalone demo: a local MariaDB server and a directory, without Kubernetes."""

from __future__ import annotations

import os
import re
import secrets
import shutil
import subprocess
import time
from pathlib import Path

from hasteward_lab.demo.deleted_rows import recover_deleted_rows
from hasteward_lab.demo.play import repository
from hasteward_lab.demo.stage import Stage
from hasteward_lab.programs import MissingError
from hasteward_lab.state import LabError

FILES = ("shop-mariadb.sql",)
_TIMEOUT_SECONDS = 60.0


def tell(stage: Stage, name: str) -> None:
    """Run the demo; it needs no lab."""
    del name
    stage.say("Start a real MariaDB server on this machine. A command prefix (--via) leads to it.")
    _start_server(stage)
    repository(stage, HASTEWARD_VIA=f"env HOME={stage.folder}")
    where = ("-e", "standalone", "-n", "office", "-c", "shop-db")
    shop = (*where, "--db-type", "mariadb", "--secret-file", "root-password")
    stage.run("hasteward", "init")
    stage.say("Back up with mariadb-dump. The dump is checksummed from the server to the repository.")
    stage.run("hasteward", "backup", *shop)
    stage.say("Business goes on. These orders are in no backup, only in the server's binary log.")
    _show_and_run_sql(stage, "INSERT INTO shop.orders (customer, total) VALUES (7, 19.90), (8, 250)")
    before = _checksums(stage)
    stage.say("The accident.")
    _show_and_run_sql(stage, "DROP TABLE shop.orders; UPDATE shop.customers SET name = 'oops'")
    if _checksums(stage) == before:
        raise LabError("the accident changed nothing")
    stage.say("What has happened, and when?")
    changes = stage.run("hasteward", "get", "changes", *shop)
    drop = re.search(r"^(\S+) .*DROP TABLE", changes, re.MULTILINE)
    if not drop:
        raise LabError("the accident is not listed")
    stage.say("Recover to just before the accident. The binary log is replayed in a scratch server.")
    stage.run("hasteward", "restore", *shop, "--database", "shop", "--before", drop[1], "--yes")
    if _checksums(stage) != before:
        raise LabError("the restored data is not that from before the accident")
    stage.say("All checksums match those from before the accident, including the new orders.")
    client = ("mariadb", "--defaults-file=root.cnf", "-NB", "shop")
    recover_deleted_rows(stage, (*shop, "--database", "shop"), client, sql_flag="-e")
    stage.say("A backup is plain SQL:")
    stage.run("hasteward", "export", *shop, "--snapshot", "latest", "-o", "shop.sql.gz")
    _show_directory_restore(stage)


def _show_directory_restore(stage: Stage) -> None:
    stage.say("The same commands work for a directory.")
    wiki = stage.folder / "wiki"
    wiki.mkdir()
    (wiki / "home.md").write_text("# Home\n", encoding="utf-8")
    where = ("-e", "standalone", "-n", "office", "-c", "wiki", "--db-type", "files", "--path", str(wiki))
    stage.run("hasteward", "backup", *where)
    stage.run("rm", "wiki/home.md")
    stage.run("hasteward", "restore", *where, "--yes")
    stage.run("cat", "wiki/home.md")
    stage.run("hasteward", "get", "backups")


def _start_server(stage: Stage) -> None:
    """Start a private server with its data, socket and root password file in the demo's folder."""
    folder = stage.folder
    program = shutil.which("mariadbd", path=f"{os.environ['PATH']}:/usr/sbin")
    if program is None:
        raise MissingError("the demo needs a MariaDB server: install the package mariadb-server-core")
    (folder / ".my.cnf").write_text(f"[client]\nsocket={folder}/s\n", encoding="utf-8")
    password = secrets.token_hex(8)
    (folder / "root-password").touch(mode=0o600)
    (folder / "root-password").write_text(password, encoding="ascii")
    login = f"[client]\nsocket={folder}/s\nuser=root\npassword={password}\n"
    (folder / "root.cnf").touch(mode=0o600)
    (folder / "root.cnf").write_text(login, encoding="utf-8")
    user_flag = f"--user={_current_user()}"
    datadir_flag = f"--datadir={folder}/data"
    stage.quietly(
        "mariadb-install-db",
        "--no-defaults",
        datadir_flag,
        "--skip-test-db",
        user_flag,
        "--auth-root-authentication-method=normal",
    )
    options = ("--skip-networking", "--innodb-buffer-pool-size=32M", "--performance-schema=OFF")
    logs = ("--log-bin=binlog", "--binlog-format=ROW")
    stage.start(program, "--no-defaults", datadir_flag, f"--socket={folder}/s", user_flag, *options, *logs)
    _wait_for(folder / "s")
    setup = f"ALTER USER root@localhost IDENTIFIED BY '{password}'"
    _run_sql(folder, setup, "")
    _run_sql(folder, (folder / "shop-mariadb.sql").read_text(encoding="utf-8"), password)


def _current_user() -> str:
    return "root" if os.getuid() == 0 else os.environ["USER"]


def _wait_for(socket: Path) -> None:
    deadline = time.monotonic() + _TIMEOUT_SECONDS
    while not socket.exists():
        if time.monotonic() > deadline:
            raise LabError(f"the server has not made {socket}")
        time.sleep(0.05)


def _run_sql(folder: Path, sql: str, password: str) -> str:
    """Run SQL as root on the demo's server without printing it, and return the output."""
    argv = ["mariadb", "--no-defaults", "-uroot", f"--socket={folder}/s", "-NB"]
    environment = os.environ | {"MYSQL_PWD": password}
    done = subprocess.run(
        argv,
        input=sql,
        capture_output=True,
        text=True,
        env=environment,
        check=False,
        timeout=_TIMEOUT_SECONDS,
    )
    if done.returncode:
        raise LabError(f"mariadb: {done.stderr.strip()}")
    return done.stdout


def _show_and_run_sql(stage: Stage, sql: str) -> str:
    stage.show(f'mariadb -uroot -p -e "{sql}"')
    password = (stage.folder / "root-password").read_text(encoding="ascii")
    return _run_sql(stage.folder, sql, password)


def _checksums(stage: Stage) -> str:
    return _show_and_run_sql(stage, "CHECKSUM TABLE shop.customers, shop.orders")
