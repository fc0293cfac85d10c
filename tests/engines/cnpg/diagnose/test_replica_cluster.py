"""A replica cluster is unhealthy if nothing can feed its designated primary."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward import Health, Remediation, Severity
from hasteward_cnpg.analyse.grace import members_in_transition
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import Receiver
from hasteward_cnpg.plugin import plugin
from hasteward_lab.lab import Lab
from hasteward_testing.clock import VirtualClock

from tests.console.support.running_console import kubectl, published_page
from tests.engines.cnpg.support.cnpg_kit import CLUSTER, LocalKubernetes, context_for, objects_for
from tests.engines.cnpg.support.replica_cluster_kit import ARCHIVE, CUT_OFF, IDLE, STREAM, following, seen

LOST = "cnpg-source-disconnected"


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
    assert bool(members_in_transition(evidence)) is bool(findings)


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


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_operator_and_the_console_show_a_lost_source(tmp_path: Path) -> None:
    with Lab.up(members=1) as lab:
        lab.operator_idle()
        patch = json.dumps({"spec": following(STREAM)})
        kubectl(lab, "patch", "cluster", "pg", "-n", "db", "--type=merge", "-p", patch)
        lab.psql("pg-1", "COPY (SELECT) TO PROGRAM 'cat >standby.signal'")
        lab.psql("pg-1", "ALTER ROLE streaming_replica NOLOGIN")
        lab.kill("pg-1")

        published_page(lab, tmp_path, "cluster", "cnpg/db/pg", "unhealthy", LOST)
