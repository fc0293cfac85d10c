"""A member that may hold unique data is captured first, and no repair removes the quorum."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import Warned
from hasteward.domain.errors import HastewardError, Refused, RunFailed
from hasteward.ports.kubernetes import CONFIG_MAPS, LEASES
from hasteward_testing.repository import FakeRepository

from tests.engines.vault.support.vault_kit import BLANK, Stage, World, run
from tests.engines.vault.support.vault_volumes import FILES


def touched(stage: Stage) -> list[str]:
    """The API writes, apart from the Lease and the journal."""
    ours = (LEASES.plural, CONFIG_MAPS.plural)
    return [write for write in stage.api.writes if write.split()[1] not in ours]


def test_nothing_is_done_to_a_cluster_that_is_well(stage: Stage) -> None:
    result = run(stage)

    assert (result.treated, touched(stage)) == ((), [])


def test_a_dead_peer_is_taken_out_and_the_majority_has_room_again() -> None:
    stage = Stage(World(voters=["bao-0", "bao-1", "bao-2", "bao-7"], contact={"bao-7": "2h0m0s"}))
    store = FakeRepository()

    result = run(stage, store)

    assert stage.world.voters == ["bao-0", "bao-1", "bao-2"]
    assert [target.member for target in result.treated] == ["bao-7"]
    assert result.after is not None
    assert result.after.healthy
    assert result.after.details["quorum"]["mayLose"] == 1
    assert store.listed == [], "nobody's data is overwritten"
    assert touched(stage) == []


@pytest.mark.parametrize(
    "change",
    [
        lambda w: w.contact.clear(),  # it is in contact: a live server outside the StatefulSet
        lambda w: setattr(w, "allowed", {"configuration", "remove"}),  # its contact status is unknown
    ],
)
def test_a_peer_that_may_be_alive_is_not_taken_out(change: Any) -> None:
    world = World(voters=["bao-0", "bao-1", "bao-2", "elsewhere"], contact={"elsewhere": "2h0m0s"})
    change(world)
    stage = Stage(world)

    run(stage)

    assert "elsewhere" in world.voters


def test_a_peer_that_is_heard_of_again_meanwhile_is_left_alone() -> None:
    world = World(voters=["bao-0", "bao-1", "bao-2", "bao-7"], contact={"bao-7": "2h0m0s"})
    stage = Stage(world)

    def back(_plan: Any) -> bool:
        world.contact.clear()
        return True

    stage.context = type(stage.context)(
        **{name: getattr(stage.context, name) for name in stage.context.__slots__} | {"approve": back}
    )

    with pytest.raises(Refused, match="is in contact with the leader again"):
        run(stage)
    assert "bao-7" in world.voters


def test_a_member_that_does_not_follow_is_restarted_on_its_own_volume() -> None:
    world = World()
    world.servers["bao-2"].follows = ""
    stage = Stage(world)

    result = run(stage)

    assert touched(stage) == ["delete pods bao-2"]
    assert result.after is not None
    assert result.after.healthy


def test_a_restarted_member_without_a_vote_has_joined_once_it_follows() -> None:
    world = World(voters=["bao-0", "bao-1"], others=["bao-2"])
    world.servers["bao-2"].follows = ""
    stage = Stage(world)

    result = run(stage)

    assert (touched(stage), result.well) == (["delete pods bao-2"], True)
    assert stage.context.clock.monotonic() < stage.context.tuning.heal_seconds


def test_a_member_made_anew_is_given_time_to_get_a_vote_and_may_stay_without() -> None:
    world = World(voters=["bao-0", "bao-1"], joins_with_vote=False)
    world.servers["bao-2"].follows = ""
    stage = Stage(world)

    result = run(stage, FakeRepository())

    assert (world.others, result.well) == (["bao-2"], True)
    assert stage.context.clock.monotonic() >= stage.context.tuning.heal_seconds


def test_a_member_that_follows_again_without_a_vote_keeps_its_data() -> None:
    world = World(voters=["bao-0", "bao-1"])
    world.servers["bao-2"].follows = ""
    stage = Stage(world)

    def back(_call: str) -> None:
        if "_capture" in world.calls:
            world.others, world.servers["bao-2"].follows = ["bao-2"], "bao-0"

    stage.api.on_call = back

    with pytest.raises(Refused) as caught:
        run(stage, FakeRepository())
    assert (caught.value.code, touched(stage)) == ("heal.not_idle", [])


def test_a_member_that_is_no_peer_any_more_is_captured_then_made_anew() -> None:
    world = World(voters=["bao-0", "bao-1"])
    world.servers["bao-2"].follows = ""
    stage = Stage(world)
    store = FakeRepository()

    result = run(stage, store)

    kept = [s for s in store.listed if s.path == "vault/bao/2-raft-data.tar"]
    assert [store.files[s.id][:17] for s in kept] == [b"vault.db of bao-2"]
    assert touched(stage) == ["delete persistentvolumeclaims data-bao-2", "delete pods bao-2"]
    assert stage.world.calls.index("_capture") > stage.world.calls.index("_save")
    assert result.after is not None
    assert result.after.healthy


def test_without_escrow_what_may_be_its_alone_is_not_given_up(stage: Stage) -> None:
    stage.world.voters = ["bao-0", "bao-1"]
    stage.world.servers["bao-2"].follows = ""

    with pytest.raises(Refused, match="which no other member has"):
        run(stage)
    assert touched(stage) == []


def test_a_failed_capture_gives_nothing_up() -> None:
    world = World(voters=["bao-0", "bao-1"])
    world.servers["bao-2"].follows = ""
    stage = Stage(world)
    store = FakeRepository()
    seen = 0

    def fail(call: str) -> None:
        nonlocal seen
        if call == "save":
            seen += 1
            if seen > 2:  # after the escrow of the cluster and its manifest
                raise RunFailed("the disk is full")

    store.on_call = fail
    with pytest.raises(HastewardError):
        run(stage, store)
    assert touched(stage) == []


def test_a_member_is_not_made_anew_when_the_rest_is_no_majority() -> None:
    world = World(contact={"bao-1": "1m0s"})
    world.servers["bao-1"].running = False
    stage = Stage(world)

    with pytest.raises(Refused, match="there is no majority") as caught:
        run(stage, FakeRepository(), instance=2, force=True)
    assert (caught.value.code, touched(stage)) == ("plan.no_majority", [])


@pytest.mark.parametrize("instance", [None, 0, 1, 2])
def test_without_a_proven_leader_nothing_is_repaired_even_with_force(
    stage: Stage, instance: int | None
) -> None:
    stage.world.servers["bao-0"].marks = ""

    with pytest.raises(Refused, match="cannot tell which member has the latest data"):
        run(stage, FakeRepository(), instance=instance, force=True)
    assert touched(stage) == []


def test_the_leader_is_never_treated(stage: Stage) -> None:
    with pytest.raises(Refused, match="is the primary"):
        run(stage, FakeRepository(), instance=0, force=True)


def test_a_sealed_member_waits_for_its_keys_and_is_left_alone() -> None:
    world = World(contact={"bao-2": "1m0s"})
    world.servers["bao-2"].sealed = True
    stage = Stage(world)

    result = run(stage)

    assert result.waiting == ("waiting for bao-2: it has to be unsealed",)
    assert touched(stage) == []


def test_a_member_that_comes_back_sealed_is_left_for_the_user_to_unseal() -> None:
    world = World(voters=["bao-0", "bao-1"], comes_back_sealed=True)
    world.servers["bao-2"].follows = ""
    stage = Stage(world)

    result = run(stage, FakeRepository())

    assert "heal.sealed" in stage.reporter.warnings()
    assert result.after is not None
    assert not result.after.healthy


def test_a_member_that_is_slow_to_copy_its_data_needs_no_keys() -> None:
    world = World(voters=["bao-0", "bao-1"], comes_back_sealed=True)
    rebuilt = world.servers["bao-2"]
    rebuilt.follows = ""
    stage = Stage(world)

    def join_once_wiped(_call: str) -> None:
        if rebuilt.sealed:
            rebuilt.files = BLANK | FILES["store deleted"]
            rebuilt.joins = True

    stage.api.on_call = join_once_wiped

    run(stage, FakeRepository())

    warnings = [event.text for event in stage.reporter.events if isinstance(event, Warned)]
    assert any("bao-2 stays sealed until it has copied" in warning for warning in warnings)
    assert not any("operator unseal" in warning for warning in warnings)


@pytest.mark.parametrize("step", [7, pytest.param(1, marks=pytest.mark.long)])
def test_a_process_that_dies_at_any_call_leaves_a_cluster_that_the_next_repair_heals(step: int) -> None:
    """Kills the run at every API call in turn (every seventh in the quick run)."""
    at = 0
    while True:
        world = World(voters=["bao-0", "bao-1"])
        world.servers["bao-2"].follows = ""
        stage = Stage(world)
        store = FakeRepository()
        seen = 0

        def die(_call: str, last: int = at) -> None:
            nonlocal seen
            seen += 1
            if seen > last:
                raise KeyboardInterrupt

        stage.api.on_call = die
        try:
            run(stage, store)
        except KeyboardInterrupt, HastewardError:
            stage.api.on_call = lambda _call: None
            later = stage.again()
            later.api.objects.pop((LEASES.title, "vault", "hasteward-vault-bao"), None)
            result = run(later, store)
            assert result.after is None or result.after.healthy
            assert world.voters == ["bao-0", "bao-1", "bao-2"]
            assert any(s.path == "vault/bao/2-raft-data.tar" for s in store.listed)
            assert not [key for key in later.api.objects if key[0] == "configmaps"]
            at += step
            continue
        break
    assert at > 40
