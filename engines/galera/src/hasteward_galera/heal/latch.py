"""Steps that keep probes from ending a state transfer, and from taking its donor out of service."""

from __future__ import annotations

import json

from hasteward import Act, EngineContext, Memo, Record
from hasteward_galera.analyse import components
from hasteward_galera.facts.objects import mapping
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.switches import Step


class KeepDonors(Step):
    """Keeps a member ready while it sends a state transfer, if the argument `serves` is set."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record whether donors stay in service."""
        del act, record
        return {"was": json.dumps(self._donors_serve(context))}

    def _donors_serve(self, context: EngineContext) -> object:
        return mapping(mapping(self.client.mariadb(context)["spec"]).get("galera")).get("availableWhenDonor")

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """A suspended operator would not direct the clients to another member."""
        del record, memo
        if act.args["serves"]:
            self.client.serve_as_donor(context, value=True)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """A value that somebody has set since stays."""
        del record
        if act.args["serves"] and self._donors_serve(context) is True:
            self.client.serve_as_donor(context, value=json.loads(memo.get("was", "null")))


class Latch(KeepDonors):
    """Sets GaleraReady to False while a member receives its data; the MariaDB is suspended meanwhile."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Also keeps a sole donor in service, or no member would serve during the transfer."""
        super().do(context, act, record, memo)
        self.client.latch(context, record.run)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only if members serve: else the operator's recovery, or another repair, is what they need."""
        if components(read_now(context, self.client.cluster)):
            self.client.unlatch(context)
        elif record.point_of_no_return and self.client.is_latched(context):
            self.check_others(context, record)
            self.client.unlatch(context)
        super().undo(context, act, record, memo)
