"""The step that ends all writes before servers that accept them are stopped."""

from __future__ import annotations

from hasteward import Act, EngineContext, Known, Memo, Record, short
from hasteward_galera.analyse.components import primary_servers, server_of
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.triage import read_cluster
from hasteward_galera.facts.shell import sql_argv
from hasteward_galera.heal.isolation import ClusterStep
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.polling import poll_until_done
from hasteward_galera.heal.volume_steps import run_script
from hasteward_galera.resources import pod_of
from hasteward_sql.mysql import option_file

#: statements that are under way may commit for this long
_DRAIN_SECONDS = 60.0


class Reject(ClusterStep):
    """Lets servers refuse all statements until their next start.

    The pods stop in any order. Without this, the others could acknowledge commits after the member whose data
    stays has left.
    """

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the chosen member was restarted: a state transfer may have replaced its data."""
        del record
        server = server_of(read_now(context, self.client.cluster).member(act.member))
        # "process" is the node UUID that the plan saw. Galera assigns a new one at every start.
        if (server.node if server is not None else "") != act.args["process"]:
            raise self.client.refused("pod_changed", f"{act.member} was restarted since the plan was made")
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Make the servers reject all statements, and wait until running commits have been applied."""
        del record, memo
        self._set_reject_queries(context, act, "ALL")
        previous_seqnos: dict[str, int] | None = None

        def moving() -> str:
            """Return "" once no seqno has changed since the last poll and no queue is left; else a reason."""
            nonlocal previous_seqnos
            servers = primary_servers(read_now(context, self.client.cluster))
            seqnos = {name: server.seqno for name, server in servers.items()}
            has_queue = any(server.queue for server in servers.values())
            is_drained = seqnos == previous_seqnos and not has_queue
            previous_seqnos = seqnos
            return "" if is_drained else "transactions are still being committed"

        if why := poll_until_done(context, moving, _DRAIN_SECONDS, what="the last writes to end"):
            raise self.client.refused("running", f"no server of {self.client.cluster} is stopped: {why}")

    def undo(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Let the servers accept statements again."""
        del record, memo
        self._set_reject_queries(context, act, "NONE")

    def _set_reject_queries(self, context: EngineContext, act: Act, value: str) -> None:
        """Set ``wsrep_reject_queries`` on each of the step's members that is ready or answers."""
        cluster = self.client.cluster
        root_password = require_password(context, cluster, read_cluster(context, cluster))
        feed = option_file(root_password) if root_password else ""
        argv = sql_argv(f"SET GLOBAL wsrep_reject_queries = '{value}'")
        for member in read_now(context, cluster).members:
            ready = isinstance(member.pod, Known) and member.pod.value.ready
            if member.name in act.args["members"].split(",") and (ready or server_of(member)):
                context.check_lease()
                what = "setting wsrep_reject_queries"
                run_script(short(context), pod_of(cluster, member.name), argv, what=what, feed=feed)
