"""The cached listing of a real repository never stands in for what has changed."""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from real_restic import PASSWORD, TAGS

from hasteward.cli.main import main
from hasteward_monitoring import listing_cache
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository


@pytest.mark.usefixtures("clean_environment")
def test_an_unchanged_directory_is_not_listed_again_and_every_change_is_seen(
    repository: ResticRepository,
    location: Path,
    cheap_repository: Callable[[Path, str], Path],
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    def answer(*command: str, password: str = PASSWORD) -> Any:
        words = [*command, "--backups-path", str(location), "--output", "json"]
        main([*words, "--restic-password-command", f"echo {password}"])
        return json.loads(capsys.readouterr().out)["data"]

    def read(password: str = PASSWORD) -> Any:
        return answer("get", "status", "--fleet", password=password)["fleet"]

    assert read()["repositories"][0]["state"] == "empty"
    with repository.save("shop/pg/dump", TAGS, datetime.now(UTC), stall_seconds=60) as stream:
        stream.write(b"rows")
        stream.commit()
    assert read("wrong")["repositories"][0]["state"] == "unread"
    first = read()
    assert [one["reason"] for one in first["clusters"]] == ["none of its snapshots is proven"]
    assert read("wrong")["repositories"][0]["state"] == "unread"
    assert read() == first

    (cached,) = (tmp_path / "home" / ".cache" / "hasteward" / "listings").iterdir()
    assert cached.stat().st_mode & 0o777 == 0o600
    # Other commands take the listing from there too, but only after the password has opened the repository.
    cached.write_text(cached.read_text().replace("shop/pg/dump", "shop/pg/cached"))
    assert [backup["path"] for backup in answer("get", "backups")["backups"]] == ["shop/pg/cached"]
    assert answer("get", "backups", password="wrong") is None
    cached.write_text("{")
    assert [backup["path"] for backup in answer("get", "backups")["backups"]] == ["shop/pg/dump"]
    assert read() == first

    shutil.rmtree(location)
    assert read()["repositories"][0]["state"] == "unread"
    cheap_repository(location, PASSWORD)
    assert "when last used" in read()["repositories"][0]["reason"]


@pytest.mark.usefixtures("clean_environment")
def test_of_many_snapshots_only_the_added_ones_are_listed_and_any_other_change_lists_all(
    repository: ResticRepository,
    location: Path,
    program: ResticProgram,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    calls, restic = tmp_path / "calls", tmp_path / "bin" / "restic"
    restic.parent.mkdir()
    restic.write_text(f'#!/bin/sh\necho "$*" >>{calls}\nexec {program.path} "$@"\n')
    restic.chmod(0o755)
    monkeypatch.setenv("PATH", f"{restic.parent}:{os.environ['PATH']}")
    monkeypatch.setenv("RESTIC_PASSWORD", PASSWORD)
    monkeypatch.setattr(listing_cache, "MANY", 1)

    def save(cluster: str, engine: str = "cnpg") -> str:
        tags = replace(TAGS, cluster=cluster, engine=engine)
        with repository.save(f"shop/{cluster}/dump", tags, datetime.now(UTC), stall_seconds=60) as stream:
            stream.write(b"rows")
            return stream.commit().snapshot_id

    def read() -> tuple[str, list[str]]:
        """Return the clusters' names, and the ids that the last listing was limited to."""
        calls.write_text("")
        main(["get", "status", "--fleet", "--backups-path", str(location), "--output", "json"])
        rows = json.loads(capsys.readouterr().out)["data"]["fleet"]["clusters"]
        *_, listing = (line for line in calls.read_text().splitlines() if line.startswith("snapshots"))
        return "".join(row["cluster"]["name"] for row in rows), listing.split()[3:]

    first, _ = save("a"), save("b")
    assert read() == ("ab", [])
    added = save("c")
    assert read() == ("abc", [added])

    (location / "snapshots" / first).unlink()
    save("d"), save("e")
    assert read() == ("bcde", [])

    (cached,) = (tmp_path / "home" / ".cache" / "hasteward" / "listings").iterdir()
    cached.write_bytes(cached.read_bytes()[:-1])
    save("f")
    assert read() == ("bcdef", [])

    # A file that the listing lacks is another program's, or could not be read this time.
    save("x", engine="")
    assert read() == ("bcdef", [])
    save("g")
    assert read() == ("bcdefg", [])


@pytest.mark.usefixtures("clean_environment")
def test_neither_a_changed_password_file_nor_an_unreadable_snapshot_goes_unnoticed(
    repository: ResticRepository, location: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    password = tmp_path / "password"

    def answer(*command: str) -> Any:
        flags = ["--backups-path", str(location), "--restic-password-file", str(password)]
        main([*command, *flags, "--output", "json"])
        return json.loads(capsys.readouterr().out)

    def state() -> str:
        return str(answer("get", "status", "--fleet")["data"]["fleet"]["repositories"][0]["state"])

    with repository.save("shop/pg/dump", TAGS, datetime.now(UTC), stall_seconds=60) as stream:
        stream.write(b"rows")
        saved = stream.commit().snapshot_id
    password.write_text(PASSWORD)
    assert state() == "ready"
    password.write_text("wrong")
    assert state() == "unread"

    password.write_text(PASSWORD)
    (location / "snapshots" / ("0" * 64)).write_bytes((location / "snapshots" / saved).read_bytes()[::-1])
    assert state() == "damaged"
    warnings = {warning["code"]: warning["message"] for warning in answer("get", "backups")["warnings"]}
    assert warnings["repository.damaged"].startswith("restic cannot read snapshot 00000000, ")
