"""Find out, without changing anything, how a server's log relates to what the repository has."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.recovery.current_series import current_backups
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.identity import Identity, IdentityMatch, describe, match_identity
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.log_chains import LogChain, made_at
from hasteward.domain.snapshots.relation import Relation, relate
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import tag_text
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.snapshots.ownership import read_identity
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.logs import LogBreak, LogEvidence, LogSource
from hasteward.ports.optional import provides
from hasteward.ports.repository import Repository
from hasteward_pitr.domain.break_verdict import BreakVerdict, judge_break
from hasteward_pitr.logs.bases import BaseSearch, FoundBase, has_left_series
from hasteward_pitr.logs.exclusions import exclusion_error, unallowed
from hasteward_pitr.logs.stored import StoredLogs

#: the refusals of an engine which show that the log lacks changes from now on
_LOG_IS_INCOMPLETE = frozenset({"recovery.off", "recovery.log_filtered"})


@dataclass(frozen=True, slots=True)
class ServerFacts:
    """The server that a run has looked at. `backups` are its intact backups, newest first."""

    identifiers: Mapping[str, str]
    backups: Sequence[SnapshotEntry]

    @property
    def newest_run(self) -> str:
        """The run of the newest backup, or "" if none is listed."""
        return self.backups[0].snapshot.tags.run if self.backups else ""


@dataclass(frozen=True, slots=True)
class NoChain:
    """No logs were saved under the cluster's name yet. They can start from the backup `first`.

    That is None if the run has to make a base backup for `source`.
    """

    server: ServerFacts
    first: FoundBase | None
    source: LogSource


@dataclass(frozen=True, slots=True)
class ChainGoesOn:
    """The log of `source` continues the server's `chain`. `newer` is a backup that no chain names yet."""

    server: ServerFacts
    chain: LogChain
    source: LogSource
    newer: FoundBase | None


@dataclass(frozen=True, slots=True)
class ChainEnds:
    """The server's log does not continue `chain`: its newest, or else that of another server of its name.

    `source` is None if the log is off or filtered. `newer` is a backup from which a new chain can start, and
    `obstacle` says why there is none, if that is known. `live` is the server's identity, and `verdict` says
    whether it has the saved data.
    """

    server: ServerFacts
    chain: LogChain
    broken: LogBreak
    source: LogSource | None
    live: Identity
    verdict: BreakVerdict
    newer: FoundBase | None = None
    obstacle: str = ""


LogSurvey = NoChain | ChainGoesOn | ChainEnds


