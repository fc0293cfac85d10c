"""How a database cluster is named."""

from __future__ import annotations

import re
from dataclasses import dataclass

from hasteward.domain.errors import InvalidInput
from hasteward.domain.suggestion import Flags

_DNS_LABEL = re.compile(r"[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?")


@dataclass(frozen=True, slots=True)
class ClusterRef:
    """A database cluster: its engine, its namespace, and the name of its custom resource."""

    engine: str
    namespace: str
    name: str

    def __post_init__(self) -> None:
        """Refuse names that are invalid in Kubernetes, because they become paths and tags."""
        for label, value in (("engine", self.engine), ("namespace", self.namespace), ("cluster", self.name)):
            if not _DNS_LABEL.fullmatch(value):
                raise InvalidInput(f"{label} {value!r} is not a Kubernetes name")

    @classmethod
    def parse(cls, text: str, engine: str) -> ClusterRef:
        """Read ``[ENGINE/]NAMESPACE/CLUSTER``; `engine` is the default."""
        match text.split("/"):
            case [namespace, name]:
                return cls(engine, namespace, name)
            case [given_engine, namespace, name]:
                return cls(given_engine.lower(), namespace, name)
            case _:
                raise InvalidInput(f"{text!r} is not [ENGINE/]NAMESPACE/CLUSTER", code="setting.invalid")

    @property
    def flags(self) -> Flags:
        """The command-line options that name the cluster, for commands in messages."""
        return Flags(engine=self.engine, cluster=self.name, namespace=self.namespace)

    def __str__(self) -> str:
        return f"{self.engine}/{self.namespace}/{self.name}"
