"""Gaps on the command line, and ``hasteward accept``."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from office import PASSWORD, Office
from toy_cli import Entry

from hasteward import Gap
from hasteward.hookspecs import ENGINE_GROUP
from hasteward_lab.repository import write_repository
from hasteward_testing.toy.engine import ToyEngine

LIVE = Gap("toy.live", "app.db was read while it was written", "app.db", hint="stop its writer")
LOST = Gap("toy.denied", "photos cannot be read", "photos", missing=True)


@pytest.fixture
def toy(cli: Any) -> ToyEngine:
    engine = ToyEngine()
    cli.entries[0] = Entry("toy", ENGINE_GROUP, engine)
    return engine


def test_lost_data_ends_with_5_until_the_printed_command_accepts_it(
    cli: Any, there: Sequence[str], toy: ToyEngine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    toy.events = (LIVE,)
    good = cli("backup", *there, "--output", "json")
    toy.events = (LIVE, LOST)

    done = cli("backup", *there)

    assert (good.code, done.code, "Get it back" in done.out) == (5, 5, False)
    assert f"--snapshot {good.data['snapshot'][:8]}\n" in cli("restore", *there, "--dry-run").out
    listing = cli("get", "backups", *there).out
    assert f"the last backup without this gap is {good.data['snapshot'][:8]}" in listing
    words = next(shlex.split(line)[2:] for line in listing.splitlines() if "next: hasteward accept" in line)
    assert cli(*words, "--output", "json").envelope["errors"][0]["code"] == "gate.yes"
    assert "is accepted" in cli(*words, "--yes").out
    assert "Nothing of box is left" in cli(*words).out
    monkeypatch.setenv("HASTEWARD_SUMMARY", f"{tmp_path}/summary")
    done = cli("backup", *there, "--output", "json")
    assert [LIVE.text in error["message"] for error in done.envelope["errors"]] == [True]
    assert words[words.index("--gap") + 1] in (tmp_path / "summary").read_text()
    assert cli("get", "backups", *there, "--output", "json").data["openGaps"] == [good.data["gaps"][0]["id"]]
    cli("accept", *there, "--yes")
    assert cli("backup", *there).code == 0


def test_nothing_is_accepted_that_was_not_meant(cli: Any, there: Sequence[str], toy: ToyEngine) -> None:
    def error(*words: str) -> Any:
        return cli("accept", *there, *words, "--output", "json").envelope["errors"][0]["code"]

    assert error("--yes") == "snapshot.none"
    toy.events = (LIVE,)
    cli("backup", *there)
    token = cli("accept", *there, "--dry-run", "--output", "json").data["plan"]["token"]
    toy.events = (LIVE, LOST)
    cli("backup", *there)

    assert error("--confirm", token) == "gate.token"
    assert error("--gap", "12345678", "--yes") == "gap.unknown"
    assert error("--gap", "", "--yes") == "setting.invalid"
    assert len(cli("get", "backups", *there, "--output", "json").data["openGaps"]) == 2


@pytest.mark.servers
@pytest.mark.long
def test_a_collapse_in_several_real_repositories(tmp_path: Path) -> None:
    office, photo = Office(tmp_path), tmp_path / "site" / "photo"
    tables = (f'[repositories.{name}]\nbackups_path = "{tmp_path}/{name}"\n' for name in ("far", "away"))
    office.configured(office.directory("site") + "".join(tables))
    write_repository(tmp_path / "far", PASSWORD)
    photo.write_bytes(bytes(100_000))
    good = office.data("backup", "-c", "site")["snapshot"]
    photo.unlink()
    assert f"--snapshot {good[:8]}" in office("backup", "-c", "site").stdout
    assert office("copy", "--to", "far").returncode == 0
    none = (f"--keep-{rule}=0" for rule in ("daily", "weekly", "monthly", "yearly"))
    prune = ("prune", "--backups-path", "far", "--keep-last=1", *none)
    assert office.data(*prune)["kept"][1]["reasons"][0].startswith("last without gap")
    named = office.data("accept", "-c", "site", "--backups-path", "store", "--dry-run")["repositories"]
    assert [row["name"] for row in named] == ["store"]

    found = office.data("accept", "-c", "site", "--yes")["repositories"]

    assert {row["name"]: len(row["gaps"]) for row in found} == {"store": 1, "far": 1, "away": 0}
    assert len(office.data(*prune)["removed"]) == 1
    assert office("backup", "-c", "site").returncode == 0
