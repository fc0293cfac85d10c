"""Logs in to a member whose binary log has all writes of the cluster."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

from hasteward import ClusterRef, EngineContext, Known, Reading, Refused, Suggestion, Wait, why_not
from hasteward_galera.analyse.analysis import analyse
from hasteward_galera.analyse.components import component_key
from hasteward_galera.analyse.replication_primary import named_primary
from hasteward_galera.collect.clusters import member_pods
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.replication import on_primary
from hasteward_galera.collect.triage import collect, read_cluster, read_servers
from hasteward_galera.evidence import ClusterFacts, ServerFacts
from hasteward_galera.facts.client_errors import short_cause
from hasteward_galera.facts.objects import name_of, unready_seconds
from hasteward_galera.resources import pod_of
from hasteward_sql import mysql

#: A restart or an incremental transfer ends within this time, and the member's log then goes on.
_AWAY_SECONDS = 600
#: Even an incremental transfer takes the donor through these states, for a moment.
_DONOR_STATES = ("Donor/Desynced", "Joined")
#: how long a command waits for donors in all; a full transfer takes longer than is worth waiting
_DONOR_SECONDS = 30


@dataclass(frozen=True, slots=True)
class LogMember:
    """A member that we have logged in to. `state` is its Galera state before that; None without Galera."""

    name: str
    server: mysql.Server
    state: ServerFacts | None = None


@dataclass
class LogMembers:
    """The members of a cluster, as sources of binary logs. Nothing is read before it is needed.

    `waits` is whether a member that sends a state transfer gets a little time to become Synced again.
    """

    context: EngineContext
    cluster: ClusterRef
    waits: bool = True

    @cached_property
    def facts(self) -> ClusterFacts:
        """The MariaDB object."""
        return read_cluster(self.context, self.cluster)

    @cached_property
    def _password(self) -> str:
        return require_password(self.context, self.cluster, self.facts)

    @cached_property
    def _states(self) -> dict[str, Reading[ServerFacts]]:
        return self._read_states()

    @cached_property
    def _donor_wait(self) -> Wait:
        """One wait for all donors, which begins when the first is met."""
        return Wait(self.context, "logs", "a state transfer to end", _DONOR_SECONDS)

    @property
    def names(self) -> list[str]:
        """The members, in the order in which an idle cluster's backup would choose them."""
        names = [f"{self.cluster.name}-{ordinal}" for ordinal in reversed(range(self.facts.replicas))]
        return sorted(names, key=lambda name: name == self.facts.primary)

    def each_synced(self) -> Iterator[str]:
        """Yield the Synced members of the single Primary component, and then donors that become Synced."""
        remaining = self.names
        while remaining:
            synced = self._await_synced(remaining)
            name = next((name for name in remaining if name in synced), None)
            if name is None:
                return
            remaining.remove(name)
            yield name

    def connect(self, name: str = "") -> LogMember:
        """Log in to the member `name`, or to any. Raise Refused unless its log is up to date.

        Without Galera, that is the primary whatever the `name`, since a replica may lag.
        """
        if not self.facts.galera:
            _, primary = on_primary(self.context, self.cluster, self.facts, writes=False)
            return LogMember(named_primary(self.cluster, self.facts), primary)
        synced = self._await_synced([name] if name else self.names)
        name = name or next(iter(synced), self.names[0])
        if name not in synced:
            raise self._away_error(name)
        server = mysql.connect(self.context, pod_of(self.cluster, name), user="root", password=self._password)
        return LogMember(name, server, synced[name])

    def is_gone(self, name: str) -> bool:
        """Return whether a Galera member was removed, or has been unusable for too long to wait for it."""
        if name not in self.names:
            return True
        if name in self._synced():
            return False
        for pod in member_pods(self.context, self.cluster):
            if name_of(pod) == name:
                return unready_seconds(pod, self.context.clock.now()) >= _AWAY_SECONDS
        ready = self.facts.conditions.get("Ready")
        return ready is not None and ready.status == "False" and ready.seconds >= _AWAY_SECONDS

    def require_none_away(self) -> None:
        """Raise Refused if a Galera member is not Synced, and may be back soon."""
        synced = self._synced()
        for name in self.names:
            if name not in synced and not self.is_gone(name):
                raise self._away_error(name)

    def require_unchanged(self, member: LogMember) -> ServerFacts | None:
        """Return the member's Galera state as it is at the call; None without Galera.

        Raise Refused if the member has lost its role since the login: it would look idle. The position is
        from before any wait for a donor, or it would count commits that the caller has not seen.
        """
        if member.state is None:
            primary = named_primary(self.cluster, read_cluster(self.context, self.cluster))
            if primary != member.name:
                raise self._unusable_error(member.name, f"{primary} has replaced it as the primary")
            return None
        self._states = self._read_states()
        at_call = self._states.get(member.name)
        now = self._await_synced([member.name]).get(member.name)
        if now is None or not isinstance(at_call, Known):
            raise self._away_error(member.name)
        if (now.uuid, now.node) != (member.state.uuid, member.state.node):
            raise self._unusable_error(member.name, "it has just rejoined the cluster")
        return at_call.value

    def _await_synced(self, wanted: list[str]) -> dict[str, ServerFacts]:
        """Return the Synced members, after waiting for a donor if none of the `wanted` is Synced."""
        while True:
            synced = self._synced()
            if synced.keys() & wanted or not self._pause_for_donor(wanted):
                return synced

    def _pause_for_donor(self, names: list[str]) -> bool:
        """If one of these members is a donor and there is time left, pause, look again, and return True."""
        for name in names:
            state = self._states.get(name)
            if not isinstance(state, Known) or state.value.state not in _DONOR_STATES:
                continue
            if self.waits and not self._donor_wait.is_over:
                self._donor_wait.sleep(1, f"{name} is {state.value.state}")
                self._states = self._read_states()
                return True
        return False

    def _read_states(self) -> dict[str, Reading[ServerFacts]]:
        return read_servers(self.context, self.cluster, self.names, self._password)

    def _synced(self) -> dict[str, ServerFacts]:
        """Return the Synced members of the single Primary component. Only a split needs a triage."""
        servers = {name: state.value for name, state in self._states.items() if isinstance(state, Known)}
        synced = {name: server for name, server in servers.items() if server.synced and server.position}
        if len({component_key(server) for server in servers.values() if server.primary}) <= 1:
            return synced
        component = analyse(collect(self.context, self.cluster, self.facts)).verdict.component
        return {name: server for name, server in synced.items() if component and name in component.members}

    def _away_error(self, name: str) -> Refused:
        state = self._states.get(name)
        if state is None:
            why = "it is no longer a member"
        elif not isinstance(state, Known):
            why = f"its server does not answer ({short_cause(why_not(state))})"
        elif state.value.primary and not state.value.synced:
            why = f"it is {state.value.state}, not Synced"
        else:
            why = "it is not in the single Primary component"
        return self._unusable_error(name, why)

    def _unusable_error(self, name: str, why: str) -> Refused:
        return Refused(
            f"the binary log of {name} may lack the latest writes: {why}",
            hint=Suggestion("triage", self.cluster.flags),
            code="logs.member_away",
        )
