"""``hasteward get repositories``."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.shared import ALL_NAMESPACES, NAMESPACE, WATCH
from hasteward.cli.verb import REPOSITORY, Answer, Verb
from hasteward.domain.errors import ExitCode, HastewardError

if TYPE_CHECKING:
    from hasteward.cli.session import Session
    from hasteward.ports.request import RepositoryRequest


def _configured(session: Session) -> Iterator[tuple[str, RepositoryRequest | HastewardError]]:
    """The repository of the settings, and those with a table in the configuration file."""
    from hasteward.cli.repositories import named_repository
    from hasteward.config.resolve import Origin
    from hasteward.config.tables import tables

    place = session.settings.resolved("backups_path")
    if place.value and place.origin is not Origin.TABLE:
        yield "", _asked(session.repository)
    for name in tables(session.settings.file, "repositories"):
        yield name, _asked(partial(named_repository, session, name))


def _asked(make: Callable[[], RepositoryRequest]) -> RepositoryRequest | HastewardError:
    try:
        return make()
    except HastewardError as error:
        return error


def _run(session: Session) -> Answer:
    from hasteward.builtin.repositories.request import RepositoriesRequest
    from hasteward.builtin.repositories.text import repositories
    from hasteward.cli.watch import watched

    request = RepositoriesRequest(tuple(_configured(session)), session.access)
    return watched(session, request, partial(repositories, wide=session.wide), seconds=30)


VERB = Verb(
    _run,
    "Lists the repository of the settings, those of the configuration file, the BackupRepository objects of"
    " the Kubernetes cluster, and others that this machine has used before. For a BackupRepository, the state"
    " that the operator has written is shown; without an operator, the repository is opened.",
    settings=(NAMESPACE, ALL_NAMESPACES, WATCH, *REPOSITORY),
    exit_codes={
        ExitCode.INVALID: "a value is invalid",
        ExitCode.DEPENDENCY: "none could be opened",
        ExitCode.PARTIAL: "some could not be opened",
    },
    notes={
        "namespace": "Accepted; repositories have no namespace.",
        "all_namespaces": "Accepted; repositories have no namespace.",
    },
    needs_repository=False,
    data="hasteward.builtin.repositories.request:RepositoriesData",
)
