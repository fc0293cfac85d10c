"""While CloudNativePG's operator is down, its webhooks refuse every annotation. Backups go on."""

from __future__ import annotations

import threading
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from serving import Serving, Site, until

from hasteward.ports.kubernetes import Resource
from hasteward_commands.status.request import StatusRequest
from hasteward_lab.lab import Lab
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.policies.rules import PREFIX

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(1200)]
CLUSTERS = Resource("postgresql.cnpg.io", "v1", "clusters")


def test_backups_are_made_and_the_outdated_status_is_reported(tmp_path: Path) -> None:
    midnight = (datetime.now(UTC) + timedelta(days=1)).replace(hour=0, minute=0, second=0, microsecond=0)
    threads = set(threading.enumerate())
    with Lab.up(members=1) as lab:
        policy = {"backupSchedule": "0 * * * *", "pruneSchedule": "30 9 * * *", "timeZone": "Asia/Tokyo"}
        site = Site(lab, tmp_path, repositories=["near"], **policy)
        site.clock.jump(midnight - timedelta(minutes=30))
        named = {"metadata": {"annotations": {f"{PREFIX}policy": "default"}}}
        site.api.patch(CLUSTERS, lab.namespace, lab.cluster, named)

        def broken() -> set[str]:
            return {one.promise for one in site.do(StatusRequest(engine="cnpg")).result().broken}

        with Serving(site, site.world) as serving:
            until(lambda: f"{PREFIX}last-backup" in lab.cluster_object()["metadata"]["annotations"], 120)
            assert broken() == set()
            lab.operator_down()
            for hour in (0, 1):
                site.clock.jump(midnight + timedelta(hours=hour))
                until(lambda: made(serving) > hour + 1 and serving.idle(), 400)  # noqa: B023  called at once
            until(lambda: "status" in broken(), 60)
            assert [
                name for name in serving.metrics() if "promise_broken" in name and "status" not in name
            ] == []

            lab.operator_up()
            site.clock.jump(midnight + timedelta(hours=1, minutes=20))
            until(lambda: not broken(), 120, broken)
        assert [one.tags.zone for one in site.snapshots("near")] == ["+0900[Asia/Tokyo]"] * 3
        (pruned,) = site.api.get(REPOSITORIES, "", "near")["status"]["promises"]
        assert pruned["succeeded"] < pruned["due"]
    # a program that has run the operator keeps none of its threads
    until(lambda: set(threading.enumerate()) <= threads, 120, threading.enumerate)


def made(serving: Serving) -> float:
    found = serving.metrics().items()
    return sum(value for name, value in found if name.startswith("backup_total") and "success" in name)
