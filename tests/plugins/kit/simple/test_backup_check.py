"""A simple engine's backup runs its `check_command`, and says what is not proven."""

from __future__ import annotations

from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

from hasteward import PODS, CheckStatus, Json, Policy, Refused, RunFailed
from hasteward.domain.backups.history import open_gaps
from hasteward.pipelines.backup.gaps import record_acceptance
from hasteward.testing import Killed, World
from hasteward_commands.prune.rules import decide, snapshots_of
from hasteward_kit.simple.room import rooms_in_pod

from tests.plugins.kit.simple.notebook import SAVED, engine, notebook_world, pod

CUT = "head -n 1 notes"
MIB = 1024 * 1024


@pytest.fixture
def world(tmp_path: Path) -> World:
    return notebook_world(tmp_path)


def back_up(world: World, **attributes: Any) -> Any:
    world.clock.sleep(3600)
    return world.backup(engine(**attributes))


def limited_world(folder: Path, limit: str) -> World:
    """Return a world whose pod may use only `limit` bytes of ephemeral storage."""
    world = notebook_world(folder, in_pod=True)
    limited = pod("limited")
    limited["spec"]["containers"][0]["resources"] = {"limits": {"ephemeral-storage": limit}}
    world.kubernetes.add(PODS, limited)
    world.options["pod"] = "limited"
    return world


def test_a_rejected_dump_is_saved_but_is_not_latest_and_pushes_out_nothing(world: World) -> None:
    good = back_up(world)
    rejected = [back_up(world, dump_command=CUT) for _ in range(2)]

    assert (good.gaps, good.not_proven) == ((), "")
    assert world.repository.files[rejected[0].snapshot] == b"blue\n"
    (gap,) = open_gaps(world.proven())
    assert (gap.code, gap.lacks_data, gap.last_without) == ("dump.rejected", True, good.snapshot)
    kept = snapshots_of(decide(world.proven(), Policy(last=1), world.clock.now() + timedelta(90)), kept=True)
    assert {snapshot.id for snapshot in kept} == {good.snapshot, rejected[1].snapshot}
    assert world.residue() == []
    world.damage()
    world.restore(engine())
    assert world.content() == SAVED


def test_after_an_acceptance_the_last_valid_dump_still_outlives_every_policy(world: World) -> None:
    good = back_up(world)
    (gap,) = back_up(world, dump_command=CUT).gaps
    record_acceptance(world.repository, world.cluster, [gap.id], world.clock.now(), 60)

    decisions = decide(world.proven(), Policy(within="1d"), world.clock.now() + timedelta(90))

    assert open_gaps(world.proven()) == []
    assert good.snapshot in {snapshot.id for snapshot in snapshots_of(decisions, kept=True)}


def test_a_valid_dump_closes_the_gap(world: World) -> None:
    back_up(world, dump_command=CUT)
    with pytest.raises(Refused, match="has rejected the dump"):
        world.restore(engine())

    back_up(world)

    assert open_gaps(world.proven()) == []


def test_a_rejected_dump_neither_raises_nor_hides_an_alert_about_lost_data(world: World) -> None:
    back_up(world, dump_command="seq 400000; echo end")

    assert [gap.code for gap in back_up(world, dump_command=CUT).gaps] == ["dump.rejected"]
    assert [gap.code for gap in back_up(world).gaps] == ["backup.shrunk"]
    back_up(world, dump_command=CUT)
    assert {gap.code for gap in open_gaps(world.proven())} == {"backup.shrunk", "dump.rejected"}


@pytest.mark.parametrize(
    "check",
    ["no-such-program", "kill -KILL $$", "cat notes >/dev/full", 'rm -r "${1%/*}"; false'],
    ids=["missing", "killed", "disk full", "copy removed"],
)
def test_a_check_that_cannot_run_is_a_warning(world: World, check: str) -> None:
    result = back_up(world, check_command=check)

    assert (result.gaps, world.reporter.warnings()) == ((), ["backup.unchecked"])
    assert "only the exit status" in result.not_proven
    assert (world.repository.files[result.snapshot], world.residue()) == (SAVED.encode(), [])


