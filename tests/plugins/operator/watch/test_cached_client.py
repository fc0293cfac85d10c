"""The cached client returns what the API server would return, even after failed watches."""

from __future__ import annotations

import tracemalloc
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Absent, Forbidden, Known, Unread
from hasteward.ports.context import EngineContext, Run
from hasteward.ports.kubernetes import (
    CONFIG_MAPS,
    PODS,
    ApiConflict,
    ApiForbidden,
    ApiNotFound,
    ApiUnavailable,
    Json,
    Page,
    Resource,
)
from hasteward.testing import Approval, FakeKubernetes, RecordingReporter, ToyEngine, VirtualClock
from hasteward_operator.watch.cache import Cache, CacheScope, ObjectKey
from hasteward_operator.watch.cached_client import CachedClient
from hasteward_testing.toy.engine import BOXES


class Site:
    """An API server, a cached client, and the changes that it has reported."""

    def __init__(self) -> None:
        self.clock = VirtualClock()
        self.api = FakeKubernetes(on_call=self._count)
        self.calls: list[str] = []
        self.fault: Callable[[str], None] = lambda _call: None
        self.reported: list[set[str]] = []
        self.client = CachedClient(
            self.api, self.clock, lambda changes: self.reported.append({change.name for change in changes})
        )

    def _count(self, call: str) -> None:
        self.calls.append(call)
        self.fault(call)

    def put(self, name: str, namespace: str = "db", **more: Any) -> None:
        self.api.add(CONFIG_MAPS, {"metadata": {"name": name, "namespace": namespace, **more}})

    def names(self, namespace: str = "db", labels: str = "") -> list[str]:
        rows = self.client.list(CONFIG_MAPS, namespace, labels=labels)
        return [row["metadata"]["name"] for row in rows]

    def fail(self, error: HastewardError, match: str) -> None:
        def fault(call: str) -> None:
            if match in call:
                raise error

        self.fault = fault

    def end_fault(self) -> None:
        self.fault = lambda _call: None


@pytest.fixture
def site() -> Site:
    return Site()


def test_only_the_first_list_sends_a_request(site: Site) -> None:
    site.put("b")
    site.put("a")
    assert site.names() == ["a", "b"]
    site.clock.sleep(2)
    site.calls.clear()

    assert site.names() == ["a", "b"]
    assert site.client.get(CONFIG_MAPS, "db", "a") == site.api.objects["configmaps", "db", "a"]
    assert site.calls == []


def test_later_changes_are_visible_and_reported(site: Site) -> None:
    site.put("a")
    site.put("b")
    assert site.names() == ["a", "b"]
    site.clock.sleep(1)
    assert site.reported == [], "the objects of the first list are not reported"

    site.put("c")
    site.api.remove(CONFIG_MAPS, "db", "a")
    site.api.patch(CONFIG_MAPS, "db", "b", {"data": {"k": "new"}})
    site.clock.sleep(1)

    assert site.names() == ["b", "c"]
    assert site.client.get(CONFIG_MAPS, "db", "b")["data"] == {"k": "new"}
    assert site.reported == [{"c"}, {"a"}, {"b"}]
    with pytest.raises(ApiNotFound):
        site.client.get(CONFIG_MAPS, "db", "a")


def test_every_caller_gets_a_copy(site: Site) -> None:
    site.put("a", labels={"x": "1"})
    site.client.list(CONFIG_MAPS, "")[0]["metadata"]["labels"]["x"] = "2"

    assert site.client.list(CONFIG_MAPS, "")[0]["metadata"]["labels"] == {"x": "1"}


def test_the_cache_for_all_namespaces_is_used_for_each(site: Site) -> None:
    site.put("a", "one")
    site.put("a", "two")
    assert site.names("") == ["a", "a"]
    site.calls.clear()

    assert [row["metadata"]["namespace"] for row in site.client.list(CONFIG_MAPS, "two")] == ["two"]
    assert site.names("three") == []
    assert site.calls == []


def test_the_api_server_evaluates_label_selectors(site: Site) -> None:
    site.put("a", labels={"app": "x"})
    site.put("b", labels={"app": "y"})
    site.put("c")
    assert site.names("", "app in (x,y)") == ["a", "b"]

    site.api.patch(CONFIG_MAPS, "db", "a", {"metadata": {"labels": {"app": "z"}}})
    site.api.patch(CONFIG_MAPS, "db", "c", {"metadata": {"labels": {"app": "x"}}})
    site.clock.sleep(1)

    assert site.names("", "app in (x,y)") == ["b", "c"]


