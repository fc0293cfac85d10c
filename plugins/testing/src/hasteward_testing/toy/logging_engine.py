"""The toy engine with the hook `logs`, and with a recovery that replays logs onto a backup."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.reading import Known
from hasteward.domain.snapshots.identity import Identity
from hasteward.hookspecs import hookimpl
from hasteward.ports.context import DumpOptions, DumpProof, DumpSink, EngineContext
from hasteward_pitr.port import LoggedChange, PlannedRecovery, RecoveryOptions, RecoveryWindow
from hasteward_testing.toy.engine import ToyEngine, place_of, read_rows
from hasteward_testing.toy.heal import tell
from hasteward_testing.toy.log_replay import choose, histories, replay, started_at
from hasteward_testing.toy.log_source import ToyLogSource
from hasteward_testing.toy.servers import END
from hasteward_testing.toy.tables import DATABASE


class LoggingToyEngine(ToyEngine):
    """The engine for servers that have `ToyLogs`. See `ToyWorld.with_logs`."""

    #: the number of the member that is backed up
    backed_up: int = 1

    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
        """Return the servers' number, and whether they have any row. An empty server can be backed up."""
        number, size = tell(context, place_of(context, cluster), "toywho").split()
        boot = self._live_log(context, cluster).boot
        return Identity({"toy-id": number}, Known(int(size) > len(END), "toywho"), boot=boot)

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Dump a member, and record in the catalog where its log continues the dump."""
        number = options.instance or self.backed_up
        log = ToyLogSource.at(context, place_of(context, cluster, number))
        proof = super().dump(context, cluster, sink, replace(options, instance=number))
        return replace(proof, catalog=proof.catalog | {"log": log.end()}) if log.files else proof

    @hookimpl
    def logs(self, context: EngineContext, cluster: ClusterRef, member: str) -> ToyLogSource:
        """Return the log of `member`, or else of the first member that has one."""
        log = self._log_of(context, cluster, member)
        if not log.files:
            raise Refused("the server keeps no log", hint="switch the log on", code="recovery.off")
        if log.is_filtered:
            raise Refused("the log is filtered", hint="remove the filter", code="recovery.log_filtered")
        return log

    def _log_of(self, context: EngineContext, cluster: ClusterRef, member: str) -> ToyLogSource:
        places = [place_of(context, cluster, number) for number in (1, 2, 3)]
        for place in sorted(places, key=lambda place: str(place) != member):
            log = ToyLogSource.at(context, place)
            if log.files:
                break
        return log

    def _live_log(self, context: EngineContext, cluster: ClusterRef) -> ToyLogSource:
        return self._log_of(context, cluster, str(place_of(context, cluster, self.backed_up)))

    @hookimpl
    def recover(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> PlannedRecovery:
        """Plan to replay the logs that reach the target onto the nearest backup."""
        history, backup = choose(histories(self._live_log(context, cluster), options), options.target)
        return PlannedRecovery(
            self.plan_recovery(context, cluster, options),
            lambda: nullcontext(replay(context, history, backup, read_rows(backup), options.target)),
            base=backup.snapshot_id,
            saved_until=history.until if history.is_saved else None,
        )

    @hookimpl
    def recovery_window(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> RecoveryWindow:
        """Return the period from the oldest backup of the newest logs to their end."""
        history, _ = choose(histories(self.logs(context, cluster, ""), options), options.target)
        source = "the saved logs" if history.is_saved else "the logs"
        return RecoveryWindow(source, min(map(started_at, history.backups)), history.until)

    @hookimpl
    def changes(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        since: datetime,
        rows: int,
        *,
        options: RecoveryOptions | None = None,
    ) -> tuple[LoggedChange, ...]:
        """List the commits from `since` on that have replaced all rows, however few `rows` those were."""
        history = histories(self._live_log(context, cluster), options or RecoveryOptions())[0]
        return tuple(
            LoggedChange(event.id, event.time, "UPDATE", DATABASE)
            for event in history.events
            if event.kind == "set" and event.time >= since
        )
