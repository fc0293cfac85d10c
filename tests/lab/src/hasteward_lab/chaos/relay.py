"""Latency and packet loss on a pod's link, in user space.

Many kernels lack the `tc netem` module. So the link is taken off the bridge, and this relay forwards, delays
or drops its frames. Frames keep their offload header (PACKET_VNET_HDR); without it, large segments and those
with offloaded checksums would be dropped.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import socket
from dataclasses import dataclass

from hasteward_lab.kubelet.network import BRIDGE, run

# Linux constants; see packet(7).
_SOL_PACKET = 263
_PACKET_VNET_HDR = 15
_ETH_P_ALL = 0x0003
_PACKET_OUTGOING = 4
# A GSO frame is at most 64 KiB and its headers.
_MAX_FRAME_BYTES = 70_000
_FRAMES_PER_BATCH = 64


@dataclass(frozen=True)
class Weather:
    """The latency and loss of a link, in each direction."""

    latency: float = 0.0
    loss: float = 0.0

    def __post_init__(self) -> None:
        if not 0 <= self.latency <= 60:
            raise ValueError("latency is in seconds, 0 to 60")
        if not 0 <= self.loss <= 1:
            raise ValueError("loss is a fraction, 0 to 1")


def _open_raw_socket(link: str) -> socket.socket:
    """Open a non-blocking raw socket for all frames on a network interface."""
    raw_socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ETH_P_ALL))
    raw_socket.setsockopt(_SOL_PACKET, _PACKET_VNET_HDR, 1)
    raw_socket.bind((link, 0))
    raw_socket.settimeout(0)
    return raw_socket


class Relay:
    """Forwards frames between a pod's link and the bridge until it is closed."""

    def __init__(self, link: str, weather: Weather) -> None:
        self._link = link
        self._relay_link = f"r{link}"
        self.weather = weather
        # A fixed seed makes the losses reproducible.
        self._random = random.Random(0)  # noqa: S311 - not for security
        run("ip", "link", "add", "name", self._relay_link, "type", "veth", "peer", "name", f"s{link}")
        # This end only forwards: it must not answer ARP for the bridge's address.
        run("ip", "link", "set", "dev", self._relay_link, "arp", "off", "up")
        run("ip", "link", "set", "dev", f"s{link}", "master", BRIDGE, "up")
        run("ip", "link", "set", "dev", link, "arp", "off", "nomaster")
        self._pod = _open_raw_socket(link)
        self._bridge = _open_raw_socket(self._relay_link)
        loop = asyncio.get_running_loop()
        loop.add_reader(self._pod, self._forward, self._pod, self._bridge)
        loop.add_reader(self._bridge, self._forward, self._bridge, self._pod)

    def _forward(self, source: socket.socket, target: socket.socket) -> None:
        """Forward a batch of incoming frames to `target`, with the configured loss and latency."""
        loop = asyncio.get_running_loop()
        for _ in range(_FRAMES_PER_BATCH):
            try:
                frame, address = source.recvfrom(_MAX_FRAME_BYTES)
            except OSError:
                return
            packet_type = address[2]
            if packet_type == _PACKET_OUTGOING or self._random.random() < self.weather.loss:
                continue
            loop.call_later(self.weather.latency, self._send, target, frame)

    @staticmethod
    def _send(target: socket.socket, frame: bytes) -> None:
        # A full queue or a link that is down loses frames, as a network does.
        with contextlib.suppress(OSError):
            target.send(frame)

    def close(self) -> None:
        """Put the pod's link back on the bridge."""
        loop = asyncio.get_running_loop()
        for raw_socket in (self._pod, self._bridge):
            loop.remove_reader(raw_socket)
            raw_socket.close()
        for argv in (
            ("link", "del", self._relay_link),
            ("link", "set", "dev", self._link, "arp", "on", "master", BRIDGE),
        ):
            # The pod, and with it the link, may be gone already.
            with contextlib.suppress(RuntimeError):
                run("ip", *argv)
