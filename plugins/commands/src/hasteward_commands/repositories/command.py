"""``hasteward get repositories``."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import ALL_NAMESPACES, NAMESPACE, REPOSITORY, WATCH
from hasteward.domain.errors import ExitCode, HastewardError

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.ports.request import RepositoryRequest


def configured_repositories(inputs: Inputs) -> Iterator[tuple[str, RepositoryRequest | HastewardError]]:
    """Yield the repository of the settings, named "", and each repository of the configuration file.

    A repository with invalid settings is yielded as its error.
    """
    from hasteward.config.resolve import Origin
    from hasteward.config.tables import tables
    from hasteward_commands.inference.repositories import named_repository

    backups_path = inputs.settings.resolved("backups_path")
    # A location that comes from a table of the file is listed below, with its name.
    if backups_path.value and backups_path.origin is not Origin.TABLE:
        yield "", _request_or_error(inputs.repository)
    for name in tables(inputs.settings.file, "repositories"):
        yield name, _request_or_error(partial(named_repository, inputs, name))


def _request_or_error(make: Callable[[], RepositoryRequest]) -> RepositoryRequest | HastewardError:
    """Call `make`, and return its error instead of raising it, so that the other repositories are listed."""
    try:
        return make()
    except HastewardError as error:
        return error


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.repositories.request import RepositoriesRequest
    from hasteward_commands.repositories.text import repositories

    inputs.warn_of_unread_file()
    request = RepositoriesRequest(tuple(configured_repositories(inputs)), inputs.access)
    return Work(request, partial(repositories, wide=inputs.wide), every=30)


COMMAND = Command(
    _work,
    "Lists the repositories from --backups-path, the configuration file and BackupRepository objects, and"
    " any others that this machine has used. For a BackupRepository, it shows the state that the operator"
    " has recorded. Without an operator, it opens the repository.",
    settings=(NAMESPACE, ALL_NAMESPACES, WATCH, *REPOSITORY),
    exit_codes={
        ExitCode.INVALID: "a value is invalid",
        ExitCode.DEPENDENCY: "no repository could be opened",
        ExitCode.PARTIAL: "some repositories could not be opened",
    },
    notes={
        "namespace": "Accepted, but has no effect: repositories have no namespace.",
        "all_namespaces": "Accepted, but has no effect: repositories have no namespace.",
    },
    needs_repository=False,
    data="hasteward_commands.repositories.request:RepositoriesData",
    examples=("hasteward get repositories", "hasteward get repositories --output wide"),
    ignores=GLOBAL_FLAGS,
    essential=("backups_path", "watch"),
)
