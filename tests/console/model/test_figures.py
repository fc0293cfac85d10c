"""The drawings claim no more than the answers of the commands say."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from hasteward_console.model.figures import chart, lanes
from hasteward_console.model.overview import Backup, protection


def member(name: str, commits: int | str | None = "none", **details: str) -> dict[str, Any]:
    branch = None if commits == "none" else {"text": "timeline 2", "commits": commits}
    return {"member": name, "role": "replica", "branch": branch, "details": details}


@pytest.mark.parametrize(
    ("authority", "members", "expected"),
    [
        ("provable", [member("a"), member("b")], [("shared", "ab", None)]),
        ("provable", [member("a"), member("b", 0)], [("shared", "a", None), ("branch", "b", 0)]),
        (
            "diverged",
            [member("a", 41, follows="a"), member("b", 3), member("c", follows="a")],
            [("branch", "ac", 41), ("branch", "b", 3)],
        ),
        # equal texts do not prove equal data
        ("diverged", [member("a", None), member("b", None)], [("branch", "a", None), ("branch", "b", None)]),
        (
            "leader_not_primary",
            [member("a", follows="a"), member("b", 2)],
            [("shared", "a", None), ("branch", "b", 2)],
        ),
        (
            "undeterminable",
            [member("a"), member("b", follows="b")],
            [("shared", "b", None), ("unknown", "a", None)],
        ),
    ],
)
def test_members_share_a_lane_only_if_triage_says_so(
    authority: str, members: list[Any], expected: Any
) -> None:
    found = lanes({"authority": authority, "members": members, "newest": []})

    assert [
        (one.kind, "".join(each["member"] for each in one.members), one.commits) for one in found
    ] == expected


def test_the_chart_compares_only_whole_backups_of_one_repository() -> None:
    def backup(
        days: int, size: int, state: str = "proven", repository: str = "near", note: str = ""
    ) -> Backup:
        return Backup("", datetime(2026, 1, 9, tzinfo=UTC) - timedelta(days), size, state, repository, note)

    others = [backup(1, 1, "damaged"), backup(2, 1, repository="far"), backup(2, 1, note="diverged")]
    found = chart([backup(0, 200), *others, backup(3, 100, "verified"), backup(4, 50)])

    assert [point[:2] for point in found.points] == [(0, 75), (25, 50), (100, 0)]
    assert chart([backup(0, 200), *others]) is None


def test_a_cluster_is_as_late_as_its_worst_repository_and_as_new_as_its_best() -> None:
    def row(repository: str, state: str, day: int, *days: str) -> dict[str, Any]:
        times = {"lastProven": f"2026-01-0{day}T00:00:00Z", "lastVerified": None, "due": None}
        strip = [{"state": one} for one in days]
        return {"repository": repository, "state": state, "reason": repository, "days": strip, **times}

    found = protection(
        [
            row("near", "on-time", 3, "verified", "proven", "proven"),
            row("far", "late", 2, "damaged", "proven", "none"),
        ]
    )

    assert (found.state, found.reason, found.last_proven.day) == ("late", "far", 3)
    assert found.days == ("damaged", "proven", "proven")
