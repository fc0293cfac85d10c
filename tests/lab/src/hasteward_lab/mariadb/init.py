"""The init container: writes the member's Galera configuration before its server starts."""

from __future__ import annotations

import asyncio
import re
import shutil
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import PODS
from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.mariadb import config, files, sql
from hasteward_lab.mariadb.kinds import MARIADBS
from hasteward_lab.mariadb.names import CONFIG, DATA, Names, ordinal

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.native import Place
    from hasteward_lab.kubelet.volumes import Volumes

Object = dict[str, Any]

_POLL_INTERVAL = 0.1
_PER_SERVER_FILES = shutil.ignore_patterns(
    "*.pid", "*.sock", "galera.cache", "gvwstate.dat", "ib*tmp*", "ddl_*"
)
_SST_LEFTOVERS = ("wsrep_sst.pid", "sst_in_progress")
_ADDRESS = re.compile(r"^(wsrep_node_address=|wsrep_sst_receive_address=).*$", re.MULTILINE)
_IST = re.compile(r"ist\.recv_addr=[0-9.]+:4568")


class Init:
    """`mariadb-operator init galera`.

    One deviation speeds up the lab's start: joiners get a copy of the first member's data, which avoids a
    state transfer that takes five seconds regardless of size.
    """

    def __init__(self, store: Store, volumes: Volumes) -> None:
        self._store = store
        self._volumes = volumes
        self._seeds_joiners = True

    def born(self) -> None:
        """Stop seeding joiners, now that the lab is up."""
        self._seeds_joiners = False

    async def __call__(self, place: Place) -> None:
        """Write the member's Galera configuration, and remove the leftovers of a state transfer.

        In a new cluster the first member bootstraps, and every other member waits for its predecessor. A
        stale 1-bootstrap.cnf is never removed.
        """
        names = Names(place.env["MARIADB_NAME"], place.namespace)
        data = place.mounts[DATA]
        config_dir = place.mounts[CONFIG]
        mariadb = self._store.find(MARIADBS, names.namespace, names.cluster)
        if mariadb is None or not await place.reaches_api():
            _update_addresses(config_dir / files.GALERA_CNF, place.address)
            place.say("the MariaDB cannot be read: only the addresses were written anew")
            return
        text = config.galera_cnf(
            mariadb, names, place.name, place.address, place.env["MARIADB_ROOT_PASSWORD"]
        )
        (config_dir / files.GALERA_CNF).write_text(text, encoding="utf-8")
        number = ordinal(place.name)
        is_new_member = not any((data / name).exists() for name in (files.GRASTATE, files.VIEW))
        if is_new_member and not configured(mariadb):
            if number == 0:
                place.say("bootstrapping a new cluster")
                files.write_bootstrap(config_dir)
            else:
                await self._wait_until_ready(names, number - 1, place)
                if self._seeds_joiners:
                    await self._seed(place, names)
        for name in _SST_LEFTOVERS:
            (data / name).unlink(missing_ok=True)

    async def _seed(self, place: Place, names: Names) -> None:
        """Seed a joiner's volume with a copy of the first member's data."""
        first = names.pod(0)
        target = place.mounts[DATA]
        address = str(self._store.get(PODS, names.namespace, first)["status"]["podIP"])
        source = self._volumes.path(names.namespace, f"storage-{first}") / target.name
        if not source.is_dir():
            source = source.parent
        password = place.env["MARIADB_ROOT_PASSWORD"]

        def copy(wsrep: sql.Wsrep) -> None:
            shutil.copytree(source, target, dirs_exist_ok=True, ignore=_PER_SERVER_FILES)
            cluster_uuid = wsrep.values["wsrep_cluster_state_uuid"]
            seqno = int(wsrep.values["wsrep_last_committed"])
            state = files.GaleraState("2.1", cluster_uuid, seqno, safe_to_bootstrap=False)
            (target / files.GRASTATE).write_text(state.render(), encoding="ascii")

        await asyncio.to_thread(sql.quiesced, address, password, copy)

    async def _wait_until_ready(self, names: Names, number: int, place: Place) -> None:
        pod = names.pod(number)
        place.say(f"waiting for {pod}")
        while not is_ready(self._store.find(PODS, names.namespace, pod) or {}):  # noqa: ASYNC110 - polled
            await asyncio.sleep(_POLL_INTERVAL)


def configured(mariadb: Object) -> bool:
    """Return whether the cluster has ever been fully formed (GaleraConfigured)."""
    return condition(mariadb, "GaleraConfigured") == "True"


def condition(mariadb: Object, kind: str) -> str:
    """Return the status of the condition of type `kind`, or "" if the condition is not set."""
    for row in mariadb.get("status", {}).get("conditions") or []:
        if row["type"] == kind:
            return str(row["status"])
    return ""


def _update_addresses(path: Any, address: str) -> None:
    """Write the pod's new IP address into an existing 0-galera.cnf, keeping all other settings."""
    if not path.exists():
        raise RuntimeError("the MariaDB cannot be read, and there is no configuration from before")

    def with_new_address(match: re.Match[str]) -> str:
        setting = match[1]
        port = ":4444" if "sst" in setting else ""
        return setting + address + port

    text = _ADDRESS.sub(with_new_address, path.read_text(encoding="utf-8"))
    path.write_text(_IST.sub(f"ist.recv_addr={address}:4568", text), encoding="utf-8")
