"""For ``--verbose``: log every call to Kubernetes and restic with its subject and duration.

Only names are logged: kinds, objects, snapshots, paths. Bodies, commands and results may hold secrets.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, cast

from hasteward.app.world import World
from hasteward.domain.errors import HastewardError
from hasteward.ports.context import Clock
from hasteward.ports.kubernetes import Kubernetes, PodRef, Resource
from hasteward.ports.repository import Repository
from hasteward.ports.request import Access, RepositoryRequest
from hasteward.ports.storage import Secret

_LONGEST = 80


def word(argument: object) -> str:
    """Return how ``--verbose`` logs an argument of a call: a resource, a pod or a short text by its name.

    Any other argument gives "", because it may hold a secret.
    """
    match argument:
        case Resource():
            return argument.title
        case PodRef():
            return f"{argument} {argument.container}"
        case str() if len(argument) <= _LONGEST and argument.isprintable():
            return argument
        case _:
            return ""


def traced(world: World, say: Callable[[str], None], clock: Clock) -> World:
    """Return a copy of `world` that logs every call to Kubernetes and restic through `say`."""

    def kubernetes(access: Access) -> Kubernetes:
        return cast("Kubernetes", Traced("kubernetes", world.kubernetes(access), say, clock))

    def repository(request: RepositoryRequest, secret: Secret) -> Repository:
        return cast("Repository", Traced("restic", world.repository(request, secret), say, clock))

    return replace(world, kubernetes=kubernetes, repository=repository)


class Traced:
    """A proxy for the client `inner`. After each call it passes `say` a log line that begins with `name`."""

    def __init__(self, name: str, inner: Any, say: Callable[[str], None], clock: Clock) -> None:
        self._name = name
        self._inner = inner
        self._say = say
        self._clock = clock

    def __getattr__(self, name: str) -> Any:
        member = getattr(self._inner, name)
        return self._logged(name, member) if callable(member) else member

    def _logged(self, name: str, method: Callable[..., Any]) -> Callable[..., Any]:
        """Wrap a method, so that each call is logged with its duration and any error code."""

        def call(*arguments: Any, **named: Any) -> Any:
            words = [self._name, name, *map(word, arguments)]
            about = " ".join(part for part in words if part)
            began = self._clock.monotonic()
            try:
                answer = method(*arguments, **named)
            except HastewardError as error:
                self._say(f"{about}: {error.code} after {self._clock.monotonic() - began:.3f} s")
                raise
            self._say(f"{about}: {self._clock.monotonic() - began:.3f} s")
            return answer

        return call
