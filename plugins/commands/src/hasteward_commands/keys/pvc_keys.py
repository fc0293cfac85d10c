"""The keys of a repository on a PVC, which only a worker can reach."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from hasteward_restic.parts import launcher_of

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest
    from hasteward_commands.keys.port import Key


@dataclass(frozen=True, slots=True)
class KeyCall:
    """A request to call a method of the repository's `KeyRing` in the worker."""

    repository: RepositoryRequest
    method: str = ""
    arguments: tuple[str | Key, ...] = field(default=(), repr=False)

    def perform(self, run: Execution) -> Any:
        """Call `method` on the repository's keys. If it is "", return the password that has opened it."""
        from hasteward_commands.keys.restic import ResticKeys

        launcher = launcher_of(run.repository(self.repository))
        if not self.method:
            return launcher.password.reveal()
        return getattr(ResticKeys(launcher), self.method)(*self.arguments)


class PvcKeyRing:
    """Implements `KeyRing` by sending each call to the worker that mounts the PVC."""

    def __init__(self, run: Execution, repository: RepositoryRequest) -> None:
        self._run = run
        self._repository = repository

    def password(self) -> str:
        """Ask the worker for the password that has opened the repository.

        It may differ from the given password by surrounding spaces, because both forms are tried.
        """
        # the empty method name asks for the password
        return str(self._call_in_worker(""))

    def list(self, password: str) -> list[Key]:
        """Return all keys of the repository, which is opened with `password`."""
        return list(self._call_in_worker("list", password))

    def add(self, password: str, new: str) -> None:
        """Open the repository with `password`, and add a key for the password `new`."""
        self._call_in_worker("add", password, new)

    def remove(self, password: str, key: Key) -> None:
        """Open the repository with `password`, and remove `key`."""
        self._call_in_worker("remove", password, key)

    def _call_in_worker(self, method: str, *arguments: str | Key) -> Any:
        return self._run.perform(KeyCall(self._repository, method, arguments))
