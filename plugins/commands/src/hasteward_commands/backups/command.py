"""``hasteward get backups``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, REPOSITORY
from hasteward.cli.shared.repository import SELECTING, TYPE
from hasteward.domain.errors import SettingMissing
from hasteward.domain.suggestion import Flags, Suggestion

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.ports.request import RepositoryRequest


def _repository(inputs: Inputs) -> RepositoryRequest:
    """Return the repository of the settings, or else the only repository that a plugin declares.

    A BackupRepository is such a declaration. Raises InvalidInput if there are several to choose from.
    """
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.missing_settings import require_all
    from hasteward.config.resolve import Origin, Settings
    from hasteward_commands.inference.repositories import declared_repositories

    settings = inputs.settings
    run = inputs.execution
    names = declared_repositories(inputs)
    backups_path = settings.resolved("backups_path")
    if not names:
        # nothing is declared, so report missing settings as for a command that always needs a repository
        require_all(replace(COMMAND, repository_on_demand=False), inputs)
        return inputs.repository()
    if len(names) > 1:
        raise SettingMissing(
            f"--backups-path is required, because there are several repositories: {', '.join(names)}",
            hint=Suggestion("get backups", backups_path=names[0]),
            code="setting.missing",
        ).named("backups_path", says_why=True)
    # go on as if the user had named the only declared repository with --backups-path
    backups_path = replace(backups_path, value=names[0], origin=Origin.FLAG)
    return Inputs(Settings((*settings.all(), backups_path), settings.file), run).repository()


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.backups.request import BackupsRequest
    from hasteward_commands.backups.text import backups

    settings = inputs.settings
    namespace = inputs.listed_namespace()
    kind = settings.text("type")
    request = BackupsRequest(
        _repository(inputs),
        engine=settings.text("engine"),
        namespace=namespace,
        cluster=settings.text("cluster"),
        type="" if kind == "all" else kind,
    )
    flag = Flags(backups_path=None if settings.text("backups_path") else request.repository.name)
    return Work(request, partial(backups, flag=flag))


COMMAND = Command(
    _work,
    "The newest snapshot comes first. A snapshot is proven if its data was checksummed from the database to"
    " the repository. Snapshots of other tools are listed too, and can be exported. If you give no"
    " repository and Kubernetes has exactly one BackupRepository, that repository is used.",
    settings=(TYPE, ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, *REPOSITORY),
    exit_codes=STORE_CODES,
    notes=SELECTING,
    repository_on_demand=True,
    data="hasteward_commands.backups.request:BackupsData",
    metrics="hasteward_commands.backups.text:metrics",
    examples=(
        "hasteward get backups --backups-path /backups",
        "hasteward get backups -c shop --backups-path /backups --output json",
    ),
    ignores=GLOBAL_FLAGS,
)
