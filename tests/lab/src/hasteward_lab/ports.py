"""TCP ports for servers that bind their port themselves, some time after it was chosen."""

from __future__ import annotations

import errno
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack

#: Linux gives ports from 32768 on to outgoing connections and to ``bind(0)``. Odd ports and those from 20000
#: on are left out, because OpenBao also listens on its port plus 1, and SeaweedFS on its port plus 10000.
_PORTS = range(12_000, 20_000, 2)
#: Each reservation keeps a file descriptor open, so it covers many ports.
_BLOCK_SIZE = 25


def free_port() -> int:
    """A port that nobody listens on, and that no other caller on this host gets while this process lives."""
    with _lock:
        for port in _reserved:
            with socket.socket() as probe:
                if _try_bind(probe, ("", port)):
                    return port
    raise OSError(errno.EADDRINUSE, "all ports for tests are in use")


def _reserve_ports() -> Iterator[int]:
    """Reserve block after block by an abstract socket, which the kernel releases when the process ends."""
    with ExitStack() as reservations:
        for start in range(0, len(_PORTS), _BLOCK_SIZE):
            block = _PORTS[start : start + _BLOCK_SIZE]
            reservation = reservations.enter_context(socket.socket(socket.AF_UNIX))
            if _try_bind(reservation, f"\0hasteward-test-ports-{block.start}"):
                yield from block


def _try_bind(unbound: socket.socket, address: str | tuple[str, int]) -> bool:
    try:
        unbound.bind(address)
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        return False
    return True


_lock = threading.Lock()
_reserved = _reserve_ports()
