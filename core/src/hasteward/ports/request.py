"""The parts of requests. The `source` of a password says in messages where it comes from."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.option import Value
from hasteward.domain.restic_options import ResticOptions
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Flag, Flags, Suggestion
from hasteward.domain.text import without_passwords
from hasteward.ports.context import Tuning
from hasteward.ports.host import HostRef


@dataclass(frozen=True, slots=True)
class Access:
    """How to reach the API server. By default the same way as kubectl."""

    kubeconfig: Path | None = None
    context: str = ""


@dataclass(frozen=True, slots=True)
class ClusterRequest:
    """A cluster, and how to reach it: through the API server, or with commands on a host (`via`).

    `options` are the engine's own options. `flags` are the command-line flags that lead to the same cluster,
    in addition to its engine, namespace and name. They are added to the commands that messages suggest.
    `time_zone` is the zone of the cluster's policy, which backups record; by default this machine's.

    `own_paths` are the files that the settings name; see `EngineContext.own_paths`. `selection` has the
    cluster's databases, if it shares its server; see `EngineContext.share`.
    """

    cluster: ClusterRef
    access: Access = field(default_factory=Access)
    via: HostRef | None = None
    options: Mapping[str, Value] = field(default_factory=dict)
    tuning: Tuning = field(default_factory=Tuning)
    flags: tuple[str, ...] = ()
    time_zone: str = ""
    own_paths: tuple[str, ...] = field(default=(), compare=False)
    selection: Selection = field(default=WHOLE, compare=False)

    def command(self, *verb: str, flags: tuple[str, ...] | None = None) -> str:
        """Return the command line that runs `verb` on this cluster. `flags` replace the request's flags."""
        if flags is None:
            flags = self.flags
        name, *rest = verb
        return Suggestion(name, *map(Flag, rest), self.cluster.flags, Flags.of_words(flags))


@dataclass(frozen=True, slots=True)
class PasswordText:
    """The password itself. If it is `exact`, spaces around it are part of it."""

    value: str = field(repr=False)
    source: str = "the request"
    exact: bool = True


@dataclass(frozen=True, slots=True)
class PasswordFile:
    """A file that contains the password."""

    name: str
    source: str = "the request"


@dataclass(frozen=True, slots=True)
class PasswordCommand:
    """A program that prints the password on its first line. It receives only this `environment`."""

    argv: tuple[str, ...]
    source: str = "the request"
    environment: Mapping[str, str] = field(default_factory=dict, repr=False)


@dataclass(frozen=True, slots=True)
class PasswordSecret:
    """A key of a Kubernetes Secret, as ``NAMESPACE/NAME/KEY``."""

    reference: str
    source: str = "the request"


#: Where the password of a repository comes from.
Password = PasswordText | PasswordFile | PasswordCommand | PasswordSecret


@dataclass(frozen=True, slots=True)
class RepositoryRequest:
    """A restic repository, and how to open it.

    `credentials` are the variables of its backend (``AWS_ACCESS_KEY_ID``, ``RESTIC_REST_USERNAME``, ...);
    with None they are taken from hasteward's own environment. `access` leads to the API server, if a Secret
    holds the password. `claim` is the PVC that holds the repository, if any.

    `name` is the value of ``--backups-path`` if that is not the location (``kubernetes:NAME``). `table` is
    the repository's name in the configuration file, and `flags` are the other flags that lead to it.
    Suggested commands use these three.

    If the snapshots with the full ids in `needed` all exist, the others need not be listed. With
    `expected_ids`, a repository with any other id is refused.
    """

    location: str
    password: Password
    credentials: Mapping[str, str] | None = field(default=None, repr=False)
    require_mount: bool = False
    stall_seconds: float = 300.0
    access: Access = field(default_factory=Access)
    name: str = ""
    table: str = field(default="", compare=False)
    flags: tuple[str, ...] = field(default=(), compare=False)
    claim: str = ""
    options: ResticOptions = field(default_factory=ResticOptions)
    #: the contents of certificates and keys, by the keys of a BackupRepository's ``filesSecretRef``
    files: Mapping[str, str] = field(default_factory=dict, repr=False, hash=False)
    needed: tuple[str, ...] = ()
    expected_ids: tuple[str, ...] = ()
    #: seconds to wait for another command's lock; None means half of `stall_seconds`
    retry_lock: float | None = None

    @property
    def words(self) -> tuple[str, ...]:
        """The flags that name this repository in a suggested command.

        Its name in the configuration file (`table`) is preferred. A URL that contains a password is left out.
        """
        place = self.table or self.name or self.location
        has_password = without_passwords(place) != place
        path_flags = () if has_password else ("--backups-path", place)
        return (*path_flags, *self.flags)


class Worker(Protocol):
    """Carries out requests in another place, as part of this run."""

    def perform(self, request: Any) -> Any:
        """Carry out the request in the other place, and return its result or raise its error."""

    def close(self) -> None:
        """End the worker, because no more requests follow. MUST NOT raise."""


@dataclass(frozen=True, slots=True)
class Confirmation:
    """Whether a run may replace live data. By default it may not.

    `agreed` confirms every plan. Otherwise, `ask` is called for a plan that replaces something; it returns
    None if there is no user to ask. In a `dry_run`, the plan is only shown.

    `token` confirms the plan that has this token, and refuses every other one, also with `agreed`.
    """

    dry_run: bool = False
    agreed: bool = False
    ask: Callable[[], bool | None] = lambda: None
    token: str = ""
