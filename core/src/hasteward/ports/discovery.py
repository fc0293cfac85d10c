"""The clusters that the hooks `discover` and `survey` return."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.domain.kubernetes_objects import parse_timestamp
from hasteward.domain.option import Value
from hasteward.ports.kubernetes import Json, Resource

#: with much earlier times, schedules cannot be computed
_FIRST_YEAR = 1970


@dataclass(frozen=True, slots=True)
class ClusterObject:
    """The Kubernetes object that declares a cluster, as it was read.

    `uid` distinguishes it from an earlier object of the same name; `version` is its resourceVersion.
    `created` is None if the object does not tell.
    """

    resource: Resource
    namespace: str
    name: str
    uid: str = ""
    version: str = ""
    annotations: Mapping[str, str] = field(default_factory=dict)
    created: datetime | None = None


@dataclass(frozen=True, slots=True)
class FoundCluster:
    """A cluster that the hook `discover` has found.

    `declared_by` is None if no object declares the cluster. `options` are values for the engine's own options
    that follow from the object; every run on the cluster uses them. `problem` is the reason why hasteward
    cannot work on the cluster, or "".

    `untriaged` is the reason why the engine backs this cluster up, but does not triage or repair it. With
    `untriaged_without_exec`, ``get status`` does not fail if a role without the exec permission cannot read
    the cluster's state.

    `paused` is set if the servers were stopped on purpose; hasteward's operator then treats the cluster as
    suspended. `failover_off` is set while the database's operator is paused in the way that a repair pauses
    it.

    `scratch_clusters` are the names of the temporary clusters of this cluster's recoveries. Each has a
    `temporary_lease` while its run is alive, and ``discard`` removes it.
    """

    cluster: ClusterRef
    declared_by: ClusterObject | None = None
    options: Mapping[str, Value] = field(default_factory=dict)
    problem: str = ""
    untriaged: str = ""
    paused: bool = False
    untriaged_without_exec: bool = False
    failover_off: bool = False
    scratch_clusters: tuple[str, ...] = ()

    @classmethod
    def of(cls, engine: str, resource: Resource, body: Json) -> FoundCluster:
        """Return the cluster that the Kubernetes object `body` declares, named like that object."""
        meta = body["metadata"]
        namespace = str(meta["namespace"])
        name = str(meta["name"])
        created = meta.get("creationTimestamp")
        declared_by = ClusterObject(
            resource=resource,
            namespace=namespace,
            name=name,
            uid=str(meta.get("uid") or ""),
            version=str(meta.get("resourceVersion") or ""),
            annotations=dict(meta.get("annotations") or {}),
            created=datetime.fromisoformat(str(created)) if created else None,
        )
        return cls(ClusterRef(engine, namespace, name), declared_by)

    @property
    def annotations(self) -> Mapping[str, str]:
        """All annotations of the cluster's object."""
        return self.declared_by.annotations if self.declared_by else {}

    def annotation(self, name: str) -> str:
        """Return the value of hasteward's annotation `name` (given without prefix); "" if it is missing."""
        return self.annotations.get(LABEL_PREFIX + name, "").strip()


def annotated_time(cluster: FoundCluster, name: str) -> datetime | None:
    """Return the time in hasteward's annotation `name` on the cluster's object, or None.

    A time is ignored if it has no zone, or is so early that no schedule can be computed from it.
    """
    time = parse_timestamp(cluster.annotation(name))
    return time if time is not None and time.year >= _FIRST_YEAR else None


@dataclass(frozen=True, slots=True)
class LocalCluster:
    """A server or a directory on this machine, as a table of the configuration file would describe it.

    `name` is a proposal; core makes it valid and unique. `about` says in a line what was found. `prefix` is
    the value of ``via``, and `options` are values for the engine's own options.

    `socket` is the path at which the server listens. `is_reached` takes the options and the prefix of a
    cluster of this machine, and returns whether that cluster is this server. By default, a cluster matches if
    it has all of `options`. `namespace` is for a cluster with members on several machines, and MUST be the
    same on all of them; by default it is this machine's name. ``config init`` offers to back up the server's
    `config_directories`.
    """

    name: str
    about: str
    options: Mapping[str, Value]
    prefix: tuple[str, ...] = ()
    socket: str = ""
    is_reached: Callable[[Mapping[str, Value], tuple[str, ...]], bool] | None = None
    namespace: str = ""
    config_directories: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class NamedCluster:
    """A cluster that a plugin adds to those of the configuration file, as if it had ``[clusters.NAME]``.

    `values` are the keys of that table. `origin` says where they come from, such as ``container wiki-db-1``.
    A job can also name the cluster by its `policy`. `problem` is why nothing can be done with the cluster
    itself now. ``retire`` calls `forget`, so that a cluster which has gone is not listed any more.
    """

    name: str
    values: Mapping[str, object]
    origin: str
    policy: str = ""
    problem: HastewardError | None = None
    forget: Callable[[], None] | None = None
