"""The operator's access to the store, the agents and SQL."""

from __future__ import annotations

import asyncio
import base64
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import aiohttp

from hasteward_lab.api import events
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import PODS, SECRETS, STATEFUL_SETS
from hasteward_lab.mariadb import sql, tls, trust
from hasteward_lab.mariadb.kinds import MARIADBS
from hasteward_lab.mariadb.names import AGENT_PORT, Names, ordinal
from hasteward_lab.mariadb.objects import Maker

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.kubelet import Kubelet
    from hasteward_lab.mariadb.level import Level

Object = dict[str, Any]

_AGENT_TIMEOUT = aiohttp.ClientTimeout(total=2.0)
CONFLICT = 409
NOT_FOUND = 404


class Desk:
    """The operator's client for one MariaDB: its Kubernetes objects, agents and servers."""

    def __init__(self, store: Store, kubelet: Kubelet, names: Names, level: Level, scale: float) -> None:
        self.store = store
        self.kubelet = kubelet
        self.names = names
        self.level = level
        self.scale = scale

    def mariadb(self) -> Object | None:
        """Return the current MariaDB object, or None if it does not exist."""
        return self.store.find(MARIADBS, self.names.namespace, self.names.cluster)

    def maker(self, mariadb: Object) -> Maker:
        """Return the factory for the MariaDB's objects."""
        return Maker(mariadb, self.level.version)

    def stateful_set(self) -> Object | None:
        """Return the MariaDB's StatefulSet, or None if it does not exist."""
        return self.store.find(STATEFUL_SETS, self.names.namespace, self.names.cluster)

    def pods(self) -> list[Object]:
        """Return the members' pods sorted by ordinal, without the pods of Jobs.

        Raise ValueError if a pod has the members' labels but no ordinal below `spec.replicas`.
        """
        selector = self.names.labels.items()
        pods = [
            pod
            for pod in self.store.listing(PODS, self.names.namespace)
            if selector <= (pod["metadata"].get("labels") or {}).items()
            and "job-name" not in pod["metadata"]["labels"]
        ]
        mariadb = self.mariadb()
        replicas = int(mariadb["spec"]["replicas"]) if mariadb else 0
        for pod in pods:
            name = pod["metadata"]["name"]
            if ordinal(name) >= replicas:
                raise ValueError(f"invalid Pod name: {name}")
        return sorted(pods, key=lambda pod: ordinal(pod["metadata"]["name"]))

    def status(self, change: Callable[[Object], None]) -> None:
        """Change the status without a resourceVersion check, as a merge patch does."""

        def write(item: Object) -> None:
            change(item.setdefault("status", {}))

        self.store.modify(MARIADBS, self.names.namespace, self.names.cluster, write)

    def spec(self, change: Callable[[Object], None]) -> None:
        """Change the spec."""
        self.store.modify(
            MARIADBS, self.names.namespace, self.names.cluster, lambda item: change(item["spec"])
        )

    def event(self, kind: str, reason: str, message: str) -> None:
        """Record an Event on the MariaDB."""
        mariadb = self.mariadb()
        if mariadb is not None:
            events.record(self.store, mariadb, kind, reason, message, component="galera")

    def ensure(self, resource: Resource, body: Object) -> None:
        """Create an object if it is not there."""
        try:
            self.store.create(resource, body)
        except ApiError as error:
            if error.code != CONFLICT:
                raise

    def delete(self, resource: Resource, name: str, *, propagation: str = "Background") -> None:
        """Delete an object if it exists."""
        try:
            self.store.delete(resource, self.names.namespace, name, propagation=propagation)
        except ApiError as error:
            if error.code != NOT_FOUND:
                raise

    def secret(self, name: str, key: str) -> str:
        """Return a decoded value of a Secret, or "" if the Secret or the key is missing."""
        secret = self.store.find(SECRETS, self.names.namespace, name) or {}
        return base64.b64decode(secret.get("data", {}).get(key, "")).decode()

    def password(self, mariadb: Object) -> str:
        """Return root's password from its Secret."""
        reference = mariadb["spec"]["rootPasswordSecretKeyRef"]
        return self.secret(reference["name"], reference["key"])

    async def wsrep(self, pod: str, mariadb: Object) -> sql.Wsrep | None:
        """Return a pod's wsrep status, or None if the server cannot be queried."""
        address = self.kubelet.address(self.names.namespace, pod)
        password = self.password(mariadb)
        if address is None:
            return None
        try:
            return await asyncio.to_thread(sql.wsrep, address, password)
        except sql.SqlError:
            return None

    async def agent(self, pod: str, method: str, path: str, body: Object | None = None) -> tuple[int, Object]:
        """Call a pod's agent; returns status and body, or raises OSError if it is unreachable."""
        address = self.kubelet.address(self.names.namespace, pod)
        if address is None:
            raise OSError("no route to host")
        mariadb = self.mariadb()
        if mariadb is None:
            raise OSError("the MariaDB is gone")
        maker = self.maker(mariadb)
        if auth := maker.password:
            authorization = trust.basic(self.secret(auth["name"], auth["key"]))
        else:
            authorization = f"Bearer {self.kubelet.issue(*trust.OPERATOR)}"
        secure = maker.secure
        scheme = "https" if secure else "http"
        context = tls.of_operator(self.secret, self.names.cluster) if secure else True
        try:
            async with (
                aiohttp.ClientSession(
                    timeout=_AGENT_TIMEOUT, headers={"Authorization": authorization}
                ) as session,
                session.request(
                    method, f"{scheme}://{address}:{AGENT_PORT}{path}", json=body, ssl=context
                ) as response,
            ):
                text = await response.text()
                if not text:
                    return response.status, {}
                return response.status, await response.json(content_type=None)
        except (aiohttp.ClientError, TimeoutError) as error:
            raise OSError(str(error) or "context deadline exceeded") from None
