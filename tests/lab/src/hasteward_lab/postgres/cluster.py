"""Creates a PostgreSQL cluster, then hands it over to the operator and the instance managers."""

from __future__ import annotations

import asyncio
import base64
import secrets
import sys
import tempfile
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import (
    CLAIMS,
    CLUSTERS,
    ENDPOINTS,
    NAMESPACES,
    PODS,
    SECRETS,
)
from hasteward_lab.kubelet.network import GATEWAY
from hasteward_lab.kubelet.sandbox import Image, Mount
from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.nodes import add_nodes
from hasteward_lab.postgres import config, level, objects, package
from hasteward_lab.postgres.door import Door
from hasteward_lab.postgres.instance.recovery import application
from hasteward_lab.postgres.instance.settings import OBJECT_STORE, REPLICATION_USER
from hasteward_lab.postgres.operator.admission import Admission
from hasteward_lab.postgres.operator.backups import Backups
from hasteward_lab.postgres.operator.desk import Desk
from hasteward_lab.postgres.operator.failover import Failover, role_of, set_role
from hasteward_lab.postgres.operator.instances import Instances
from hasteward_lab.postgres.operator.loop import Loop
from hasteward_lab.postgres.operator.owned_objects import OwnedObjects
from hasteward_lab.postgres.operator.poll import Poller
from hasteward_lab.postgres.operator.reconcile import Parts, Pass
from hasteward_lab.postgres.operator.schedule import Scheduler
from hasteward_lab.postgres.operator.status import HEALTHY, micro, set_phase
from hasteward_lab.postgres.operator.stores import install_plugin
from hasteward_lab.postgres.operator.view import label
from hasteward_lab.state import StateDir

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.store import Event, Store
    from hasteward_lab.kubelet.kubelet import Kubelet
    from hasteward_lab.kubelet.volumes import Volumes
    from hasteward_lab.parts import Webhook
    from hasteward_lab.state import LabConfig

Object = dict[str, Any]
Say = Callable[[str], None]

#: host programs that the database image lacks
_NOT_IN_IMAGE = ("jq", "rsync", "zstd")
#: Seconds allowed for one startup step at `time_scale` 0.1 or less; larger scales get longer.
_READY_WITHIN = 30.0
_REVOKE_CONNECT = (
    "REVOKE CONNECT ON DATABASE postgres, template1, app FROM PUBLIC",
    f"GRANT CONNECT ON DATABASE postgres TO {REPLICATION_USER}",
)


