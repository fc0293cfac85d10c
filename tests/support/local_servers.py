"""Helpers for tests that start local servers."""

from __future__ import annotations

import socket

#: the system schemas of MariaDB and MySQL
_OWN_SCHEMAS = {"information_schema", "performance_schema", "mysql", "sys"}


def free_port() -> int:
    """A port of 127.0.0.1 that nobody listens on."""
    with socket.socket() as door:
        door.bind(("127.0.0.1", 0))
        return int(door.getsockname()[1])


def of_users(schemas: str) -> list[str]:
    """The output of SHOW DATABASES without the system schemas."""
    return [name for name in schemas.splitlines() if name not in _OWN_SCHEMAS]
