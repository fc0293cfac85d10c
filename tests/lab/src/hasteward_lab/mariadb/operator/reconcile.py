"""One reconcile pass over a MariaDB, with the phases in the real operator's order."""

from __future__ import annotations

import secrets
from typing import TYPE_CHECKING, Any

from hasteward_lab.api import admission
from hasteward_lab.api.resources import (
    ACCOUNTS,
    BUDGETS,
    CLAIMS,
    CLUSTER_ROLE_BINDINGS,
    CONFIG_MAPS,
    JOBS,
    PODS,
    SECRETS,
    SERVICES,
    STATEFUL_SETS,
)
from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.mariadb import tls
from hasteward_lab.mariadb.init import condition, configured
from hasteward_lab.mariadb.names import ROLE, ordinal
from hasteward_lab.mariadb.operator import conditions, storage
from hasteward_lab.mariadb.operator.defaults import defaulted
from hasteward_lab.mariadb.operator.recovery import Recovery
from hasteward_lab.mariadb.operator.restart import RecoveryError
from hasteward_lab.mariadb.operator.status import Status

if TYPE_CHECKING:
    from hasteward_lab.mariadb.operator.desk import Desk

Object = dict[str, Any]

_SUSPENDED_DELAY = 10.0
_RETRY_DELAY = 1.0
_UPDATE_DELAY = 3.0
# The StatefulSet fields that a pass reverts if someone else changed them.
_MANAGED_FIELDS = ("template", "updateStrategy", "replicas")


