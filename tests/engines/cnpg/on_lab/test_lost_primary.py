"""The primary dies in the middle of a clone, while reconciliation is paused. On real servers."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.lab import Lab

from tests.engines.cnpg.support.real_kit import CLUSTER, FENCES, PAUSE, Tool, everything_is_well, tool

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

#: with a tablespace, the old data is deleted before the clone, so the repair cannot be undone
TABLESPACE = {"tablespaces": [{"name": "fast", "storage": {"size": "128Mi"}, "owner": {"name": "app"}}]}
CHECKPOINTER = "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'"
CLONES = "SELECT count(*) FROM pg_stat_progress_basebackup"
RESEED = ("repair", *CLUSTER, "--yes", "--force", "--no-escrow", "-i", "3")
#: a death, and what lets the former primary return afterwards
DEATHS: dict[str, tuple[Callable[[Lab], object], Callable[[Lab], object]]] = {
    "deleted": (lambda lab: lab.delete_pod("pg-1", grace=1), lambda _lab: None),
    "frozen": (lambda lab: lab.chaos.freeze("pg-1"), lambda lab: lab.delete_pod("pg-1", grace=1)),
    "crash-looping": (lambda lab: lab.stop("pg-1"), lambda lab: lab.start("pg-1")),
}


def lose_the_primary_in_a_clone(lab: Lab, hasteward: Tool, death: str) -> tuple[int, dict[str, Any]]:
    """Return the result of the repair, once the operator has failed over and a client has written."""
    die, come_back = DEATHS[death]
    lab.psql("pg-1", "CREATE TABLE acknowledged AS SELECT 1 AS n")
    # pg_basebackup waits for a checkpoint, so the clone lasts until the primary dies.
    lab.exec("pg-1", ["sh", "-c", f"kill -STOP {lab.psql('pg-1', CHECKPOINTER)}"])
    with ThreadPoolExecutor() as pool:
        repair = pool.submit(hasteward, *RESEED)
        lab.wait(lambda: repair.done() or lab.psql("pg-1", CLONES) == "1", 240)
        assert not repair.done(), repair.result()
        die(lab)
        lab.wait(lambda: lab.primary == "pg-2", 200)
        lab.psql("pg-2", "INSERT INTO acknowledged VALUES (2)")
        come_back(lab)
        code, answer = repair.result()
    print(answer["said"])
    assert "the primary pg-1 is down" in answer["said"]
    assert not {PAUSE, FENCES} & set(lab.cluster_object()["metadata"].get("annotations") or ())
    return code, answer


@pytest.mark.parametrize(
    "death",
    [
        "deleted",
        pytest.param("frozen", marks=pytest.mark.long),
        pytest.param("crash-looping", marks=pytest.mark.long),
    ],
)
def test_past_the_point_of_no_return_the_new_primary_is_cloned(death: str, tmp_path: Path) -> None:
    with Lab.up(volume_size="512Mi", time_scale=0.2, spec=TABLESPACE) as lab:
        _, answer = lose_the_primary_in_a_clone(lab, tool(lab, tmp_path), death)

        assert [target["member"] for target in answer["data"]["treated"]] == ["pg-3"]
        lab.wait_ready("pg-1", "pg-2", "pg-3", timeout=120)
        everything_is_well(lab, [1, 2], "pg-2")


@pytest.mark.long
def test_before_the_point_of_no_return_the_repair_is_undone(tmp_path: Path) -> None:
    with Lab.up(volume_size="512Mi", time_scale=0.2) as lab:
        code, answer = lose_the_primary_in_a_clone(lab, tool(lab, tmp_path), "frozen")

        assert (code, answer["errors"][0]["code"]) == (1, "heal.primary_lost")
        lab.wait_ready("pg-1", "pg-2", "pg-3", timeout=120)
        everything_is_well(lab, [1, 2], "pg-2")