class PostgresCluster:
    """One Cluster: its objects, its operator and its image."""

    def __init__(
        self, lab: LabConfig, store: Store, kubelet: Kubelet, volumes: Volumes, image: Image | None = None
    ) -> None:
        self._lab = lab
        self._step_timeout = _READY_WITHIN * max(1.0, lab.time_scale * 10)
        self._store = store
        self._kubelet = kubelet
        self._volumes = volumes
        self._level = level.level(lab.level)
        self._certificates = config.Certificates.make(lab.cluster, lab.namespace)
        self._token = secrets.token_urlsafe(16)
        manager_settings = {
            "scale": lab.time_scale,
            "level": self._level.flags(),
            "fsync": lab.fsync,
            "hash": objects.OPERATOR_HASH,
            "version": self._level.version,
        }
        self._door = Door(store, lab.namespace, lab.cluster, self._token, manager_settings)
        self._image = image or self._build_image()
        # This Cluster and those that clients recover from an archive, by namespace and name.
        self._clusters = {(lab.namespace, lab.cluster): self}
        kubelet.add_image(self._image)
        self._desk = Desk(store, lab.namespace, lab.cluster)
        self._instances = Instances(self._desk, self._level, self.maker, self._provision)
        self._poller = Poller(self._certificates)
        self._owned_objects = OwnedObjects(self._desk, self.maker)
        self._admission = Admission()
        self._loop = self._build_operator()
        self._backups = Backups(self._desk, self._loop, kubelet, lab.time_scale)
        self._schedules = Scheduler(self._desk, self._loop)

    def endpoints(self) -> dict[str, Callable[[Object], Awaitable[Any]]]:
        """Return the operator's control endpoints, by path under `/lab/`."""

        async def operator(body: Object) -> Object:
            self._admission.up = bool(body.get("up", True) or body.get("webhooks"))
            for cluster in list(self._clusters.values()):
                if body.get("up", True):
                    cluster._loop.up()
                else:
                    await cluster._loop.down()
            return {"up": self._loop.is_up}

        return {"operator": operator}

    def webhooks(self) -> dict[Resource, Webhook]:
        """Return the operator's admission webhooks."""
        return self._admission.webhooks()

    async def create(self, say: Say) -> None:
        """Create the cluster; returns when every member is ready and the status says so."""
        await self._door.open()
        spec = objects.default_spec(self._lab.members, self._image.name, self._lab.volume_size)
        self._create_objects(objects.merge(spec, self._lab.spec))
        members = int(self._cluster()["spec"]["instances"])
        primary, *replicas = [f"{self._lab.cluster}-{serial}" for serial in range(1, members + 1)]
        say(f"setting up the primary {primary}")
        self._write_status("Setting up primary", f"Creating primary instance {primary}", primary)
        await self._create_instance(primary, "initdb")
        await self._wait_until_ready(primary)
        self._set_role_labels(primary)
        if replicas:
            say(f"cloning {' and '.join(replicas)} from {primary}")
            # Publish the names first, so that the primary creates the slots before the replicas start.
            self._write_status("Creating a new replica", instanceNames=[primary, *replicas])
            await self._wait_until_reachable()
            # The operator joins replicas one at a time; do it in parallel to start the lab faster.
            await asyncio.gather(*(self._create_instance(member, "join") for member in replicas))
            await asyncio.gather(*(self._wait_until_ready(member) for member in replicas))
        if not self._level.serial_reuse:
            self._write_status("Creating a new replica", latestGeneratedNode=members)
        self._kubelet.hurried = False
        self._loop.up()

    async def settled(self) -> None:
        """Wait for the operator's first healthy pass, and till every replica streams."""
        async with asyncio.timeout(self._step_timeout):
            while self._cluster()["status"].get("phase") != HEALTHY:  # noqa: ASYNC110 - no event to wait on
                await asyncio.sleep(0.02)
            while not await self._are_all_streaming():  # noqa: ASYNC110 - no event to wait on
                await asyncio.sleep(0.1)

    async def _are_all_streaming(self) -> bool:
        """Return whether the primary reports every other active pod as streaming."""
        view = self._desk.look()
        reports = await self._poller.ask(view.active_pods) if view else []
        if not reports:
            return True
        primary_status = reports[0].said or {}
        streaming = [row for row in primary_status.get("replicationInfo", []) if row["state"] == "streaming"]
        return len(streaming) >= len(reports) - 1

    async def follow(self) -> None:
        """Run the operator until the lab stops."""
        async with asyncio.TaskGroup() as tasks:
            self._store.on_change(lambda event: self._on_change(event, tasks))
            await asyncio.gather(self._loop.run(), self._backups.run(), self._schedules.run())

    def _on_change(self, event: Event, tasks: asyncio.TaskGroup) -> None:
        """Give a new Cluster with `bootstrap.recovery` an operator, which idles once the Cluster is gone."""
        if event.resource != CLUSTERS or event.before or not event.after:
            return
        namespace = event.after["metadata"]["namespace"]
        name = event.after["metadata"]["name"]
        key = (namespace, name)
        if key in self._clusters or "recovery" not in event.after.get("spec", {}).get("bootstrap", {}):
            return
        lab = replace(self._lab, namespace=namespace, cluster=name)
        cluster = PostgresCluster(lab, self._store, self._kubelet, self._volumes, self._image)
        self._clusters[key] = cluster
        if self._loop.is_up:
            cluster._loop.up()
        tasks.create_task(cluster._serve())

    async def _serve(self) -> None:
        """Run the operator and the backup controller of a Cluster that is recovered from an archive."""
        await self._door.open()
        await asyncio.gather(self._loop.run(), self._backups.run())

    def maker(self, cluster: Object) -> objects.Maker:
        """Return the object factory for the Cluster, and register the Cluster's image with the kubelet."""
        name = str(cluster["spec"].get("imageName") or self._image.name)
        if "imageCatalogRef" in cluster["spec"]:
            name = f"{self._image.name}-catalog"
        self._kubelet.add_image(replace(self._image, name=name))
        major = Path(self._lab.postgres_bin).parent.name.removeprefix("postgresql-")
        return objects.Maker(cluster, name, int(major) if major.isdigit() else 0, self._level.version)

    def _build_image(self) -> Image:
        """Build the image of a database pod: this machine's PostgreSQL and the instance manager."""
        with tempfile.TemporaryDirectory() as folder:
            manager = package.build(Path(folder))

        def prepare(pod: Object, scratch: Path) -> None:
            owner = self._clusters.get((pod["metadata"]["namespace"], label(pod, "cnpg.io/cluster")), self)
            target = scratch / "controller/manager"
            target.write_bytes(manager)
            target.chmod(0o755)
            owner._certificates.write(scratch)
            config.write_handshake(scratch, GATEWAY, owner._door.port, owner._token)

        binaries = self._lab.postgres_bin
        major = Path(binaries).parent.name.removeprefix("postgresql-")
        postgres_prefix = str(Path(binaries).parent)
        binds = tuple(
            folder for folder in (postgres_prefix, sys.base_prefix) if not Path(folder).is_relative_to("/usr")
        )
        name = f"ghcr.io/cloudnative-pg/postgresql:{major if major.isdigit() else 'local'}"
        buckets = Mount(StateDir(self._volumes.root.parents[1]).object_store, str(OBJECT_STORE))
        buckets.source.mkdir(exist_ok=True)
        return Image(
            name, "postgres", 26, (binaries,), binds, prepare, hidden=_NOT_IN_IMAGE, mounts=(buckets,)
        )

    def _build_operator(self) -> Loop:
        desk = self._desk
        scale = self._lab.time_scale
        parts = Parts(
            desk,
            self._level,
            self.maker,
            self._poller,
            Failover(desk, self._level, scale),
            self._instances,
            self._owned_objects,
            self._make_secrets,
        )
        return Loop(self._store, self._lab.namespace, Pass(parts), scale)

    def _cluster(self) -> Object:
        return self._store.get(CLUSTERS, self._lab.namespace, self._lab.cluster)

    def _provision(self, claim: str, size: str) -> None:
        if not self._volumes.path(self._lab.namespace, claim).exists():
            self._volumes.provision(self._lab.namespace, claim, size)

    def _write_status(self, phase: str, reason: str = "", primary: str = "", **more: Any) -> None:
        """Write the phase and the fields in `more` to the status. `primary`, if given, is the new target."""

        def change(status: Object) -> None:
            set_phase(status, phase, reason)
            status.update(more)
            if primary:
                status.update({"targetPrimary": primary, "targetPrimaryTimestamp": micro()})

        view = self._desk.look()
        assert view is not None
        self._desk.write_status(view, change)

    def _create_objects(self, spec: Object) -> None:
        """Create the namespaces, the nodes, the Cluster, and the Secrets and other objects that it owns."""
        lab = self._lab
        store = self._store
        for name in ("default", "kube-system", lab.namespace):
            if not store.find(NAMESPACES, "", name):
                body = {"metadata": {"name": name}, "status": {"phase": "Active"}}
                store.create(NAMESPACES, body, status=True)
        add_nodes(store, int(spec["instances"]))
        declared = objects.cluster(lab.cluster, lab.namespace, spec)
        if self._level.isolation_check:  # the default of the operator's webhook
            liveness = declared["spec"].setdefault("probes", {}).setdefault("liveness", {})
            liveness.setdefault("isolationCheck", {"enabled": True})
        cluster = store.create(CLUSTERS, declared)
        install_plugin(store, cluster)
        self._make_secrets(cluster)
        view = self._desk.look()
        assert view is not None
        self._owned_objects.keep(view)

    def _make_secrets(self, cluster: Object) -> None:
        """Create the Secrets, and hand the first instance the SQL that sets their passwords."""
        lab = self._lab
        desk = self._desk
        maker = self.maker(cluster)
        if "recovery" in cluster["spec"].get("bootstrap", {}):
            self._door.initial_sql = list(_passwords_after_recovery(desk, maker))
        else:
            passwords = {"app": secrets.token_urlsafe(24), "superuser": secrets.token_urlsafe(24)}
            for kind, user in (("app", "app"), ("superuser", "postgres")):
                desk.create(SECRETS, objects.user_secret(maker, kind, user, passwords[kind]))
            self._door.initial_sql = initial_sql(passwords)
            if self._level.connect_revoked:
                self._door.initial_sql += _REVOKE_CONNECT
        certificates = self._certificates
        for name, pair in (("server", certificates.server), ("replication", certificates.replication)):
            fields = {"tls.crt": pair.certificate.decode(), "tls.key": pair.key.decode()}
            desk.create(SECRETS, objects.tls_secret(maker, f"{lab.cluster}-{name}", fields))
        fields = {
            "ca.crt": certificates.authority.certificate.decode(),
            "ca.key": certificates.authority.key.decode(),
        }
        desk.create(SECRETS, objects.tls_secret(maker, f"{lab.cluster}-ca", fields))

    async def _create_instance(self, member: str, role: str) -> None:
        """Initialize an instance's volumes and start its pod, skipping the Job during lab startup."""
        maker = self.maker(self._cluster())
        self._instances.make_claims(maker, member)
        if self._level.bootstrap_in_pod:
            self._instances.bootstrap(maker, member, role)
            return
        pod = objects.pod(maker, member)
        job = objects.job(maker, member, role)["spec"]
        command = job["template"]["spec"]["containers"][0]["command"]
        # Retry as the Job would: a clone can lose its connection to the primary.
        for retries_left in reversed(range(job["backoffLimit"] + 1)):
            try:
                await self._kubelet.run_once(pod, f"{member}-{role}", command)
                break
            except RuntimeError:
                if not retries_left:
                    raise
        view = self._desk.look()
        assert view is not None
        self._instances.start(view, member)

    def _set_role_labels(self, member: str) -> None:
        view = self._desk.look()
        assert view is not None
        for resource in (PODS, CLAIMS):
            item = self._store.find(resource, self._lab.namespace, member)
            if item:
                set_role(self._desk, resource, item, role_of(view, item))

    async def _wait_until_reachable(self) -> None:
        """Wait until the `-rw` Service has an endpoint."""
        async with asyncio.timeout(self._step_timeout):
            while True:
                name = f"{self._lab.cluster}-rw"
                endpoints = self._store.find(ENDPOINTS, self._lab.namespace, name) or {}
                if any(subset.get("addresses") for subset in endpoints.get("subsets", [])):
                    return
                await asyncio.sleep(0.02)

    async def _wait_until_ready(self, member: str) -> None:
        namespace = self._lab.namespace
        try:
            async with asyncio.timeout(self._step_timeout):
                while not is_ready(self._store.find(PODS, namespace, member) or {}):  # noqa: ASYNC110 - polled
                    await asyncio.sleep(0.02)
        except TimeoutError:
            path = self._kubelet.log_file(namespace, member, previous=False)
            log_tail = path.read_text(encoding="utf-8", errors="replace")[-2000:] if path else "nothing"
            raise RuntimeError(f"{member} did not become ready; its log: {log_tail}") from None


