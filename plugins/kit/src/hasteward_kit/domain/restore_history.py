"""The history of restores that an engine stores at their target, and the choice of what to undo.

Kept data alone cannot show which restore was the last: a restore that replaced nothing keeps nothing, and a
clock can be wrong. So every restore and undo appends an entry, and only the order of the entries counts.

A restore that is killed or fails after it has replaced data is usually run again. The second try then keeps
the backup's data, and only the first has kept the user's. So an undo goes back through all tries.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import Iterable, Mapping
from dataclasses import astuple, dataclass, field, replace
from datetime import datetime, timedelta
from itertools import takewhile

from hasteward.domain.errors import Refused
from hasteward.domain.plan import EarlierRestores, outdated
from hasteward.domain.restore.server_share import RunSubject, ServerShare
from hasteward.domain.suggestion import Hint, Suggestion

#: this many of the newest entries are stored even if they have no kept data
_RECENT_ENTRIES = 10
#: after a longer pause, the user has gone on with the data of the unfinished restore
_LONGEST_PAUSE = timedelta(days=1)


@dataclass(frozen=True, slots=True)
class KeptBy:
    """A run that has kept the data it replaced.

    `when` is its `Run.job`. `undo` marks a run that undid a restore.
    """

    when: str
    run: str
    undo: bool


@dataclass(frozen=True, slots=True)
class _HistoryEntry:
    """One restore or undo in the history. `live` means that it has changed live data.

    `part` is a checksum of the table or the files that it was limited to. `unended` means that it has changed
    live data, and has not recorded its end.
    """

    when: str
    run: str
    undo: bool
    live: bool
    part: str = ""
    unended: bool = False

    @classmethod
    def of(cls, when: object, run: object, undo: object, live: object) -> _HistoryEntry:
        """Parse the fields of a stored `row`."""
        more = live if isinstance(live, dict) else {}
        part = str(more.get("part", ""))
        return cls(str(when), str(run), bool(undo), bool(live), part, bool(more.get("unended")))

    @property
    def row(self) -> tuple[object, ...]:
        """The stored fields. Earlier releases accept only four, and take any content of the last for true."""
        more = {"part": self.part, "unended": self.unended}
        return (self.when, self.run, self.undo, more if any(more.values()) else self.live)

    @property
    def has_ended(self) -> bool:
        """Whether the run has changed live data and come to its end."""
        return self.live and not self.unended


def is_soon_after(job: str, earlier_job: str) -> bool:
    """Return whether a run began soon enough after an unfinished restore to be its next try.

    This keeps an undo from going back by weeks, to a restore that was killed when its work was done.
    """
    try:
        later, earlier = (datetime.strptime(text, "%Y%m%dT%H%M%S%z") for text in (job, earlier_job))
    except ValueError:
        return False
    return abs(later - earlier) <= _LONGEST_PAUSE


@dataclass(frozen=True, slots=True)
class Restores:
    """The history of the restores and undos of one target, oldest first.

    A restore stores the result of `begun` before it loads anything, and the result of `swapped` with or right
    before its first change of live data, and that of `ended` last. An undo stores `swapped` with or after its
    change, so that a killed undo can be repeated.

    `undoable` are the runs that can be undone. Where clusters can share the target, `subjects` maps each run
    to the databases that it worked on. `origins` maps each restore to its `EngineContext.origin`.
    """

    entries: tuple[_HistoryEntry, ...] = ()
    undoable: frozenset[str] = frozenset()
    subjects: Mapping[str, RunSubject] = field(default_factory=dict, compare=False)
    origins: Mapping[str, str] = field(default_factory=dict, compare=False)

    @classmethod
    def read(cls, text: str, kept: Iterable[KeptBy] = ()) -> Restores:
        """Parse the stored `text` ("" if there is none). `kept` are the runs whose kept data still exists.

        A kept run that the text lacks was made by a version that wrote no history. It counts as newer than
        all entries, because the text names every run that existed when it was written.
        """
        by_run = {keeper.run: keeper for keeper in sorted(kept, key=lambda keeper: keeper.when)}
        try:
            rows = json.loads(text or "[]")
            stored = [_HistoryEntry.of(*row) for row in rows]
        except ValueError, TypeError:
            # A damaged history must not stop a restore. A placeholder is recorded as the last run, so that
            # a plain undo refuses instead of guessing which restore was the last.
            return cls.read("", by_run.values()).swapped("(not known)", "an unknown time")
        recorded_runs = {entry.run for entry in stored}
        unrecorded = [
            _HistoryEntry(kept_by.when, run, kept_by.undo, live=True)
            for run, kept_by in by_run.items()
            if run not in recorded_runs
        ]
        return cls((*stored, *unrecorded), frozenset(by_run))

    @property
    def text(self) -> str:
        """The history as it is stored: one line of JSON in ASCII, without entries that are no longer
        needed.
        """
        needed = self._needed_runs()
        rows = [entry.row for entry in self.entries if entry.run in needed]
        return json.dumps(rows, separators=(",", ":"))

    @property
    def subjects_text(self) -> str:
        """The JSON that stores which databases and cluster each run has worked on.

        It is stored apart from `text`, because earlier releases accept no new fields there.
        """
        needed = self._needed_runs()
        rows = {run: astuple(subject) for run, subject in self.subjects.items() if run in needed}
        return json.dumps(rows, separators=(",", ":"))

    @property
    def origins_text(self) -> str:
        """The JSON that stores the `origins`, apart from `text` like the subjects."""
        needed = self._needed_runs()
        rows = {run: origin for run, origin in self.origins.items() if run in needed and origin}
        return json.dumps(rows, separators=(",", ":"))

    def with_origins(self, text: str) -> Restores:
        """Return a copy that knows the origins in a stored `origins_text`. Damaged text is ignored."""
        try:
            stored = {str(run): str(origin) for run, origin in json.loads(text).items()}
        except ValueError, AttributeError:
            return self
        return replace(self, origins={**self.origins, **stored})

    def _needed_runs(self) -> set[str]:
        """Return the runs that must stay in the stored history, so that an undo chooses correctly.

        These are the undoable runs, the last run that changed live data, the most recent runs, the last run
        of each cluster, and the last run on each database that has an undoable run.
        """
        recent = [entry.run for entry in self.entries[-_RECENT_ENTRIES:]]
        needed = {*self.undoable, self.last, *recent}
        # Many runs of other clusters on the same server must not push out a cluster's last run.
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
        """Return a copy that knows the databases and cluster of each run, from a stored `subjects_text`.

        Empty or damaged text is ignored.
        """
        subjects = dict(self.subjects)
        try:
            for run, (databases, cluster, claimed) in json.loads(text).items():
                subjects[run] = RunSubject(tuple(map(str, databases)), str(cluster), bool(claimed))
        except ValueError, TypeError, AttributeError:
            return self
        return replace(self, subjects=subjects)

    def about(self, run: str, subject: RunSubject, origin: str = "") -> Restores:
        """Return a copy that records which databases and cluster `run` works on, and which data it brings."""
        return replace(self, subjects={**self.subjects, run: subject}, origins={**self.origins, run: origin})

    def within(self, share: ServerShare) -> Restores:
        """Return a copy with only the runs that concern one cluster of a shared server, for `to_undo`.

        Never store the result: it lacks the runs of the other clusters.
        """
        entries = (entry for entry in self.entries if share.concerns(self.subjects.get(entry.run)))
        return replace(self, entries=tuple(entries))

    @property
    def last(self) -> str:
        """The last run that has changed live data, for `Plan.after`; "" if there is none."""
        for entry in reversed(self.entries):
            if entry.live:
                return entry.run
        return ""

    @property
    def in_effect(self) -> tuple[str, ...]:
        """The restores that have changed live data since the last undo, newest first."""
        since_undo = takewhile(lambda entry: not entry.undo, reversed(self.entries))
        return tuple(entry.run for entry in since_undo if entry.live)

    def begun(self, run: str, job: str) -> Restores:
        """Return a copy that records `run` as a restore that has begun, but has changed no live data yet.

        `job` is the run's start time, `Run.job`.
        """
        return self._with_entry(_HistoryEntry(job, run, undo=False, live=False))

    def swapped(
        self, run: str, job: str, *, undo: bool = False, ends_later: bool = False, part: str = ""
    ) -> Restores:
        """Return a copy that records `run` as the latest restore, or `undo`, that changes live data.

        `job` is the run's start time, `Run.job`. With `ends_later`, the restore counts as an unfinished try
        until `ended` is stored. `part` names the table or the files that the restore is limited to.
        """
        checksum = f"{zlib.crc32(ascii(part).encode()):x}" if part else ""
        return self._with_entry(_HistoryEntry(job, run, undo, live=True, part=checksum, unended=ends_later))

    def ended(self, run: str) -> Restores:
        """Return a copy that records the end of the restore `run`, so that the next is no second try."""
        entries = (replace(entry, unended=False) if entry.run == run else entry for entry in self.entries)
        return replace(self, entries=tuple(entries))

    def _with_entry(self, new: _HistoryEntry) -> Restores:
        """Return a copy with `new` as the last entry, replacing any earlier entry of the same run."""
        others = [entry for entry in self.entries if entry.run != new.run]
        return replace(self, entries=(*others, new))

    def after(self, run: str) -> tuple[str, ...]:
        """Return the runs that came after `run`, or all runs if `run` is not recorded."""
        runs = [entry.run for entry in self.entries]
        return tuple(runs[runs.index(run) + 1 :] if run in runs else runs)

    def earlier(self, run: str) -> EarlierRestores:
        """Return what lies before the restore `run`, for the `Plan.earlier` of its undo.

        A try is an unfinished restore of the same data, soon before the next. Without undoing the tries too,
        the undo would end on the backup's data.
        """
        last = self._entry(run)
        if last is None or last.undo:
            return EarlierRestores(run)
        tries: list[str] = []
        newer = last
        for entry in reversed(self.entries[: self.entries.index(last)]):
            if entry.undo or not any(self._overlap(entry.run, other) for other in (run, *tries)):
                continue
            can_undo = entry.run in self.undoable
            # A run that has changed nothing has not recorded its part.
            is_same_part = entry.part == newer.part or not (entry.live and newer.live)
            if entry.has_ended or not is_same_part or not is_soon_after(newer.when, entry.when):
                is_other_data = bool(entry.part and newer.part) and not is_same_part
                return EarlierRestores(run, tuple(tries), entry.run if can_undo and not is_other_data else "")
            if can_undo:
                tries.append(entry.run)
                newer = entry
        return EarlierRestores(run, tuple(tries))

    def remaining_try(self, run: str = "") -> str:
        """Return the earlier try with which the undo of `run`, by default the last restore, goes on; or "".

        There is one if `run` has nothing to put back: it is undone already, or it did not get that far.
        """
        restores = [entry for entry in self.entries if not entry.undo and run in {"", entry.run}]
        if not restores or restores[-1].run in self.undoable:
            return ""
        last = restores[-1]
        later_runs = self.after(last.run)
        is_undone = any(
            entry.undo and entry.run in later_runs and self._overlap(entry.run, last.run)
            for entry in self.entries
        )
        if last.has_ended and not is_undone:
            return ""  # Its copy was discarded, or it made none.
        return next(iter(self.earlier(last.run).tries), "")

    def caution(self, run: str) -> str:
        """Return the `KeptData.caution` of what `run` has kept; "" unless it is a try that was run again.

        Such a copy looks like the leftover of a failure, but the next try has kept only restored data.
        """
        first = self._entry(run)
        later_runs = self.after(run)
        is_repeated = any(
            entry.live and not entry.undo and entry.run in later_runs and self._overlap(entry.run, run)
            for entry in self.entries
        )
        if first is None or not first.unended or not is_repeated:
            return ""
        return "it has the data from before a restore that was interrupted and run again"

    def _entry(self, run: str) -> _HistoryEntry | None:
        return next((entry for entry in self.entries if entry.run == run), None)

    def _overlap(self, run: str, other: str) -> bool:
        """Return whether two runs have worked on a common database, or it is not recorded on which."""
        subjects = (self.subjects.get(run), self.subjects.get(other))
        first, second = (set(subject.databases) if subject else set() for subject in subjects)
        return not first or not second or bool(first & second)

    def to_undo(self) -> str:
        """Return the run that a plain ``hasteward undo`` reverts: the last one, or "" if nothing is to undo.

        Raises Refused if that run's kept data is gone, or if only an older restore can be undone. An undo
        must never go back further by accident.
        """
        undoable = [entry for entry in self.entries if not entry.undo and entry.run in self.undoable]
        if not undoable:
            self._require_undone()
            return ""
        candidate = undoable[-1]
        last = self.entries[-1]
        if candidate == last:
            return last.run
        if last.undo:
            reason = f"the last restore is undone already (by run {last.run})"
        else:
            did = "has no pre-restore copy to put back" if last.live else "has changed no live data"
            reason = f"the last restore (run {last.run} of {last.when}) {did}"
        raise Refused(
            f"{reason}; there is an older one, run {candidate.run} of {candidate.when},"
            " which is undone only if you name it",
            hint=Hint(Suggestion("undo", arguments=[candidate.run]), "   # with the same options"),
            code="undo.older",
        )

    def _require_undone(self) -> None:
        """Raise Refused if the last run is a restore whose data is still live.

        This is called when no run can be undone. A script must not mistake "nothing to undo" for success.
        """
        if not self.entries:
            return
        last = self.entries[-1]
        if last.live and not last.undo:
            raise nothing_kept(last.run)

    def require_not_undone(self, run: str) -> None:
        """Raise Refused if the next change of the databases of `run`, which has no kept data, was an undo.

        The history does not say which run an undo has reverted, so this only explains the missing data.
        """
        if run not in self.subjects:
            return
        databases = set(self.subjects[run].databases)
        later_runs = self.after(run)
        for entry in self.entries:
            subject = self.subjects.get(entry.run)
            is_related = subject is not None and not databases.isdisjoint(subject.databases)
            if not (entry.live and entry.run in later_runs and is_related):
                continue
            if not entry.undo:
                return
            raise Refused(
                f"run {run} has no pre-restore copy, and seems to be undone already (by run {entry.run})",
                hint=Hint(Suggestion("get kept"), "   # shows what can still be undone"),
                code="undo.nothing_kept",
            )

    def require_unchanged(self, planned: Restores) -> None:
        """Raise Refused if another run has worked on the target since the plan was made from `planned`.

        A plan is made without the lock, so read the history again as soon as the lock is held.
        """
        if self.entries[-1:] != planned.entries[-1:]:
            other = f" ({self.entries[-1].run})" if self.entries else ""
            raise outdated(f"another restore or undo has run{other}")


def nothing_kept(run: str) -> Refused:
    """Return the refusal to undo a run that has no kept data."""
    return Refused(
        f"run {run} cannot be undone: it made no pre-restore copy, or the copy was discarded",
        hint=Hint(Suggestion("get backups"), "   # restore from a backup instead"),
        code="undo.nothing_kept",
    )


def last_restore(kept: Iterable[KeptBy]) -> str:
    """Return the run to undo, like `Restores.to_undo`, for an engine that stores no history.

    It goes by the kept data alone, so it cannot see a restore that kept nothing.
    """
    return Restores.read("", kept).to_undo()
