"""Which restores and kept data are a cluster's, when several clusters share one server."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from hasteward.domain.errors import Refused
from hasteward.domain.selection import WHOLE, Selection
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
    """The part of a server that belongs to `cluster`: the databases of its `selection`, and what its own
    restores have claimed. By default, the whole server.

    A restore that makes a copy under a new name `claims` the copy, whatever is selected. In all methods, a
    `subject` of None means that nothing is known about the run.
    """

    cluster: str = ""
    selection: Selection = WHOLE
    claims: bool = False

    @property
    def is_whole(self) -> bool:
        """Whether every database of the server is selected."""
        return not (self.selection.databases or self.selection.exclude_databases)

    def subject(self, databases: Iterable[str]) -> RunSubject:
        """Return what to record about a run of this cluster on `databases`."""
        names = tuple(sorted(set(databases)))
        selected = all(self.selection.holds(name) for name in names)
        return RunSubject(names, self.cluster, claimed=self.claims or not selected)

    def owns(self, database: str, subject: RunSubject | None) -> bool:
        """Whether what a run has left of `database` is this cluster's. The name is "" if it is not known."""
        if not database:
            return self.concerns(subject)
        if self.selection.holds(database):
            return True
        return subject is not None and subject.claimed and self._has_run(subject)

    def concerns(self, subject: RunSubject | None) -> bool:
        """Whether a run may have worked on this cluster's data. An unknown run counts, so that an undo never
        passes over the cluster's last restore and takes an older one.
        """
        if subject is None or not subject.databases:
            return True
        return any(self.owns(name, subject) for name in subject.databases if name)

    def require_undoable(
        self, run: str, databases: Iterable[str], subject: RunSubject | None, *, named: bool
    ) -> None:
        """Raise Refused if undoing `run` would change `databases` of another cluster.

        A run that the user has `named` may go beyond the selection if it was made for this cluster. So may
        a run without a subject: earlier releases did not record for which cluster they added a copy.
        """
        outside = sorted({name for name in databases if not self.owns(name, subject)})
        if not outside:
            return
        if subject is None or (self._has_run(subject) and self.concerns(subject)):
            if named:
                return
            hint = f"if that is intended: hasteward undo {run}"
        else:
            hint = f"name the cluster of {some_of(subject.databases)}, or give each with --database"
        raise Refused(
            f"undoing run {run} would change {some_of(outside)}, which {self.cluster} does not select",
            hint=hint,
            code="undo.other_cluster",
        )

    def _has_run(self, subject: RunSubject) -> bool:
        return bool(subject.cluster) and subject.cluster == self.cluster
