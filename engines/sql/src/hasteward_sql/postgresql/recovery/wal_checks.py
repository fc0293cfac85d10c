"""The server settings on which saved WAL depends, for ``doctor`` and ``config init``."""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

from hasteward import (
    Check,
    CheckStatus,
    EngineContext,
    Hint,
    ShellCommand,
    capture,
    check_programs,
    rounded_size,
)
from hasteward_sql.postgresql.collect.client import one_line, psql, query, run_script
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.facts.capacity import MIB
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.recovery.wal_slot import server_volumes

_GIB = 1024 * MIB
#: a quiet server is advised this much, so that a restore or a migration fits
_USUAL_SIZE = _GIB
_SMALLEST_SIZE = 64 * MIB
#: the most that is advised where the free space cannot be seen
_BLIND_SIZE = 4 * _GIB
#: kept WAL takes at most one in so many of the free bytes
_DISK_SHARE = 4
#: The rate is that at which the present segments were written. Unlike pg_stat_wal, they exist in every
#: version and on a standby. A short burst counts as spread over ten minutes.
_RETENTION = r"""
SELECT json_build_array(pg_size_bytes(current_setting('wal_keep_size')), coalesce(sum(size), 0),
 greatest(extract(epoch FROM now() - min(modification)), 600),
 EXISTS (SELECT FROM pg_stat_replication r WHERE state <> 'backup' AND NOT EXISTS (
  SELECT FROM pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical')))
FROM pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'
"""
_RELOAD = "SELECT pg_reload_conf()"


@dataclass(frozen=True, slots=True)
class WalRetention:
    """How much WAL a server keeps, and how much it should. Sizes are in bytes.

    `kept` is ``wal_keep_size``. `written` is what the server writes in the time for which it must keep its
    WAL. `room` is the free space plus what kept WAL takes now, or None if that is unknown. With
    `is_replicated`, there are other members, which a failover may promote.
    """

    kept: int
    written: int
    room: int | None
    is_replicated: bool = False

    @property
    def advised(self) -> int:
        """A power of two that holds twice what is `written`, as far as the disk allows."""
        limit = _BLIND_SIZE if self.room is None else self.room // _DISK_SHARE
        wanted = max(_USUAL_SIZE, 2 * self.written)
        size = _SMALLEST_SIZE
        while size < wanted and 2 * size <= limit:
            size *= 2
        return size

    @property
    def is_too_small(self) -> bool:
        """Whether to raise the setting. Half of the advice is enough, so that a busy hour changes nothing."""
        return 2 * self.kept < self.advised

    @property
    def value(self) -> str:
        """The advised size as PostgreSQL spells it."""
        return f"{self.advised // _GIB}GB" if self.advised >= _GIB else f"{self.advised // MIB}MB"


@dataclass(frozen=True, slots=True)
class WalKeepChange:
    """Implements `hasteward_pitr.log_setup.SettingChange`."""

    question: str
    apply: Callable[[], None]
    afterwards: str


def wal_checks(context: EngineContext, server: Server, keep_for: timedelta) -> Iterator[Check]:
    """Implements `hasteward.LogAdvice.checks`. Nothing matters unless the WAL is saved."""
    if not keep_for:
        return
    login = server.login
    program = check_programs(context, login.place, posixpath.join(login.programs, "pg_basebackup"))
    if program.verdict is CheckStatus.PROBLEM:
        yield Check("logs", f"no base backup can be made: {program.what}", program.verdict, program.remedy)
    yield from _replication_checks(context, server)
    retention = read_retention(context, server, keep_for)
    if retention.is_too_small:
        text = (
            f"wal_keep_size is {rounded_size(retention.kept) if retention.kept else 0}, so the server can"
            " recycle WAL before it is saved, which then needs a new base backup"
        )
        yield Check("logs", text, CheckStatus.WARNING, _how_to_raise(server, retention))
    elif retention.kept < retention.written and retention.room is not None:
        text = (
            f"the server writes about {rounded_size(retention.written)} of WAL in"
            f" {keep_for.total_seconds() / 60:.0f} minutes, and its disk has no room to keep that much"
        )
        yield Check("logs", text, CheckStatus.WARNING, "give pg_wal more space, and run this again")


