"""Triage warns of an impending outage, and stays silent about a healthy cluster."""

from __future__ import annotations

import shlex
from dataclasses import replace

import pytest

from hasteward.domain.reading import Forbidden, Known
from hasteward.domain.report import Severity, TriageReport
from hasteward.ports.kubernetes import PodRef
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import Evidence, MemberEvidence, Receiver, Slot
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.volumes import FailedWrite, VolumeFacts
from hasteward_cnpg.evidence.wal import Archiver
from hasteward_cnpg.facts.capacity import MIB
from hasteward_cnpg.facts.objects import parse_cluster
from hasteward_cnpg.plugin import plugin
from hasteward_kubernetes.api.handshake import _path

from tests.engines.cnpg.support.cnpg_kit import CLUSTER, LocalKubernetes, Server, context_for, objects_for
from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at

END = Lsn(4096 * MIB)
PRIMARY = replace(primary_at(END), archiver=Archiver(0, failing=False, stalled=0))
STANDBY = replace(
    PRIMARY, in_recovery=True, current=None, received=END, replayed=END, receiver=Receiver("streaming", 1, "")
)
ROOMY = (VolumeFacts("storage", 736 * MIB, 400 * MIB),)
FIRST = MemberEvidence(
    "pg-1", named=True, pod=Known(UP, "pods"), server=Known(PRIMARY, "psql"), volumes=ROOMY
)
SECOND = replace(FIRST, name="pg-2", server=Known(STANDBY, "psql"))
CRITICAL, WARNING = Severity.CRITICAL, Severity.WARNING


def triage(first: MemberEvidence = FIRST, second: MemberEvidence = SECOND, error: str = "") -> TriageReport:
    facts = replace(cluster_of("pg-1", "pg-2"), sizes=(("storage", "736Mi"),), archive_error=error)
    return report(CLUSTER, Evidence(Known(facts, "api"), Known(2, "api"), (first, second)))


def findings(found: TriageReport) -> dict[str, Severity]:
    return {one.id: one.severity for one in found.diagnoses}


def holding(member: MemberEvidence, *slots: Slot) -> MemberEvidence:
    assert isinstance(member.server, Known)
    return replace(member, server=Known(replace(member.server.value, slots=slots), "psql"))


def slot(mib: int, name: str = "mine", *, active: bool = False, allowance: int | None = None) -> Slot:
    return Slot(name, "physical", active, Lsn(END.position - mib * MIB), "", "extended", allowance)


@pytest.mark.parametrize(
    ("archiver", "error", "severity"),
    [
        pytest.param(Archiver(0, failing=False, stalled=0), "", None, id="idle"),
        pytest.param(Archiver(900, failing=False, stalled=2), "", None, id="working off a backlog"),
        pytest.param(Archiver(1, failing=True, stalled=3), "", None, id="refused once in a switchover"),
        pytest.param(Archiver(0, failing=True, stalled=0), "", None, id="failed long ago"),
        pytest.param(None, "exit status 4", None, id="switched off since"),
        pytest.param(
            Archiver(0, failing=False, stalled=0), "exit status 4", WARNING, id="only the condition"
        ),
        pytest.param(Archiver(1, failing=True, stalled=3), "exit status 4", CRITICAL, id="both say so"),
        pytest.param(Archiver(5, failing=True, stalled=90), "", CRITICAL, id="the server goes on failing"),
        pytest.param(Archiver(5, failing=False, stalled=900), "", CRITICAL, id="the command hangs"),
    ],
)
def test_the_archive_is_judged_by_the_server_and_the_condition(
    archiver: Archiver | None, error: str, severity: Severity | None
) -> None:
    found = triage(replace(FIRST, server=Known(replace(PRIMARY, archiver=archiver), "psql")), error=error)

    assert findings(found) == ({} if severity is None else {"cnpg-archive-failing": severity})


def test_without_exec_the_condition_is_believed() -> None:
    condition = {"type": "ContinuousArchiving", "status": "False", "message": "PUT s3://key:secret@b failed"}
    error = parse_cluster({"status": {"conditions": [condition]}}).archive_error

    first = triage(replace(FIRST, server=Forbidden("no exec")), error=error).diagnoses[0]

    assert (first.id, first.severity) == ("cnpg-archive-failing", CRITICAL)
    assert first.evidence[0] == "condition ContinuousArchiving is False: PUT s3://...@b failed"


@pytest.mark.parametrize(
    ("retained", "severity"),
    [
        (slot(48), None),
        (slot(100, active=True), None),
        (slot(272, allowance=100 * MIB), None),
        (slot(100), WARNING),
        (slot(272, active=True), WARNING),
        (slot(272), CRITICAL),
        (slot(410, active=True), CRITICAL),
    ],
)
def test_a_slot_counts_by_its_share_of_the_volume(retained: Slot, severity: Severity | None) -> None:
    found = triage(holding(replace(FIRST, volumes=(replace(ROOMY[0], free=320 * MIB),)), retained))

    assert findings(found) == ({} if severity is None else {"cnpg-slot-fills-volume": severity})


