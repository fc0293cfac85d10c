"""An upgrade removes no backup that an earlier release keeps."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.compatibility.prune_histories import kept


@pytest.mark.parametrize("release", ["985aa077", "a798272d"])
def test_a_prune_keeps_all_that_a_release_keeps(release: str) -> None:
    released = json.loads((Path(__file__).parent / release / "kept.json").read_text())
    assert len(released) == 500
    for seed, backups in enumerate(released):
        assert set(backups) <= set(kept(seed)), seed
