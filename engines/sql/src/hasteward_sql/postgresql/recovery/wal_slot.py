"""Holds a server's WAL during a base backup, with a temporary slot.

The slot ends with its session, and that ends when hasteward dies or falls silent. Its name also keeps two
runs from copying the server into one repository at once.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

from hasteward import (
    Coprocess,
    EngineContext,
    HastewardError,
    Refused,
    RunFailed,
    coprocess,
    located,
    reserve_of,
    rounded_size,
)
from hasteward_sql.postgresql.collect.capacity import volumes
from hasteward_sql.postgresql.collect.client import psql, without_prompt
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.facts.capacity import Volume

_WATCH_SECONDS = 2.0
#: The session stays in a transaction, because PostgreSQL 13 has no other limit on idleness. It holds no
#: snapshot.
_SILENCE = "idle_in_transaction_session_timeout=300s"
_TAKE = """BEGIN; SELECT CASE
 WHEN EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '{slot}') THEN 'held'
 WHEN (SELECT count(*) FROM pg_replication_slots) >= current_setting('max_replication_slots')::int THEN 'none'
 ELSE (pg_create_physical_replication_slot('{slot}', true, true)).slot_name END;"""
#: the bytes that the slot holds, and those that the server may keep anyway
_HELD = """SELECT json_build_array(coalesce(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
  ELSE pg_current_wal_lsn() END - restart_lsn, 0),
 greatest(pg_size_bytes(current_setting('wal_keep_size')), pg_size_bytes(current_setting('max_wal_size'))))
 FROM pg_replication_slots WHERE slot_name = '{slot}';"""
_DROP = "SELECT pg_drop_replication_slot('{slot}') IS NULL;"


def server_volumes(context: EngineContext, server: Server) -> tuple[Volume, ...]:
    """Return the file systems of the data and of the WAL; none if the server may be on another machine."""
    if server.login.address.remote:
        return ()
    with suppress(HastewardError, ValueError):
        return volumes(context, server.login.place, server.directory)
    return ()


@contextmanager
def holding_wal(context: EngineContext, server: Server, key: str) -> Iterator[Callable[[], None]]:
    """Keep the server from recycling WAL during the block, as long as its disk allows.

    Yields a function that raises Refused once the slot was given up. Without a free slot, the block relies on
    wal_keep_size.
    """
    login = server.login
    slot = f"hasteward_base_{key}"
    argv = psql(context, login, "", _SILENCE, role="slot")
    with ExitStack() as stack:
        session = stack.enter_context(coprocess(context, login.place, argv, what="the session with the slot"))
        try:
            answer = session.ask(login.feed + _TAKE.format(slot=slot))
        except RunFailed as error:
            raise without_prompt(error) from error
        if answer == "held":
            raise Refused(
                f"another run is making a base backup of the server {located(login)}",
                hint="run the same command again when it has ended",
                code="lock.held",
            )
        watch = _SlotWatch(context, server, session, slot)
        if answer == slot:
            stack.callback(context.clock.every(_WATCH_SECONDS, watch.look))
        yield watch.require_held


class _SlotWatch:
    """Drops the slot before it fills the disk. It runs in a thread, because the backup may stand still."""

    def __init__(self, context: EngineContext, server: Server, session: Coprocess, slot: str) -> None:
        self._context = context
        self._server = server
        self._session = session
        self._slot = slot
        self._given_up = ""

    def look(self) -> None:
        # Without the session there is no slot, and pg_basebackup notices if WAL is missing.
        with suppress(RunFailed):
            if not self._given_up and (danger := self._danger()):
                self._given_up = danger
                self._session.ask(_DROP.format(slot=self._slot))

    def _danger(self) -> str:
        held, usual = json.loads(self._session.ask(_HELD.format(slot=self._slot)))
        if held <= usual:
            return ""
        holds = f"it holds {rounded_size(int(held))} of WAL"
        disks = server_volumes(self._context, self._server)
        if not disks:
            return f"{holds}, and the server's free space cannot be seen from here"
        wal = disks[-1]
        return (
            f"{holds}, and only {rounded_size(wal.free)} are free" if wal.free < reserve_of(wal.total) else ""
        )

    def require_held(self) -> None:
        if self._given_up:
            raise Refused(
                f"the base backup is given up before it fills the server's disk: {self._given_up}",
                hint="try it when less is written, or give the WAL more room and raise wal_keep_size",
                code="logs.disk",
            )
