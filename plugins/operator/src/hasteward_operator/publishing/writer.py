"""Write the operator's log, Events and annotations."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import PhaseStarted, StepDone, Warned
from hasteward.ports.context import Reporter
from hasteward.ports.discovery import ClusterObject, FoundCluster
from hasteward.ports.kubernetes import ApiNotFound, Kubernetes
from hasteward_monitoring.scheduling.tasks import Subject
from hasteward_operator.clusters import ManagedCluster
from hasteward_operator.outcomes import (
    EventText,
)
from hasteward_operator.policies.kinds import POLICIES
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.publishing.events import EventWriter
from hasteward_operator.publishing.outbox import Outbox, WriteFailure


class StatusWriter:
    """Writes the log and Events at once, and everything else in `flush`, so that no task waits for a write.

    No method raises. Up to `at_once` writes are sent at the same time.
    """

    def __init__(self, api: Kubernetes, events: EventWriter, reporter: Reporter, at_once: int) -> None:
        self._api = api
        self._events = events
        self._reporter = reporter
        #: the writes by their purpose and subject; the purpose ``status`` writes the subject's own object
        self._outbox: Outbox[tuple[str, Subject]] = Outbox(at_once)
        #: the annotations that are not written yet, without their prefix; None removes one
        self._pending_annotations: dict[ClusterRef, dict[str, str | None]] = {}

    def later(self, purpose: str, subject: Subject, act: Callable[[], None]) -> None:
        """Queue the API write `act`, which `flush` calls and retries until it raises no Api* error.

        A later write with the same purpose and subject replaces it.
        """
        self._outbox.put((purpose, subject), act)

    def flush(self, now: datetime, proceed: Callable[[], bool]) -> list[Subject]:
        """Send the queued writes, a few at a time.

        When `proceed` returns false, the rest stays queued. Return the clusters and repositories whose status
        write has begun or ceased to fail.
        """
        changed = self._outbox.flush(now, proceed)
        for purpose, subject in changed:
            if failure := self._outbox.failures.get((purpose, subject)):
                #: The operator has a problem of its own, such as a write that fails.
                self.problem(f"{subject}: {failure.message}")
        return [subject for purpose, subject in changed if purpose == "status"]

    def unwritten(self, subject: Subject) -> WriteFailure | None:
        """Return why a cluster's annotations or a repository's status cannot be written; None if they can."""
        return self._outbox.failures.get(("status", subject))

    def is_pending(self, cluster: ClusterRef, annotation: str) -> bool:
        """Whether a change of this annotation, named without its prefix, has yet to be written."""
        return annotation in self._pending_annotations.get(cluster, {})

    def forget(self, cluster: ClusterRef) -> None:
        """Drop the pending annotations of a cluster that is no longer managed."""
        self._outbox.drop(("status", cluster))
        self._pending_annotations.pop(cluster, None)

    def phase(self, name: str, text: str) -> None:
        """Log that some work has begun."""
        self._reporter.emit(PhaseStarted(name, text))

    def problem(self, text: str) -> None:
        """Log a problem that is not about a single cluster."""
        self._reporter.emit(Warned("operator.problem", text))

    def cluster_event(self, managed: ManagedCluster, event: EventText) -> None:
        """Log an Event, and write it to the cluster's object."""
        self.event(managed.found.cluster, managed.found.declared_by, event)

    def event(self, subject: Subject, about: ClusterObject | None, event: EventText) -> None:
        """Log an Event, and write it to the subject's Kubernetes object `about`, unless that is None."""
        text = f"{subject}: {event.message}"
        self._reporter.emit(Warned(event.reason, text) if event.warning else StepDone(event.reason, text))
        if about:
            # A policy has many clusters, so its Event must say which one it is about.
            message = text if about.resource == POLICIES else event.message
            self._events.record(about, event.reason, message, warning=event.warning)

    def annotate(self, discovered: FoundCluster, changes: Mapping[str, str | None]) -> None:
        """Queue changes of a cluster's annotations. The names have no prefix; None removes an annotation."""
        if discovered.declared_by:
            self._pending_annotations.setdefault(discovered.cluster, {}).update(changes)
            self.later(
                "status",
                discovered.cluster,
                partial(self._write_annotations, discovered.cluster, discovered.declared_by),
            )

    def _write_annotations(self, cluster: ClusterRef, target: ClusterObject) -> None:
        """Write the queued annotations to a cluster's object. They stay queued if the request fails."""
        annotations = {
            PREFIX + name: text for name, text in self._pending_annotations.get(cluster, {}).items()
        }
        with contextlib.suppress(ApiNotFound):  # the cluster was deleted
            self._api.patch(
                target.resource, target.namespace, target.name, {"metadata": {"annotations": annotations}}
            )
        self._pending_annotations.pop(cluster, None)
