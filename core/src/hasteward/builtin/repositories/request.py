"""List the configured repositories, and those that this machine has used before."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from typing import TYPE_CHECKING, ClassVar

from hasteward.adapters.restic.location import redact_location
from hasteward.app.clusters import each
from hasteward.app.document import Result
from hasteward.app.report import known
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.records import known_damage
from hasteward.domain.snapshot import SnapshotType, entries
from hasteward.ports.kubernetes import ApiForbidden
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
class NamedRepository:
    """A repository that the hook `repositories` lists. `name` is its value of ``--backups-path``, and
    `request` looks up its password and credentials. `secret` is the Secret with its password, if there is
    one, as ``NAMESPACE/NAME/KEY``. If the plugin knows its `state`, it is listed without being opened.
    """

    name: str
    location: str
    request: Callable[[], RepositoryRequest]
    secret: str = ""
    state: RepositoryData | None = None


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

    With `access`, those of plugins are listed too, such as the BackupRepositories of a Kubernetes cluster.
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
        """The repositories of plugins that are not among `repositories`."""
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
                why = known(failure)
                # without a Kubernetes cluster, this is normal
                if not why.code.startswith("kubeconfig."):
                    run.warn("repositories.unlisted", why.message)
        configured = {request.name for request in self._requests}
        others = [named for named in listed if named.name not in configured]
        return each(others, lambda named: named.state or _look_named(run, named))


def _look_named(run: Execution, named: NamedRepository) -> RepositoryData:
    try:
        return _look(run, named.name, named.request())
    except ApiForbidden as error:
        return RepositoryData(named.name, redact_location(named.location), "", State.KNOWN, error.message)
    except Exception as failure:  # noqa: BLE001  a broken one must not hide the others
        return _look(run, named.name, known(failure))


def _look(run: Execution, name: str, asked: RepositoryRequest | HastewardError) -> RepositoryData:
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
        backups = [entry for entry in listed if entry.proven and not entry.snapshot.is_recovered]
        checks = [one.time for one in snapshots if one.tags.type == SnapshotType.CHECK]
        return RepositoryData(
            name=self.name,
            location=info.location,
            id=info.id,
            state=State.READY,
            reason="",
            backups=len(backups),
            size=sum(entry.snapshot.size or 0 for entry in backups),
            newest=next((entry.snapshot.time for entry in backups if not entry.damaged), None),
            checked=max(checks, default=None),
            damage_found=damage.found if damage else None,
            damaged=sum(one.damaged for one in listed),
        )
