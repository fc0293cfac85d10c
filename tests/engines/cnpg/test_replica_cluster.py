"""A replica cluster is unhealthy if nothing can feed its designated primary."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from cnpg_kit import CLUSTER, LocalKubernetes, context_for, objects_for
from evidence_kit import UP, primary_at

from hasteward import Health, Known, Remediation, Severity
from hasteward.testing.clock import VirtualClock
from hasteward_cnpg.analyse.grace import in_transition
from hasteward_cnpg.diagnose import report
from hasteward_cnpg.evidence import Evidence, Lsn, MemberEvidence, Receiver, ServerFacts
from hasteward_cnpg.facts.objects import parse_cluster
from hasteward_cnpg.plugin import plugin

STREAM: dict[str, Any] = {"connectionParameters": {"host": "origin-rw"}}
ARCHIVE: dict[str, Any] = {"barmanObjectStore": {"destinationPath": "s3://wal"}}
IDLE = replace(
    primary_at(Lsn(4096)),
    in_recovery=True,
    current=None,
    replayed=Lsn(4096),
    receiver=Receiver("streaming", 1, "origin-rw:5432"),
    uptime=9000.0,
    last_replay="2020-01-01T00:00:00Z",
)
CUT_OFF = replace(IDLE, receiver=None)
LOST = "cnpg-source-disconnected"


def following(source: dict[str, Any]) -> dict[str, Any]:
    externals = [{"name": "other", **STREAM, **ARCHIVE}, {"name": "origin", **source}]
    return {"replica": {"enabled": True, "source": "origin"}, "externalClusters": externals}


def seen(source: dict[str, Any], server: ServerFacts, *, advancing: bool = False) -> Evidence:
    body = objects_for(["pg-1", "pg-2"], "pg-1")["clusters", "pg"] | {"spec": following(source)}
    second = MemberEvidence("pg-2", named=True, pod=Known(UP, "pods"), server=Known(IDLE, "psql"))
    members = (replace(second, name="pg-1", server=Known(server, "psql"), advancing=advancing), second)
    return Evidence(Known(parse_cluster(body), "api"), Known(2, "api"), members)


CASES = {
    "idle source": (seen(STREAM, IDLE), True, {}),
    "no receiver": (seen(STREAM, CUT_OFF), False, {LOST: Severity.CRITICAL}),
    "connecting": (
        seen(STREAM, replace(IDLE, receiver=Receiver("starting", None, ""))),
        False,
        {LOST: Severity.CRITICAL},
    ),
    "just started": (
        seen(STREAM, replace(CUT_OFF, uptime=3.0)),
        False,
        {"cnpg-member-returning": Severity.WARNING},
    ),
    "archive only": (seen(ARCHIVE, CUT_OFF), True, {}),
    "archive too": (seen(STREAM | ARCHIVE, CUT_OFF), True, {LOST: Severity.WARNING}),
    "plugin too": (seen(STREAM | {"plugin": {"name": "wal"}}, CUT_OFF), True, {LOST: Severity.WARNING}),
    "plugin off": (seen(STREAM | {"plugin": {"enabled": False}}, CUT_OFF), False, {LOST: Severity.CRITICAL}),
    "catching up": (seen(STREAM | ARCHIVE, CUT_OFF, advancing=True), True, {}),
}


@pytest.mark.parametrize("case", CASES)
def test_it_is_judged_by_what_is_declared_to_feed_it_and_never_repaired(case: str) -> None:
    evidence, healthy, findings = CASES[case]

    found = report(CLUSTER, evidence)

    assert (found.healthy, {one.id: one.severity for one in found.diagnoses}) == (healthy, findings)
    assert {one.remediation for one in found.assessments} == {Remediation.NONE}
    assert ("receives nothing" in found.assessments[0].reason) is not healthy
    # it may be reconnecting, so it is read again before anything is reported
    assert bool(in_transition(evidence)) is bool(findings)


@pytest.mark.servers
def test_a_real_designated_primary_is_healthy_only_while_it_streams(api: LocalKubernetes) -> None:
    server = api.servers["pg-2"]
    api.servers, api.objects = {"pg-1": server}, objects_for(["pg-1"], "pg-1")
    api.cluster["spec"] |= following(STREAM)
    context = replace(context_for(api), clock=VirtualClock())
    assert plugin.triage(context, CLUSTER).assessments[0].health is Health.HEALTHY

    source = server.psql("SHOW primary_conninfo")
    server.psql("ALTER SYSTEM SET primary_conninfo = 'host=/nonexistent'; SELECT pg_reload_conf()")
    try:
        server.wait_for("SELECT count(*) = 0 FROM pg_stat_wal_receiver")
        assert plugin.triage(context, CLUSTER).assessments[0].health is Health.NOT_STREAMING
    finally:
        server.psql(f"ALTER SYSTEM SET primary_conninfo = '{source}'; SELECT pg_reload_conf()")
