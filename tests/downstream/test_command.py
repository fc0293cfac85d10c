"""The example engine's own command, tested on fakes."""

from __future__ import annotations

from types import ModuleType

import pytest

from hasteward.app.front import World
from hasteward.cli.main import main
from hasteward.testing import FakeEntryPoint, VirtualClock


def test_it_deletes_what_a_restore_has_kept(
    toy_tests: ModuleType, capsys: pytest.CaptureFixture[str]
) -> None:
    api = toy_tests.TestKeyval().world().kubernetes
    entry = FakeEntryPoint("keyval", toy_tests.plugin)
    world = World(entry_points=lambda: [entry], kubernetes=lambda _: api, clock=VirtualClock)
    asked = ["keyval-tidy", "-n", "db", "-c", "shop"]

    assert main([*asked, "--dry-run"], world) == 0
    assert "replaces: /data/store.old" in capsys.readouterr().out
    assert main(asked, world) == 21
    capsys.readouterr()
    assert main([*asked, "--yes"], world) == 0
    assert capsys.readouterr().out == "/data/store.old is deleted on shop-0\n"
