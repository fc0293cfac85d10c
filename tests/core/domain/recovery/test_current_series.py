"""What a cluster holds, if its backups have several selections."""

from __future__ import annotations

import pytest

from hasteward.domain.recovery.current_series import cluster_selection, current_backups
from hasteward.domain.snapshots.selection import WHOLE, Selection

from tests.core.domain.recovery.servers import NO_AUDIT, SHOP, Server

AUDIT = Selection(("audit",))
BY_HAND = ""


@pytest.mark.parametrize(
    ("backups", "held"),
    [
        pytest.param([], WHOLE, id="no backup"),
        pytest.param([("a", WHOLE), (BY_HAND, SHOP)], WHOLE, id="one database by hand"),
        pytest.param([(BY_HAND, WHOLE), (BY_HAND, SHOP)], WHOLE, id="both by hand"),
        pytest.param([("a", WHOLE), ("b", SHOP), ("b", SHOP)], WHOLE, id="a second job"),
        pytest.param([("a", SHOP), ("b", AUDIT)], Selection(("audit", "shop")), id="a job for each"),
        pytest.param([("a", NO_AUDIT), ("b", SHOP)], NO_AUDIT, id="no job saves it"),
        pytest.param([("a", NO_AUDIT), ("b", AUDIT)], WHOLE, id="another job saves it"),
        pytest.param([("a", WHOLE), ("a", SHOP)], SHOP, id="the job was narrowed"),
        pytest.param([(BY_HAND, WHOLE), ("a", NO_AUDIT), ("a", NO_AUDIT)], NO_AUDIT, id="a job has followed"),
        pytest.param([("a", Selection(exclude_table_data=("log",)))], WHOLE, id="rows do not count"),
    ],
)
def test_a_cluster_holds_what_any_current_series_selects(
    backups: list[tuple[str, Selection]], held: Selection
) -> None:
    server = Server()
    for day, (job, selection) in enumerate(backups, 1):
        server.dump(day, selection, schedule_name=job)

    assert cluster_selection(server.holdings.entries) == held


def test_each_current_series_is_represented_by_its_newest_backup() -> None:
    server = Server()
    server.dump(1, NO_AUDIT, schedule_name="a")
    server.dump(2, schedule_name="a")
    whole = server.dump(3, schedule_name="a")
    of_shop = server.dump(4, SHOP)

    assert [entry.snapshot for entry in current_backups(server.holdings.entries)] == [of_shop, whole]
