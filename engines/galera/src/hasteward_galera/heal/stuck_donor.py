"""Ends the wait for a donor that will never send its data.

A server stays a donor for good if it was not Primary at the moment when its transfer ended, as after the
crash of its only joiner.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import (
    EngineContext,
    Hint,
    Known,
    Overtaken,
    Record,
    Suggestion,
    Warned,
    capture,
    kubectl,
    short,
)
from hasteward_galera.analyse.components import possible_writers, primary_servers
from hasteward_galera.evidence import Evidence, ServerFacts
from hasteward_galera.facts.starting import SENDING
from hasteward_galera.facts.volumes import script
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.fence import begun_entries
from hasteward_galera.heal.gate import Gate
from hasteward_galera.plan.kinds import StepKind
from hasteward_galera.resources import pod_of

#: mariabackup pauses for ten seconds before it sends anything
_STANDSTILL_SECONDS = 30.0


class DonorStopped(Overtaken):
    """All servers were stopped, because the only Primary one neither served nor sent its data."""

    code = "heal.donor_stuck"


@dataclass(slots=True)
class DonorWatch:
    """Watches the only Primary server while `joiner` waits for its data."""

    context: EngineContext
    client: ClusterClient
    record: Record
    joiner: str
    #: the donor and the bytes on the others' volumes, and the monotonic time of their last change
    progress: tuple[object, ...] = ()
    changed_at: float = 0.0
    has_warned: bool = False

    def check(self, evidence: Evidence) -> None:
        """If the donor hangs, stop all servers and raise DonorStopped; only warn if that has a cost."""
        servers = primary_servers(evidence)
        if possible_writers(evidence) or len(servers) != 1:
            self.progress = ()
            return
        ((donor, server),) = servers.items()
        if server.synced or (server.ready and server.desynced) or donor == self.joiner:
            self.progress = ()
            return
        if not self._stands_still(evidence, donor):
            return
        is_sending = self._is_sending(donor)
        if is_sending and server.ready:
            return  # a transfer need not change the size of a volume
        cluster = self.client.cluster
        stuck = f"{donor} sends nothing to {self.joiner}"
        if not (obstacle := self._why_not_stopped(server, is_sending=is_sending)):
            self.client.suspend_again(self.context, self.record.run)
            Gate(self.client).stop_servers(self.context)
            text = f"{stuck} and accepts no queries, so all servers were stopped"
            raise DonorStopped(text, hint=Suggestion("repair", cluster.flags))
        if not self.has_warned:
            self.has_warned = True
            advice = Hint(
                f"{stuck}, and is left running because {obstacle}; to start it anew, run this, and then"
                " repair again: ",
                kubectl(f"delete pod {donor} -n {cluster.namespace}"),
            )
            self.context.reporter.emit(Warned("heal.donor_stuck", advice))

    def _stands_still(self, evidence: Evidence, donor: str) -> bool:
        """Tell whether no other volume has changed its size for a while: any joiner may be the receiver."""
        others = (member for member in evidence.members if member.name != donor)
        progress = (donor, *(other.volume.value.used for other in others if isinstance(other.volume, Known)))
        now = self.context.clock.monotonic()
        if progress != self.progress:
            self.progress, self.changed_at = progress, now
        return now - self.changed_at > _STANDSTILL_SECONDS

    def _is_sending(self, donor: str) -> bool:
        """Tell whether the script of a state transfer may be running in the donor's container."""
        answer = capture(short(self.context), pod_of(self.client.cluster, donor), script(SENDING))
        return answer.stdout.strip() != b"idle"

    def _why_not_stopped(self, server: ServerFacts, *, is_sending: bool) -> str:
        """Return what a stop of the donor could cost, or "" if nothing."""
        if server.ready:
            return "it still serves clients"
        if server.queue:
            return "it has not applied all write-sets, and may have their only copy"
        if is_sending:  # with wsrep_sst_donor_rejects_queries, a slow transfer looks the same
            return "its transfer has not ended"
        if not begun_entries(self.record, StepKind.START, StepKind.SUSPEND):
            return "this repair has not suspended the MariaDB"
        return ""
