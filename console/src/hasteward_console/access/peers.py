"""Find the Unix user at the other end of a local connection.

Browsers send a cookie to every port of a host, so another user's server on localhost can receive ours. A
session therefore serves only the Unix user whose program has opened it.
"""

from __future__ import annotations

import socket
import struct
import sys
from ipaddress import ip_address

from starlette.requests import Request

#: see sock_diag(7)
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST = 4, 20, 1
_ALL_STATES, _NO_COOKIE = 0xFFFFFFFF, b"\xff" * 8
#: struct nlmsghdr: length, type, flags, sequence number, port
_HEADER = struct.Struct("=IHHII")
#: struct inet_diag_msg, of which only the uid and the inode are read
_ANSWER = struct.Struct("=64xII")


def peer_uid(request: Request) -> int | None:
    """Return the uid that owns the client's socket; None if that is on another machine, or unknown."""
    server = request.scope.get("server")
    if sys.platform != "linux" or not (request.client and server):
        return None
    try:
        query = _query(request.client, server)
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(
                _HEADER.pack(_HEADER.size + len(query), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, 0, 0) + query
            )
            answer = kernel.recv(4096)
    except OSError, ValueError:
        return None
    if _HEADER.unpack_from(answer)[1] != _SOCK_DIAG_BY_FAMILY:
        return None
    uid, inode = _ANSWER.unpack_from(answer, _HEADER.size)
    # A socket that its program has closed has no inode, and passes for root's.
    return int(uid) if inode else None


def _query(client: tuple[str, int], server: tuple[str, int]) -> bytes:
    """Return the struct inet_diag_req_v2 that asks for the client's end of a TCP connection."""
    addresses = [ip_address(host) for host, _ in (client, server)]
    family = socket.AF_INET if addresses[0].version == 4 else socket.AF_INET6  # noqa: PLR2004 - IPv4
    return b"".join(
        [
            struct.pack("=BBxxI", family, socket.IPPROTO_TCP, _ALL_STATES),
            struct.pack("!HH", client[1], server[1]),
            *(address.packed.ljust(16, b"\0") for address in addresses),
            bytes(4),  # any interface
            _NO_COOKIE,
        ]
    )
