"""The record of restores that an engine stores at their target, and what follows from it.

Kept data alone cannot tell which restore was the last: one that replaced nothing keeps nothing, and a clock
can be wrong. So every restore and undo adds an entry, and their order is that of the record.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from dataclasses import astuple, dataclass, field, replace

from hasteward.domain.errors import Refused
from hasteward.domain.plan import outdated
from hasteward.domain.share import RunSubject, ServerShare

#: entries that are remembered although they have no kept data
_REMEMBERED = 10


@dataclass(frozen=True, slots=True)
class KeptBy:
    """A run that has kept the data it replaced. `when` is its `Run.job`; `undo` marks a run that undid a
    restore.
    """

    when: str
    run: str
    undo: bool


@dataclass(frozen=True, slots=True)
class _Entry:
    when: str
    run: str
    undo: bool
    live: bool


@dataclass(frozen=True, slots=True)
class Restores:
    """The restores and undos of one target, oldest first. `undoable` are the runs that can be taken back.

    A restore stores `begun` before it loads anything, and `swapped` with or right before its first change of
    live data. An undo stores `swapped` with or after its change, so that a killed one can be repeated.

    Where clusters can share the target, `subjects` tells by run which databases it has worked on.
    """

    entries: tuple[_Entry, ...] = ()
    undoable: frozenset[str] = frozenset()
    subjects: Mapping[str, RunSubject] = field(default_factory=dict, compare=False)

    @classmethod
    def read(cls, text: str, kept: Iterable[KeptBy] = ()) -> Restores:
        """From the stored `text` ("" if there is none), and the runs that can be taken back.

        Those that the text lacks are of a version that wrote none. They count as the newest, because the text
        names all that were there when it was written.
        """
        by_run = {keeper.run: keeper for keeper in sorted(kept, key=lambda keeper: keeper.when)}
        try:
            rows = json.loads(text or "[]")
            stored = [_Entry(str(when), str(run), bool(undo), bool(live)) for when, run, undo, live in rows]
        except (ValueError, TypeError):
            # a damaged record must not stop a restore, nor let an undo guess
            return cls.read("", by_run.values()).swapped("(not known)", "an unknown time")
        known = {entry.run for entry in stored}
        others = [_Entry(by.when, run, by.undo, live=True) for run, by in by_run.items() if run not in known]
        return cls((*stored, *others), frozenset(by_run))

    @property
    def text(self) -> str:
        """What to store: one line of JSON, in ASCII."""
        needed = self._needed_runs()
        rows = [astuple(entry) for entry in self.entries if entry.run in needed]
        return json.dumps(rows, separators=(",", ":"))

    @property
    def subjects_text(self) -> str:
        """What to store of `subjects`. It is apart from `text`, where earlier releases accept nothing new."""
        needed = self._needed_runs()
        rows = {run: astuple(subject) for run, subject in self.subjects.items() if run in needed}
        return json.dumps(rows, separators=(",", ":"))

    def _needed_runs(self) -> set[str]:
        needed = {*self.undoable, self.last, *(entry.run for entry in self.entries[-_REMEMBERED:])}
        # However busy its neighbours are, an undo must still find a cluster's last run.
        last_of_cluster: dict[str, str] = {}
        last_of_database: dict[str, str] = {}
        for entry in self.entries:
            subject = self.subjects.get(entry.run)
            if subject is None:
                continue
            last_of_cluster[subject.cluster] = entry.run
            for database in subject.databases:
                if entry.run in self.undoable or database in last_of_database:
                    last_of_database[database] = entry.run
        return needed.union(last_of_cluster.values(), last_of_database.values())

    def with_subjects(self, text: str) -> Restores:
        """With a stored `subjects_text`. If that is missing or damaged, nothing is added."""
        subjects = dict(self.subjects)
        try:
            for run, (databases, cluster, claimed) in json.loads(text).items():
                subjects[run] = RunSubject(tuple(map(str, databases)), str(cluster), bool(claimed))
        except (ValueError, TypeError, AttributeError):
            return self
        return replace(self, subjects=subjects)

    def about(self, run: str, subject: RunSubject) -> Restores:
        """With the subject of `run`."""
        return replace(self, subjects={**self.subjects, run: subject})

    def within(self, share: ServerShare) -> Restores:
        """Only the runs that concern one cluster, for `to_undo`. Never store the result."""
        entries = (entry for entry in self.entries if share.concerns(self.subjects.get(entry.run)))
        return replace(self, entries=tuple(entries))

    @property
    def last(self) -> str:
        """The last run that has changed live data, for `Plan.after`; "" if there is none."""
        return next((entry.run for entry in reversed(self.entries) if entry.live), "")

    def begun(self, run: str, job: str) -> Restores:
        """With a restore that has changed no live data yet."""
        return self._with(_Entry(job, run, undo=False, live=False))

    def swapped(self, run: str, job: str, *, undo: bool = False) -> Restores:
        """With a run that changes live data."""
        return self._with(_Entry(job, run, undo, live=True))

    def _with(self, new: _Entry) -> Restores:
        return replace(self, entries=(*(entry for entry in self.entries if entry.run != new.run), new))

    def after(self, run: str) -> tuple[str, ...]:
        """The runs that came after `run`; all if it is not recorded."""
        runs = [entry.run for entry in self.entries]
        return tuple(runs[runs.index(run) + 1 :] if run in runs else runs)

    def to_undo(self) -> str:
        """The run that ``hasteward undo`` means: the last one. "" if there is nothing to take back.

        Raises Refused if its kept data is gone, or if only an older restore can be taken back: an undo must
        never go back further by accident.
        """
        possible = [entry for entry in self.entries if not entry.undo and entry.run in self.undoable]
        if not possible:
            self._require_undone()
            return ""
        older, last = possible[-1], self.entries[-1]
        if older == last:
            return last.run
        if last.undo:
            why = f"the last restore is undone already (by run {last.run})"
        else:
            did = "has kept nothing that could be put back" if last.live else "has changed no live data"
            why = f"the last restore (run {last.run} of {last.when}) {did}"
        raise Refused(
            f"{why}; there is an older one, run {older.run} of {older.when}, which is undone only if you name"
            " it",
            hint=f"hasteward undo {older.run}   # with the same options",
            code="undo.older",
        )

    def _require_undone(self) -> None:
        """A script must not take "nothing to undo" for success while the restored data is still live."""
        if not self.entries:
            return
        last = self.entries[-1]
        if last.live and not last.undo:
            raise nothing_kept(last.run)

    def require_unchanged(self, planned: Restores) -> None:
        """Raise Refused if another run has worked on the target since the plan was made from `planned`.

        A plan is made without the lock, so read the record again as soon as the lock is held.
        """
        if self.entries[-1:] != planned.entries[-1:]:
            other = "".join(f" ({entry.run})" for entry in self.entries[-1:])
            raise outdated(f"another restore or undo has run{other}")


def nothing_kept(run: str) -> Refused:
    """Return the refusal to undo a run that has no kept data."""
    return Refused(
        f"run {run} cannot be undone: it has kept nothing, or its kept data was discarded",
        hint="hasteward get backups   # restore from a backup instead",
        code="undo.nothing_kept",
    )


def last_restore(kept: Iterable[KeptBy]) -> str:
    """`Restores.to_undo` for an engine that stores no record. It cannot see a restore that kept nothing."""
    return Restores.read("", kept).to_undo()
