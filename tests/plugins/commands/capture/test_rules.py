"""Which members a capture saves, and in which order."""

from __future__ import annotations

import pytest

from hasteward import Assessment, Authority, Branch, ClusterRef, Health, InvalidInput, TriageReport
from hasteward_commands.capture.rules import capture_plan, members_to_capture, needs_stop


def report(*members: Assessment) -> TriageReport:
    return TriageReport(ClusterRef("toy", "db", "box"), Authority.DIVERGED, "", members, ())


def test_members_that_the_operator_may_overwrite_come_first_and_empty_ones_are_left_out() -> None:
    triaged = report(
        Assessment("box-1", "primary", Health.HEALTHY, (), ordinal=1),
        Assessment("box-2", "replica", Health.DOWN, (), ordinal=2, blank=True),
        Assessment("box-3", "replica", Health.DOWN, (), ordinal=3),
        Assessment("box-4", "replica", Health.HEALTHY, (), ordinal=4, branch=Branch("a row", 1)),
    )

    plan = capture_plan(triaged, members_to_capture(triaged, None))

    assert [step.text.split()[1] for step in plan.steps] == ["box-4,", "box-3,", "box-1,"]
    assert plan.title == "capture the members of db/box"
    assert plan.notes == ("box-2 has no data", "no server is stopped or started")


def test_a_single_server_is_sent_to_backup() -> None:
    with pytest.raises(InvalidInput, match="has no members") as caught:
        members_to_capture(report(Assessment("box", "server", Health.HEALTHY, ())), None)

    assert caught.value.hint == "hasteward backup -e toy -c box -n db"
    assert caught.value.code == "capture.no_members"


def test_only_the_named_member_is_captured() -> None:
    first, second = (Assessment(f"box-{n}", "replica", Health.HEALTHY, (), ordinal=n) for n in (1, 2))

    assert members_to_capture(report(first, second), 2) == [second]
    with pytest.raises(InvalidInput, match="there is no member 3, only 1, 2") as caught:
        members_to_capture(report(first, second), 3)
    assert caught.value.hint == "hasteward triage -e toy -c box -n db"
    assert caught.value.code == "member.unknown"


def test_a_stop_helps_only_where_a_server_uses_the_files() -> None:
    codes = ("capture.running", "capture.moved", "capture.no_files")

    assert [needs_stop(code) for code in codes] == [True, True, False]
