"""Which restores and kept data are a cluster's, when several clusters share one server."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import some_of


@dataclass(frozen=True, slots=True)
class RunSubject:
    """The `databases` that a restore or an undo has worked on, and the `cluster` that it was run for.

    `cluster` is "" if it was not recorded. The databases are `claimed` if the cluster's selection did not
    choose them, as with ``--as``: the run then belongs to that cluster all the same.
    """

    databases: tuple[str, ...]
    cluster: str = ""
    claimed: bool = False


@dataclass(frozen=True, slots=True)
class ServerShare:
    """The part of a server that belongs to `cluster`; by default, the whole server.

    It consists of the databases in `selection`, and the databases that the cluster's own restores have
    claimed. `claims` is set for a restore that makes a copy under a new name: the copy then belongs to the
    cluster, whatever is selected. In all methods, a `subject` of None means that nothing is known about the
    run.
    """

    cluster: str = ""
    selection: Selection = WHOLE
    claims: bool = False

    @property
    def is_whole(self) -> bool:
        """Whether every database of the server is selected."""
        return not (self.selection.databases or self.selection.exclude_databases)

    def subject(self, databases: Iterable[str]) -> RunSubject:
        """Return the record that ties a restore or undo of `databases` to this cluster of a shared server.

        A copy under a new name, or a database outside the cluster's selection, makes the record `claimed`:
        the run's data then counts as this cluster's, whatever is selected.
        """
        names = tuple(sorted(set(databases)))
        selected = all(self.selection.holds(name) for name in names)
        return RunSubject(names, self.cluster, claimed=self.claims or not selected)

    def owns(self, database: str, subject: RunSubject | None) -> bool:
        """Return whether the data that a restore has kept of `database` belongs to this cluster.

        It does if the cluster selects the database, or if the restore (`subject`, None if unknown) claimed it
        for this cluster, as ``--as`` does. If `database` is "" (unknown), it is enough that the restore may
        have worked on any of the cluster's data.
        """
        if not database:
            return self.concerns(subject)
        if self.selection.holds(database):
            return True
        return subject is not None and subject.claimed and self._is_own_run(subject)

    def concerns(self, subject: RunSubject | None) -> bool:
        """Return whether a run may have worked on this cluster's data.

        An unknown run counts, so that an undo never skips the cluster's last restore and reverts an older
        one.
        """
        if subject is None or not subject.databases:
            return True
        return any(self.owns(name, subject) for name in subject.databases if name)

    def require_undoable(
        self, run: str, databases: Iterable[str], subject: RunSubject | None, *, named: bool
    ) -> None:
        """Raise Refused if undoing `run` would change `databases` of another cluster on the same server.

        `subject` records what the run worked on, and for which cluster; runs of earlier releases have None.
        If the user has `named` the run's id, it is allowed anyway, provided that the run was this cluster's
        or has no such record.
        """
        outside = sorted({name for name in databases if not self.owns(name, subject)})
        if not outside:
            return
        if subject is None or (self._is_own_run(subject) and self.concerns(subject)):
            if named:
                return
            hint: str = Hint("if that is intended: ", Suggestion("undo", arguments=[run]))
        else:
            hint = f"name the cluster of {some_of(subject.databases)}, or give each with --database"
        raise Refused(
            f"undoing run {run} would change {some_of(outside)}, which {self.cluster} does not select",
            hint=hint,
            code="undo.other_cluster",
        )

    def _is_own_run(self, subject: RunSubject) -> bool:
        """Return whether the run is recorded as made for this cluster."""
        return bool(subject.cluster) and subject.cluster == self.cluster
