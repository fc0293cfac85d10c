"""The journal of a repair: a ConfigMap that records how far each treatment has come. No secrets.

It is written before each act (what is about to happen, and what undo will need) and after it. If the process
dies, the next run reads it to finish the repair or to undo it. Every write checks the resourceVersion, so if
two processes work on one cluster, one of them stops.

The key ``journal`` holds a JSON document. It exists from before the first act until all treatments of the run
have ended::

    {"schema": 2, "treatments": [
      {"run", "job",
       "target": {"member", "ordinal", "remediation", "reason", "capture", "gives_up",
                  "captures"},
       "preconditions": {NAME: text},
       "entries": [{"act": {"id", "kind", "member", "text", "reversal", "args"},
                    "state": "pending|doing|done|postponed|released|undone", "memo": {NAME: text}},
                   ...]}, ...]}

The key ``held`` says why an undo has kept a fence, until the next act. The annotation ``resumed-by`` names
the last run that has taken the journal over.
"""

from __future__ import annotations

import contextlib
import functools
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError, InvalidInput, Refused
from hasteward.domain.repair import ActState, Entry, Record
from hasteward.domain.suggestion import Suggestion, kubectl
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import CONFIG_MAPS, ApiConflict, ApiNotFound, Json, Kubernetes

if TYPE_CHECKING:
    from pydantic import TypeAdapter

SCHEMA = 2
_KEY = "journal"
_HELD = "held"
_RESUMED_BY = "hasteward.prplanit.com/resumed-by"


@functools.cache
def _records_parser() -> TypeAdapter[tuple[Record, ...]]:
    """Return the parser of records. It is built on first use, because importing pydantic is slow."""
    from pydantic import TypeAdapter

    return TypeAdapter(tuple[Record, ...])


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
    try:
        records = _decode(cluster, body)
    except Refused as error:
        return JournalSummary("unknown", held=error.message)
    workers = {record.run for record in records}
    annotations = body["metadata"].get("annotations") or {}
    if resumed_by := annotations.get(_RESUMED_BY):
        workers.add(resumed_by)
    created = body["metadata"].get("creationTimestamp")
    has_ended = all(record.forward and record.over for record in records if record.begun)
    return JournalSummary(
        run=records[-1].run,
        workers=frozenset(workers),
        created=datetime.fromisoformat(created) if created else None,
        held=body["data"].get(_HELD, ""),
        only_postponed=has_ended and any(record.postponed for record in records),
    )


def journal_name(cluster: ClusterRef) -> str:
    """Return the name of the journal's ConfigMap, which is the same as the name of the cluster's Lease."""
    return f"hasteward-{cluster.engine}-{cluster.name}"


def _encode(records: Sequence[Record]) -> str:
    """Serialize the records as the journal's JSON document.

    pydantic is not used here: it turns Ctrl-C into an error of its own, and the repair would then not be
    undone.
    """
    document = {"schema": SCHEMA, "treatments": records}
    return json.dumps(document, default=asdict, ensure_ascii=False, indent=1)


def _decode(cluster: ClusterRef, body: Json) -> tuple[Record, ...]:
    """Parse the records in the journal's ConfigMap. Raise Refused if it is invalid or of another schema."""
    name = journal_name(cluster)
    show_command = kubectl(f"get configmap {name} -n {cluster.namespace} -o yaml")
    try:
        document: Any = json.loads((body.get("data") or {}).get(_KEY, ""))
        schema = document.pop("schema", None)
        if schema != SCHEMA:
            raise Refused(f"the journal {name} has schema {schema}", hint=show_command, code="journal.schema")
        records = _records_parser().validate_python(document.get("treatments"))
        if not records:
            raise ValueError("no treatments")
    except (ValueError, TypeError, AttributeError) as error:
        raise Refused(
            f"cannot read the journal {name}, so it is not known what an interrupted run has left",
            hint=show_command,
            code="journal.unreadable",
        ) from error
    return records


def _content(body: Json) -> Json:
    """Return what a run writes to the journal's ConfigMap. Another run first adds its own id."""
    annotations = body["metadata"].get("annotations") or {}
    return {"data": body.get("data"), "run": annotations.get(_RESUMED_BY)}


