"""All metrics are set, and removed together with their cluster."""

from __future__ import annotations

from datetime import timedelta

from prometheus_client import generate_latest

from hasteward.domain.cluster import ClusterRef
from hasteward.testing import VirtualClock
from hasteward_monitoring.scheduling.metric_families import FAMILIES, PREFIX
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_monitoring.scheduling.possible_loss import LossExtent, PossibleLoss
from hasteward_monitoring.scheduling.promise import Breach
from hasteward_monitoring.scheduling.tasks import TaskKind

PG = ClusterRef("cnpg", "db", "pg")
WHERE = 'cluster="pg",engine="cnpg",namespace="db"'


def samples(metrics: Metrics) -> dict[str, float]:
    """The samples as Prometheus reads them, without the prefix and with sorted labels."""
    found = {}
    for family in metrics.registry.collect():
        for sample in family.samples:
            labels = ",".join(f'{name}="{value}"' for name, value in sorted(sample.labels.items()))
            found[f"{sample.name.removeprefix(PREFIX)}{{{labels}}}".removesuffix("{}")] = sample.value
    return found


def everything() -> tuple[Metrics, VirtualClock]:
    """Set every metric."""
    clock = VirtualClock()
    now = clock.now()
    metrics = Metrics(clock, leading=lambda: True, silent_for=lambda: 7.0)
    metrics.backup_ended(PG, "s3", succeeded=True, at=now, seconds=12.5, size=1000)
    metrics.backup_ended(PG, "s3", succeeded=False, at=now)
    metrics.verify_ended(PG, succeeded=True, at=now)
    metrics.native_verify_ended(PG, succeeded=True, at=now - timedelta(minutes=1))
    metrics.native_verify_ended(PG, succeeded=False, at=now)
    metrics.repair_ended(PG, succeeded=False, at=now)
    metrics.triaged(PG, "unhealthy", healthy=2, total=3, at=now)
    metrics.set_times(PG, native=now - timedelta(hours=1), proven=now - timedelta(days=1))
    metrics.set_times(PG, logs_until=now)
    metrics.would_lose(PG, PossibleLoss(LossExtent.SINCE, now))
    metrics.backup_due(PG, now - timedelta(minutes=5))
    metrics.repository("s3", ready=True, snapshots=9, size=900, deduplicated=90)
    metrics.check_ended("s3", succeeded=True, at=now)
    metrics.managed("cnpg", 1)
    metrics.reconciled("cnpg", succeeded=True)
    metrics.task_ended(TaskKind.PRUNE, succeeded=True)
    metrics.queue({TaskKind.BACKUP: 3}, {TaskKind.VERIFY: 1}, since=now - timedelta(seconds=40))
    metrics.judged("s3", [Breach("prune", "s3", now, "prune.locks", "")])
    metrics.stepped()
    clock.sleep(10)
    return metrics, clock


def test_every_metric_can_be_set() -> None:
    metrics, clock = everything()
    then = clock.now().timestamp() - 10

    found = samples(metrics)

    assert {name.partition("{")[0] for name in found} == {family.name for family in FAMILIES}
    assert {name: value for name, value in found.items() if WHERE in name} == {
        f'backup_last_success_timestamp{{{WHERE},repository="s3"}}': then,
        f"logs_saved_until_timestamp{{{WHERE}}}": then,
        f"recovery_point_timestamp{{{WHERE}}}": then,
        f'backup_last_duration_seconds{{{WHERE},repository="s3"}}': 12.5,
        f'backup_size_bytes{{{WHERE},repository="s3"}}': 1000,
        f'backup_total{{{WHERE},repository="s3",status="success"}}': 1,
        f'backup_total{{{WHERE},repository="s3",status="failure"}}': 1,
        f"backup_proven_age_seconds{{{WHERE}}}": 10,
        f"backup_verified_age_seconds{{{WHERE}}}": 10,
        f"backup_native_age_seconds{{{WHERE}}}": 3610,
        f"backup_overdue_seconds{{{WHERE}}}": 310,
        f'verify_total{{{WHERE},status="success"}}': 1,
        f'verify_total{{{WHERE},status="failure"}}': 0,
        f"native_verified_age_seconds{{{WHERE}}}": 70,
        f'native_verify_total{{{WHERE},status="success"}}': 1,
        f'native_verify_total{{{WHERE},status="failure"}}': 1,
        f'repair_total{{{WHERE},status="success"}}': 0,
        f'repair_total{{{WHERE},status="failure"}}': 1,
        f"repair_last_timestamp{{{WHERE}}}": then,
        f"triage_last_run_timestamp{{{WHERE}}}": then,
        f"triage_healthy_instances{{{WHERE}}}": 2,
        f"triage_total_instances{{{WHERE}}}": 3,
        f'triage_result{{{WHERE},result="unhealthy"}}': 1,
    }
    assert found['queue_length{kind="backup"}'] == 3
    assert found['queue_length{kind="repair"}'] == 0
    assert found['tasks_running{kind="verify"}'] == 1
    assert (found["queue_age_seconds"], found["leader"], found["watch_silence_seconds"]) == (50, 1, 7)
    assert found['repository_deduplicated_size_bytes{repository="s3"}'] == 90


