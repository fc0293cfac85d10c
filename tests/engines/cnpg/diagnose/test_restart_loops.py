"""Members that restart repeatedly or never become ready, for no recognized reason."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest

from hasteward.domain.reading import Known, Unread
from hasteward.domain.report import Remediation
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import (
    ClaimState,
    Comparison,
    ControlFacts,
    Evidence,
    FileFacts,
    MemberEvidence,
    PodFacts,
    Position,
    Tally,
    Trouble,
)
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.objects import parse_pod

from tests.engines.cnpg.support.cnpg_kit import CLUSTER
from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at

#: behind the primary, with no WAL of its own
FILES = FileFacts(
    ControlFacts("7", "in archive recovery", 1, Lsn(0x20), Lsn(0x20), 0x1000), Position(1, Lsn(0x80), ())
)
SAME = Comparison(
    "pg-1", Lsn(0x80), Known(Tally(0, ""), "log"), Known(Tally(4, ""), "log"), Known(value=True, source="log")
)


def evidence(pod: PodFacts, *found: Trouble) -> Evidence:
    """pg-2 does not answer, and its files were read."""
    server = Known(primary_at(Lsn(0x100)), "psql")
    first = MemberEvidence("pg-1", named=True, pod=Known(UP, "pods"), server=server)
    second = MemberEvidence(
        "pg-2",
        named=True,
        pod=Known(pod, "pods"),
        server=Unread("connection refused"),
        claim=Known(ClaimState.BOUND, "claims"),
        files=Known(FILES, "files"),
        comparisons=(SAME,),
        troubles=frozenset(found),
    )
    return Evidence(Known(cluster_of("pg-1", "pg-2"), "api"), Known(2, "api"), (first, second))


NOW = datetime(2026, 1, 2, 3, 30, tzinfo=UTC)
LOOPS = {"waiting": {"reason": "CrashLoopBackOff"}}
RUNS = {"running": {"startedAt": "2026-01-02T03:10:02Z"}}
LAST = {"terminated": {"exitCode": 1, "reason": "Error", "finishedAt": "2026-01-02T03:29:50Z"}}


def pod_of(
    state: dict[str, Any], restarts: int, *, since: str = "03:10:01", last: dict[str, Any] | None = None
) -> PodFacts:
    """A pod created at 03:10 and unready from `since`; the time is 03:30."""
    row = {"name": "postgres", "ready": False, "restartCount": restarts, "state": state, "lastState": last}
    unready = {"type": "Ready", "status": "False", "lastTransitionTime": f"2026-01-02T{since}Z"}
    status = {"phase": "Running", "startTime": "2026-01-02T03:10:00Z", "conditions": [unready]}
    return parse_pod({"metadata": {"name": "pg-2"}, "status": status | {"containerStatuses": [row]}}, NOW)


def down(pod: PodFacts, patience: float = 600.0) -> tuple[Remediation, str, list[str]]:
    """The remediation for a member with this pod, and the suggested commands."""
    found = report(CLUSTER, evidence(pod), patience=patience)
    assessed = found.assessments[1]
    named = [one.remedy for one in found.diagnoses if one.id == "cnpg-restart-in-vain"]
    return assessed.remediation, assessed.reason, named


ANEW = "kubectl logs pg-2 -n db -c postgres --previous\nhasteward repair -e cnpg -c pg -n db -i 2"
ENDED = " (the last one ended with exit 1, Error)"
MORE = "another restart would not help, but repair -i 2 reseeds it"
RESTARTED = (Remediation.RESTART, "it is down, and the WAL it needs still exists", [])


def test_a_crash_looping_pod_that_was_never_ready_is_not_restarted_again() -> None:
    """A restart produces such a pod, so the loop shows that a restart has just failed."""
    assert down(pod_of(LOOPS, 4, last=LAST)) == (
        Remediation.NONE,
        f"its pod was never ready, and its container started 5 times{ENDED}; {MORE}",
        [ANEW],
    )


def test_a_crash_looping_pod_that_was_once_ready_is_recreated() -> None:
    assert down(pod_of(LOOPS, 4, since="03:25:00", last=LAST)) == RESTARTED


def test_a_new_pod_that_crashed_twice_has_not_shown_yet_that_it_does_not_help() -> None:
    assert down(pod_of(LOOPS, 2, last=LAST), patience=1200.0) == RESTARTED


def test_a_reason_that_is_known_counts_more_than_how_often_it_started() -> None:
    found = evidence(pod_of(LOOPS, 9, last=LAST), Trouble.MODE)

    assert analyse(found).assessments[1].remediation is Remediation.REWIND


def test_a_container_that_never_becomes_ready_is_waited_for_as_long_as_heal_timeout_says() -> None:
    pod = pod_of(RUNS, 0)

    assert down(pod, patience=1200.0) == (Remediation.WAIT, "its server is starting", [])
    assert down(pod) == (
        Remediation.NONE,
        f"its pod was not ready for 1199 s, for no known reason; {MORE}",
        [ANEW.replace("--previous", "--tail=200")],  # kubectl fails if there is no previous container
    )


def test_a_server_that_was_ready_and_hangs_is_restarted_when_it_has_been_waited_for() -> None:
    assert down(pod_of(RUNS, 0, since="03:25:00"))[0] is Remediation.WAIT
    assert down(pod_of(RUNS, 0, since="03:19:00")) == RESTARTED


def test_the_exit_status_of_the_previous_container_is_a_number() -> None:
    ended = {"terminated": {"exitCode": 4, "reason": "Error"}}
    found = parse_pod({"status": {"containerStatuses": [{"name": "postgres", "lastState": ended}]}}, NOW)

    assert (found.last, found.last_exit_status) == ("exit 4, Error", 4)


@pytest.mark.parametrize("status", [{}, {"conditions": [{"type": "Ready"}]}, {"conditions": [None]}])
def test_a_pod_that_tells_nothing_of_when_it_was_ready_proves_nothing(status: dict[str, Any]) -> None:
    row = {"name": "postgres", "ready": False, "restartCount": 9, "state": LOOPS}
    found = parse_pod({"status": {"phase": "Running", "containerStatuses": [row], **status}}, NOW)

    assert (found.unready, found.fresh, found.last) == (None, None, "")
    assert down(found) == RESTARTED


def test_a_pod_that_finds_no_node_waits_for_one_and_another_pod_would_too() -> None:
    words = "0/3 nodes are available: 3 node(s) had volume node affinity conflict."
    unplaced = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": words}
    found = parse_pod({"status": {"phase": "Pending", "conditions": [unplaced]}}, NOW)

    assert down(found) == (Remediation.WAIT, f"its pod cannot be scheduled: {words}", [])
    silent = {**unplaced, "message": None}
    assert parse_pod({"status": {"conditions": [silent]}}).unplaced == "it is unschedulable"
    assert parse_pod({"status": {"conditions": [{**unplaced, "status": "True"}]}}).unplaced == ""
