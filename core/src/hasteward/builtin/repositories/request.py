"""List the configured repositories, and those that this machine has used before."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.clusters import each
from hasteward.app.document import Result
from hasteward.app.report import known
from hasteward.builtin.operator.policies.kinds import REPOSITORIES, location_of
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.records import known_damage
from hasteward.domain.snapshot import SnapshotType, entries
from hasteward.ports.kubernetes import ApiForbidden, ApiNotFound, Json
from hasteward.ports.request import Access, RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


class State(StrEnum):
    """The state of a repository."""

    READY = "ready"
    FAILED = "failed"
    #: this machine has used it before, but it is not configured
    KNOWN = "known"


@dataclass(frozen=True, slots=True)
class RepositoryData(Result):
    """A repository. `state` is ready; failed, with the `reason`; or known, if it is not configured but was
    used from this machine.

    `name` is the name of its table in the configuration file, ``kubernetes:NAME`` for a BackupRepository, or
    empty. `backups` is the number of proven backups, and `size` the size of their dumps. `checked` is the
    time of the last check that read data and found no damage. `damageFound` is the time when a check found
    damage that is still there, and `damaged` the number of backups that it hurts; `newest` is none of those.
    Values that are not known are null.
    """

    name: str
    location: str
    id: str
    state: str
    reason: str
    backups: int | None = None
    size: int | None = None
    newest: datetime | None = None
    checked: datetime | None = None
    damage_found: datetime | None = None
    damaged: int | None = None


@dataclass(frozen=True, slots=True)
class RepositoriesData(Result):
    """The configured repositories in their order, then the others."""

    repositories: tuple[RepositoryData, ...]

    @property
    def status(self) -> ExitCode:
        """PARTIAL if only some of them can be opened."""
        states = {one.state for one in self.repositories}
        if State.FAILED not in states:
            return ExitCode.OK
        return ExitCode.PARTIAL if State.READY in states else ExitCode.DEPENDENCY


@dataclass(frozen=True, slots=True)
class RepositoriesRequest:
    """Open each of `repositories`, a few at a time. An error stands for one whose settings are invalid.

    With `access`, the BackupRepository objects of the Kubernetes cluster are listed too. If the operator has
    written a status, it is shown, and the repository is not opened.
    """

    command: ClassVar[str] = "get repositories"
    repositories: Sequence[tuple[str, RepositoryRequest | HastewardError]] = ()
    access: Access | None = None

    def perform(self, run: Execution) -> RepositoriesData:
        """List them. Changes nothing."""
        from hasteward.adapters.restic.known import place_of

        # at the same time, because the API server may not answer
        configured, declared = each((self._configured, self._declared), lambda part: part(run))
        used = [one.location for one in self._requests] + [one.location for one in declared]
        places = {place_of(location) for location in used if location}
        others = sorted((place, id_) for place, id_ in run.world.known().items() if place not in places)
        return RepositoriesData(
            (
                *configured,
                *declared,
                *(
                    RepositoryData("", place, id_, State.KNOWN, "it is not configured")
                    for place, id_ in others
                ),
            )
        )

    @property
    def _requests(self) -> list[RepositoryRequest]:
        return [one for _, one in self.repositories if isinstance(one, RepositoryRequest)]

    def _configured(self, run: Execution) -> list[RepositoryData]:
        return each(self.repositories, lambda one: _look(run, *one))

    def _declared(self, run: Execution) -> list[RepositoryData]:
        """The BackupRepository objects that are not among `repositories`."""
        if self.access is None:
            return []
        kubernetes, access = run.kubernetes(self.access), self.access
        try:
            bodies = kubernetes.list(REPOSITORIES, "")
        except (ApiNotFound, ApiForbidden) as error:
            run.recorder.detail(f"no BackupRepository is shown: {error.message}")
            return []
        except Exception as failure:  # noqa: BLE001  a broken kubeconfig must not hide the other repositories
            why = known(failure)
            # without a Kubernetes cluster, this is normal
            if not why.code.startswith("kubeconfig."):
                run.warn("repositories.unlisted", f"no BackupRepository is shown: {why.message}")
            return []
        named = {one.name for one in self._requests}
        others = [one for one in bodies if location_of(one["metadata"]["name"]) not in named]
        return each(others, lambda body: _look_declared(run, body, access))


def _look_declared(run: Execution, body: Json, access: Access) -> RepositoryData:
    from hasteward.adapters.restic.location import local_path, redact_location
    from hasteward.builtin.operator.policies import objects
    from hasteward.builtin.operator.policies.repository import request_of

    name = location_of(body["metadata"]["name"])
    try:
        location = objects.repository(body).restic.repository
        said = objects.repository_status(body)
        path = local_path(location)
        if said.ready is None and (path is None or path.exists()):
            return _look(run, name, request_of(body, run.kubernetes(access), access))
    except ApiForbidden as error:
        return RepositoryData(name, redact_location(location), "", State.KNOWN, error.message)
    except HastewardError as error:
        return RepositoryData(name, "", "", State.FAILED, error.message)
    if said.ready is None:
        why = "it is a path in the cluster, and no operator reports its state"
        return RepositoryData(name, location, "", State.KNOWN, why)
    return RepositoryData(
        name=name,
        location=redact_location(location),
        id="",
        state=State.READY if said.ready else State.FAILED,
        reason=said.last_error or "",
        backups=said.snapshot_count,
        size=said.total_size,
        checked=said.last_check,
        damage_found=said.last_damage if said.damage else None,
    )


def _look(run: Execution, name: str, asked: RepositoryRequest | HastewardError) -> RepositoryData:
    from hasteward.adapters.restic.location import redact_location

    if isinstance(asked, HastewardError):
        return RepositoryData(name, "", "", State.FAILED, asked.message)
    try:
        found: RepositoryData = run.perform(_Look(name, asked))
    except Exception as failure:  # noqa: BLE001  a broken one must not hide the others
        return RepositoryData(name, redact_location(asked.location), "", State.FAILED, known(failure).message)
    return found


@dataclass(frozen=True, slots=True)
class _Look:
    """Open one repository, and count its backups."""

    name: str
    repository: RepositoryRequest

    def perform(self, run: Execution) -> RepositoryData:
        repository = run.repository(self.repository)
        repository.prefetch("snapshots")
        info, snapshots = repository.open(), repository.snapshots()
        listed, damage = entries(snapshots), known_damage(snapshots)
        backups = [entry.snapshot for entry in listed if entry.proven]
        checks = [one.time for one in snapshots if one.tags.type == SnapshotType.CHECK]
        return RepositoryData(
            name=self.name,
            location=info.location,
            id=info.id,
            state=State.READY,
            reason="",
            backups=len(backups),
            size=sum(one.size or 0 for one in backups),
            newest=next((one.snapshot.time for one in listed if one.proven and not one.damaged), None),
            checked=max(checks, default=None),
            damage_found=damage.found if damage else None,
            damaged=sum(one.damaged for one in listed),
        )
