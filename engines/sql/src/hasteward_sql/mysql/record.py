"""What restores have left in a server, and their record in the schema ``hasteward_schema``.

Each version of the record is a new table, written with that schema selected. So a replica takes all of its
statements or none, and needs no earlier version: it may have been filled from a backup, which has none.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from hasteward import EngineContext, HastewardError, KeptBy, Restores, RunSubject, ServerShare
from hasteward_sql.mysql.catalog import MARK, RECORD, Schema, read_all_marks, read_rows, read_schemas
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.privileges import FOR_TABLES
from hasteward_sql.mysql.quoting import identifier, qualified, use
from hasteward_sql.mysql.state import (
    Kept,
    filled,
    incomplete,
    kept_and_loading,
    mark,
    mark_table,
    obsolete,
    text_of,
)

_VERSION = "record_"


@dataclass(frozen=True, slots=True)
class Survey:
    """All schemas, the rows of their marker tables, and the record.

    `kept` is all that can be undone. `loading` has the run of each schema that waits under a name of ours.
    `share` is the cluster's part of the server.
    """

    schemas: Mapping[str, Schema]
    marks: Mapping[str, Mapping[str, bytes]]
    kept: Sequence[Kept]
    loading: Mapping[str, str]
    restores: Restores
    share: ServerShare = field(default_factory=ServerShare)

    def concerns(self, run: str) -> bool:
        """Whether `run` may have worked on the cluster's schemas."""
        return self.share.concerns(self.restores.subjects.get(run))

    def of_other_clusters(self, restored: Iterable[str] = ()) -> set[str]:
        """Return the schemas that runs of other clusters have marked, which a clean-up leaves alone. A run
        on a schema that is `restored` now is cleaned up in any case: its half-done swap is in the way.
        """
        needed = set(restored)
        runs = set()
        for run, subject in self.restores.subjects.items():
            if not self.concerns(run) and needed.isdisjoint(subject.databases):
                runs.add(run)
        return {name for name, marks in self.marks.items() if text_of(marks, "run") in runs}


def read_survey(context: EngineContext, server: Server) -> Survey:
    """Changes nothing."""
    schemas = read_schemas(context, server)
    marks = read_all_marks(context, server, schemas)
    rows = _read(context, server, schemas)
    kept, loading = kept_and_loading(marks)
    # without a marker table, only an empty one is certainly ours
    loading = {
        name: run for name, run in loading.items() if MARK in schemas[name].tables or schemas[name].empty
    }
    undone = {(entry.of, entry.live) for entry in kept if not entry.half}
    kept = [entry for entry in kept if not obsolete(marks[entry.name], schemas)]
    # a schema may have been emptied, and another run have begun to load it
    recorded = (
        entry for entry in _filled(rows) if text_of(marks.get(entry.live, {}), "run") in {"", entry.run}
    )
    new = {entry.live: entry for entry in (*incomplete(marks), *recorded)}
    kept += [entry for live, entry in new.items() if live in schemas and (entry.run, live) not in undone]
    keepers = (KeptBy(entry.job, entry.run, entry.undo) for entry in kept)
    restores = replace(Restores.read(_text(rows), keepers), subjects=_evident_subjects(marks, kept))
    restores = restores.with_subjects(rows.get("subjects", b"").decode(errors="replace"))
    return Survey(schemas, marks, kept, loading, restores, _local_share(context.share, server))


def _evident_subjects(
    marks: Mapping[str, Mapping[str, bytes]], kept: Sequence[Kept]
) -> dict[str, RunSubject]:
    """Return what the marks tell about runs, for those of releases that recorded no subject."""
    schemas: dict[str, set[str]] = {}
    for rows in marks.values():
        if "run" in rows and "live" in rows:
            schemas.setdefault(text_of(rows, "run"), set()).add(text_of(rows, "live"))
    for entry in kept:
        if entry.run in schemas:
            schemas[entry.run].update([entry.live, *entry.beside])
        if entry.of:
            schemas.setdefault(entry.of, set()).add(entry.live)
    return {run: RunSubject(tuple(sorted(names))) for run, names in schemas.items()}


def _local_share(share: ServerShare, server: Server) -> ServerShare:
    """Return `share` with the names that this server gives its schemas."""
    if not server.lower_case:
        return share
    selected = tuple(name.lower() for name in share.selection.databases)
    excluded = tuple(name.lower() for name in share.selection.exclude_databases)
    return replace(share, selection=replace(share.selection, databases=selected, exclude_databases=excluded))


