"""What an alert about lost data shows: the lost databases, tables and files, and their restores.

A gap records only a text, with few names or none. So the names come from the listings of the backups.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

import hasteward as hw
from hasteward_console.model.losses import Loss, Remedy, losses_between, remedies_within, whole_remedy
from hasteward_console.model.orders import Order
from hasteward_console.model.overview import Backup, Cluster, Reason
from hasteward_console.model.problem import Denied, Problem, refused
from hasteward_console.sites.backup_contents import Contents, entry_name, restorable
from hasteward_console.sites.base import Site, require_reachable
from hasteward_console.sites.processes import flag

_SHRUNK = "backup.shrunk"
#: A listing is read into memory. Of a larger directory tree, only the top level is compared.
_MAX_ENTRIES = 50_000
_CACHE_SIZE = 128
_RETRY_SECONDS = 60


@dataclass(slots=True)
class LossReport:
    """The `losses` since the last `good` backup, which is None if that backup is gone or unknown.

    `later_losses` happened after the alert began. They have no remedy, because `good` is not their newest
    backup. `problem` says why the backups could not be compared.
    """

    good: Backup | None
    losses: list[Loss] = field(default_factory=list)
    later_losses: list[Loss] = field(default_factory=list)
    remedies: list[Remedy] = field(default_factory=list)
    problem: Problem | None = None
    pending: bool = False
    created: float = field(default_factory=time.monotonic)


class LostData:
    """Compares backups in the background. Backups never change, so each comparison is made only once."""

    def __init__(self, site: Site) -> None:
        self._site = site
        self._comparisons: dict[tuple[str, ...], asyncio.Task[LossReport]] = {}

    def report(self, cluster: Cluster, reason: Reason) -> LossReport | None:
        """Return the report for an alert without waiting, or None if the alert is not about lost data."""
        if not reason.gap:
            return None
        listing = self._site.backups(cluster)
        if None in listing.answers:
            return LossReport(None, pending=True)
        backups = listing.backups
        if reason.repository in cluster.protection.repositories:
            backups = [backup for backup in backups if backup.repository == reason.repository]
        for backup in backups:
            for gap in backup.gaps:
                if gap["id"] == reason.gap:
                    return self._report_on_gap(cluster, gap, backup, backups)
        if reason.code != _SHRUNK:
            return None
        return LossReport(_published_good_backup(reason, backups))

    def _report_on_gap(
        self, cluster: Cluster, gap: hw.Json, newest: Backup, backups: Sequence[Backup]
    ) -> LossReport | None:
        """Return the report on a gap of the `newest` backup, and start its comparison if necessary."""
        if not (gap["lost"] or gap["code"] == _SHRUNK):
            return None
        good = next((backup for backup in backups if backup.id == gap["lastWithout"]), None)
        if good is None or "ls" not in self._site.reads:
            return LossReport(good)
        key = (gap["id"], good.id, newest.id)
        task = self._comparisons.pop(key, None)
        if task is None or (task.done() and _is_due_for_retry(task.result())):
            first = next(backup for backup in reversed(backups) if _follows(backup, good))
            contents = Contents(self._site, cluster, good.repository)
            task = asyncio.create_task(_Comparison(contents, good, first, newest).run(gap))
        self._comparisons[key] = task
        if len(self._comparisons) > _CACHE_SIZE:
            del self._comparisons[next(iter(self._comparisons))]
        return task.result() if task.done() else LossReport(good, pending=True)

    async def order(self, cluster: Cluster, *, gap: str, repository: str, entry: str) -> Order:
        """Return the restore that an alert offers for `entry`, or raise Denied if it no longer does."""
        require_reachable(cluster)
        for reason in cluster.reasons:
            if (reason.gap, reason.repository) != (gap, repository):
                continue
            while (report := self.report(cluster, reason)) and report.pending:  # noqa: ASYNC110  as pages do
                await asyncio.sleep(0.2)
            if report is None or report.good is None:
                continue
            contents = Contents(self._site, cluster, report.good.repository, report.good.id, entry)
            for remedy in report.remedies:
                if entry_name(remedy.entries[0]["place"]) == entry:
                    values = contents.limited_to(cluster, remedy.settings(report.good.id))
                    names = tuple("/".join(picked["place"]) for picked in remedy.entries)
                    return Order("restore", cluster, contents.repository, values, names, remedy.copyable)
        raise refused("console.stale", "this alert has changed", "reload the cluster's page")


def _published_good_backup(reason: Reason, backups: Sequence[Backup]) -> Backup | None:
    """Find the last good backup by its time. The operator publishes no gaps, only when each Job began."""
    for backup in backups:
        is_in_repository = backup.repository.rpartition(":")[2] == reason.repository
        if is_in_repository and reason.last_good and backup.time <= reason.last_good:
            return backup
    return None


def _is_due_for_retry(report: LossReport) -> bool:
    return report.problem is not None and time.monotonic() - report.created > _RETRY_SECONDS


def _follows(backup: Backup, good: Backup) -> bool:
    """Return whether `backup` has a gap that began right after the backup `good`."""
    return any(gap["lastWithout"] == good.id for gap in backup.gaps)


class _Comparison:
    """Compares the last `good` backup with the `first` and the `newest` backup that have a gap."""

    def __init__(self, contents: Contents, good: Backup, first: Backup, newest: Backup) -> None:
        self._contents = contents
        self._good = good
        self._first = first
        self._newest = newest
        self._report = LossReport(good)

    async def run(self, gap: hw.Json) -> LossReport:
        """Return the report, with the restores that replace nothing first."""
        try:
            if gap["code"] == _SHRUNK:
                await self._compare_parts(gap["subject"])
            elif entry := await self._find(gap["subject"]):
                self._report.losses.append(Loss(entry, "unsaved"))
                self._report.remedies.append(whole_remedy(entry))
        except Denied as denied:
            return LossReport(self._good, problem=denied.problem)
        remedies = [remedy for remedy in self._report.remedies if all(map(restorable, remedy.entries))]
        remedies.sort(key=lambda remedy: remedy.effect == "replace")
        return replace(self._report, remedies=remedies)

    async def _find(self, subject: str) -> hw.Json | None:
        """Return the good backup's entry for a gap's subject: a path, a database or DATABASE.TABLE."""
        if subject.startswith("/"):
            return dict((await self._list(self._good, [subject]))["entry"])
        entries: list[hw.Json] = (await self._list(self._good))["entries"]
        for database in list(entries):
            if subject.startswith(f"{database['name']}."):
                entries += (await self._list(self._good, database["place"]))["entries"]
        return next((entry for entry in entries if ".".join(entry["place"]) == subject), None)

    async def _compare_parts(self, subject: str) -> None:
        """Report the losses in the database or directory `subject`, or in all of them for ""."""
        before, after = await asyncio.gather(self._list(self._good), self._list(self._newest))
        if before["kind"] == "sections":
            if not subject:
                self._report.remedies.append(whole_remedy(before["entry"]))
            return
        parts = before["entries"]
        # A gap stores a long or unprintable name in another form. All parts are compared then.
        parts = [part for part in parts if part["name"] == subject] or parts
        losses = await self._without_later(losses_between(parts, after["entries"]))
        # A directory that is missing at this level was only removed from the configuration.
        dropped = [loss for loss in losses if loss.state == "missing" and loss.entry["kind"] == "database"]
        if dropped:
            self._report.losses += dropped
            self._report.remedies.append(Remedy(tuple(loss.entry for loss in dropped), "add"))
        for loss in losses:
            if loss.state == "shrunk":
                await self._compare_inside(loss)

    async def _compare_inside(self, part: Loss) -> None:
        """Report the tables or files that a shrunken database or directory has lost."""
        for flags in (("--recursive",), ()):
            before, after = await asyncio.gather(
                self._list(self._good, part.place, *flags), self._list(self._newest, part.place, *flags)
            )
            if max(before["total"], after["total"]) <= _MAX_ENTRIES:
                losses = losses_between(before["entries"], after["entries"])
                losses = await self._without_later(losses, part.place, *flags)
                break
        else:
            losses = []
        self._report.losses += losses or [part]
        self._report.remedies += remedies_within(part.entry, losses, before["total"])

    async def _without_later(self, losses: list[Loss], place: Sequence[str] = (), *flags: str) -> list[Loss]:
        """Return the `losses` that the first backup with the gap had already, and report the others."""
        if self._first.id == self._newest.id:
            return losses
        first = await self._list(self._first, place, *flags)
        early = {loss.place for loss in losses_between((loss.entry for loss in losses), first["entries"])}
        self._report.later_losses += [loss for loss in losses if loss.place not in early]
        return [loss for loss in losses if loss.place in early]

    async def _list(self, backup: Backup, place: Sequence[str] = (), *flags: str) -> hw.Json:
        """Return the answer of ``ls`` for a place in a backup, or raise Denied."""
        contents = replace(self._contents, snapshot=backup.id, entry=entry_name(place))
        answer = await contents.site.processes.start(contents.words(*flags, *flag("limit", _MAX_ENTRIES)))
        if answer.problem:
            raise refused(answer.problem.code, answer.problem.message)
        return dict(answer.data)
