"""Real PostgreSQL servers of several versions for the tests, each in a folder of its own."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import hmac
import io
import os
import pwd
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from local_servers import free_port

from hasteward import ExportOptions, RestoreOptions
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.pipelines.restore.run import RestoreParameters, RestoreResult, restore
from hasteward_commands.export.pipeline import export
from hasteward_commands.verify.pipeline.run import VerifyParameters, verify
from hasteward_commands.verify.pipeline.verdict import VerifyResult
from hasteward_kit.scratch.port import DrillOptions
from hasteward_lab.programs import MissingError, postgres_bin
from hasteward_sql.postgresql.facts import spans

from tests.engines.standalone.support import standalone_kit

#: Test data with every kind of PostgreSQL object; the cnpg tests use it too.
CONTENT = Path(__file__).parents[1] / "content.sql"
DATABASES = ("My App", "a=b", "app", 'naïve ☃ \\ "q"  x', "o'brien")
#: As on Debian: the superuser is trusted on the socket, everyone else needs a password on 127.0.0.1.
BY_SOCKET_ALONE = "local all postgres trust\nlocal all all reject\nhost all all 127.0.0.1/32 scram-sha-256\n"

#: Queries that detect optional features, and the replacements in the content if one is missing.
_LACKING = {
    # ICU is opt-in up to PostgreSQL 15 and opt-out since.
    "SELECT CASE WHEN current_setting('server_version_num')::int < 160000 THEN setting LIKE '%--with-icu%'"
    " ELSE setting NOT LIKE '%--without-icu%' END FROM pg_config WHERE name = 'CONFIGURE'": {
        "LOCALE_PROVIDER icu ICU_LOCALE 'de-DE'": "LC_COLLATE 'C' LC_CTYPE 'C'",
        "(provider = icu, locale = 'de-u-co-phonebk')": "(locale = 'C')",
    },
    "SELECT current_setting('server_version_num')::int >= 150000": {
        " STRATEGY file_copy": "",
        " LOCALE_PROVIDER icu ICU_LOCALE 'de-DE'": "",
    },
    "SELECT setting LIKE '%--with-libxml%' FROM pg_config WHERE name = 'CONFIGURE'": {
        "x xml,": "x text,",
        "xmlelement(name x, i)": "i::text",
    },
}


def debian() -> Path | None:
    """The programs of the machine's own version, or of that in HASTEWARD_POSTGRES_VERSION."""
    if chosen := os.environ.get("HASTEWARD_POSTGRES_VERSION"):
        return programs_of(chosen)
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"))
    return found[-1].parent if found else None


def programs_of(major: str) -> Path:
    """The programs of a major version; skips the test with installation advice if they are missing."""
    try:
        return Path(postgres_bin(major))
    except MissingError as missing:
        pytest.skip(str(missing))


def cheap_verifier(password: str) -> str:
    """Return a SCRAM verifier with one iteration. The usual 4096 take most of a short psql's time."""
    salt = os.urandom(16)
    salted_password = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, iterations=1)
    stored_key = hashlib.sha256(hmac.digest(salted_password, b"Client Key", "sha256")).digest()
    server_key = hmac.digest(salted_password, b"Server Key", "sha256")
    fields = [base64.b64encode(field).decode() for field in (salt, stored_key, server_key)]
    return "SCRAM-SHA-256$1:{}${}:{}".format(*fields)


def initial_password(programs: Path) -> str:
    """Return the text of initdb's password file. Before version 14, initdb cuts a verifier short."""
    banner = subprocess.check_output([programs / "initdb", "--version"], text=True)
    major = int(re.findall(r"\d+", banner)[0])
    if major < 14:
        return standalone_kit.PASSWORD
    return cheap_verifier(standalone_kit.PASSWORD)


