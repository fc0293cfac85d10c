"""Run the scratch server of ``hasteward verify``: on this machine, or in a pod like those of the source
cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.manifest import Manifest
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.units import size
from hasteward.kit.admission import Provisions
from hasteward.kit.helperpod import Helper
from hasteward.kit.scratch import ScratchLocation, scratch_folder
from hasteward.kit.scratch_pod import scratch_namespace, scratch_pod
from hasteward.ports.context import EngineContext
from hasteward.ports.drill import DrillOptions, ScratchServer
from hasteward.ports.kubernetes import Json

#: space for indexes, the WAL or redo log of the load, and the files of an empty server
_SPACE_FACTOR, _MIN_SPACE = 1.5, 1024**3
#: the user that official images run the server as; they start as root, which a scratch pod must not be
_USER, _USER_OF_ALPINE = 999, 70


@dataclass(frozen=True, slots=True)
class ServerKind:
    """What differs between the databases in a drill.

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
        """Bytes of disk space that the drill needs."""
        entries = (manifest.catalog.get(self.databases) or {}).values()
        on_disk = sum(int(entry.get("bytes") or 0) for entry in entries)
        data = int(max(manifest.size, on_disk) * _SPACE_FACTOR)
        # the log of the load grows with the data, until the server reuses it
        return data + max(self.empty_size, min(self.empty_size + 2 * data, _MIN_SPACE))

    def plan(self, cluster: ClusterRef, manifest: Manifest, where: str) -> Plan:
        """The plan of the drill."""
        what, room = self.title(manifest), size(self.room(manifest))
        compare = (
            "and compare every file" if manifest.tree else "read it back, and compare that with the backup"
        )
        steps = (
            Step(f"make room for an empty {what} {where} ({room})", Reversal.REVERSIBLE),
            Step(f"restore everything into it, {compare}"),
            Step("remove it with its data, and store the verdict beside the snapshot"),
        )
        title = f"verify the backup of {cluster} of {manifest.dated}"
        return Plan(title, steps, notes=("the source is not touched",))


@contextmanager
def on_this_machine(
    kind: ServerKind, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> Iterator[ScratchServer | None]:
    """Start the server on this machine, in a temporary folder. Yields None if the plan was not approved."""
    kind.check(options)
    if not context.approve(kind.plan(cluster, manifest, "on this machine")):
        yield None
        return
    programs, room = options.programs or kind.programs(manifest), kind.room(manifest)
    with scratch_folder(context, programs, room, as_root=kind.as_root) as quarters:
        yield kind.start(context, cluster, manifest, options, quarters)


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
    """Start the server in an isolated pod that `helper` describes. `pods` are those of the source cluster,
    and `hosts` its servers elsewhere, each as HOST:PORT; none must be reachable. Yields None if the plan was
    not approved.
    """
    kind.check(options)
    # the volume is made with just this size, so it gets the whole reserve
    kind = replace(kind, empty_size=max(kind.empty_size, _MIN_SPACE))
    namespace, image = scratch_namespace(options), options.image or helper.image
    if not context.approve(kind.plan(cluster, manifest, f"in a pod in {namespace}, from {image}")):
        yield None
        return
    helper = replace(
        helper,
        name=f"hasteward-{cluster.name}-drill-{context.run.id[-8:]}",
        image=image,
        cluster=cluster,
        # a pod can use pull secrets of its own namespace only
        pull_secrets=options.pull_secrets or (helper.pull_secrets if namespace == cluster.namespace else ()),
    )
    if options.user is not None:
        helper = replace(helper, user=options.user)
    addresses = [(pod.get("status") or {}).get("podIP") for pod in pods]
    sources = [f"{address}:{kind.port}" for address in addresses if address and kind.port]
    with scratch_pod(context, options, helper, kind.room(manifest), [*sources, *hosts]) as quarters:
        yield kind.start(context, cluster, manifest, options, quarters)


def helper_like(pod: Json | None, container: str, options: DrillOptions) -> Helper:
    """A helper pod with the image, the user, the limits and the image volumes of `container` in `pod`. Raises
    Refused if no image is known.
    """
    spec: Mapping[str, Any] = (pod or {}).get("spec") or {}
    containers: Sequence[Mapping[str, Any]] = spec.get("containers") or ()
    own = next((one for one in containers if one["name"] == container), {})
    image = options.image or str(own.get("image") or "")
    if not image:
        raise Refused(
            "no scratch server can run: no image is known",
            hint="--scratch-image IMAGE",
            code="scratch.no_image",
        )
    contexts = [one.get("securityContext") or {} for one in (own, spec)]
    started = _started_as(pod or {}, container) if image == own.get("image") else {}
    contexts.append({"runAsUser": started.get("uid"), "runAsGroup": started.get("gid")})
    usual = _USER_OF_ALPINE if "alpine" in image else _USER
    user = next((int(one["runAsUser"]) for one in contexts if one.get("runAsUser")), usual)
    return Helper(
        name="",
        image=image,
        mounts=(),
        user=user,
        group=next((int(one["runAsGroup"]) for one in contexts if one.get("runAsGroup")), user),
        pull_secrets=tuple(str(one["name"]) for one in spec.get("imagePullSecrets") or ()),
        tolerations=tuple(spec.get("tolerations") or ()),
        provisions=Provisions.of(spec, container),
    )


def _started_as(pod: Json, container: str) -> Mapping[str, Any]:
    """The uid and gid of the container's first process, which are those of its image's USER unless the pod
    sets them. Kubernetes reports them from 1.33 on.
    """
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    own: Mapping[str, Any] = next((one for one in statuses if one.get("name") == container), {})
    return (own.get("user") or {}).get("linux") or {}