class LogSurveyor:
    """Compares a cluster's log with what is `stored`.

    The listing must be older than the look at the server, so that the log reaches every listed backup.
    """

    def __init__(
        self,
        engine: Engine,
        context: EngineContext,
        cluster: ClusterRef,
        repository: Repository,
        stored: StoredLogs,
    ) -> None:
        self._engine = engine
        self._context = context
        self._cluster = cluster
        self._repository = repository
        self._stored = stored
        self._sources: dict[str, LogSource] = {}

    def survey(self, selection: Selection, allowed: Collection[str]) -> LogSurvey:
        """Look at the server's log. Raise Refused if none of it may be saved, and no chain is concerned.

        `selection` is what the cluster's backups hold, and `allowed` what the logs may contain beyond that.
        """
        chains = self._stored.chains
        if not chains:
            self._stored.require_whole()
        try:
            source = self._source_of(chains[0].last.member if chains else "")
        except Refused as refusal:
            if refusal.code not in _LOG_IS_INCOMPLETE or not chains:
                raise
            return self._without_log(refusal)
        if names := unallowed(selection, allowed, source.databases):
            raise exclusion_error(names)

        server = self._facts(source.identifiers)
        if self._stored.has_base_backups and (names := self._left_out_by_dumps(source, allowed)):
            raise exclusion_error(names)
        search = BaseSearch(
            self._context,
            self._repository,
            server.backups,
            self._source_of,
            allowed,
            spoiled={found.record.spoiled for found in self._stored.breaks_found_on(server.identifiers)},
            follows_chain=bool(chains),
        )
        if own_chains := self._stored.chains_of(server.identifiers):
            return self._compare(server, own_chains[0], search)
        self._stored.require_whole()
        if chains:
            chain = max(self._stored.timeline.current_chains() or chains, key=lambda chain: chain.reached)
            ending = self.ending(server, chain, _break_of_other_server(source, chain), source)
            is_series_kept = not has_left_series(self._stored.timeline.backups, chain)
            first = search.first_base(source, inherits_series=ending.verdict.has_data and is_series_kept)
            return self._with_base(ending, first, search.reason)
        first = search.first_base(source)
        if first is None and not self._stored.has_base_backups:
            raise Refused(
                f"the logs need a backup to start from, and {search.reason or 'this server has none'}",
                hint=Suggestion("backup", self._cluster.flags),
                code="logs.no_base",
            )
        return NoChain(server, first, source)

    def _left_out_by_dumps(self, source: LogSource, allowed: Collection[str]) -> list[str]:
        """Return what all current series of dumps leave out, and may not be in the logs or base backups.

        As with logs that continue a dump, a database that nobody has named only keeps a first chain from
        starting.
        """
        dumps = current_backups([dump for dump in self._stored.dumps_of({}) if not dump.snapshot.empty])
        databases = tuple if self._stored.chains else source.databases
        lacks = [unallowed(Selection.of(dump.snapshot.selection), allowed, databases) for dump in dumps]
        return [name for name in lacks[0] if all(name in other for other in lacks)] if lacks else []

    def _compare(self, server: ServerFacts, chain: LogChain, search: BaseSearch) -> ChainGoesOn | ChainEnds:
        """Compare the server's own chain with its log."""
        stored = self._stored
        source = self._source_of(chain.last.member)
        broken = _find_break(source, chain)
        if not broken and stored.has_base_backups:
            broken = _fork_before_base(source, chain) or self._behind_dump(source, chain)
        if broken:
            stored.require_whole()
        elif stored.is_whole and not chain.base_of_end(stored.listing):
            broken = LogBreak("the repository has lost their backup, or a piece after it", has_data=True)
        if broken is None:
            return ChainGoesOn(server, chain, source, search.next_base(source, chain, None))
        ending = self.ending(server, chain, broken, source)
        newer = search.next_base(source, chain, ending.verdict)
        return self._with_base(ending, newer, search.reason)

    def _behind_dump(self, source: LogSource, chain: LogChain) -> LogBreak | None:
        """Return a break if the server has gone back to between the chain's end and a later dump.

        The break lasts, because the server's position soon passes that of the dump again.
        """
        identifiers = source.identifiers
        later_dumps = self._stored.dumps_after(chain, identifiers)
        for record, snapshot in chain.own_breaks:
            if record.has_lost_data and any(
                made_at(dump.snapshot) < made_at(snapshot) for dump in later_dumps
            ):
                return LogBreak(record.reason, has_data=False)
        if not provides(source, LogEvidence) or source.boot == tag_text(chain.last_snapshot.tags.boot):
            return None
        self._stored.require_whole()
        timeline = self._stored.timeline
        server = timeline.live_state(Identity(identifiers, branch=source.branch, boot=source.boot))
        if any(relate(timeline.backup_data(dump).state, server) is Relation.UNKNOWN for dump in later_dumps):
            return LogBreak(
                "the server is behind a later backup, as on an older copy of its volume", has_data=False
            )
        return None

    def ending(self, server: ServerFacts, chain: LogChain, broken: LogBreak, source: LogSource) -> ChainEnds:
        """Ask the server what it holds, and judge whether it has the data of the broken chain."""
        live = read_identity(self._engine, self._context, self._cluster) or Identity()
        live = replace(
            live, identifiers=server.identifiers, origins=live.origins or self._recoveries_in(source)
        )
        if provides(source, LogEvidence):
            live = replace(live, branch=source.branch, boot=source.boot)
        verdict = self._judge(chain, live, broken)
        return ChainEnds(server, chain, broken, source, live, verdict)

    def _judge(
        self, chain: LogChain, live: Identity, broken: LogBreak, bases: Collection[str] = ()
    ) -> BreakVerdict:
        if self._stored.has_base_backups and broken.has_data is False:
            # Two promoted servers can give their timelines the same number. Only the log tells them apart.
            live = replace(live, branch=None)
        return judge_break(self._stored.timeline, chain, live, is_in_log=bool(broken.has_data), bases=bases)

    def _with_base(self, ending: ChainEnds, newer: FoundBase | None, obstacle: str) -> ChainEnds:
        """Add the backup that starts the next chain. The log's seam with it can be the missing evidence."""
        verdict = ending.verdict
        if newer and not verdict.has_data:
            verdict = self._judge(ending.chain, ending.live, ending.broken, bases=[newer.base.run])
        return replace(ending, verdict=verdict, newer=newer, obstacle=obstacle)

    def _recoveries_in(self, source: LogSource) -> tuple[str, ...]:
        """Return the origins of the restored recovered snapshots, for an engine that records none."""
        snapshots = (entry.snapshot for entry in self._stored.listing)
        recovered = [
            snapshot.tags for snapshot in snapshots if snapshot.is_recovered and snapshot.tags.restored
        ]
        runs = source.restores() if recovered else ()
        return tuple(tags.restored for tags in recovered if tags.run in runs)

    def _without_log(self, refusal: Refused) -> ChainEnds:
        """Return the survey of a server whose log is off or filtered.

        That is a break: when the log is in order again, it will not show what it has missed.
        """
        stored = self._stored
        stored.require_whole()
        live = read_identity(self._engine, self._context, self._cluster) or Identity()
        server = self._facts(live.identifiers)
        chain, *_ = stored.chains_of(server.identifiers) or stored.chains
        verdict = judge_break(stored.timeline, chain, live)
        return ChainEnds(server, chain, LogBreak(refusal.message), None, live, verdict, obstacle=refusal.hint)

    def _facts(self, identifiers: Mapping[str, str]) -> ServerFacts:
        return ServerFacts(identifiers, self._stored.backups_of(identifiers))

    def _source_of(self, member: str) -> LogSource:
        """Return the log of `member`, or of the member that has taken its place.

        Each server is looked at once, because a run works with one moment.
        """
        # A single server has the name "", and no other member.
        known = self._sources.get("") or self._sources.get(member)
        if known:
            return known
        source = self._engine.hooks.logs(context=self._context, cluster=self._cluster, member=member)
        return self._sources.setdefault(source.member, source)


