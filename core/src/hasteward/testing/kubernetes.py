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
from hasteward.testing.clock import VirtualClock
from hasteward.testing.faults import no_fault
from hasteward.testing.selectors import Match, parse
from hasteward.testing.streams import FakeExec, Loss, Program, Result, StreamFault, fault_of

__all__ = ["FakeKubernetes", "Loss", "Program", "Result", "StreamFault"]

Key = tuple[str, str, str]
_LOGS = Resource("", "v1", "pods/log")
#: objects per page, as the real client requests them
_PAGE = 500
Keys = list[Key]


def _nobody(pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
    """The default program: succeeds without output."""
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
        """The event for a watch with this selector. If the object no longer matches, it is reported as
        deleted.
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

    program: Program = _nobody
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
        self._call("get", resource)
        return copy.deepcopy(self._current(resource, namespace, name))

    def list(self, resource: Resource, namespace: str, *, labels: str = "") -> list[Json]:
        """Matching objects, ordered by namespace and name."""
        self._call("list", resource)
        return [copy.deepcopy(self.objects[key]) for key in self._matching(resource, namespace, labels)]

    def pages(self, resource: Resource, namespace: str, *, labels: str = "") -> Iterator[Page]:
        """The same in pages, as it was when the first one was requested."""
        items, version = self.list(resource, namespace, labels=labels), self.version
        yield Page(items[:_PAGE], str(version))
        for start in range(_PAGE, len(items), _PAGE):
            self._call("list", resource)
            if version < self.forgotten:
                raise ApiConflict(f"{version} is too old", code="kubernetes.expired")
            yield Page(items[start : start + _PAGE], str(version))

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
        self._call("create", resource)
        name = body["metadata"]["name"]
        if (resource.title, namespace, name) in self.objects:
            raise ApiConflict(f"{resource.plural} {name} exists", code="kubernetes.already_exists")
        if objection := self.admission(resource, body):
            raise ApiForbidden(f"the API server's policy does not allow to create {name}: {objection}")

    def replace(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        """Replace an object; ApiConflict if the resourceVersion is not the current one."""
        self._call("replace", resource)
        current = self._current(resource, namespace, name)
        if body["metadata"].get("resourceVersion") != current["metadata"]["resourceVersion"]:
            raise ApiConflict(f"{resource.plural} {name} was changed meanwhile")
        return self._write("replace", resource, (namespace, name), body)

    def patch(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        """Apply a merge patch; a resourceVersion in it must be the current one."""
        self._call("patch", resource)
        current = self._current(resource, namespace, name)
        expected = (body.get("metadata") or {}).get("resourceVersion")
        if expected not in {None, current["metadata"]["resourceVersion"]}:
            raise ApiConflict(f"{resource.plural} {name} was changed meanwhile")
        return self._write("patch", resource, (namespace, name), _merge(current, body))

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
        self._call("delete", resource)
        self._current(resource, namespace, name)
        self.writes.append(f"delete {resource.plural} {name}")
        self._drop((resource.title, namespace, name))

    def watch(
        self, resource: Resource, namespace: str, *, since: str, seconds: int, labels: str = ""
    ) -> Iterator[Json]:
        """The events after `since`, and those that happen while virtual time passes."""
        self._call("watch", resource)
        assert seconds > 0
        if since and int(since) < self.forgotten:
            raise ApiConflict(f"{since} is too old", code="kubernetes.expired")
        return self._events(resource, namespace, since, seconds, labels)

    def log(self, pod: PodRef, *, previous: bool = False, lines: int = 500) -> str:
        """The last lines of the container's entry in `logs`; "" if there is none."""
        self._call("get", _LOGS)
        self._current(PODS, pod.namespace, pod.name)
        said = self.logs.get((pod.name, pod.container, previous), "")
        return "".join(said.splitlines(keepends=True)[-lines:])

    def may(
        self,
        verb: str,
        resource: Resource,
        namespace: str,  # noqa: ARG002  one answer for all namespaces
        subresource: str = "",
        *,
        name: str = "",
    ) -> bool:
        """Whether the right is not in `denied`."""
        self.on_call(f"may {verb} {resource.plural} {name}".rstrip())
        kind = f"{resource.plural}/{subresource}" if subresource else resource.plural
        return (verb, kind) not in self.denied

    @contextlib.contextmanager
    def exec(
        self, pod: PodRef, argv: Sequence[str], *, stdin: bool, stall_seconds: float
    ) -> Iterator[ExecStream]:
        """Run `program`."""
        self.on_call("exec")
        assert stall_seconds > 0
        self._check("get", "pods/exec")
        self._check("create", "pods/exec")
        self._check_container(pod)
        self.execs += 1
        fault = fault_of(self.faults, argv, self.execs)
        stream = FakeExec(self.program, pod, argv, stdin=stdin, fault=fault, on_call=self.on_call)
        try:
            yield stream
        finally:
            stream.leave()

    # -- internals ---------------------------------------------------------------------------------------

    def _call(self, verb: str, resource: Resource) -> None:
        self.on_call(f"{verb} {resource.plural}")
        self._check("update" if verb == "replace" else verb, resource.plural)

    def _check(self, verb: str, what: str) -> None:
        if (verb, what) in self.denied:
            raise ApiForbidden(f"not allowed to {verb} {what}", hint=f"grant: {verb} {what}")

    def _check_container(self, pod: PodRef) -> None:
        if not any(key[0] == PODS.title for key in self.objects):
            return
        found = self.objects.get((PODS.title, pod.namespace, pod.name))
        if found is None:
            raise ApiNotFound(f"pod {pod} does not exist")
        containers = [each["name"] for each in (found.get("spec") or {}).get("containers") or []]
        if containers and pod.container not in containers:
            raise InvalidInput(f"pod {pod} has no container {pod.container}", code="kubernetes.exec_refused")

    def _current(self, resource: Resource, namespace: str, name: str) -> Json:
        try:
            return self.objects[_parent(resource).title, namespace, name]
        except KeyError:
            raise ApiNotFound(f"{resource.plural} {namespace}/{name} does not exist") from None

    def _matching(self, resource: Resource, namespace: str, labels: str) -> Keys:
        matches = parse(labels)
        return sorted(
            key
            for key, body in self.objects.items()
            if key[0] == resource.title and namespace in {"", key[1]} and matches(_labels(body))
        )

    def _write(
        self, verb: str, resource: Resource, where: tuple[str, str], wanted: Mapping[str, Any]
    ) -> Json:
        """Store an object, but keep the fields that the server owns. An update without changes
        has no effect.
        """
        key = (_parent(resource).title, *where)
        current = self.objects[key]
        _, _, subresource = resource.plural.partition("/")
        new = current | {subresource: wanted.get(subresource)} if subresource else dict(wanted)
        new["metadata"] = new["metadata"] | {
            name: current["metadata"][name] for name in ("uid", "resourceVersion", "name")
        }
        self.writes.append(f"{verb} {resource.plural} {where[1]}")
        return copy.deepcopy(current) if new == current else self._store(key, new)

    def _store(self, key: Key, body: Mapping[str, Any]) -> Json:
        self.version += 1
        old = self.objects.get(key)
        kept: Json = copy.deepcopy(dict(body))
        meta = kept.setdefault("metadata", {})
        if key[1]:
            meta["namespace"] = key[1]
        uid = old["metadata"]["uid"] if old else str(uuid.uuid5(uuid.NAMESPACE_URL, f"{key} {self.version}"))
        meta["uid"] = uid
        meta["resourceVersion"] = str(self.version)
        self.objects[key] = kept
        self.history.append(_Change(self.version, key, old, kept))
        return copy.deepcopy(kept)

    def _drop(self, key: Key) -> None:
        self.version += 1
        self.history.append(_Change(self.version, key, self.objects.pop(key), None))

    def _events(
        self, resource: Resource, namespace: str, since: str, seconds: int, labels: str
    ) -> Iterator[Json]:
        matches = parse(labels)
        seen = int(since or self.version)
        if not since:
            for key in self._matching(resource, namespace, labels):
                yield self._event("ADDED", self.objects[key])
        left = seconds if self.clock is not None else 0
        while True:
            new = bisect.bisect_right(self.history, seen, key=lambda each: each.version)
            for each in self.history[new:]:
                seen = each.version
                mine = each.key[0] == resource.title and namespace in {"", each.key[1]}
                if mine and (event := each.seen_by(matches)) is not None:
                    yield self._event(*event)
            if not left or self.clock is None:
                return
            self.clock.sleep(1)
            left -= 1

    def _event(self, kind: str, body: Json) -> Json:
        self.on_call("watch.event")
        return {"type": kind, "object": copy.deepcopy(body)}


def _labels(body: Json) -> dict[str, str]:
    return body["metadata"].get("labels") or {}


def _parent(resource: Resource) -> Resource:
    """The kind of the object that a subresource (``clusters/status``) belongs to."""
    return replace(resource, plural=resource.plural.partition("/")[0])


def _merge(current: Any, patch: Any) -> Any:
    if not isinstance(patch, Mapping):
        return patch
    merged = dict(current) if isinstance(current, Mapping) else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = _merge(merged.get(key), value)
    return merged
