"""The cached client, the leader election and Events with real connections and threads."""

from __future__ import annotations

import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime

import pytest

from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import CONFIG_MAPS, ApiNotFound, Resource
from hasteward_kubernetes.api import rest
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.rest import KubernetesApi
from hasteward_lab.lab import Lab
from hasteward_operator.leader import LeaderElection
from hasteward_operator.publishing.events import EventWriter
from hasteward_operator.watch.cache import WATCH_SECONDS
from hasteward_operator.watch.cached_client import CachedClient
from hasteward_testing.toy.engine import BOXES

pytestmark = pytest.mark.servers

#: how much faster than real time the operator's clock runs
SPEED = 20
DEFINITIONS = Resource("apiextensions.k8s.io", "v1", "customresourcedefinitions")
BOX = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "boxes.toys.example.com"},
    "spec": {
        "group": "toys.example.com",
        "names": {"kind": "Box", "plural": "boxes", "singular": "box"},
        "scope": "Namespaced",
        "versions": [
            {
                "name": "v1",
                "served": True,
                "storage": True,
                "schema": {
                    "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
                },
            }
        ],
    },
}


class FastClock:
    """A clock that runs `SPEED` times as fast."""

    def now(self) -> datetime:
        return datetime.now(UTC)

    def monotonic(self) -> float:
        return time.monotonic() * SPEED

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds / SPEED)

    def every(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        stop = threading.Event()

        def run() -> None:
            while not stop.wait(seconds / SPEED):
                act()

        thread = threading.Thread(target=run, daemon=True)
        thread.start()

        def end() -> None:
            stop.set()
            thread.join()

        return end


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """An API server without databases."""
    with Lab.up(part="bare", members=1) as running:
        yield running


class Site:
    """An API server, a cached client, and the names of the changes that it has reported."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.api = KubernetesApi(load(lab.kubeconfig).configuration, read_seconds=1)
        self.reported: list[str] = []
        self.client = CachedClient(
            self.api,
            FastClock(),
            lambda changes: self.reported.extend(sorted(change.name for change in changes)),
            watch_seconds=2,
        )

    def put(self, name: str) -> None:
        self.api.create(CONFIG_MAPS, "db", {"metadata": {"name": name, "labels": {"ours": "yes"}}})

    def names(self) -> list[str]:
        return [row["metadata"]["name"] for row in self.client.list(CONFIG_MAPS, "", labels="ours=yes")]

    def wait(self, *names: str) -> None:
        deadline = time.monotonic() + 15
        while self.names() != list(names):
            assert time.monotonic() < deadline, (self.names(), self.client.problems)
            time.sleep(0.02)

    def wait_for_fault(self) -> None:
        """Wait until a new watch has met the injected fault."""
        self.lab.wait(lambda: self.lab.faults()[0]["met"] > 0)

    def wait_until_reported(self, *names: str) -> None:
        """A change is reported a moment after it can be read."""
        deadline = time.monotonic() + 15
        while sorted(self.reported) != list(names):
            assert time.monotonic() < deadline, self.reported
            time.sleep(0.02)


@pytest.fixture
def site(lab: Lab) -> Iterator[Site]:
    made = Site(lab)
    yield made
    lab.clear_faults()
    made.client.close()
    for row in made.api.list(CONFIG_MAPS, "db", labels="ours=yes"):
        made.api.delete(CONFIG_MAPS, "db", row["metadata"]["name"])


def test_a_dead_connection_is_noticed_within_ninety_seconds() -> None:
    assert WATCH_SECONDS + rest._WATCH_GRACE < 90


def test_a_watch_that_hangs_is_replaced(site: Site) -> None:
    site.put("a")
    assert site.names() == ["a"]
    site.lab.add_fault("watch-blackhole", resource="configmaps", nth=1)
    site.wait_for_fault()

    site.put("b")

    site.wait("a", "b")


def test_changes_are_found_after_the_api_server_has_restarted(site: Site) -> None:
    site.lab.clear_audit()
    site.put("a")
    assert site.names() == ["a"]
    site.lab.wait(lambda: any(row["verb"] == "watch" for row in site.lab.audit()))
    site.lab.restart_api(0.5)
    while not site.lab.api_answers():
        assert site.names() == ["a"], "the last objects are returned"
        time.sleep(0.05)

    site.put("b")

    site.wait("a", "b")
    site.wait_until_reported("b")


def test_after_an_expired_version_the_objects_are_listed_again(site: Site) -> None:
    site.put("a")
    assert site.names() == ["a"]
    site.lab.add_fault("watch-drop", resource="configmaps")
    site.wait_for_fault()
    site.api.delete(CONFIG_MAPS, "db", "a")
    site.put("b")
    site.lab.compact()
    site.lab.clear_faults()

    site.wait("b")
    site.wait_until_reported("a", "b")


@pytest.mark.parametrize("code", [429, pytest.param(500, marks=pytest.mark.long)])
def test_after_failed_requests_the_client_retries_less_often(site: Site, code: int) -> None:
    site.put("a")
    assert site.names() == ["a"]
    site.lab.clear_audit()
    site.lab.add_fault("watch-drop", resource="configmaps", verb="watch")
    site.lab.add_fault("http", resource="configmaps", verb="watch", code=code)
    site.lab.add_fault("http", resource="configmaps", verb="list", code=code)
    time.sleep(2)
    calls = len([row for row in site.lab.audit() if row["resource"] == "configmaps"])
    site.lab.clear_faults()

    site.put("b")

    site.wait("a", "b")
    assert calls < 2 * SPEED, "the delay grows"


def test_a_kind_can_be_installed_later_and_removed_again(site: Site) -> None:
    for _ in range(2):
        with pytest.raises(ApiNotFound):
            site.client.list(BOXES, "")
    site.api.create(DEFINITIONS, "", BOX)
    site.api.create(
        BOXES, "db", {"apiVersion": "toys.example.com/v1", "kind": "Box", "metadata": {"name": "x"}}
    )
    deadline = time.monotonic() + 10
    while "x" not in site.reported:
        assert time.monotonic() < deadline
        time.sleep(0.02)
    assert [row["metadata"]["name"] for row in site.client.list(BOXES, "")] == ["x"]

    site.api.delete(DEFINITIONS, "", "boxes.toys.example.com")

    while True:
        try:
            site.client.list(BOXES, "")
        except ApiNotFound:
            break
        assert time.monotonic() < deadline + 10
        time.sleep(0.02)


def test_replicas_have_one_leader_after_failures_and_restarts(lab: Lab) -> None:
    clock = FastClock()
    replicas = [
        LeaderElection(
            KubernetesApi(load(lab.kubeconfig).configuration, read_seconds=0.5),
            clock,
            namespace="db",
            name="race",
            identity=f"r{number}",
        )
        for number in range(4)
    ]
    together = threading.Barrier(len(replicas))

    def begin(one: LeaderElection) -> None:
        together.wait()
        one.start()

    threads = [threading.Thread(target=begin, args=(one,)) for one in replicas]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    led: list[str] = []

    def watch(seconds: float) -> None:
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            leading = [one.identity for one in replicas if one.leading()]
            assert len(leading) <= 1
            led.extend(name for name in leading if led[-1:] != [name])
            time.sleep(0.002)

    def next_leader(former: LeaderElection | None = None) -> LeaderElection:
        while not led or (former and led[-1] == former.identity):
            watch(0.05)
        return next(replica for replica in replicas if replica.identity == led[-1])

    watch(0.5)
    first = next_leader()
    assert first._stop_renewing is not None
    first._stop_renewing()
    watch(3)
    next_leader(first)
    lab.restart_api(0.5)
    watch(3)
    lab.wait(lambda: any(replica.leading() for replica in replicas))
    watch(0.05)
    third = next_leader()
    third.stop()
    watch(1)
    next_leader(third)
    assert len(led) >= 3
    assert led[-1] != third.identity
    for one in replicas:
        one.stop()


def test_kubectl_describe_shows_the_event(site: Site) -> None:
    site.put("example")
    found = site.api.get(CONFIG_MAPS, "db", "example")
    about = ClusterObject(CONFIG_MAPS, "db", "example", uid=found["metadata"]["uid"])
    events = EventWriter(site.api, FastClock(), "pod-1")

    for _ in range(3):
        events.record(about, "BackupFailed", "hasteward backup -e toy -c example", warning=True)

    argv = [
        "kubectl",
        "--kubeconfig",
        str(site.lab.kubeconfig),
        "describe",
        "configmap",
        "example",
        "-n",
        "db",
    ]
    shown = subprocess.run(argv, capture_output=True, text=True, check=True).stdout
    assert "BackupFailed" in shown
    assert "(x3 over" in shown
    assert "hasteward backup -e toy -c example" in shown


def test_an_event_in_a_terminating_namespace_is_no_error(site: Site) -> None:
    spaces = Resource("", "v1", "namespaces")
    site.api.create(spaces, "", {"metadata": {"name": "ending"}})
    body = {"metadata": {"name": "held", "finalizers": ["example.com/wait"]}}
    held = site.api.create(CONFIG_MAPS, "ending", body)
    site.api.delete(spaces, "", "ending")
    about = ClusterObject(CONFIG_MAPS, "ending", "held", uid=held["metadata"]["uid"])
    events = EventWriter(site.api, FastClock(), "pod-1")

    events.record(about, "Seen", "yes")

    assert events.problem == ""
    site.api.patch(CONFIG_MAPS, "ending", "held", {"metadata": {"finalizers": None}})
