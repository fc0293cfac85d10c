"""Where the scratch server of a recovery runs."""

from __future__ import annotations

from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Protocol

from hasteward import (
    DependencyError,
    EngineContext,
    HostRef,
    ScratchLocation,
    Untried,
    like_scratch,
    require_scratch_space,
    scratch_folder,
)
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.scratch_programs import find_server


class ScratchSite(Protocol):
    """A place for a scratch server. It is checked for the plan, so that nobody confirms what cannot start."""

    @property
    def where(self) -> str:
        """The place in a plan, such as "on this machine"."""

    def require_programs(self, flavour: Flavour, version: str) -> None:
        """Raise Untried unless a server of this product and version can run there."""

    def require_space(self, needed_bytes: int) -> None:
        """Raise Untried if it is known that the place has less space."""

    def open(self, needed_bytes: int) -> AbstractContextManager[ScratchLocation]:
        """Provide an empty folder there, and remove it when the context ends."""


@dataclass(frozen=True, slots=True)
class HostSite:
    """A temporary folder on `host`. The folder `programs` is searched first for the server's programs."""

    context: EngineContext
    host: HostRef
    programs: str

    @property
    def where(self) -> str:
        """See `ScratchSite`."""
        return f"on {self.host}"

    def require_programs(self, flavour: Flavour, version: str) -> None:
        """See `ScratchSite`."""
        try:
            find_server(
                self.context, like_scratch(self.context, self.host, "", self.programs), flavour, version
            )
        except DependencyError as error:
            raise Untried(error.message, hint="--programs DIR") from error

    def require_space(self, needed_bytes: int) -> None:
        """See `ScratchSite`."""
        require_scratch_space(self.context, needed_bytes, beside=self.host)

    def open(self, needed_bytes: int) -> AbstractContextManager[ScratchLocation]:
        """See `ScratchSite`."""
        return scratch_folder(self.context, self.programs, needed_bytes, beside=self.host)


def default_site(context: EngineContext, programs: str) -> ScratchSite:
    """Return the host of the client programs; for a pod, this machine, which then needs the `programs`."""
    if context.via is None and not programs:
        raise Untried(
            "a server in a pod is recovered on this machine, which needs its programs",
            hint="--programs /usr/sbin   # the folder with mariadbd or mysqld of the same version",
        )
    return HostSite(context, context.via or HostRef(), programs)
