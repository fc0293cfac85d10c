"""`Lab`: the API that tests use to start and control a lab."""

from __future__ import annotations

import os
import secrets
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Self

import yaml

from hasteward_lab import launch
from hasteward_lab.balancer import Balancer
from hasteward_lab.chaos.client import Chaos
from hasteward_lab.client import Client
from hasteward_lab.faults import Fault
from hasteward_lab.parts import kind
from hasteward_lab.postgres import hand
from hasteward_lab.state import LabError, LabImage, StateDir, state_dir


class Lab:
    """A running lab. It stops at the end of `with Lab.up() as lab:`, or when its parent process exits."""

    def __init__(self, state: StateDir, lifeline: int = -1) -> None:
        config = state.load_config()
        self.state = state
        self.name = config.name
        self.namespace = config.namespace
        self.cluster = config.cluster
        self.part = config.part
        self.kubeconfig: Path = state.kubeconfig
        self._lifeline = lifeline
        self.client = Client(state)
        self.chaos = Chaos(self)

    @classmethod
    def up(
        cls,
        name: str | None = None,
        members: int = 3,
        namespace: str = "db",
        cluster: str | None = None,
        volume_size: str = "1Gi",
        *,
        postgres_bin: str | None = None,
        fsync: bool = False,
        time_scale: float = 0.1,
        level: str | None = None,
        spec: dict[str, Any] | None = None,
        part: str = "postgres",
        images: Sequence[LabImage] = (),
        beside: Mapping[str, int] | None = None,
        keep: bool = False,
        say: launch.Say = lambda _message: None,
    ) -> Self:
        """Start a lab; with `keep` it outlives this process.

        `level` is the operator's minor version to emulate; `spec` is merged into the Cluster's spec; `part`
        is the database (see `hasteward_lab.parts`); `images` are custom images for your own pods. `beside`
        maps further parts to their number of members; each gets a cluster named after the part, in the same
        namespace.
        """
        state = state_dir(name or f"t{secrets.token_hex(4)}")
        wish = launch.Wish(
            members=members,
            namespace=namespace,
            cluster=cluster or kind(part).cluster,
            volume_size=volume_size,
            postgres_bin=postgres_bin,
            fsync=fsync,
            time_scale=time_scale,
            level=level or kind(part).level,
            spec=spec or {},
            part=part,
            images=tuple(images),
            beside=dict(beside or {}),
        )
        if keep:
            launch.up(state, wish, say)
            return cls(state)
        # The supervisor stops the lab when this pipe closes, at the latest when this process exits.
        read_end, write_end = os.pipe()
        try:
            launch.up(state, wish, say, lifeline=read_end)
        except BaseException:
            os.close(write_end)
            raise
        finally:
            os.close(read_end)
        return cls(state, write_end)

    @classmethod
    def attach(cls, name: str) -> Self:
        """Connect to a lab that is already running."""
        return cls(state_dir(name))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.down()

    def down(self) -> None:
        """Stop the lab and remove all its state."""
        launch.down(self.state)
        if self._lifeline >= 0:
            os.close(self._lifeline)
            self._lifeline = -1

    @property
    def pods(self) -> list[str]:
        """The names of the cluster's pods."""
        return [row["metadata"]["name"] for row in self.get("pods")]

    @property
    def primary(self) -> str:
        """The current primary according to the Cluster's status."""
        return str(self.cluster_object()["status"]["currentPrimary"])

    def get(self, plural: str) -> list[dict[str, Any]]:
        """List the objects of a core resource, such as `pods`, in the lab's namespace."""
        listing = self.client.call("GET", f"/api/v1/namespaces/{self.namespace}/{plural}")
        items: list[dict[str, Any]] = listing["items"]
        return items

    def pod(self, pod: str) -> dict[str, Any]:
        """Fetch a pod from the API."""
        body: dict[str, Any] = self.client.call("GET", f"/api/v1/namespaces/{self.namespace}/pods/{pod}")
        return body

    def cluster_object(self) -> dict[str, Any]:
        """Fetch the object that represents the cluster: a Cluster, MariaDB or StatefulSet."""
        body: dict[str, Any] = self.client.call("GET", self.cluster_path)
        return body

    @property
    def cluster_path(self) -> str:
        """The API path of the cluster's object."""
        group, version, plural = kind(self.part).kind
        return f"/apis/{group}/{version}/namespaces/{self.namespace}/{plural}/{self.cluster}"

    def exec(
        self, pod: str, argv: list[str], stdin: bytes | None = None
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a command in a pod over the API."""
        return self.client.exec(pod, argv, stdin)

    def psql(self, pod: str, sql: str, database: str = "postgres") -> str:
        """Run SQL in a pod as its superuser and return what it prints, unaligned; LabError if it fails."""
        argv = ["psql", "-X", "-U", "postgres", "-d", database, "-Atq", "-v", "ON_ERROR_STOP=1", "-f", "-"]
        done = self.exec(pod, argv, sql.encode())
        if done.returncode:
            raise LabError(f"psql in {pod}: {done.stderr.decode(errors='replace').strip()}")
        return done.stdout.decode().strip()

    def mariadb(self, pod: str, sql: str, database: str = "") -> str:
        """Run SQL in a pod as root and return what it prints, tab-separated; LabError if it fails."""
        script = 'export MYSQL_PWD="$MARIADB_ROOT_PASSWORD"; exec mariadb -u root --batch -N "$@"'
        argv = ["sh", "-c", script, "sh"]
        if database:
            argv.append(database)
        done = self.exec(pod, argv, sql.encode())
        if done.returncode:
            raise LabError(f"mariadb in {pod}: {done.stderr.decode(errors='replace').strip()}")
        return done.stdout.decode().strip()

    def stop(self, pod: str) -> None:
        """Hold a pod's container down until `start`."""
        self._control_pod("stop", pod)

    def shut_down(self, pod: str) -> None:
        """Stop a pod's server gracefully, and keep its container down until `start`."""
        self._control_pod("stop", pod, gentle=True)

    def start(self, pod: str) -> None:
        """Let a held container start again; `wait_ready` tells when its server answers."""
        self._control_pod("start", pod)

    def kill(self, pod: str) -> None:
        """Kill -9 a pod's container; the kubelet restarts it."""
        self._control_pod("kill", pod)

    def delete_pod(self, pod: str, grace: int | None = None) -> None:
        """Delete a pod through the API; it comes back on its volume."""
        query = "" if grace is None else f"?gracePeriodSeconds={grace}"
        self.client.call("DELETE", f"/api/v1/namespaces/{self.namespace}/pods/{pod}{query}")

    def wait_ready(self, *pods: str, timeout: float = 30.0) -> None:
        """Wait till these pods (all when none is named) are ready."""
        deadline = time.monotonic() + timeout
        while True:
            ready = {row["metadata"]["name"] for row in self.get("pods") if _is_ready(row)}
            wanted = set(pods) or self._members()
            if wanted <= ready:
                return
            if time.monotonic() > deadline:
                raise LabError(f"not ready after {timeout:g} s: {', '.join(sorted(wanted - ready))}")
            time.sleep(0.05)

    def _members(self) -> set[str]:
        """Return the pod names that the cluster was created with, whether or not the pods exist now."""
        config = self.state.load_config()
        first = kind(config.part).first
        return {f"{self.cluster}-{number}" for number in range(first, first + config.members)}

    def wait(self, condition: Callable[[], bool], timeout: float = 30.0) -> None:
        """Wait until a condition holds; LabError on timeout."""
        deadline = time.monotonic() + timeout
        while not condition():
            if time.monotonic() > deadline:
                raise LabError(f"it did not come to that within {timeout:g} s")
            time.sleep(0.05)

    def operator_down(self) -> None:
        """Take the operator down: nothing heals, and CloudNativePG's webhooks refuse every write."""
        self.client.lab("POST", "operator", {"up": False})

    def operator_idle(self) -> None:
        """Pause reconciliation but keep the webhooks answering, as when the operator is not the leader."""
        self.client.lab("POST", "operator", {"up": False, "webhooks": True})

    def operator_up(self) -> None:
        """Let the operator run again."""
        self.client.lab("POST", "operator", {"up": True})

    def promote(self, pod: str) -> None:
        """Request a switchover as `kubectl cnpg promote` does: by writing the status, ignoring lag."""
        hand.promote(self, pod)

    def restart(self, pod: str = "") -> None:
        """Ask for a restart as `kubectl cnpg restart` does: of one instance, or of all, the primary last."""
        hand.restart(self, pod)

    def fence(self, pod: str) -> None:
        """Fence an instance, or all of them with `*`."""
        hand.fence(self, pod)

    def unfence(self, pod: str) -> None:
        """Unfence an instance, or all of them with `*`."""
        hand.unfence(self, pod)

    def annotate(self, **annotations: str | None) -> None:
        """Set annotations of the Cluster, prefixing each name with `cnpg.io/`; None removes one."""
        hand.annotate(self, {f"cnpg.io/{name}": value for name, value in annotations.items()})

    def processes(self, pod: str) -> list[str]:
        """Return the command lines of all processes in a pod."""
        rows: list[str] = self._control_pod("processes", pod)
        return rows

    def fill(self, pod: str, leave_bytes: int) -> int:
        """Fill a pod's volume until `leave_bytes` are free; negative removes the filler.

        Returns the free bytes.
        """
        return int(self._control_pod("fill", pod, leave=leave_bytes)["free"])

    def add_fault(self, kind: str, **fields: Any) -> None:
        """Inject a fault: see `hasteward_lab.faults.Fault`."""
        fault = Fault.from_json({"kind": kind, **fields})
        self.client.lab("POST", "faults", fault.to_json())

    def clear_faults(self) -> None:
        """Remove all faults."""
        self.client.lab("DELETE", "faults")

    def faults(self) -> list[dict[str, Any]]:
        """Return the active faults, with their match counts in `met`."""
        rows: list[dict[str, Any]] = self.client.lab("GET", "faults")
        return rows

    def audit(self) -> list[dict[str, Any]]:
        """Return every API call so far: user, verb, resource, subresource, namespace, name, code."""
        rows: list[dict[str, Any]] = self.client.lab("GET", "audit")
        return rows

    def clear_audit(self) -> None:
        """Clear the audit log."""
        self.client.lab("DELETE", "audit")

    def objects(self) -> dict[str, dict[str, Any]]:
        """Return all API objects of every kind and namespace, keyed by `kind namespace/name`."""
        rows: list[dict[str, Any]] = self.client.lab("GET", "objects")
        return {
            f"{row['kind']} {row['metadata'].get('namespace', '')}/{row['metadata']['name']}": row
            for row in rows
        }

    def compact(self) -> None:
        """Make the API forget its watch history: older watches are answered with 410."""
        self.client.lab("POST", "compact", {})

    def restart_api(self, seconds: float = 1.0) -> None:
        """Restart the API server: all connections drop, and it is unavailable for `seconds`."""
        self.client.lab("POST", "restart", {"seconds": seconds})

    def balancer(self, *, idle_seconds: float) -> Balancer:
        """Return a relay to the API server that cuts idle connections. Use it in a `with` block."""
        return Balancer(self.state.load_config().port, idle_seconds=idle_seconds)

    def new_token(self, identity: str = "admin") -> str:
        """Return a token for one of the kubeconfig's identities, which is valid until `expire_tokens`."""
        static_token = self.state.load_config().tokens[identity]
        return str(self.client.lab("POST", "logins", {"token": static_token})["token"])

    def expire_tokens(self) -> None:
        """Let the API server answer 401 to all tokens that `new_token` has given so far."""
        self.client.lab("DELETE", "logins")

    def write_kubeconfig(self, file: Path, *, port: int = 0, user: Mapping[str, Any] | None = None) -> Path:
        """Write a copy of the kubeconfig with the `port` of a balancer, or another `user` for `admin`."""
        document = yaml.safe_load(self.kubeconfig.read_text(encoding="utf-8"))
        if port:
            document["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{port}"
        if user is not None:
            document["users"] = [{"name": "admin", "user": dict(user)}]
        file.write_text(yaml.safe_dump(document), encoding="utf-8")
        return file

    def api_answers(self) -> bool:
        """Return whether the API server is available."""
        try:
            self.client.call("GET", "/version")
        except LabError:
            return False
        return True

    def _control_pod(self, action: str, pod: str, **more: Any) -> Any:
        """Call the lab's control endpoint `action` for a pod and return its response."""
        return self.client.lab("POST", action, {"namespace": self.namespace, "pod": pod, **more})


def _is_ready(pod: dict[str, Any]) -> bool:
    if "deletionTimestamp" in pod["metadata"]:
        return False
    conditions = pod.get("status", {}).get("conditions", [])
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions)
