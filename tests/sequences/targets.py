# ruff: noqa: S608 - the names and values are the tests' own
"""What is backed up and restored: how to read it, and the shell commands by which others change it.

Each target has databases with tables of rows. In a directory, these are folders with files.
"""

from __future__ import annotations

import os
import re
import shutil
import sqlite3
import subprocess
import tempfile
from abc import ABC, abstractmethod
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from typing import NamedTuple

from . import application
from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.standalone.support import standalone_kit

#: The large tables, with their bytes. `letters` exceeds a pipe, so a dump that nobody reads stops within it.
PADDING = {"letters": 200_000, "added_bulk": 3_000_000}
#: the "database" of the files that lie beside a directory, where its symlinks lead
OUTSIDE = "outside"


class Row(NamedTuple):
    """Without a value it says that the table exists, and without a table that the database does."""

    database: str
    table: str = ""
    value: str = ""

    @property
    def live(self) -> bool:
        return "hasteward" not in self.database + self.table


State = frozenset[Row]


class Failed(Exception):
    """A shell command has failed, for example at a lock."""


def shell(command: str, text: str = "") -> list[str]:
    done = subprocess.run(["sh", "-ec", command], input=text, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failed(f"{command}: {done.stderr}")
    return done.stdout.splitlines()


class Server(ABC):
    """What the SQL servers share. hasteward logs in as `steward`, and by its second way as the superuser."""

    kind: str
    ways: tuple[tuple[str, ...], tuple[str, ...]]
    rights: tuple[str, ...]
    launcher = ()
    #: queries for the statements that cancel whoever waits for a lock, and for the sessions at work
    _CANCEL: str
    _ACTIVE: str
    #: makes ALTER TABLE write all rows anew
    _REWRITE: str
    _LONG_TEXT: str
    _APPLICATION: str

    @abstractmethod
    def client(self, database: str = "") -> str:
        """The command that reads SQL from its input."""

    @abstractmethod
    def read(self) -> State:
        """All that is there, live or not. Raises Failed if a part is locked."""

    @abstractmethod
    def write_together(self, rows: list[Row]) -> str:
        """In one transaction. In PostgreSQL the rows must be of one database."""

    @abstractmethod
    def revoke(self, right: str) -> str: ...

    @abstractmethod
    def grant(self) -> str: ...

    @abstractmethod
    def hide(self, database: str) -> tuple[str, str]:
        """The commands that keep hasteward's first way from reading it, and that end this."""

    @abstractmethod
    def restart(self) -> None: ...

    @abstractmethod
    def wipe(self) -> None: ...

    def sql(self, text: str, database: str = "") -> str:
        return f'echo "{text}" | {self.client(database)}'

    def ask(self, *statements: str) -> list[str]:
        return shell(self.client(), "\n".join(statements))

    def create(self, database: str) -> str:
        return self.sql(f"CREATE DATABASE {database}")

    def drop(self, database: str) -> str:
        return self.sql(f"DROP DATABASE {database}")

    def drop_table(self, database: str, table: str) -> str:
        return self.sql(f"DROP TABLE {table}", database)

    def rewrite(self, database: str) -> str:
        return self.sql(f"ALTER TABLE orders {self._REWRITE}", database)

    def load(self, row: Row) -> str:
        table = (
            f"BEGIN; DROP TABLE IF EXISTS {row.table}; CREATE TABLE {row.table} (v varchar(20) PRIMARY KEY)"
        )
        return self.sql(f"{table}; INSERT INTO {row.table} VALUES ('{row.value}'); COMMIT", row.database)

    def pad(self, row: Row) -> str:
        """Give the row's table the size that `PADDING` has for it."""
        column = f"ALTER TABLE {row.table} ADD pad {self._LONG_TEXT}"
        filling = f"UPDATE {row.table} SET pad = repeat('x', {PADDING[row.table]})"
        return self.sql(f"{column}; {filling}", row.database)

    def install_application(self, database: str) -> str:
        return self.sql(self._APPLICATION, database)

    def try_application(self, database: str) -> list[str]:
        return shell(self.sql(application.TRIAL, database))

    def cancel_waiters(self) -> None:
        with suppress(Failed):  # the session has ended by itself
            self.ask(*self.ask(self._CANCEL))

    def idle(self) -> bool:
        return not self.ask(self._ACTIVE)


class PostgreSQL(Server):
    kind = "postgres"
    rights = ("NOSUPERUSER", "NOSUPERUSER NOCREATEDB", "NOLOGIN")
    _REWRITE = "ALTER v TYPE varchar(20) USING lower(v)"
    _LONG_TEXT = "text"
    _APPLICATION = application.POSTGRESQL
    _CANCEL = "SELECT format('SELECT pg_cancel_backend(%s);', pid) FROM pg_locks WHERE NOT granted"
    _ACTIVE = (
        "SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename <> 'application'"
    )
    _ROWS = rf"""SELECT current_database();
        SELECT current_database(), tgrelid::regclass, '{application.TRIGGER}' FROM pg_trigger
        WHERE NOT tgisinternal AND tgenabled = 'O';
        SELECT current_database(), conrelid::regclass, '{application.FOREIGN_KEY}' FROM pg_constraint
        WHERE confrelid = to_regclass('invoices');
        SELECT format('SELECT %1$L UNION ALL SELECT concat(%1$L, ''|'', to_jsonb(t)->>''v'') FROM %2$s t',
            concat(current_database(), '|', oid::regclass), oid::regclass)
        FROM pg_class WHERE relkind = 'r' AND relpersistence <> 't' AND oid >= 16384 \gexec"""

    def __init__(self, server: postgres_kit.Postgres) -> None:
        self.server = server
        self.ways = (
            ("--via", f"env PGHOST={server.folder} PGPORT={server.port}", "--db-user", "steward"),
            ("--db-host", "127.0.0.1", "--db-port", str(server.port)),
        )
        server.psql(
            "CREATE USER steward SUPERUSER CREATEDB IN ROLE pg_read_all_data;"
            "CREATE USER application SUPERUSER; ALTER USER application SET lock_timeout = '1s'"
        )

    def client(self, database: str = "") -> str:
        login = f"-h {self.server.folder} -p {self.server.port} -U application"
        return f"{self.server.programs}/psql -XAtq -v ON_ERROR_STOP=1 {login} {database or 'template1'}"

    def _databases(self, condition: str) -> list[str]:
        return self.ask(f"SELECT datname FROM pg_database WHERE NOT datistemplate AND {condition}")

    def read(self) -> State:
        names = self._databases("datname <> 'postgres' AND datconnlimit <> -2")
        closed = ",".join(self._databases("NOT datallowconn"))
        allow = f"UPDATE pg_database SET datallowconn = %s WHERE datname = ANY ('{{{closed}}}');"
        try:
            lines = self.ask(allow % "true", *(f'\\connect "{name}"\n{self._ROWS}' for name in names))
        finally:
            self.ask(allow % "false")
        return frozenset(Row(*line.split("|")) for line in lines)

    def drop(self, database: str) -> str:
        return self.sql(f"DROP DATABASE {database} (FORCE)")

    def write_together(self, rows: list[Row]) -> str:
        inserts = (f"INSERT INTO {row.table} (v) VALUES ('{row.value}');" for row in rows)
        return self.sql(f"BEGIN; {' '.join(inserts)} COMMIT", rows[0].database)

    def revoke(self, right: str) -> str:
        return self.sql(f"ALTER USER steward {right}")

    def grant(self) -> str:
        return self.sql("ALTER USER steward SUPERUSER CREATEDB LOGIN")

    def hide(self, database: str) -> tuple[str, str]:
        right = f"CONNECT ON DATABASE {database}"
        return (
            self.sql(f"ALTER USER steward NOSUPERUSER; REVOKE {right} FROM PUBLIC"),
            self.sql(f"ALTER USER steward SUPERUSER; GRANT {right} TO PUBLIC"),
        )

    def restart(self) -> None:
        self.server.program("pg_ctl", "-D", self.server.data, "-m", "fast", "-w", "stop")
        self.server.start()

    def wipe(self) -> None:
        self.ask(*(f'DROP DATABASE "{name}" (FORCE);' for name in self._databases("true")))
        roles = r"SELECT format('DROP ROLE %I', rolname) FROM pg_roles WHERE rolname ~ '^hasteward' \gexec"
        self.ask("CREATE DATABASE postgres OWNER postgres;", roles)


class MariaDB(Server):
    kind = "mariadb"
    rights = ("DROP", "ALTER", "CREATE", "INSERT")
    _REWRITE = "FORCE"
    _LONG_TEXT = "longtext"
    _APPLICATION = application.MARIADB
    _SESSIONS = "FROM information_schema.PROCESSLIST WHERE USER IN ('steward', 'root')"
    _CANCEL = f"SELECT CONCAT('KILL QUERY ', ID, ';') {_SESSIONS} AND STATE LIKE 'Waiting for%lock'"
    _ACTIVE = f"SELECT ID {_SESSIONS}"
    _SYSTEM = "('mysql', 'sys', 'information_schema', 'performance_schema')"
    _SCHEMAS = f"SELECT SCHEMA_NAME FROM information_schema.SCHEMATA WHERE SCHEMA_NAME NOT IN {_SYSTEM};"

    def __init__(self, server: standalone_kit.MariaDB, port: int) -> None:
        self.server = server
        self.ways = (
            ("--via", f"env HOME={server.folder}", "--db-user", "steward"),
            ("--db-host", "127.0.0.1", "--db-port", str(port)),
        )
        users = "steward@localhost, application@localhost"
        server.sql(f"CREATE USER {users}; GRANT ALL ON *.* TO {users} WITH GRANT OPTION", password="")

    def client(self, database: str = "") -> str:
        login = f"-S {self.server.socket} -u application --init-command='SET lock_wait_timeout = 1'"
        return f"mariadb --no-defaults -NBn {login} {database}"

    def read(self) -> State:
        tables = self.ask(
            "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES"
            f" WHERE TABLE_SCHEMA NOT IN {self._SYSTEM}"
            " AND TABLE_NAME RLIKE 'orders|notes|added|letters|invoices|postings'"
        )
        lines = self.ask(
            self._SCHEMAS,
            f"SELECT TRIGGER_SCHEMA, EVENT_OBJECT_TABLE, '{application.TRIGGER}'"
            f" FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA NOT IN {self._SYSTEM};",
            f"SELECT CONSTRAINT_SCHEMA, TABLE_NAME, '{application.FOREIGN_KEY}'"
            " FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE REFERENCED_TABLE_NAME = 'invoices'"
            f" AND UNIQUE_CONSTRAINT_SCHEMA = CONSTRAINT_SCHEMA AND CONSTRAINT_SCHEMA NOT IN {self._SYSTEM};",
            *("SELECT '{0}', '{1}', v FROM `{0}`.`{1}`;".format(*table.split()) for table in tables),
        )
        return frozenset(Row(*line.split("\t")) for line in tables + lines)

    def load(self, row: Row) -> str:
        """`notes` has a trigger, which a swap cannot move along with its table."""
        trigger = self.sql("CREATE TRIGGER noted AFTER INSERT ON notes FOR EACH ROW DO 1", row.database)
        return super().load(row) + (f"\n{trigger}" if row.table == "notes" else "")

    def write_together(self, rows: list[Row]) -> str:
        inserts = (f"INSERT INTO {row.database}.{row.table} (v) VALUES ('{row.value}');" for row in rows)
        return self.sql(f"BEGIN; {' '.join(inserts)} COMMIT")

    def revoke(self, right: str) -> str:
        return self.sql(f"REVOKE {right} ON *.* FROM steward@localhost")

    def grant(self) -> str:
        return self.sql("GRANT ALL ON *.* TO steward@localhost")

    def hide(self, database: str) -> tuple[str, str]:
        """All others too: a right on all databases has no exceptions."""
        return self.revoke("SELECT"), self.grant()

    def restart(self) -> None:
        assert self.server.process
        self.server.process.terminate()
        self.server.process.wait()
        self.server.start()
        self.ask("DO 1")

    def wipe(self) -> None:
        drops = (f"DROP DATABASE `{name}`;" for name in self.ask(self._SCHEMAS))
        self.ask("SET lock_wait_timeout = 300, foreign_key_checks = 0;", *drops)


class Directory:
    """`orders` is a SQLite database whose last commits are only in its WAL; the other files are text.

    A volume is a folder that each run mounts onto itself, in a namespace of its own. So hasteward meets a
    real mount point, while the tests read and write an ordinary folder.
    """

    kind = "files"
    rights = ("shop", "blog")

    def __init__(self, path: Path) -> None:
        self.path = path
        self.ways = (("--path", str(path), "--via", ""), ("--path", str(path), "--via", "env"))
        self._outside = path.with_name(f"outside-{path.name}")
        #: has an empty file for each volume that is mounted
        self._mounts = path.with_name(f"mounts-{path.name}")

    @property
    def volumes(self) -> list[str]:
        return sorted(marker.name for marker in self._mounts.glob("*"))

    @property
    def launcher(self) -> tuple[str, ...]:
        """Runs hasteward as an ordinary user who owns the files, so that their permissions apply."""
        as_user = ("unshare", "--map-user=65534", "--map-group=65534")
        if not self.volumes:
            return as_user if os.getuid() == 0 else ()
        mounts = "".join(f"mount --bind {self.path}/{name} {self.path}/{name}; " for name in self.volumes)
        script = f'{mounts}exec "$@"'
        return ("unshare", "--map-root-user", "--mount", "/bin/sh", "-ec", script, "sh", *as_user)

    def client(self, database: str) -> str:
        return f"sqlite3 -bail -cmd '.dbconfig no_ckpt_on_close on' {self.path}/{database}/orders"

    def read(self) -> State:
        rows = set()
        for path in self.path.rglob("*"):
            database, _, table = str(path.relative_to(self.path)).partition("/")
            place = Row(database, re.sub("-(wal|shm)$", "", table))
            with suppress(FileNotFoundError):
                rows |= {place._replace(value=value) for value in ("", *self._values(path, live=place.live))}
        for path in self._outside.rglob("*"):
            table = str(path.relative_to(self._outside))
            rows |= {Row(OUTSIDE, table, value) for value in ("", *self._values(path, live=False))}
        return frozenset(rows)

    def _values(self, path: Path, *, live: bool) -> list[str]:
        if path.is_symlink():
            return [f"a link to {path.readlink().name}"]
        if path.is_dir() or (live and path.name == "orders-wal" and path.with_name("orders").exists()):
            return []
        if live and path.name == "orders":
            # from a copy, because SQLite changes the files that it opens
            with tempfile.TemporaryDirectory() as copy, suppress(sqlite3.DatabaseError):
                for file in path.parent.glob("orders*"):
                    shutil.copy(file, copy)
                with closing(sqlite3.connect(f"{copy}/orders")) as connection:
                    return [value for (value,) in connection.execute("SELECT v FROM orders")]
            return ["unreadable"]
        with ExitStack() as stack:
            if not os.access(path, os.R_OK):
                stack.callback(path.chmod, path.stat().st_mode)
                path.chmod(0o600)
            return re.findall(r"row\d{4}", path.read_text("latin1"))

    def create(self, database: str) -> str:
        return f"mkdir {self.path}/{database}"

    def drop(self, database: str) -> str:
        if database in self.volumes:
            return f"rm -r {self.path}/{database}/*"
        return f"rm -r {self.path}/{database}"

    def mount(self, database: str) -> str:
        return f"mkdir -p {self._mounts} {self.path}/{database}; touch {self._mounts}/{database}  # mount"

    def move_away(self, database: str, name: str) -> tuple[str, str]:
        """The commands that move a folder's files outside, under `name`, and that bring them back.

        A volume is unmounted, and a program makes a folder in the bare mount point. Any other folder leaves
        a symlink.
        """
        folder, moved = self.path / database, self._outside / name
        away = f"mkdir -p {self._outside}; mv {folder} {moved}"
        back = f"rm -r {folder}; mv {moved} {folder}"
        if database in self.volumes:
            unmount = f"rm {self._mounts}/{database}  # umount"
            return f"{away}; mkdir -p {folder}/new; {unmount}", f"{back}; {self.mount(database)}"
        return f"{away}; ln -s {moved} {folder}", back

    def drop_table(self, database: str, table: str) -> str:
        return f"rm -f {self.path}/{database}/{table}*"

    def load(self, row: Row) -> str:
        commands = [self.drop_table(row.database, row.table)]
        if row.table == "orders":
            commands += [f"{self.client(row.database)} 'PRAGMA journal_mode = WAL; CREATE TABLE orders (v)'"]
        return "\n".join([*commands, self.write(row)])

    def write(self, row: Row) -> str:
        if row.table == "orders":
            return f"{self.client(row.database)} \"INSERT INTO orders VALUES ('{row.value}')\""
        return f"echo {row.value} >>{self.path}/{row.database}/{row.table}"

    def write_together(self, rows: list[Row]) -> str:
        """One after the other: files have no transactions."""
        return "\n".join(map(self.write, rows))

    def revoke(self, right: str) -> str:
        return f"find {self.path}/{right} -prune -type d -exec chmod u-w {{}} +"

    def grant(self) -> str:
        return f"chmod -R u+w {self.path}"

    def hide(self, database: str) -> tuple[str, str]:
        return f"chmod u-r {self.path}/{database}/notes", f"chmod u+r {self.path}/{database}/notes"

    def pad(self, row: Row) -> str:
        return f"head -c {PADDING[row.table]} /dev/zero >>{self.path}/{row.database}/{row.table}"

    def wipe(self) -> None:
        for folder in (self.path, self._outside, self._mounts):
            if folder.exists():
                shutil.rmtree(folder)
        self.path.mkdir()


Target = Server | Directory
