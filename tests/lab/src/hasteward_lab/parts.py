"""The databases that a lab can run. Each is a "part", which creates a cluster and emulates its operator."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from importlib import import_module
from typing import TYPE_CHECKING, Any, Protocol

from hasteward_lab.several import Several
from hasteward_lab.state import LabError

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.kubelet import Kubelet
    from hasteward_lab.kubelet.volumes import Volumes
    from hasteward_lab.state import LabConfig

Object = dict[str, Any]
Say = Callable[[str], None]
# Called with the new and the old object; raises ApiError to reject the write.
Webhook = Callable[[Object, Object | None], None]


class Part(Protocol):
    """One database cluster of a lab."""

    def endpoints(self) -> dict[str, Callable[[Object], Awaitable[Any]]]:
        """Return the part's control endpoints, by path under `/lab/`."""

    def webhooks(self) -> dict[Resource, Webhook]:
        """Return the part's admission webhooks, by resource."""

    async def create(self, say: Say) -> None:
        """Create the cluster; returns when every member is ready."""

    async def settled(self) -> None:
        """Wait until the cluster has reached a steady state."""

    async def follow(self) -> None:
        """Run the operator until the lab stops."""


@dataclass(frozen=True)
class Kind:
    """Describes a part: `target` is `module:class`, `first` the ordinal of the first member's pod.

    `cluster` and `level` are the default cluster name and operator version.
    """

    target: str
    first: int
    cluster: str = "pg"
    level: str = "1.30"
    #: group, version and plural of the object that stands for the cluster
    kind: tuple[str, str, str] = ("postgresql.cnpg.io", "v1", "clusters")


PARTS = {
    "postgres": Kind("hasteward_lab.postgres.cluster:PostgresCluster", first=1),
    "openbao": Kind(
        "hasteward_lab.openbao.cluster:OpenBaoCluster", first=0, kind=("apps", "v1", "statefulsets")
    ),
    "mariadb": Kind(
        "hasteward_lab.mariadb.cluster:MariaDBCluster",
        first=0,
        cluster="db",
        level="26.6",
        kind=("k8s.mariadb.com", "v1alpha1", "mariadbs"),
    ),
    # No database: for engines whose tests create their own pods.
    "bare": Kind("hasteward_lab.bare:Bare", first=0, cluster="bare", kind=("apps", "v1", "statefulsets")),
}


def kind(name: str) -> Kind:
    """Look up a part; LabError lists the available ones."""
    if name not in PARTS:
        raise LabError(f"the lab has no part {name!r}; it has {', '.join(sorted(PARTS))}")
    return PARTS[name]


def make(config: LabConfig, store: Store, kubelet: Kubelet, volumes: Volumes) -> Part:
    """Instantiate the configured part, together with those in `beside`."""

    def instantiate(config: LabConfig) -> Part:
        module, _, name = kind(config.part).target.partition(":")
        part: Part = getattr(import_module(module), name)(config, store, kubelet, volumes)
        return part

    if not config.beside:
        return instantiate(config)
    others = {
        name: instantiate(
            replace(config, part=name, cluster=name, members=members, level=kind(name).level, spec={})
        )
        for name, members in config.beside.items()
    }
    return Several(instantiate(config), others)
