"""Two `hasteward serve` processes on a real database, with faults that need two processes."""

from __future__ import annotations

import signal
import time
from collections import Counter
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import pytest
from replicas import Replicas
from serving import NAMESPACE, NAMESPACES, Site, until

from hasteward.app.output.summary import Summary, parse
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.ports.kubernetes import EVENTS, PODS, SECRETS, Resource
from hasteward_kubernetes.journal import has_journal
from hasteward_kubernetes.lease import lease_holder
from hasteward_lab.lab import Lab
from hasteward_operator.policies.rules import PREFIX

pytestmark = [pytest.mark.servers, pytest.mark.sweep(2), pytest.mark.timeout(900)]
CLUSTERS = Resource("postgresql.cnpg.io", "v1", "clusters")
DEFINITIONS = Resource("apiextensions.k8s.io", "v1", "customresourcedefinitions")
DATABASES = Resource("clinic.hasteward.prplanit.com", "v1alpha1", "standalonedatabases")
#: annotations that tests change
SETTINGS = ("backup_schedule", "heal_timeout", "managed_since", "mode", "repositories")
#: the minute of the hour in which each kind of task is due
MINUTES = {"backup": 0, "copy": 0, "check": 20, "prune": 30, "verify": 40}
POLICY = {
    "backupSchedule": "0 * * * *",
    "triageSchedule": "*/10 * * * *",
    "mode": "repair",
    "repositories": ["near"],
    "copyTo": ["far"],
    "checkSchedule": "20 * * * *",
    "pruneSchedule": "30 * * * *",
    "verifySchedule": "40 * * * *",
}
#: seconds in which another replica takes over, and knows that a task has died with its leader
TAKEOVER = 200


