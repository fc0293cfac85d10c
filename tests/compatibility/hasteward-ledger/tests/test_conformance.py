from __future__ import annotations

import contextlib
from pathlib import Path
from types import MappingProxyType

import pytest
import shop
from hasteward_ledger.books import main, tidy
from hasteward_ledger.plugin import plugin

from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.repair import RepairRequest
from hasteward.plugins import Engine
from hasteward.testing import (
    HEALTHY,
    EngineConformance,
    FailNth,
    Killed,
    KillNth,
    Loss,
    StreamFault,
    World,
)

GIVEN_UP = RepairRequest(instance=2, force=True)


class TestLedger(EngineConformance):
    engine = plugin
    states = ("down", "strayed")
    repairs = MappingProxyType({"down": RepairRequest()})

    def world(self, state: str = HEALTHY) -> World:
        return shop.world(state)


@pytest.fixture
def engine() -> Engine:
    return TestLedger().addressed()


def test_entries_of_its_own_are_saved_before_a_member_is_made_anew(engine: Engine) -> None:
    world = shop.world("strayed")
    with pytest.raises(Refused, match="diverged"):
        world.repair(engine, RepairRequest())

    result = world.repair(engine, GIVEN_UP)

    assert result.after is not None
    assert result.after.healthy
    (saved,) = [one for one in world.repository.listed if one.path.endswith("2-files.tar")]
    assert b"plums" in world.repository.files[saved.id]
    assert (world.helpers, world.unfinished) == ([], False)


@pytest.mark.parametrize("fault", [KillNth, FailNth])
def test_a_member_is_made_anew_or_is_as_it_was(engine: Engine, fault: type[KillNth | FailNth]) -> None:
    taken = refused = 0
    for nth in range(1, 10_000, 7):
        world = shop.world("strayed")
        world.on_call = struck = fault(nth)
        with contextlib.suppress(HastewardError, Killed):
            world.repair(engine, GIVEN_UP)
        if not struck.struck:
            break
        world.next_run()
        if nth % 2:
            try:
                taken += bool(world.undo(engine).undone)
            except Refused as error:
                refused += error.code == "undo.forward_only"
        if not world.triage(engine).healthy or world.unfinished:
            world.repair(engine, GIVEN_UP)
        assert world.triage(engine).healthy, struck.struck
        assert (world.unfinished, world.helpers) == (False, []), struck.struck
    assert nth > 100
    assert fault is FailNth or (taken and refused)


def test_a_capture_that_is_cut_gives_nothing_up(engine: Engine) -> None:
    world = shop.world("strayed")
    world.kubernetes.faults.append(StreamFault(Loss.CUT, 9, match="tar"))

    with pytest.raises(HastewardError):
        world.repair(engine, GIVEN_UP)

    assert world.triage(engine).assessments[2].branch is not None
    assert (world.helpers, world.unfinished) == ([], False)


def test_what_restores_have_kept_is_dropped_when_somebody_says_so(engine: Engine) -> None:
    world = shop.world()
    world.backup(engine)
    kept = world.restore(engine).outcome.kept
    assert len(kept) == 2

    assert tidy(world.context(), world.cluster) == list(kept)
    assert tidy(world.context(), world.cluster) == []


def test_the_books_of_an_export_are_named(
    engine: Engine, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    world = shop.world()
    found = world.repository.files[world.backup(engine).snapshot]
    (tmp_path / "dump").write_bytes(found)

    assert main([str(tmp_path / "dump")]) == 0
    assert capsys.readouterr().out.split() == ["sales", "stock"]
    assert main([]) == 2