def _find_break(source: LogSource, chain: LogChain) -> LogBreak | None:
    """Return why the log of `source` does not continue its server's chain, or None if it does."""
    last = chain.last
    if source.member == last.member:
        found = check_seam(source, chain)
    else:
        found = LogBreak(f"they are of {last.member}, whose log cannot be read any more")
    recorded = chain.own_break
    if recorded is None:
        return found
    if found:
        return LogBreak(recorded.record.reason, found.has_data)
    # A log that was off or filtered looks whole again. After any other break, the seam shows that it is.
    spoiling = (stored.record for stored in chain.own_breaks if stored.record.spoiled)
    return next((LogBreak(record.reason, has_data=True) for record in spoiling), None)


def _fork_before_base(source: LogSource, chain: LogChain) -> LogBreak | None:
    """Return a break if the server has left the saved history before the chain's newest base backup."""
    base = chain.last.base
    if source.sizes.get(base.position.file, 0) >= base.position.offset:
        return None
    return LogBreak("the server has gone another way before their last base backup", has_data=False)


def _break_of_other_server(source: LogSource, chain: LogChain) -> LogBreak:
    """Return the break of a chain with other identifiers. If only some differ, the log can have evidence."""
    saved = chain.last_snapshot.identifiers
    if match_identity(source.identifiers, saved) is not IdentityMatch.CHANGED:
        return LogBreak(f"they are of another server, with {describe(saved)}")
    found = check_seam(source, chain)
    changed = {kind: value for kind, value in saved.items() if source.identifiers.get(kind, value) != value}
    return LogBreak(f"the cluster no longer has the {describe(changed)}", found.has_data if found else True)


def check_seam(source: LogSource, chain: LogChain) -> LogBreak | None:
    """Return why the log of `source` no longer has the end of `chain`, or None if it has."""
    saved = replace(chain.last.range, branch=BranchPosition.of(chain.last_snapshot.tags.branch))
    return source.check(saved, chain.until)
