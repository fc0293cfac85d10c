"""A real MariaDB for the tests, and hasteward's operations on it without a cluster."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, fields, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, cast

import pytest
from local_servers import user_databases

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.option import Value
from hasteward.domain.restore.server_share import ServerShare
from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.backup.run import BackupOptions, BackupResult, backup
from hasteward.pipelines.repair.rollback import UndoResult
from hasteward.pipelines.restore.run import RestoreParameters, RestoreResult, restore
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, RestoreOptions, Run, TakeoverOptions, Tuning
from hasteward.ports.host import Host, HostRef
from hasteward.testing import load_engine
from hasteward_commands.imports.files import local_dump
from hasteward_commands.imports.pipeline import import_dump
from hasteward_commands.kept.pipeline import DiscardResult, discard, list_kept
from hasteward_commands.undo.pipeline import undo
from hasteward_commands.verify.pipeline.run import VerifyParameters, verify
from hasteward_commands.verify.pipeline.verdict import VerifyResult
from hasteward_kit.domain.kept_data import Unwanted
from hasteward_kit.scratch.port import DrillOptions
from hasteward_standalone import plugin
from hasteward_testing.clock import VirtualClock
from hasteward_testing.reporter import Approval, RecordingReporter
from hasteward_testing.repository import FakeRepository
from hasteward_via.processes import HostProcesses

CLUSTER = ClusterRef("standalone", "here", "shop-db")
#: Unique per worker, because tests search all host processes for it.
PASSWORD = f'it\'s "the" \\ root % password {os.getpid()}'
#: Stored programs from a latin1 client, so the server sees each UTF-8 umlaut as two characters.
IN_LATIN1 = """SET NAMES latin1;
CREATE PROCEDURE `pä`(`xä` DECIMAL(3, 1)) READS SQL DATA COMMENT 'it''s ä' SELECT 'ä';
CREATE FUNCTION `fä`() RETURNS ENUM('ä') CHARSET latin1 DETERMINISTIC COMMENT 'ä' RETURN 'ä';
CREATE EVENT `eä` ON SCHEDULE EVERY 1 YEAR COMMENT 'ä DO ä' DO SELECT 'ä';
CREATE TRIGGER `gä` BEFORE DELETE ON t FOR EACH ROW SET @x = 'ä';
"""
#: a user with the grants that the manual lists
BACKUP_USER = (
    "CREATE USER keeper@localhost IDENTIFIED BY 'x';"
    " GRANT SELECT, SHOW VIEW, TRIGGER, EVENT, LOCK TABLES ON *.* TO keeper@localhost"
)


def engine() -> Engine:
    """The engine as the loader makes it."""
    return load_engine(plugin.plugin)


@dataclass
class MariaDB:
    """A real server of its own, with a socket and a password for root."""

    folder: Path
    process: subprocess.Popen[bytes] | None = None
    log: str = ""
    #: a command prefix that starts the server in a container, with the folder at the same path
    box: tuple[str, ...] = ()
    #: extra server options
    options: tuple[str, ...] = ()
    #: options for initializing the data directory
    fixed: tuple[str, ...] = ()
    #: how long the statements of one call of `sql` may take, in seconds
    patience: float = 60

    @property
    def socket(self) -> Path:
        return self.folder / "s"

    @property
    def prefix(self) -> tuple[str, ...]:
        """The command prefix that points clients at this server."""
        return ("env", f"HOME={self.folder}")

    def start(self) -> None:
        """Initialize and start the server, and wait until it answers."""
        data, scratch = self.folder / "data", self.folder / "tmp"
        # At startup a server removes all temporary tables in its tmpdir, so each needs its own.
        scratch.mkdir(exist_ok=True)
        (self.folder / ".my.cnf").write_text(f"[client]\nsocket={self.socket}\n")
        if not data.exists():
            install = ["mariadb-install-db", "--no-defaults", f"--datadir={data}", "--skip-test-db"]
            install += [f"--user={'root' if os.getuid() == 0 else os.environ['USER']}", f"--tmpdir={scratch}"]
            done = subprocess.run(
                [*install, "--auth-root-authentication-method=normal", *self.fixed],
                capture_output=True,
                text=True,
                check=False,
                timeout=100,
            )
            assert done.returncode == 0, done.stdout + done.stderr
        options = ["--skip-networking", "--innodb-buffer-pool-size=32M", "--innodb-log-file-size=8M"]
        options += ["--innodb-flush-log-at-trx-commit=0", "--performance-schema=OFF"]
        server = shutil.which("mariadbd", path=f"{os.environ['PATH']}:/usr/sbin")
        assert server is not None
        with (self.folder / "log").open("wb") as log:
            whose = f"--user={'root' if os.getuid() == 0 else os.environ['USER']}"
            words = [
                *self.box,
                server,
                "--no-defaults",
                f"--datadir={data}",
                f"--socket={self.socket}",
                f"--tmpdir={scratch}",
                whose,
                *options,
                *self.options,
            ]
            self.process = subprocess.Popen(words, stdout=log, stderr=log)
        deadline = time.monotonic() + 60
        while not self.socket.exists() and time.monotonic() < deadline:
            assert self.process.poll() is None, (self.folder / "log").read_text()
            time.sleep(0.05)

    def stop(self) -> None:
        """Kill the server."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def sql(self, text: str, schema: str = "", *, password: str = PASSWORD) -> str:
        """Run statements as root and return what they print."""
        options = [f"--database={schema}"] if schema else []
        environment = dict(os.environ) | {"MYSQL_PWD": password}
        done = subprocess.run(
            ["mariadb", "--no-defaults", "-uroot", f"--socket={self.socket}", "-NB", *options],
            input=text,
            capture_output=True,
            text=True,
            errors="surrogateescape",
            env=environment,
            check=False,
            timeout=self.patience,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def session(self, text: str, schema: str) -> subprocess.Popen[bytes]:
        """Start a client that runs statements in the background."""
        words = ["mariadb", "--no-defaults", "-uroot", f"--socket={self.socket}", schema, "-e", text]
        client = subprocess.Popen(
            words, stdout=subprocess.DEVNULL, env=dict(os.environ) | {"MYSQL_PWD": PASSWORD}
        )
        deadline = time.monotonic() + 20
        while "SLEEP" not in self.sql("SHOW PROCESSLIST") and time.monotonic() < deadline:
            time.sleep(0.05)
        return client

    def settle(self) -> None:
        """Wait until no other session is left."""
        count = "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE COMMAND <> 'Daemon'"
        sleeping = "SELECT ID FROM information_schema.PROCESSLIST WHERE INFO LIKE 'SELECT SLEEP%'"
        for thread in self.sql(sleeping).split():
            try:
                self.sql(f"KILL {thread}")
            except AssertionError as error:
                # The server ends a sleep by itself when it notices that the client has gone.
                if "Unknown thread id" not in str(error):
                    raise
        deadline = time.monotonic() + 20
        while self.sql(count).strip() != "1" and time.monotonic() < deadline:
            time.sleep(0.05)

    def content(self, *schemas: str) -> str:
        """The mariadb-dump output of some schemas."""
        options = ["--skip-dump-date", "--routines", "--events", "--triggers", "--databases", *schemas]
        return self.dump(*options).decode("utf-8", "backslashreplace")

    def dump(self, *options: str) -> bytes:
        """The output of mariadb-dump."""
        done = subprocess.run(
            ["mariadb-dump", "--no-defaults", "-uroot", f"--socket={self.socket}", *options],
            capture_output=True,
            env=dict(os.environ) | {"MYSQL_PWD": PASSWORD},
            check=False,
            timeout=60,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    def schemas(self) -> list[str]:
        """The schemas, without the system ones."""
        return user_databases(self.sql("SHOW DATABASES"))


def idle_after(text: str, client: str, socket: Path) -> subprocess.Popen[bytes]:
    """A client that has run these statements, and stays connected until its input is closed."""
    session = subprocess.Popen(
        [client, "--no-defaults", "-uroot", f"--socket={socket}", "-NB", "--unbuffered"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        bufsize=0,
        env=dict(os.environ) | {"MYSQL_PWD": PASSWORD},
    )
    assert session.stdin is not None
    assert session.stdout is not None
    session.stdin.write(f"{text}; SELECT 'done';\n".encode())
    assert b"done\n" in iter(session.stdout.readline, b"")
    return session


@dataclass
class Steward:
    """Runs the pipelines against one target, each run a minute after the previous one."""

    host: Host
    via: HostRef
    options: dict[str, Value]
    repository: FakeRepository = field(default_factory=lambda: FakeRepository(chunk=65536))
    reporter: RecordingReporter = field(default_factory=RecordingReporter)
    approval: Approval = field(default_factory=Approval)
    on_lease: Callable[[], None] = lambda: None
    runs: int = 0
    tuning: Tuning = field(default_factory=lambda: Tuning(stall_seconds=60, lock_seconds=2))
    share: ServerShare = field(default_factory=ServerShare)

    def select(self, database: str) -> None:
        """Act from now on for a cluster that is one database of the server."""
        self.share = ServerShare(f"t/{database}", Selection((database,)))

    def discard(self, *, force: bool = False) -> DiscardResult:
        return discard(engine(), self.context(), CLUSTER, Unwanted(), force=force)

    def in_use(self) -> list[str]:
        """The names of the kept data that a discard would skip."""
        context = self.context()
        listed = tuple(list_kept(engine(), context, CLUSTER))
        return list(engine().hooks.kept_in_use(context=context, cluster=CLUSTER, chosen=listed))

    def context(self, **options: Value) -> EngineContext:
        """A new run."""
        self.runs += 1
        started = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC) + timedelta(minutes=self.runs)
        context = EngineContext(
            kubernetes=cast("Any", None),
            clock=VirtualClock(started),
            reporter=self.reporter,
            run=Run(f"{self.runs:016x}", started),
            approve=self.approval,
            tuning=self.tuning,
            options={"secret_key": "password", "path": (), **self.options, **options},
            host=self.host,
            via=self.via,
        )
        return replace(context, check_lease=self.on_lease, share=self.share)

    def backup(self, **options: Any) -> BackupResult:
        selection = Selection(**{one.name: options.pop(one.name, ()) for one in fields(Selection)})
        asked = BackupOptions(selection=selection)
        return backup(engine(), self.context(**options), CLUSTER, self.repository, asked)

    def gaps(self, **options: Any) -> dict[tuple[str, str], BackupGap]:
        """Back up, and return its gaps by code and subject. Earlier events are forgotten."""
        self.reporter.events.clear()
        return {(gap.code, gap.subject): gap for gap in self.backup(**options).gaps}

    def restore(self, *databases: str, snapshot: str = "latest", **options: Any) -> RestoreResult:
        known = {one.name: options.pop(one.name) for one in fields(RestoreOptions) if one.name in options}
        request = RestoreParameters(snapshot, RestoreOptions(databases=databases, **known))
        return restore(engine(), self.context(**options), CLUSTER, self.repository, request)

    def take_over(self, *databases: str) -> RestoreResult:
        """Restore with ``--original-is-gone``, which brings back every account."""
        request = RestoreParameters(options=TakeoverOptions(databases=databases))
        return restore(engine(), self.context(), CLUSTER, self.repository, request)

    def verify(self, snapshot: str = "latest", **options: Any) -> VerifyResult:
        """Verify a backup, with these `DrillOptions`."""
        request = VerifyParameters(snapshot, options=DrillOptions(**options))
        return verify(engine(), self.context(), CLUSTER, self.repository, request)

    def imported(self, path: Path, database: str = "", **options: Any) -> SnapshotEntry:
        """Import another tool's dump, with these `DrillOptions`."""
        context = self.context()
        with local_dump(str(path), context.run.started) as file:
            scratch = DrillOptions(**options)
            entry = import_dump(
                engine(), context, CLUSTER, self.repository, file, database=database, scratch=scratch
            )
        assert entry is not None
        return entry

    def undo(self, run: str = "", **options: Value) -> UndoResult:
        return undo(engine(), self.context(**options), CLUSTER, run)

    @property
    def last(self) -> str:
        """The id of the last run."""
        return f"{self.runs:016x}"


def local(locks: Path) -> HostProcesses:
    """Processes of this machine."""
    return HostProcesses(os.environ, locks)


def of_directory(data: Path, locks: Path) -> Steward:
    """hasteward on one directory of this machine."""
    return Steward(local(locks), HostRef(), {"db_type": "files", "path": (str(data),)})


def told(pid: int, name: str) -> bytes:
    """Read a file under /proc/PID; empty if the process is gone."""
    try:
        return Path(f"/proc/{pid}/{name}").read_bytes()
    except OSError:
        return b""


def running(mark: str) -> list[int]:
    """The processes with these words in their command line, in containers too."""
    pids = [int(folder.name) for folder in Path("/proc").iterdir() if folder.name.isdigit()]
    return [pid for pid in pids if mark.encode() in told(pid, "cmdline")]


class Death(BaseException):
    """Simulates SIGKILL: no further code runs."""


@dataclass
class DyingHost:
    """A host that simulates a kill at its `at`-th command, before it or, with `done`, after it."""

    inner: Host
    at: int
    done: bool
    calls: int = 0
    dead: bool = False

    @contextlib.contextmanager
    def run(self, host: HostRef, argv: Sequence[str], *, stall_seconds: float) -> Iterator[Any]:
        """Run a command, or raise `Death` if it is the chosen one."""
        self.calls += 1
        # a command that holds a lock is still running when the next one starts
        if self.dead or 0 < self.at < self.calls or (self.calls == self.at and not self.done):
            self.dead = True
            raise Death
        with self.inner.run(host, argv, stall_seconds=stall_seconds) as stream:
            yield stream
        if self.calls == self.at:
            self.dead = True
            raise Death

    def lock(self, host: HostRef) -> contextlib.AbstractContextManager[None]:
        """The kernel releases this lock when the process dies."""
        return self.inner.lock(host)

    @property
    def locks(self) -> Path:
        """The lock directory, which also identifies this host's streams."""
        return cast("HostProcesses", self.inner).locks


@dataclass
class Watched:
    """A host that reports each command before running it."""

    inner: Host
    tell: Callable[[Sequence[str]], None]

    @contextlib.contextmanager
    def run(self, host: Any, argv: Sequence[str], *, stall_seconds: float) -> Iterator[Any]:
        self.tell(argv)
        with self.inner.run(host, argv, stall_seconds=stall_seconds) as stream:
            yield stream

    def lock(self, host: Any) -> Any:
        return self.inner.lock(host)

    @property
    def locks(self) -> Path:
        """The lock directory, which also identifies this host's streams."""
        return cast("HostProcesses", self.inner).locks


def check_shared_server(steward: Steward, ours: str, theirs: str) -> None:
    """Restore two databases for a cluster each. The first cluster must leave the second one's run alone."""
    steward.backup()
    runs = {}
    for database in (ours, theirs):
        steward.select(database)
        steward.restore(database)
        runs[database] = steward.last
    steward.select(ours)

    with pytest.raises(Refused, match=f"would change {theirs}"):
        steward.undo(runs[theirs])
    assert steward.undo().run == runs[ours]
    steward.restore(ours, rename="copy")
    copying = steward.last
    assert steward.undo().run == copying
    assert {data.database for data in steward.discard().removed} == {ours, "copy"}

    steward.select(theirs)
    assert {data.run for data in steward.discard().removed} == {runs[theirs]}
    with pytest.raises(Refused) as caught:
        steward.undo()
    assert caught.value.code == "undo.nothing_kept"
