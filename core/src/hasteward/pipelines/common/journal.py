"""The journal of a repair, which records how far each treatment has come. No secrets.

It is written before each act (what is about to happen, and what undo will need) and after it. If the process
dies, the next run reads it to finish the repair or to undo it. If two processes work on one cluster, one of
them stops at its next write.

The journal is a JSON document in the `JournalStore` of the cluster's site. It exists from before the first
act until all treatments of the run have ended::

    {"schema": 2, "treatments": [
      {"run", "job",
       "target": {"member", "ordinal", "remediation", "reason", "capture", "gives_up",
                  "captures"},
       "preconditions": {NAME: text},
       "entries": [{"act": {"id", "kind", "member", "text", "reversal", "args"},
                    "state": "pending|doing|done|postponed|released|undone", "memo": {NAME: text}},
                   ...]}, ...]}
"""

from __future__ import annotations

import contextlib
import functools
import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from typing import TYPE_CHECKING, Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError, Refused
from hasteward.domain.repair import ActState, Entry, Record
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.pipelines.common.site import site_of
from hasteward.ports.context import EngineContext
from hasteward.ports.site import JournalConflict, JournalContent, JournalStore

if TYPE_CHECKING:
    from pydantic import TypeAdapter

SCHEMA = 2


@functools.cache
def _records_parser() -> TypeAdapter[tuple[Record, ...]]:
    """Return the parser of records. It is built on first use, because importing pydantic is slow."""
    from pydantic import TypeAdapter

    return TypeAdapter(tuple[Record, ...])


def _encode(records: Sequence[Record]) -> str:
    """Serialize the records as the journal's JSON document.

    pydantic is not used here: it turns Ctrl-C into an error of its own, and the repair would then not be
    undone.
    """
    document = {"schema": SCHEMA, "treatments": records}
    return json.dumps(document, default=asdict, ensure_ascii=False, indent=1)


def records_in(content: JournalContent, store: JournalStore) -> tuple[Record, ...]:
    """Parse the records of a journal. Raise Refused if it is invalid or of another schema."""
    try:
        document: Any = json.loads(content.document)
        schema = document.pop("schema", None)
        if schema != SCHEMA:
            raise Refused(
                f"the journal {store.name} has schema {schema}",
                hint=store.show_command,
                code="journal.schema",
            )
        records = _records_parser().validate_python(document.get("treatments"))
        if not records:
            raise ValueError("no treatments")
    except (ValueError, TypeError, AttributeError) as error:
        raise Refused(
            f"cannot read the journal {store.name}, so it is not known what an interrupted run has left",
            hint=Hint.of_lines([store.show_command, store.removal_advice]),
            code="journal.unreadable",
        ) from error
    return records


def has_only_postponed(records: Sequence[Record]) -> bool:
    """Return whether the journal's run has ended normally with some acts postponed, and nothing is fenced."""
    has_ended = all(record.forward and record.over for record in records if record.begun)
    return has_ended and any(record.postponed for record in records)


class StoredJournal:
    """The stored journal. `records` holds one record for each treatment, in order; never empty."""

    def __init__(
        self,
        context: EngineContext,
        store: JournalStore,
        content: JournalContent,
        records: tuple[Record, ...],
    ) -> None:
        self._context = context
        self._content = content
        self.store = store
        self.records = records
        #: whether another run had taken the journal over before it was loaded
        self.was_resumed = content.resumed_by not in {"", context.run.id}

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
        return self._content.held

    def treatment(self, place: int) -> StoredTreatment:
        """Return the treatment at the index `place` of `records`, as a `Journal`."""
        return StoredTreatment(self, place)

    def under(self, context: EngineContext) -> None:
        """Use `context` for all further writes, when a new repair continues in an earlier run's journal."""
        self._context = context

    def take_over(self) -> None:
        """Record that this run works on the journal, so that observers do not report it as interrupted."""
        # A failure to record that must not keep an undo from lifting its fences.
        with contextlib.suppress(DependencyError):
            self._write(replace(self._content, resumed_by=self._context.run.id))

    def set(self, records: tuple[Record, ...], *, held: str = "") -> None:
        """Replace the stored records. Raises Refused if another process has changed the journal.

        `held` is the reason why an undo has kept a fence; the default clears it.
        """
        self._write(replace(self._content, document=_encode(records), held=held))
        self.records = records

    def _write(self, content: JournalContent) -> None:
        """Replace the journal. Raise Refused if another run has changed or deleted it since it was read."""
        try:
            self.store.replace(self._context, content)
        except JournalConflict as error:
            raise Refused(
                f"the journal {self.store.name} was changed by another run; stopping here",
                hint=self.store.show_command,
                code="journal.changed",
            ) from error
        self._content = content

    def remove(self) -> None:
        """Delete the journal: the run has ended."""
        self.store.remove(self._context)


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
    store = site_of(context).journal(context, cluster)
    content = JournalContent(_encode(records))
    try:
        store.create(context, content)
    except JournalConflict as error:
        raise Refused(
            f"a repair of {cluster} is unfinished",
            hint=Suggestion("undo", engine=cluster.engine, cluster=cluster.name, namespace=cluster.namespace),
            code="journal.exists",
        ) from error
    return StoredJournal(context, store, content, records)


def load_journal(context: EngineContext, cluster: ClusterRef) -> StoredJournal | None:
    """Return the journal that an earlier run has left, or None. Raises Refused if it cannot be read."""
    store = site_of(context).journal(context, cluster)
    content = store.read(context)
    if content is None:
        return None
    return StoredJournal(context, store, content, records_in(content, store))


def require_no_open_repair(context: EngineContext, cluster: ClusterRef) -> None:
    """Raise Refused if a repair has steps left, which would put older data back after a restore."""
    journal = load_journal(context, cluster)
    if journal is None or has_only_postponed(journal.records):
        return
    finish = Hint("if it was interrupted, finish it first: ", Suggestion("repair", cluster.flags))
    raise Refused(
        f"a repair of {cluster} is running or unfinished, and its remaining steps could undo a restore",
        hint=Hint.of_lines([finish, journal.store.removal_advice]),
        code="journal.exists",
    )
