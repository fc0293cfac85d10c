"""Finds the dumps that the logs of a server continue."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, field, replace

from hasteward import Manifest, RecoveryOptions, RecoveryTarget, Refused, RestoreSource, Selection
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.facts.manifest import catalog_of, dump_time, has_position, position_of
from hasteward_sql.mysql.recovery.binlog.log_events import gtids_by_domain
from hasteward_sql.mysql.recovery.binlog.mysql_events import precedes
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.route import LogCursor, format_utc


def earliest_recovery_time(logs: LogReader, manifest: Manifest) -> int:
    """Return the earliest time that this dump can be recovered to: the first whole second after its end."""
    return dump_time(manifest, logs.ahead)["finished"] + 1


def usable_dumps(logs: LogReader, options: RecoveryOptions) -> Iterator[RestoreSource]:
    """Yield the backups from which the binary logs lead to the target, newest first by the client's clock.

    Backups that leave out schemas serve only if no other does: a statement may need any schema. Raise
    Refused, with the reasons, if none is usable.
    """
    search = _BaseSearch(logs, options)
    yield from _accepted_dumps(search)
    if not search.has_found and search.has_passed_partial:
        search = _BaseSearch(logs, options, takes_partial=True)
        yield from _accepted_dumps(search)
    if not search.has_found:
        first_and_last_two = search.first_reasons[:1] + search.first_reasons[1:][-2:]
        has_moment = options.target.time or options.target.before
        none = "there is none from before that moment" if has_moment else "there is none yet"
        why = "; ".join(first_and_last_two) or none
        hint = "back up the whole server; recovery is possible from then on"
        if has_moment:
            hint = f"choose a moment in the window that `doctor` shows\nif it shows none, {hint}"
        raise Refused(
            f"no backup can serve as a base for the binary logs: {why}", hint=hint, code="recovery.no_base"
        )


def _accepted_dumps(search: _BaseSearch) -> Iterator[RestoreSource]:
    """Yield the backups that `search` accepts. It ends at backups older than the oldest log."""
    logs, options = search.logs, search.options
    logs_start = logs.created_at(next(file for file, size in logs.sizes.items() if size))
    for source in options.backups():
        if search.accepts(source):
            yield source
        elif (
            earliest_recovery_time(logs, source.manifest) <= logs_start
            and source.snapshot_id not in search.too_late
        ):
            break
    search.first_reasons = list(search.reasons)
    # a client whose clock is ahead dates a backup after a moment that the backup precedes
    for source in options.later_backups():
        if search.accepts(source):
            yield source
        elif options.target.time and options.target.time.timestamp() < earliest_recovery_time(
            logs, source.manifest
        ):
            break


@dataclass(slots=True)
class _BaseSearch:
    """Judges backups, and tells core on which side of the target they are."""

    logs: LogReader
    options: RecoveryOptions
    #: whether a backup that leaves out schemas may serve
    takes_partial: bool = False
    reasons: list[str] = field(default_factory=list)
    #: the `reasons` of the backups that are dated before the target
    first_reasons: list[str] = field(default_factory=list)
    has_passed_partial: bool = False
    too_late: set[str] = field(default_factory=set)
    has_found: bool = False

    def accepts(self, source: RestoreSource) -> bool:
        """Return whether the binary logs lead from this backup to the target, and record the reason if not.

        Also tell core on which side of the target the backup lies (`flag_earlier`, `flag_later`), so that a
        refusal can suggest the right backup. Core knows only the time by the client's clock.
        """
        manifest, target = source.manifest, self.options.target
        unfit = why_unfit(manifest, target)
        if is_partial(manifest) and not (self.takes_partial and _holds_wanted(manifest, self.options)):
            self.has_passed_partial = True
            unfit = "leaves out schemas"
        reason = unfit or self.logs.why_not_continued(manifest)
        if target.time and self._is_after(manifest, target.time.timestamp(), is_in_logs=not reason):
            self.too_late.add(source.snapshot_id)
            self.options.flag_later(source.snapshot_id)
            reason = "may hold changes from after that moment"
            if "server_time" in catalog_of(manifest):
                reason = f"is usable only from {format_utc(earliest_recovery_time(self.logs, manifest))}"
        elif target.time or not unfit:
            self.options.flag_earlier(source.snapshot_id)
        if reason:
            self.reasons.append(f"{source.snapshot_id[:8]} {reason}")
            return False
        self.has_found = True
        return True

    def _is_after(self, manifest: Manifest, moment: float, *, is_in_logs: bool) -> bool:
        """Return whether the backup may contain changes made after `moment`.

        The time at which the dump ended decides. But if the manifest lacks the server's time, that is only an
        estimate. If the logs still have the dump's position (`is_in_logs`), the times of the events before
        that position then decide instead.
        """
        catalog = catalog_of(manifest)
        if "server_time" in catalog or not is_in_logs:
            return moment < earliest_recovery_time(self.logs, manifest)
        position = position_of(catalog)
        cursor = LogCursor(self.logs.now)
        with closing(self.logs.read(position["file"], self.logs.first_offset(position["file"]))) as events:
            for event in events:
                cursor.take(event)
                if event.end >= position["offset"] or cursor.time >= int(moment):
                    break
        return cursor.time >= int(moment)


def is_partial(manifest: Manifest) -> bool:
    """Return whether the backup's selection leaves out schemas."""
    return bool(manifest.selected.databases or manifest.selected.exclude_databases)


def describe_partial(manifest: Manifest) -> list[str]:
    """Return a note on the schemas that no recovery from this backup brings back, if there are any."""
    if not is_partial(manifest):
        return []
    return [f"not recoverable from this backup: {', '.join(_lacking_schemas(manifest, Selection()))}"]


def _holds_wanted(manifest: Manifest, options: RecoveryOptions) -> bool:
    """Return whether the backup has all schemas that are dumped after the recovery, but for later ones."""
    if not options.saves or not _lacking_schemas(manifest, options.selection):
        return True
    known = options.known_databases
    return known is not None and not options.selection.databases and all(map(manifest.selected.holds, known))


def _lacking_schemas(manifest: Manifest, wanted: Selection) -> tuple[str, ...]:
    """Describe the `wanted` schemas that the backup's selection leaves out."""
    return replace(manifest.selected, exclude_table_data=()).lacks(wanted)


def why_unfit(manifest: Manifest, target: RecoveryTarget) -> str:
    """Return why the manifest alone rules this backup out as the base of a recovery, or ""."""
    catalog = catalog_of(manifest)
    if not has_position(catalog):
        reason = catalog.get("no_position")
        return "has no position in the binary log" + (f" ({reason})" if reason else "")
    if _contains_transaction(manifest, target.before):
        return f"holds {target.before} already"
    return ""


def _contains_transaction(manifest: Manifest, transaction_id: str) -> bool:
    """Return whether the transaction was committed before the backup's position in the binary log."""
    catalog = catalog_of(manifest)
    if catalog["flavour"] == Flavour.MYSQL:
        return precedes(transaction_id, position_of(catalog))
    # A GTID of MariaDB is DOMAIN-SERVER-SEQUENCE.
    domain = transaction_id.partition("-")[0]
    last_gtid = gtids_by_domain(position_of(catalog)["gtid"]).get(domain)
    if last_gtid is None:
        return False
    return int(last_gtid.rpartition("-")[2]) >= int(transaction_id.rpartition("-")[2])
