"""A container of Docker or podman, and how its labels make it a cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from hasteward.domain.option import Value

#: the prefix of hasteward's container labels; its Kubernetes annotations have the same
LABEL_PREFIX = "clinic.hasteward.prplanit.com/"
_COMPOSE = "com.docker.compose."
_LONGEST_NAME = 63


@dataclass(frozen=True, slots=True)
class Container:
    """A container of Docker or podman, as the hook `in_container` sees it.

    `variables` holds only the names of the environment variables, because their values may be secrets.
    `volumes` are the paths at which named volumes are mounted for writing. `mounts` maps these paths, and all
    others at which the container can write persistent data, to their directories on the host.
    `data_files` does the same for single files that are mounted for writing, and are no text and no program.
    """

    name: str
    image: str = ""
    running: bool = True
    labels: Mapping[str, str] = field(default_factory=dict)
    variables: frozenset[str] = frozenset()
    volumes: tuple[str, ...] = ()
    mounts: Mapping[str, str] = field(default_factory=dict)
    data_files: Mapping[str, str] = field(default_factory=dict)

    def label(self, name: str) -> str:
        """Return the value of hasteward's label `name` (given without prefix), or "" if it is not set."""
        return self.labels.get(LABEL_PREFIX + name, "").strip()

    def items(self, name: str) -> tuple[str, ...]:
        """Return the comma-separated items of hasteward's label `name`, without empty items."""
        items = [item.strip() for item in self.label(name).split(",")]
        return tuple(item for item in items if item)

    @property
    def is_one_off(self) -> bool:
        """Whether ``compose run`` created the container.

        Such a container has the labels of its service, but is not the service. podman-compose marks it only
        by its name, ``PROJECT_SERVICE_tmp4711``.
        """
        if project := self.labels.get("io.podman.compose.project"):
            temporary = rf"{re.escape(project)}[_-]{re.escape(self.service)}[_-]tmp\d+"
            if re.fullmatch(temporary, self.name):
                return True
        return self.labels.get(f"{_COMPOSE}oneoff", "").lower() == "true"

    @property
    def service(self) -> str:
        """The name of the container's service in the Compose file, or "" without Compose."""
        return self.labels.get(f"{_COMPOSE}service", "")

    @property
    def slot(self) -> str:
        """``SERVICE.SLOT`` for a task of Swarm, otherwise "". In a global service, SLOT is the node's id."""
        return self.labels.get("com.docker.swarm.task.name", "").rpartition(".")[0]

    @property
    def cluster_name(self) -> str:
        """The cluster name under which the container is backed up, as a valid Kubernetes name.

        It is ``PROJECT-SERVICE``, which stays the same when the container is recreated. Without Compose or
        Swarm, it is the container's own name.
        """
        name = re.sub("[^a-z0-9]+", "-", self._stable_name().lower()).lstrip("-")
        return name[:_LONGEST_NAME].rstrip("-") or "container"

    def _stable_name(self) -> str:
        """Return a name that stays the same when the container is recreated.

        That is its Swarm or Compose service, with the replica's number unless it is 1; otherwise its own
        name. `cluster_name` strips a trailing hyphen.
        """
        if self.slot:
            service, _, number = self.slot.rpartition(".")
            return f"{service}-{number}" if number.isdigit() and number != "1" else service
        project = self.labels.get(f"{_COMPOSE}project", "")
        if not project or not self.service:
            return self.name
        number = self.labels.get(f"{_COMPOSE}container-number", "")
        replica = "" if number == "1" else number
        return f"{project}-{self.service}-{replica}"


@dataclass(frozen=True, slots=True)
class ContainerUse:
    """An engine's instructions for backing up a container.

    `what` describes the data in one word, for listings. `options` are the engine's options, and `labels` the
    names of the labels that the engine reads. Commands run as `user`; by default as the container's user. The
    text options in `unshared` are not taken from the environment or the top of the configuration file.
    """

    what: str
    options: Mapping[str, Value]
    is_database: bool = True
    labels: frozenset[str] = frozenset()
    user: str = ""
    unshared: frozenset[str] = frozenset()