def test_a_slot_and_its_copies_are_one_finding_and_it_is_dropped_on_the_primary() -> None:
    tight = replace(SECOND, volumes=(VolumeFacts("storage", 736 * MIB, 90 * MIB),))

    (finding,) = triage(holding(FIRST, slot(100)), holding(tight, slot(100))).diagnoses

    assert (finding.severity, finding.summary) == (CRITICAL, "slot mine retains 100 MiB of WAL on pg-2")
    assert finding.evidence[2:] == (
        "pg-1: 100 MiB retained, 400 MiB of 736 MiB free",
        "its copy on pg-2: 100 MiB retained, 90 MiB of 736 MiB free",
    )
    assert shlex.split(finding.remedy)[4::8] == ["pg-1", "SELECT pg_drop_replication_slot('mine')"]


def test_a_copy_that_was_not_advanced_yet_is_no_alarm() -> None:
    assert not triage(holding(FIRST, slot(0, active=True)), holding(SECOND, slot(272))).diagnoses


@pytest.mark.parametrize("retained", [slot(410, "_cnpg_pg_2"), slot(410, active=True)])
def test_a_slot_of_a_member_or_in_use_is_never_dropped(retained: Slot) -> None:
    (finding,) = triage(holding(FIRST, retained)).diagnoses

    assert "pg_drop" not in finding.remedy


@pytest.mark.parametrize(
    ("volume", "write", "wanted"),
    [
        (VolumeFacts("storage", 100_000 * MIB, 2000 * MIB), None, {}),
        (VolumeFacts("storage", 736 * MIB, 40 * MIB), None, {"cnpg-disk-low": WARNING}),
        (replace(ROOMY[0], fault="it is read-only"), None, {"cnpg-writes-fail": CRITICAL}),
        (ROOMY[0], FailedWrite("quota", 20, for_space=False), {"cnpg-writes-fail": CRITICAL}),
        (ROOMY[0], FailedWrite("quota", 3600, for_space=False), {}),
        (ROOMY[0], FailedWrite("a sort", 20, for_space=True), {"cnpg-writes-fail": WARNING}),
        (
            VolumeFacts("storage", 736 * MIB, 20 * MIB),
            FailedWrite("an INSERT", 20, for_space=True),
            {"cnpg-writes-fail": CRITICAL, "cnpg-disk-low": WARNING},
        ),
    ],
)
def test_a_volume_is_judged_by_its_space_and_by_writes_that_failed(
    volume: VolumeFacts, write: FailedWrite | None, wanted: dict[str, Severity]
) -> None:
    assert findings(triage(replace(FIRST, volumes=(volume,), failed_write=write))) == wanted


@pytest.mark.parametrize(
    ("plugin_row", "archives"),
    [({"isWALArchiver": True}, True), ({}, True), ({"isWALArchiver": True, "enabled": False}, False)],
)
def test_every_enabled_plugin_may_archive(plugin_row: dict[str, bool], archives: bool) -> None:
    assert parse_cluster({"spec": {"plugins": [{"name": "p", **plugin_row}]}}).archives is archives


def test_a_real_archive_that_fails_is_seen_until_it_works_again(fresh: Server) -> None:
    api = LocalKubernetes({"pg-1": fresh}, objects_for(["pg-1"], "pg-1"))
    fresh.psql("ALTER SYSTEM SET archive_mode = on; ALTER SYSTEM SET archive_command = 'false'")
    fresh.stop()
    fresh.start()

    def archived(until: str) -> Severity | None:
        fresh.psql("SELECT txid_current(), pg_switch_wal()")
        fresh.wait_for(f"SELECT {until} FROM pg_stat_archiver")  # noqa: S608  our own text
        return findings(plugin.triage(context_for(api), CLUSTER)).get("cnpg-archive-failing")

    api.cluster["status"]["conditions"] = [{"type": "ContinuousArchiving", "status": "False"}]
    assert archived("failed_count > 0") is CRITICAL
    api.cluster["status"]["conditions"] = []
    fresh.psql("ALTER SYSTEM SET archive_command = 'true'; SELECT pg_reload_conf()")
    assert archived("last_archived_time > last_failed_time") is None


def test_every_exec_of_triage_fits_into_the_url_that_proxies_allow(single: LocalKubernetes) -> None:
    plugin.triage(context_for(single), CLUSTER)

    pod = PodRef("n" * 63, "p" * 63, "postgres")
    assert max(len(_path(pod, argv, stdin=True)) for _, argv in single.execs) < 8000