class StoredJournal:
    """The journal in the cluster. `records` holds one record for each treatment, in order; never empty."""

    def __init__(
        self, context: EngineContext, cluster: ClusterRef, body: Json, records: tuple[Record, ...]
    ) -> None:
        self._context = context
        self._cluster = cluster
        self._body = body
        #: the content of writes that got no answer, and may or may not have been stored
        self._unanswered: list[Json] = []
        self.records = records
        resumed_by = (body["metadata"].get("annotations") or {}).get(_RESUMED_BY)
        #: whether another run had taken the journal over before it was loaded
        self.was_resumed = resumed_by not in {None, context.run.id}

    @property
    def run(self) -> str:
        """The run that planned the last treatment."""
        return self.records[-1].run

    @property
    def point_of_no_return(self) -> Entry | None:
        """The first forward-only act of any treatment that may have begun."""
        for record in self.records:
            if record.point_of_no_return:
                return record.point_of_no_return
        return None

    @property
    def held(self) -> str:
        """Why the last undo has left a member fenced, to protect its data; "" if not, or after a new act."""
        return str(self._body["data"].get(_HELD, ""))

    def treatment(self, place: int) -> StoredTreatment:
        """Return the treatment at the index `place` of `records`, as a `Journal`."""
        return StoredTreatment(self, place)

    def under(self, context: EngineContext) -> None:
        """Use `context` for all further writes, when a new repair continues in an earlier run's journal."""
        self._context = context

    def take_over(self) -> None:
        """Record that this run works on the journal, so that observers do not report it as interrupted."""
        metadata = self._body["metadata"]
        annotations = (metadata.get("annotations") or {}) | {_RESUMED_BY: self._context.run.id}
        # A failure to write the annotation must not keep an undo from lifting its fences.
        with contextlib.suppress(DependencyError):
            self._write(self._body | {"metadata": metadata | {"annotations": annotations}})

    def set(self, records: tuple[Record, ...], *, held: str = "") -> None:
        """Replace the stored records. Raises Refused if another process has changed the journal.

        `held` is the reason why an undo has kept a fence; the default clears it.
        """
        data = {_KEY: _encode(records)}
        if held:
            data[_HELD] = held
        self._write(self._body | {"data": data})
        self.records = records

    def _write(self, body: Json) -> None:
        """Replace the ConfigMap. Raise Refused if another run has changed or deleted it since it was read."""
        name = journal_name(self._cluster)
        self._unanswered.append(_content(body))
        try:
            self._body = self._replace(body)
        except (ApiConflict, ApiNotFound) as error:
            raise Refused(
                f"the journal {name} was changed by another run; stopping here",
                hint=kubectl(f"get configmap {name} -n {self._cluster.namespace} -o yaml"),
                code="journal.changed",
            ) from error
        self._unanswered.clear()

    def _replace(self, body: Json) -> Json:
        """Replace the ConfigMap, also if Ctrl-C or a lost connection has hidden an earlier write of ours."""
        kubernetes = self._context.kubernetes
        namespace = self._cluster.namespace
        name = journal_name(self._cluster)
        try:
            return kubernetes.replace(CONFIG_MAPS, namespace, name, body)
        except ApiConflict:
            stored = kubernetes.get(CONFIG_MAPS, namespace, name)
            if _content(stored) not in self._unanswered:
                raise
        metadata = body["metadata"] | {"resourceVersion": stored["metadata"]["resourceVersion"]}
        return kubernetes.replace(CONFIG_MAPS, namespace, name, body | {"metadata": metadata})

    def remove(self) -> None:
        """Delete the journal: the run has ended."""
        try:
            self._context.kubernetes.delete(CONFIG_MAPS, self._cluster.namespace, journal_name(self._cluster))
        except ApiNotFound:
            return


@dataclass(frozen=True, slots=True)
class StoredTreatment:
    """A `Journal` for one treatment of the stored journal. `place` is the treatment's index there."""

    stored: StoredJournal
    place: int

    @property
    def record(self) -> Record:
        """The treatment's record, as it is stored now."""
        return self.stored.records[self.place]

    def begin(self, index: int, memo: Mapping[str, str]) -> None:
        """Record that the act begins, and what undo will need."""
        self._set_state(index, ActState.DOING, memo)

    def end(self, index: int) -> None:
        """Record that the act is done."""
        self._set_state(index, ActState.DONE)

    def postpone(self, index: int) -> None:
        """Record that the act has changed nothing and must be repeated later."""
        self._set_state(index, ActState.POSTPONED)

    def release(self, index: int) -> None:
        """Record that a later act has undone act `index` as planned, for example by lifting its fence."""
        self._set_state(index, ActState.RELEASED)

    def taken_back(self, index: int) -> None:
        """Record that a rollback has undone act `index`."""
        self._set_state(index, ActState.UNDONE)

    def give_up(self) -> None:
        """Record that the treatment must be undone and not finished, as others have changed the cluster."""
        self._store(self.record.given_up())

    def _set_state(self, index: int, state: ActState, memo: Mapping[str, str] | None = None) -> None:
        """Store a new state for the act at `index`. If `memo` is None, the act keeps its current memo."""
        entries = list(self.record.entries)
        new_memo = entries[index].memo if memo is None else dict(memo)
        entries[index] = replace(entries[index], state=state, memo=new_memo)
        self._store(replace(self.record, entries=tuple(entries)))

    def _store(self, record: Record) -> None:
        """Write the journal with this treatment's record replaced by `record`."""
        records = list(self.stored.records)
        records[self.place] = record
        self.stored.set(tuple(records))


def create_journal(context: EngineContext, cluster: ClusterRef, records: tuple[Record, ...]) -> StoredJournal:
    """Create the journal. Raises Refused (``journal.exists``) if an earlier repair is unfinished."""
    _require_kubernetes(context)
    body = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {
            "name": journal_name(cluster),
            "namespace": cluster.namespace,
            "labels": {"app.kubernetes.io/managed-by": "hasteward"},
        },
        "data": {_KEY: _encode(records)},
    }
    try:
        stored = context.kubernetes.create(CONFIG_MAPS, cluster.namespace, body)
    except ApiConflict as error:
        raise Refused(
            f"a repair of {cluster} is unfinished",
            hint=Suggestion("undo", engine=cluster.engine, cluster=cluster.name, namespace=cluster.namespace),
            code="journal.exists",
        ) from error
    return StoredJournal(context, cluster, stored, records)


def _require_kubernetes(context: EngineContext) -> None:
    """Raise InvalidInput if the run uses ``--via``.

    The journal would otherwise be written to whatever Kubernetes cluster the kubeconfig happens to name.
    """
    if context.via is not None:
        raise InvalidInput(
            "a repair stores its journal in Kubernetes, so it does not work with --via",
            hint="omit --via; backup and restore support it",
            code="via.no_journal",
        )


def load_journal(context: EngineContext, cluster: ClusterRef) -> StoredJournal | None:
    """Return the journal that an earlier run has left, or None. Raises Refused if it cannot be read."""
    _require_kubernetes(context)
    try:
        body = context.kubernetes.get(CONFIG_MAPS, cluster.namespace, journal_name(cluster))
    except ApiNotFound:
        return None
    return StoredJournal(context, cluster, body, _decode(cluster, body))