def test_the_number_of_watches_is_limited(site: Site) -> None:
    for number in range(60):
        site.put(f"c{number}", labels={"n": str(number)})
        assert site.names("db", f"n={number}") == [f"c{number}"]
    site.calls.clear()

    site.clock.sleep(1)

    assert len(site.calls) == 50
    assert site.names("db", "n=59") == ["c59"], "from the API server"


def test_fields_that_only_kubectl_reads_are_not_cached(site: Site) -> None:
    applied = {"kubectl.kubernetes.io/last-applied-configuration": "x" * 1000, "mine": "yes"}
    site.put("a", annotations=applied, managedFields=[{"manager": "kubectl"}])

    (row,) = site.client.list(CONFIG_MAPS, "")

    assert row["metadata"]["annotations"] == {"mine": "yes"}
    assert "managedFields" not in row["metadata"]


@pytest.mark.parametrize(
    ("error", "reading"), [(ApiNotFound("no such kind"), Absent), (ApiForbidden("not allowed"), Forbidden)]
)
def test_a_kind_that_cannot_be_read_raises_the_same_error_until_it_can(
    site: Site, error: HastewardError, reading: type
) -> None:
    site.fail(error, "list boxes")
    assert isinstance(discovered(site), reading)
    site.calls.clear()
    assert isinstance(discovered(site), reading)
    assert (site.calls, site.client.synced) == ([], True), "the error is cached"

    site.end_fault()
    site.api.add(BOXES, {"metadata": {"name": "late", "namespace": "db"}})
    site.clock.sleep(35)

    assert discovered(site).value[0].cluster == ClusterRef("toy", "db", "late")
    assert site.reported == [{"late"}]

    site.fail(error, "boxes")
    site.clock.sleep(35)
    assert isinstance(discovered(site), reading), "it cannot be read again"
    assert site.reported == [{"late"}, {"late"}]
    assert site.client.problems == (error.message,)


def discovered(site: Site) -> Any:
    run = Run("a" * 16, datetime(2026, 1, 2, tzinfo=UTC))
    context = EngineContext(site.client, site.clock, RecordingReporter(), run, Approval())
    return ToyEngine().discover(context, "")


def test_the_hook_discover_works_with_it(site: Site) -> None:
    site.api.add(BOXES, {"metadata": {"name": "one", "namespace": "db"}})

    found = discovered(site)

    assert isinstance(found, Known)
    assert [each.cluster.name for each in found.value] == ["one"]


def test_a_failed_first_list_is_retried(site: Site) -> None:
    site.put("a")
    site.fail(ApiUnavailable("away"), "configmaps")
    with pytest.raises(ApiUnavailable):
        site.names()
    assert isinstance(discovered(site), Known | Unread)
    assert not site.client.synced

    site.clock.sleep(60)
    assert site.client.silent_for(site.clock.monotonic()) >= 60
    assert site.client.problems == ("away",)
    site.end_fault()
    site.clock.sleep(31)

    assert site.client.synced
    assert site.reported == [{"a"}]
    assert site.client.silent_for(site.clock.monotonic()) <= 1
    assert site.client.problems == ()


def test_while_the_api_server_is_unavailable_the_last_objects_are_returned(site: Site) -> None:
    site.put("a")
    site.names()
    site.fail(ApiUnavailable("away"), "")
    site.calls.clear()

    site.clock.sleep(3600)

    assert site.names() == ["a"]
    assert 120 <= len(site.calls) <= 240, "every 20 to 30 s"


def test_after_an_expired_version_a_list_finds_the_missed_changes(site: Site) -> None:
    site.put("a")
    site.put("b")
    site.names()
    site.fail(ApiUnavailable("away"), "watch")
    site.clock.sleep(5)
    site.api.remove(CONFIG_MAPS, "db", "a")
    site.put("c")
    site.api.compact()
    site.put("d")
    site.end_fault()

    site.clock.sleep(20)

    assert site.names() == ["b", "c", "d"]
    assert set().union(*site.reported) == {"a", "c", "d"}


def test_without_the_right_to_watch_the_objects_are_listed_repeatedly(site: Site) -> None:
    site.api.denied = {("watch", "configmaps")}
    site.put("a")
    assert site.names() == ["a"]
    site.clock.sleep(60)

    site.put("b")
    site.clock.sleep(31)

    assert site.names() == ["a", "b"]
    assert site.client.problems == ("not allowed to watch configmaps",)


