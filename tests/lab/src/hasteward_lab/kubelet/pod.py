"""Runs one pod: starts, probes, restarts with back-off, holds and stops its container."""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import signal
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hasteward_lab.api import events
from hasteward_lab.api.resources import PODS
from hasteward_lab.kubelet import contents, images
from hasteward_lab.kubelet.attach import claim_of
from hasteward_lab.kubelet.container import RunningContainer
from hasteward_lab.kubelet.logclock import LogClock
from hasteward_lab.kubelet.native import Native, Place, Program
from hasteward_lab.kubelet.network import Network
from hasteward_lab.kubelet.probes import Prober
from hasteward_lab.kubelet.sandbox import Container, Image, Mount, write_etc
from hasteward_lab.kubelet.status import ContainerState, back_off, pod_status
from hasteward_lab.waking import woken

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.volumes import Volumes

Object = dict[str, Any]

_BACK_OFF_RESET_SECONDS = 600.0
# The exit code that a container runtime reports when a container fails to start.
_NOT_STARTED = 128
# The maximum size of a termination message; half of it if it is taken from the log.
_MAX_MESSAGE_SIZE = 4096


class PodWorker:
    """Keeps one pod running as its object says."""

    def __init__(
        self,
        pod: Object,
        image: Image,
        address: str,
        folder: Path,
        *,
        store: Store,
        volumes: Volumes,
        scale: float,
        issue: contents.Issue,
        programs: Mapping[str, Program],
        hurried: Callable[[], bool],
    ) -> None:
        self.namespace: str = pod["metadata"]["namespace"]
        self.name: str = pod["metadata"]["name"]
        self.uid: str = pod["metadata"]["uid"]
        self.folder = folder
        self.address = address
        self.running: RunningContainer | None = None
        self._pod = pod
        self._spec: Object = pod["spec"]
        self._clocks: dict[Path, LogClock] = {}
        # The final phase, once the pod has terminated.
        self.over = ""
        self._image = image
        self._store = store
        self._volumes = volumes
        self._scale = scale
        self._issue_token = issue
        main_container = self._spec["containers"][0]
        self._state = ContainerState(main_container["name"], main_container["image"])
        self._programs = programs
        self._hurried = hurried
        # Init containers of the pod's own image are real processes; those of other images are `Native`.
        self._init_states = {
            init["name"]: ContainerState(init["name"], init["image"])
            for init in self._spec.get("initContainers") or []
            if init["image"] == main_container["image"] and init["image"] not in programs
        }
        #: the name of the container that `running` belongs to
        self.current: str = main_container["name"]
        self._native_inits: list[Native] = []
        self._sidecars: list[Native] = []
        self._tasks: set[asyncio.Task[None]] = set()
        self._held = False
        self._ending = False
        self._wake = asyncio.Event()

    def container(self, argv: tuple[str, ...] | None = None) -> Container:
        """Build the current container from the pod spec, optionally with a different command."""
        spec = self._current_spec
        env = contents.environment(self._store, self._pod, spec, self.address)
        return Container(
            pod=self.name,
            image=self._image,
            argv=argv or _argv(spec, self._image, env),
            env=env,
            mounts=tuple(self._mounts(spec)),
            etc=self.folder / "etc",
            message=Mount(self._message_file, spec.get("terminationMessagePath") or "/dev/termination-log"),
        )

    @property
    def _current_spec(self) -> Object:
        """The spec of the current container."""
        specs: list[Object] = [*self._spec["containers"], *(self._spec.get("initContainers") or [])]
        return next(spec for spec in specs if spec["name"] == self.current)

    def runs(self, container: str) -> bool:
        """Return whether `container` belongs to the pod's current stage: an init container, or the main run.

        An empty name means the pod's first container.
        """
        if container in self._init_states:
            return container == self.current
        return self.current == self._state.name

    @property
    def _message_file(self) -> Path:
        return self.folder / "termination-log"

    def _termination_message(self, code: int) -> str:
        """Return the termination message of the container that exited with `code`.

        If it failed without writing one, the policy FallbackToLogsOnError uses the tail of its log.
        """
        message = self._message_file.read_text(encoding="utf-8", errors="replace")[:_MAX_MESSAGE_SIZE]
        policy = self._current_spec.get("terminationMessagePolicy")
        log = self.log_file(previous=False, container=self.current)
        if message or not code or policy != "FallbackToLogsOnError" or log is None:
            return message
        return log.read_text(encoding="utf-8", errors="replace")[-_MAX_MESSAGE_SIZE // 2 :]

    def set_hosts(self, hosts: Mapping[str, str]) -> None:
        """Rewrite /etc/hosts in place, because it is bind-mounted into the running container."""
        lines = ["127.0.0.1 localhost", f"{self.address} {self.name}"]
        if subdomain := self._spec.get("subdomain"):  # a pod knows its own full name without DNS
            lines.append(f"{self.address} {self.name}.{subdomain}.{self.namespace}.svc.cluster.local")
        lines += [f"{address} {name}" for name, address in sorted(hosts.items())]
        path = self.folder / "etc/hosts"
        text = "\n".join(lines) + "\n"
        if path.read_text(encoding="ascii") != text:
            path.write_text(text, encoding="ascii")

    def prepare(self) -> None:
        """Create the pod's /etc, local volumes and in-process containers; they last as long as the pod."""
        write_etc(self.folder / "etc", self._image, self.name)
        scratch = self.folder / "scratch"
        for name in ("controller/run", "controller/tmp", "controller/log", "run"):
            (scratch / name).mkdir(parents=True, exist_ok=True)
        (self.folder / "logs").mkdir(exist_ok=True)
        self._message_file.touch()
        self._image.prepare(self._pod, scratch)
        for volume in self._spec.get("volumes", []):
            contents.fill(self._store, self._pod, volume, scratch / volume["name"], self._issue_token)
        self._native_inits = self._natives(self._spec.get("initContainers") or [])
        self._sidecars = self._natives(self._spec["containers"][1:])

    def _natives(self, specs: list[Object]) -> list[Native]:
        """Create an in-process container for each spec whose image has a registered program."""
        known = [spec for spec in specs if spec["image"] in self._programs]
        return [Native(spec, self._programs[spec["image"]], self._place(spec)) for spec in known]

    def _place(self, container: Object) -> Place:
        """Describe the network, volumes, environment and log of an in-process container."""
        return Place(
            pod=self._pod,
            address=self.address,
            network=Network.path(self.name),
            mounts={mount.target: mount.source for mount in self._mounts(container)},
            env=contents.environment(self._store, self._pod, container, self.address),
            log=self.folder / f"logs/{container['name']}.log",
            args=tuple(container.get("args", [])),
        )

    def log_file(self, *, previous: bool, container: str = "") -> Path | None:
        """Return the log of a container's current or `previous` run; None if there is no such log.

        An empty name means the pod's first container.
        """
        for native in (*self._native_inits, *self._sidecars):
            if container == native.state.name:
                return native.log if native.log.exists() and not previous else None
        # During back-off, the current and the previous log are the same.
        state = self._init_states.get(container, self._state)
        number = state.starts
        if previous and "running" in state.state:
            number -= 1
        path = self._log_of_start(state, number)
        return path if number > 0 and path.exists() else None

    def _log_of_start(self, state: ContainerState, number: int) -> Path:
        """Return the log path for a container's run with this number, counted from 1."""
        prefix = "" if state is self._state else f"{state.name}-"
        return self.folder / f"logs/{prefix}{number}.log"

    def is_native(self, container: str) -> bool:
        """Return whether a container runs in-process, and so does not support exec."""
        return any(native.state.name == container for native in (*self._native_inits, *self._sidecars))

    def clock(self, log: Path) -> LogClock:
        """Return the clock that records when each part of a log was written."""
        return self._clocks.setdefault(log, LogClock(log))

    async def run(self) -> None:
        """Run the init containers, then keep the others running until the pod ends."""
        try:
            await self._prepare_natives()
            for state in self._init_states.values():
                self._state.state = {"waiting": {"reason": "PodInitializing"}}
                await self._keep_running(state)
            await self._keep_running(self._state)
        finally:
            for task in self._tasks:
                task.cancel()

    async def _prepare_natives(self) -> None:
        """Run the in-process init containers one after another, then start the in-process sidecars."""
        loop = asyncio.get_running_loop()
        for native in self._native_inits:
            self._state.state = {"waiting": {"reason": "PodInitializing"}}
            task = loop.create_task(native.prepare(self._publish_status))
            self._tasks.add(task)
            await asyncio.wait([task])
            if self._is_ending():
                return
        self._tasks = {loop.create_task(native.serve(self._publish_status)) for native in self._sidecars}

    async def _keep_running(self, state: ContainerState) -> None:
        """Restart a container as the pod's policy says; an init container only until it succeeds."""
        self.current = state.name
        while not self._ending and not self.over:
            if self._held:
                state.waiting(300, self.name, self.namespace)
                self._publish_status()
                await self._pause(None)
                continue
            began = time.monotonic()
            code = await self._run_once(state)
            if self._is_ending():
                break
            if time.monotonic() - began > _BACK_OFF_RESET_SECONDS * self._scale:
                state.restarts = 0
            state.ended(code, self._termination_message(code))
            if code == 0 and state.name in self._init_states:
                state.ready = True
                self._publish_status()
                return
            self.over = _final_phase(self._spec.get("restartPolicy", "Always"), code)
            self._publish_status()
            if self.over:
                return
            wait = back_off(state.restarts + 1)
            if wait and not self._held:
                state.waiting(wait, self.name, self.namespace)
                self._publish_status()
                await self._pause(wait * self._scale)
            state.restarts += 1

    def _is_ending(self) -> bool:
        return self._ending

    async def end(self, grace: float) -> None:
        """Stop the container gracefully, and kill it after `grace` seconds."""
        self._ending = True
        self._wake.set()
        running = self.running
        if running is None:
            for task in self._tasks:
                task.cancel()
            return
        if grace > 0:
            running.signal(signal.SIGTERM)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(running.wait(), grace * self._scale)
        running.kill()
        await running.wait()

    def hold(self, *, gentle: bool = False) -> None:
        """Kill the container, or send SIGTERM if `gentle`, and keep it stopped."""
        self._held = True
        if self.running and gentle:
            self.running.signal(signal.SIGTERM)
        elif self.running:
            self.running.kill()

    def release(self) -> None:
        """Let the container start again, at once."""
        self._held = False
        self._wake.set()

    def kill(self) -> None:
        """Kill the container; what follows is the kubelet's usual restart."""
        if self.running:
            self.running.kill()

    def clean(self) -> None:
        """Remove the pod's own files."""
        shutil.rmtree(self.folder, ignore_errors=True)

    async def _pause(self, seconds: float | None) -> None:
        """Sleep until `release` or `end` is called, at most for `seconds` (None: without limit)."""
        self._wake.clear()
        await woken(self._wake, seconds)

    async def _run_once(self, state: ContainerState) -> int:
        """Run the current container with its probes and log timestamps, and return its exit code."""
        self._message_file.write_text("", encoding="utf-8")
        path = self._log_of_start(state, state.starts + 1)
        with path.open("ab") as log:
            try:
                running = await RunningContainer.start(self.container(), log)
            except RuntimeError:
                state.started()
                return _NOT_STARTED
        self.running = running
        state.starting = "startupProbe" in self._current_spec
        state.started()
        self._publish_status()
        loop = asyncio.get_running_loop()
        monitors = [loop.create_task(self.clock(path).follow())]
        if state is self._state:
            monitors.append(loop.create_task(self._probe(running)))
        try:
            return await running.wait()
        finally:
            for task in monitors:
                task.cancel()
            self.clock(path).mark()
            running.kill()
            self.running = None

    async def _probe(self, running: RunningContainer) -> None:
        """Keep the container's readiness up to date, and stop it when its startup or liveness probe fails."""

        def set_ready(value: bool) -> None:
            self._state.starting = False
            self._state.ready = value
            self._publish_status()

        def record_event(kind: str, reason: str, message: str) -> None:
            events.record(self._store, self._pod, kind, reason, message, component="kubelet")

        container = self._spec["containers"][0]
        network = Network.path(self.name)
        prober = Prober(container, running, network, self._scale, record_event, hurried=self._hurried)
        await prober.follow(set_ready)
        running.signal(signal.SIGTERM)
        grace = float(self._spec.get("terminationGracePeriodSeconds", 30))
        await asyncio.sleep(grace * self._scale)
        running.kill()

    def _publish_status(self) -> None:
        """Write the states of all containers to the pod's status in the store."""

        def change(pod: Object) -> None:
            states = [self._state, *(native.state for native in self._sidecars)]
            init_states = [native.state for native in self._native_inits] + list(self._init_states.values())
            pod["status"] = pod_status(pod, states, self.address, self.over, init_states)

        self._store.modify(PODS, self.namespace, self.name, change)

    def _mounts(self, container: Object) -> list[Mount]:
        """Resolve a container's volumeMounts to host paths. An emptyDir in memory is skipped."""
        volumes = {volume["name"]: volume for volume in self._spec.get("volumes", [])}
        mounts = []
        for mount in container.get("volumeMounts", []):
            claim = claim_of(self.name, volumes[mount["name"]])
            if claim:
                source = self._volumes.path(self.namespace, claim)
            elif volumes[mount["name"]].get("emptyDir", {}).get("medium") == "Memory":
                continue
            else:
                source = self._local_volume_path(volumes[mount["name"]], mount)
            if claim and mount.get("subPath"):
                source /= mount["subPath"]
                source.mkdir(parents=True, exist_ok=True)
            mounts.append(Mount(source, mount["mountPath"], bool(mount.get("readOnly"))))
        return mounts

    def _local_volume_path(self, volume: Object, mount: Object) -> Path:
        """Return the host path of a pod-local volume. An emptyDir is keyed by its subPath, if any."""
        if {"secret", "configMap", "projected"} & set(volume):
            return self.folder / "scratch" / str(volume["name"]) / str(mount.get("subPath", ""))
        source = self.folder / "scratch" / str(mount.get("subPath", mount["name"]))
        source.mkdir(parents=True, exist_ok=True)
        return source


def _argv(container: Object, image: Image, env: Mapping[str, str]) -> tuple[str, ...]:
    """Return a container's command line with `$(NAME)` references expanded."""
    return tuple(contents.expanded(word, env) for word in _command_line(container, image))


def _command_line(container: Object, image: Image) -> tuple[str, ...]:
    """Return a container's command and arguments; without a command, the image's default is used."""
    args = container.get("args", [])
    if container.get("command"):
        return (*container["command"], *args)
    if image.entrypoint:
        return (*image.entrypoint, *args)
    default_command = images.known(container["image"]) or ()
    if args and default_command in {("sh",), ("bash",)}:
        # The arguments replace a default shell instead of being passed to it.
        default_command = ()
    return (*container.get("command", default_command), *args)


def _final_phase(policy: str, code: int) -> str:
    """Return the phase of a pod whose container exited with `code`; "" if the policy restarts it."""
    if policy == "Always" or (policy == "OnFailure" and code):
        return ""
    return "Failed" if code else "Succeeded"
