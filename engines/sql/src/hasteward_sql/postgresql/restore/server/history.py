"""Derives the history of a server's restores and undos from its records and marks. Pure."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

from hasteward import EngineContext, KeptBy, Restores, RunSubject
from hasteward_sql.postgresql.facts.marks import KeptMark, Swap, read_kept
from hasteward_sql.postgresql.names import OLD_PREFIX
from hasteward_sql.postgresql.restore.model import ServerSurvey

#: Sorts after every job. Versions that recorded no restore dropped an incomplete database with the next one.
_NO_JOB = "an unknown time"


def swaps_of(server: ServerSurvey) -> dict[str, tuple[Swap, list[KeptMark]]]:
    """Return each swap that can be undone, with the replaced databases that it has kept, by run id.

    A run that has left incomplete databases is treated as if it had added them, so an undo sets them aside.
    """
    oids = {name: database.oid for name, database in server.databases.items()}
    swaps: dict[str, tuple[Swap, list[KeptMark]]] = {}
    # A swap that only added databases is in the record. Any other is in the marks of the kept databases.
    for swap in server.record.copies:
        still_there = swap.free.items() & oids.items()
        if still_there:
            swaps[swap.run] = (swap, [])

    incomplete: dict[str, dict[str, int]] = {}
    for name, database in server.databases.items():
        kept = read_kept(name, database.kept) if name.startswith(OLD_PREFIX) else None
        if kept:
            _, replaced = swaps.setdefault(kept.swap.run, (kept.swap, []))
            replaced.append(kept)
        elif database.incomplete and database.owned:
            incomplete.setdefault(database.loaded_by, {})[name] = database.oid
    for run, added in incomplete.items():
        swap = Swap(run, _NO_JOB, undo=False, keep=True, kept=(), free=added)
        swaps.setdefault(run, (swap, []))
    return swaps


def restores_of(server: ServerSurvey) -> Restores:
    """Return the history of restores: our login's runs, then the runs that other logins have recorded since.

    Any role can write a record. So the records of other logins can make an undo refuse, but can never make
    it choose an older restore.
    """
    restores = _own_restores(server)
    own_runs = {entry.run for entry in restores.entries}
    own_serial = server.record.serial
    newer_records = [record for record in server.records if record.serial > own_serial]
    newer_records.sort(key=lambda record: record.serial)
    other_entries = {}
    for record in newer_records:
        for entry in Restores.read(record.restores).entries:
            if entry.run not in own_runs:
                other_entries[entry.run] = entry
        for run, subject in Restores().with_subjects(record.subjects).subjects.items():
            if run not in own_runs:
                restores = restores.about(run, subject)
    return replace(restores, entries=(*restores.entries, *other_entries.values()))


def _own_restores(server: ServerSurvey) -> Restores:
    """Return the history of restores and undos that our login has recorded in the server.

    Runs that the history lacks are added from the databases and tables that they have left.
    """
    record = server.record
    swaps = list(record.copies)
    swaps += [swap for swap, _ in swaps_of(server).values()]
    kept = [KeptBy(swap.job, swap.run, swap.undo) for swap in swaps]
    # A table has an oid once it is live, and a `former` name if its run was an undo.
    kept += [KeptBy(table.job, table.run, bool(table.former)) for table in record.tables if table.oid]
    restores = replace(Restores.read(record.restores, kept), subjects=_inferred_subjects(server))
    return restores.with_subjects(record.subjects).with_origins(record.origins)


def _inferred_subjects(server: ServerSurvey) -> dict[str, RunSubject]:
    """Infer from kept data which databases each run has worked on. Older releases did not record that.

    On a server that several clusters share, this decides to which cluster a run belongs.
    """
    subjects = {}
    for run, (swap, replaced) in swaps_of(server).items():
        if replaced:
            replaced_names = [kept.database for kept in replaced]
            subjects[run] = RunSubject((*replaced_names, *swap.free))
    for name, database in server.databases.items():
        kept = read_kept(name, database.kept)
        for table in server.record.tables:
            if table.database == database.oid:
                # If the table's database was replaced since, its former name counts.
                subjects[table.run] = RunSubject((kept.database if kept else name,))
    return subjects


def with_unique_job(context: EngineContext, server: ServerSurvey) -> EngineContext:
    """Return `context` with the run's start time moved forward until no name in the server contains it.

    Temporary and kept names contain the start time (`run.job`), and two runs can start in the same second.
    """
    names = [*server.databases, *server.roles]
    names += [table.job for table in server.record.tables]
    run = context.run
    while any(run.job in name for name in names):
        run = replace(run, started=run.started + timedelta(seconds=1))
    return replace(context, run=run)
