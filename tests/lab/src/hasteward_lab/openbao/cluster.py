"""Creates an OpenBao cluster and keeps its servers unsealed."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any

import aiohttp

from hasteward_lab import programs
from hasteward_lab.api.auth import bootstrap
from hasteward_lab.api.resources import CONFIG_MAPS, PODS, SECRETS, SERVICES, STATEFUL_SETS
from hasteward_lab.controllers.base import owned_by
from hasteward_lab.kubelet.sandbox import Image
from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.nodes import add_nodes
from hasteward_lab.openbao import objects
from hasteward_lab.openbao.server import RefusedError, Servers
from hasteward_lab.pki import Authority

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.kubelet import Kubelet
    from hasteward_lab.kubelet.volumes import Volumes
    from hasteward_lab.parts import Webhook
    from hasteward_lab.state import LabConfig

Object = dict[str, Any]
Say = Callable[[str], None]

#: hasteward's default token Secret
TOKEN_SECRET = "hasteward-vault"
_IMAGE = "quay.io/openbao/openbao:2.7.2"
_STEP_TIMEOUT_SECONDS = 60.0
_POLL_SECONDS = 0.1


class OpenBaoCluster:
    """One Helm release. The lab unseals restarted members until `operator-down`.

    With ``chartDefaults`` in the lab's spec, there is no `retry_join` and node ids are random, as in the
    chart's default values. The lab then also joins empty members to the first.
    """

    def __init__(self, lab: LabConfig, store: Store, kubelet: Kubelet, _volumes: Volumes) -> None:
        self._lab = lab
        self._store = store
        self._kubelet = kubelet
        authority = Authority(f"{lab.cluster}-ca")
        self._tls = authority.issue(lab.cluster, objects.names(lab.cluster, lab.namespace))
        self._ca = authority.pair.certificate
        self._servers = Servers(self._ca)
        self._unseals = True
        self._has_chart_defaults = bool(lab.spec.get("chartDefaults"))
        self._unseal_key = ""
        self._root_token = ""
        self._last_error = ""
        folder = programs.openbao_bin()
        # The chart leaves the container's root writable; a restore needs its /tmp.
        kubelet.add_image(Image(_IMAGE, "openbao", 100, (folder,), (folder,), writable=True))

    def endpoints(self) -> dict[str, Callable[[Object], Awaitable[Any]]]:
        """Return the control endpoints, which switch unsealing on or off and call a member's API as root."""

        async def operator(body: Object) -> Object:
            self._unseals = bool(body.get("up", True))
            return {"up": self._unseals}

        async def call(body: Object) -> Object:
            address = self._kubelet.address(self._lab.namespace, body["pod"])
            try:
                return await self._servers.call(
                    str(address), body["method"], body["path"], body.get("body"), self._root_token
                )
            except (RefusedError, aiohttp.ClientError, OSError, TimeoutError) as error:
                return {"lab_error": str(error) or type(error).__name__}

        return {"operator": operator, "openbao": call}

    def webhooks(self) -> dict[Resource, Webhook]:
        """Return no admission webhooks."""
        return {}

    async def create(self, say: Say) -> None:
        """Create the cluster; returns when every member is unsealed."""
        lab, store = self._lab, self._store
        add_nodes(store, lab.members)
        joined = 0 if self._has_chart_defaults else lab.members
        store.create(CONFIG_MAPS, objects.config_map(lab.cluster, lab.namespace, joined))
        tls_files = {"tls.crt": self._tls.certificate, "tls.key": self._tls.key, "ca.crt": self._ca}
        store.create(SECRETS, objects.secret(f"{lab.cluster}-tls", lab.namespace, tls_files))
        for service in objects.services(lab.cluster, lab.namespace):
            store.create(SERVICES, service)
        store.create(
            STATEFUL_SETS,
            objects.stateful_set(
                lab.cluster,
                lab.namespace,
                lab.members,
                _IMAGE,
                lab.volume_size,
                sets_node_id=not self._has_chart_defaults,
            ),
        )
        first = f"{lab.cluster}-0"
        say(f"initialising {first}")
        async with self._startup_timeout(first):
            await self._initialise(first)
            await self._unseal(first)
            await self._wait_until_leader(first)
            # Autopilot promotes a joiner to voter once it has been stable, by default for ten seconds.
            autopilot = {"server_stabilization_time": "1s"}
            await self._retry_call(first, "POST", "sys/storage/raft/autopilot/configuration", autopilot)
        say("unsealing the others")
        async with self._startup_timeout(f"{lab.cluster}-{lab.members - 1}"):
            while not all(is_ready(pod) for pod in self._pods()) or len(self._pods()) < lab.members:
                await self._reconcile_all()
                await asyncio.sleep(_POLL_SECONDS)
        await self._grant_access(first)

    async def settled(self) -> None:
        """Wait till every member is a voter: before that there is no failover."""
        async with self._startup_timeout(f"{self._lab.cluster}-0"):
            while True:
                with contextlib.suppress(RefusedError, aiohttp.ClientError, OSError, TimeoutError):
                    response = await self._servers.call(
                        self._address(f"{self._lab.cluster}-0"),
                        "GET",
                        "sys/storage/raft/configuration",
                        token=self._root_token,
                    )
                    servers = response["data"]["config"]["servers"]
                    if sum(bool(server["voter"]) for server in servers) >= self._lab.members:
                        return
                await self._reconcile_all()
                await asyncio.sleep(_POLL_SECONDS)

    @contextlib.asynccontextmanager
    async def _startup_timeout(self, pod: str) -> AsyncIterator[None]:
        """Time-limit one startup step; the error includes the tail of the pod's log."""
        try:
            async with asyncio.timeout(_STEP_TIMEOUT_SECONDS):
                yield
        except TimeoutError:
            path = self._kubelet.log_file(self._lab.namespace, pod, previous=False)
            log_tail = path.read_text(encoding="utf-8", errors="replace")[-2000:] if path else "nothing"
            message = f"{pod} did not come up ({self._last_error}); its log: {log_tail}"
            raise RuntimeError(message) from None

    async def follow(self) -> None:
        """Unseal sealed members, and label the pods as the servers would."""
        while True:
            await self._reconcile_all()
            await asyncio.sleep(_POLL_SECONDS * 3)

    async def _reconcile_all(self) -> None:
        await asyncio.gather(*(self._reconcile_member(pod["metadata"]["name"]) for pod in self._pods()))

    async def _reconcile_member(self, pod: str) -> None:
        """Unseal a member if unsealing is on, and update its pod's labels. Skip an unreachable member."""
        address = self._kubelet.address(self._lab.namespace, pod)
        if address is None:
            return
        try:
            health = await self._servers.call(address, "GET", "sys/health")
            if health["sealed"] and self._unseals and self._unseal_key:
                if self._has_chart_defaults and not health["initialized"]:
                    await self._join_first(address)
                await self._servers.call(address, "PUT", "sys/unseal", {"key": self._unseal_key})
        except RefusedError, aiohttp.ClientError, OSError, TimeoutError, KeyError:
            return
        active = not health["sealed"] and not health["standby"]
        self._label(pod, active=active, sealed=bool(health["sealed"]))

    async def _join_first(self, address: str) -> None:
        first = objects.host(self._lab.cluster, self._lab.namespace, 0)
        request = {"leader_api_addr": f"https://{first}:{objects.PORT}", "leader_ca_cert": self._ca.decode()}
        await self._servers.call(address, "POST", "sys/storage/raft/join", request)

    def _label(self, pod: str, *, active: bool, sealed: bool) -> None:
        """Set a pod's active and sealed labels, unless they are already correct."""
        labels = {"openbao-active": str(active).lower(), "openbao-sealed": str(sealed).lower()}
        current = self._store.find(PODS, self._lab.namespace, pod)
        if current is None or labels.items() <= (current["metadata"].get("labels") or {}).items():
            return

        def change(item: Object) -> None:
            item["metadata"].setdefault("labels", {}).update(labels)

        self._store.modify(PODS, self._lab.namespace, pod, change)

    def _pods(self) -> list[Object]:
        """Return the pods that the cluster's StatefulSet owns."""
        owner = self._store.find(STATEFUL_SETS, self._lab.namespace, self._lab.cluster)
        pods = self._store.listing(PODS, self._lab.namespace)
        return [pod for pod in pods if owner is not None and owned_by(pod, owner)]

    def _address(self, pod: str) -> str:
        return str(self._kubelet.address(self._lab.namespace, pod))

    async def _retry_call(self, pod: str, method: str, path: str, body: Object | None = None) -> Object:
        """Call a member's API as root, retrying until the call succeeds. This has no time limit of its
        own.
        """
        while True:
            try:
                return await self._servers.call(self._address(pod), method, path, body, self._root_token)
            except (RefusedError, aiohttp.ClientError, OSError, TimeoutError) as error:
                self._last_error = str(error)
                await asyncio.sleep(_POLL_SECONDS)

    async def _initialise(self, pod: str) -> None:
        """Initialise OpenBao with a single unseal key, and store that key and the root token in a Secret."""
        await self._retry_call(pod, "GET", "sys/seal-status")
        response = await self._retry_call(pod, "PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
        self._unseal_key = response["keys_base64"][0]
        self._root_token = response["root_token"]
        fields = {"unseal-key": self._unseal_key, "root-token": self._root_token}
        self._store.create(
            SECRETS, objects.secret(f"{self._lab.cluster}-unseal", self._lab.namespace, fields)
        )

    async def _unseal(self, pod: str) -> None:
        await self._retry_call(pod, "PUT", "sys/unseal", {"key": self._unseal_key})

    async def _wait_until_leader(self, pod: str) -> None:
        while (await self._retry_call(pod, "GET", "sys/leader")).get("is_self") is not True:  # noqa: ASYNC110 - polled
            await asyncio.sleep(_POLL_SECONDS)

    async def _grant_access(self, pod: str) -> None:
        """Mount `kv`, install the policies and RBAC objects of deploy/vault, and store a token per policy."""
        await self._retry_call(pod, "POST", "sys/mounts/kv", {"type": "kv"})
        tokens = {}
        for policy in sorted(_policy_folder().glob("*.hcl")):
            text = policy.read_text(encoding="utf-8")
            await self._retry_call(pod, "PUT", f"sys/policies/acl/hasteward-{policy.stem}", {"policy": text})
            request = {"policies": [f"hasteward-{policy.stem}"], "no_default_policy": True, "period": "768h"}
            response = await self._retry_call(pod, "POST", "auth/token/create-orphan", request)
            tokens[policy.stem] = response["auth"]["client_token"]
        tokens["token"] = tokens["repair"]
        self._store.create(SECRETS, objects.secret(TOKEN_SECRET, self._lab.namespace, tokens))
        for item in bootstrap.shipped(_policy_folder(), self._lab.namespace, ["kustomization.yaml"]):
            self._store.create(bootstrap.KINDS[item["kind"]], item)


def _policy_folder() -> Path:
    return bootstrap.manifests().parent / "vault"
