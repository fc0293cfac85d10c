"""Declared tablespaces: a directory on each instance's volume, and CREATE TABLESPACE on the primary."""

from __future__ import annotations

from typing import Any

from . import wire
from .server import Server
from .settings import TABLESPACES


def make_folders(cluster: dict[str, Any]) -> None:
    """Create the tablespace directories. WAL replay needs them on every instance before its server starts."""
    for row in cluster.get("spec", {}).get("tablespaces") or []:
        folder = TABLESPACES / row["name"] / "data"
        if folder.parent.exists():
            folder.mkdir(mode=0o700, exist_ok=True)


def declared(cluster: dict[str, Any]) -> list[dict[str, str]]:
    """Return the `tablespacesStatus` that is expected once all declared tablespaces exist."""
    return [
        {
            "name": row["name"],
            "owner": (row.get("owner") or {}).get("name", "postgres"),
            "state": "reconciled",
        }
        for row in cluster.get("spec", {}).get("tablespaces") or []
    ]


def make(server: Server, rows: list[dict[str, str]]) -> None:
    """Create the missing tablespaces; raise ServerError if the server cannot do so yet."""
    existing = {row[0] for row in server.sql("SELECT spcname FROM pg_tablespace")}
    for row in rows:
        if row["name"] not in existing:
            folder = TABLESPACES / row["name"] / "data"
            with wire.Connection(timeout=30.0) as connection:
                connection.query(
                    f'CREATE TABLESPACE "{row["name"]}" OWNER "{row["owner"]}" LOCATION \'{folder}\''
                )
