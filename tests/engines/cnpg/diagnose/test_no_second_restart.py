"""A restart is proposed only where it can help, and not again after it has failed."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from hasteward.domain.reading import Known
from hasteward.domain.report import Diagnosis, Remediation
from hasteward_cnpg.analyse.analysis import analyse
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import (
    ClaimState,
    Comparison,
    Evidence,
    MemberEvidence,
    Receiver,
    ServerFacts,
    Tally,
    Trouble,
)
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.logs import troubles

from tests.engines.cnpg.support.cnpg_kit import CLUSTER
from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at

FACTS = cluster_of("pg-1", "pg-2")
PRIMARY = replace(primary_at(Lsn(0x100)), uptime=3600.0)
#: it runs, holds less than the primary, and does not stream
BEHIND = replace(PRIMARY, in_recovery=True, current=None, received=Lsn(0x80), replayed=Lsn(0x80))
SAME = Comparison(
    "pg-1", Lsn(0x80), Known(Tally(0, ""), "log"), Known(Tally(4, ""), "log"), Known(value=True, source="log")
)


def evidence(server: ServerFacts = BEHIND, *found: Trouble) -> Evidence:
    first = MemberEvidence("pg-1", named=True, pod=Known(UP, "pods"), server=Known(PRIMARY, "psql"))
    second = MemberEvidence(
        "pg-2",
        named=True,
        pod=Known(UP, "pods"),
        server=Known(server, "psql"),
        claim=Known(ClaimState.BOUND, "claims"),
        comparisons=(SAME,),
        troubles=frozenset(found),
    )
    return Evidence(Known(FACTS, "api"), Known(2, "api"), (first, second))


def remedy(server: ServerFacts = BEHIND, *found: Trouble) -> tuple[Remediation, str]:
    assessed = analyse(evidence(server, *found)).assessments[1]
    return assessed.remediation, assessed.reason


def line(second: int, message: str, severity: str = "LOG") -> str:
    record = {"error_severity": severity, "message": message}
    stamp = f"2026-01-02T03:{second // 60:02}:{second % 60:02}.123456789Z"
    return json.dumps({"level": "info", "ts": stamp, "msg": "record", "record": record})


UP_AT_0 = line(0, "database system is ready to accept read-only connections")
STREAMS = "started streaming WAL from primary at 0/5000000 on timeline 1"


def test_a_replica_that_does_not_stream_is_restarted() -> None:
    assert remedy() == (Remediation.RESTART, "it does not stream, and the WAL it needs still exists")


#: Up as long as the primary, but its receiver got nothing: it reports the start of a segment.
DEAF = replace(BEHIND, received=Lsn(0), uptime=80.0)

NOTHING = "it received no WAL in 80 s, although its server and the primary were running"


def test_a_replica_that_never_streamed_since_its_start_is_rewound_instead_of_restarted() -> None:
    assert remedy(DEAF) == (
        Remediation.REWIND,
        f"{NOTHING}, so another restart would not help",
    )
    assert findings(DEAF)["cnpg-never-streamed"].remedy == "hasteward repair -e cnpg -c pg -n db"


@pytest.mark.parametrize(
    ("server", "wanted"),
    [
        (replace(DEAF, uptime=None), Remediation.RESTART),
        (replace(DEAF, uptime=45.0), Remediation.RESTART),
        (replace(DEAF, received=Lsn(0x80)), Remediation.RESTART),
        (replace(DEAF, uptime=10.0), Remediation.WAIT),
        (replace(DEAF, received=Lsn(0x80), receiver=Receiver("streaming", 1, "pg-rw")), Remediation.NONE),
    ],
    ids=["nobody knows since when", "not for long", "it has streamed", "just started", "it streams now"],
)
def test_a_restart_is_tried_unless_it_is_known_to_have_failed(
    server: ServerFacts, wanted: Remediation
) -> None:
    assert remedy(server)[0] is wanted


def test_the_order_of_lines_in_a_log_says_nothing_of_whether_a_replica_streams() -> None:
    """After a rewind "started streaming" stands before "ready to accept read-only connections"."""
    said = [line(1, STREAMS), UP_AT_0, line(75, "restartpoint starting: time")]

    assert remedy(BEHIND, *troubles(said)) == remedy(BEHIND)
    gone = line(1, "requested WAL segment 000000010000000000000003 has already been removed", "FATAL")
    assert troubles([gone, line(2, STREAMS)]) == frozenset()
    assert troubles([line(2, STREAMS), gone]) == {Trouble.WAL_REMOVED}


def test_what_an_earlier_tool_left_in_auto_conf_is_taken_out() -> None:
    assert remedy(replace(BEHIND, shadowed=True)) == (
        Remediation.REWIND,
        "primary_conninfo in its postgresql.auto.conf overrides the operator's and is removed",
    )
    named = findings(replace(BEHIND, shadowed=True))["cnpg-conninfo-shadowed"]
    assert named.remedy == "hasteward repair -e cnpg -c pg -n db"


def test_a_replica_that_was_told_not_to_replay_is_named_and_left_alone() -> None:
    receiver = Receiver("streaming", 1, "pg-rw:5432")
    server = replace(BEHIND, received=Lsn(0x100), receiver=receiver, replay_paused=True)

    assert remedy(server)[0] is Remediation.NONE
    assert "cnpg-replay-paused" not in findings(replace(server, replay_paused=False))
    named = findings(server)["cnpg-replay-paused"]
    assert (named.member, named.evidence, named.remedy) == (
        "pg-2",
        ("pg_is_wal_replay_paused: received to 0/100, replayed to 0/80",),
        "kubectl exec -n db pg-2 -c postgres -- psql -U postgres -c 'SELECT pg_wal_replay_resume()'",
    )


def test_no_remediation_is_proposed_for_a_full_volume() -> None:
    assert remedy(BEHIND, Trouble.DISK_FULL) == (
        Remediation.NONE,
        "its log says that a volume is full, which was not measured",
    )
    assert findings(BEHIND, Trouble.DISK_FULL)["cnpg-disk-full"].remedy.endswith(" --deep")


@pytest.mark.parametrize(
    ("full", "told"),
    [
        (("walStorage",), "its volume is full: enlarge spec.walStorage.size of the Cluster"),
        (
            ("storage", "tablespaces fast"),
            (
                "its volume is full: enlarge spec.storage.size and storage.size of tablespace fast"
                " of the Cluster"
            ),
        ),
        ((), "its log says that a volume is full, which was not measured"),
    ],
)
def test_the_reason_names_the_volume_that_is_full(full: tuple[str, ...], told: str) -> None:
    sizes = (("storage", "1Gi"), ("walStorage", "1Gi"), ("tablespaces fast", "1Gi"))
    found = evidence()
    members = tuple(replace(one, full=full, troubles=frozenset({Trouble.DISK_FULL})) for one in found.members)

    analysis = analyse(replace(found, cluster=Known(replace(FACTS, sizes=sizes), "api"), members=members))

    assert [one.reason for one in analysis.assessments] == [told, told]


def test_a_data_directory_with_too_open_permissions_is_fixed() -> None:
    said = line(1, 'data directory "/var/lib/postgresql/data/pgdata" has invalid permissions', "FATAL")

    assert remedy(BEHIND, *troubles([said])) == (
        Remediation.REWIND,
        "its data directory has a mode that its server refuses, which a rewind corrects",
    )


def findings(server: ServerFacts = BEHIND, *found: Trouble) -> dict[str, Diagnosis]:
    return {one.id: one for one in report(CLUSTER, evidence(server, *found)).diagnoses}
