"""List the configured repositories, and those that this machine has used before."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, ClassVar

from hasteward.adapters.location import redact_location
from hasteward.app.output.document import Result
from hasteward.app.output.report import as_hasteward_error
from hasteward.app.threads import map_in_threads
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.snapshots.damage import known_damage
from hasteward.domain.snapshots.listing import SnapshotType, entries
from hasteward.ports.kubernetes import ApiForbidden
from hasteward.ports.request import Access, RepositoryRequest
from hasteward_commands.repositories.results import NamedRepository, RepositoryData

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


class State(StrEnum):
    """The state of a repository."""

    READY = "ready"
    FAILED = "failed"
    #: this machine has used it before, but it is not configured
    KNOWN = "known"


@dataclass(frozen=True, slots=True)
class RepositoriesData(Result):
    """The configured repositories in their order, then the others."""

    repositories: tuple[RepositoryData, ...]

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if some repositories cannot be opened, DEPENDENCY if none can."""
        states = {repository.state for repository in self.repositories}
        if State.FAILED not in states:
            return ExitCode.OK
        return ExitCode.PARTIAL if State.READY in states else ExitCode.DEPENDENCY


@dataclass(frozen=True, slots=True)
class RepositoriesRequest:
    """Open each of `repositories`, a few at a time. An error stands for a repository with invalid settings.

    With `access`, the repositories of plugins are listed too, such as the BackupRepositories in Kubernetes.
    """

    command: ClassVar[str] = "get repositories"
    repositories: Sequence[tuple[str, RepositoryRequest | HastewardError]] = ()
    access: Access | None = None

    def perform(self, run: Execution) -> RepositoriesData:
        """List the configured and the plugins' repositories, then others that this machine has used."""
        from hasteward_restic.known_repositories import location_key

        # Both lists are read at the same time, because the API server may not answer.
        configured, declared = map_in_threads(
            (self._list_configured, self._list_declared), lambda read: read(run)
        )
        locations = [request.location for request in self._valid_requests]
        locations += [repository.location for repository in declared]
        listed_places = {location_key(location) for location in locations if location}
        used_before = [
            RepositoryData("", place, repository_id, State.KNOWN, "it is not configured")
            for place, repository_id in sorted(run.world.known().items())
            if place not in listed_places
        ]
        return RepositoriesData((*configured, *declared, *used_before))

    @property
    def _valid_requests(self) -> list[RepositoryRequest]:
        return [request for _, request in self.repositories if isinstance(request, RepositoryRequest)]

    def _list_configured(self, run: Execution) -> list[RepositoryData]:
        """Open the configured repositories in parallel, and return the state of each."""
        return map_in_threads(self.repositories, lambda name_and_request: _inspect(run, *name_and_request))

    def _list_declared(self, run: Execution) -> list[RepositoryData]:
        """Return the state of the repositories that plugins declare, unless they are among `repositories`."""
        if self.access is None:
            return []
        if run.plugins.is_off("policies"):
            text = "no BackupRepository is shown: the operator's plugin policies is switched off"
            run.warn("repositories.unlisted", text)
        listed: list[NamedRepository] = []
        for plugin in run.plugins.loaded:
            try:
                listed += plugin.call("repositories", run=run, access=self.access) or ()
            except Exception as failure:  # noqa: BLE001  it must not hide the other repositories
                error = as_hasteward_error(failure)
                # without a Kubernetes cluster, this is normal
                if not error.code.startswith("kubeconfig."):
                    run.warn("repositories.unlisted", error.message)
        configured = {request.name for request in self._valid_requests}
        others = [named for named in listed if named.name not in configured]
        return map_in_threads(others, lambda named: named.state or _inspect_named(run, named))


def _inspect_named(run: Execution, named: NamedRepository) -> RepositoryData:
    """Return the state of a plugin's repository. If access to its Secret is forbidden, it is only "known"."""
    try:
        return _inspect(run, named.name, named.request())
    except ApiForbidden as error:
        return RepositoryData(named.name, redact_location(named.location), "", State.KNOWN, error.message)
    except Exception as failure:  # noqa: BLE001  a broken one must not hide the others
        return _inspect(run, named.name, as_hasteward_error(failure))


def _inspect(run: Execution, name: str, request: RepositoryRequest | HastewardError) -> RepositoryData:
    """Open a repository and return its state. Any error gives the state "failed".

    `request` is itself an error if the repository's settings are invalid.
    """
    if isinstance(request, HastewardError):
        return RepositoryData(name, "", "", State.FAILED, request.message)
    try:
        data: RepositoryData = run.perform(_Look(name, request))
    except Exception as failure:  # noqa: BLE001  a broken one must not hide the others
        return RepositoryData(
            name, redact_location(request.location), "", State.FAILED, as_hasteward_error(failure).message
        )
    return data


@dataclass(frozen=True, slots=True)
class _Look:
    """Open one repository, and count its backups."""

    name: str
    repository: RepositoryRequest

    def perform(self, run: Execution) -> RepositoryData:
        """Open the repository, and summarise its proven backups, last check and known damage."""
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        info = repository.open()
        snapshots = repository.snapshots()
        listed = entries(snapshots)
        damage = known_damage(snapshots)
        kinds = {SnapshotType.RECOVERED, SnapshotType.IMPORTED, SnapshotType.BASE}  # never the latest backup
        backups = [entry for entry in listed if entry.proven and entry.snapshot.tags.type not in kinds]
        check_times = [snapshot.time for snapshot in snapshots if snapshot.tags.type == SnapshotType.CHECK]
        return RepositoryData(
            name=self.name,
            location=info.location,
            id=info.id,
            state=State.READY,
            reason="",
            backups=len(backups),
            size=sum(entry.snapshot.size or 0 for entry in backups),
            newest=next((entry.snapshot.time for entry in backups if not entry.damaged), None),
            checked=max(check_times, default=None),
            damage_found=damage.found if damage else None,
            damaged=sum(entry.damaged for entry in listed),
        )
