"""ScheduledBackups across an outage of the operator."""

from __future__ import annotations

import asyncio

from hasteward_lab.api.resources import BACKUPS, SCHEDULED_BACKUPS
from hasteward_lab.api.store import Store
from hasteward_lab.postgres.operator.desk import Desk
from hasteward_lab.postgres.operator.loop import Loop
from hasteward_lab.postgres.operator.schedule import Scheduler


def test_a_due_backup_is_created_when_the_operator_returns() -> None:
    store = Store()
    operator = Loop(store, "db", reconcile_pass=None, scale=1)
    spec = {"cluster": {"name": "pg"}, "schedule": "0 0 * * * *", "immediate": True}
    store.create(SCHEDULED_BACKUPS, {"metadata": {"namespace": "db", "name": "hourly"}, "spec": spec})

    async def end_outage() -> None:
        task = asyncio.create_task(Scheduler(Desk(store, "db", "pg"), operator).run())
        await asyncio.sleep(0)
        assert not store.listing(BACKUPS)
        operator.up()
        await asyncio.sleep(0)
        assert store.listing(BACKUPS)
        assert not task.done()

    asyncio.run(end_outage())
