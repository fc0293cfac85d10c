"""`hasteward serve` on a lab, with a clock that runs in real time and can jump forward.

A faster clock would break Leases and timeouts, so `monotonic` and `sleep` are real. To the operator, a jump
looks like a resume from suspend.
"""

from __future__ import annotations

import re
import subprocess
import threading
import time
import urllib.request
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, Self

from local_servers import free_port

from hasteward.adapters.system import SystemClock
from hasteward.app.execution import Execution, Finished
from hasteward.app.run import Request, run
from hasteward.app.world import World
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.ports.kubernetes import CONFIG_MAPS, SECRETS, ApiConflict, Kubernetes, Resource
from hasteward.ports.request import Access, Confirmation
from hasteward_commands.init.request import InitRequest
from hasteward_kubernetes.api.configuration import load
from hasteward_kubernetes.api.rest import KubernetesApi
from hasteward_lab.lab import Lab
from hasteward_operator.policies.kinds import POLICIES, REPOSITORIES
from hasteward_operator.policies.repository import repository_request
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.runners.job_body import JobSettings
from hasteward_operator.serve import ServeRequest

DEPLOY = Path(__file__).parents[2] / "deploy"
NAMESPACE = "hasteward"
NAMESPACES = Resource("", "v1", "namespaces")


class JumpingClock(SystemClock):
    """A clock whose offset is stored in a file, so that several processes share it."""

    def __init__(self, file: Path) -> None:
        self._file = file
        self._thread_to_interrupt: int | None = None
        if not file.exists():
            self._write_offset(0)

    def _write_offset(self, seconds: float) -> None:
        new = self._file.with_suffix(".new")
        new.write_text(str(seconds), encoding="ascii")
        new.replace(self._file)

    def now(self) -> datetime:
        if self._thread_to_interrupt == threading.get_ident():
            self._thread_to_interrupt = None
            raise KeyboardInterrupt
        offset = float(self._file.read_text(encoding="ascii"))
        return super().now() + timedelta(seconds=offset)

    def jump(self, to: datetime) -> None:
        """Set the current time to `to`."""
        self._write_offset((to - datetime.now(UTC)).total_seconds())

    def interrupt(self, thread: threading.Thread) -> None:
        """Raise KeyboardInterrupt in a thread the next time it reads the clock."""
        self._thread_to_interrupt = thread.ident


class Site:
    """A lab with the custom resources, a policy `default`, and the repositories `near` and `far`."""

    def __init__(self, lab: Lab, folder: Path, **policy: Any) -> None:
        self.lab = lab
        self.folder = folder
        self.api: Kubernetes = KubernetesApi(load(lab.kubeconfig).configuration)
        self.clock = JumpingClock(folder / "clock")
        self.world = World(
            kubernetes=lambda _: self.api, clock=lambda: self.clock, known=dict, forget=lambda _: None
        )
        apply = ["kubectl", "--kubeconfig", str(lab.kubeconfig), "apply", "--server-side", "-k"]
        subprocess.run([*apply, str(DEPLOY / "crds")], check=True, capture_output=True)
        for name in (NAMESPACE, "hasteward-drills"):
            with suppress(ApiConflict):
                self.api.create(NAMESPACES, "", {"metadata": {"name": name}})
        secret = {"metadata": {"name": "restic"}, "stringData": {"password": "correct horse"}}
        self.api.create(SECRETS, NAMESPACE, secret)
        for name in ("near", "far"):
            reference = {"name": "restic", "namespace": NAMESPACE}
            restic = {"repository": str(folder / name), "passwordSecretRef": reference}
            self.put(REPOSITORIES, name, {"restic": restic})
            self.do(InitRequest(repository_request(self.api, name))).result()
        self.put(POLICIES, "default", policy)

    def put(self, resource: Resource, name: str, spec: Mapping[str, Any]) -> None:
        """Create a BackupPolicy or a BackupRepository."""
        kind = {POLICIES: "BackupPolicy", REPOSITORIES: "BackupRepository"}[resource]
        type_meta = {"apiVersion": f"{resource.group}/{resource.version}", "kind": kind}
        self.api.create(resource, "", {**type_meta, "metadata": {"name": name}, "spec": dict(spec)})

    def do(self, request: Request, world: World | None = None) -> Finished:
        """Run a request as a user would, next to the operator."""
        return run(request, world=world or self.world, confirmation=Confirmation(agreed=True))

    def snapshots(self, repository: str) -> list[Snapshot]:
        """Return the backups in a repository, the oldest first."""
        execution = Execution("get", self.world, Confirmation())
        request = repository_request(self.api, repository)
        snapshots = execution.repository(request).snapshots()
        execution.release()
        backups = [snapshot for snapshot in snapshots if snapshot.tags.type == "backup"]
        return sorted(backups, key=lambda backup: backup.time)

    def runs(self) -> list[dict[str, Any]]:
        """The ConfigMaps in which the operator records its runs."""
        return self.api.list(CONFIG_MAPS, NAMESPACE, labels="app.kubernetes.io/managed-by=hasteward")


