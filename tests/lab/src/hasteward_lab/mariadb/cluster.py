"""Creates a Galera cluster by submitting a MariaDB object to the emulated operator."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hasteward_lab import programs
from hasteward_lab.api.auth import bootstrap
from hasteward_lab.api.resources import ACCOUNTS, CLAIMS, NAMESPACES, PODS, Resource
from hasteward_lab.kubelet.sandbox import Image
from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.mariadb import config, kinds, trust
from hasteward_lab.mariadb.agent import Agent
from hasteward_lab.mariadb.init import Init, condition
from hasteward_lab.mariadb.level import level
from hasteward_lab.mariadb.look import Look, UnreadableError
from hasteward_lab.mariadb.names import OPERATOR_IMAGE, Names
from hasteward_lab.mariadb.operator import storage
from hasteward_lab.mariadb.operator.desk import Desk
from hasteward_lab.mariadb.operator.loop import Loop
from hasteward_lab.mariadb.operator.reconcile import Pass
from hasteward_lab.mariadb.webhook import Webhook
from hasteward_lab.nodes import add_nodes

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.kubelet import Kubelet
    from hasteward_lab.kubelet.native import Place
    from hasteward_lab.kubelet.volumes import Volumes
    from hasteward_lab.state import LabConfig

Object = dict[str, Any]
Say = Callable[[str], None]

_CREATE_TIMEOUT = 90.0
#: host programs that the database image lacks
_NOT_IN_IMAGE = ("jq", "zstd", "kubectl")


class MariaDBCluster:
    """One MariaDB cluster: its objects, its operator and its images."""

    def __init__(self, lab: LabConfig, store: Store, kubelet: Kubelet, volumes: Volumes) -> None:
        self._lab = lab
        self._store = store
        self._kubelet = kubelet
        self._names = Names(lab.cluster, lab.namespace)
        operator_level = level(lab.level)
        self._image = f"docker-registry1.mariadb.com/library/mariadb:{version()}"
        kubelet.add_image(picture(self._image))
        kubelet.add_program(OPERATOR_IMAGE.format(operator_level.version), self._run_operator_image)
        self._init = Init(store, volumes)
        self._agent = Agent(store)
        self._desk = Desk(store, kubelet, self._names, operator_level, lab.time_scale)
        self._loop = Loop(self._desk, Pass(self._desk, self._image))
        self._webhook = Webhook()
        self._volumes = volumes
        self._inspector = Look(volumes.root.parent / "look")

    async def _run_operator_image(self, place: Place) -> None:
        """Run a container of the operator's image: `init` or `agent`, depending on its arguments."""
        if place.program == "init":
            await self._init(place)
        else:
            await self._agent(place)

    def endpoints(self) -> dict[str, Callable[[Object], Awaitable[Any]]]:
        """Return the control endpoints, which stop and start the operator and webhook, and inspect
        volumes.
        """

        async def operator(body: Object) -> Object:
            if body.get("up", True):
                self._loop.up()
            else:
                await self._loop.down()
            return {"up": self._loop.is_up}

        async def webhook(body: Object) -> Object:
            self._webhook.up = bool(body.get("up", True))
            return {"up": self._webhook.up}

        async def state(body: Object) -> Object:
            return self._inspector.state(*self._volumes_of(body["pod"]))

        async def position(body: Object) -> Object:
            data, _ = self._volumes_of(body["pod"])
            return await _result_or_reason(lambda: self._inspector.position(data))

        async def rows(body: Object) -> Object:
            data, _ = self._volumes_of(body["pod"])
            qualified_column = (body["schema"], body["table"], body["column"])
            return await _result_or_reason(lambda: {"rows": self._inspector.rows(data, *qualified_column)})

        return {
            "operator": operator,
            "webhook": webhook,
            "galera/state": state,
            "galera/position": position,
            "galera/rows": rows,
        }

    def _volumes_of(self, pod: str) -> tuple[Path, Path]:
        """Return the host paths of a member's data directory and Galera configuration."""
        namespace = self._lab.namespace
        storage_volume = self._volumes.path(namespace, f"storage-{pod}")
        config_volume = self._volumes.path(namespace, f"galera-{pod}")
        if config_volume.exists():
            return storage_volume, config_volume
        # With reuseStorageVolume, both are subdirectories of one volume.
        return storage_volume / "storage", storage_volume / "galera"

    def webhooks(self) -> dict[Resource, Callable[[Object, Object | None], None]]:
        """Return the admission webhooks for MariaDBs and PVCs."""
        return {kinds.MARIADBS: self._webhook.check, CLAIMS: partial(storage.admit, self._store)}

    async def create(self, say: Say) -> None:
        """Create the cluster; returns when the operator reports it healthy."""
        lab = self._lab
        store = self._store
        kinds.install_definitions(store)
        self._install_operator()
        self._install_roles()
        members = int(lab.spec.get("replicas", lab.members))
        add_nodes(store, members)
        meta = {"name": lab.cluster, "namespace": lab.namespace}
        spec = merged(default_spec(lab, self._image), lab.spec)
        store.create(kinds.MARIADBS, {"metadata": meta, "spec": spec})
        self._loop.up()
        announced: set[str] = set()
        try:
            async with asyncio.timeout(_CREATE_TIMEOUT):
                while not self._is_healthy(members):
                    for pod in self._ready_pods() - announced:
                        announced.add(pod)
                        say(f"{pod} is synced")
                    await asyncio.sleep(0.1)
        except TimeoutError:
            raise RuntimeError(self._describe_timeout()) from None
        self._init.born()

    def _install_operator(self) -> None:
        """Create the operator's namespace and service account."""
        namespace, account = trust.OPERATOR
        self._store.create(NAMESPACES, {"metadata": {"name": namespace}, "status": {"phase": "Active"}})
        self._store.create(ACCOUNTS, {"metadata": {"name": account, "namespace": namespace}})

    def _install_roles(self) -> None:
        """Install the roles of `deploy/galera`, filling in the name of this cluster's Secret."""
        folder = bootstrap.manifests().with_name("galera")
        for item in bootstrap.shipped(folder, self._lab.namespace, ("kustomization.yaml",)):
            for rule in item.get("rules", ()):
                if "resourceNames" in rule:
                    rule["resourceNames"] = [f"{self._lab.cluster}-root"]
            self._store.create(bootstrap.KINDS[item["kind"]], item)

    async def settled(self) -> None:
        """Return at once: `create` has already waited for a healthy cluster."""

    async def follow(self) -> None:
        """Block until the lab stops; the operator runs in its own tasks."""
        await asyncio.Event().wait()

    def _ready_pods(self) -> set[str]:
        return {pod["metadata"]["name"] for pod in self._desk.pods() if is_ready(pod)}

    def _is_healthy(self, members: int) -> bool:
        mariadb = self._desk.mariadb() or {}
        conditions_hold = all(
            condition(mariadb, kind) == "True" for kind in ("Ready", "GaleraReady", "GaleraConfigured")
        )
        return conditions_hold and len(self._ready_pods()) >= members

    def _describe_timeout(self) -> str:
        """Explain why the cluster did not become healthy, by the first unready pod, which may be a Job's."""
        unready = [pod for pod in self._store.listing(PODS, self._lab.namespace) if not is_ready(pod)]
        if not unready:
            status = (self._desk.mariadb() or {}).get("status")
            return f"no pod is unready, but the operator does not call the cluster healthy: {status}"
        name = unready[0]["metadata"]["name"]
        path = self._kubelet.log_file(self._lab.namespace, name, previous=False)
        log_tail = path.read_text(encoding="utf-8", errors="replace")[-3000:] if path else "nothing"
        return f"{name} did not become ready; its status: {unready[0].get('status')}; its log: {log_tail}"


