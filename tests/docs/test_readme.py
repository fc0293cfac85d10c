"""The engine that the README shows is complete enough to make a backup."""

from __future__ import annotations

import runpy
from pathlib import Path

from hasteward import PODS, ClusterRef
from hasteward.testing import FakeKubernetes, Result, World, load_engine

README = Path(__file__).parents[2] / "README.md"
STORE = b"colour=blue\n# end\n"


def test_the_engine_of_the_readme_makes_a_proven_backup(tmp_path: Path) -> None:
    source = README.read_text(encoding="utf-8").partition("```python\n")[2].partition("```")[0]
    module = tmp_path / "engine.py"
    module.write_text(source, encoding="utf-8")
    engine = load_engine(runpy.run_path(str(module))["Engine"]())
    kubernetes = FakeKubernetes(lambda _pod, argv, _stdin: Result(STORE if argv[0] == "cat" else b""))
    kubernetes.add(PODS, {"metadata": {"name": "shop-0", "namespace": "db"}})
    world = World(ClusterRef("keyval", "db", "shop"), kubernetes, content=lambda: STORE, damage=lambda: None)

    world.backup(engine)

    (backup,) = world.proven()
    assert world.repository.files[backup.snapshot.id] == STORE