class Stage:
    """A cluster under a policy, and two replicas."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        self.lab, self.site = lab, Site(lab, folder, **POLICY)
        self.api, self.clock = self.site.api, self.site.clock
        self.replicas = Replicas(self.site)
        self.cluster = ClusterRef("cnpg", lab.namespace, lab.cluster)
        self.clock.jump(datetime.now(UTC).replace(minute=51, second=0) + timedelta(hours=1))
        self.annotate(policy="default")

    def annotate(self, **annotations: str | None) -> None:
        changes = {PREFIX + name.replace("_", "-"): text for name, text in annotations.items()}
        change = {"metadata": {"annotations": changes}}
        self.api.patch(CLUSTERS, self.lab.namespace, self.lab.cluster, change)

    def annotation(self, name: str) -> str:
        meta = self.api.get(CLUSTERS, self.lab.namespace, self.lab.cluster)["metadata"]
        return str(meta["annotations"].get(PREFIX + name, ""))

    def events(self) -> Counter[str]:
        """The number of Events by reason."""
        return Counter(one["reason"] for one in self.api.list(EVENTS, self.lab.namespace))

    def tasks(self, kind: str) -> dict[str, Summary | None]:
        """How the tasks of a kind have ended; None for those whose end was not published."""
        return {
            one["metadata"]["name"]: parse(one["metadata"]["annotations"].get(f"{PREFIX}summary", ""))
            for one in self.site.runs()
            if one["metadata"]["labels"][f"{PREFIX}kind"] == kind
        }

    def until(self, holds: Callable[[], bool], seconds: float = TAKEOVER) -> None:
        until(holds, seconds, lambda: (self.site.runs(), self.replicas.logs()))

    def is_since(self, since: datetime, moment: datetime) -> bool:
        """What was done while the clock was ahead is dated in the future, and does not count."""
        return since <= moment <= self.clock.now()

    def succeeded(self, kind: str, since: datetime) -> bool:
        found = filter(None, self.tasks(kind).values())
        return any(one.status is ExitCode.OK and self.is_since(since, one.ended) for one in found)

    def next(self, minute: int) -> datetime:
        """Set the clock to the next time with this minute."""
        now = self.clock.now()
        due = now.replace(minute=minute, second=1, microsecond=0)
        due += timedelta(hours=due <= now)
        self.clock.jump(due)
        return due

    def goes_on(self, since: datetime | None = None) -> None:
        """Assert that the next backup is made exactly once, and that nothing is left behind."""
        since = self.next(0) if since is None else since
        self.until(lambda: self.succeeded("backup", since))
        self.until(lambda: self.succeeded("copy", since))
        made = [one for one in self.site.snapshots("near") if self.is_since(since, one.time)]
        assert len(made) == 1, (made, self.replicas.logs())
        cluster = self.api.get(CLUSTERS, self.lab.namespace, self.lab.cluster)["metadata"]["annotations"]
        assert not {"cnpg.io/fencedInstances", "cnpg.io/reconciliationLoop"} & cluster.keys()
        assert not has_journal(self.api, self.cluster)
        assert not lease_holder(self.api, self.cluster, self.clock.now())

    def begins(self, kind: str) -> datetime:
        """Wait until a task of this kind runs."""
        since = self.clock.now()
        if kind == "repair":
            self.lab.stop(next(pod for pod in sorted(self.lab.pods) if pod != self.lab.primary))
        else:
            since = self.next(MINUTES[kind])
        begun = time.monotonic()
        while None not in self.tasks(kind).values():
            assert time.monotonic() - begun < TAKEOVER, self.replicas.logs()
            time.sleep(0.1)
            if kind == "repair" and time.monotonic() - begun > 10:
                # the cluster must be unhealthy for some time
                self.clock.jump(self.clock.now() + timedelta(seconds=10))
        return since


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stage]:
    folder = tmp_path_factory.mktemp("site")
    with Lab.up(members=2, namespace="shop", volume_size="256Mi") as lab:
        made = Stage(lab, folder)
        try:
            made.replicas.start()
            made.replicas.start()
            # the first backup and its copy do not wait for the schedule
            made.until(lambda: any(made.tasks("copy").values()))
            yield made
        finally:
            made.replicas.end()


@pytest.fixture
def stage(running: Stage) -> Iterator[Stage]:
    """One of the replicas leads."""
    running.until(lambda: bool(running.replicas.leader()))
    yield running
    running.lab.clear_faults()
    running.annotate(**dict.fromkeys(SETTINGS))


@pytest.mark.long
def test_a_leader_that_is_stopped_finishes_its_backup_and_the_other_one_takes_over(stage: Stage) -> None:
    since = stage.begins("backup")

    status = stage.replicas.end_leader(signal.SIGTERM)

    assert status == 0, stage.replicas.logs()
    stage.goes_on(since)
    stage.goes_on()


def killed_during(stage: Stage, kind: str) -> None:
    """The other replica finds out that the task has died, and it is done again after a delay."""
    since = stage.begins(kind)

    stage.replicas.end_leader(signal.SIGKILL)

    stage.until(lambda: None not in stage.tasks(kind).values())
    while not stage.succeeded(kind, since):
        # the delay after a failure, or the time until the next triage
        stage.clock.jump(stage.clock.now() + timedelta(minutes=11))
        stage.until(lambda: None not in stage.tasks(kind).values())
        time.sleep(10)
    stage.until(lambda: stage.annotation("last-triage-result") == "healthy")


@pytest.mark.long
def test_a_backup_that_was_killed_with_the_leader_is_made_by_the_other_one(stage: Stage) -> None:
    killed_during(stage, "backup")
    stage.goes_on()


@pytest.mark.long
@pytest.mark.parametrize("kind", ["copy", "check", "prune", "verify", "repair"])
def test_other_tasks_that_were_killed_with_the_leader_are_done_by_the_other_one(
    stage: Stage, kind: str
) -> None:
    killed_during(stage, kind)
    stage.goes_on()


@pytest.mark.long
def test_a_leader_that_is_killed_during_a_triage(stage: Stage) -> None:
    # Otherwise the jump may pass the full hour, and a backup would be killed too.
    stage.goes_on()
    since = stage.next(10)
    time.sleep(1)

    stage.replicas.end_leader(signal.SIGKILL)

    stage.until(lambda: bool(stage.replicas.leader()))
    while stage.annotation("last-triage") < f"{since:%Y-%m-%dT%H:%M}":
        stage.clock.jump(stage.clock.now() + timedelta(minutes=10))
        time.sleep(10)
    stage.goes_on()


@pytest.mark.long
def test_backups_go_on_after_failures_of_the_api_server(stage: Stage) -> None:
    stage.lab.restart_api(2)
    stage.lab.wait(stage.lab.api_answers)  # this test needs the API server too
    stage.goes_on()
    stage.lab.add_fault("watch-drop")
    stage.lab.compact()
    stage.lab.wait(lambda: stage.lab.faults()[0]["met"] > 0, TAKEOVER)
    stage.lab.clear_faults()
    stage.goes_on()
    # longer than the Lease of the leader
    stage.lab.add_fault("http", code=429)
    since = stage.next(0)
    time.sleep(40)
    stage.lab.clear_faults()
    stage.goes_on(since)


@pytest.mark.long
def test_a_change_is_noticed_within_90_seconds_although_all_watches_are_silent(stage: Stage) -> None:
    stage.lab.add_fault("watch-blackhole")
    # The watches that are already open stay silent.
    stage.lab.clear_faults()

    problems = stage.events()["PolicyProblem"]
    stage.annotate(heal_timeout="soon")

    stage.until(lambda: stage.events()["PolicyProblem"] > problems, 95)
    stage.annotate(heal_timeout=None)
    stage.goes_on()


@pytest.mark.long
def test_backups_go_on_after_wrong_clocks_secrets_and_annotations(stage: Stage) -> None:
    for hours in (24, -24):
        stage.clock.jump(stage.clock.now() + timedelta(hours=hours))
        time.sleep(5)
        stage.until(partial(stage.succeeded, "backup", stage.next(0)))
    stage.until(lambda: None not in stage.tasks("backup").values())
    stage.goes_on()
    password = stage.api.get(SECRETS, NAMESPACE, "restic")["data"]["password"]
    stage.api.patch(SECRETS, NAMESPACE, "restic", {"data": {"password": "d3Jvbmc="}})
    since = stage.next(0)
    stage.until(lambda: any(one and one.status for one in stage.tasks("backup").values()))
    stage.api.patch(SECRETS, NAMESPACE, "restic", {"data": {"password": password}})
    stage.clock.jump(stage.clock.now() + timedelta(minutes=11))
    stage.goes_on(since)
    problems = stage.events()["PolicyProblem"]
    stage.annotate(backup_schedule="\a", managed_since="yesterday", mode="[]", repositories=",,")
    stage.until(lambda: stage.events()["PolicyProblem"] > problems)
    stage.annotate(**dict.fromkeys(SETTINGS))
    stage.goes_on()


@pytest.mark.long
def test_databases_of_a_kind_that_is_installed_later_and_a_namespace_that_is_deleted(stage: Stage) -> None:
    name = f"{DATABASES.plural}.{DATABASES.group}"
    definition = stage.api.get(DEFINITIONS, "", name)
    stage.api.delete(DEFINITIONS, "", name)
    stage.goes_on()
    fresh = {"metadata": {"name": name}, "spec": definition["spec"]}
    stage.api.create(
        DEFINITIONS, "", {"apiVersion": DEFINITIONS.version, "kind": "CustomResourceDefinition"} | fresh
    )
    stage.api.create(NAMESPACES, "", {"metadata": {"name": "wikis"}})
    wiki(stage)

    def ours() -> list[Snapshot]:
        return [one for one in stage.site.snapshots("near") if "wiki" in one.path]

    stage.until(lambda: len(ours()) == 1)

    stage.next(0)
    stage.api.delete(NAMESPACES, "", "wikis")

    stage.until(lambda: None not in stage.tasks("backup").values())
    stage.goes_on()
    assert len(ours()) <= 2


def wiki(stage: Stage) -> None:
    """A directory in a pod."""
    container = {
        "name": "wiki",
        "image": "docker.io/library/postgres:15",
        "command": ["sh", "-c", "mkdir -p /tmp/wiki && date >/tmp/wiki/page && exec sleep 100000"],
        "securityContext": {"runAsUser": 26},
    }
    stage.api.create(PODS, "wikis", {"metadata": {"name": "wiki"}, "spec": {"containers": [container]}})
    stage.until(lambda: stage.api.get(PODS, "wikis", "wiki").get("status", {}).get("phase") == "Running")
    named = {"name": "wiki", "annotations": {f"{PREFIX}policy": "default"}}
    spec = {"dbType": "files", "paths": ["/tmp/wiki"]}
    about = {"apiVersion": f"{DATABASES.group}/{DATABASES.version}", "kind": "StandaloneDatabase"}
    stage.api.create(DATABASES, "wikis", about | {"metadata": named, "spec": spec})
