"""What `SimpleEngine` does beyond the conformance tests: the copy, the mark, variables and refusals."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from hasteward import (
    PODS,
    CheckStatus,
    Health,
    InvalidInput,
    Kind,
    OptionSpec,
    Policy,
    Refused,
    RestoreOptions,
    RunFailed,
    Untried,
)
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.testing import Killed, Result, World
from hasteward_commands.kept.pipeline import discard
from hasteward_commands.prune.rules import decide, snapshots_of
from hasteward_kit.domain.kept_data import Unwanted

from tests.plugins.kit.simple.notebook import CHANGED, SAVED, engine, notebook_world, pod

TORN_LOAD = 'head -n 1 "$1" >notes; echo disk full >&2; false'


@pytest.fixture
def world(tmp_path: Path, request: pytest.FixtureRequest) -> World:
    """A world with a backup, whose data has changed since."""
    world = notebook_world(tmp_path, in_pod=getattr(request, "param", "") == "pod")
    world.backup(engine())
    world.damage()
    return world


def follow(world: World, hint: str) -> None:
    """Restore the snapshot with which a printed command ends."""
    restore(
        engine(),
        world.context(),
        world.cluster,
        world.repository,
        RestoreParameters(hint.rsplit(maxsplit=1)[-1]),
    )


def test_the_way_back_restores_the_replaced_data_which_is_never_latest(world: World) -> None:
    way_back = world.restore(engine()).way_back
    world.restore(engine())
    assert world.content() == SAVED

    follow(world, way_back)

    assert world.content() == CHANGED


@pytest.mark.parametrize(("days", "reasons"), [(29, ["pre-restore", ""]), (31, [""])])
def test_the_copy_pushes_out_no_backup_and_expires(world: World, days: int, reasons: list[str]) -> None:
    world.restore(engine())

    decisions = decide(world.proven(), Policy(last=1), world.clock.now() + timedelta(days=days))

    assert [snapshot.tags.reason for snapshot in snapshots_of(decisions, kept=True)] == reasons


def test_live_data_that_cannot_be_saved_is_replaced_only_with_no_keep_old(world: World) -> None:
    broken = engine(dump_command="false")
    with pytest.raises(RunFailed, match="nothing was loaded") as caught:
        world.restore(broken)
    assert (world.content(), world.residue()) == (CHANGED, [])
    assert caught.value.hint.endswith("--no-keep-old")

    result = world.restore(broken, RestoreOptions(keep_old=False))

    assert (world.content(), result.way_back, len(world.proven())) == (SAVED, "", 1)


@pytest.mark.parametrize("is_atomic", [False, True])
def test_the_plan_says_if_the_load_is_not_atomic(world: World, is_atomic: bool) -> None:
    world.restore(engine(is_atomic=is_atomic))

    assert ("not atomic" in str(world.approval.plans[-1].notes)) is not is_atomic


def test_a_restore_invalidates_its_token(world: World) -> None:
    world.restore(engine())
    world.restore(engine())

    assert world.approval.plans[-1].token != world.approval.plans[-2].token


@pytest.mark.parametrize("world", ["host", "pod"], indirect=True)
def test_half_loaded_data_is_flagged_until_a_restore_succeeds(world: World) -> None:
    with pytest.raises(RunFailed, match="disk full; the data may be half loaded") as caught:
        world.restore(engine(load_command=TORN_LOAD))
    assert world.backup(engine()).incomplete == ("shop",)
    assert not world.triage(engine()).healthy
    checks = engine().hooks.checks(world.context(), world.cluster)
    assert [check.id for check in checks if check.verdict is CheckStatus.PROBLEM] == ["restore"]

    way_back = world.restore(engine()).way_back

    assert caught.value.hint.endswith(way_back)
    assert world.content() == SAVED
    assert world.backup(engine()).incomplete == ()
    follow(world, caught.value.hint)
    assert world.content() == CHANGED


def test_after_an_interrupted_atomic_load_the_way_back_leads_to_before_it(world: World) -> None:
    loads_and_fails = engine(is_atomic=True, load_command='cat "$1" >notes; false')
    with pytest.raises(RunFailed):
        world.restore(loads_and_fails)
    assert world.content() == SAVED

    follow(world, world.restore(engine(is_atomic=True)).way_back)

    assert world.content() == CHANGED


def test_half_loaded_data_is_no_way_back(world: World) -> None:
    with pytest.raises(RunFailed):
        world.restore(engine(load_command="false"), RestoreOptions(keep_old=False))

    assert world.restore(engine()).way_back == ""


def test_a_copy_that_the_check_rejects_is_no_way_back(world: World) -> None:
    with pytest.raises(Refused, match="live data cannot be backed up") as caught:
        world.restore(engine(dump_command="echo NOAUTH"))

    assert (world.content(), world.residue()) == (CHANGED, [])
    assert "as it was before" not in caught.value.hint


def test_two_servers_of_one_name_on_a_host_have_a_mark_each(world: World) -> None:
    variables = (OptionSpec("notes_port", "?"),)
    world.options = {"notes_port": "1"}
    with pytest.raises(RunFailed):
        world.restore(engine(variables=variables, load_command="false"))

    world.options = {"notes_port": "2"}
    world.restore(engine(variables=variables))

    assert world.approval.plans[-1].replaced == ("all data of shop on this host with NOTES_PORT=2",)
    world.options = {"notes_port": "1"}
    assert world.backup(engine(variables=variables)).incomplete == ("shop",)


def test_the_users_own_variable_for_another_server_is_not_overlooked(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NOTES_PORT", "2")

    with pytest.raises(InvalidInput, match="NOTES_PORT is set here"):
        world.restore(engine(variables=(OptionSpec("notes_port", "?", default="1"),)))


def test_a_person_can_say_that_the_data_is_whole(world: World) -> None:
    with pytest.raises(RunFailed):
        world.restore(engine(load_command="false"))

    discard(engine(), world.context(), world.cluster, Unwanted(mark="shop"))

    assert world.backup(engine()).incomplete == ()


def test_the_upload_of_a_killed_restore_can_be_discarded(world: World) -> None:
    def kill_after_the_upload(_call: str) -> None:
        if world.residue():
            raise Killed

    world.on_call = kill_after_the_upload
    with pytest.raises(Killed):
        world.restore(engine())
    world.next_run()

    (removed,) = discard(engine(), world.context(), world.cluster, Unwanted()).removed

    assert (removed.of, world.residue(), world.content()) == ("an uploaded dump", [], CHANGED)


def test_a_dump_that_the_check_rejects_differs_and_is_loaded_only_by_force(world: World) -> None:
    strict = engine(check_command="echo bad page; false")
    assert world.verify(strict).differences == ("check_command exited with 1: bad page",)
    with pytest.raises(Refused, match="bad page"):
        world.restore(strict)
    assert (world.content(), world.residue()) == (CHANGED, [])

    world.restore(strict, RestoreOptions(force=True))

    assert world.content() == SAVED


def test_a_backup_that_loads_is_tested_but_not_verified(world: World) -> None:
    world.verify(engine())

    (entry,) = world.proven()
    assert (entry.verdict.result, entry.verified, entry.forecast) == ("loads", False, None)
    with pytest.raises(InvalidInput) as caught:
        follow(world, "latest-verified")
    assert caught.value.hint.endswith(f"--snapshot {entry.snapshot.short_id}")


def test_a_missing_program_says_nothing_about_the_backup_or_the_server(world: World) -> None:
    lacking = engine(check_command="no-such-program", health_command="no-such-program")

    with pytest.raises(Untried, match="not found"):
        world.verify(lacking)
    assert world.triage(lacking).assessments[0].health is Health.UNDETERMINABLE


@pytest.mark.parametrize("command", ["cat notes missing | gzip", "cat missing\ncat notes"])
def test_a_failure_anywhere_in_the_dump_command_saves_nothing(world: World, command: str) -> None:
    with pytest.raises(RunFailed, match="missing"):
        world.backup(engine(dump_command=command))

    assert len(world.proven()) == 1


def test_variables_stay_text_and_a_secret_is_in_no_argument_or_environment(world: World) -> None:
    variables = (
        OptionSpec("word", "?"),
        OptionSpec("port", "?", Kind.INTEGER, 7),
        OptionSpec("key", "?", secret=True),
    )
    command = 'printenv WORD PORT; printenv KEY || printf %s "$KEY"'
    world.options = {"word": "a 'b' $(c)", "key": "canary '$x\n\\"}
    program = world.host.program

    def watch(place: Any, argv: Sequence[str], stdin: bytes) -> Result:
        assert "canary" not in str(argv)
        return program(place, argv, stdin)

    world.host.program = watch
    snapshot = world.backup(engine(variables=variables, dump_command=command)).snapshot

    assert world.repository.files[snapshot] == b"a 'b' $(c)\n7\ncanary '$x\n\\"


def test_an_upload_directory_that_does_not_exist_is_refused_before_the_plan(world: World) -> None:
    world.options = {"upload_dir": "/no/such"}

    with pytest.raises(Refused, match="no writable directory /no/such"):
        world.restore(engine())

    assert not any(plan.gives_up for plan in world.approval.plans)


@pytest.mark.parametrize("world", ["pod"], indirect=True)
def test_of_several_pods_or_containers_the_user_must_name_one(world: World) -> None:
    world.kubernetes.add(PODS, pod("shop-1", "exporter", "main"))

    with pytest.raises(Refused, match="several pods: shop-0, shop-1"):
        world.restore(engine())
    world.options["pod"] = "shop-1"
    with pytest.raises(InvalidInput, match="the containers exporter, main"):
        world.restore(engine())
    world.options["container"] = "main"
    assert world.backup(engine()).member == "shop-1"


@pytest.mark.parametrize(
    ("attributes", "message"),
    [
        ({"load_command": ""}, "load_command must be"),
        ({"dump_command": ["cat", "notes"]}, "dump_command must be"),
        ({"dump_file": "../notes"}, "without a directory"),
        ({"variables": (OptionSpec("path", "?"),)}, "PATH"),
    ],
)
def test_a_wrong_definition_is_named(attributes: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidInput, match=message):
        engine(**attributes)