def _passwords_after_recovery(desk: Desk, maker: objects.Maker) -> Iterator[str]:
    """Yield the SQL that sets a recovered Cluster's passwords, generating Secrets that the spec omits.

    If the spec names a Secret that does not exist, that user's password stays unchanged.
    """
    spec = maker.cluster["spec"]
    recovery = spec["bootstrap"]["recovery"]
    _, owner = application(recovery)
    users = [("app", owner, recovery.get("secret"))]
    if spec.get("enableSuperuserAccess"):
        users.insert(0, ("superuser", "postgres", spec.get("superuserSecret")))
    else:
        yield "ALTER ROLE postgres PASSWORD NULL"
    for kind, user, secret_ref in users:
        if not secret_ref:
            desk.create(SECRETS, objects.user_secret(maker, kind, user, secrets.token_urlsafe(24)))
        secret_name = secret_ref["name"] if secret_ref else f"{desk.name}-{kind}"
        if secret := desk.store.find(SECRETS, desk.namespace, secret_name):
            password = base64.b64decode(secret["data"]["password"]).decode()
            yield f'ALTER ROLE "{user}" PASSWORD $p${password}$p$'


def initial_sql(passwords: dict[str, str]) -> list[str]:
    """Return the SQL that creates the roles, privileges and database of a new cluster."""
    functions = (
        "pg_ls_dir(text, boolean, boolean)",
        "pg_stat_file(text, boolean)",
        "pg_read_binary_file(text)",
        "pg_read_binary_file(text, bigint, bigint, boolean)",
    )
    return [
        f"CREATE ROLE {REPLICATION_USER} LOGIN REPLICATION",
        *(f"GRANT EXECUTE ON FUNCTION pg_catalog.{name} TO {REPLICATION_USER}" for name in functions),
        f"CREATE ROLE app LOGIN PASSWORD '{passwords['app']}'",
        f"ALTER ROLE postgres PASSWORD '{passwords['superuser']}'",
        "CREATE DATABASE app OWNER app",
    ]
