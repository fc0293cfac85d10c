"""Where the scratch server of a recovery runs."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Protocol

from hasteward import (
    DependencyError,
    EngineContext,
    HostRef,
    InvalidInput,
    RecoveryOptions,
    ScratchLocation,
    ScratchPod,
    Untried,
    like_scratch,
    require_scratch_space,
    scratch_folder,
)
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.scratch_programs import find_server

#: A pod's volume gets exactly the size that is asked for, so it needs a margin beyond the estimate.
_VOLUME_MARGIN = 1024**3


class ScratchSite(Protocol):
    """A place for a scratch server. It is checked for the plan, so that nobody confirms what cannot start."""

    @property
    def where(self) -> str:
        """The place in a plan, such as "on this machine"."""

    def require_access(self) -> None:
        """Raise unless the place is known, and we may use it."""

    def require_programs(self, flavour: Flavour, version: str) -> None:
        """Raise Untried if it is known that no server of this product and version can run there."""

    def require_space(self, needed_bytes: int) -> None:
        """Raise Untried if it is known that the place has less space."""

    def open(self, needed_bytes: int, zone: str) -> AbstractContextManager[ScratchLocation]:
        """Provide an empty folder there, and remove it when the context ends.

        Programs get the folder as TMPDIR, and `zone` as TZ unless it is "".
        """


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

    def require_access(self) -> None:
        """See `ScratchSite`. A host needs no permission."""

    def require_programs(self, flavour: Flavour, version: str) -> None:
        """See `ScratchSite`."""
        try:
            self._find_server(flavour, version)
        except DependencyError as error:
            raise Untried(error.message, hint="--programs DIR") from error

    def has_named_programs(self, flavour: Flavour, version: str) -> bool:
        """Return whether the folder `programs` has a server of this product and version."""
        try:
            return bool(self.programs) and self._find_server(flavour, version).startswith(self.programs)
        except DependencyError:
            return False

    def _find_server(self, flavour: Flavour, version: str) -> str:
        place = like_scratch(self.context, self.host, "", self.programs)
        return find_server(self.context, place, flavour, version, preferred=self.programs)

    def require_space(self, needed_bytes: int) -> None:
        """See `ScratchSite`."""
        require_scratch_space(self.context, needed_bytes, beside=self.host)

    @contextmanager
    def open(self, needed_bytes: int, zone: str) -> Iterator[ScratchLocation]:
        """See `ScratchSite`."""
        with scratch_folder(self.context, self.programs, needed_bytes, beside=self.host) as location:
            place = location.place
            if zone and isinstance(place, HostRef):
                place = replace(place, prefix=(*place.prefix, "env", f"TZ={zone}"))
            yield replace(location, place=place)


class PodSite:
    """An isolated pod with the image of the cluster, as for a restore test.

    `describe` is called only when the pod is needed, so that a fault of the logs is reported first.
    """

    def __init__(self, describe: Callable[[], ScratchPod]) -> None:
        self._describe = describe

    @cached_property
    def _pod(self) -> ScratchPod:
        return self._describe()

    @property
    def where(self) -> str:
        """See `ScratchSite`."""
        return self._pod.where

    def require_access(self) -> None:
        """See `ScratchSite`."""
        self._pod.require_permissions()

    def require_programs(self, flavour: Flavour, version: str) -> None:
        """See `ScratchSite`. Only a running pod shows what its image has."""

    def require_space(self, needed_bytes: int) -> None:
        """See `ScratchSite`. The volume is made for the pod."""

    def open(self, needed_bytes: int, zone: str) -> AbstractContextManager[ScratchLocation]:
        """See `ScratchSite`."""
        pod = self._pod
        if zone:
            pod = replace(pod, helper=replace(pod.helper, environment={**pod.helper.environment, "TZ": zone}))
        return pod.open(needed_bytes + _VOLUME_MARGIN)


def choose_site(
    context: EngineContext, options: RecoveryOptions, describe_pod: Callable[[], ScratchPod]
) -> ScratchSite:
    """Return the host of the client programs. For a server in a pod, return a pod, or with ``--programs``
    this machine.
    """
    if context.via is None and options.keep:
        raise InvalidInput(
            "--keep-server is not available for MariaDB or MySQL in a pod",
            hint="omit it; --database NAME --as COPY restores that moment beside the live data",
            code="option.not_offered",
        )
    if context.via is None and not options.scratch.programs:
        return PodSite(describe_pod)
    return host_site(context, options)


def host_site(context: EngineContext, options: RecoveryOptions) -> HostSite:
    """Return the host of the client programs; for a server in a pod, this machine."""
    return HostSite(context, context.via or HostRef(), options.scratch.programs)
