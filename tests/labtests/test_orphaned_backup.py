"""A Backup that outlives its Cluster."""

from __future__ import annotations

import asyncio

from hasteward_lab.api.store import Store
from hasteward_lab.postgres.operator.backups import Backups
from hasteward_lab.postgres.operator.desk import Desk


def test_a_backup_without_a_cluster_lets_other_tasks_run() -> None:
    backups = Backups(Desk(Store(), "db", "pg"), loop=None, kubelet=None, scale=1)

    async def process() -> None:
        task = asyncio.create_task(backups._process({}))
        await asyncio.sleep(0)
        assert not task.done()

    asyncio.run(process())
