"""Which restores and undos a server has seen, from its records and marks. Pure."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

from hasteward import EngineContext, KeptBy, Restores, RunSubject
from hasteward_sql.postgresql.facts.marks import Kept, Swap, read_kept
from hasteward_sql.postgresql.names import OLD_PREFIX
from hasteward_sql.postgresql.restore.target import Survey

#: Sorts after every job. Versions that recorded no restore dropped an incomplete database with the next one.
_NO_JOB = "an unknown time"


def swaps_of(found: Survey) -> dict[str, tuple[Swap, list[Kept]]]:
    """By run, each swap that can be undone and the databases that it has kept.

    A run that has left incomplete databases counts as one that has added them.
    """
    live = {name: database.oid for name, database in found.databases.items()}
    incomplete: dict[str, dict[str, int]] = {}
    swaps: dict[str, tuple[Swap, list[Kept]]] = {
        swap.run: (swap, []) for swap in found.record.copies if swap.free.items() & live.items()
    }
    for name, database in found.databases.items():
        if name.startswith(OLD_PREFIX) and (kept := read_kept(name, database.kept)):
            swaps.setdefault(kept.swap.run, (kept.swap, []))[1].append(kept)
        elif database.incomplete and database.owned:
            incomplete.setdefault(database.loaded_by, {})[name] = database.oid
    for run, free in incomplete.items():
        swaps.setdefault(run, (Swap(run, _NO_JOB, undo=False, keep=True, kept=(), free=free), []))
    return swaps


def restores_of(found: Survey) -> Restores:
    """Our login's record, and then the runs that other logins have recorded since.

    Any role can write a record, so theirs can make an undo refuse, but never choose an older restore.
    """
    own = found.record
    swaps = (*own.copies, *(swap for swap, _ in swaps_of(found).values()))
    kept = [KeptBy(swap.job, swap.run, swap.undo) for swap in swaps]
    kept += [KeptBy(table.job, table.run, bool(table.former)) for table in own.tables if table.oid]
    restores = replace(Restores.read(own.restores, kept), subjects=_evident_subjects(found))
    restores = restores.with_subjects(own.subjects)
    known = {entry.run for entry in restores.entries}
    newer = sorted(
        (other for other in found.records if other.serial > own.serial), key=lambda other: other.serial
    )
    theirs = {entry.run: entry for other in newer for entry in Restores.read(other.restores).entries}
    for other in newer:
        for run, subject in Restores().with_subjects(other.subjects).subjects.items():
            if run not in known:
                restores = restores.about(run, subject)
    return replace(
        restores, entries=(*restores.entries, *(theirs[run] for run in theirs if run not in known))
    )


def _evident_subjects(found: Survey) -> dict[str, RunSubject]:
    """Return what kept data tells about runs, for those of releases that recorded no subject."""
    subjects = {}
    for run, (swap, replaced) in swaps_of(found).items():
        if replaced:
            subjects[run] = RunSubject((*(kept.database for kept in replaced), *swap.free))
    for name, database in found.databases.items():
        kept = read_kept(name, database.kept)
        for table in found.record.tables:
            if table.database == database.oid:
                subjects[table.run] = RunSubject((kept.database if kept else name,))
    return subjects


def with_free_job(context: EngineContext, found: Survey) -> EngineContext:
    """`context` with the next start time that is in no name yet: two runs can have the same."""
    names, run = (*found.databases, *found.roles, *(table.job for table in found.record.tables)), context.run
    while any(run.job in name for name in names):
        run = replace(run, started=run.started + timedelta(seconds=1))
    return replace(context, run=run)
