"""The isolation check stops a primary that misses the API server and any reported instance."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from hasteward_lab.kubelet.probes import _LEAST_TIMEOUT
from hasteward_lab.postgres.instance.manager import Manager
from hasteward_lab.postgres.instance.probes import Probes
from hasteward_lab.postgres.instance.settings import STATUS_PORT, Settings

pytestmark = pytest.mark.long

#: Loopback addresses of two peers: one without a server, one with.
GONE, THERE = "127.77.0.1", "127.77.0.2"


@pytest.fixture(scope="module", autouse=True)
def peer() -> Iterator[None]:
    # The port is fixed, so parallel workers share it.
    with socket.create_server((THERE, STATUS_PORT), reuse_port=True):
        yield


@pytest.fixture
def silent() -> Iterator[tuple[str, int]]:
    """An API server that takes every connection and never answers."""
    with socket.create_server(("127.0.0.1", 0)) as listening:
        yield listening.getsockname()


def primary(folder: Path, door: tuple[str, int], *peers: str, enabled: bool = True) -> Probes:
    """The probes of a primary, which have last seen a Cluster with these peers."""
    manager = Manager(Settings("pg-1", "db", "pg", folder, door, ""))
    manager.told = {"cluster": {}, "level": {"isolation_check": True}, "scale": 0.1}
    manager.server = SimpleNamespace(running=True)
    states = {f"pg-{number}": {"ip": address} for number, address in enumerate((THERE, *peers), start=1)}
    spec = {"probes": {"liveness": {"isolationCheck": {"enabled": enabled}}}}
    probes = Probes(manager)
    probes._cluster = {"spec": spec, "status": {"instancesReportedState": states}}
    return probes


@pytest.mark.parametrize(
    ("peers", "code"), [((THERE,), 200), ((THERE, GONE), 500), ((GONE,), 500), ((), 200)]
)
def test_with_a_slow_api_one_dead_address_is_isolation(
    tmp_path: Path, silent: tuple[str, int], peers: tuple[str, ...], code: int
) -> None:
    probes = primary(tmp_path, silent, *peers)
    began = time.monotonic()
    assert probes.answer("/healthz", certified=False)[0] == code
    assert time.monotonic() - began < _LEAST_TIMEOUT, "the kubelet has gone before the answer"


def test_a_replica_is_alive_whatever_it_reaches(tmp_path: Path, silent: tuple[str, int]) -> None:
    (tmp_path / "standby.signal").touch()
    assert primary(tmp_path, silent, GONE).answer("/healthz", certified=False)[0] == 200


def test_the_check_can_be_switched_off(tmp_path: Path, silent: tuple[str, int]) -> None:
    assert primary(tmp_path, silent, GONE, enabled=False).answer("/healthz", certified=False)[0] == 200


@pytest.mark.servers
def test_a_primary_that_is_cut_off_ends_itself_and_the_kubelet_tells(site: Any) -> None:
    lab = site.lab
    cut_off = lab.primary
    lab.chaos.isolate(cut_off)
    try:
        site.until(lambda: lab.primary != cut_off, 60)
    finally:
        lab.chaos.heal()
    site.healthy()
    told = {
        (row["reason"], row["message"])
        for row in lab.get("events")
        if row["involvedObject"]["name"] == cut_off
    }
    assert ("Killing", "Container postgres failed liveness probe, will be restarted") in told
    assert any(why == "Unhealthy" and said.startswith("Liveness probe failed: ") for why, said in told)
