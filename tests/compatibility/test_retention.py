"""An upgrade removes no backup that the last release keeps."""

from __future__ import annotations

import json
from pathlib import Path

from tests.compatibility.prune_histories import kept


def test_a_prune_keeps_all_that_985aa077_keeps() -> None:
    released = json.loads((Path(__file__).parent / "985aa077/kept.json").read_text())
    assert len(released) == 500
    for seed, backups in enumerate(released):
        assert set(backups) <= set(kept(seed)), seed
