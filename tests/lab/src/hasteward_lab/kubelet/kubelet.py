"""The kubelet: runs the pods in the store and serves exec, logs and the control endpoints."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import socket
import subprocess
import threading
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from hasteward_lab.api.errors import not_found
from hasteward_lab.api.resources import CLAIMS, PODS
from hasteward_lab.api.runtime import CommandNotFoundError, ContainerNotRunningError
from hasteward_lab.kubelet import attach, contents, images
from hasteward_lab.kubelet.container import RunningContainer
from hasteward_lab.kubelet.logclock import LogClock
from hasteward_lab.kubelet.native import Program
from hasteward_lab.kubelet.network import Network, enter
from hasteward_lab.kubelet.pod import PodWorker
from hasteward_lab.kubelet.probes import WANDERERS
from hasteward_lab.kubelet.sandbox import Image, has_program

if TYPE_CHECKING:
    from collections.abc import Mapping

    from hasteward_lab.api.store import Event, Store
    from hasteward_lab.kubelet.volumes import Volumes
    from hasteward_lab.state import LabImage

Object = dict[str, Any]
Key = tuple[str, str]

_HANDOVER_POLL_SECONDS = 0.02
_DIAL_TIMEOUT = 5.0
PROTECTION = "kubernetes.io/pvc-protection"
_RETRY_SECONDS = 0.2


class Kubelet:
    """Runs every pod of the store whose image it knows."""

    def __init__(self, store: Store, volumes: Volumes, folder: Path, scale: float) -> None:
        self._store = store
        self._volumes = volumes
        self._folder = folder
        self._scale = scale
        # Issues service account tokens; the API server sets it.
        self.issue: contents.Issue = lambda _namespace, _account: ""
        # While the lab starts up, probes run more often so that readiness is noticed at once.
        self.hurried = True
        self._network = Network()
        self._images: dict[str, Image] = {}
        # Custom images passed to `Lab.up`, by name.
        self.brought: Mapping[str, LabImage] = {}
        self._programs: dict[str, Program] = {}
        self._workers: dict[Key, PodWorker] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._hosts: dict[str, str] = {}
        self._services: dict[str, str] = {}
        self._host_overrides: dict[str, str] = {}
        #: for how many seconds pods get the former answer for a name, as from the cache of a cluster's DNS
        self.dns_lag = 0.0
        self._dns_changes = itertools.count(1)
        self._published_change = 0
        # Pods that are assigned to this kubelet and not yet removed.
        self._assigned: set[Key] = set()
        store.on_change(self._on_change)

    def set_up(self) -> None:
        """Create the pod network."""
        self._network.set_up()

    @property
    def network(self) -> Network:
        """The pod network, into which tests inject faults."""
        return self._network

    def add_image(self, image: Image) -> None:
        """Register an image."""
        self._images[image.name] = image

    def add_program(self, image: str, program: Program) -> None:
        """Register an image whose program runs inside the lab's process: see `kubelet.native`."""
        self._programs[image] = program

    def set_hosts(self, hosts: Mapping[str, str]) -> None:
        """Set host names for all pods; they take precedence over Services."""
        self._host_overrides = dict(hosts)
        self._publish_hosts()

    def set_services(self, hosts: Mapping[str, str]) -> None:
        """Set what the names of Services resolve to, in all pods, after `dns_lag`."""
        change = next(self._dns_changes)

        def publish() -> None:
            if change > self._published_change:  # the lag may have been shortened since
                self._published_change = change
                self._services = dict(hosts)
                self._publish_hosts()

        if self.dns_lag:
            asyncio.get_running_loop().call_later(self.dns_lag, publish)
        else:
            publish()

    def _publish_hosts(self) -> None:
        """Write the Service names and the host overrides to `/etc/hosts` of every pod."""
        self._hosts = {**self._services, **self._host_overrides}
        for worker in self._workers.values():
            worker.set_hosts(self._hosts)

    def address(self, namespace: str, pod: str) -> str | None:
        """Return a pod's IP address, or None if the kubelet does not run the pod."""
        worker = self._workers.get((namespace, pod))
        return worker.address if worker else None

    def worker(self, namespace: str, pod: str) -> PodWorker:
        """Return the worker of a pod; raise 404 if there is none."""
        worker = self._workers.get((namespace, pod))
        if worker is None:
            raise not_found("pods", "", pod)
        return worker

    async def run_once(self, pod: Object, name: str, argv: list[str]) -> None:
        """Run one command to completion in a pod's environment; RuntimeError if it fails."""
        image = self._images[pod["spec"]["containers"][0]["image"]]
        temporary_pod = {**pod, "metadata": {**pod["metadata"], "name": name, "uid": ""}}
        folder = self._folder / f"{pod['metadata']['namespace']}_{name}"
        address = self._network.add(name)
        worker = self._new_worker(temporary_pod, image, address, folder)
        worker.prepare()
        worker.set_hosts(self._hosts)
        log = folder / "logs/1.log"
        try:
            with log.open("ab") as stream:
                running = await RunningContainer.start(worker.container(tuple(argv)), stream)
            code = await running.wait()
            if code:
                raise RuntimeError(f"{name} failed with code {code}: {_failure_reason(log)}")
        finally:
            self._network.remove(name)
            worker.clean()

    # The API server's interface (api.runtime.Runtime).

    def spawn(
        self, namespace: str, pod: str, argv: list[str], *, stdin: bool, tty: bool, container: str = ""
    ) -> subprocess.Popen[bytes]:
        """Start a command in a pod; raise if the container is not running or lacks the program."""
        worker = self._workers.get((namespace, pod))
        if worker is not None and worker.is_native(container):
            raise CommandNotFoundError(argv[0])
        if worker is not None and not worker.runs(container):
            raise ContainerNotRunningError(pod)
        running = self._running_container(namespace, pod)
        path = running.container.environment()["PATH"]
        # Every container has /usr, so without it the container's root is not in place.
        if not has_program(running.pid, "/usr", path):
            raise ContainerNotRunningError(pod)
        if not has_program(running.pid, argv[0], path):
            raise CommandNotFoundError(argv[0])
        return running.spawn(argv, stdin=stdin, merge=tty)

    async def dial(self, namespace: str, pod: str, port: int) -> socket.socket:
        """Connect to a port of a pod, as a kubelet does: in the pod's network, to its localhost."""
        path = Network.path(self._running_container(namespace, pod).container.pod)

        def connect() -> socket.socket:
            enter(path)
            return socket.create_connection(("127.0.0.1", port), timeout=_DIAL_TIMEOUT)

        return await asyncio.get_running_loop().run_in_executor(WANDERERS, connect)

    def log_file(self, namespace: str, pod: str, *, previous: bool, container: str = "") -> Path | None:
        """Return a container's log file; None if it never ran. No name means the first container."""
        worker = self._workers.get((namespace, pod))
        return worker.log_file(previous=previous, container=container) if worker else None

    def writes(self, namespace: str, pod: str, log: Path) -> bool:
        """Return whether the container that writes this log still runs."""
        worker = self._workers.get((namespace, pod))
        if worker is None or worker.running is None:
            return False
        return worker.log_file(previous=False, container=worker.current) == log

    def log_clock(self, namespace: str, pod: str, log: Path) -> LogClock:
        """Return the clock that records when each part of a log was written."""
        return self.worker(namespace, pod).clock(log)

    def adopt(self, process: subprocess.Popen[bytes], held: list[IO[bytes]]) -> None:
        """Keep a process's pipes open and unread until it ends, and reap it."""

        def reap() -> None:
            process.wait()
            for pipe in held:
                pipe.close()

        if process.poll() is not None:
            reap()
            return
        threading.Thread(target=reap, daemon=True).start()

    # The control interface (api.admin.Hands).

    async def stop(self, namespace: str, pod: str, *, gentle: bool = False) -> None:
        """Stop the container, gracefully if `gentle`, and keep it stopped."""
        self.worker(namespace, pod).hold(gentle=gentle)
        await self._wait_until(namespace, pod, running=False)

    async def start(self, namespace: str, pod: str) -> None:
        """Let the container start again."""
        self.worker(namespace, pod).release()
        await self._wait_until(namespace, pod, running=True)

    async def kill(self, namespace: str, pod: str) -> None:
        """Kill -9 the container."""
        worker = self.worker(namespace, pod)
        running = worker.running
        worker.kill()
        if running:
            await running.wait()

    def processes(self, namespace: str, pod: str) -> list[str]:
        """Return the command lines of all processes in the pod."""
        running = self.worker(namespace, pod).running
        return running.processes() if running else []

    def fill(self, namespace: str, pod: str, leave: int) -> int:
        """Fill a pod's volume until `leave` bytes are free; a negative value removes the filler."""
        for volume in self._store.get(PODS, namespace, pod)["spec"]["volumes"]:
            claim = volume.get("persistentVolumeClaim")
            if claim:
                return self._volumes.fill(namespace, claim["claimName"], leave)
        return 0

    # Pod lifecycle.

    def _running_container(self, namespace: str, pod: str) -> RunningContainer:
        worker = self._workers.get((namespace, pod))
        if worker is None or worker.running is None or not worker.running.alive():
            raise ContainerNotRunningError(pod)
        return worker.running

    async def _wait_until(self, namespace: str, pod: str, *, running: bool) -> None:
        """Wait up to 10 seconds until the pod's container is running, or stopped if `running` is False."""
        for _ in range(500):
            worker = self._workers.get((namespace, pod))
            if worker is None or (worker.running is not None) is running:
                return
            await asyncio.sleep(0.02)

    def _on_change(self, event: Event) -> None:
        """Start a pod when it is assigned to a node, and stop it when it is deleted."""
        if event.resource is not PODS:
            return
        was_scheduled = bool(event.before and event.before["spec"].get("nodeName"))
        if event.after and event.after["spec"].get("nodeName") and not was_scheduled:
            self._run_in_background(self._run_pod(event.after))
        elif event.after and "deletionTimestamp" in event.after["metadata"]:
            meta = event.after["metadata"]
            worker = self._workers.get((meta["namespace"], meta["name"]))
            was_terminating = event.before and "deletionTimestamp" in event.before["metadata"]
            grace = meta.get("deletionGracePeriodSeconds", 30)
            if worker is None:
                self._assigned.discard((meta["namespace"], meta["name"]))
                self._finish_deletion_soon(meta)
            elif not was_terminating or grace == 0:
                self._run_in_background(self._terminate_pod(worker, grace))
        elif event.before and event.after is None:
            meta = event.before["metadata"]
            worker = self._workers.get((meta["namespace"], meta["name"]))
            if worker is not None and worker.uid == meta["uid"]:
                # Force deletion removed the object first; now kill its processes.
                self._run_in_background(self._terminate_pod(worker, 0))

    def _run_in_background(self, work: Any) -> None:
        """Run a coroutine as a task, keeping a reference so that it is not garbage-collected."""
        task: asyncio.Task[None] = asyncio.get_running_loop().create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _finish_deletion_soon(self, meta: Object) -> None:
        """End the grace period of a pod without a worker, once the store's current change is done."""
        ended = self._store.ended
        asyncio.get_running_loop().call_soon(ended, PODS, meta["namespace"], meta["name"])

    async def _run_pod(self, pod: Object) -> None:
        """Wait for a pod's image, volumes and configuration, then run it. Give up if it is deleted first."""
        meta = pod["metadata"]
        key = (meta["namespace"], meta["name"])
        self._assigned.add(key)
        while key in self._workers:  # noqa: ASYNC110 - no per-pod event to wait on
            # An earlier pod of this name is still terminating.
            await asyncio.sleep(_HANDOVER_POLL_SECONDS)
        image = await self._wait_for_image(pod, key)
        if image is None or not await self._wait_for_volumes(pod, key):
            return
        address = self._network.add(meta["name"])
        folder = self._folder / f"{key[0]}_{key[1]}"
        worker = self._new_worker(pod, image, address, folder)
        while key in self._assigned:
            try:
                worker.prepare()
                worker.container()
                break
            except contents.MissingError as error:
                self._report_waiting(pod, "CreateContainerConfigError", str(error), "Failed")
                await asyncio.sleep(_RETRY_SECONDS)
        else:
            return
        worker.set_hosts(self._hosts)
        self._workers[key] = worker
        await worker.run()

    def _new_worker(self, pod: Object, image: Image, address: str, folder: Path) -> PodWorker:
        store, volumes = self._store, self._volumes
        return PodWorker(
            pod,
            image,
            address,
            folder,
            store=store,
            volumes=volumes,
            scale=self._scale,
            issue=self.issue,
            programs=self._programs,
            hurried=lambda: self.hurried,
        )

    async def _wait_for_image(self, pod: Object, key: Key) -> Image | None:
        """Wait until the pod's image is known, and return it; None if the pod is deleted first."""
        name = pod["spec"]["containers"][0]["image"]
        while key in self._assigned:
            path = next((image.path for image in self._images.values()), ())
            image = self._images.get(name) or images.generic(pod, path, self.brought)
            if image:
                return image
            self._report_waiting(pod, "ErrImagePull", f'failed to pull image "{name}": not found', "Failed")
            await asyncio.sleep(_RETRY_SECONDS)
        return None

    async def _wait_for_volumes(self, pod: Object, key: Key) -> bool:
        """Wait until all of a pod's volumes can be mounted; False if the pod is deleted first."""
        while key in self._assigned:
            obstacle = attach.obstacle(self._store, self._volumes, pod)
            if obstacle is None:
                return True
            self._report_waiting(pod, "ContainerCreating", obstacle.message, obstacle.reason)
            await asyncio.sleep(_RETRY_SECONDS)
        return False

    def _report_waiting(self, pod: Object, waiting: str, message: str, reason: str) -> None:
        """Report why a pod's container cannot be created yet."""
        attach.refuse(self._store, pod, waiting, message, reason)

    async def _terminate_pod(self, worker: PodWorker, grace: float) -> None:
        """Stop a pod within `grace` seconds, free its network and files, and complete its deletion.

        A newer pod with the same name is left alone.
        """
        key = (worker.namespace, worker.name)
        await worker.end(grace)
        if self._workers.get(key) is not worker:
            return
        del self._workers[key]
        with contextlib.suppress(RuntimeError):
            self._network.remove(worker.name)
        worker.clean()
        stored = self._store.find(PODS, *key)
        if stored is not None and stored["metadata"]["uid"] == worker.uid:
            self._assigned.discard(key)
            self._store.ended(PODS, *key)
        self._release_unused_pvcs(worker.namespace)

    def _release_unused_pvcs(self, namespace: str) -> None:
        """Remove the terminating PVCs that no pod uses any more, and their volumes."""
        used: set[str] = set()
        for pod in self._store.listing(PODS, namespace):
            used.update(attach.claims_of(pod))
        for claim in self._store.listing(CLAIMS, namespace):
            name = claim["metadata"]["name"]
            if "deletionTimestamp" in claim["metadata"] and name not in used:
                self._store.finish(CLAIMS, namespace, name)
                self._volumes.release(namespace, name)


def _failure_reason(log: Path) -> str:
    """Return the log line that best explains a failure: the first error, or else the last line."""
    lines = log.read_text(encoding="utf-8", errors="replace").strip().splitlines() or ["it said nothing"]
    for line in lines:
        if any(word in line for word in ("No space", "PANIC", "FATAL", "error:")):
            return line
    return lines[-1]
