"""A simple engine whose database is one file, and worlds in which its commands really run."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import Any

from hasteward import PODS, ClusterRef, Json, SimpleEngine
from hasteward.plugins import Engine
from hasteward.testing import FakeHost, FakeKubernetes, RealPrograms, World, load_engine

SAVED = "blue\nend\n"
CHANGED = "grey\nend\n"


class Notebook(SimpleEngine):
    name = "notebook"
    dump_command = "cat notes"
    load_command = 'cat "$1" >notes'
    check_command = 'grep -qx end "$1"'
    health_command = "test -s notes"


def engine(**attributes: Any) -> Engine:
    """Return the engine, with these attributes changed."""
    return load_engine(type("Changed", (Notebook,), attributes)())


def pod(name: str, *containers: str) -> Json:
    spec = {"containers": [{"name": container, "image": "notebook"} for container in containers or ["main"]]}
    return {"metadata": {"name": name, "namespace": "db"}, "spec": spec, "status": {"phase": "Running"}}


def notebook_world(parent: Path, *, in_pod: bool = False, notes: str = SAVED) -> World:
    folder = Path(tempfile.mkdtemp(dir=parent))
    (folder / "notes").write_text(notes)
    kubernetes = FakeKubernetes(RealPrograms(folder), kubelet=True)
    if in_pod:
        kubernetes.add(PODS, pod("shop-0"))
    return World(
        ClusterRef("notebook", "db", "shop"),
        kubernetes,
        content=(folder / "notes").read_text,
        damage=lambda: (folder / "notes").write_text(CHANGED),
        residue=lambda: sorted(path.name for path in folder.rglob("dump*")),
        host=None if in_pod else FakeHost(RealPrograms(folder), real_scratch=True),
    )
