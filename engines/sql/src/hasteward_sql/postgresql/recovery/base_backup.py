"""Writes a base backup: the server's configuration, and pg_basebackup's tar with the WAL of its own time."""

from __future__ import annotations

import re
from datetime import datetime

from hasteward import DumpProof, DumpSink, EngineContext, RunFailed, SectionWriter, Unproven, located
from hasteward_sql.postgresql.collect.client import environment, text_query, without_prompt
from hasteward_sql.postgresql.collect.look import read_facts
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.recovery.collations import COLLATIONS
from hasteward_sql.postgresql.recovery.history import BaseBackup, WalHistory, parse_lsn
from hasteward_sql.postgresql.recovery.replay import SOURCE_FACTS, platform_of
from hasteward_sql.postgresql.recovery.wal_pieces import CONFIGURATION_SECTION, FILES_SECTION, SavedBase
from hasteward_sql.postgresql.recovery.wal_slot import holding_wal

#: On Debian these files are outside the data directory. postgresql.auto.conf is always inside.
_CONFIGURATION = """
SELECT json_build_object('settings', array(SELECT json_build_array(name, setting) FROM pg_file_settings
  WHERE name IS NOT NULL AND setting IS NOT NULL AND (applied OR error IS NULL OR lower(name) IN
   (SELECT lower(name) FROM pg_settings WHERE pending_restart)) AND sourcefile !~ 'postgresql[.]auto[.]conf$'
  ORDER BY seqno),
 'pg_hba.conf', encode(pg_read_binary_file(current_setting('hba_file'), 0, 10000000, true), 'base64'),
 'pg_ident.conf', encode(pg_read_binary_file(current_setting('ident_file'), 0, 10000000, true), 'base64'))
"""
_FIELDS = f"""'now', clock_timestamp(), 'segment', pg_size_bytes(current_setting('wal_segment_size')),
 'version', version(), 'collations', {COLLATIONS}, 'server', {SOURCE_FACTS}"""
#: A spread checkpoint could keep the stream silent for longer than a run waits.
_PG_BASEBACKUP = ("pg_basebackup", "-D", "-", "-Ft", "-X", "fetch", "-c", "fast", "-l", "hasteward", "-v")
_POSITIONS = re.compile(r"(?s)start point: (\w+/\w+).*end point: (\w+/\w+)")
#: what the server says if pg_hba.conf or its settings allow no base backup
_NOT_ALLOWED = re.compile(r"pg_hba\.conf|max_wal_senders|authentication failed|no password supplied")


def write_base_backup(context: EngineContext, server: Server, sink: DumpSink, key: str) -> DumpProof:
    """Implement `hasteward.BaseBackupSource.back_up`."""
    login = server.login
    with holding_wal(context, server, key) as require_held:
        configuration = text_query(context, login, _CONFIGURATION).run(context)
        writer = SectionWriter(context, sink, configuration.algorithm)
        writer.text(CONFIGURATION_SECTION, "", configuration.stdout)
        argv = [*environment(context, role="base", settings=(), login=login), *_PG_BASEBACKUP, *login.options]
        try:
            said = writer.stream(
                FILES_SECTION, "", login.place, argv, feed=login.feed, watch=lambda _: require_held()
            )
        except RunFailed as error:
            require_held()
            raise _failure(without_prompt(error), server) from error
    positions = _POSITIONS.search(said)
    if not positions:
        raise Unproven(
            f"pg_basebackup {located(login)} has not said where its backup ends", code="proof.base"
        )
    start, stop = map(parse_lsn, positions.groups())
    facts = read_facts(context, login, _FIELDS)
    if facts["system"] != server.system_id:
        raise Unproven(f"the server {located(login)} was replaced during its base backup", code="proof.base")
    live = WalHistory(facts["wal"]["timeline"], facts["wal"]["history"] or "", facts["segment"])
    history = WalHistory.of_stretches(live.stretches(stop), live.segment_size)
    base = SavedBase(
        BaseBackup("", datetime.fromisoformat(facts["now"]), history.timeline, start, stop),
        history,
        server.release.major,
        platform_of(facts["version"]),
        facts["collations"],
        facts["server"],
    )
    return DumpProof("", server.release.text, writer.sections, base.catalog)


def _failure(error: RunFailed, server: Server) -> RunFailed:
    """Return pg_basebackup's error, with the remedy for a login that may not make a base backup."""
    reason = " ".join(
        line for line in error.program_stderr.splitlines() if "error" in line or "FATAL" in line
    )
    hint = error.hint
    if _NOT_ALLOWED.search(error.program_stderr):
        line = (
            "host replication {} ADDRESS scram-sha-256" if server.networked else "local replication {} peer"
        )
        hint = f"add `{line.format(server.login.user)}` to pg_hba.conf and reload; check max_wal_senders"
    return RunFailed(
        f"pg_basebackup {located(server.login)} has failed: {reason or error.message}",
        hint=hint,
        code="logs.base",
    )
