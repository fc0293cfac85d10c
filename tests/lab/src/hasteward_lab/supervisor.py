"""The process that runs a lab: the API server and the kubelet, in their own Linux namespaces.

It is PID 1 of its PID namespace, so all of the lab's processes die with it.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import json
import os
import signal
import socket
import ssl
import sys
from pathlib import Path
from typing import Any

from hasteward_lab.state import LabConfig, StateDir

# A real server issues a pod's token for an hour but accepts it for a year.
_YEAR = 365 * 86400


def _reap_for(child: int) -> None:
    """Act as PID 1: reap orphans, and exit when the supervisor child exits."""
    signal.signal(signal.SIGTERM, lambda *_: os.kill(child, signal.SIGTERM))
    while True:
        try:
            pid, status = os.wait()
        except InterruptedError:
            continue
        if pid == child:
            os._exit(os.waitstatus_to_exitcode(status) & 0xFF)


def _mount_private(state: StateDir) -> None:
    """Mount tmpfs on the lab's working folder and on /run, so that their files vanish with this process."""
    from hasteward_lab.kubelet.network import run

    run("mount", "-t", "tmpfs", "-o", "mode=0755", "tmpfs", str(state.world))
    run("mount", "-t", "tmpfs", "-o", "mode=0755", "tmpfs", "/run")


class _Progress:
    """Writes progress lines to the launcher, which may have stopped reading."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor

    def say(self, message: str, **more: Any) -> None:
        line = json.dumps({"message": message, **more}) + "\n"
        with contextlib.suppress(OSError):
            os.write(self._descriptor, line.encode())

    def close(self) -> None:
        os.close(self._descriptor)


async def _serve(state: StateDir, config: LabConfig, listening: int, progress: _Progress) -> None:
    """Start the API server, kubelet and cluster, report readiness, and then run the cluster's operator.

    `listening` is the file descriptor of the API's socket, which the launcher opened on the host.
    """
    from aiohttp import web

    from hasteward_lab import parts
    from hasteward_lab.api import app, outage
    from hasteward_lab.api.auth import bootstrap
    from hasteward_lab.api.context import ApiContext
    from hasteward_lab.api.crd import install
    from hasteward_lab.api.store import Store
    from hasteward_lab.chaos.server import ChaosServer
    from hasteward_lab.controllers.plane import ControlPlane
    from hasteward_lab.kubeconfig import user
    from hasteward_lab.kubelet.kubelet import Kubelet
    from hasteward_lab.kubelet.network import GATEWAY
    from hasteward_lab.kubelet.own_image import own_image
    from hasteward_lab.kubelet.volumes import Volumes

    store = Store()
    volumes = Volumes(state.world / "volumes")
    kubelet = Kubelet(store, volumes, state.world / "pods", config.time_scale)
    kubelet.set_up()
    kubelet.brought = {image.name: image for image in (own_image(), *config.images)}
    bootstrap.install(store, config.namespace, state.ca.read_text(encoding="ascii"))
    install.install_named(store)
    users = {token: user(identity, config.namespace) for identity, token in config.tokens.items()}
    denials_file = os.environ.get("LAB_DENIALS_FILE", "")
    context = ApiContext(store, kubelet, users, config.lab_token, denials_file=denials_file)
    kubelet.issue = lambda namespace, account: context.authenticator.issue(namespace, account, _YEAR, [])[0]
    chaos = ChaosServer(
        store, kubelet, volumes, folder=state.world / "chaos", programs=Path(config.postgres_bin)
    )
    context.extra.update(chaos.endpoints())
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(state.root / "api.crt", state.root / "api.key")
    # Accept client certificates signed by the lab's CA.
    tls.load_verify_locations(state.ca)
    tls.verify_mode = ssl.CERT_OPTIONAL
    ControlPlane(store, kubelet, volumes, context.faults, config.time_scale).start()
    runner = web.AppRunner(app.build(context, kubelet), access_log=None, shutdown_timeout=1.0)
    await runner.setup()
    context.extra["restart"] = outage.endpoint(context, runner)
    await web.SockSite(runner, socket.socket(fileno=listening), ssl_context=tls).start()
    # Listen at the address of the Service `kubernetes`, for pods.
    await web.TCPSite(runner, GATEWAY, 443, ssl_context=tls).start()
    progress.say("the API answers")
    cluster = parts.make(config, store, kubelet, volumes)
    context.extra.update(cluster.endpoints())
    context.webhooks.update(cluster.webhooks())
    await cluster.create(progress.say)
    operator_task = asyncio.create_task(cluster.follow())
    await cluster.settled()
    progress.say("ready", ready=True)
    progress.close()
    await operator_task


async def _exit_with_owner(descriptor: int, state: StateDir) -> None:
    """Remove the lab and exit as soon as the other end of the pipe `descriptor` is closed."""
    from hasteward_lab.kubelet.network import run

    loop = asyncio.get_running_loop()
    gone = asyncio.Event()
    loop.add_reader(descriptor, gone.set)
    await gone.wait()
    # Unmount first, or the folder cannot be removed; the pods die with this process.
    run("umount", "--lazy", str(state.world))
    state.remove()
    os._exit(0)


async def _run(state: StateDir, listening: int, progress: _Progress, lifeline: int) -> None:
    """Serve the lab until it fails or its owner closes the `lifeline` pipe (-1 for none)."""
    config = state.load_config()
    tasks = [asyncio.create_task(_serve(state, config, listening, progress))]
    if lifeline >= 0:
        tasks.append(asyncio.create_task(_exit_with_owner(lifeline, state)))
    done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    for task in done:
        task.result()


def main(argv: list[str]) -> int:
    """Run a lab: STATE-FOLDER LISTENING-FD PROGRESS-FD LIFELINE-FD (-1 for none)."""
    state = StateDir(Path(argv[0]))
    listening, progress_fd, lifeline = (int(text) for text in argv[1:4])
    child = os.fork()
    if child:
        for descriptor in {listening, progress_fd, lifeline} - {-1}:
            os.close(descriptor)
        _reap_for(child)
    progress = _Progress(progress_fd)
    try:
        _mount_private(state)
        # Many short-lived objects, few cycles: collect rarely.
        gc.set_threshold(50_000)
        asyncio.run(_run(state, listening, progress, lifeline))
    except Exception as error:  # the launcher shows it; the log has the traceback
        progress.say(str(error), failed=True)
        raise
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