@dataclass
class Postgres:
    """A real server, run by an unprivileged user; its superuser connects by socket with a password.

    `hba` replaces pg_hba.conf, `seed` is a stopped server's data directory to copy, `settings` are extra
    command line options, and `superuser` is the name given to initdb.
    """

    programs: Path
    hba: str = ""
    seed: Path | None = None
    settings: str = ""
    superuser: str = "postgres"

    def __post_init__(self) -> None:
        # Use tmpfs: creating and dropping databases is dominated by disk waits.
        memory = Path("/dev/shm")
        self.folder = Path(
            tempfile.mkdtemp(prefix="hsp-", dir=memory if os.access(memory, os.W_OK) else "/tmp")
        )
        self.user = "postgres" if os.getuid() == 0 else pwd.getpwuid(os.getuid()).pw_name
        self.port = free_port()
        word = self.folder / "word"
        word.write_text(initial_password(self.programs) + "\n")
        if os.getuid() == 0:
            for path in (self.folder, word):
                shutil.chown(path, self.user)
        if self.seed is not None:
            subprocess.run(["cp", "-a", str(self.seed), self.data], check=True)
        else:
            locale = ("-E", "UTF8", "--locale=C.UTF-8")
            self.program(
                *("initdb", "-D", self.data, "-U", self.superuser, "-A", "scram-sha-256", *locale),
                *(f"--pwfile={word}", "--no-sync"),
            )
        if self.hba:
            (Path(self.data) / "pg_hba.conf").write_text(self.hba)
        self.start()

    def start(self) -> None:
        """Start the server; it listens on TCP only if `hba` is set."""
        address = "127.0.0.1" if self.hba else ""
        settings = (
            f"-c listen_addresses={address} -c port={self.port} -c unix_socket_directories={self.folder}"
            f" -c fsync=off -c shared_buffers=16MB -c max_wal_size=64MB {self.settings}"
        )
        self.program("pg_ctl", "-D", self.data, "-l", f"{self.folder}/log", "-o", settings, "-w", "start")

    @property
    def data(self) -> str:
        return str(self.folder / "data")

    @property
    def prefix(self) -> tuple[str, ...]:
        """The command prefix that points clients at this server."""
        path = f"PATH={self.programs}:/usr/bin:/bin"
        return ("env", f"PGHOST={self.folder}", f"PGPORT={self.port}", path)

    def program(self, name: str, *options: str, text: str = "") -> str:
        """Run one of its programs as its own user."""
        first = ["setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--clear-groups"]
        # pg_ctl passes its environment on to the server, which must not get the password.
        secret = {} if name == "pg_ctl" else {"PGPASSWORD": standalone_kit.PASSWORD}
        done = subprocess.run(
            [*(first if os.getuid() == 0 else []), str(self.programs / name), *options],
            input=text.encode(),
            capture_output=True,
            env={"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8", "PGHOST": str(self.folder)}
            | {"PGPORT": str(self.port)}
            | secret
            | {"PGOPTIONS": "-c statement_timeout=0 -c default_transaction_read_only=off"},
            cwd="/",
            check=False,
            timeout=100,
        )
        assert done.returncode == 0, done.stderr.decode(errors="replace")
        return done.stdout.decode("utf-8", "backslashreplace")

    def psql(self, text: str, database: str = "postgres") -> str:
        """Run statements as superuser and return what they print."""
        options = ("-X", "-A", "-t", "-q", "-U", self.superuser, "-v", "ON_ERROR_STOP=1")
        return self.program("psql", *options, "-d", conninfo(database), text=text).strip()

    def fill(self) -> None:
        """Load the test data, adapted to this build's features."""
        text = CONTENT.read_text(encoding="utf-8")
        for lacking, change in _LACKING.items():
            if self.psql(lacking) == "f":
                for old, new in change.items():
                    text = text.replace(old, new)
        self.psql(text)

    def content(self, *databases: str) -> dict[str, str]:
        """The pg_dump output of some databases and all roles, without the random restrict keys."""
        said = {
            name: self.program("pg_dump", "-U", "postgres", "-C", "-d", conninfo(name)) for name in databases
        }
        said["globals"] = self.program("pg_dumpall", "-U", "postgres", "--globals-only")
        return {
            name: "\n".join(line for line in text.split("\n") if "restrict " not in line)
            for name, text in said.items()
        }

    def names(self) -> list[str]:
        """The databases, without the built-in ones."""
        own = "('postgres', 'template0', 'template1')"
        sql = f"SELECT datname FROM pg_database WHERE datname NOT IN {own} ORDER BY 1"  # noqa: S608  names of ours
        return self.psql(sql).splitlines()

    def wipe(self) -> None:
        """Reset the server to its state after initdb."""
        for name in self.names():
            quoted = name.replace('"', '""')
            self.psql(f'ALTER DATABASE "{quoted}" IS_TEMPLATE false; DROP DATABASE "{quoted}" WITH (FORCE)')
        for role in self.psql("SELECT quote_ident(rolname) FROM pg_roles WHERE oid > 16383").splitlines():
            self.psql(f"DROP OWNED BY {role}; DROP ROLE {role}")
        self.psql("DROP TABLE IF EXISTS kept; ALTER ROLE CURRENT_USER IN DATABASE template0 RESET ALL")

    def stop(self) -> None:
        """End it and remove its folder."""
        self.program("pg_ctl", "-D", self.data, "-m", "immediate", "stop")
        shutil.rmtree(self.folder, ignore_errors=True)


class WithGerman(Postgres):
    """A server that has the locale de_DE, which the machine need not have."""

    def start(self) -> None:
        locale = self.folder / "de_DE.UTF-8"
        subprocess.run(["localedef", "-i", "de_DE", "-f", "UTF-8", str(locale)], check=True)
        super().start()

    def program(self, name: str, *options: str, text: str = "") -> str:
        if options[-1] == "start":
            # pg_ctl gives the program's path to a shell, between double quotes
            server = f'env" LOCPATH={self.folder} "{self.programs}/postgres'
            options = ("-p", server, *options)
        return super().program(name, *options, text=text)


@contextlib.contextmanager
def finely_cut(block: int = spans.BLOCK) -> Iterator[None]:
    """Load even a small database in steps, each index in its own session. Rows go in blocks of this size;
    those of a table with several lose their order.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(spans, "BLOCK", block)
        patch.setattr(spans, "SESSION_WORK", 0)
        yield


def conninfo(database: str) -> str:
    """A connection string that names nothing but the database."""
    return "dbname='" + database.replace("\\", "\\\\").replace("'", "\\'") + "'"


def drill(keeper: Any, **options: Any) -> VerifyResult:
    """Verify the newest backup."""
    request = VerifyParameters(options=DrillOptions(**options))
    return verify(
        standalone_kit.engine(), keeper.context(), standalone_kit.CLUSTER, keeper.repository, request
    )


def restore_from(keeper: Any, options: RestoreOptions) -> RestoreResult:
    """Restore into a cluster with another name than the one that the backups have."""
    staging = replace(standalone_kit.CLUSTER, name="staging")
    request = RestoreParameters(options=options)
    return restore(standalone_kit.engine(), keeper.context(), staging, keeper.repository, request)


def exported(keeper: Any, *databases: str, table: str = "") -> str:
    """What ``export`` writes of the newest backup."""
    output, engine, options = io.BytesIO(), standalone_kit.engine(), ExportOptions(databases, table)
    wanted = SnapshotFilter(cluster=standalone_kit.CLUSTER.name)
    export(keeper.context(), keeper.repository, "latest", wanted, output, engine=engine, options=options)
    return output.getvalue().decode()
