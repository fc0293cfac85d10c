"""Run the scratch server of ``hasteward verify``, on this machine or in a pod like the source's pods."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.hosts.prefix import local_path_variable
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.units import size
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import Json
from hasteward_kit.scratch.folder import ScratchLocation, scratch_folder
from hasteward_kit.scratch.foreign import is_foreign
from hasteward_kit.scratch.network import warn_of_network
from hasteward_kit.scratch.pod import scratch_namespace, scratch_pod
from hasteward_kit.scratch.port import DrillOptions, ScratchServer
from hasteward_kubernetes.admission import Provisions, find_container
from hasteward_kubernetes.helper_pods import Helper
from hasteward_kubernetes.permissions import require_scratch_permissions

#: space for indexes, the WAL or redo log of the load, and the files of an empty server
_SPACE_FACTOR = 1.5
_MIN_SPACE = 1024**3
#: the user that official images run the server as; they start as root, which a scratch pod must not be
_USER = 999
_USER_OF_ALPINE = 70


@dataclass(frozen=True, slots=True)
class ServerKind:
    """The parts of a restore test that depend on the kind of database.

    `title` describes the server, `databases` is the key of the databases in the manifest's catalog ("" if
    their sizes are not recorded), `programs` returns the folder of the server's programs on this machine, and
    `port` is the server's default port. `as_root` is for servers that run only as root. `takes_settings` is
    whether `start` applies `DrillOptions.settings`. `empty_size` is the disk space of a server without data.

    `start` starts an empty server in the `ScratchLocation`, and returns it once it answers.
    """

    title: Callable[[Manifest], str]
    databases: str
    programs: Callable[[Manifest], str]
    start: Callable[[EngineContext, ClusterRef, Manifest, DrillOptions, ScratchLocation], ScratchServer]
    port: int
    as_root: bool = False
    takes_settings: bool = False
    empty_size: int = _MIN_SPACE

    def check(self, options: DrillOptions) -> None:
        """Raise InvalidInput for an option that would be ignored."""
        if options.settings and not self.takes_settings:
            raise InvalidInput(
                "the scratch server of this kind of backup has no settings",
                hint="leave out --scratch-setting",
                code="option.ignored",
            )

    def room(self, manifest: Manifest) -> int:
        """Estimate the bytes of disk space that a restore test of this backup needs."""
        on_disk = DumpCatalog(manifest.catalog).bytes_on_disk(self.databases)
        data = int(max(manifest.size, on_disk) * _SPACE_FACTOR)
        # The WAL or redo log of the load grows with the data, until the server reuses it.
        overhead = min(self.empty_size + 2 * data, _MIN_SPACE)
        return data + max(self.empty_size, overhead)

    def plan(self, cluster: ClusterRef, manifest: Manifest, where: str) -> Plan:
        """Return the plan of the restore test or import. `where` is a phrase such as "on this machine"."""
        room = size(self.room(manifest))
        if is_foreign(manifest):
            importing = (
                Step(f"prepare space for an empty scratch server {where} ({room})", Reversal.REVERSIBLE),
                Step("load the dump into it, and save a backup of that"),
                Step("remove it with its data"),
            )
            return Plan(
                f"import {manifest.path} for {cluster}", importing, notes=("the live server is not touched",)
            )
        server = self.title(manifest)
        compare = (
            "and compare every file" if manifest.tree else "read it back, and compare that with the backup"
        )
        steps = (
            Step(f"prepare space for an empty {server} {where} ({room})", Reversal.REVERSIBLE),
            Step(f"restore everything into it, {compare}"),
            Step("remove it with its data, and store the verdict beside the snapshot"),
        )
        title = f"verify the backup of {cluster} of {manifest.dated}"
        return Plan(title, steps, notes=("the source is not touched",))


@contextmanager
def on_this_machine(
    kind: ServerKind, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> Iterator[ScratchServer | None]:
    """Run an empty scratch server in a temporary folder on this machine, for the duration of the block.

    Yields None if the plan was not approved.
    """
    kind.check(options)
    if not context.approve(kind.plan(cluster, manifest, "on this machine")):
        yield None
        return
    # Where the prefix finds the database's clients, its server is most likely to be too.
    of_prefix = local_path_variable(context.via.prefix) if context.via else ""
    programs = ":".join(filter(None, (options.programs or kind.programs(manifest), of_prefix)))
    room = kind.room(manifest)
    with scratch_folder(context, programs, room, as_root=kind.as_root) as location:
        server = kind.start(context, cluster, manifest, options, location)
        warn_of_network(context, location)
        yield server


@dataclass(frozen=True, slots=True)
class ScratchPod:
    """An isolated pod for a scratch server of `cluster`, as `helper` and `options` describe it.

    It must not be able to reach the `port` of the cluster's `pods`, nor its other `hosts` (HOST:PORT). All
    members raise InvalidInput if `options` name no namespace.
    """

    context: EngineContext
    cluster: ClusterRef
    options: DrillOptions
    helper: Helper
    _: KW_ONLY
    pods: Sequence[Json]
    port: int
    hosts: Sequence[str] = ()

    @property
    def where(self) -> str:
        """The place in a plan: the namespace and the image."""
        return f"in a pod in {scratch_namespace(self.options)}, from {self._image}"

    @property
    def _image(self) -> str:
        return self.options.image or self.helper.image

    def require_permissions(self) -> None:
        """Raise PermissionDenied if we may not run the pod."""
        require_scratch_permissions(self.context.kubernetes, scratch_namespace(self.options))

    def open(self, room: int) -> AbstractContextManager[ScratchLocation]:
        """Run the pod with a volume of `room` bytes, for the duration of the block."""
        options = self.options
        # A pod can use only the pull secrets of its own namespace.
        is_beside_cluster = scratch_namespace(options) == self.cluster.namespace
        inherited_secrets = self.helper.pull_secrets if is_beside_cluster else ()
        helper = replace(
            self.helper,
            name=f"hasteward-{self.cluster.name}-drill-{self.context.run.id[-8:]}",
            image=self._image,
            cluster=self.cluster,
            pull_secrets=options.pull_secrets or inherited_secrets,
        )
        if options.user is not None:
            helper = replace(helper, user=options.user)
        addresses = [(pod.get("status") or {}).get("podIP") for pod in self.pods]
        sources = [f"{address}:{self.port}" for address in addresses if address and self.port]
        return scratch_pod(self.context, options, helper, room, [*sources, *self.hosts])


@contextmanager
def in_a_pod(
    kind: ServerKind,
    context: EngineContext,
    cluster: ClusterRef,
    manifest: Manifest,
    options: DrillOptions,
    *,
    helper: Helper,
    pods: Sequence[Json],
    hosts: Sequence[str] = (),
) -> Iterator[ScratchServer | None]:
    """Run an empty scratch server in the isolated pod that `helper` describes, for the duration of the block.

    `pods` are the source cluster's pods, and `hosts` its other servers as HOST:PORT. The scratch pod must not
    be able to reach any of them. Yields None if the plan was not approved.
    """
    kind.check(options)
    # The pod's volume gets exactly the estimated size, so even a small server needs the full margin.
    kind = replace(kind, empty_size=max(kind.empty_size, _MIN_SPACE))
    pod = ScratchPod(context, cluster, options, helper, pods=pods, port=kind.port, hosts=hosts)
    if not context.approve(kind.plan(cluster, manifest, pod.where)):
        yield None
        return
    with pod.open(kind.room(manifest)) as location:
        yield kind.start(context, cluster, manifest, options, location)


def helper_like(pod: Json | None, container: str, options: DrillOptions) -> Helper:
    """Describe a helper pod with the image, user, limits and image volumes of `container` in `pod`.

    `pod` is None if the source has no pod. Raises Refused if neither the pod nor `options` name an image.
    """
    spec: Mapping[str, Any] = (pod or {}).get("spec") or {}
    container_spec = find_container(spec.get("containers") or (), container)
    image = options.image or str(container_spec.get("image") or "")
    if not image:
        raise Refused(
            "no scratch server can run: no image is known",
            hint="--scratch-image IMAGE",
            code="scratch.no_image",
        )
    security_contexts = [container_spec.get("securityContext") or {}, spec.get("securityContext") or {}]
    if image == container_spec.get("image"):
        process = _started_as(pod or {}, container)
        security_contexts.append({"runAsUser": process.get("uid"), "runAsGroup": process.get("gid")})
    default_user = _USER_OF_ALPINE if "alpine" in image else _USER
    user = _first_non_root_id(security_contexts, "runAsUser", default=default_user)
    return Helper(
        name="",
        image=image,
        mounts=(),
        user=user,
        group=_first_non_root_id(security_contexts, "runAsGroup", default=user),
        pull_secrets=tuple(str(secret["name"]) for secret in spec.get("imagePullSecrets") or ()),
        tolerations=tuple(spec.get("tolerations") or ()),
        provisions=Provisions.of(spec, container),
    )


def _first_non_root_id(security_contexts: Sequence[Mapping[str, Any]], key: str, *, default: int) -> int:
    """Return the first user or group id other than 0 that a security context has under `key`."""
    for security_context in security_contexts:
        if security_context.get(key):
            return int(security_context[key])
    return default


def _started_as(pod: Json, container: str) -> Mapping[str, Any]:
    """Return the uid and gid of the container's first process, from the pod's status.

    They come from the image's USER unless the pod sets them. Before Kubernetes 1.33 the result is empty.
    """
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    user = find_container(statuses, container).get("user") or {}
    return user.get("linux") or {}
