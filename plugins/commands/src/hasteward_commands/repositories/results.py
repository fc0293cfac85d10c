"""The answer to the hook `repositories`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime

from hasteward.app.output.document import Result
from hasteward.ports.request import RepositoryRequest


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