def test_a_list_that_expires_between_two_pages_is_repeated(site: Site) -> None:
    for number in range(1200):
        site.put(f"c{number:04}")
    begun = []

    def forget(call: str) -> None:
        begun.append(call)
        if len(begun) == 2:
            site.put("later")
            site.api.compact()

    site.fault = forget
    with pytest.raises(ApiConflict):
        site.names()
    site.clock.sleep(2)

    assert len(site.names()) == 1201


class InvalidEvents(FakeKubernetes):
    """An API server whose watches return invalid events."""

    events: list[Any]

    def watch(
        self, resource: Resource, namespace: str, *, since: str, seconds: int, labels: str = ""
    ) -> Iterator[Json]:
        yield from self.events
        yield from super().watch(resource, namespace, since=since, seconds=seconds, labels=labels)


@pytest.mark.parametrize(
    "event",
    [
        {},
        {"type": "ADDED"},
        {"type": "ADDED", "object": None},
        {"type": "ADDED", "object": "x"},
        {"type": "ADDED", "object": {"metadata": None}},
        {"type": "MODIFIED", "object": {"metadata": {"resourceVersion": "7"}}},
        {"type": "DELETED", "object": {"metadata": {"name": "a"}}},
        {"type": "EXPLODED", "object": {"metadata": {"name": "a", "resourceVersion": "7"}}},
    ],
)
def test_after_an_invalid_event_the_objects_are_listed_again(event: Json) -> None:
    clock, api = VirtualClock(), InvalidEvents()
    api.events = [event]
    api.add(CONFIG_MAPS, {"metadata": {"name": "a", "namespace": "db"}})
    client = CachedClient(api, clock)
    client.list(CONFIG_MAPS, "")
    clock.sleep(1)
    assert "unexpected event" in client.problems[0]

    api.remove(CONFIG_MAPS, "db", "a")
    clock.sleep(5)

    assert client.list(CONFIG_MAPS, "") == []


def test_a_lost_event_is_corrected_within_an_hour(site: Site) -> None:
    site.put("a")
    site.names()
    site.clock.sleep(2)
    site.put("b")
    site.api.history.clear()

    site.clock.sleep(3601)

    assert site.names() == ["a", "b"]


def test_a_closed_client_sends_no_requests(site: Site) -> None:
    site.names()
    site.client.close()
    site.calls.clear()

    site.clock.sleep(100)

    assert site.calls == []


def test_a_watch_reports_changes_until_the_server_ends_it(site: Site) -> None:
    clock = VirtualClock()
    api = FakeKubernetes(clock=clock)
    reported: list[frozenset[ObjectKey]] = []
    cache = Cache(api, clock, CacheScope(PODS, "db"), reported.append, watch_seconds=55)
    assert cache.list("") == []
    clock.after(10, lambda: api.add(PODS, {"metadata": {"name": "p", "namespace": "db"}}))

    cache.follow()

    assert 33 <= clock.monotonic() <= 55
    assert reported == [frozenset({ObjectKey(PODS, "db", "p")})]
    assert replace(cache.scope, namespace="") == CacheScope(PODS, "")


class Many(FakeKubernetes):
    """An API server with ten thousand clusters, which are created on demand to save memory."""

    def pages(self, resource: Resource, namespace: str, *, labels: str = "") -> Iterator[Page]:
        spec = {"instances": 3, "storage": {"size": "10Gi"}, "parameters": {"a": "b" * 500}}
        status = {"conditions": [{"type": "Ready", "status": "True", "message": "m" * 100}] * 4}
        fields = [{"manager": "m", "fieldsV1": {f"f:{n}": {} for n in range(100)}}]
        for number in range(10_000):
            meta = {"name": f"pg-{number}", "namespace": f"n{number % 100}", "managedFields": fields}
            yield Page([{"metadata": meta, "spec": spec, "status": status}], "1")


def test_ten_thousand_objects_need_little_memory() -> None:
    cache = Cache(Many(), VirtualClock(), CacheScope(CONFIG_MAPS, ""), lambda _: None, watch_seconds=55)

    tracemalloc.start()
    try:
        cache.follow()
        used = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()

    assert len(cache.list("n7")) == 100
    assert used < 25e6, f"{used / 1e6:.0f} MB"
