"""Proves where in MySQL's binary log the snapshot of a dump lies, which the server does not report.

1. Just before the dump program starts, a client beside it reads the end of the log.
2. That client then sees that no commit is under way. A transaction is logged before it becomes visible.
   During all that time it owns a GTID, or is counted as anonymous.
3. When the dump has its snapshot, a session that is already open reads the end of the log again.

If the end has not moved, the snapshot holds exactly what is logged before it. Otherwise the dump program is
started again, which costs little, because it has hardly begun.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from datetime import timedelta

from hasteward import Coprocess, EngineContext, RunFailed, StepDone, StreamProof, download
from hasteward_sql.mysql.collect.binlog_status import LogEnd, grant_sql, status_sql
from hasteward_sql.mysql.collect.client import Server, one_line
from hasteward_sql.mysql.collect.lock import open_session
from hasteward_sql.mysql.dump.dump_program import as_line
from hasteward_sql.mysql.dump.write_pause import PAUSE_SECONDS, missing_privileges, paused_writes

BUSY = (
    "the server committed during every start of the dump; back up with --binlog-lock (binlog_lock = true,"
    f" spec.binlogLock), which lets writes wait for at most {PAUSE_SECONDS} seconds"
)
_STILL_BUSY = "the server committed during every start of the dump, even with --binlog-lock; back up again"
#: the limits of one round of starts
_STARTS_PER_ROUND = 20
_ROUND_DURATION = timedelta(seconds=4)
#: runs the commands in the first line of its input, and then the dump program
_PROBE_FIRST = 'trap : TERM; IFS= read -r w; eval "$(printf %b "$w")" && exec "$@"'
_COMMITTING = (
    "SELECT LENGTH(@@GLOBAL.gtid_owned); SHOW GLOBAL STATUS LIKE 'Ongoing_anonymous_transaction_count'"
)
_NO_COMMIT = [b"0", b"Ongoing_anonymous_transaction_count\t0"]
#: the dump program prints this only inside its transaction
HAS_SNAPSHOT = b"\n-- Current Database: "
_BEGINNING_BYTES = 64 * 1024


class _UnprovenStartError(Exception):
    """Raised to abort a run of the dump program whose position in the binary log is not known."""


class _PauseError(Exception):
    """Raised to end the search if the writes of a busy server could not be paused. Its text says why."""


@dataclass(slots=True)
class SnapshotSearch:
    """Runs one dump. Afterwards, `end` is the position of its snapshot, or `reason` says why it has none."""

    context: EngineContext
    server: Server
    #: whether writes may be paused briefly (--binlog-lock)
    may_lock: bool = False
    end: LogEnd | None = None
    reason: str = BUSY
    #: whether the server's commits are to blame for `reason`, as opposed to an error of the search
    is_server_busy: bool = True
    #: the search's own SQL sessions; closing them ends a pause of writes
    _sessions: ExitStack = field(default_factory=ExitStack)

    def download(
        self, argv: Sequence[str], write: Callable[[bytes | memoryview], None], *, what: str, feed: str
    ) -> StreamProof | None:
        """Run the dump like `hasteward.download`, restarting it until its binary log position is proven.

        There are two rounds of attempts. In the second, writes are paused if `may_lock` is set. Return None,
        with nothing written, if no position can be proven.
        """
        self.end = None
        try:
            for pause in (False, self.may_lock):
                with self._sessions:
                    control = self._open_sessions(pause=pause)
                    deadline = self.context.clock.now() + _ROUND_DURATION
                    for _ in range(_STARTS_PER_ROUND):
                        with suppress(_UnprovenStartError):
                            return self._attempt_dump(control, argv, write, what=what, feed=feed)
                        if self.context.clock.now() > deadline:
                            break
        except _PauseError as error:
            self.reason = one_line(str(error))
        except RunFailed as error:
            if self.end is not None:
                raise
            # A failed search must not fail the backup. A real dump error recurs in the caller's plain dump.
            self.reason = one_line(error.message)
            self.is_server_busy = False
        return None

    def _open_sessions(self, *, pause: bool) -> Coprocess:
        """Open and return the session that reads the end of the binary log.

        With `pause`, also pause the server's writes, if the user has the privileges for that.
        """
        context, server = self.context, self.server
        control = self._sessions.enter_context(open_session(context, server, "reading the binary log's end"))
        # Wait until the session is connected, so that it can answer at once later.
        control.ask("SELECT 1;")
        if not pause:
            return control
        self.is_server_busy = True
        if missing := missing_privileges(server):
            self.reason = f"the server is busy, and --binlog-lock needs: {grant_sql(server, missing)}"
            return control
        self.reason = _STILL_BUSY  # reported only if the attempts during the pause fail too
        text = f"the server is busy, so writes wait for at most {PAUSE_SECONDS} seconds (--binlog-lock)"
        context.reporter.emit(StepDone("dump", text))
        try:
            self._sessions.enter_context(paused_writes(context, server, control))
        except RunFailed as error:
            raise _PauseError(error.message) from error
        return control

    def _attempt_dump(
        self,
        control: Coprocess,
        argv: Sequence[str],
        write: Callable[[bytes | memoryview], None],
        *,
        what: str,
        feed: str,
    ) -> StreamProof:
        """Run the dump program once, and prove the binary log position of its snapshot.

        A probe reads the end of the log just before the program starts, and the session `control` reads it
        again once the dump has its snapshot. Raise _UnprovenStartError if a commit came between. Nothing is
        passed to `write` before the position is proven.
        """
        server = self.server
        beginning = bytearray()

        def receive(chunk: bytes | memoryview) -> None:
            """Hold the output back until the position is proven, and pass it on from then on."""
            if self.end is not None:
                write(chunk)
                return
            beginning.extend(chunk)
            if HAS_SNAPSHOT in beginning:
                write(self._prove_position(control, bytes(beginning)))

        proof = download(
            self.context,
            server.place,
            ["sh", "-c", _PROBE_FIRST, "sh", *argv],
            receive,
            what=what,
            algorithm=server.algorithm,
            feed=f"{as_line(self._probe_command())}\n{feed}",
            prompt=_BEGINNING_BYTES,
            with_digest=False,
        )
        if self.end is None:
            raise RunFailed(f"{what} names no schema", code="dump.failed")
        return proof

    def _probe_command(self) -> str:
        """Return the shell command that prints the end of the binary log and the commits under way.

        It runs just before the dump program. printf is a shell built-in, so no process shows the password.
        """
        server = self.server
        sql = f"{status_sql(server)}; {_COMMITTING}"
        options = [*server.asking(), "--batch", "--skip-column-names", "-e", sql]
        client = server.words(server.client, options, password_file="/dev/stdin")  # noqa: S106 - a path
        return f"printf %s {shlex.quote(server.feed)} | {shlex.join(client)}"

    def _prove_position(self, control: Coprocess, beginning: bytes) -> bytes:
        """Record the snapshot's position, end any pause, and return `beginning` without the probe's output.

        Raise _UnprovenStartError if the probe saw a commit under way, or the binary log has grown since.
        `beginning` is the output so far: the lines of the probe that ran just before the dump program, and
        then the start of the dump.
        """
        after = LogEnd.parse(control.ask(f"{status_sql(self.server)};"))
        status, *committing, dumped = beginning.split(b"\n", 1 + len(_NO_COMMIT))
        if committing != _NO_COMMIT or LogEnd.parse(status.decode(errors="replace")) != after:
            raise _UnprovenStartError
        self.end = after
        with suppress(RunFailed):  # a pause may have timed out just now
            self._sessions.close()
        return dumped
