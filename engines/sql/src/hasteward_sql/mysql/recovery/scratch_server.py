"""The scratch server of a recovery, set up so that logged statements have the effect that they had."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime

from hasteward import (
    ClusterRef,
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
    Restores,
    RestoreSource,
    ScratchLocation,
    Selection,
    SkippedObject,
    Untried,
    keep_scratch,
    scratch_command,
    warn_of_network,
)
from hasteward_sql.mysql.collect.catalog import read_schemas
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.collect.history import read_survey
from hasteward_sql.mysql.collect.marks import create_marker_sql, incomplete_schemas, interrupted_run
from hasteward_sql.mysql.dump.run import dump
from hasteward_sql.mysql.facts.manifest import DoubtEntry, catalog_of
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.recovery.replay_settings import ReplaySettings, has_zones_of
from hasteward_sql.mysql.recovery.route import format_utc
from hasteward_sql.mysql.recovery.visibility import Visibility
from hasteward_sql.mysql.scratch import MysqlScratch, start, without_accounts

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
#: the release of MySQL that has moved MD5() and SHA1() into a component
_WITHOUT_MD5 = (9, 6)


def start_scratch_like(
    context: EngineContext,
    cluster: ClusterRef,
    settings: ReplaySettings,
    *,
    manifest: Manifest,
    options: DrillOptions,
    location: ScratchLocation,
) -> MysqlScratch:
    """Start an empty scratch server with the `settings` and time zones of the server that wrote the logs.

    It has no account but hasteward's, so that all others, including root, come from the backup.
    """
    files = f"{location.folder}/tmp"  # noqa: S108 - inside the scratch folder
    variables = {**settings.variables, **_LENIENT[Flavour(catalog_of(manifest)["flavour"])]}
    options = replace(options, settings=(*variables.items(), *options.settings, ("secure_file_priv", files)))
    scratch = start(context, cluster, manifest, options, location, time_zones=settings.has_zones)
    if isinstance(location.place, HostRef):
        warn_of_network(context, location)
    server = scratch.server
    if not has_zones_of(context, server, settings):
        raise Untried(
            "the scratch server lacks the time zones of the live server, so it would replay other times",
            hint="install tzdata and mariadb-tzinfo-to-sql (mysql_tzinfo_to_sql) there,"
            " and set TZ as the live server has it",
        )
    if server.flavour is Flavour.MYSQL and server.release >= _WITHOUT_MD5:
        # If the component is not installed, only logs that use these functions fail.
        server.attempt(context, "INSTALL COMPONENT 'file://component_classic_hashing'")
    return without_accounts(scratch)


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
            hint=f"recover to a moment before or after that run{_beginning(survey.restores, run)}",
            code="recovery.during_restore",
        )


def _beginning(restores: Restores, run: str) -> str:
    """Return the words that say when `run` began. If it ended with the server, nothing else tells that."""
    for entry in restores.entries:
        with suppress(ValueError):  # older releases stored no time
            if entry.run == run:
                return f", which began at {format_utc(datetime.fromisoformat(entry.when).timestamp())}"
    return ""


@dataclass(frozen=True, slots=True)
class RecoveredMariadb:
    """The scratch server after the replay, for MariaDB or MySQL. Implements `hasteward.RecoveredServer`."""

    scratch: MysqlScratch
    location: ScratchLocation
    last_commit: LastCommit
    #: the time zone of the server that wrote the logs
    zone: str
    doubts: Sequence[DoubtEntry] = ()
    #: whether each event was enabled at the backup; a member's dump hides that for those of other members
    events: Mapping[str, Mapping[str, bool]] = field(default_factory=dict)
    visibility: Visibility = field(default_factory=Visibility)

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Dump the recovered server, recording its source's time zone and the tables in doubt."""
        scratch, server = self.scratch, replace(self.scratch.server, zone=self.zone)
        proof = dump(
            scratch.context,
            scratch.cluster,
            server,
            sink,
            options.selection,
            announce=options.announce,
            is_recovered=True,
        )
        # The rows of a backup that has rounded them stay rounded, however exactly they are dumped now.
        proof = replace(proof, catalog=proof.catalog | {"exact_floats": scratch.exact_floats})
        if self.events:
            events = {
                schema: states for schema, states in self.events.items() if self.visibility.shows(schema)
            }
            proof = replace(proof, catalog=proof.catalog | {"events": events})
        proof = replace(proof, catalog=self.visibility.catalog(proof.catalog))
        doubts = [doubt for doubt in self.doubts if options.selection.holds(doubt["schema"])]
        return replace(proof, catalog=proof.catalog | {"doubts": doubts}) if doubts else proof

    def keep(self) -> KeptServer:
        """Leave the scratch server running with durable commits, and return how to connect to it.

        The schemas of other tenants are dropped first.
        """
        context, server = self.scratch.context, self.scratch.server
        hidden = [name for name in read_schemas(context, server) if not self.visibility.shows(name)]
        if hidden:
            drops = [f"DROP DATABASE {identifier(name)}" for name in hidden]
            with self.visibility.hiding(context, hidden) as discreet:
                server.run(discreet, "SET foreign_key_checks = 0", *drops, what="dropping other schemas")
        server.plain(context, "SET GLOBAL innodb_flush_log_at_trx_commit = 1; FLUSH ENGINE LOGS")
        login = [
            server.client,
            "--no-defaults",
            f"--socket={self.location.socket_folder}/s",
            f"--user={server.user}",
        ]
        return KeptServer(
            keep_scratch(context, self.scratch.cluster, self.location), scratch_command(self.location, login)
        )