class Serving:
    """The operator in a thread of this process."""

    def __init__(self, site: Site, world: World, **options: Any) -> None:
        self.site = site
        self.port = free_port()
        access = Access(site.lab.kubeconfig)
        self._request = ServeRequest(
            JobSettings(NAMESPACE, ""), access, inside=True, metrics=self.port, health=0, pace=0.2, **options
        )
        self._world = world
        self.ended: Finished | None = None
        self._thread = threading.Thread(target=self._serve, name="serve", daemon=True)

    def _serve(self) -> None:
        self.ended = run(self._request, world=self._world)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.site.clock.interrupt(self._thread)
        self._thread.join(120)
        assert self.ended is not None

    def metrics(self) -> dict[str, float]:
        return metrics(self.port)

    def idle(self) -> bool:
        """Whether no run is active or queued, and every finished one has its summary."""
        assert self.ended is None, self.ended
        all_summarized = all(
            f"{PREFIX}summary" in record["metadata"]["annotations"] for record in self.site.runs()
        )
        task_counts = [
            value
            for name, value in self.metrics().items()
            if name.startswith(("tasks_running", "queue_length"))
        ]
        return all_summarized and not any(task_counts)


def metrics(port: int) -> dict[str, float]:
    """A replica's metrics by name and labels, without the `hasteward_` prefix."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=20) as answer:
        text = answer.read().decode()
    samples = re.findall(r"^hasteward_(\S+(?:{.*})?) (\S+)$", text, re.MULTILINE)
    return {name: float(value) for name, value in samples}


def until(condition: Callable[[], bool], seconds: float, what: Callable[[], Any] = lambda: "") -> None:
    """Wait until the condition is true. After `seconds`, fail with the message that `what` returns."""
    deadline = time.monotonic() + seconds
    while not condition():
        assert time.monotonic() < deadline, what()
        time.sleep(0.1)


class RoutingApi:
    """Routes one namespace and one API group to an in-memory server, and the rest to the lab's."""

    def __init__(self, lab: Kubernetes, other: Kubernetes, cluster: ClusterRef, group: str) -> None:
        self._lab = lab
        self._other = other
        self._cluster = cluster
        self._group = group
        self._lock = threading.RLock()
        #: the names of ConfigMaps that were created
        self.created: list[str] = []

    def pod_uid(self, pod: Any) -> str:
        """The in-memory server has no uids, so its pods get no resident shell."""
        return "" if self._belongs_to_other(pod) else self._lab.pod_uid(pod)

    def __getattr__(self, name: str) -> Any:
        def call(*args: Any, **kwargs: Any) -> Any:
            if not any(map(self._belongs_to_other, args)):
                answer = getattr(self._lab, name)(*args, **kwargs)
                if name == "create" and args[0] == CONFIG_MAPS:
                    self.created.append(args[2]["metadata"]["name"])
                return answer
            method = getattr(self._other, name)
            if name == "exec":
                return method(*args, **kwargs)
            with self._lock:
                answer = method(*args, **kwargs)
                if name in {"pages", "watch"}:
                    # These iterators are lazy, and must be read while the lock is held.
                    return iter(list(answer))
                return answer

        return call

    def _belongs_to_other(self, argument: Any) -> bool:
        """Return whether an argument names the namespace or the API group of the in-memory server."""
        namespace = argument if isinstance(argument, str) else getattr(argument, "namespace", "")
        group = getattr(argument, "group", "")
        return namespace == self._cluster.namespace or group == self._group


def world_of(site: Site, **fields: Any) -> World:
    """The site's `World` with some fields replaced."""
    return replace(site.world, **fields)
