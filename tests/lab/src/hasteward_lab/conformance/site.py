"""The part of the conformance kit that an engine's author implements: a cluster in the lab."""

from __future__ import annotations

import base64
from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any, ClassVar, Protocol, Self

from hasteward_lab.lab import Lab

#: Keys of a Secret whose values are not secret.
_PUBLIC = {"ca.crt", "tls.crt", "dbname", "host", "namespace", "port", "user", "username"}
_MIN_SECRET_LENGTH = 8


class Site:
    """A database cluster in a lab, as its clients see it.

    Subclass it: implement the methods that have no default, and override the others as needed.
    """

    #: the engine's name
    engine: ClassVar[str]
    #: the flags that select the cluster, including the engine's own
    where: ClassVar[tuple[str, ...]]
    #: the lab's kubeconfig context that hasteward uses, which determines its permissions
    context: ClassVar[str] = "repair"
    #: flags that limit a restore to what `content` reads, leaving alone what `commit` writes; () if a restore
    #: always replaces everything
    part: ClassVar[tuple[str, ...]] = ()
    #: directories in a pod that are searched for leaked secrets
    searched: ClassVar[tuple[str, ...]] = ("/tmp", "/dev/shm", "/home", "/var/tmp")
    #: False if a restore switches to the new data in several steps, which the engine's page must document; a
    #: restore killed between them is finished by the next one
    one_act: ClassVar[bool] = True

    def __init__(self, lab: Lab) -> None:
        self.lab = lab

    @classmethod
    def up(cls) -> AbstractContextManager[Self]:
        """Start a lab with a healthy cluster that holds data, and remove it on exit."""
        raise NotImplementedError(f"{cls.__name__}.up() must stand a lab up and fill its cluster")

    def content(self) -> Mapping[str, Any]:
        """Read the data from every member, by member name. It is compared whole, so checksum large data."""
        raise NotImplementedError(f"{type(self).__name__}.content() must read from every member")

    def damage(self) -> None:
        """Damage the data so that `content` differs and a restore is needed."""
        raise NotImplementedError(f"{type(self).__name__}.damage() must change what content() reads")

    def commit(self, number: int) -> None:
        """Commit a number durably; raises LabError unless the database acknowledges it."""
        raise NotImplementedError(f"{type(self).__name__}.commit() must write a number")

    def committed(self) -> Mapping[str, frozenset[int]]:
        """Return the committed numbers that each member has."""
        raise NotImplementedError(f"{type(self).__name__}.committed() must read what commit() wrote")

    def settle(self) -> None:
        """Wait until the cluster is healthy and all members have caught up; LabError on timeout."""
        self.lab.wait_ready()

    def rest(self) -> None:
        """Make the running servers flush pending background writes, for example with a checkpoint."""

    def tidy(self) -> None:
        """Remove the data that restores kept aside."""

    def secrets(self) -> dict[str, str]:
        """Return the values that must not leak: by default, all Secrets of the namespace.

        A multi-line value is represented by its second line, because the first line of a PEM key is not
        unique.
        """
        values = {}
        for secret in self.lab.get("secrets"):
            for key, encoded in secret.get("data", {}).items():
                if key in _PUBLIC:
                    continue
                lines = base64.b64decode(encoded).decode(errors="replace").strip().splitlines()
                if lines and len(lines[0]) >= _MIN_SECRET_LENGTH:
                    values[f"{secret['metadata']['name']}/{key}"] = lines[1] if len(lines) > 1 else lines[0]
        return values

    def in_pods(self) -> set[str]:
        """Return the names of the `secrets` that the database's own containers have in their environment."""
        secrets = self.secrets()
        values_in_pods = set()
        for pod in self.lab.get("pods"):
            for container in pod["spec"]["containers"]:
                for variable in container.get("env", []):
                    reference = variable.get("valueFrom", {}).get("secretKeyRef", {})
                    values_in_pods.add(secrets.get(f"{reference.get('name')}/{reference.get('key')}"))
        return {name for name, value in secrets.items() if value in values_in_pods}


class Broken(Protocol):
    """A context manager that injects a fault into a cluster and removes it on exit."""

    def __call__(self, site: Any) -> AbstractContextManager[Site]:
        """Yield the broken site: either the given one, healthy again on exit, or a separate one."""


@dataclass(frozen=True, slots=True)
class Repair:
    """A fault that the engine can repair, and the flags that the repair needs besides `--yes`."""

    broken: Broken
    flags: tuple[str, ...] = ()
