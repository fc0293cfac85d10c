"""Around restic: its environment, passwords with blanks, a server that does not answer, a lost volume."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward.adapters.passwords import from_file
from hasteward.domain.errors import HastewardError, Refused, WrongPassword
from hasteward_restic.environment import child_environment
from hasteward_restic.failures import Redactor, ResticExit, failure, stalled
from hasteward_restic.known_repositories import KnownRepositories
from hasteward_restic.password import Password
from hasteward_restic.program import ResticProgram
from hasteward_restic.repository import ResticRepository


def test_no_variable_of_restic_changes_what_a_command_means() -> None:
    given = {
        "RESTIC_HOST": "elsewhere",
        "RESTIC_PROGRESS_FPS": "60",
        "RESTIC_REPOSITORY_FILE": "/x",
        "RESTIC_CACERT": "/ca.pem",
        "RESTIC_REST_USERNAME": "joe",
    }

    told = child_environment(given, "/b", "geheimnis")

    assert {name: told[name] for name in told if name.startswith("RESTIC_")} == {
        "RESTIC_REPOSITORY": "/b",
        "RESTIC_PROGRESS_FPS": "0.1",
        "RESTIC_CACERT": "/ca.pem",
        "RESTIC_REST_USERNAME": "joe",
    }


def test_a_repository_with_its_own_credentials_inherits_no_others(
    monkeypatch: pytest.MonkeyPatch, program: ResticProgram, tmp_path: Path
) -> None:
    """Two repositories of one process may use different accounts with the same provider."""
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "ours")
    monkeypatch.setenv("RESTIC_REST_USERNAME", "joe")
    stand_in = tmp_path / "restic"
    stand_in.write_text(f"#!/bin/sh\nenv >{tmp_path}/told\nexit 1\n")
    stand_in.chmod(0o755)

    def told(credentials: dict[str, str] | None) -> set[str]:
        asked = replace(program, path=str(stand_in))
        secret = Password(lambda: "geheim")
        with pytest.raises(HastewardError):
            ResticRepository("s3:http://127.0.0.1:9/b", secret, asked, credentials=credentials).open()
        lines = (tmp_path / "told").read_text().splitlines()
        return {line for line in lines if line.startswith(("AWS_ACCESS_", "RESTIC_REST_"))}

    assert told(None) == {"AWS_ACCESS_KEY_ID=ours", "RESTIC_REST_USERNAME=joe"}
    assert told({"AWS_ACCESS_KEY_ID": "theirs"}) == {"AWS_ACCESS_KEY_ID=theirs"}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_password_file_is_read_as_editors_save_it(encoding: str, tmp_path: Path) -> None:
    path = tmp_path / "password"
    path.write_bytes("zwei Wörter\r\n".encode(encoding))

    assert Password(lambda: from_file(str(path), "--here")).reveal() == "zwei Wörter"


@pytest.mark.parametrize("exact", [True, False])
def test_blanks_around_a_password_are_tried_both_ways(
    exact: bool, program: ResticProgram, environment: dict[str, str], tmp_path: Path
) -> None:
    def at(location: Path, *, exact: bool) -> ResticRepository:
        secret = Password(lambda: " two words ", exact=exact)
        return ResticRepository(str(location), secret, program, environment, patience=600)

    made = at(tmp_path / "new", exact=exact).init()

    assert at(tmp_path / "new", exact=not exact).open().id == made.id
    by_hand = {**environment, "RESTIC_PASSWORD": " two words " if exact else "two words", "PATH": "/bin"}
    subprocess.run(
        [program.path, "-r", tmp_path / "new", "cat", "config"], env=by_hand, check=True, capture_output=True
    )


def test_a_password_that_is_wrong_either_way_does_not_open(
    open_at: Callable[..., ResticRepository], location: Path
) -> None:
    with pytest.raises(WrongPassword):
        open_at(location, password=" not the one ").open()


def test_an_unresponsive_server_is_reported_at_once(open_at: Callable[..., ResticRepository]) -> None:
    told: list[str] = []
    # port 9 of this machine: nobody listens there
    repository = open_at("rest:http://joe:hu@sh@127.0.0.1:9/", patience=300)
    repository.on_retry(told.append)

    repository.prefetch("open")
    deadline = time.monotonic() + 60
    while not told and time.monotonic() < deadline:
        time.sleep(0.1)
    repository.close()

    assert "connection refused" in told[0]
    assert "hu" not in told[0].replace("http", "")


def test_a_known_repository_is_only_forgotten_on_request(tmp_path: Path) -> None:
    known = KnownRepositories(tmp_path / "repositories.json")
    known.require_new("/backups")
    known.check("/backups", "a" * 64)

    with pytest.raises(Refused, match="aaaaaaaa was there") as told:
        known.require_new("/backups")
    assert told.value.hint.endswith(": hasteward init --backups-path /backups --force")

    known.forget("/backups")
    known.require_new("/backups")
    known.check("/backups", "b" * 64)


def test_a_full_repository_names_what_makes_room() -> None:
    words = "Fatal: write /my backups/data/29/x: no space left on device"
    stderr = f'{{"message_type":"exit_error","code":1,"message":"{words}"}}\n'

    error = failure(ResticExit(1, b"", stderr), doing="saving x", location="/my backups", redact=Redactor([]))

    assert error.code == "restic.full"
    assert error.hint.splitlines()[0].endswith(": hasteward prune --backups-path '/my backups' --dry-run")


def test_no_prune_is_suggested_for_a_full_temporary_directory() -> None:
    outcome = ResticExit(1, b"", "Fatal: write /tmp/restic-temp-pack-1: no space left on device")

    error = failure(outcome, doing="saving x", location="/my backups", redact=Redactor([]))

    assert ("TMPDIR" in error.hint, "prune" in error.hint) == (True, False)


@pytest.mark.parametrize("location", ["/my backups", "s3:store.example/backups"], ids=["disk", "remote"])
def test_retries_over_a_quota_mean_a_full_repository(location: str) -> None:
    outcome = ResticExit(
        0, b"", "Save(<lock/ab>) returned error, retrying after 1s: write: disk quota exceeded"
    )

    error = stalled(outcome, doing="saving x", seconds=1, redact=Redactor([]), location=location)

    assert error.code == "restic.full"
