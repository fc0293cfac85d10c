"""Holds in real repositories: with prunes, copies, and a prune that runs at the same time."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest
from office import PASSWORD, Office, until
from stores import needs, rest_server

from hasteward_lab.repository import write_repository

pytestmark = pytest.mark.servers

PRUNE = ("prune", "-c", "site", "--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")


@pytest.fixture
def office(tmp_path: Path) -> Office:
    """A host with two backups."""
    office = Office(tmp_path)
    office.configured(f'{office.directory("site")}[repositories.far]\nbackups_path = "{tmp_path}/far"\n')
    for _ in range(2):
        office.data("backup", "-c", "site")
    return office


def oldest(office: Office) -> str:
    return str(office.data("get", "backups")["backups"][-1]["id"])


def before_restic(office: Office, command: str, action: str) -> None:
    """Run the shell's `action` whenever hasteward starts this command of restic."""
    wrapper = office.folder / "restic"
    script = f'case " $* " in *" {command} "*) {action};; esac\nexec {shutil.which("restic")} "$@"'
    wrapper.write_text(f"#!/bin/sh\n{script}\n")
    wrapper.chmod(0o700)
    office.environment["PATH"] = f"{office.folder}:{os.environ['PATH']}"


def test_a_hold_and_its_release_reach_the_copy_and_both_prunes(office: Office) -> None:
    write_repository(office.folder / "far", PASSWORD)
    far = ("--backups-path", "far")
    office.environment["TZ"] = "Asia/Tokyo"
    office.data("keep", "--snapshot", oldest(office), "--label", "before, upgrade", "--until", "2099-06-30")
    office.data("copy", "--to", "far")

    for place in ((), far):
        assert office.data(*PRUNE, *place)["kept"][1]["reasons"] == [
            'held as "before, upgrade" until 2099-06-30 14:59:59 UTC'
        ]

    assert office("keep", "--release", "--label", "before, upgrade").returncode == 0
    assert len(office.data(*PRUNE)["removed"]) == 1
    assert "1 change to holds copied" in office("copy", "--to", "far").stdout
    assert len(office.data(*PRUNE, *far)["removed"]) == 1
    assert "nothing new" in office("copy", "--to", "far").stdout


@needs("restic-rest-server")
def test_a_backup_is_held_and_released_in_an_append_only_repository(office: Office) -> None:
    with rest_server(office.folder, options=["--append-only"]) as url:
        there = ("--backups-path", f"rest:{url}/store/", "--label", "audit")
        held = office.data("keep", *there)
        released = office.data("keep", "--release", *there)

    assert held["holds"] == released["released"] == [{"label": "audit", "until": None}]


@pytest.mark.parametrize(("paused_before", "is_held"), [("backup", True), ("forget", False)])
def test_beside_a_prune_it_says_held_only_of_a_backup_that_stays(
    office: Office, paused_before: str, is_held: bool
) -> None:
    """The prune is paused before it announces its removals, or after it has read the holds the last time."""
    snapshot = oldest(office)
    gate = office.folder / "gate"
    os.mkfifo(gate)
    pause = f"[ -s {office.log} ] || {{ echo paused > {office.log}; read -r _ < {gate}; }}"
    before_restic(office, paused_before, pause)

    with office.start(*PRUNE, stdout=subprocess.DEVNULL) as prune:
        until(office.logged, prune)
        done = office("keep", "--snapshot", snapshot, "--label", "late")
        gate.write_text("go\n")

    assert (done.returncode == 0, oldest(office) == snapshot) == (is_held, is_held)


@pytest.mark.parametrize(
    ("reason", "removes"),
    [
        ("write data/29/x: input/output error", False),
        ("write /tmp/restic-temp-pack-1: no space left on device", False),
        ("write data/29/x: disk quota exceeded", True),
    ],
    ids=["passing error", "full TMPDIR", "full repository"],
)
def test_only_a_full_repository_is_pruned_without_an_announcement(
    office: Office, reason: str, removes: bool
) -> None:
    """Anywhere else, a `keep` could record its hold meanwhile and learn nothing of the prune."""
    snapshot = oldest(office)
    before_restic(office, "backup", f"echo 'Fatal: unable to save snapshot: {reason}' >&2; exit 1")

    done = office(*PRUNE)

    assert (done.returncode == 0, oldest(office) != snapshot) == (removes, removes)
    assert removes or reason in done.stderr
