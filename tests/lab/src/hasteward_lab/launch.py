"""Starts and stops a lab's supervisor from outside its namespaces."""

from __future__ import annotations

import contextlib
import json
import os
import secrets
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hasteward_lab import parts, programs
from hasteward_lab.kubeconfig import IDENTITIES, render
from hasteward_lab.kubelet.network import GATEWAY
from hasteward_lab.pki import Authority
from hasteward_lab.state import LabConfig, LabError, LabImage, Process, StateDir, start_time

Say = Callable[[str], None]

_ENDS_WITHIN = 10.0


@dataclass(frozen=True)
class Wish:
    """The requested configuration of a lab."""

    members: int = 3
    namespace: str = "db"
    cluster: str = "pg"
    volume_size: str = "1Gi"
    postgres_bin: str | None = None
    fsync: bool = False
    time_scale: float = 0.1
    level: str = "1.30"
    spec: dict[str, Any] = field(default_factory=dict)
    part: str = "postgres"
    images: tuple[LabImage, ...] = ()
    beside: dict[str, int] = field(default_factory=dict)


def up(state: StateDir, wish: Wish, say: Say, *, lifeline: int = -1) -> None:
    """Start a lab and return when all its members are ready; on failure nothing is left.

    `lifeline` is the read end of a pipe: the lab stops when the pipe closes. With -1 it runs until `down`.
    """
    programs.check()
    for part in (wish.part, *wish.beside):
        parts.kind(part)  # raises LabError for an unknown part
    binaries = programs.postgres_bin(wish.postgres_bin) if "postgres" in {wish.part, *wish.beside} else ""
    if not 1 <= wish.members <= 9:
        raise LabError("a lab has 1 to 9 members")
    state.create()
    try:
        with socket.create_server(("127.0.0.1", 0), backlog=128) as listening:
            _write_files(state, wish, binaries, listening.getsockname()[1])
            _start_supervisor(state, listening.fileno(), lifeline, say)
    except BaseException:
        down(state)
        raise


def _write_files(state: StateDir, wish: Wish, binaries: str, port: int) -> None:
    """Write a new lab's certificates, configuration and kubeconfig into its folder."""
    authority = Authority(f"hasteward-lab-{state.name}")
    service_names = [
        f"kubernetes{suffix}" for suffix in ("", ".default", ".default.svc", ".default.svc.cluster.local")
    ]
    server = authority.issue("kube-apiserver", ("127.0.0.1", "localhost", GATEWAY, *service_names))
    state.write("ca.crt", authority.pair.certificate)
    state.write("api.crt", server.certificate)
    state.write("api.key", server.key)
    tokens = {identity: secrets.token_urlsafe(24) for identity in IDENTITIES}
    config = LabConfig(
        name=state.name,
        namespace=wish.namespace,
        cluster=wish.cluster,
        members=wish.members,
        volume_size=wish.volume_size,
        postgres_bin=binaries,
        fsync=wish.fsync,
        time_scale=wish.time_scale,
        level=wish.level,
        spec=wish.spec,
        part=wish.part,
        images=wish.images,
        beside=wish.beside,
        port=port,
        tokens=tokens,
        lab_token=secrets.token_urlsafe(24),
    )
    state.save_config(config)
    client = authority.issue("lab-certificate", groups=("system:masters",))
    text = render(f"lab-{state.name}", port, authority.pair.certificate, tokens, wish.namespace, client)
    state.write("kubeconfig", text)


def _start_supervisor(state: StateDir, listening: int, lifeline: int, say: Say) -> None:
    """Start the supervisor and pass its progress to `say` until it is ready; raise LabError if it fails.

    The supervisor inherits the file descriptors `listening` (the API's socket) and `lifeline` (-1 for none).
    """
    reading, writing = os.pipe()
    inherited = [descriptor for descriptor in (listening, writing, lifeline) if descriptor >= 0]
    module = [sys.executable, "-m", "hasteward_lab.supervisor"]
    argv = [*programs.unshare(), "--", *module, str(state.root), str(listening), str(writing), str(lifeline)]
    try:
        with state.log.open("ab") as log:
            process = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                pass_fds=inherited,
                cwd="/",
                start_new_session=True,
            )
    finally:
        os.close(writing)
    # The lab outlives this process on purpose; `down` finds it by PID and start time.
    process.returncode = 0
    state.save_process(Process(process.pid, start_time(process.pid) or ""))
    with os.fdopen(reading, encoding="utf-8") as lines:
        for line in lines:
            progress = json.loads(line)
            if progress.get("ready"):
                return
            if progress.get("failed"):
                raise LabError(f"the lab did not come up: {progress['message']}")
            say(progress["message"])
    tail = state.log.read_text(encoding="utf-8", errors="replace").strip().splitlines()[-1:]
    raise LabError(f"the lab ended while it came up: {' '.join(tail)}")


def down(state: StateDir) -> None:
    """Stop a lab in any state, leaving no process, mount or file behind."""
    process = state.load_process()
    if process and process.alive():
        _kill_supervisor(process)
    with contextlib.suppress(ChildProcessError):
        if process:
            os.waitpid(process.pid, os.WNOHANG)
    state.remove()


def _kill_supervisor(process: Process) -> None:
    """Kill PID 1 of the lab's namespace, and wait until the kernel has killed the rest."""
    path = Path(f"/proc/{process.pid}/task/{process.pid}/children")
    with contextlib.suppress(OSError):
        for child in map(int, path.read_text(encoding="ascii").split()):
            with contextlib.suppress(ProcessLookupError):
                os.kill(child, signal.SIGKILL)
    deadline = time.monotonic() + _ENDS_WITHIN
    while process.alive():
        if time.monotonic() > deadline:
            os.kill(process.pid, signal.SIGKILL)
            return
        with contextlib.suppress(ChildProcessError):
            os.waitpid(process.pid, os.WNOHANG)
        time.sleep(0.02)
