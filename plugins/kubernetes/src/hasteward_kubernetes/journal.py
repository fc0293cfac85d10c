"""The ConfigMap that has the journal of a repair. Every write checks its resourceVersion.

The key ``journal`` has the document, and ``held`` says why an undo has kept a fence. The annotation
``resumed-by`` names the last run that has taken the journal over.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.suggestion import kubectl
from hasteward.pipelines.common.journal import has_only_postponed, records_in
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import CONFIG_MAPS, ApiConflict, ApiNotFound, Json, Kubernetes
from hasteward.ports.site import JournalConflict, JournalContent

_KEY = "journal"
_HELD = "held"
_RESUMED_BY = "hasteward.prplanit.com/resumed-by"


class ConfigMapStore:
    """Implements `hasteward.ports.site.JournalStore`."""

    kind = "ConfigMap"
    removal_advice = ""

    def __init__(self, cluster: ClusterRef) -> None:
        self.name = journal_name(cluster)
        self.show_command = kubectl(f"get configmap {self.name} -n {cluster.namespace} -o yaml")
        self._namespace = cluster.namespace
        #: the ConfigMap as it was last read or written
        self._body: Json = {}
        #: the content of writes that got no answer, and may or may not have been stored
        self._unanswered: list[JournalContent] = []

    def read(self, context: EngineContext) -> JournalContent | None:
        """Return the journal, or None if there is none. Raises the Api* errors."""
        try:
            self._body = context.kubernetes.get(CONFIG_MAPS, self._namespace, self.name)
        except ApiNotFound:
            return None
        return _content_of(self._body)

    def create(self, context: EngineContext, content: JournalContent) -> None:
        """Create the ConfigMap."""
        labels = {"app.kubernetes.io/managed-by": "hasteward"}
        metadata = {"name": self.name, "namespace": self._namespace, "labels": labels}
        body = _with_content({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}, content)
        try:
            self._body = context.kubernetes.create(CONFIG_MAPS, self._namespace, body)
        except ApiConflict as error:
            raise JournalConflict from error

    def replace(self, context: EngineContext, content: JournalContent) -> None:
        """Replace the ConfigMap, unless another run has changed or deleted it since it was read."""
        self._unanswered.append(content)
        try:
            self._body = self._replace(context.kubernetes, _with_content(self._body, content))
        except (ApiConflict, ApiNotFound) as error:
            raise JournalConflict from error
        self._unanswered.clear()

    def _replace(self, kubernetes: Kubernetes, body: Json) -> Json:
        """Replace the ConfigMap, also if Ctrl-C or a lost connection has hidden an earlier write of ours."""
        try:
            return kubernetes.replace(CONFIG_MAPS, self._namespace, self.name, body)
        except ApiConflict:
            stored = kubernetes.get(CONFIG_MAPS, self._namespace, self.name)
            # Another run first adds its own id, so its content is never ours.
            if _content_of(stored) not in self._unanswered:
                raise
        metadata = body["metadata"] | {"resourceVersion": stored["metadata"]["resourceVersion"]}
        return kubernetes.replace(CONFIG_MAPS, self._namespace, self.name, body | {"metadata": metadata})

    def remove(self, context: EngineContext) -> None:
        """Delete the ConfigMap."""
        with contextlib.suppress(ApiNotFound):
            context.kubernetes.delete(CONFIG_MAPS, self._namespace, self.name)


def _content_of(body: Json) -> JournalContent:
    data = body.get("data") or {}
    annotations = body["metadata"].get("annotations") or {}
    return JournalContent(data.get(_KEY, ""), data.get(_HELD, ""), annotations.get(_RESUMED_BY, ""))


def _with_content(body: Json, content: JournalContent) -> Json:
    data = {_KEY: content.document}
    if content.held:
        data[_HELD] = content.held
    metadata = dict(body["metadata"])
    if content.resumed_by:
        metadata["annotations"] = (metadata.get("annotations") or {}) | {_RESUMED_BY: content.resumed_by}
    return body | {"metadata": metadata, "data": data}


def has_journal(kubernetes: Kubernetes, cluster: ClusterRef) -> bool:
    """Return whether a repair of the cluster is under way, or has left its journal. Raises the Api*
    errors.
    """
    try:
        kubernetes.get(CONFIG_MAPS, cluster.namespace, journal_name(cluster))
    except ApiNotFound:
        return False
    return True


@dataclass(frozen=True, slots=True)
class JournalSummary:
    """The facts about a repair's journal that an observer needs.

    `run` planned the last treatment, and `workers` are all runs that may be working on the journal. `held`
    says why a fence has to stay until a person decides. `only_postponed` means that the run ended normally
    with some acts postponed, and nothing is fenced.
    """

    run: str
    workers: frozenset[str] = frozenset()
    created: datetime | None = None
    held: str = ""
    only_postponed: bool = False


def journal_summary(kubernetes: Kubernetes, cluster: ClusterRef) -> JournalSummary | None:
    """Summarize the cluster's repair journal, or return None if there is none. Raises the Api* errors.

    An unreadable journal is reported as `held`, with the error as the reason.
    """
    try:
        body = kubernetes.get(CONFIG_MAPS, cluster.namespace, journal_name(cluster))
    except ApiNotFound:
        return None
    content = _content_of(body)
    try:
        records = records_in(content, ConfigMapStore(cluster))
    except Refused as error:
        return JournalSummary("unknown", held=error.message)
    workers = {record.run for record in records}
    if content.resumed_by:
        workers.add(content.resumed_by)
    created = body["metadata"].get("creationTimestamp")
    return JournalSummary(
        run=records[-1].run,
        workers=frozenset(workers),
        created=datetime.fromisoformat(created) if created else None,
        held=content.held,
        only_postponed=has_only_postponed(records),
    )


def journal_name(cluster: ClusterRef) -> str:
    """Return the name of the journal's ConfigMap, which is the same as the name of the cluster's Lease."""
    return f"hasteward-{cluster.engine}-{cluster.name}"
