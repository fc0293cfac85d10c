"""Recognises a PostgreSQL server of this machine that Patroni runs, by its files and without a login."""

from __future__ import annotations

import re
import sys
from dataclasses import replace
from pathlib import Path

from hasteward import LocalCluster

#: Patroni passes its scope on the server's command line, which postmaster.opts records
_SCOPE = re.compile(r'"--cluster_name=([^"]+)"')


def as_patroni_member(server: LocalCluster, socket: Path) -> LocalCluster:
    """If Patroni runs the server, return it with the names that all members share; otherwise unchanged.

    Unrelated clusters often have the same scope, so the namespace ends like the system identifier.
    """
    try:
        lock_lines = Path(f"{socket}.lock").read_text(encoding="utf-8", errors="replace").splitlines()
        data = Path(lock_lines[1])
        if not (data / "patroni.dynamic.json").exists():
            return server
        scope = _SCOPE.search((data / "postmaster.opts").read_text(encoding="utf-8", errors="replace"))
        system_id = int.from_bytes((data / "global/pg_control").read_bytes()[:8], sys.byteorder)
    except (OSError, IndexError):
        return server
    if scope is None:
        return server
    return replace(
        server,
        name=scope[1],
        namespace=f"patroni-{str(system_id)[-6:]}",
        about=f"{server.about}, a member of the Patroni cluster {scope[1]}",
        options={**server.options, "primary_only": True},
    )
