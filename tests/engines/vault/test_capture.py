"""`hasteward capture` saves a snapshot of the leader, and the files of every other member."""

from __future__ import annotations

import json
from typing import Any

from hasteward.ports.kubernetes import LEASES

from tests.engines.vault.support.vault_volumes import DamagedWorld


def captured(world: DamagedWorld) -> tuple[int, dict[str, Any]]:
    """Run the command. Return its exit status, and for each member what was saved or the error's code."""
    patient = world.patient()
    done = patient.hasteward("capture", *patient.where, "--output", "json")
    data = json.loads(done.stdout)["data"]
    saved = {row["member"]: "files" if row["files"] else "snapshot" for row in data["captured"]}
    return done.returncode, saved | {row["member"]: row["error"]["code"] for row in data["uncaptured"]}


def test_it_saves_a_leader_a_standby_and_a_crashed_member_and_changes_none_of_them() -> None:
    world = DamagedWorld()
    world.harm({"bao-2": "half copied"})

    assert captured(world) == (0, {"bao-0": "snapshot", "bao-1": "files", "bao-2": "files"})
    writes = [write for write in world.api.writes if LEASES.plural not in write]
    assert writes
    assert all(" pods hasteward-bao-2-" in write for write in writes)


def test_it_names_the_members_whose_files_are_unreadable_or_deleted() -> None:
    world = DamagedWorld()
    world.harm({"bao-0": "empty", "bao-1": "deleted while it runs", "bao-2": "unreadable"})

    status, members = captured(world)

    assert (status, members["bao-0"], members["bao-1"]) == (5, "files", "capture.no_files")
    assert world.captured() == {"bao-0"}


def test_a_copy_that_met_a_write_is_repeated_and_never_saved() -> None:
    world = DamagedWorld()
    world.servers["bao-1"].writes, world.servers["bao-2"].writes = 2, 3

    assert captured(world) == (5, {"bao-0": "snapshot", "bao-1": "files", "bao-2": "capture.no_files"})
    assert world.captured() == {"bao-1"}


def test_a_crashing_server_that_keeps_writing_has_to_be_stopped() -> None:
    world = DamagedWorld()
    world.harm({"bao-2": "overwritten"})
    world.servers["bao-2"].writes = 3

    assert captured(world)[1]["bao-2"] == "capture.moved"
