"""The lab reproduces behaviour observed on real CloudNativePG 1.30 clusters.

Docstrings cite paths in the CloudNativePG 1.30 sources.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from hasteward_lab.state import LabError

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.sweep(2)]

WRITE = "INSERT INTO busy SELECT repeat('x', 500) FROM generate_series(1, 500)"
STREAMING = "SELECT count(*) FROM pg_stat_wal_receiver WHERE status = 'streaming'"


def replicas(site: Any) -> list[str]:
    return [name for name in site.status["instanceNames"] if name != site.lab.primary]


def uids(site: Any) -> dict[str, str]:
    return {row["metadata"]["name"]: row["metadata"]["uid"] for row in site.lab.get("pods")}


def patch(site: Any, spec: dict[str, Any]) -> None:
    site.lab.client.call("PATCH", site.lab.cluster_path, {"spec": spec})


def answers(site: Any, pod: str, sql: str, wanted: str) -> bool:
    try:
        return bool(site.lab.psql(pod, sql) == wanted)
    except LabError:
        return False


@contextmanager
def written_to(site: Any) -> Iterator[None]:
    """Write continuously to the current primary."""
    over = threading.Event()
    site.lab.psql(site.lab.primary, "CREATE TABLE IF NOT EXISTS busy (t text)")

    def write() -> None:
        while not over.is_set():
            answers(site, site.lab.primary, WRITE, "")

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        over.set()
        writer.join()


def test_a_replica_that_was_promoted_by_hand_is_rewound_within_seconds(site: Any) -> None:
    """internal/management/controller/instance_controller.go, reconcileOldPrimary: it shuts down, and its own
    commits are lost.
    """
    primary, stray = site.lab.primary, replicas(site)[0]
    site.lab.psql(stray, "SELECT pg_promote()")
    site.lab.psql(stray, "CREATE TABLE stray AS SELECT 1 AS n")
    site.until(lambda: answers(site, stray, STREAMING, "1"))
    assert site.lab.psql(stray, "SELECT to_regclass('stray') IS NULL") == "t"
    assert site.said(stray, "pg_rewind")
    assert site.lab.primary == primary
    site.healthy()


def test_a_new_pod_is_not_ready_for_ten_seconds_although_its_server_streams(site: Any) -> None:
    """pkg/specs/pods.go: the first startup probe finds no server, and the next comes ten seconds later.

    The test uses a minute, because the scaled period would be too short on a busy machine.
    """
    pod = replicas(site)[0]
    patch(site, {"probes": {"startup": {"periodSeconds": 60}}})
    uid = uids(site)[pod]
    site.lab.delete_pod(pod)
    site.until(lambda: uids(site).get(pod, uid) != uid)
    site.until(lambda: answers(site, pod, STREAMING, "1"))
    assert not site.container(pod)["ready"]
    site.lab.wait_ready(pod)
    patch(site, {"probes": None})


def test_a_fenced_pod_stays_ready_for_a_while(site: Any) -> None:
    """docs/src/fencing.md, pkg/specs/pods.go: three failures of the readiness probe, ten seconds apart."""
    pod = replicas(site)[0]
    site.lab.fence(pod)
    site.until(lambda: not site.server_runs(pod))
    begun = time.monotonic()
    assert site.container(pod)["ready"]
    site.until(lambda: not site.container(pod)["ready"])
    assert time.monotonic() - begun > 1.0
    site.lab.unfence(pod)
    site.lab.wait_ready(pod)


def test_a_primary_restarts_in_place_and_every_replica_reconnects(site: Any) -> None:
    """internal/cmd/plugin/restart, and restartPrimaryInplaceIfRequested in the instance manager: no
    failover.
    """
    primary = site.lab.primary
    before = (site.container(primary)["restartCount"], site.status["timelineID"])
    begun = site.lab.psql(primary, "SELECT pg_postmaster_start_time()")
    site.lab.restart(primary)
    site.until(lambda: not answers(site, primary, "SELECT pg_postmaster_start_time()", begun))
    site.healthy()
    assert site.lab.psql(primary, "SELECT pg_postmaster_start_time()") != begun
    assert site.lab.primary == primary
    assert (site.container(primary)["restartCount"], site.status["timelineID"]) == before


def test_a_rolling_restart_ends_with_the_primary_and_does_not_change_it(site: Any) -> None:
    """internal/controller/cluster_upgrade.go: replicas first; primaryUpdateMethod is restart by default."""
    primary, timeline = site.lab.primary, site.status["timelineID"]
    before = uids(site)
    phases: list[str] = []
    site.lab.restart()

    def over() -> bool:
        phases.append(site.status["phase"])
        now = uids(site)
        return now.keys() == before.keys() and not set(now.values()) & set(before.values())

    site.until(over, 90)
    site.healthy()
    assert (site.lab.primary, site.status["timelineID"]) == (primary, timeline)
    assert phases.index("Upgrading cluster") < phases.index(
        "Primary instance is being restarted without a switchover"
    )


def test_a_zeroed_pg_control_is_mended_by_an_annotation(site: Any) -> None:
    """internal/controller/cluster_unrecoverable.go: the instance is recreated under its old name."""
    pod = replicas(site)[0]
    uid = site.claim(pod)["metadata"]["uid"]
    site.lab.chaos.corrupt(pod, "global/pg_control")
    site.lab.kill(pod)
    site.until(lambda: not site.container(pod)["ready"])
    site.mark_unrecoverable(pod)
    site.until(lambda: (site.claim(pod) or {"metadata": {"uid": uid}})["metadata"]["uid"] != uid)
    site.healthy()
    assert pod in site.status["instanceNames"]


def test_a_helper_pod_mounts_the_volume_that_a_join_job_fills(site: Any) -> None:
    """pkg/specs/jobs.go: a Job writes to the volume of an instance that has no pod yet."""
    patch(site, {"instances": 4})
    site.until(lambda: any(site.running(pod) for pod in job_pods(site)))
    (job,) = job_pods(site)
    # The clone would finish within a second, so freeze it while the test inspects it.
    site.lab.chaos.freeze(job)
    assert "pg-4" not in site.lab.pods
    assert site.claim("pg-4")["metadata"]["annotations"]["cnpg.io/pvcStatus"] == "initializing"
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": "pg-4"}}
    image = site.lab.pod("pg-1")["spec"]["containers"][0]["image"]
    mount = {"name": "data", "mountPath": "/data"}
    container = {"name": "look", "image": image, "command": ["sleep", "600"], "volumeMounts": [mount]}
    pod = {"metadata": {"name": "look"}, "spec": {"containers": [container], "volumes": [volume]}}
    site.lab.client.call("POST", f"/api/v1/namespaces/{site.lab.namespace}/pods", pod)
    site.until(lambda: site.running("look"))
    assert site.running(job)
    site.lab.chaos.thaw(job)
    site.until(lambda: site.shell("look", "ls /data") == "pgdata")
    site.lab.delete_pod("look", grace=0)
    site.healthy()
    patch(site, {"instances": 3})
    site.healthy()
    assert site.status["instanceNames"] == ["pg-1", "pg-2", "pg-3"]


def job_pods(site: Any) -> list[str]:
    rows = [row["metadata"] for row in site.lab.get("pods")]
    return [row["name"] for row in rows if "cnpg.io/jobRole" in row.get("labels", {})]


def test_logs_tell_of_streaming_and_of_receivers_that_ended(site: Any) -> None:
    """After a rewind, WAL up to the consistent point is streamed, so that log line may come first.

    A promoted member logs the end of its WAL receiver. Neither means that a server has never streamed.
    """
    old = site.lab.primary
    with written_to(site):
        site.lab.kill(old)
        site.until(lambda: site.lab.primary != old)
        site.until(lambda: answers(site, old, STREAMING, "1"), 60)
    said = [row.get("record", {}) for row in site.logs(old)]
    for words in ("started streaming WAL from primary", "ready to accept read-only"):
        assert any(words in row.get("message", "") for row in said)
    told = [row.get("record", {}) for row in site.logs(site.lab.primary)]
    receiver = [row["error_severity"] for row in told if row.get("backend_type") == "walreceiver"]
    assert "FATAL" in receiver
    site.healthy()


def test_while_the_operator_is_down_no_annotation_can_be_written(site: Any) -> None:
    """internal/webhook/v1: failurePolicy=fail, for Clusters but not for their status."""
    site.lab.operator_down()
    try:
        with pytest.raises(LabError, match=r'failed calling webhook "mcluster\.cnpg\.io"'):
            site.lab.annotate(note="1")
        site.lab.client.call("PATCH", f"{site.lab.cluster_path}/status", {"status": {"phaseReason": "x"}})
        site.lab.operator_idle()
        site.lab.annotate(note=None)
    finally:
        site.lab.operator_up()


def test_a_slot_of_a_user_is_copied_to_the_standbys_and_dropped_with_the_original(site: Any) -> None:
    """internal/management/controller/slots/runner: synchronizeReplicas is on by default."""
    there = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'mine' AND restart_lsn IS NOT NULL"
    site.lab.psql(site.lab.primary, "SELECT pg_create_physical_replication_slot('mine', true)")
    site.until(lambda: all(answers(site, name, there, "1") for name in replicas(site)))
    site.lab.psql(site.lab.primary, "SELECT pg_drop_replication_slot('mine')")
    site.until(lambda: all(answers(site, name, there, "0") for name in replicas(site)))


def test_a_switchover_from_a_fenced_primary_hangs_until_the_fence_is_lifted(site: Any) -> None:
    """internal/cmd/manager/instance/run/lease: a fenced primary keeps renewing its Lease."""
    old, new = site.lab.primary, replicas(site)[0]
    site.lab.fence(old)
    site.until(lambda: not site.server_runs(old))
    site.lab.promote(new)
    site.stays(lambda: site.status["currentPrimary"] == old, 5.0)
    site.lab.unfence(old)
    site.until(lambda: site.status["currentPrimary"] == new, 60)
