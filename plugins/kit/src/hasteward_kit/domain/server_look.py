"""One look at a server, and what a command says or refuses because of it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

from hasteward.domain.errors import HastewardError, InvalidInput, Refused, RunFailed
from hasteward.domain.events import Warned
from hasteward.domain.server_states import DataOperation, Reaction, ServerState, reaction_to
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.ports.host import located

_FINISH_THE_LOAD = "run that restore again; if the database is whole, hasteward discard --mark accepts it"


@dataclass(frozen=True, slots=True)
class ServerLook:
    """Which server an engine is connected to, and in which states it is, as read at one moment.

    An engine reads it before it plans, calls `admit`, and calls `require_unchanged` after each wait. Whether
    a backup is of a namesake or of another branch is judged by core, when it chooses the snapshot.
    """

    #: the server's name in messages
    where: str
    #: what tells this server from others that may answer at its address
    identifiers: Mapping[str, str] = field(default_factory=dict)
    #: `STANDBY`, `REPLICA` or `RELAY`; None if the server follows no other
    role: ServerState | None = None
    #: the server that it follows; "" if that is not known
    source: str = ""
    #: the setting that makes the server read-only; "" if there is none
    read_only: str = ""
    #: how to lift `read_only`, if it holds for our `user` too, so that no consent would help
    read_only_remedy: str = ""
    user: str = ""
    #: the databases that a restore has not finished loading
    half_loaded: tuple[str, ...] = ()
    branch: BranchPosition | None = None
    #: as in `Identity`
    boot: str = field(default="", kw_only=True)

    def states(self, databases: Collection[str] = ()) -> list[ServerState]:
        """Return the states of the server, for a command that works on `databases`."""
        states = []
        if self.read_only:
            states.append(ServerState.READ_ONLY)
        if self.role:
            states.append(self.role)
        if set(databases) & set(self.half_loaded):
            states.append(ServerState.HALF_LOADED)
        return states

    def allows(self, operation: DataOperation, databases: Collection[str] = ()) -> bool:
        """Return whether `operation` would go on here without any consent."""
        return all(reaction_to(state, operation).admits() for state in self.states(databases))

    def admit(
        self,
        operation: DataOperation,
        databases: Collection[str] = (),
        *,
        tell: Callable[[Warned], None],
        force: bool = False,
    ) -> list[str]:
        """Raise unless `operation` may work on `databases` here. Return the plan's notes on what is forced.

        `tell` receives the warnings.
        """
        notes = []
        warnings = {}
        for state in self.states(databases):
            reaction = reaction_to(state, operation)
            if state is ServerState.READ_ONLY and self.read_only_remedy and not reaction.admits():
                raise self._takes_no_writes()
            if not reaction.admits(force=force):
                raise self._refusal(state, reaction, databases)
            if reaction is Reaction.NEEDS_FORCE:
                notes.append(f"FORCED past: {self._describe(state, databases)}")
            elif reaction is Reaction.WARN:
                warning = self._warning(state, operation, databases)
                warnings[warning.code] = warning  # a read-only replica gets one warning, as a replica
        for warning in warnings.values():
            tell(warning)
        return notes

    def require_unchanged(self, now: ServerLook) -> None:
        """Raise RunFailed if another server answers `now`, or if the server has stepped down since this look.

        A failover during a confirmation or a load would otherwise put the data into the former primary alone.
        """
        changed = [kind for kind, value in self.identifiers.items() if now.identifiers.get(kind) != value]
        if changed:
            what = f"it now has another {changed[0].replace('-', ' ')}"
        elif now.role and not self.role:
            what = f"it is now a {'standby' if now.role is ServerState.STANDBY else 'replica'}"
        elif now.read_only and not self.read_only:
            what = "it is now read-only"
        else:
            return
        raise RunFailed(
            f"the server {located(self.where)} changed during the restore: {what}; nothing was swapped",
            hint="run the same command again once the right server answers",
            code="restore.changed",
        )

    def _describe(self, state: ServerState, databases: Collection[str]) -> str:
        """Return a sentence that says what was seen."""
        if state is ServerState.HALF_LOADED:
            names = ", ".join(name for name in self.half_loaded if name in databases)
            return f"a restore has left {names} incomplete"
        if state is ServerState.READ_ONLY:
            return f"the server is read-only ({self.read_only})"
        if state is ServerState.STANDBY:
            of_source = f" of {self.source}" if self.source else ""
            return f"the server {located(self.where)} is a read-only standby{of_source}"
        return f"the server replicates from {self.source or 'another server'}"

    def _warning(self, state: ServerState, operation: DataOperation, databases: Collection[str]) -> Warned:
        seen = self._describe(state, databases)
        if state is not ServerState.HALF_LOADED:
            text = f"{seen}, and may lack the latest writes; apply the SQL on the primary"
            return Warned("diff.standby", text)
        if operation is DataOperation.COMPARE:
            text = f"{seen}, so rows that were never loaded count as missing, and the SQL would stop there"
            return Warned("diff.half_loaded", f"{text}; {_FINISH_THE_LOAD}")
        return Warned("restore.incomplete", f"{seen}, and one table does not complete it; {_FINISH_THE_LOAD}")

    def _takes_no_writes(self) -> Refused:
        return Refused(
            f"the server is read-only ({self.read_only}) for {self.user}",
            hint=f"run the command at the primary; if this is the server you mean: {self.read_only_remedy}",
            code="restore.read_only",
        )

    def _refusal(self, state: ServerState, reaction: Reaction, databases: Collection[str]) -> HastewardError:
        seen = self._describe(state, databases)
        if state is ServerState.HALF_LOADED:
            return InvalidInput(
                f"the rows of a table cannot be replaced: {seen}",
                hint=f"{_FINISH_THE_LOAD}; --as NEW_NAME restores the table beside the live one",
                code="restore.exists",
            )
        if state is ServerState.STANDBY:
            return Refused(
                f"{seen}, so nothing can be written there",
                hint="run the command at the primary",
                code="restore.standby",
            )
        way_on = "or make this server the primary first"
        if reaction is Reaction.NEEDS_FORCE:
            way_on = "or give --force if this is the server you mean"
        if state is ServerState.READ_ONLY:
            return Refused(
                f"{seen}, so it is probably a replica",
                hint=f"run the command at the primary, {way_on}",
                code="restore.read_only",
            )
        return Refused(
            f"{seen}, so the change would be made on this replica only",
            hint=f"run the command at the primary, {way_on}",
            code="restore.replica",
        )
