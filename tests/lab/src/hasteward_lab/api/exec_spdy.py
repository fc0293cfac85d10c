"""`pods/exec` over SPDY: one stream for each pipe and one for the status."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
from typing import IO, TYPE_CHECKING

from hasteward_lab.api.messages import exit_status
from hasteward_lab.waiting import ended, ready

if TYPE_CHECKING:
    import subprocess

    from hasteward_lab.api.runtime import Runtime
    from hasteward_lab.api.store import Object
    from hasteward_lab.api.tunnel import Stream, Tunnel

UPGRADE = "spdy/3.1"
PROTOCOL = "v4.channel.k8s.io"
_READ_SIZE = 64 << 10
_OPEN_TIMEOUT = 10.0


class Session:
    """One exec session. Faults are not injected here, only over WebSockets."""

    def __init__(self, tunnel: Tunnel, wanted: set[str]) -> None:
        self._tunnel = tunnel
        self._wanted = {*wanted, "error"}
        self._streams: dict[str, Stream] = {}

    async def refuse(self, status: Object) -> None:
        """Send the status of a command that could not be started."""
        if await self._wait_for_streams():
            await self._finish(status)

    async def run(self, process: subprocess.Popen[bytes], runtime: Runtime) -> None:
        """Relay the streams until the process exits or the client disconnects."""
        if await self._wait_for_streams():
            await self._relay(process)
        _close(process.stdin)
        runtime.adopt(process, [pipe for pipe in (process.stdout, process.stderr) if pipe])

    async def _wait_for_streams(self) -> bool:
        """Wait until the client has opened all requested streams; False on timeout or disconnect."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_OPEN_TIMEOUT):
                while not self._wanted <= set(self._streams):
                    stream = await self._tunnel.opened.get()
                    if stream is None:
                        return False
                    self._streams[stream.kind] = stream
        return self._wanted <= set(self._streams)

    async def _relay(self, process: subprocess.Popen[bytes]) -> None:
        """Relay input and output, and send the exit status unless the client disconnects first."""
        loop = asyncio.get_running_loop()
        stdin_task = loop.create_task(self._relay_stdin(process.stdin))
        output_task = loop.create_task(self._relay_output(process))
        disconnect_task = loop.create_task(self._tunnel.gone.wait())
        await asyncio.wait({output_task, disconnect_task}, return_when=asyncio.FIRST_COMPLETED)
        if output_task.done():
            stdin_task.cancel()
            await self._finish(exit_status(process.returncode))
        for task in (output_task, disconnect_task):
            task.cancel()
        # Deliver the input received before the client disconnected, then a normal EOF.
        await asyncio.gather(output_task, disconnect_task, stdin_task, return_exceptions=True)

    async def _relay_output(self, process: subprocess.Popen[bytes]) -> None:
        """Relay stdout and stderr until EOF, then wait for the process to exit."""
        pipes = {"stdout": process.stdout, "stderr": process.stderr}
        pumps = [self._pump(pipe, self._streams[name]) for name, pipe in pipes.items() if pipe]
        await asyncio.gather(*pumps)
        await ended(process)

    async def _pump(self, pipe: IO[bytes], stream: Stream) -> None:
        """Copy an output pipe of the process to the client's stream until EOF."""
        descriptor = pipe.fileno()
        os.set_blocking(descriptor, False)
        while True:
            await ready(descriptor, write=False)
            data = os.read(descriptor, _READ_SIZE)
            if not data:
                return
            await stream.write(data)

    async def _relay_stdin(self, pipe: IO[bytes] | None) -> None:
        """Copy the client's stdin stream to the process, and close the pipe at EOF."""
        if pipe is None or "stdin" not in self._streams:
            return
        descriptor = pipe.fileno()
        os.set_blocking(descriptor, False)
        try:
            while view := memoryview(await self._streams["stdin"].read()):
                while view:
                    await ready(descriptor, write=True)
                    view = view[os.write(descriptor, view) :]
        except BrokenPipeError:
            return
        _close(pipe)

    async def _finish(self, status: Object) -> None:
        """Send the exit status on the error stream, and close all streams."""
        await self._streams["error"].write(json.dumps(status).encode())
        for stream in self._streams.values():
            await stream.close()


def _close(pipe: IO[bytes] | None) -> None:
    if pipe and not pipe.closed:
        with contextlib.suppress(OSError):
            pipe.close()
