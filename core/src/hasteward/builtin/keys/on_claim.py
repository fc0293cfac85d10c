"""The keys of a repository that only a worker can reach."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.keys import Key
    from hasteward.ports.request import RepositoryRequest


@dataclass(frozen=True, slots=True)
class KeyCall:
    """Call a method of the repository's `KeyRing`. Without one, return the password that has opened it."""

    repository: RepositoryRequest
    method: str = ""
    arguments: tuple[str | Key, ...] = field(default=(), repr=False)

    def perform(self, run: Execution) -> Any:
        """Call it."""
        from hasteward.builtin.keys.restic import ResticKeys

        launcher = run.launcher(self.repository)
        if not self.method:
            return launcher.password.reveal()
        return getattr(ResticKeys(launcher), self.method)(*self.arguments)


class KeysOnClaim:
    """Implements `hasteward.ports.keys.KeyRing`."""

    def __init__(self, run: Execution, repository: RepositoryRequest) -> None:
        self._run, self._repository = run, repository

    def password(self) -> str:
        """The password that was given, in the form that opens the repository."""
        return str(self._call(""))

    def list(self, password: str) -> list[Key]:
        """Every key."""
        return [*self._call("list", password)]

    def add(self, password: str, new: str) -> None:
        """Add a key."""
        self._call("add", password, new)

    def remove(self, password: str, key: Key) -> None:
        """Remove a key."""
        self._call("remove", password, key)

    def _call(self, method: str, *arguments: str | Key) -> Any:
        return self._run.perform(KeyCall(self._repository, method, arguments))