def recorded_runs(context: EngineContext, server: Server) -> tuple[str, ...]:
    """Oldest first."""
    return Restores.read(_text(_read(context, server, read_schemas(context, server, RECORD)))).after("")


def _text(rows: Mapping[str, bytes]) -> str:
    return rows.get("restores", b"").decode(errors="replace")


def _filled(rows: Mapping[str, bytes]) -> list[Kept]:
    try:
        stored = json.loads(rows.get("filled", b"[]"))
        return [filled(live, run, job, made=made, beside=beside) for live, run, job, made, beside in stored]
    except (ValueError, TypeError):  # a damaged record must not stop a restore
        return []


def _versions(schemas: Mapping[str, Schema]) -> list[int]:
    numbers = (name.removeprefix(_VERSION) for name in (schemas[RECORD].tables if RECORD in schemas else ()))
    return sorted(int(number) for number in numbers if number.isdecimal())


def _read(context: EngineContext, server: Server, schemas: Mapping[str, Schema]) -> dict[str, bytes]:
    versions = _versions(schemas)
    if not versions or server.privileges.lacks(["SELECT"], RECORD):
        return {}
    return read_rows(context, server, RECORD, f"{_VERSION}{versions[-1]}")


def may_record(server: Server) -> bool:
    """The grant that lets a user replace a schema covers the record too."""
    return not server.privileges.lacks(FOR_TABLES, RECORD)


class Recorder:
    """Adds one run, which works on `schemas`, to the record, which `survey` has read under the lock."""

    def __init__(
        self, context: EngineContext, server: Server, survey: Survey, schemas: Iterable[str] = ()
    ) -> None:
        self._context, self._server = context, server
        self._restores = survey.restores.about(context.run.id, survey.share.subject(schemas))
        self._filled = [entry for entry in survey.kept if not entry.name]
        self._versions = _versions(survey.schemas)
        self._swapped = False

    def begun(self) -> None:
        """A restore is about to load."""
        self._restores = self._restores.begun(self._context.run.id, self._context.run.job)
        self.unchanged()

    def unchanged(self) -> None:
        """The run has changed no live data."""
        self._store(self._restores, self._filled)

    def swapped(self, new: Sequence[Kept] = (), *, undo: bool = False) -> None:
        """The run is about to change live data, and to fill the schemas `new`."""
        run, self._swapped = self._context.run, True
        self._store(self._restores.swapped(run.id, run.job, undo=undo), [*self._filled, *new])

    def undone(self, run: str) -> None:
        """The schemas that `run` has filled are set aside; others may take their names."""
        rest = [entry for entry in self._filled if entry.run != run]
        if rest != self._filled:
            self._filled = rest
            self.swapped(undo=True)

    @contextlib.contextmanager
    def attempt(self) -> Iterator[None]:
        """If the block fails and leaves no trace of this run, take `swapped` back."""
        try:
            yield
        except BaseException:
            with contextlib.suppress(HastewardError):
                if self._swapped and not self._has_changed():
                    self.unchanged()
            raise

    def _has_changed(self) -> bool:
        survey, run = read_survey(self._context, self._server), self._context.run.id
        return any(entry.run == run and (entry.name or entry.live) in survey.marks for entry in survey.kept)

    def _store(self, restores: Restores, new: Sequence[Kept]) -> None:
        if self._server.scratch or not may_record(self._server):
            return
        self._context.check_lease()
        self._versions.append(max(self._versions, default=0) + 1)
        *older, table = (qualified(RECORD, f"{_VERSION}{number}") for number in self._versions)
        rows = [(entry.live, entry.run, entry.job, entry.made, entry.beside) for entry in new]
        self._server.run(
            self._context,
            f"CREATE DATABASE IF NOT EXISTS {identifier(RECORD)}",
            use(RECORD),
            f"DROP TABLE IF EXISTS {qualified(RECORD, MARK)}, {table}",
            mark_table(RECORD),
            mark(RECORD, "restores", restores.text.encode()),
            mark(RECORD, "subjects", restores.subjects_text.encode()),
            mark(RECORD, "filled", json.dumps(rows).encode()),
            f"RENAME TABLE {qualified(RECORD, MARK)} TO {table}",
            *(f"DROP TABLE IF EXISTS {name}" for name in older),
            what="recording the run",
        )
        del self._versions[:-1]
