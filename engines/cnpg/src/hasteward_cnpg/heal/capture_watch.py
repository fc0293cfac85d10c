"""Watches the primary while a member's files are captured, which may take hours with failover off."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Known, Warned
from hasteward_cnpg.collect.files import DataLocation, read_files
from hasteward_cnpg.heal.primary_watch import PrimaryLost, PrimaryWatch


@dataclass(slots=True)
class CaptureWatch:
    """Gives a failover priority over the capture of `member` at `place`, where that loses nothing."""

    watch: PrimaryWatch
    member: str
    place: DataLocation
    has_warned: bool = False

    def check(self) -> None:
        """If the primary is lost, end the capture of a standby with PrimaryLost.

        Any other capture goes on: a resumed operator would rewind a former primary, but never a standby.
        """
        if self.has_warned:
            return
        context = self.watch.context
        try:
            self.watch.check()
        except PrimaryLost as lost:
            files = read_files(context, self.place)
            if isinstance(files, Known) and (files.value.standby or not files.value.control.was_writing):
                raise
            self.has_warned = True
            text = (
                f"failover is off although {lost.message}: the operator would rewind {self.member}, so"
                " reconciliation resumes when its capture is complete"
            )
            context.reporter.emit(Warned("heal.failover_off", text))