def test_without_a_writable_directory_the_dump_is_saved_unchecked(world: World) -> None:
    world.options["upload_dir"] = "/no/such"

    assert back_up(world, check_command="false").gaps == ()
    assert world.reporter.warnings() == ["backup.unchecked"]


def test_a_copy_never_outgrows_its_room_and_is_not_begun_in_vain(tmp_path: Path) -> None:
    world = limited_world(tmp_path, "200Ki")
    # The pipes hold less than the dump, so the copy has met its limit before the listing.
    dump = "head -c 1000000 /dev/zero; find . -name dump -size +200 >>large"

    first = back_up(world, dump_command=dump, check_command="false")
    second = back_up(world, dump_command="yes | head -c 99999 || :; find . -name dump", check_command="false")

    assert (first.size, second.size) == (1000000, 99999)
    assert (first.gaps, world.reporter.warnings().count("backup.unchecked")) == ((), 2)
    assert [file.read_text() for file in tmp_path.rglob("large")] == [""]
    assert world.residue() == []


def test_a_failed_dump_leaves_no_copy(world: World) -> None:
    with pytest.raises(RunFailed, match="exited with 7"):
        back_up(world, dump_command="cat notes; exit 7")

    assert (world.proven(), world.residue()) == ([], [])


def test_the_copy_of_a_killed_backup_is_listed_until_the_next_backup(world: World) -> None:
    def kill_after_the_dump(_call: str) -> None:
        if world.residue():
            raise Killed

    world.on_call = kill_after_the_dump
    with pytest.raises(Killed):
        back_up(world)
    world.next_run()
    (copy,) = engine().hooks.kept(world.context(), world.cluster)
    assert (copy.of, world.proven()) == ("the copy of a dump", [])

    back_up(world)

    assert world.residue() == []


@pytest.mark.parametrize(("marker", "is_proven"), [(b"", False), (b"end", True)])
def test_without_a_check_only_an_end_marker_proves_a_whole_dump(
    world: World, marker: bytes, is_proven: bool
) -> None:
    result = back_up(world, check_command="", end_marker=marker)

    assert (not result.not_proven, world.reporter.warnings()) == (is_proven, [])


@pytest.mark.parametrize(
    ("dump_command", "is_missing"),
    [("no-such-program --all", True), ("cat notes", False), ("save () { cat notes; }; save", False)],
)
def test_doctor_names_a_missing_program(world: World, dump_command: str, is_missing: bool) -> None:
    checks = engine(dump_command=dump_command).hooks.checks(world.context(), world.cluster)

    problems = [check.what for check in checks if check.verdict is CheckStatus.PROBLEM]
    assert problems == ["this host lacks no-such-program"] * is_missing


@pytest.mark.parametrize(
    ("volume", "mount", "rooms"),
    [
        ({"persistentVolumeClaim": {}}, "/var", []),
        ({"persistentVolumeClaim": {}}, "/var/tmp2", [50 * MIB]),
        ({"emptyDir": {"sizeLimit": "20Mi"}}, "/var/tmp", [10 * MIB, 50 * MIB]),
        ({"emptyDir": {"medium": "Memory"}}, "/var/tmp/", [100 * MIB]),
    ],
)
def test_a_copy_keeps_clear_of_the_limits_of_its_pod(volume: Json, mount: str, rooms: list[int]) -> None:
    limited = pod("shop-0")
    limited["spec"]["volumes"] = [{"name": "scratch", **volume}]
    limited["spec"]["containers"][0] |= {
        "resources": {"limits": {"ephemeral-storage": "100Mi", "memory": "1000Mi"}},
        "volumeMounts": [{"name": "scratch", "mountPath": mount}],
    }

    assert list(rooms_in_pod(limited, "main", "/var/tmp")) == rooms
