"""Put together what a restore lacks: what its backup lacks, and what its engine reports."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from hasteward.domain.errors import Refused
from hasteward.domain.lacks import Lack, one_list
from hasteward.domain.plan import GivenUp, Plan
from hasteward.domain.restore.gap_lacks import RestoredPart, accepted_subjects, lacks_of_gap
from hasteward.domain.restore.skipped_objects import lack_of_skipped
from hasteward.domain.snapshots.gaps import UNREAD_TABLE, BackupGap
from hasteward.domain.suggestion import Hint
from hasteward.domain.units import some_of
from hasteward.pipelines.snapshots.gap_notes import gap_note
from hasteward.ports.context import RestoreOptions, RestoreOutcome


@dataclass(frozen=True, slots=True)
class BackupLacks:
    """What a restore with `options` lacks because of the backup's `gaps`.

    `unread` are the restored tables that could not be read. `command` repeats the restore. `inherited` are
    the gaps of the backup that a recovered snapshot began with, where a person may have accepted them.
    """

    gaps: Sequence[BackupGap]
    unread: Sequence[Lack]
    options: RestoreOptions
    command: str
    inherited: Sequence[BackupGap] = ()

    def require_live_rows(self, plan: Plan, forced: str) -> tuple[str, ...]:
        """Refuse a plan that would replace live rows with none. Return what the command `forced` gives up.

        Nobody chose to lose these rows, so neither an accepted gap nor a configured force covers it.
        """
        emptied = [lack for lack in one_list(plan.lacks, self._of_gaps(), accepted=()) if lack.empties]
        if not emptied:
            return ()
        names = some_of([lack.name for lack in emptied])
        if self.options.explicit_force:
            return (GivenUp(f"the rows of {names}, which are not in the backup"),)
        commands = dict.fromkeys(lack.remedy for lack in emptied if isinstance(lack.remedy, Hint))
        raise Refused(
            f"this restore would replace the rows of {names} with none: {emptied[0].reason}",
            hint=Hint.of_lines([*commands, Hint("to restore without these rows: ", forced)]),
            code="restore.empties",
        )

    def added_to(self, plan: Plan) -> Plan:
        """Return the engine's plan with the whole list, and with a note on each gap that is not in it."""
        # Which files the patterns match is known only once they are extracted.
        of_gaps = [] if plan.picks_files else self._of_gaps()
        listed = self._joined(plan.lacks, of_gaps)
        names = {lack.name for lack in listed}
        part = RestoredPart(self.options.databases, self.options.table)
        notes = [
            gap_note(gap)
            for gap in self.gaps
            if names.isdisjoint([gap.subject, *(lack.name for lack in lacks_of_gap(gap, part, self.command))])
        ]
        return replace(plan, lacks=listed, notes=(*plan.notes, *notes))

    def after(self, planned: Sequence[Lack], outcome: RestoreOutcome) -> tuple[Lack, ...]:
        """Return the whole list for the result. `planned` is what the engine had in its plan."""
        of_engine = (*planned, *outcome.lacks, *map(lack_of_skipped, outcome.skipped))
        return self._joined(of_engine, self._of_gaps(outcome.paths))

    @property
    def _accepted(self) -> set[str]:
        return accepted_subjects((*self.gaps, *self.inherited))

    def _joined(self, of_engine: Iterable[Lack], of_gaps: Sequence[Lack]) -> tuple[Lack, ...]:
        return one_list(of_engine, of_gaps, self._accepted)

    def _of_gaps(self, paths: Sequence[str] = ()) -> list[Lack]:
        part = RestoredPart(self.options.databases, self.options.table, paths)
        accepted = self._accepted
        lacks = [lack for lack in self.unread if lack.name not in accepted]
        for gap in self.gaps:
            if gap.code != UNREAD_TABLE:
                lacks += lacks_of_gap(gap, part, self.command)
        return lacks
