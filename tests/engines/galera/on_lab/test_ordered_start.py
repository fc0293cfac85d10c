"""The members of a cluster start in order, on real servers."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from tests.engines.galera.on_lab.test_recovery import EVERY_COMMIT, all_pods_deleted, log_of

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


@pytest.mark.parametrize(
    ("dns_seconds", "first_member_seconds"),
    [(8, 0), pytest.param(30, 0, marks=pytest.mark.long), pytest.param(0, 40, marks=pytest.mark.long)],
)
def test_no_joiner_crashes_or_needs_all_data_although_dns_or_the_first_member_is_slow(
    dns_seconds: int, first_member_seconds: int, tmp_path: Path
) -> None:
    with all_pods_deleted(tmp_path, "26.6") as site:
        assert site.tool is not None
        lab, old_pods = site.lab, site.pods()
        lab.chaos.slow_dns(dns_seconds)
        repair = site.tool.start("repair", *site.where)
        lab.wait(lambda: lab.cluster_object()["spec"].get("suspend"), 60)
        lab.operator_up()
        if first_member_seconds:
            lab.wait(lambda: site.pods().get("db-1") not in {None, old_pods["db-1"]}, 60)
            lab.wait(lambda: "db-1" in lab.pods and "Starting MariaDB" in log_of(site, "db-1"), 200)
            lab.chaos.freeze("db-1")
            time.sleep(first_member_seconds)  # longer than a joiner waits for a Primary component
            lab.chaos.thaw("db-1")
        output, progress = repair.communicate()

        assert repair.returncode == 0, progress + output
        containers = [row for pod in lab.get("pods") for row in pod["status"].get("containerStatuses", ())]
        assert {row["restartCount"] for row in containers} == {0}, progress
        assert ["IST received" in log_of(site, pod) for pod in ("db-0", "db-2")] == [True, True]
        assert site.committed() == EVERY_COMMIT
