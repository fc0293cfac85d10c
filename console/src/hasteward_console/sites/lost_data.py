"""What an alert about lost data shows: the lost databases, tables and files, and their restores.

The gap names what is lost. The listings of the backups say how that can be restored, and which files a lost
folder lacks.
"""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

import hasteward as hw
from hasteward_console.model.losses import Loss, Remedy, lost_files, named_loss, remedies_within, whole_remedy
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

    `more` counts the losses that the gap does not name. `problem` says why the backups could not be compared.
    """

    good: Backup | None
    losses: list[Loss] = field(default_factory=list)
    more: int = 0
    remedies: list[Remedy] = field(default_factory=list)
    problem: Problem | None = None
    pending: bool = False
    created: float = field(default_factory=time.monotonic)

    @property
    def copies(self) -> bool:
        """Whether one of the restores makes a copy."""
        return any(remedy.effect == "copy" for remedy in self.remedies)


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
            contents = Contents(self._site, cluster, good.repository)
            task = asyncio.create_task(_Comparison(contents, good, newest).run(gap))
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
            for remedy in report.remedies:
                if entry_name(remedy.entries[0]["place"]) == entry:
                    return self._order_of(cluster, report.good, remedy)
        raise refused("console.stale", "this alert has changed", "reload the cluster's page")

    def command(self, cluster: Cluster, good: Backup, remedy: Remedy) -> str:
        """Return the command that shows the same plan as the button of a remedy."""
        return self._site.processes.line(
            (*self._site.command(self._order_of(cluster, good, remedy)), "--dry-run")
        )

    def _order_of(self, cluster: Cluster, good: Backup, remedy: Remedy) -> Order:
        snapshot = remedy.snapshot or good.id
        entry = entry_name(remedy.entries[0]["place"])
        contents = Contents(self._site, cluster, good.repository, snapshot, entry)
        values = contents.limited_to(cluster, remedy.settings(snapshot[:8]))
        names = tuple("/".join(picked["place"]) for picked in remedy.entries)
        return Order("restore", cluster, contents.repository, values, names, remedy.copyable)


def _published_good_backup(reason: Reason, backups: Sequence[Backup]) -> Backup | None:
    """Find the last good backup by its time. The operator publishes no gaps, only when each Job began."""
    for backup in backups:
        is_in_repository = backup.repository.rpartition(":")[2] == reason.repository
        if is_in_repository and reason.last_good and backup.time <= reason.last_good:
            return backup
    return None


def _is_due_for_retry(report: LossReport) -> bool:
    return report.problem is not None and time.monotonic() - report.created > _RETRY_SECONDS


class _Comparison:
    """Looks up what a gap of the `newest` backup names in the earlier backups, the last `good` one first."""

    def __init__(self, contents: Contents, good: Backup, newest: Backup) -> None:
        self._contents = contents
        self._good = good
        self._newest = newest
        self._report = LossReport(good)

    async def run(self, gap: hw.Json) -> LossReport:
        """Return the report, with the restores that replace nothing first."""
        try:
            if gap.get("losses"):
                await self._add_named(gap["losses"], gap["moreLosses"])
            elif entry := await self._find(gap["subject"]):
                if gap["code"] != _SHRUNK:
                    self._report.losses.append(Loss(entry, "unsaved"))
                self._report.remedies.append(whole_remedy(entry))
        except Denied as denied:
            return LossReport(self._good, problem=denied.problem)
        remedies = [remedy for remedy in self._report.remedies if all(map(restorable, remedy.entries))]
        remedies.sort(key=lambda remedy: remedy.effect == "replace")
        return replace(self._report, remedies=remedies)

    async def _find(self, subject: str) -> hw.Json | None:
        """Return the good backup's entry for a gap's subject: "", a path, a database or DATABASE.TABLE."""
        good = self._good.id
        if not subject or subject.startswith("/"):
            return dict((await self._list(good, [subject] if subject else ()))["entry"])
        entries: list[hw.Json] = (await self._list(good))["entries"]
        for database in list(entries):
            if subject.startswith(f"{database['name']}."):
                entries += (await self._list(good, database["place"]))["entries"]
        return next((entry for entry in entries if ".".join(entry["place"]) == subject), None)

    async def _add_named(self, named: Sequence[hw.Json], more: int) -> None:
        """Report the losses that a gap has `named`, with their restores. `more` counts its other losses."""
        groups: dict[tuple[str, str], list[hw.Json]] = defaultdict(list)
        for loss in named:
            groups[loss["snapshot"], loss["container"]].append(loss)
        dropped: dict[str, list[hw.Json]] = defaultdict(list)
        remedies: list[Remedy] = []
        for (snapshot, container), losses in groups.items():
            listing = await self._list(snapshot, [container] if container else ())
            whole = next((named_loss(listing["entry"], loss) for loss in losses if not loss["name"]), None)
            if listing["entry"]["kind"] == "directory":
                only = () if whole or more else [loss["name"] for loss in losses]
                found = await self._add_files(snapshot, listing["entry"], only)
            elif whole and whole.state == "missing":
                self._report.losses.append(whole)
                dropped[snapshot].append(whole.entry)
                found = []
            else:
                self._report.more = more
                found = self._add_tables(listing, losses, whole)
            remedies += [replace(remedy, snapshot=snapshot) for remedy in found]
        self._report.remedies += [
            Remedy(tuple(entries), "add", snapshot) for snapshot, entries in dropped.items()
        ]
        self._report.remedies += remedies

    def _add_tables(
        self, listing: hw.Json, named: Sequence[hw.Json], database_loss: Loss | None
    ) -> list[Remedy]:
        """Report what a database that still exists has lost, and return the restores that bring it back.

        `listing` is the database in the last backup that had the data. `named` are the gap's losses in this
        database: its tables, and `database_loss` if the database has shrunk as a whole.
        """
        database = listing["entry"]
        table_count = listing["total"]
        tables = {entry["name"]: entry for entry in listing["entries"]}
        table_losses = [named_loss(tables[loss["name"]], loss) for loss in named if loss["name"] in tables]
        if database_loss:
            self._report.losses.append(database_loss)
        self._report.losses += table_losses

        is_every_table_lost = table_count > 1 and len(table_losses) == table_count
        are_all_gone = is_every_table_lost and all(loss.state == "missing" for loss in table_losses)
        # Restores of single tables would not cover a loss that is unnamed, or is not of a listed table.
        has_other_losses = self._report.more > 0 or len(table_losses) < len(named)
        if has_other_losses and not are_all_gone:
            return [whole_remedy(database)]
        return remedies_within(database, table_losses, table_count)

    async def _add_files(self, snapshot: str, directory: hw.Json, only: Sequence[str]) -> list[Remedy]:
        """Report the files that a directory has lost, or `only` these entries. Return their restores."""
        losses = []
        for flags in (("--recursive",), ()):
            before, after = await asyncio.gather(
                self._list(snapshot, directory["place"], *flags),
                self._list(self._newest.id, directory["place"], *flags),
            )
            if max(before["total"], after["total"]) <= _MAX_ENTRIES:
                losses = lost_files(before["entries"], after["entries"])
                break
        if only:
            folders = tuple(f"{name}/" for name in only)
            losses = [loss for loss in losses if f"{loss.place[0]}/".startswith(folders)]
        self._report.losses += losses
        return remedies_within(directory, losses, before["total"])

    async def _list(self, snapshot: str, place: Sequence[str] = (), *flags: str) -> hw.Json:
        """Return the answer of ``ls`` for a place in a backup, or raise Denied."""
        contents = replace(self._contents, snapshot=snapshot, entry=entry_name(place))
        answer = await contents.site.processes.start(contents.words(*flags, *flag("limit", _MAX_ENTRIES)))
        if answer.problem:
            raise refused(answer.problem.code, answer.problem.message)
        return dict(answer.data)
