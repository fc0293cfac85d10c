"""After Ctrl-C during a repair of two members, one command continues it."""

from __future__ import annotations

import gc
import itertools
import sys
from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.events import Warned
from hasteward.domain.repair import Entry, Record, RepairRequest, Target
from hasteward.domain.report import Remediation
from hasteward.pipelines.common.journal import create_journal
from hasteward.pipelines.repair.run import repair
from hasteward.ports.kubernetes import CONFIG_MAPS
from hasteward.testing import ToyEngine, ToyWorld
from hasteward_testing.toy.heal import fence

ENDS_IT = "hasteward repair -e toy -c box -n db"


def run(world: Any, cluster: Any) -> Any:
    return repair(world.engine, world.context(), cluster, None, RepairRequest(escrow=False))


def state(world: Any) -> tuple[Any, ...]:
    """The members that lack data, keep old data or are fenced, and whether a journal exists."""
    files = world.servers.files.items()
    lacking = [name for name, held in files if held["live"] != world.servers.live]
    return lacking, [name for name, held in files if "old" in held], world.fences, world.unfinished


def sick() -> ToyWorld:
    """Two members lack data; their old data is kept until both are healthy."""
    world = ToyWorld(engine=ToyEngine(keeps_old=True))
    world.harm("torn", "box-2", "box-3")
    return world


def interrupted(cluster: Any, k: int) -> tuple[Any, bool, bool]:
    """Interrupt a run at its k-th call; also returns whether Ctrl-C was sent and whether it propagated."""
    world = sick()
    calls = itertools.count()
    arrived = False

    def on_call(name: str) -> None:
        nonlocal arrived
        if not name.startswith("exec.") and next(calls) == k:
            arrived = True
            raise KeyboardInterrupt

    world.kubernetes.on_call = on_call
    try:
        run(world, cluster)
    except KeyboardInterrupt:
        return world, arrived, True
    finally:
        world.kubernetes.on_call = lambda _name: None
    return world, arrived, False


@pytest.mark.always
def test_after_ctrl_c_at_any_call_the_cluster_is_healed_unchanged_or_resumable(cluster: Any) -> None:
    resumed = 0
    for k in itertools.count():
        world, arrived, raised = interrupted(cluster, k)
        if not arrived:
            break
        assert raised, k
        *members, unfinished = state(world)
        if unfinished:
            warned = [event.text for event in world.reporter.events if isinstance(event, Warned)]
            assert any(ENDS_IT in text for text in warned), (k, warned)
            resumed += 1
        else:
            assert members in ([["box-2", "box-3"], [], "box-9"], [[], [], "box-9"]), k
        world.next_run()
        run(world, cluster)
        assert state(world) == ([], [], "box-9", False), k
    assert resumed > 5


@pytest.mark.parametrize("interrupted_write", [1, 2, 3])
def test_ctrl_c_before_the_answer_to_a_write_of_the_journal_does_not_stop_the_undo(
    cluster: Any, interrupted_write: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    world = sick()
    store = world.kubernetes.replace
    writes = itertools.count(1)

    def store_without_answer(_api: Any, resource: Any, *arguments: Any) -> Any:
        stored = store(resource, *arguments)
        if resource == CONFIG_MAPS and next(writes) == interrupted_write:
            raise KeyboardInterrupt
        return stored

    monkeypatch.setattr(type(world.kubernetes), "replace", store_without_answer)

    with pytest.raises(KeyboardInterrupt):
        run(world, cluster)

    assert state(world) == (["box-2", "box-3"], [], "box-9", False)


def test_approving_the_repair_but_not_the_pending_acts_leaves_them_in_the_journal(cluster: Any) -> None:
    world = sick()

    def on_call(name: str) -> None:
        if name == "toyclone":
            raise KeyboardInterrupt

    world.servers.on_run = on_call
    with pytest.raises(KeyboardInterrupt):
        run(world, cluster)
    world.servers.on_run = lambda _name: None
    world.next_run()
    answers = iter([True, False])
    context = replace(world.context(), approve=lambda _plan: next(answers))

    result = repair(world.engine, context, cluster, None, RepairRequest(escrow=False, instance=2))

    assert ([one.member for one in result.treated], result.dry_run) == (["box-2"], True)
    assert state(world) == (["box-3"], ["box-2"], "box-9", True)


def test_ctrl_c_in_any_function_that_writes_the_journal_stays_ctrl_c(cluster: Any) -> None:
    """If a library wraps it in an error of its own, the repair is not undone."""
    target = Target("box-2", 2, Remediation.RESEED, "it is torn")
    records = (Record("run", "job", target, {}, (Entry(fence("box-2")),)),)
    journal = create_journal(ToyWorld().context(), cluster, records)
    left = 0

    def on_call(_frame: object, event: str, _argument: object) -> None:
        nonlocal left
        if event == "call" and (left := left - 1) == 0:
            raise KeyboardInterrupt

    for k in itertools.count(1):
        left = k
        gc.disable()  # or the Ctrl-C may hit the finalizer of what another test has left
        sys.setprofile(on_call)
        try:
            journal.set(records)
        except KeyboardInterrupt:
            continue
        finally:
            sys.setprofile(None)
            gc.enable()
        break
    assert left > 0, f"Ctrl-C in call {k} was swallowed"
