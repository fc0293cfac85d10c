"""ScheduledBackups: creates a Backup whenever one is due, in unscaled wall-clock time."""

from __future__ import annotations

import asyncio
import datetime as dt
from typing import TYPE_CHECKING

from hasteward_lab.api.resources import BACKUPS, SCHEDULED_BACKUPS
from hasteward_lab.postgres.operator.cron import Schedule
from hasteward_lab.postgres.operator.view import Object, name_of
from hasteward_lab.waking import woken

if TYPE_CHECKING:
    from hasteward_lab.api.store import Event
    from hasteward_lab.postgres.operator.desk import Desk
    from hasteward_lab.postgres.operator.loop import Loop

_COPIED = ("cluster", "method", "target", "pluginConfiguration", "online", "onlineConfiguration")


class Scheduler:
    """Follows the schedules of one cluster."""

    def __init__(self, desk: Desk, loop: Loop) -> None:
        self._desk = desk
        self._loop = loop
        self._wake = asyncio.Event()
        desk.store.on_change(self._on_change)

    def _on_change(self, event: Event) -> None:
        if event.resource == SCHEDULED_BACKUPS:
            self._wake.set()

    async def run(self) -> None:
        """Process schedules until the lab stops."""
        while True:
            await self._loop.wait_until_up()
            self._wake.clear()
            waits = [self._reconcile(item) for item in self._cluster_schedules()]
            due = min((wait for wait in waits if wait is not None), default=None)
            await woken(self._wake, due)

    def _cluster_schedules(self) -> list[Object]:
        rows = self._desk.store.listing(SCHEDULED_BACKUPS, self._desk.namespace)
        return [row for row in rows if row["spec"].get("cluster", {}).get("name") == self._desk.name]

    def _reconcile(self, item: Object) -> float | None:
        """Create a schedule's Backup if it is due. Return the seconds until the next Backup, or None."""
        spec = item["spec"]
        status = item.get("status", {})
        if spec.get("suspend") or "deletionTimestamp" in item["metadata"]:
            return None
        try:
            schedule = Schedule.parse(spec["schedule"])
        except ValueError as error:
            self._desk.event(item, "InvalidSchedule", str(error), "Warning")
            return None
        now = dt.datetime.now(dt.UTC)
        last = status.get("lastCheckTime")
        if last is None and not spec.get("immediate"):
            return self._record_check(item, now, schedule.after(now))
        due = schedule.after(dt.datetime.fromisoformat(last)) if last else now
        if due is None:
            return None
        if due > now:
            return (due - now).total_seconds()
        self._create_backup(item, now, immediate=last is None)
        return self._record_check(item, now, schedule.after(now), done=True)

    def _record_check(
        self, item: Object, now: dt.datetime, following: dt.datetime | None, *, done: bool = False
    ) -> float | None:
        """Record this check in the status, and return the seconds until `following`, the next due time.

        `done` means that a Backup has just been created.
        """
        fields = {"lastCheckTime": _timestamp(now)}
        if done:
            fields["lastScheduleTime"] = _timestamp(now)
        if following:
            fields["nextScheduleTime"] = _timestamp(following)

        def change(stored: Object) -> None:
            stored.setdefault("status", {}).update(fields)

        self._desk.store.modify(SCHEDULED_BACKUPS, self._desk.namespace, name_of(item), change)
        return None if following is None else max((following - now).total_seconds(), 0.05)

    def _create_backup(self, item: Object, now: dt.datetime, *, immediate: bool) -> None:
        spec = item["spec"]
        name = f"{name_of(item)}-{now:%Y%m%d%H%M%S}"
        labels = {
            "cnpg.io/cluster": self._desk.name,
            "cnpg.io/immediateBackup": str(immediate).lower(),
            "cnpg.io/scheduled-backup": name_of(item),
        }
        meta: Object = {"name": name, "namespace": self._desk.namespace, "labels": labels}
        owner = self._owner(item)
        if owner:
            meta["ownerReferences"] = [owner]
        body = {key: spec[key] for key in _COPIED if key in spec}
        self._desk.create(BACKUPS, {"metadata": meta, "spec": body})
        self._desk.event(item, "BackupSchedule", f"Scheduled backup {name}")

    def _owner(self, item: Object) -> Object | None:
        """Return the owner reference that `backupOwnerReference` asks for: the schedule, the Cluster or
        None.
        """
        view = self._desk.look()
        policy = item["spec"].get("backupOwnerReference", "none")
        if policy == "self":
            owner = item
        elif policy == "cluster" and view:
            owner = view.cluster
        else:
            return None
        reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "name": name_of(owner)}
        return {**reference, "uid": owner["metadata"]["uid"], "controller": True}


def _timestamp(moment: dt.datetime) -> str:
    return moment.strftime("%Y-%m-%dT%H:%M:%SZ")