class Pass:
    """One reconcile pass. A phase returns seconds to wait before the next pass, or None to continue."""

    def __init__(self, desk: Desk, image: str) -> None:
        self._desk = desk
        self._image = image
        self._recovery = Recovery(desk)
        self._status = Status(desk)

    async def run(self) -> float | None:
        """Run the phases in order, and return the requeue delay in seconds, or None if there is none.

        A RecoveryError is reported in the status.
        """
        desk = self._desk
        mariadb = desk.mariadb()
        if mariadb is None or "deletionTimestamp" in mariadb["metadata"]:
            return None
        mariadb = self._apply_defaults(mariadb)
        self._status.run(mariadb)
        if mariadb["spec"].get("suspend"):
            return _SUSPENDED_DELAY
        self._ensure_owned_objects(mariadb)
        self._failover()
        wait = self._initialise(mariadb) or storage.resize(desk, mariadb)
        if wait is not None:
            return wait
        self._reconcile_stateful_set(mariadb)
        self._label_pods(mariadb)
        self._switchover()
        wait = self._roll_out_update()
        if wait is not None:
            return wait
        try:
            wait = await self._reconcile_galera()
        except RecoveryError as error:
            message = f"Error reconciling Galera: error recovering cluster: {error}"
            desk.status(lambda status: conditions.ready(status, "False", "Failed", message))
            return _RETRY_DELAY
        return wait

    def _apply_defaults(self, mariadb: Object) -> Object:
        """Write missing defaults into the stored spec, and return the updated MariaDB."""
        operator_image = self._desk.maker(mariadb).operator_image
        full_spec = defaulted(self._desk.names.cluster, mariadb["spec"], self._image, operator_image)
        if full_spec != mariadb["spec"]:

            def change(spec: Object) -> None:
                spec.clear()
                spec.update(full_spec)

            self._desk.spec(change)
        return self._desk.mariadb() or mariadb

    def _ensure_owned_objects(self, mariadb: Object) -> None:
        """Create the Secrets, ConfigMaps, service account, Services and budget if they are missing."""
        desk = self._desk
        maker = self._desk.maker(mariadb)
        name = desk.names.cluster
        root = mariadb["spec"]["rootPasswordSecretKeyRef"]
        if not desk.secret(root["name"], root["key"]) and root.get("generate"):
            desk.ensure(SECRETS, maker.secret(root["name"], {root["key"]: secrets.token_urlsafe(12)}))
        desk.ensure(SECRETS, maker.secret(f"internal-{name}", {root["key"]: desk.password(mariadb)}))
        if auth := maker.password:
            desk.ensure(SECRETS, maker.secret(auth["name"], {auth["key"]: secrets.token_urlsafe(12)}))
        if maker.secure and not desk.secret(f"{name}-ca", "tls.crt"):
            for secret, fields in tls.issued(desk.names).items():
                desk.ensure(SECRETS, maker.secret(secret, fields))
        for body in maker.config_maps():
            desk.ensure(CONFIG_MAPS, body)
            self._set_config(body["metadata"]["name"], body["data"])
        desk.ensure(ACCOUNTS, {"metadata": maker.meta(name)})
        if not auth:
            desk.ensure(CLUSTER_ROLE_BINDINGS, maker.delegation())
        desk.ensure(BUDGETS, maker.budget())
        primary = int(mariadb.get("status", {}).get("currentPrimaryPodIndex", 0))
        for body in maker.services(primary):
            desk.ensure(SERVICES, body)
            if body["metadata"]["name"] == f"{name}-primary":
                self._set_service_selector(f"{name}-primary", body["spec"]["selector"])

    def _set_config(self, config_map: str, files: Object) -> None:
        def change(item: Object) -> None:
            item["data"] = files

        self._desk.store.modify(CONFIG_MAPS, self._desk.names.namespace, config_map, change)

    def _set_service_selector(self, service: str, selector: Object) -> None:
        def change(item: Object) -> None:
            item["spec"]["selector"] = selector

        self._desk.store.modify(SERVICES, self._desk.names.namespace, service, change)

    def _initialise(self, mariadb: Object) -> float | None:
        """Initialize a new cluster, or adopt the PVCs that a deleted MariaDB left behind.

        Return the seconds to wait, or None to continue the pass.
        """
        desk = self._desk
        if configured(mariadb) or condition(mariadb, "GaleraInitialized") == "True":
            return None
        if desk.stateful_set() is not None:
            return None
        claims = storage.claims(desk)
        if claims and not condition(mariadb, "GaleraInitialized"):
            return self._adopt_pvcs(claims)
        return self._run_init_job(mariadb)

    def _adopt_pvcs(self, claims: list[Object]) -> float | None:
        """Put the cluster into recovery from existing PVCs. Return the seconds to wait if a PVC is
        unbound.
        """
        desk = self._desk
        if any(row.get("status", {}).get("phase") != "Bound" for row in claims):
            desk.event("Warning", "GaleraPVCNotBound", "Galera PVC is not bound")
            return _UPDATE_DELAY

        def adopt(status: Object) -> None:
            conditions.set_condition(
                status, "GaleraConfigured", "True", "GaleraConfigured", "Galera configured"
            )
            conditions.latch(status)

        desk.status(adopt)
        return None

    def _run_init_job(self, mariadb: Object) -> float | None:
        """Run the Job that initializes the first member's data. Return a retry delay until it completes."""
        desk = self._desk
        maker = self._desk.maker(mariadb)
        names = self._desk.names
        job_name = f"{names.cluster}-init"
        job = desk.store.find(JOBS, names.namespace, job_name)
        if job is None:
            desk.status(_mark_initialising)
            for kind in maker.claim_kinds:
                template = maker.claim_template(kind)
                meta = {
                    **template["metadata"],
                    "name": f"{kind}-{names.pod(0)}",
                    "namespace": names.namespace,
                }
                desk.ensure(
                    CLAIMS, admission.defaulted(CLAIMS, {"metadata": meta, "spec": {**template["spec"]}})
                )
            desk.ensure(JOBS, maker.init_job())
            return _RETRY_DELAY
        job_conditions = job.get("status", {}).get("conditions", [])
        if not any(row["type"] == "Complete" and row["status"] == "True" for row in job_conditions):
            return _RETRY_DELAY
        desk.delete(JOBS, job_name)
        desk.status(_mark_initialised)
        return None

    def _reconcile_stateful_set(self, mariadb: Object) -> None:
        """Create the StatefulSet, or reset the fields that the operator manages to their desired values."""
        desk = self._desk
        desired = self._desk.maker(mariadb).stateful_set()
        existing = desk.stateful_set()
        if existing is None:
            desk.ensure(STATEFUL_SETS, desired)
            return
        if (
            "deletionTimestamp" in existing["metadata"]
            or mariadb["spec"]["updateStrategy"]["type"] == "Never"
        ):
            return

        def change(item: Object) -> None:
            item["spec"].update({key: desired["spec"][key] for key in _MANAGED_FIELDS})

        desk.store.modify(STATEFUL_SETS, desk.names.namespace, desk.names.cluster, change)

    def _label_pods(self, mariadb: Object) -> None:
        """Label the ready pods as primary or replica."""
        primary = int(mariadb.get("status", {}).get("currentPrimaryPodIndex", 0))
        for pod in self._desk.pods():
            name = pod["metadata"]["name"]
            role = "primary" if ordinal(name) == primary else "replica"
            if is_ready(pod) and pod["metadata"]["labels"].get(ROLE) != role:
                self._set_role_label(name, role)
        self._status.secondaries(primary)

    def _set_role_label(self, pod: str, role: str) -> None:
        def change(item: Object) -> None:
            item["metadata"]["labels"][ROLE] = role

        self._desk.store.modify(PODS, self._desk.names.namespace, pod, change)

    async def _reconcile_galera(self) -> float | None:
        """Run recovery while GaleraReady=False, and set the condition to True once all pods are ready.

        Return the seconds to wait, or None if Galera is ready.
        """
        desk = self._desk
        mariadb = desk.mariadb()
        assert mariadb is not None
        if condition(mariadb, "GaleraReady") == "False":
            wait = await self._recovery.run(mariadb)
            if wait is not None:
                return wait
        if condition(mariadb, "GaleraReady") == "True":
            return None
        stateful_set = desk.stateful_set() or {}
        replicas = int(mariadb["spec"]["replicas"])
        if stateful_set.get("status", {}).get("readyReplicas", 0) != replicas:
            return _RETRY_DELAY
        for pod in desk.names.pods(replicas):
            try:
                await desk.agent(pod, "DELETE", "/api/galera/bootstrap")
            except OSError:
                return _RETRY_DELAY
        desk.event("Normal", "GaleraClusterHealthy", "Galera cluster is healthy")
        desk.status(conditions.galera_ready)
        self._status.run(desk.mariadb() or mariadb)
        return None

    def _failover(self) -> None:
        """Name a ready pod as primary in the spec if the named pod is not ready, even during an update.

        The current primary is preferred, then the lowest ordinal.
        """
        mariadb = self._desk.mariadb()
        if (
            mariadb is None
            or condition(mariadb, "GaleraReady") != "True"
            or mariadb["spec"].get("maxScaleRef")
        ):
            return
        primary = mariadb["spec"]["galera"]["primary"]
        try:
            ready = [ordinal(pod["metadata"]["name"]) for pod in self._desk.pods() if is_ready(pod)]
        except ValueError:
            return  # a controller of its own in the real operator, so its errors hold up no other phase
        if primary.get("autoFailover") and ready and int(primary["podIndex"]) not in ready:
            current = int(mariadb.get("status", {}).get("currentPrimaryPodIndex", 0))
            target = current if current in ready else min(ready)
            self._desk.spec(lambda spec: spec["galera"]["primary"].update(podIndex=target))

    def _switchover(self) -> None:
        """Switch to the named primary, except with MaxScale or during an update or resize."""
        mariadb = self._desk.mariadb()
        if (
            mariadb is None
            or condition(mariadb, "GaleraReady") != "True"
            or mariadb["spec"].get("maxScaleRef")
        ):
            return
        rows = mariadb["status"]["conditions"]
        is_updating = any(row["reason"] == "Updating" for row in rows)
        if is_updating or condition(mariadb, "StorageResized") == "False":
            return
        target = int(mariadb["spec"]["galera"]["primary"]["podIndex"])
        current = int(mariadb["status"].get("currentPrimaryPodIndex", target))
        if target == current:
            return
        self._desk.event(
            "Normal", "PrimarySwitching", f"Switching primary from index '{current}' to '{target}'"
        )
        self._desk.status(lambda status: self._status.primary(status, target))
        self._desk.event(
            "Normal", "PrimarySwitched", f"Primary switched from index '{current}' to '{target}'"
        )

    def _roll_out_update(self) -> float | None:
        """ReplicasFirstPrimaryLast: replace one outdated pod at a time, while all are ready.

        This phase precedes and blocks the Galera phase. So a cluster that never fully formed is updated too,
        and its first member restarts while it is still configured to bootstrap.
        """
        desk = self._desk
        mariadb = self._desk.mariadb()
        stateful_set = desk.stateful_set()
        if mariadb is None or stateful_set is None or condition(mariadb, "GaleraReady") == "False":
            return None
        if mariadb["spec"]["updateStrategy"]["type"] != "ReplicasFirstPrimaryLast":
            return None
        revision = stateful_set.get("status", {}).get("updateRevision")
        pods = desk.pods()
        primary = int(mariadb.get("status", {}).get("currentPrimaryPodIndex", 0))
        stale = [
            pod
            for pod in pods
            if revision and pod["metadata"]["labels"].get("controller-revision-hash") != revision
        ]
        if not stale:
            return None
        if len(pods) != int(mariadb["spec"]["replicas"]) or not all(is_ready(pod) for pod in pods):
            return _RETRY_DELAY
        names = [pod["metadata"]["name"] for pod in stale]
        replicas = sorted((name for name in names if ordinal(name) != primary), key=ordinal, reverse=True)
        desk.status(
            lambda status: conditions.set_condition(status, "Updated", "False", "Updating", "Updating")
        )
        next_pod = replicas[0] if replicas else names[0]
        desk.delete(PODS, next_pod)
        return _UPDATE_DELAY


def _mark_initialising(status: Object) -> None:
    conditions.ready(status, "False", "Initializing", "Initializing")
    conditions.set_condition(status, "GaleraInitialized", "False", "GaleraInitialized", "Galera initializing")


def _mark_initialised(status: Object) -> None:
    conditions.set_condition(status, "GaleraInitialized", "True", "GaleraInitialized", "Galera initialized")