async def _result_or_reason(read: Callable[[], Object]) -> Object:
    """Run `read` in a thread; returns its result, or the reason why it failed."""
    try:
        return await asyncio.to_thread(read)
    except UnreadableError as error:
        return {"reason": str(error)}


def version() -> str:
    """Return the version of this machine's MariaDB: `11.4.5` from `mariadbd  Ver 11.4.5-MariaDB ...`."""
    result = subprocess.run(
        [programs.find("mariadbd"), "--version"], capture_output=True, text=True, check=True
    )
    return result.stdout.split("Ver ", 1)[1].split("-", 1)[0]


def picture(name: str) -> Image:
    """Return the image of a database pod: this machine's MariaDB, Galera and state transfer scripts."""
    scripts = programs.galera_scripts()
    script_folders = () if scripts.startswith("/usr/") else (scripts,)
    root = programs.unpacked_mariadb()
    search_path = (f"{root}/bin",) if root else script_folders
    binds = (root,) if root else script_folders
    return Image(
        name,
        "mysql",
        999,
        search_path,
        binds,
        writable=True,
        hidden=_NOT_IN_IMAGE,
        entrypoint=("sh", "-c", config.ENTRYPOINT, "docker-entrypoint.sh"),
        folders=("run/mysqld", "var/lib/mysql"),
        etc=(
            ("mysql/my.cnf", config.BASE_CNF),
            ("mysql/conf.d/mariadb.cnf", ""),
            ("mysql/mariadb.conf.d/50-server.cnf", ""),
        ),
    )


def default_spec(lab: LabConfig, image: str) -> Object:
    """Return the spec of a small cluster.

    The timeouts allow for a state transfer, which `time_scale` does not speed up.
    """
    return {
        "image": image,
        "replicas": lab.members,
        "rootPasswordSecretKeyRef": {"name": f"{lab.cluster}-root", "key": "password", "generate": True},
        "storage": {"size": lab.volume_size},
        "myCnf": config.MY_CNF,
        "galera": {
            "enabled": True,
            "galeraLibPath": programs.galera_library(),
            "providerOptions": config.provider_options(lab.time_scale),
            "recovery": {"enabled": True},
        },
        "startupProbe": {"failureThreshold": 60},
    }


def merged(base: Object, more: Object) -> Object:
    """Deep-merge `more` into `base`."""
    result = dict(base)
    for key, value in more.items():
        both_are_dicts = isinstance(value, dict) and isinstance(result.get(key), dict)
        result[key] = merged(result[key], value) if both_are_dicts else value
    return result
