"""Write Kubernetes Events on the objects of clusters and repositories."""

from __future__ import annotations

import hashlib

from hasteward.domain.errors import HastewardError
from hasteward.ports.context import Clock
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import EVENTS, ApiConflict, ApiNotFound, Json, Kubernetes, Resource
from hasteward_operator.policies.kinds import OBJECTS, POLICIES, REPOSITORIES

_COMPONENT = "hasteward"
#: maximum lengths in characters, as the API server allows
_MAX_REASON = 128
_MAX_MESSAGE = 1024
_MAX_NAME = 200
_ATTEMPTS = 3


class EventWriter:
    """Writes Kubernetes Events. `instance` identifies this replica. `api` must not use a cache."""

    def __init__(self, api: Kubernetes, clock: Clock, instance: str) -> None:
        #: why the last Event could not be written; "" if it was written
        self.problem = ""
        self._api = api
        self._clock = clock
        self._instance = instance
        #: the kind of each resource; ours are preset, because the operator may not get such objects to ask
        self._kinds: dict[Resource, str] = {
            POLICIES: "BackupPolicy",
            REPOSITORIES: "BackupRepository",
            **OBJECTS,
        }

    def record(self, about: ClusterObject, reason: str, message: str, *, warning: bool = False) -> None:
        """Write an Event. If it exists, increase its count. Never raises, so that no run fails because of it.

        `reason` is a word in CamelCase. `message` is converted to one line without control characters.
        """
        event = {
            "type": "Warning" if warning else "Normal",
            "reason": reason[:_MAX_REASON],
            "message": _one_line(message),
        }
        # the name is derived from the content, so that the same Event is found even after a restart
        content = "\0".join((about.resource.title, about.uid, *event.values()))
        digest = hashlib.sha256(content.encode()).hexdigest()[:16]
        name = f"{about.name[:_MAX_NAME].rstrip('.-')}.{digest}"
        try:
            self._write(about, name, event)
        except ApiNotFound:
            # the object or its namespace was deleted
            self.problem = ""
        except HastewardError as error:
            self.problem = "" if "being terminated" in error.message else error.message
        else:
            self.problem = ""

    def _write(self, about: ClusterObject, name: str, event: Json) -> None:
        """Create the Event, or increase the count of the existing one."""
        namespace = about.namespace or "default"
        now = self._clock.now().strftime("%Y-%m-%dT%H:%M:%SZ")
        for _ in range(_ATTEMPTS):
            try:
                self._api.create(EVENTS, namespace, self._new_event_body(about, namespace, name, now) | event)
            except ApiConflict:
                try:
                    self._increase_count(namespace, name, now)
                except ApiConflict, ApiNotFound:
                    # another replica has changed it, or it has just expired
                    continue
            return

    def _increase_count(self, namespace: str, name: str, now: str) -> None:
        """Record that an Event has occurred again. Raises ApiConflict if it was changed meanwhile."""
        existing = self._api.get(EVENTS, namespace, name)
        count = existing.get("count")
        change = {
            "metadata": {"resourceVersion": existing["metadata"]["resourceVersion"]},
            "count": (count if isinstance(count, int) else 1) + 1,
            "lastTimestamp": now,
        }
        self._api.patch(EVENTS, namespace, name, change)

    def _new_event_body(self, about: ClusterObject, namespace: str, name: str, now: str) -> Json:
        """Return the manifest of an Event on the object `about`, without its type, reason and message."""
        resource = about.resource
        return {
            "apiVersion": "v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": namespace},
            "involvedObject": {
                "apiVersion": f"{resource.group}/{resource.version}" if resource.group else resource.version,
                "kind": self._kind(about),
                "namespace": about.namespace,
                "name": about.name,
                "uid": about.uid,
                "resourceVersion": about.version,
            },
            "source": {"component": _COMPONENT},
            "reportingComponent": _COMPONENT,
            "reportingInstance": self._instance,
            "firstTimestamp": now,
            "lastTimestamp": now,
            "count": 1,
        }

    def _kind(self, about: ClusterObject) -> str:
        """Return the object's kind, by which `kubectl describe` finds Events.

        It is read once per resource.
        """
        if about.resource not in self._kinds:
            body = self._api.get(about.resource, about.namespace, about.name)
            self._kinds[about.resource] = str(body.get("kind") or about.resource.plural)
        return self._kinds[about.resource]


def _one_line(text: str) -> str:
    """Convert a text to one line of limited length.

    Unprintable characters, such as terminal escapes and bidirectional controls, are replaced.
    """
    line = " ".join(text.split())
    line = "".join(char if char.isprintable() else "\N{REPLACEMENT CHARACTER}" for char in line)
    return line if len(line) <= _MAX_MESSAGE else f"{line[: _MAX_MESSAGE - 1]}…"
