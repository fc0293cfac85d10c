"""An in-memory API server. Objects behave as on a real one; programs in pods are Python functions."""

from __future__ import annotations

import bisect
import contextlib
import copy
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from hasteward.domain.errors import InvalidInput
from hasteward.ports.kubernetes import (
    PODS,
    ApiConflict,
    ApiForbidden,
    ApiNotFound,
    ExecStream,
    Json,
    Page,
    PodRef,
    Resource,
)
from hasteward_testing.clock import VirtualClock
from hasteward_testing.faults import no_fault
from hasteward_testing.selectors import Match, parse
from hasteward_testing.streams import FakeExec, Loss, Program, Result, StreamFault, fault_of

__all__ = ["FakeKubernetes", "Loss", "Program", "Result", "StreamFault"]

Key = tuple[str, str, str]
_LOGS = Resource("", "v1", "pods/log")
#: objects per page, as the real client requests them
_PAGE_SIZE = 500
Keys = list[Key]


def _silent_program(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
    """Succeed without output, whatever the command. This is the default `program`."""
    del pod, argv, stdin
    return Result()


@dataclass(frozen=True, slots=True)
class _Change:
    """A change of an object, for watches."""

    version: int
    key: Key
    before: Json | None
    now: Json | None

    def seen_by(self, matches: Match) -> tuple[str, Json] | None:
        """Return the type and object of the event that a watch with this selector gets, or None.

        An object that no longer matches the selector is reported as deleted.
        """
        old = self.before if self.before and matches(_labels(self.before)) else None
        new = self.now if self.now and matches(_labels(self.now)) else None
        if new is not None:
            return ("MODIFIED" if old else "ADDED"), new
        if old is not None:
            last = copy.deepcopy(old)
            last["metadata"]["resourceVersion"] = str(self.version)
            return "DELETED", last
        return None


@dataclass(slots=True)
class FakeKubernetes:
    """Implements `Kubernetes`. `program` answers every exec; it is called with the pod, the command without
    its wrapper, and all of stdin.

    `on_call` is called with the name of every call (``get pods``, ``exec``, ``exec.receive``) and may raise.
    `denied` is a set of (verb, plural) that are forbidden. Once a pod was added, an exec in an unknown pod
    raises ApiNotFound, and one in an unknown container is refused; without any pods, every exec works. A
    watch lasts for the requested time on `clock`; without a clock it ends after the last event. With
    `kubelet`, new pods are running at once. `admission` says why a new object is forbidden, "" if it is not.
    """

    program: Program = _silent_program
    on_call: Callable[[str], None] = no_fault
    faults: list[StreamFault] = field(default_factory=list)
    denied: set[tuple[str, str]] = field(default_factory=set)
    objects: dict[Key, Json] = field(default_factory=dict)
    logs: dict[tuple[str, str, bool], str] = field(default_factory=dict)
    writes: list[str] = field(default_factory=list)
    version: int = 0
    clock: VirtualClock | None = None
    history: list[_Change] = field(default_factory=list)
    forgotten: int = 0
    execs: int = 0
    kubelet: bool = False
    admission: Callable[[Resource, Mapping[str, Any]], str] = lambda _resource, _body: ""

    # -- changes by other clients ------------------------------------------------------------------------

    def add(self, resource: Resource, body: Json) -> None:
        """Create or replace an object, as another client would."""
        meta = body["metadata"]
        self._store((resource.title, meta.get("namespace", ""), meta["name"]), body)

    def remove(self, resource: Resource, namespace: str, name: str) -> None:
        """Delete an object, as another client would."""
        self._drop((resource.title, namespace, name))

    def compact(self) -> None:
        """Forget all events, so that watches with an older resourceVersion expire."""
        self.forgotten = self.version

    # -- the port ----------------------------------------------------------------------------------------

    def get(self, resource: Resource, namespace: str, name: str) -> Json:
        """Read one object."""
        self._begin_request("get", resource)
        return copy.deepcopy(self._current(resource, namespace, name))

    def list(self, resource: Resource, namespace: str, *, labels: str = "") -> list[Json]:
        """Return the objects that match the label selector, ordered by namespace and name."""
        self._begin_request("list", resource)
        return [copy.deepcopy(self.objects[key]) for key in self._matching_keys(resource, namespace, labels)]

    def pages(self, resource: Resource, namespace: str, *, labels: str = "") -> Iterator[Page]:
        """Yield the matching objects in pages, as they were when the first page was requested.

        Raises ApiConflict if `compact` has expired that version before a later page.
        """
        items = self.list(resource, namespace, labels=labels)
        version = self.version
        yield Page(items[:_PAGE_SIZE], str(version))
        for start in range(_PAGE_SIZE, len(items), _PAGE_SIZE):
            self._begin_request("list", resource)
            if version < self.forgotten:
                raise ApiConflict(f"{version} is too old", code="kubernetes.expired")
            yield Page(items[start : start + _PAGE_SIZE], str(version))

    def create(self, resource: Resource, namespace: str, body: Mapping[str, Any]) -> Json:
        """Create an object; ApiConflict if it exists."""
        FakeKubernetes.try_create(self, resource, namespace, body)
        name = body["metadata"]["name"]
        key = (resource.title, namespace, name)
        self.writes.append(f"create {resource.plural} {name}")
        if self.kubelet and resource == PODS:
            body = {**body, "status": {"phase": "Running"}}
        return self._store(key, body)

    def try_create(self, resource: Resource, namespace: str, body: Mapping[str, Any]) -> None:
        """Raise what `create` would, also for quotas and policies, but create nothing (``dryRun=All``)."""
        self._begin_request("create", resource)
        name = body["metadata"]["name"]
        if (resource.title, namespace, name) in self.objects:
            raise ApiConflict(f"{resource.plural} {name} exists", code="kubernetes.already_exists")
        if objection := self.admission(resource, body):
            raise ApiForbidden(f"the API server's policy does not allow to create {name}: {objection}")

    def replace(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        """Replace an object; ApiConflict if the resourceVersion is not the current one."""
        self._begin_request("replace", resource)
        current = self._current(resource, namespace, name)
        if body["metadata"].get("resourceVersion") != current["metadata"]["resourceVersion"]:
            raise ApiConflict(f"{resource.plural} {name} was changed meanwhile")
        return self._update("replace", resource, namespace, name, body)

    def patch(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        """Apply a merge patch; a resourceVersion in it must be the current one."""
        self._begin_request("patch", resource)
        current = self._current(resource, namespace, name)
        expected = (body.get("metadata") or {}).get("resourceVersion")
        if expected not in {None, current["metadata"]["resourceVersion"]}:
            raise ApiConflict(f"{resource.plural} {name} was changed meanwhile")
        return self._update("patch", resource, namespace, name, _merge_patch(current, body))

    def delete(
        self,
        resource: Resource,
        namespace: str,
        name: str,
        *,
        grace: int | None = None,
        orphan: bool = False,
    ) -> None:
        """Delete an object. `grace` must not be 0, because the processes could then still be running.

        Owned objects are kept in any case: there is no garbage collector.
        """
        del orphan
        assert grace != 0
        self._begin_request("delete", resource)
        self._current(resource, namespace, name)
        self.writes.append(f"delete {resource.plural} {name}")
        self._drop((resource.title, namespace, name))

    def watch(
        self, resource: Resource, namespace: str, *, since: str, seconds: int, labels: str = ""
    ) -> Iterator[Json]:
        """Return the events after resourceVersion `since`, and those of the next `seconds` of virtual
        time.
        """
        self._begin_request("watch", resource)
        assert seconds > 0
        if since and int(since) < self.forgotten:
            raise ApiConflict(f"{since} is too old", code="kubernetes.expired")
        return self._events(resource, namespace, since, seconds, labels)

    def log(self, pod: PodRef, *, previous: bool = False, lines: int = 500) -> str:
        """Return the last lines of the container's entry in `logs`; "" if there is none."""
        self._begin_request("get", _LOGS)
        self._current(PODS, pod.namespace, pod.name)
        text = self.logs.get((pod.name, pod.container, previous), "")
        return "".join(text.splitlines(keepends=True)[-lines:])

    def may(
        self,
        verb: str,
        resource: Resource,
        namespace: str,  # noqa: ARG002  one answer for all namespaces
        subresource: str = "",
        *,
        name: str = "",
    ) -> bool:
        """Answer a permission check: everything is allowed that is not in `denied`."""
        self.on_call(f"may {verb} {resource.plural} {name}".rstrip())
        kind = f"{resource.plural}/{subresource}" if subresource else resource.plural
        return (verb, kind) not in self.denied

    @contextlib.contextmanager
    def exec(
        self, pod: PodRef, argv: Sequence[str], *, stdin: bool, stall_seconds: float
    ) -> Iterator[ExecStream]:
        """Run the command with the fake `program`, and yield its stream with any matching fault applied."""
        self.on_call("exec")
        assert stall_seconds > 0
        self._require_permission("get", "pods/exec")
        self._require_permission("create", "pods/exec")
        self._require_container(pod)
        self.execs += 1
        fault = fault_of(self.faults, argv, self.execs)
        stream = FakeExec(self.program, pod, argv, stdin=stdin, fault=fault, on_call=self.on_call)
        try:
            yield stream
        finally:
            stream.leave()

    # -- internals ---------------------------------------------------------------------------------------

    def _begin_request(self, verb: str, resource: Resource) -> None:
        """Report a request to `on_call`, which may inject a failure, and check that it is permitted."""
        self.on_call(f"{verb} {resource.plural}")
        self._require_permission("update" if verb == "replace" else verb, resource.plural)

    def _require_permission(self, verb: str, plural: str) -> None:
        if (verb, plural) in self.denied:
            raise ApiForbidden(f"not allowed to {verb} {plural}", hint=f"grant: {verb} {plural}")

    def _require_container(self, pod: PodRef) -> None:
        """Raise the error of a real exec if the pod or its container does not exist.

        A test that has added no pods at all may exec anywhere.
        """
        if not any(kind == PODS.title for kind, _, _ in self.objects.copy()):
            return
        body = self.objects.get((PODS.title, pod.namespace, pod.name))
        if body is None:
            raise ApiNotFound(f"pod {pod} does not exist")
        spec = body.get("spec") or {}
        containers = [container["name"] for container in spec.get("containers") or []]
        if containers and pod.container not in containers:
            raise InvalidInput(f"pod {pod} has no container {pod.container}", code="kubernetes.exec_refused")

    def _current(self, resource: Resource, namespace: str, name: str) -> Json:
        """Return the stored object itself, not a copy. Raises ApiNotFound if there is none."""
        try:
            return self.objects[_parent(resource).title, namespace, name]
        except KeyError:
            raise ApiNotFound(f"{resource.plural} {namespace}/{name} does not exist") from None

    def _matching_keys(self, resource: Resource, namespace: str, labels: str) -> Keys:
        """Return the sorted keys of the objects that match the selector. An empty `namespace` means all."""
        matches = parse(labels)
        return sorted(
            key
            for key, body in self.objects.copy().items()
            if _is_in_scope(key, resource, namespace) and matches(_labels(body))
        )

    def _update(
        self, verb: str, resource: Resource, namespace: str, name: str, wanted: Mapping[str, Any]
    ) -> Json:
        """Update an object or one subresource of it, but keep the fields that the server owns.

        An update without changes makes no new resourceVersion.
        """
        key = (_parent(resource).title, namespace, name)
        current = self.objects[key]
        _, _, subresource = resource.plural.partition("/")
        if subresource:
            new = {**current, subresource: wanted.get(subresource)}
        else:
            new = dict(wanted)
        server_fields = {owned: current["metadata"][owned] for owned in ("uid", "resourceVersion", "name")}
        new["metadata"] = new["metadata"] | server_fields
        self.writes.append(f"{verb} {resource.plural} {name}")
        if new == current:
            return copy.deepcopy(current)
        return self._store(key, new)

    def _store(self, key: Key, body: Mapping[str, Any]) -> Json:
        """Store a copy of the object with a uid and a new resourceVersion, and record that for watches."""
        self.version += 1
        old = self.objects.get(key)
        stored: Json = copy.deepcopy(dict(body))
        meta = stored.setdefault("metadata", {})
        _, namespace, _ = key
        if namespace:
            meta["namespace"] = namespace
        uid = old["metadata"]["uid"] if old else str(uuid.uuid5(uuid.NAMESPACE_URL, f"{key} {self.version}"))
        meta["uid"] = uid
        meta["resourceVersion"] = str(self.version)
        self.objects[key] = stored
        self.history.append(_Change(self.version, key, old, stored))
        return copy.deepcopy(stored)

    def _drop(self, key: Key) -> None:
        """Remove an object, and record that for watches."""
        self.version += 1
        self.history.append(_Change(self.version, key, self.objects.pop(key), None))

    def _events(
        self, resource: Resource, namespace: str, since: str, seconds: int, labels: str
    ) -> Iterator[Json]:
        """Yield the events of a watch, advancing the virtual clock second by second.

        Without `since`, the watch begins with an ADDED event for every existing object.
        """
        matches = parse(labels)
        seen_version = int(since or self.version)
        if not since:
            for key in self._matching_keys(resource, namespace, labels):
                yield self._event("ADDED", self.objects[key])
        seconds_left = seconds if self.clock is not None else 0
        while True:
            first_unseen = bisect.bisect_right(self.history, seen_version, key=lambda change: change.version)
            for change in self.history[first_unseen:]:
                seen_version = change.version
                if not _is_in_scope(change.key, resource, namespace):
                    continue
                event = change.seen_by(matches)
                if event is not None:
                    yield self._event(*event)
            if not seconds_left or self.clock is None:
                return
            self.clock.sleep(1)
            seconds_left -= 1

    def _event(self, kind: str, body: Json) -> Json:
        """Build one watch event. `on_call` can inject a failure before each."""
        self.on_call("watch.event")
        return {"type": kind, "object": copy.deepcopy(body)}


def _is_in_scope(key: Key, resource: Resource, namespace: str) -> bool:
    """Whether the object with this key is of this kind and in `namespace`; "" means any namespace."""
    kind, object_namespace, _ = key
    return kind == resource.title and namespace in {"", object_namespace}


def _labels(body: Json) -> dict[str, str]:
    return body["metadata"].get("labels") or {}


def _parent(resource: Resource) -> Resource:
    """Return the resource that a subresource (``clusters/status``) belongs to; any other is unchanged."""
    return replace(resource, plural=resource.plural.partition("/")[0])


def _merge_patch(current: Any, patch: Any) -> Any:
    """Apply a JSON merge patch: objects are merged, null deletes a key, and other values replace."""
    if not isinstance(patch, Mapping):
        return patch
    merged = dict(current) if isinstance(current, Mapping) else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = _merge_patch(merged.get(key), value)
    return merged
