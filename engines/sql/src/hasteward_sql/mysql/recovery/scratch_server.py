"""The scratch server of a recovery, set up so that logged statements have the effect that they had."""

from __future__ import annotations

import zoneinfo
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from hasteward import (
    ClusterRef,
    DependencyError,
    DrillOptions,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    HostRef,
    KeptServer,
    LastCommit,
    Manifest,
    PhaseStarted,
    Refused,
    RestoreSource,
    ScratchLocation,
    Selection,
    SkippedObject,
    Untried,
    keep_scratch,
    like_scratch,
    scratch_command,
)
from hasteward_sql.mysql.collect.accounts import drop_accounts_sql
from hasteward_sql.mysql.collect.catalog import RECOVERING, account_name, read_account_names
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.history import read_survey
from hasteward_sql.mysql.collect.marks import create_marker_sql, incomplete_schemas, interrupted_run
from hasteward_sql.mysql.collect.server_setup import has_time_zones
from hasteward_sql.mysql.dump.run import dump
from hasteward_sql.mysql.facts.manifest import DoubtEntry, catalog_of
from hasteward_sql.mysql.facts.quoting import account, identifier
from hasteward_sql.mysql.restore.server.checks import read_global_variables
from hasteward_sql.mysql.scratch import MysqlScratch, start
from hasteward_sql.mysql.scratch_programs import find_server

#: they change what a statement does, and neither the log nor the manifest has them
_UNLOGGED = (
    "block_encryption_mode",
    "cte_max_recursion_depth",
    "default_storage_engine",
    "explicit_defaults_for_timestamp",
    "group_concat_max_len",
    "max_recursive_iterations",
    "max_sp_recursion_depth",
)
#: our restores switch these checks off, which the log does not tell
_LENIENT = {
    Flavour.MARIADB: {"innodb_strict_mode": "OFF", "system_versioning_alter_history": "KEEP"},
    Flavour.MYSQL: {
        "innodb_strict_mode": "OFF",
        # a logged LOAD DATA is replayed from a file of the client
        "local_infile": "ON",
        # the replay is anonymous, and newer releases have GTIDs by default
        "gtid_mode": "OFF",
        "enforce_gtid_consistency": "OFF",
    },
}
_OFFSETS = (
    "SET time_zone = SYSTEM /*M! , max_recursive_iterations = 9999 */"
    " /*!80000 , cte_max_recursion_depth = 9999 */; WITH RECURSIVE days (t) AS (SELECT 2145000000"
    " UNION ALL SELECT t - 500000 FROM days WHERE t > 500000)"
    " SELECT t, TIMESTAMPDIFF(SECOND, '1970-01-01', FROM_UNIXTIME(t)) - t FROM days"
)


def require_server_program(context: EngineContext, live: Server, host: HostRef, programs: str) -> None:
    """Raise Untried unless a scratch server like `live` can run on `host`. `programs` is searched first.

    This is for the plan, so that nobody confirms a recovery that cannot start.
    """
    try:
        find_server(context, like_scratch(context, host, "", programs), live.flavour, live.version)
    except DependencyError as error:
        raise Untried(error.message, hint="--programs DIR") from error


def start_scratch_like(
    context: EngineContext,
    cluster: ClusterRef,
    live: Server,
    *,
    manifest: Manifest,
    options: DrillOptions,
    location: ScratchLocation,
) -> MysqlScratch:
    """Start an empty scratch server with the settings and time zones of the `live` server.

    It has no account but hasteward's, so that all others, including root, come from the backup.
    """
    # the log says only SYSTEM where NOW() or a TIMESTAMP depended on the zone of the host
    offsets = live.table(context, _OFFSETS)
    zone = _zone_with(offsets)
    place = location.place
    if zone and isinstance(place, HostRef):
        location = replace(location, place=replace(place, prefix=(*place.prefix, "env", f"TZ={zone}")))
    files = f"{location.folder}/tmp"  # noqa: S108 - inside the scratch folder
    live_settings = (read_global_variables(context, live, *_UNLOGGED) | _LENIENT[live.flavour]).items()
    options = replace(options, settings=(*live_settings, *options.settings, ("secure_file_priv", files)))
    needs_zones = has_time_zones(context, live)
    scratch = start(context, cluster, manifest, options, location, time_zones=needs_zones)
    server = scratch.server
    if server.table(context, _OFFSETS) != offsets or (needs_zones and not has_time_zones(context, server)):
        raise Untried(
            "the scratch server lacks the time zones of the live server, so it would replay other times",
            hint="install tzdata and mariadb-tzinfo-to-sql (mysql_tzinfo_to_sql) there,"
            " and set TZ as the live server has it",
        )
    drop_accounts = drop_accounts_sql([account_name(*pair) for pair in read_account_names(context, server)])
    server.run(
        context,
        f"RENAME USER root@localhost TO {account(RECOVERING, 'localhost')}",
        *drop_accounts,
        what="removing the accounts",
    )
    return replace(scratch, server=replace(server, user=RECOVERING))


