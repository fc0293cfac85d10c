"""The step that keeps probes from ending a state transfer."""

from __future__ import annotations

import json

from hasteward import Act, EngineContext, Memo, Record
from hasteward_galera.analyse import components
from hasteward_galera.facts.objects import mapping
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.switches import Step


class Latch(Step):
    """Sets GaleraReady to False while a member receives its data; the MariaDB is suspended meanwhile."""

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Record whether donors stay in service."""
        del act, record
        return {"was": json.dumps(self._donors_serve(context))}

    def _donors_serve(self, context: EngineContext) -> object:
        return mapping(mapping(self.client.mariadb(context)["spec"]).get("galera")).get("availableWhenDonor")

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Also keeps a sole donor in service, or no member would serve during the transfer."""
        del memo
        if act.args["serves"]:
            self.client.serve_as_donor(context, value=True)
        self.client.latch(context, record.run)

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Only if members serve: else the operator's recovery, or another repair, is what they need."""
        if components(read_now(context, self.client.cluster)):
            self.client.unlatch(context)
        elif record.point_of_no_return and self.client.is_latched(context):
            self.check_others(context, record)
            self.client.unlatch(context)
        # a value that somebody has set since stays
        if act.args["serves"] and self._donors_serve(context) is True:
            self.client.serve_as_donor(context, value=json.loads(memo.get("was", "null")))
