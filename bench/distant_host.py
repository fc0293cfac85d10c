"""Servers on loopback, such as a real SSH server, behind a relay that delays every packet."""

from __future__ import annotations

import queue
import socket
import socketserver
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from hasteward_lab.ports import free_port

sys.path.append(str(Path(__file__).parents[1] / "tests" / "support"))

from ssh_server import sshd

ROUND_TRIP_SECONDS = 0.03
CLIENT = """
Host distant
  HostName 127.0.0.1
  Port {port}
  HostKeyAlias [127.0.0.1]:{server_port}
  UserKnownHostsFile {folder}/known
  IdentityFile {folder}/key
  BatchMode yes
"""


class Relay(socketserver.ThreadingTCPServer):
    """Passes each connection on to `port`. `round_trip` is in seconds."""

    daemon_threads = True

    def __init__(self, port: int, round_trip: float) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        self.port = port
        self.round_trip = round_trip


class _Connection(socketserver.BaseRequestHandler):
    server: Relay

    def handle(self) -> None:
        # TCP's handshake
        time.sleep(self.server.round_trip)
        delay = self.server.round_trip / 2
        with socket.create_connection(("127.0.0.1", self.server.port)) as upstream:
            answers = threading.Thread(target=_pass_on, args=(upstream, self.request, delay))
            answers.start()
            _pass_on(self.request, upstream, delay)
            answers.join()


def _pass_on(source: socket.socket, target: socket.socket, delay: float) -> None:
    """Copy until the source ends. Reading goes on during the delay, so it does not limit the throughput."""
    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    on_the_way: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

    def receive() -> None:
        with suppress(OSError):
            while data := source.recv(1 << 18):
                on_the_way.put((time.monotonic() + delay, data))
        on_the_way.put((time.monotonic() + delay, b""))

    threading.Thread(target=receive, daemon=True).start()
    with suppress(OSError):
        while True:
            due, data = on_the_way.get()
            time.sleep(max(0, due - time.monotonic()))
            if not data:
                target.shutdown(socket.SHUT_WR)
                return
            target.sendall(data)


@contextmanager
def distant_port(port: int) -> Iterator[int]:
    """Yield a port that leads to this one."""
    with Relay(port, ROUND_TRIP_SECONDS) as relay:
        threading.Thread(target=relay.serve_forever, daemon=True).start()
        try:
            yield relay.server_address[1]
        finally:
            relay.shutdown()


@contextmanager
def distant_host(folder: Path) -> Iterator[str]:
    """Yield the ssh command that leads to this machine. It shares no connections, as by default."""
    folder.mkdir()
    server_port = free_port()
    with sshd(folder, server_port), distant_port(server_port) as port:
        (folder / "client").write_text(CLIENT.format(folder=folder, port=port, server_port=server_port))
        yield f"ssh -F {folder}/client distant"