def _zone_with(offsets: Sequence[Sequence[str]]) -> str:
    """Return a value for TZ that matches all these pairs of Unix time and UTC offset, or "" if none does."""
    if all(offset == "0" for _, offset in offsets):
        return "UTC0"
    for zone in map(zoneinfo.ZoneInfo, sorted(zoneinfo.available_timezones() - {"localtime"})):
        if all(
            datetime.fromtimestamp(int(at), zone).utcoffset() == timedelta(0, int(by)) for at, by in offsets
        ):
            return zone.key
    return ""


def load_base(
    scratch: MysqlScratch, base: RestoreSource, then: int, *, may_skip: bool
) -> Sequence[SkippedObject]:
    """Load the backup into the scratch server, and return the objects that could not be created.

    The session's clock is set back to `then`, the time of the dump. Otherwise the server would drop the
    scheduled events that have ended since. Without `may_skip`, an object that cannot be created fails the
    load.
    """
    context = scratch.context
    context.reporter.emit(PhaseStarted("restore", f"loading {base.snapshot_id[:8]} into the scratch server"))
    backdated = replace(scratch, server=replace(scratch.server, timestamp=then))
    outcome = backdated.restore(base, may_skip=may_skip)
    # No dump has the schemas that restores had kept. With empty schemas in their place, a logged discard
    # replays, and a logged undo fails.
    for name in catalog_of(base.manifest)["excluded"]:
        scratch.server.run(context, f"CREATE DATABASE {identifier(name)}", create_marker_sql(name), what=name)
    return outcome.skipped


def check_no_restore_in_progress(scratch: MysqlScratch, selection: Selection) -> None:
    """Refuse a moment at which a restore of ours had done half of its work on a selected schema."""
    survey = read_survey(scratch.context, scratch.server)
    loading = (kept.run for kept in incomplete_schemas(survey.marks) if selection.holds(kept.live))
    selected = [kept for kept in survey.kept if selection.holds(kept.live)]
    if run := interrupted_run(selected, survey.loading) or next(loading, ""):
        raise Refused(
            f"at that moment, run {run} of hasteward was in the middle of a restore or an undo",
            hint="recover to a moment before or after that run",
            code="recovery.during_restore",
        )


@dataclass(frozen=True, slots=True)
class RecoveredMariadb:
    """The scratch server after the replay, for MariaDB or MySQL. Implements `hasteward.RecoveredServer`."""

    scratch: MysqlScratch
    location: ScratchLocation
    last_commit: LastCommit
    live: Server
    doubts: Sequence[DoubtEntry] = ()

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Dump the recovered server, recording the live server's time zone and the tables in doubt."""
        scratch, server = self.scratch, replace(self.scratch.server, zone=self.live.zone)
        proof = dump(
            scratch.context, scratch.cluster, server, sink, options.selection, announce=options.announce
        )
        doubts = [doubt for doubt in self.doubts if options.selection.holds(doubt["schema"])]
        return replace(proof, catalog=proof.catalog | {"doubts": doubts}) if doubts else proof

    def keep(self) -> KeptServer:
        """Leave the scratch server running with durable commits, and return how to connect to it."""
        context, server = self.scratch.context, self.scratch.server
        server.plain(context, "SET GLOBAL innodb_flush_log_at_trx_commit = 1; FLUSH ENGINE LOGS")
        login = [
            server.client,
            "--no-defaults",
            f"--socket={self.location.folder}/s",
            f"--user={server.user}",
        ]
        return KeptServer(
            keep_scratch(context, self.scratch.cluster, self.location), scratch_command(self.location, login)
        )
