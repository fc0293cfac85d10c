"""Steps that keep probes from ending a state transfer, and from taking its donor out of service."""

from __future__ import annotations

import json

from hasteward import Act, EngineContext, Memo, Record
from hasteward_galera.analyse.components import components
from hasteward_galera.heal.client import galera_spec
from hasteward_galera.heal.isolation import ClusterStep
from hasteward_galera.heal.members import read_now


class KeepDonors(ClusterStep):
    """Keeps a member ready while it sends a state transfer, if the argument `serves` is set."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record the current value of `availableWhenDonor`, for the undo."""
        del act, record
        return {"was": json.dumps(self._available_when_donor(context))}

    def _available_when_donor(self, context: EngineContext) -> object:
        """Read the MariaDB's `availableWhenDonor` setting, which is None if it is not set."""
        return galera_spec(self.client.mariadb(context)).get("availableWhenDonor")

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Keep donors in service (`availableWhenDonor`), if the plan asks for that.

        A suspended operator would not direct a donor's clients to another member.
        """
        del record, memo
        if act.args["serves"]:
            self.client.serve_as_donor(context, value=True)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Restore the former value of `availableWhenDonor`, unless somebody has changed it since."""
        del record
        if act.args["serves"] and self._available_when_donor(context) is True:
            self.client.serve_as_donor(context, value=json.loads(memo.get("was", "null")))


class Latch(KeepDonors):
    """Sets GaleraReady to False while a member receives its data; the MariaDB is suspended meanwhile."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Set GaleraReady to False, so that probes do not kill the member during its state transfer.

        A sole donor is also kept in service, or no member would serve during the transfer.
        """
        super().do(context, act, record, memo)
        self.client.latch(context, record.run)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Set GaleraReady back to True if members serve, and restore `availableWhenDonor`.

        If none serves, it stays False: the cluster needs the operator's recovery or another repair.
        """
        if components(read_now(context, self.client.cluster)):
            self.client.unlatch(context)
        elif record.point_of_no_return and self.client.is_latched(context):
            # Look once more. If no donor serves, this raises, and the repair does not go on to resume the
            # operator.
            self.check_others(context, record)
            self.client.unlatch(context)
        super().undo(context, act, record, memo)
