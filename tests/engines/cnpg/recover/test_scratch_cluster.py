"""What a scratch Cluster takes from its source, how it is awaited, and whose it is."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import UTC, datetime

import pytest

from hasteward import (
    PODS,
    ClusterRef,
    DrillOptions,
    EngineContext,
    HastewardError,
    InvalidInput,
    Json,
    Known,
    Refused,
    Untried,
)
from hasteward.ports.context import Run
from hasteward.ports.kubernetes import LEASES
from hasteward_cnpg.facts.archive import Archive, archive_of, base_backups, retained_backups
from hasteward_cnpg.facts.objects import name_of
from hasteward_cnpg.facts.recovery_job import failure_of, logged_commit
from hasteward_cnpg.facts.scratch_cluster import as_kept, scratch_body, scratch_name, scratch_spec
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.recover.quota import check_quotas
from hasteward_cnpg.recover.run import plugin_notes
from hasteward_cnpg.recover.servers import await_recovery, keep_scratch_cluster, scratch_cluster
from hasteward_cnpg.recover.window import usable_backups, window, with_store
from hasteward_cnpg.resources import BACKUPS, BARMAN_PLUGIN, CLUSTERS, OBJECT_STORES
from hasteward_kubernetes.lease import hold_lease, lease_name
from hasteward_kubernetes.quota import QUOTAS
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_testing.reporter import Approval, RecordingReporter

CLUSTER = ClusterRef("cnpg", "db", "pg")
STORE = {"destinationPath": "s3://b/"}
ARCHIVE = Archive("barmanObjectStore", STORE | {"serverName": "pg"}, "pg")


def source(**spec: object) -> Json:
    metadata = {"name": "pg", "namespace": "db", "uid": "1"}
    return {"metadata": metadata, "spec": {"backup": {"barmanObjectStore": STORE}} | spec}


def body(name: str) -> Json:
    spec = scratch_spec(source(), [], ARCHIVE, DrillOptions())
    return scratch_body(source(), spec, {}, name=name, run=name, job="")


def job_pod(**status: object) -> Json:
    labels = {"cnpg.io/cluster": "past", "cnpg.io/jobRole": "full-recovery"}
    return {"metadata": {"name": "job", "namespace": "db", "labels": labels}, "status": status}


def record(severity: str, message: str, detail: str = "") -> str:
    return json.dumps({"record": {"error_severity": severity, "message": message, "detail": detail}})


@pytest.fixture
def api() -> FakeKubernetes:
    return FakeKubernetes()


@pytest.fixture
def context(api: FakeKubernetes) -> EngineContext:
    clock = VirtualClock()
    return EngineContext(api, clock, RecordingReporter(), Run("a", clock.now()), Approval())


def test_discovery_names_the_scratch_clusters_of_a_source_unless_they_are_kept(
    context: EngineContext,
) -> None:
    for cluster in (source(), body("left"), body("kept")):
        context.kubernetes.create(CLUSTERS, "db", cluster)
    keep_scratch_cluster(context, replace(CLUSTER, name="kept"), "kept-1")

    listing = plugin.discover(context, "db")

    assert isinstance(listing, Known)
    assert [cluster.scratch_clusters for cluster in listing.value] == [("left",)]


def test_nothing_is_copied_that_reaches_outside() -> None:
    given = source(
        imageName="postgresql:17",
        storage={"size": "1Gi", "pvcTemplate": {"volumeName": "live", "dataSource": {"name": "pg-1"}}},
        inheritedMetadata={"labels": {"app": "shop", "azure.workload.identity/use": "true"}},
        postgresql={
            "parameters": {"max_connections": "500", "archive_mode": "on", "pg_failover_slots.x": "1"},
            "shared_preload_libraries": ["pg_cron", "timescaledb"],
            "pg_hba": ["host all all all trust"],
            "synchronous": {"number": 1},
        },
        **dict.fromkeys(("plugins", "managed", "replica", "monitoring", "certificates", "unknown"), "x"),
    )

    assert scratch_spec(given, [], ARCHIVE, DrillOptions(storage_class="cheap")) == {
        "imageName": "postgresql:17",
        "instances": 1,
        "enablePDB": False,
        "storage": {"size": "1Gi", "storageClass": "cheap"},
        "tablespaces": [],
        "affinity": {},
        "inheritedMetadata": {"labels": {"azure.workload.identity/use": "true"}},
        "postgresql": {
            "parameters": {
                "max_connections": "500",
                "max_logical_replication_workers": "0",
                "timescaledb.max_background_workers": "0",
            },
            "shared_preload_libraries": ["timescaledb"],
            "pg_hba": ["host all all all reject"],
        },
        "externalClusters": [{"name": "origin", "barmanObjectStore": STORE | {"serverName": "pg"}}],
    }
    with pytest.raises(InvalidInput, match="isolates"):
        scratch_spec(given, [], ARCHIVE, DrillOptions(settings=(("MAX_logical_replication_workers", "4"),)))


@pytest.mark.parametrize(("version", "key"), [("1.28.3", "Template"), ("1.30.0", "Name")])
def test_a_service_account_with_a_role_is_shared_if_the_operator_can(version: str, key: str) -> None:
    pods = [{"metadata": {"annotations": {"cnpg.io/operatorVersion": version}}}]
    spec = scratch_spec(source(serviceAccountTemplate={"metadata": {}}), pods, ARCHIVE, DrillOptions())

    assert [name for name in spec if name.startswith("serviceAccount")] == [f"serviceAccount{key}"]


def test_a_kept_cluster_that_admits_clients_is_the_users() -> None:
    cluster = body("past")
    cluster["metadata"]["labels"]["hasteward.prplanit.com/kept"] = "true"
    assert as_kept(cluster)

    cluster["spec"]["postgresql"]["pg_hba"].insert(0, "host app app all scram-sha-256")

    assert as_kept(cluster) is None


def test_the_name_of_the_job_fits_into_a_label() -> None:
    assert len(f"{scratch_name('x' * 50, 'a' * 16)}b-1-full-recovery") == 63


def test_the_archive_is_read_under_the_name_of_the_source() -> None:
    entry = {"name": BARMAN_PLUGIN, "parameters": {"barmanObjectName": "s"}}
    named = entry | {"parameters": {"barmanObjectName": "s", "serverName": "pg"}}

    assert archive_of(source(plugins=[entry | {"isWALArchiver": True}])) == Archive(
        "plugin", named, "pg", "s"
    )
    assert archive_of(source(plugins=[entry | {"enabled": False}])) == ARCHIVE
    assert archive_of(source(backup={"volumeSnapshot": {}})) is None


def backup(day: int, **more: object) -> Json:
    status = {"phase": "completed", "backupId": str(day), "stoppedAt": f"2026-01-0{day}T00:00:00Z"}
    position = {"endWal": "000000010000000000000002", "beginLSN": "0/1", "endLSN": "0/2"}
    return {"spec": {"cluster": {"name": "pg"}}, "status": status | position | more}


@pytest.mark.parametrize(
    ("created", "server", "expected"),
    [(1, "pg", "begins at 2026-01-02"), (3, "pg", "older than this Cluster"), (1, "v1", "has no completed")],
)
def test_an_earlier_cluster_or_archive_gives_no_window(
    context: EngineContext, created: int, server: str, expected: str
) -> None:
    cluster, ended = source(), {"barmanObjectStore": "2026-01-02T00:00:00Z"}
    cluster["metadata"]["creationTimestamp"] = f"2026-01-0{created}T00:00:00Z"
    cluster["status"] = {"firstRecoverabilityPointByMethod": ended, "lastSuccessfulBackupByMethod": ended}
    context.kubernetes.create(CLUSTERS, "db", cluster)
    metadata = {"name": "nightly", "namespace": "db"}
    context.kubernetes.create(BACKUPS, "db", backup(2, serverName=server) | {"metadata": metadata})

    with pytest.raises(HastewardError, match=expected):
        window(context, CLUSTER)
    if expected.startswith("begins"):  # triage reports that no primary answers
        assert window(context, CLUSTER, monitoring=True).earliest.day == 2
    else:
        with pytest.raises(Refused, match=expected):
            window(context, CLUSTER, monitoring=True)


def test_only_backups_that_are_in_this_archive_count() -> None:
    def names(first: str | None) -> list[str]:
        others = [
            backup(5, phase="failed"),
            backup(6, serverName="v1"),
            backup(7, pluginMetadata={"clusterUID": "0"}),
        ]
        backups = base_backups(source(), ARCHIVE, [backup(3), backup(1), *others])
        return [backup.name for backup in retained_backups(backups, first)]

    assert names(None) == names("2026-01-01T00:00:00Z") == ["1", "3"]
    assert names("2026-01-02T00:00:00Z") == ["", "3"]


LOWER = "max_connections = 100 is a lower setting than on the primary server, where its value was 200."


@pytest.mark.parametrize(
    ("phase", "log", "expected"),
    [
        ("Running", record("LOG", "redo starts"), None),
        ("Running", record("WARNING", "hot standby is not possible", LOWER), "Untried recovery.scratch"),
        ("Failed", record("FATAL", "could not extend: No space left on device"), "Untried recovery.space"),
        (
            "Failed",
            record("FATAL", "recovery ended before configured target"),
            "Refused recovery.not_reached",
        ),
        (
            "Failed",
            f"{record('FATAL', 'recovery ended before')}\nERROR: Can't connect to",
            "Untried recovery.scratch",
        ),
        (
            "Failed",
            record("FATAL", "recovery ended before") + '\n{"msg": "pg_ctl: could not start server"}',
            "Refused recovery.not_reached",
        ),
        ("Failed", "", "Untried recovery.scratch"),
    ],
)
def test_a_fault_of_the_archive_is_told_from_others(phase: str, log: str, expected: str | None) -> None:
    failure = failure_of(job_pod(phase=phase), log)

    assert (failure and f"{type(failure).__name__} {failure.code}") == expected


def test_the_log_names_the_last_commit() -> None:
    log = record("LOG", "last completed transaction was at log time 2026-01-02 04:04:05.12+01")

    assert logged_commit(log) == datetime(2026, 1, 2, 3, 4, 5, 120000, UTC)


def test_a_pod_without_a_node_ends_the_recovery_and_its_cluster(context: EngineContext) -> None:
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no memory"}
    context.kubernetes.create(PODS, "db", job_pod(phase="Pending", conditions=[condition]))

    with (
        pytest.raises(HastewardError, match=r"pod job is Pending \(no memory\)"),
        scratch_cluster(context, CLUSTER, body("past")) as scratch,
    ):
        await_recovery(context, scratch)

    assert context.kubernetes.list(CLUSTERS, "db") == context.kubernetes.list(LEASES, "db") == []


def test_only_the_cluster_of_a_dead_run_is_removed_and_only_users_are_discovered(
    context: EngineContext,
) -> None:
    api, copy = context.kubernetes, body("dead")
    with scratch_cluster(context, CLUSTER, body("kept")) as scratch:
        keep_scratch_cluster(context, scratch, "kept-1")
    copy["metadata"]["name"] = "copy"
    for cluster in (source(), copy, body("dead"), body("live")):
        api.create(CLUSTERS, "db", cluster)
    just_killed = {"holderIdentity": "host=elsewhere", "renewTime": context.clock.now().isoformat()}
    metadata = {"name": lease_name(replace(CLUSTER, name="dead")), "namespace": "db"}
    api.create(LEASES, "db", {"metadata": metadata, "spec": just_killed})

    with hold_lease(context, replace(CLUSTER, name="live")), scratch_cluster(context, CLUSTER, body("new")):
        assert list(map(name_of, api.list(CLUSTERS, "db"))) == ["copy", "kept", "live", "new", "pg"]

    discovered = plugin.discover(context, "db")
    assert isinstance(discovered, Known)
    assert [found.cluster.name for found in discovered.value] == ["copy", "pg"]


# --- a recovery in an init container ---

BOOTSTRAP = "bootstrap-instance"
RUNNING: Json = {"running": {}}
CRASHED = {"terminated": {"exitCode": 1, "reason": "Error"}}
BACKING_OFF = {"waiting": {"reason": "CrashLoopBackOff"}}
ENDED_EARLY = record("FATAL", "recovery ended before") + '\n{"msg": "Error while restoring a backup"}'


def instance_pod(state: Json, last: Json | None = None, *, restarts: int = 0, ready: bool = False) -> Json:
    bootstrap = {"name": BOOTSTRAP, "state": state, "lastState": last or {}, "restartCount": restarts}
    return {
        "metadata": {"name": "past-1", "namespace": "db", "labels": {"cnpg.io/cluster": "past"}},
        "status": {
            "phase": "Running" if ready else "Pending",
            "initContainerStatuses": [bootstrap],
            "containerStatuses": [{"name": "postgres", "ready": ready}],
        },
    }


def awaited(context: EngineContext) -> tuple[str, datetime | None]:
    context.kubernetes.create(CLUSTERS, "db", body("past"))
    return await_recovery(context, replace(CLUSTER, name="past"))


@pytest.mark.parametrize(("last", "restarts"), [(None, 0), (CRASHED, 1)])
def test_an_init_container_may_run_for_long_also_after_a_false_start(
    context: EngineContext, api: FakeKubernetes, last: Json | None, restarts: int
) -> None:
    api.add(PODS, instance_pod(RUNNING, last, restarts=restarts))
    end = context.clock.monotonic() + 2 * context.tuning.stall_seconds

    def finish(call: str) -> None:
        if call == "list pods" and context.clock.monotonic() > end:
            api.add(PODS, instance_pod({"terminated": {"exitCode": 0}}, last, restarts=restarts, ready=True))
            line = "last completed transaction was at log time 2026-01-02 00:00:00+00"
            api.logs["past-1", BOOTSTRAP, False] = record("LOG", line)

    api.on_call = finish

    assert awaited(context) == ("past-1", datetime(2026, 1, 2, tzinfo=UTC))


@pytest.mark.parametrize(
    ("pod", "previous"),
    [
        (instance_pod(CRASHED), False),
        (instance_pod(BACKING_OFF, CRASHED), False),
        (instance_pod(RUNNING, CRASHED, restarts=1), True),
    ],
)
def test_the_failure_of_an_init_container_is_read_in_each_state(
    context: EngineContext, api: FakeKubernetes, pod: Json, previous: bool
) -> None:
    api.add(PODS, pod)
    api.logs["past-1", BOOTSTRAP, previous] = ENDED_EARLY

    with pytest.raises(Refused, match="does not reach that point in time: FATAL: recovery ended before"):
        awaited(context)


def test_an_init_container_that_is_killed_twice_ends_the_recovery() -> None:
    pod = instance_pod(RUNNING, {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}, restarts=2)

    assert "OOMKilled" in str(failure_of(pod, ""))


# --- the Barman Cloud plugin ---

WITH_PLUGIN = source(plugins=[{"name": BARMAN_PLUGIN, "parameters": {"barmanObjectName": "store"}}])
IN_STORE = Archive("plugin", {}, "pg", "store")


def member(version: str) -> Json:
    server = {"name": "postgres", "resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}
    sidecar = {"name": "plugin-barman-cloud", "resources": {"requests": {"cpu": "250m"}}}
    return {
        "metadata": {"name": "pg-1", "namespace": "db", "annotations": {"cnpg.io/operatorVersion": version}},
        "spec": {"containers": [server], "initContainers": [sidecar]},
    }


def object_store(windows: Json, **configuration: object) -> Json:
    return {
        "metadata": {"name": "store", "namespace": "db"},
        "spec": {"configuration": STORE | configuration},
        "status": {"serverRecoveryWindow": windows},
    }


@pytest.mark.parametrize(
    ("pod", "container"), [(job_pod(phase="Failed"), "full-recovery"), (instance_pod(CRASHED), BOOTSTRAP)]
)
def test_a_store_that_the_sidecar_cannot_reach_is_no_broken_archive(
    context: EngineContext, api: FakeKubernetes, pod: Json, container: str
) -> None:
    api.add(PODS, pod)
    api.logs[name_of(pod), container, False] = ENDED_EARLY
    api.logs[name_of(pod), "plugin-barman-cloud", False] = "ERROR: Can't connect to cloud provider"

    with pytest.raises(Untried, match="Can't connect to cloud provider"):
        awaited(context)


@pytest.mark.parametrize(
    ("credentials", "account"),
    [
        ({"s3Credentials": {"inheritFromIAMRole": True}}, "pg"),
        ({"azureCredentials": {"inheritFromAzureAD": True}}, "pg"),
        ({"googleCredentials": {"gkeEnvironment": True}}, "pg"),
        ({"s3Credentials": {"accessKeyId": {"name": "keys"}}}, None),
    ],
)
def test_the_cloud_identity_of_an_object_store_is_shared(
    context: EngineContext, api: FakeKubernetes, credentials: Json, account: str | None
) -> None:
    api.add(OBJECT_STORES, object_store({}, **credentials))
    archive = with_store(context, CLUSTER, IN_STORE)

    spec = scratch_spec(WITH_PLUGIN, [member("1.30.0")], archive, DrillOptions())

    assert spec.get("serviceAccountName") == account


def test_a_missing_object_store_is_refused_and_an_unreadable_one_is_not(
    context: EngineContext, api: FakeKubernetes
) -> None:
    with pytest.raises(Refused, match="does not exist"):
        with_store(context, CLUSTER, IN_STORE)
    api.denied.add(("get", "objectstores"))
    assert with_store(context, CLUSTER, IN_STORE) == IN_STORE


def test_backups_of_the_plugin_under_another_server_name_do_not_count(
    context: EngineContext, api: FakeKubernetes
) -> None:
    def usable(**last_days: int) -> list[str]:
        windows = {
            server: {"lastSuccessfulBackupTime": f"2026-01-0{day}T00:00:00Z"}
            for server, day in last_days.items()
        }
        api.add(OBJECT_STORES, object_store(windows))
        return [backup.name for backup in usable_backups(context, CLUSTER, WITH_PLUGIN, None)]

    for day in (1, 2, 3):
        spec = {"cluster": {"name": "pg"}, "method": "plugin"}
        api.add(BACKUPS, backup(day) | {"metadata": {"name": str(day), "namespace": "db"}, "spec": spec})

    assert usable() == usable(pg=1) == usable(pg=3, neighbour=3) == usable(neighbour=4) == ["1", "2", "3"]
    assert usable(former=2) == ["3"]
    assert usable(pg=1, former=3) == ["1"]
    with pytest.raises(Refused, match="no completed base backup"):
        usable(former=3)


@pytest.mark.parametrize(
    ("operator", "version", "warns"),
    [("1.31.0-rc1", "0.14.0", True), ("1.31.0", "0.15.0", False), ("1.30.0", "0.14.0", False)],
)
def test_the_plan_names_a_plugin_that_is_too_old(operator: str, version: str, warns: bool) -> None:
    cluster = WITH_PLUGIN | {"status": {"pluginStatus": [{"name": BARMAN_PLUGIN, "version": version}]}}

    assert bool(plugin_notes(cluster, [member(operator)], IN_STORE)) == warns


# --- quotas ---


def quota(key: str, used: str, hard: str, **spec: object) -> Json:
    metadata = {"name": "team", "namespace": "db"}
    return {"metadata": metadata, "spec": {"hard": {key: hard}} | spec, "status": {"used": {key: used}}}


def quota_notes(context: EngineContext, version: str = "1.30.0") -> list[str]:
    wal = {"pvcTemplate": {"storageClassName": "fast", "resources": {"requests": {"storage": "2Gi"}}}}
    spec = scratch_spec(source(storage={"size": "8Gi"}, walStorage=wal), [], ARCHIVE, DrillOptions())
    return check_quotas(context, CLUSTER, spec, [member(version)])


@pytest.mark.parametrize(
    ("key", "used", "enough"),
    [
        ("pods", "9", "10"),
        ("requests.cpu", "1", "2.25"),
        ("limits.memory", "512Mi", "1536Mi"),
        ("requests.storage", "10Gi", "20Gi"),
        ("fast.storageclass.storage.k8s.io/requests.storage", "2Gi", "4Gi"),
        ("persistentvolumeclaims", "2", "4"),
        ("services", "3", "6"),
        ("count/secrets", "4", "7"),
        ("count/jobs.batch", "0", "1"),
    ],
)
def test_a_full_quota_is_refused_with_the_limit_that_is_enough(
    context: EngineContext, api: FakeKubernetes, key: str, used: str, enough: str
) -> None:
    api.add(QUOTAS, quota(key, used, used))
    with pytest.raises(Untried, match=f"{used} of {used} used") as caught:
        quota_notes(context)
    assert f'{{"{key}":"{enough}"}}' in caught.value.hint

    api.add(QUOTAS, quota(key, used, enough))
    assert quota_notes(context) == []


@pytest.mark.parametrize(
    "unrelated", [quota("pods", "1", "1", scopes=["Terminating"]), quota("count/jobs.batch", "2", "1")]
)
def test_a_quota_for_other_things_is_ignored(
    context: EngineContext, api: FakeKubernetes, unrelated: Json
) -> None:
    api.add(QUOTAS, unrelated)

    assert quota_notes(context, "1.31.0") == []


def test_a_quota_that_may_get_room_or_cannot_be_read_is_only_noted(
    context: EngineContext, api: FakeKubernetes
) -> None:
    api.add(QUOTAS, quota("pods", "2", "2"))
    api.add(CLUSTERS, body("dead"))
    assert "scratch Cluster dead frees its share" in quota_notes(context)[0]

    api.add(PODS, job_pod(phase="Running") | {"spec": {"restartPolicy": "Never", "containers": []}})
    assert "until other pods have ended" in quota_notes(context)[0]

    api.denied.add(("list", "resourcequotas"))
    assert "quotas are not checked" in quota_notes(context)[0]
