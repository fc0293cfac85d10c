"""Checks before a step that others have not changed the cluster since the last one.

Past the point of no return a refusal would be repeated for ever. So the step goes on with the cluster as it
is now, or the repair is given up, and the next one plans anew.
"""

from __future__ import annotations

import contextlib
from dataclasses import dataclass

from hasteward import (
    Act,
    EngineContext,
    HastewardError,
    Memo,
    Record,
    Remediation,
    Reversal,
    StepHandler,
)
from hasteward_cnpg.analyse.authority import CONTAINED, decide_authority
from hasteward_cnpg.collect.files import DataLocation
from hasteward_cnpg.collect.triage import reread
from hasteward_cnpg.heal.primary_watch import require_primary
from hasteward_cnpg.heal.volumes import VolumeMaintenance
from hasteward_cnpg.plan.acts import StepKind


@dataclass(frozen=True, slots=True)
class Rechecked:
    """Wraps a step that stops a member again or overwrites its data, and first checks the cluster again."""

    step: StepHandler
    volumes: VolumeMaintenance

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Prepare the wrapped step, unless the repair is past its point of no return.

        The preparation refuses if the primary has changed since the plan. Past the point of no return the
        repair cannot be rolled back, so it has to go on with whichever member is the primary now.
        """
        return {} if record.point_of_no_return else self.step.prepare(context, act, record)

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> str | None:
        """Perform the wrapped step. From the point of no return on, first check that it is still safe.

        Raise Overtaken, which abandons the repair, if the member serves again or has another PVC. Before the
        first irreversible step, also raise it if the member may have gained commits that the primary lacks.
        """
        if first_irreversible := record.point_of_no_return:
            self._check_still_stopped_replica(context, act.member, record)
            # Steps that overwrite data need a primary to copy from. ADOPT only renames directories.
            if act.reversal is Reversal.FORWARD_ONLY and act.kind != StepKind.ADOPT:
                require_primary(context, self.volumes.client)
            if act == first_irreversible.act:
                self._check_no_own_commits(context, act, record)
        return self.step.do(context, act, record, memo)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Undo the wrapped step."""
        self.step.undo(context, act, record, memo)

    def _check_still_stopped_replica(self, context: EngineContext, member: str, record: Record) -> None:
        """Raise Overtaken unless the member is still a stopped replica on the PVC that the plan saw.

        In a promotion, the promoted member must also still be the primary.
        """
        client = self.volumes.client
        client.check_still_replica(context, member)
        if client.claim_uid(context, member) != record.preconditions["claim"]:
            raise client.overtaken(f"the volume of {member} was removed or replaced")
        if client.in_service(context, member):
            raise client.overtaken(f"the fence of {member} was lifted, and its server runs")
        if record.target.remediation is Remediation.PROMOTE:
            client.check_still_primary(context, record.preconditions["primary"])

    def _check_no_own_commits(self, context: EngineContext, act: Act, record: Record) -> None:
        """Raise Overtaken if the member that is about to be overwritten may have commits that the primary
        lacks.

        The member is only read again if it has a pod again or the primary has changed, because only then are
        its earlier comparison and its capture outdated.
        """
        client = self.volumes.client
        # `planned_donor` raises if the primary has changed or cannot be read; the member is then read again.
        with contextlib.suppress(HastewardError):
            client.planned_donor(context, record)
            if client.pod(context, act.member) is None:
                return
        place = DataLocation(self.volumes.isolate(context, record), act.args["data"])
        standing = decide_authority(reread(context, client.cluster, act.member, place)).standing
        if standing.get(act.member) not in CONTAINED:
            raise client.overtaken(f"{act.member} may have commits that the primary lacks")
