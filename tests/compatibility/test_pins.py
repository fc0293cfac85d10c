"""Today's code honours the pins that a798272d has recorded (format 1), and continues the state of its host.

`pins.tar.xz` has the disks /srv and /mnt of a host, and that release's answers to ``get`` and to a dry run of
``prune``. Each cluster was backed up on 1, 2 and 3 March 2026, and lost data after the first backup:

- `site` lost its file `rows`. The gap is open.
- `archive` has the same history, but its gap was accepted, which releases the pin.
- `blog` lost that file too, and then got other rows. The gap has closed, which sets a second pin.
- `wiki` lost its folder `pages`, which is too small for a gap. At last it was restored over the text "later".
"""

from __future__ import annotations

import json
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from earlier import EarlierClock
from own_machine import NOBODY, Machine
from real_restic import environment, open_at, program, scratch  # noqa: F401  fixtures

from hasteward import Refused
from hasteward.domain.snapshots.pins import Pin
from hasteward_hosts.jobs.state.former_clusters import FormerClusters
from hasteward_hosts.jobs.state.watch_state import WatchState

from tests.compatibility.released_files import unpack

CONFIG = "/srv/config.toml"
ONLY_THE_LAST = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")
#: a fixed time, because pins expire
UPGRADE = datetime(2026, 3, 3, 12, tzinfo=UTC)


class UpgradedHost(Machine):
    def answer(self, *argv: str, time: datetime = UPGRADE) -> Any:
        """Run a command of today at `time`, and return the data of its answer."""
        clock = EarlierClock()
        clock.set(time)
        command = (*clock.program(), *argv, "--config", CONFIG, "--output", "json")
        done = self.run(*command, RESTIC_PASSWORD="released", XDG_STATE_HOME="/srv/state")
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)["data"]

    def released_answer(self, name: str) -> Any:
        return json.loads((self.folder / f"{name}.json").read_text())["data"]


@pytest.fixture
def host(tmp_path: Path) -> UpgradedHost:
    unpack("a798272d", "pins.tar.xz", tmp_path)
    return UpgradedHost(tmp_path, uid=NOBODY, name="web1")


@pytest.fixture
def released_state(host: UpgradedHost, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(host.folder / "srv/state"))


def night(day: int, second: int) -> datetime:
    return datetime(2026, 3, day, 2, 1, second, tzinfo=UTC)


def pin(cluster: str, run: str, time: datetime, since: datetime, reason: str, *gaps: str) -> Pin:
    return Pin(f"office/{cluster}/files.tar", run, time, "", f"/srv/{cluster}", since, reason, gaps)


def reasons_to_keep(prune: Any) -> dict[str, list[str]]:
    return {backup["id"]: backup["reasons"] for backup in prune["kept"]}


def first_backups(prune: Any) -> dict[str, str]:
    """The ids of the kept backups from before the losses, by cluster."""
    return {backup["cluster"]: backup["id"] for backup in prune["kept"] if backup["time"] < "2026-03-02"}


def test_every_field_of_every_pin_is_read(host: UpgradedHost, open_at: Any) -> None:  # noqa: F811  the fixture
    repository = open_at(host.folder / "mnt/backups", password="released")

    pins = {Pin.of(snapshot) for snapshot in repository.snapshots() if snapshot.tags.type == "pin"}

    assert pins == {
        pin("site", "be7d392c65f9c423", night(1, 0), night(2, 2), "/srv/site/rows has gone", "15daca7b"),
        pin(
            "archive", "e9ad33fab3515563", night(1, 3), night(2, 6), "/srv/archive/rows has gone", "e9e0e3db"
        ),
        pin("wiki", "ea315024a9f0eb36", night(1, 5), night(2, 8), "/srv/wiki/pages has gone"),
        pin("blog", "7ec0804a3a1a484c", night(1, 8), night(2, 11), "/srv/blog/rows has gone", "193623f9"),
        pin("blog", "7ec0804a3a1a484c", night(1, 8), night(3, 9), "gap 193623f9 has closed", "193623f9"),
    }


def test_a_prune_keeps_what_the_release_keeps_and_the_lost_data_comes_back(host: UpgradedHost) -> None:
    prune = host.answer("prune", *ONLY_THE_LAST, "--yes")
    host.answer("restore", "-c", "wiki", "--snapshot", first_backups(prune)["wiki"], "--yes")

    assert reasons_to_keep(prune) == reasons_to_keep(host.released_answer("prune"))
    assert (host.folder / "srv/wiki/pages/hours").read_text() == "hours\n" * 5000


def test_a_pin_expires_30_days_after_the_release_has_set_it(host: UpgradedHost) -> None:
    prune = host.answer("prune", *ONLY_THE_LAST, "--dry-run", time=datetime(2026, 4, 1, 12, tzinfo=UTC))

    assert first_backups(prune).keys() == {"site", "blog"}


def test_a_loss_is_found_by_the_file_sizes_that_the_release_has_recorded(host: UpgradedHost) -> None:
    # The total size stays, so only the size of each file shows it.
    (host.folder / "srv/blog/rows").rename(host.folder / "srv/blog/other")
    host.answer("backup", "-c", "blog")

    prune = host.answer("prune", "-c", "blog", *ONLY_THE_LAST, "--dry-run")

    assert "pinned until 2026-04-02: /srv/blog/rows has gone" in str(reasons_to_keep(prune))


def test_the_restore_of_a_directory_is_undone(host: UpgradedHost) -> None:
    (kept,) = host.released_answer("kept")["kept"]

    host.answer("undo", kept["run"], "-c", "wiki", "--yes")

    assert (host.folder / "srv/wiki/index").read_text() == "later\n"


@pytest.mark.usefixtures("released_state")
def test_the_last_status_check_is_known() -> None:
    assert WatchState.load(CONFIG) == WatchState(
        checked=datetime.fromisoformat("2026-03-03T02:01:13.193Z"),
        since={"gap 15daca7b": datetime.fromisoformat("2026-03-02T02:01:14.919Z")},
        scopes=("status /srv/config.toml /mnt/backups",),
    )


@pytest.mark.usefixtures("released_state")
def test_a_job_does_not_widen_when_its_file_loses_the_recorded_clusters() -> None:
    clusters = FormerClusters(CONFIG, dry_run=True)

    # No run has used this repository, so the run records cannot stand in for the state.
    with pytest.raises(Refused, match="it had standalone/office/site"):
        clusters.refuse_widening(job="tidy", command="prune", repository="other")
