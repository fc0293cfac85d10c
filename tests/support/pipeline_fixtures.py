"""Fixtures for the tests of pipelines: a toy world and its cluster."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from fault_sweep import fakes, toy

from hasteward.domain.cluster import ClusterRef
from hasteward.testing import ToyWorld

#: more than one frame of a stream
BODY = b"row\n" * 1500 + b"-- the end\n"


@pytest.fixture
def fresh_world() -> Callable[[], ToyWorld]:
    """A world per fault point."""
    return lambda: ToyWorld(rows=BODY)


@pytest.fixture
def world(fresh_world: Callable[[], ToyWorld]) -> ToyWorld:
    return fresh_world()


@pytest.fixture
def cluster(world: ToyWorld) -> ClusterRef:
    return world.cluster


@pytest.fixture
def body() -> bytes:
    return BODY


@pytest.fixture
def sweep_world(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[], Any]:
    """A fresh world for one fault."""
    for name in list(os.environ):
        if name.startswith(("HASTEWARD", "RESTIC", "XDG_", "KUBE")):
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    monkeypatch.setenv("RESTIC_PASSWORD", fakes.PASSWORD)
    return lambda: fakes.SweepWorld(tmp_path)


@pytest.fixture
def sweep_bytes() -> tuple[bytes, bytes]:
    """What is dumped, and what is live before a restore."""
    return toy.BODY, toy.OLD
