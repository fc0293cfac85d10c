"""Reads what restores have left in a server, and keeps the record of runs in ``hasteward_schema``.

Each version of the record is a new table, written with that schema selected. So a replica applies either all
of its statements or none, and does not need an earlier version. A replica that was filled from a backup has
no earlier version.
"""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from hasteward import EngineContext, HastewardError, KeptBy, Restores, RunSubject, ServerShare
from hasteward_sql.mysql.collect.catalog import (
    MARKER_TABLE,
    RECORD,
    Schema,
    read_all_marks,
    read_rows,
    read_schemas,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.marks import (
    KeptSchema,
    create_marker_sql,
    filled_schema,
    incomplete_schemas,
    is_obsolete,
    kept_and_loading,
    mark_text,
    set_mark_sql,
)
from hasteward_sql.mysql.facts.privileges import TABLE_PRIVILEGES
from hasteward_sql.mysql.facts.quoting import identifier, qualified, use

_TABLE_PREFIX = "record_"


@dataclass(frozen=True, slots=True)
class Survey:
    """The schemas of a server, and everything that earlier restores have left in it."""

    schemas: Mapping[str, Schema]
    #: The rows of the marker tables, by schema.
    marks: Mapping[str, Mapping[str, bytes]]
    #: Everything that can be undone.
    kept: Sequence[KeptSchema]
    #: The schemas that are loaded under a temporary name, each with the ID of its run.
    loading: Mapping[str, str]
    restores: Restores
    #: The part of the server that belongs to this cluster.
    share: ServerShare = field(default_factory=ServerShare)

    def concerns(self, run: str) -> bool:
        """Return whether `run` may have worked on this cluster's schemas, in a server that clusters share."""
        return self.share.concerns(self.restores.subjects.get(run))

    def of_other_clusters(self, restored: Iterable[str] = ()) -> set[str]:
        """Return the schemas that a clean-up must leave alone, because another cluster's run has left them.

        Several configured clusters can share a server. `restored` are the schemas that are being restored
        now. A run that worked on any of them is cleaned up whoever owns it, because its half-done swap would
        block the restore.
        """
        being_restored = set(restored)
        spared_runs = set()
        for run, subject in self.restores.subjects.items():
            if not self.concerns(run) and being_restored.isdisjoint(subject.databases):
                spared_runs.add(run)
        return {name for name, marks in self.marks.items() if mark_text(marks, "run") in spared_runs}


def read_survey(context: EngineContext, server: Server) -> Survey:
    """Read the schemas, their marker tables and the record of runs, to see what can be undone or removed."""
    schemas = read_schemas(context, server)
    marks = read_all_marks(context, server, schemas)
    record = _read_record(context, server, schemas)
    kept, loading = kept_and_loading(marks)
    # A schema without a marker table is certainly hasteward's only if it is empty.
    loading = {
        name: run
        for name, run in loading.items()
        if MARKER_TABLE in schemas[name].tables or schemas[name].empty
    }
    # The run and live schema of each restore that a finished undo has reverted.
    undone = {(entry.of, entry.live) for entry in kept if not entry.half}
    kept = [entry for entry in kept if not is_obsolete(marks[entry.name], schemas)]
    # A restore into a missing or empty schema has kept nothing, but can be undone too.
    for entry in _filled_schemas(marks, record):
        if entry.live in schemas and (entry.run, entry.live) not in undone:
            kept.append(entry)
    keepers = (KeptBy(entry.job, entry.run, entry.undo) for entry in kept)
    restores = replace(
        Restores.read(_restores_text(record), keepers), subjects=_subjects_from_marks(marks, kept)
    )
    restores = restores.with_subjects(record.get("subjects", b"").decode(errors="replace"))
    restores = restores.with_origins(record.get("origins", b"").decode(errors="replace"))
    return Survey(schemas, marks, kept, loading, restores, _local_share(context.share, server))


def _filled_schemas(
    marks: Mapping[str, Mapping[str, bytes]], record: Mapping[str, bytes]
) -> list[KeptSchema]:
    """Return an entry for each missing or empty schema that a restore has filled or begun to fill.

    Such a restore keeps no replaced schema, so an undo needs these entries. They come from the `record` of
    runs, and from the marker tables (`marks`) of the schemas that are still incomplete.
    """
    by_schema = {entry.live: entry for entry in incomplete_schemas(marks)}
    for entry in _parse_filled(record):
        # The record's entry is outdated if the schema was emptied since, and another run is loading it.
        loading_run = mark_text(marks.get(entry.live, {}), "run")
        if loading_run in {"", entry.run}:
            by_schema[entry.live] = entry
    return list(by_schema.values())


def _subjects_from_marks(
    marks: Mapping[str, Mapping[str, bytes]], kept: Sequence[KeptSchema]
) -> dict[str, RunSubject]:
    """Return the live schemas that each run has worked on, as far as the marker tables show them.

    Where clusters share a server, these schemas tell which cluster a run belongs to. Older releases did not
    write them into the record of runs. `marks` has the marker rows by schema, and `kept` what can be undone.
    """
    schemas: dict[str, set[str]] = {}
    for rows in marks.values():
        if "run" in rows and "live" in rows:
            schemas.setdefault(mark_text(rows, "run"), set()).add(mark_text(rows, "live"))
    for entry in kept:
        if entry.run in schemas:
            # `beside` are all schemas that the same run has replaced.
            schemas[entry.run].update([entry.live, *entry.beside])
        # For an undo, `of` is the reverted restore, which must have worked on the same schema.
        if entry.of:
            schemas.setdefault(entry.of, set()).add(entry.live)
    return {run: RunSubject(tuple(sorted(names))) for run, names in schemas.items()}


def _local_share(share: ServerShare, server: Server) -> ServerShare:
    """Return `share` with its schema names in lower case, if the server has lower_case_table_names.

    `share` selects the schemas that belong to this cluster, and must match the names that the server lists.
    """
    if not server.lower_case:
        return share
    selected = tuple(name.lower() for name in share.selection.databases)
    excluded = tuple(name.lower() for name in share.selection.exclude_databases)
    return replace(share, selection=replace(share.selection, databases=selected, exclude_databases=excluded))


def recorded_runs(context: EngineContext, server: Server) -> tuple[str, ...]:
    """Return the IDs of the runs in the server's record, oldest first."""
    record = _read_record(context, server, read_schemas(context, server, RECORD))
    return Restores.read(_restores_text(record)).after("")


def finished_restores(context: EngineContext, server: Server) -> list[str]:
    """Return the restores whose data is all live. The record alone also names those that are under way."""
    return _finished(read_survey(context, server))


def restored_origins(
    context: EngineContext, server: Server, schemas: Mapping[str, Schema]
) -> tuple[str, ...]:
    """Return the `Identity.origins` of a server that has these `schemas`."""
    if not _versions(schemas):
        return ()
    survey = read_survey(context, server)
    origins = (survey.restores.origins.get(run, "") for run in _finished(survey) if survey.concerns(run))
    return tuple(filter(None, origins))


def _finished(survey: Survey) -> list[str]:
    unfinished = {
        *survey.loading.values(),
        *(entry.run for entry in incomplete_schemas(survey.marks)),
        *(entry.of or entry.run for entry in survey.kept if entry.half),
    }
    return [run for run in survey.restores.in_effect if run not in unfinished]


def _restores_text(rows: Mapping[str, bytes]) -> str:
    """Return the record's list of runs in the form that `Restores.read` parses, or "" if it has none."""
    return rows.get("restores", b"").decode(errors="replace")


def _parse_filled(rows: Mapping[str, bytes]) -> list[KeptSchema]:
    """Return the record's entries for schemas that were missing or empty before a restore filled them."""
    try:
        stored = json.loads(rows.get("filled", b"[]"))
        return [
            filled_schema(live, run, job, made=made, beside=beside) for live, run, job, made, beside in stored
        ]
    except ValueError, TypeError:  # a damaged record must not stop a restore
        return []


def _versions(schemas: Mapping[str, Schema]) -> list[int]:
    """Return the version numbers of the record's tables (``record_7``), in ascending order."""
    tables = schemas[RECORD].tables if RECORD in schemas else ()
    numbers = (name.removeprefix(_TABLE_PREFIX) for name in tables)
    return sorted(int(number) for number in numbers if number.isdecimal())


def _read_record(context: EngineContext, server: Server, schemas: Mapping[str, Schema]) -> dict[str, bytes]:
    """Return the rows of the newest record of runs, or {} if there is none or the user may not read it."""
    versions = _versions(schemas)
    if not versions or server.privileges.lacks(["SELECT"], RECORD):
        return {}
    return read_rows(context, server, RECORD, f"{_TABLE_PREFIX}{versions[-1]}")


def may_record(server: Server) -> bool:
    """Return whether the user has the privileges to write the record of runs.

    The grant that lets a user replace a schema covers the record too.
    """
    return not server.privileges.lacks(TABLE_PRIVILEGES, RECORD)


class Recorder:
    """Adds the current run, which works on `schemas`, to the server's record of runs.

    `survey` must have been read while the lock was held. `table` is the one table that a restore works on.
    """

    def __init__(
        self,
        context: EngineContext,
        server: Server,
        survey: Survey,
        schemas: Iterable[str] = (),
        table: str = "",
    ) -> None:
        self._table = table
        self._context = context
        self._server = server
        self._restores = survey.restores.about(context.run.id, survey.share.subject(schemas), context.origin)
        # The missing or empty schemas that earlier runs have filled; their entries name no kept schema.
        self._filled = [entry for entry in survey.kept if not entry.name]
        self._versions = _versions(survey.schemas)
        # Whether this run has announced a change of live data, which a failure may have to retract.
        self._swapped = False
        self._new: Sequence[KeptSchema] = ()

    def begun(self) -> None:
        """Record that this restore is about to load. It has not changed live data yet."""
        self._restores = self._restores.begun(self._context.run.id, self._context.run.job)
        self.unchanged()  # writes the record

    def unchanged(self) -> None:
        """Record that this run has changed no live data. This reverts an earlier call of `swapped`."""
        self._store(self._restores, self._filled)

    def swapped(self, new: Sequence[KeptSchema] = (), *, undo: bool = False) -> None:
        """Record that this restore, or `undo`, is about to change live data.

        `new` are the missing or empty schemas that it fills. Nothing is kept of them, so a later undo needs
        the record to find them.
        """
        run = self._context.run
        self._swapped = True
        restores = self._restores.swapped(run.id, run.job, undo=undo, ends_later=not undo, part=self._table)
        self._new = new
        self._store(restores, [*self._filled, *new])

    def ended(self) -> None:
        """Record that this restore has done all its work. A failure is ignored, as the data is live."""
        run = self._context.run
        with contextlib.suppress(HastewardError):
            self._store(
                self._restores.swapped(run.id, run.job, part=self._table), [*self._filled, *self._new]
            )

    def undone(self, run: str) -> None:
        """Record that an undo has set aside the once missing or empty schemas that `run` had filled.

        Their entries are removed, because unrelated schemas may take these names from now on.
        """
        rest = [entry for entry in self._filled if entry.run != run]
        if rest != self._filled:
            self._filled = rest
            self.swapped(undo=True)  # writes the record with the shorter list

    @contextlib.contextmanager
    def attempt(self) -> Iterator[None]:
        """If the block fails and leaves nothing to undo, record that this run has changed no live data.

        A change is recorded before it is made, so the record would otherwise claim one that never happened.
        """
        try:
            yield
        except BaseException:
            with contextlib.suppress(HastewardError):
                if self._swapped and not self._has_changed():
                    self.unchanged()
            raise

    def _has_changed(self) -> bool:
        """Return whether this run has left a kept or incomplete schema, and so has changed live data."""
        survey = read_survey(self._context, self._server)
        run = self._context.run.id
        # `name` is the schema with the replaced data. It is "" if the run has filled an empty schema; then
        # the `live` schema counts, as long as a marker table shows it to be incomplete.
        return any(entry.run == run and (entry.name or entry.live) in survey.marks for entry in survey.kept)

    def _store(self, restores: Restores, filled_schemas: Sequence[KeptSchema]) -> None:
        """Write the record of runs: the history `restores`, and the empty schemas that they have filled.

        Each version is a new table, which is filled under the marker table's name and renamed when it is
        complete. The older versions are then dropped. Nothing is written in a scratch server, or if the user
        lacks the privileges.
        """
        if self._server.scratch or not may_record(self._server):
            return
        self._context.check_lease()
        self._versions.append(max(self._versions, default=0) + 1)
        *older_tables, new_table = (
            qualified(RECORD, f"{_TABLE_PREFIX}{number}") for number in self._versions
        )
        filled_rows = [
            (entry.live, entry.run, entry.job, entry.made, entry.beside) for entry in filled_schemas
        ]
        self._server.run(
            self._context,
            f"CREATE DATABASE IF NOT EXISTS {identifier(RECORD)}",
            use(RECORD),
            f"DROP TABLE IF EXISTS {qualified(RECORD, MARKER_TABLE)}, {new_table}",
            create_marker_sql(RECORD),
            set_mark_sql(RECORD, "restores", restores.text.encode()),
            set_mark_sql(RECORD, "subjects", restores.subjects_text.encode()),
            set_mark_sql(RECORD, "origins", restores.origins_text.encode()),
            set_mark_sql(RECORD, "filled", json.dumps(filled_rows).encode()),
            f"RENAME TABLE {qualified(RECORD, MARKER_TABLE)} TO {new_table}",
            *(f"DROP TABLE IF EXISTS {name}" for name in older_tables),
            what="recording the run",
        )
        del self._versions[:-1]