def test_the_metrics_of_the_first_hasteward_exist() -> None:
    names = {f"{family.name} {' '.join(sorted(family.labels))}" for family in FAMILIES}

    for name in ("last_success_timestamp", "last_duration_seconds", "size_bytes"):
        assert f"backup_{name} cluster engine namespace repository" in names
    assert "backup_total cluster engine namespace repository status" in names
    for name in ("last_run_timestamp", "healthy_instances", "total_instances"):
        assert f"triage_{name} cluster engine namespace" in names
    assert "triage_result cluster engine namespace result" in names
    assert "repair_total cluster engine namespace status" in names
    assert "repair_last_timestamp cluster engine namespace" in names
    for name in ("snapshot_count", "total_size_bytes", "deduplicated_size_bytes"):
        assert f"repository_{name} repository" in names
    assert "managed_databases engine" in names
    assert "controller_reconcile_total engine status" in names


def test_the_counter_of_failed_repairs_exists_before_the_first_failure() -> None:
    clock = VirtualClock()
    metrics = Metrics(clock)

    metrics.triaged(PG, "healthy", healthy=3, total=3, at=clock.now())

    assert samples(metrics)[f'repair_total{{{WHERE},status="failure"}}'] == 0


def test_only_the_last_triage_result_is_exported() -> None:
    metrics, clock = everything()

    metrics.triaged(PG, "healthy", healthy=3, total=3, at=clock.now())

    assert [name for name in samples(metrics) if name.startswith("triage_result")] == [
        f'triage_result{{{WHERE},result="healthy"}}'
    ]


def test_the_metrics_of_deleted_objects_are_removed() -> None:
    metrics, _ = everything()

    metrics.forget(PG)
    metrics.forget(PG)
    metrics.forget_repository("s3")
    metrics.judged("s3", [])
    metrics.queue({}, {}, since=None)

    assert [name for name in samples(metrics) if "s3" in name or WHERE in name or "queue_age" in name] == []


def test_after_the_backup_was_made_it_is_no_longer_overdue() -> None:
    metrics, _ = everything()

    metrics.backup_due(PG, None)

    assert [name for name in samples(metrics) if "overdue" in name] == []


def test_names_are_escaped() -> None:
    clock = VirtualClock()
    metrics = Metrics(clock)
    metrics.repository('a"}\n\\', ready=True)

    text = generate_latest(metrics.registry).decode()

    assert r'hasteward_repository_ready{repository="a\"}\n\\"} 1.0' in text


def test_two_operators_in_one_process_have_separate_metrics() -> None:
    one, _ = everything()

    assert len(samples(Metrics(VirtualClock()))) == 2 < len(samples(one))


def test_a_former_leader_exports_none_of_its_values() -> None:
    clock, leads = VirtualClock(), [True]
    metrics = Metrics(clock, leading=lambda: leads[0])
    metrics.repository("s3", ready=False)
    metrics.judged(PG, [Breach("backup", "s3", clock.now(), "job.pending", "")])
    assert len(samples(metrics)) == 4

    leads[0] = False

    assert samples(metrics) == {"leader": 0, "watch_silence_seconds": 0}
