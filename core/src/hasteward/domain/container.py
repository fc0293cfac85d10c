"""A container of Docker or podman, and how its labels make it a cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from hasteward.domain.option import Value

#: of our labels, as of our annotations
LABEL_PREFIX = "clinic.hasteward.prplanit.com/"
_COMPOSE = "com.docker.compose."
_LONGEST_NAME = 63


@dataclass(frozen=True, slots=True)
class Container:
    """A container of Docker or podman, as the hook `in_container` sees it.

    `variables` are only the names: their values may be secrets. `volumes` are the paths at which named
    volumes are mounted for writing. `mounts` has these and all other paths at which it can write lasting
    data, each with its directory on the host.
    """

    name: str
    image: str = ""
    running: bool = True
    labels: Mapping[str, str] = field(default_factory=dict)
    variables: frozenset[str] = frozenset()
    volumes: tuple[str, ...] = ()
    mounts: Mapping[str, str] = field(default_factory=dict)

    def label(self, name: str) -> str:
        """The value of one of our labels, "" if it is not set."""
        return self.labels.get(LABEL_PREFIX + name, "").strip()

    def items(self, name: str) -> tuple[str, ...]:
        """The value of one of our labels, split at commas."""
        return tuple(filter(None, map(str.strip, self.label(name).split(","))))

    @property
    def is_one_off(self) -> bool:
        """Whether ``compose run`` has made it. It has the labels of its service, but is not the service."""
        return self.labels.get(f"{_COMPOSE}oneoff", "").lower() == "true"

    @property
    def service(self) -> str:
        """Its name in a file of Compose, or ""."""
        return self.labels.get(f"{_COMPOSE}service", "")

    @property
    def slot(self) -> str:
        """``SERVICE.SLOT`` for a task of Swarm, otherwise "". In a global service, SLOT is the node's id."""
        return self.labels.get("com.docker.swarm.task.name", "").rpartition(".")[0]

    @property
    def cluster_name(self) -> str:
        """``PROJECT-SERVICE``, which outlives the container; without Compose or Swarm, its own name."""
        project, service, number = (
            self.labels.get(_COMPOSE + name, "") for name in ("project", "service", "container-number")
        )
        name = f"{project}-{service}-{'' if number == '1' else number}" if project and service else self.name
        if self.slot:
            service, _, number = self.slot.rpartition(".")
            name = f"{service}-{number}" if number.isdigit() and number != "1" else service
        return re.sub("[^a-z0-9]+", "-", name.lower()).lstrip("-")[:_LONGEST_NAME].rstrip("-") or "container"


@dataclass(frozen=True, slots=True)
class ContainerUse:
    """How an engine backs up a container. `what` is one word for a list, and `options` are its own.

    `labels` are the names of those that it reads. Commands run as `user`; by default as the container's.
    The text options in `unshared` are not taken from the environment or the top of the configuration file.
    """

    what: str
    options: Mapping[str, Value]
    is_database: bool = True
    labels: frozenset[str] = frozenset()
    user: str = ""
    unshared: frozenset[str] = frozenset()
