"""What opens repositories, and remembers which of them this machine has used."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from hasteward.ports.repository import Repository
    from hasteward.ports.request import RepositoryRequest


@dataclass(frozen=True, slots=True)
class Secret:
    """A password, which its `repr` does not show. `exact` means that spaces around it are part of it."""

    value: str
    source: str
    exact: bool = field(default=False, compare=False)

    def __repr__(self) -> str:
        return f"Secret(source={self.source!r})"


class Storage(Protocol):
    """The program that keeps repositories."""

    def repository(self, request: RepositoryRequest, secret: Secret) -> Repository:
        """Return the repository, pinned to the id last seen at its location. MUST NOT open it."""

    def require_separate_credentials(self, first: str, second: str, environment: Mapping[str, str]) -> None:
        """Raise InvalidInput if two different servers would both get the credentials in `environment`."""

    def forget(self, location: str) -> None:
        """Forget the id that is pinned for `location`, so that the next repository there is accepted."""

    def known(self) -> Mapping[str, str]:
        """Return the ids of the repositories that this machine has used, by location."""


class ResticCommands(Protocol):
    """Runs restic on one repository, with its password and credentials."""

    def run(self, arguments: Sequence[str], /, *, doing: str) -> bytes:
        """Run restic to its end, and return its output. `doing` describes the work in an error."""