def wal_keep_change(context: EngineContext, server: Server, keep_for: timedelta) -> WalKeepChange | None:
    """Implements `hasteward_pitr.log_setup.LogTuning.setting_change`.

    Patroni keeps the settings of all members itself, and would put its own value back.
    """
    if server.patroni_scope:
        return None
    retention = read_retention(context, server, keep_for)
    if not retention.is_too_small:
        return None
    free = "unknown" if retention.room is None else rounded_size(retention.room)
    question = (
        f"Raise wal_keep_size to {retention.value}, so that WAL is not recycled before it is saved? That"
        f" takes as much of the server's free space ({free}), and needs no restart."
    )
    afterwards = f"set wal_keep_size = {retention.value} on the other members too, for a failover"
    apply = partial(_raise, context, server, retention)
    return WalKeepChange(question, apply, afterwards if retention.is_replicated else "")


def read_retention(context: EngineContext, server: Server, keep_for: timedelta) -> WalRetention:
    """Read what decides how much WAL the server should keep, if it has to keep it for `keep_for`."""
    kept, present, seconds, has_standbys = query(context, server.login, _RETENTION)
    volumes = server_volumes(context, server)
    room = volumes[-1].free + min(kept, present) if volumes else None
    written = int(present * keep_for.total_seconds() / seconds)
    return WalRetention(kept, written, room, has_standbys or server.in_recovery)


def _alter_system(retention: WalRetention) -> str:
    return f'ALTER SYSTEM SET wal_keep_size = "{retention.value}"'


def _raise(context: EngineContext, server: Server, retention: WalRetention) -> None:
    script = f"{_alter_system(retention)};\n{_RELOAD};\n"
    run_script(context, server.login, script, what="raising wal_keep_size")


def _how_to_raise(server: Server, retention: WalRetention) -> str:
    """Return the command that sets the advised size. ALTER SYSTEM does not reach a standby."""
    if server.patroni_scope:
        setting = f"wal_keep_size={retention.value}"
        command = ShellCommand("patronictl", "edit-config", server.patroni_scope, "--pg", setting)
        return Hint(f"to keep {retention.value} of WAL on every member: ", command)
    login = server.login
    statements = ("-d", login.home, "-c", _alter_system(retention), "-c", _RELOAD)
    command = ShellCommand(*login.shown_argv(*statements, exec_flags=()))
    where = ", here and on each other member" if retention.is_replicated else ""
    return Hint(f"to keep {retention.value} of WAL, without a restart{where}: ", command)


def _replication_checks(context: EngineContext, server: Server) -> Iterator[Check]:
    """Log in as pg_basebackup does. In pg_hba.conf, the database ``all`` does not include replication."""
    login = server.login
    argv = [*psql(context, login, ""), "-d", "dbname=replication replication=true", "-c", "IDENTIFY_SYSTEM"]
    answer = capture(context, login.place, argv, feed=login.feed)
    if answer.exit_status == 0:
        return
    reason = one_line(answer.stderr.rpartition("FATAL:")[2])
    if "max_wal_senders" in reason:
        remedy = "raise max_wal_senders, and restart the server"
    else:
        user = identifier(login.user)
        is_local = not login.host and (login.address.socket or not login.address.host)
        line = f"local replication {user} peer"
        if not is_local:
            line = f"host replication {user} ADDRESS scram-sha-256"
        place = "Patroni's postgresql.pg_hba" if server.patroni_scope else "pg_hba.conf"
        remedy = f"add a line such as `{line}` to {place}, and reload the server"
    text = f"no base backup can be made, because {login.user} cannot log in for replication: {reason}"
    yield Check("logs", text, CheckStatus.PROBLEM, remedy)
