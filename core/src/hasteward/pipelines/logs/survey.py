"""Find out, without changing anything, how a server's log relates to what the repository has."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.identity import describe, may_be_same
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, entries
from hasteward.domain.snapshots.log_chains import LogChain, log_chains
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.logs.bases import BaseSearch, FoundBase
from hasteward.pipelines.logs.exclusions import exclusion_error, unallowed
from hasteward.pipelines.snapshots.dump_choice import dump_filter
from hasteward.pipelines.snapshots.ownership import read_identifiers
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.logs import LogBreak, LogSource
from hasteward.ports.repository import Repository

#: the refusals of an engine which show that the log lacks changes from now on
_LOG_IS_INCOMPLETE = frozenset({"recovery.off", "recovery.log_filtered"})


class NeedsListing(Exception):
    """The repository has listed only the last piece, and the run has met something that needs more."""


@dataclass(frozen=True, slots=True)
class LogSurvey:
    """What a run has found.

    `chain` is the server's newest chain, or else that of another server under its name. `broken` is why the
    log does not continue it. `source` is None if the server has no usable log. `newer` is a backup that no
    chain names yet. `obstacle` says why no new chain can start, if that is known.

    `backups` are the intact backups of this server, newest first.
    """

    identifiers: Mapping[str, str]
    source: LogSource | None
    chain: LogChain | None
    broken: LogBreak | None = None
    newer: FoundBase | None = None
    obstacle: str = ""
    backups: Sequence[SnapshotEntry] = ()


class LogSurveyor:
    """Compares a cluster's log with a listing of the repository.

    The listing must be older than the look at the server, so that the log reaches every listed backup. Unless
    it `is_whole`, it has only the last piece.
    """

    def __init__(
        self,
        engine: Engine,
        context: EngineContext,
        cluster: ClusterRef,
        repository: Repository,
        snapshots: Sequence[Snapshot],
        *,
        is_whole: bool,
    ) -> None:
        self._engine = engine
        self._context = context
        self._cluster = cluster
        self._repository = repository
        self._is_whole = is_whole
        self._sources: dict[str, LogSource] = {}
        self.chains = log_chains(snapshots, str(cluster))
        self.listing = entries(snapshots, context.clock.now())

    def require_whole_listing(self) -> None:
        """Raise NeedsListing if only the last piece was listed."""
        if not self._is_whole:
            raise NeedsListing

    def survey(self, selection: Selection, allowed: Collection[str]) -> LogSurvey:
        """Look at the server's log. Raise Refused if none of it may be saved, and no chain is concerned.

        `selection` is what the cluster's backups hold, and `allowed` what the logs may contain beyond that.
        """
        if not self.chains:
            self.require_whole_listing()
        try:
            source = self._source_of(self.chains[0].last.member if self.chains else "")
        except Refused as refusal:
            if refusal.code not in _LOG_IS_INCOMPLETE or not self.chains:
                raise
            return self._without_log(refusal)
        if names := unallowed(selection, allowed, source.databases):
            raise exclusion_error(names)

        chain = self._chain_for(source.identifiers)
        own_chain = chain if chain and chain.is_of(source.identifiers) else None
        if own_chain:
            source = self._source_of(own_chain.last.member)
        broken = _find_break(source, chain) if chain else None
        if broken:
            self.require_whole_listing()
        backups = self._own_backups(source.identifiers)
        search = BaseSearch(
            self._context, self._repository, backups, self._source_of, allowed, follows_chain=bool(chain)
        )
        newer = search.find(source, own_chain, is_broken=broken is not None)
        if chain is None and newer is None:
            raise self._no_base_error(search.reason)
        if chain and self._is_whole and not (broken or newer or chain.base_of_end(self.listing)):
            broken = LogBreak("the repository has lost their backup, or a piece after it", has_data=True)
        return LogSurvey(source.identifiers, source, chain, broken, newer, search.reason, backups)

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

    def _chain_for(self, identifiers: Mapping[str, str]) -> LogChain | None:
        """Return the newest chain of the server with these identifiers, or else the newest of its name."""
        own = [chain for chain in self.chains if chain.is_of(identifiers)]
        return next(iter(own or self.chains), None)

    def _own_backups(self, identifiers: Mapping[str, str]) -> list[SnapshotEntry]:
        wanted = dump_filter(self._engine.layout(self._context.options), self._cluster, None)
        return [
            entry
            for entry in self.listing
            if entry.proven and not entry.damaged
            if wanted.matches(entry.snapshot) and may_be_same(identifiers, entry.snapshot.identifiers)
        ]

    def _without_log(self, refusal: Refused) -> LogSurvey:
        """Return the survey of a server whose log is off or filtered.

        That is a break: when the log is in order again, it will not show what it has missed.
        """
        self.require_whole_listing()
        identifiers = read_identifiers(self._engine, self._context, self._cluster)
        broken = LogBreak(refusal.message, has_data=False)
        return LogSurvey(identifiers, None, self._chain_for(identifiers), broken, obstacle=refusal.hint)

    def _no_base_error(self, reason: str) -> Refused:
        return Refused(
            f"the logs need a backup to start from, and {reason or 'this server has none'}",
            hint=f"hasteward backup {self._cluster.flags}",
            code="logs.no_base",
        )


def _find_break(source: LogSource, chain: LogChain) -> LogBreak | None:
    """Return why the log of `source` does not continue the chain, or None if it does."""
    last = chain.last
    if not chain.is_of(source.identifiers):
        return LogBreak(f"they are of another server, with {describe(chain.last_snapshot.identifiers)}")
    if source.member != last.member:
        return LogBreak(f"they are of {last.member}, whose log cannot be read any more")
    found = source.check(last.range, last.until)
    if recorded := chain.own_break:
        # The log may look whole again, as when a filter was removed.
        return LogBreak(recorded.record.reason, found.has_data if found else True)
    return found
