"""Recover the toy database from a backup and its logs: those in the repository, the server's, or both."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from typing import NamedTuple

from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.log_pieces import LogPosition
from hasteward.ports.context import EngineContext, RestoreSource
from hasteward.ports.logs import SavedChain
from hasteward_pitr.port import LastCommit, RecoveryOptions, RecoveryTarget
from hasteward_testing.toy.log_source import ToyEvent, ToyLogSource, parse_events
from hasteward_testing.toy.recover import ToyRecovered


class ToyHistory(NamedTuple):
    """Events, and the backups that they continue. They have every commit before `until`."""

    backups: Sequence[RestoreSource]
    events: Sequence[ToyEvent]
    until: datetime
    is_saved: bool


def histories(live: ToyLogSource, options: RecoveryOptions) -> list[ToyHistory]:
    """Return the histories that may lead to the target, the best first; at least one."""
    saved = [_saved_history(live, chain) for chain in options.chains()]
    if saved and options.only_saved:
        return [history for history, _ in saved]
    backups = []
    for backup in options.backups():
        with suppress(Refused):
            live.position_of(backup)
            backups.append(backup)
    own = ToyHistory(backups, list(live.events()), live.until, is_saved=False)
    return [*(_joined(history, own) if goes_on else history for history, goes_on in saved), own]


def _saved_history(live: ToyLogSource, chain: SavedChain) -> tuple[ToyHistory, bool]:
    """Read a chain, and return it with whether the server's log continues it."""
    events: set[ToyEvent] = set()  # Ranges may overlap.
    for saved in chain.ranges:
        with saved.open() as stream:
            start = LogPosition(saved.range.file, saved.range.start)
            events.update(parse_events(start, stream.read().decode()))
    is_same_log = chain.may_go_on and chain.member == live.member and bool(live.files)
    goes_on = is_same_log and live.check(chain.ranges[-1].range, chain.until) is None
    return ToyHistory(list(chain.backups()), sorted(events), chain.until, is_saved=True), goes_on


def _joined(saved: ToyHistory, own: ToyHistory) -> ToyHistory:
    return own._replace(backups=saved.backups, events=sorted({*saved.events, *own.events}))


def choose(candidates: Sequence[ToyHistory], target: RecoveryTarget) -> tuple[ToyHistory, RestoreSource]:
    """Return the first history that reaches the target, and its backup. Raise Refused if there is none.

    The end of the logs is only ever that of the first history: any other is earlier, or of another server.
    """
    for history in candidates if target.time or target.before else candidates[:1]:
        if target.time and target.time > history.until:
            continue
        for backup in history.backups:
            if target.time and target.time < started_at(backup):
                continue
            if not target.before or any(event.id == target.before for event in _after(backup, history)):
                return history, backup
    raise Refused("no backup and logs lead to that moment", hint="choose another", code="recovery.window")


def replay(
    context: EngineContext, history: ToyHistory, backup: RestoreSource, rows: bytes, target: RecoveryTarget
) -> ToyRecovered:
    """Apply the commits after `backup` to its `rows`. Those of the target's second are left out."""
    last = LastCommit(started_at(backup), "the backup")
    for event in _after(backup, history):
        if event.id == target.before or (target.time and event.time >= target.time):
            break
        if event.kind == "incident":
            raise Refused("the log lacks a change", hint="choose an earlier time", code="recovery.log_broken")
        if event.kind in {"add", "set"}:
            rows = bytes.fromhex(event.text) + (rows if event.kind == "add" else b"")
            last = LastCommit(event.time, event.id)
    return ToyRecovered(context, last, rows)


def started_at(backup: RestoreSource) -> datetime:
    """Return when a backup was begun."""
    return datetime.fromisoformat(backup.manifest.started)


def _after(backup: RestoreSource, history: ToyHistory) -> Iterator[ToyEvent]:
    end = backup.manifest.catalog["log"]
    return (event for event in history.events if event.position >= (end["file"], end["offset"]))
