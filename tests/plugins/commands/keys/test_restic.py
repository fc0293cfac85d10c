"""Keys of a real repository, and the files that hold their passwords."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import json
import os
import signal
import stat
import threading
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from fault_sweep.rest_server import Backend

from hasteward.app.front import (
    Confirmation,
    Finished,
    PasswordFile,
    PasswordSecret,
    PasswordText,
    RepositoryRequest,
    World,
    run,
)
from hasteward.domain.errors import InvalidInput, Refused, RunFailed, WrongPassword
from hasteward.ports.kubernetes import SECRETS, ApiConflict
from hasteward_commands.keys.password_places import PasswordInFile, PasswordInSecret
from hasteward_commands.keys.request import KeyAddRequest, KeyListRequest, KeyRemoveRequest, KeyRotateRequest
from hasteward_restic.repository import ResticRepository
from hasteward_testing.kubernetes import FakeKubernetes, Result

PASSWORD = "correct horse battery"
YES = Confirmation(agreed=True)


@pytest.fixture(autouse=True)
def own_state(monkeypatch: pytest.MonkeyPatch, tmp_path: Path, environment: dict[str, str]) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setenv("XDG_CACHE_HOME", environment["XDG_CACHE_HOME"])


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """The file that the password is in."""
    path = tmp_path / "secrets" / "password"
    path.parent.mkdir()
    path.write_text(f"{PASSWORD}\n", encoding="utf-8")
    path.chmod(0o640)
    return path


def test_a_password_is_replaced_in_its_file_by_one_that_opens(location: Path, file: Path) -> None:
    link = file.with_name("link")
    link.symlink_to(file)
    asked = RepositoryRequest(str(location), PasswordFile(str(link)))

    done = run(KeyRotateRequest(asked), confirmation=YES).result()

    new, old = file.read_text(encoding="utf-8").strip(), f"password.old-{done.removed[0].id[:8]}"
    assert new != PASSWORD
    assert link.is_symlink()
    assert sorted(one.name for one in file.parent.iterdir()) == ["link", "password", old]
    assert {stat.S_IMODE(one.stat().st_mode) for one in file.parent.iterdir()} == {0o640}
    assert [key.id for key in run(KeyListRequest(asked)).result().keys] == [done.added.id]
    with pytest.raises(WrongPassword):
        run(KeyListRequest(RepositoryRequest(str(location), PasswordText(PASSWORD)))).result()


def test_another_password_is_made_for_a_file_that_is_not_there_and_its_key_can_be_removed(
    location: Path, file: Path
) -> None:
    asked = RepositoryRequest(str(location), PasswordFile(str(file)))
    paper = file.with_name("paper")

    planned = run(KeyAddRequest(asked, PasswordFile(str(paper))), confirmation=Confirmation(dry_run=True))
    assert planned.result().dry_run
    assert not paper.exists()
    added = run(KeyAddRequest(asked, PasswordFile(str(paper)))).result().added

    other = RepositoryRequest(str(location), PasswordFile(str(paper)))
    assert [(key.id == added.id, key.current) for key in run(KeyListRequest(other)).result().keys] == [
        (False, False),
        (True, True),
    ]
    assert stat.S_IMODE(paper.stat().st_mode) == 0o600
    with pytest.raises(InvalidInput, match="opens the repository already"):
        run(KeyAddRequest(asked, PasswordFile(str(paper)))).result()
    with pytest.raises(InvalidInput, match="belongs to the password that was given"):
        run(KeyRemoveRequest(other, added.id[:8])).result()
    with pytest.raises(Refused, match="confirmation required"):
        run(KeyRemoveRequest(asked, added.id[:8])).result()
    run(KeyRemoveRequest(asked, added.id[:8]), confirmation=YES).result()
    with pytest.raises(WrongPassword):
        run(KeyListRequest(other)).result()


def test_a_key_that_restic_might_not_try_is_not_made(location: Path, file: Path) -> None:
    key = next((location / "keys").iterdir())
    made = json.loads(key.read_bytes())
    for number in range(19):
        raw = json.dumps({**made, "username": str(number)}).encode()
        (location / "keys" / hashlib.sha256(raw).hexdigest()).write_bytes(raw)

    asked = RepositoryRequest(str(location), PasswordFile(str(file)))
    with pytest.raises(InvalidInput, match="has 20 keys"):
        run(KeyAddRequest(asked, PasswordText("one more"))).result()


def secret(password: str, **more: Any) -> FakeKubernetes:
    api = FakeKubernetes(lambda *_: Result())
    encoded = {"password": base64.b64encode(password.encode()).decode(), "user": "bWU="}
    metadata = {"namespace": "db", "name": "restic", **more}
    api.add(SECRETS, {"metadata": metadata, "data": encoded})
    return api


def test_a_password_is_replaced_in_its_secret(location: Path) -> None:
    api = secret(PASSWORD)
    world = World(kubernetes=lambda _: api)
    asked = RepositoryRequest(str(location), PasswordSecret("db/restic/password"))

    done = run(KeyRotateRequest(asked), confirmation=YES, world=world).result()

    data = api.get(SECRETS, "db", "restic")["data"]
    old = f"password.old-{done.removed[0].id[:8]}"
    assert sorted(data) == ["password", old, "user"]
    assert base64.b64decode(data[old]).decode() == PASSWORD
    assert run(KeyListRequest(asked), world=world).result().keys[0].id == done.added.id


def test_a_secret_managed_by_another_controller_is_left_alone() -> None:
    api = secret("x", ownerReferences=[{"kind": "ExternalSecret", "name": "restic"}])
    with pytest.raises(Refused, match="is made by its ExternalSecret"):
        PasswordInSecret(api, "db/restic/password", "a test")


def test_a_secret_that_changes_meanwhile_is_not_overwritten(monkeypatch: pytest.MonkeyPatch) -> None:
    api = secret("x")
    place = PasswordInSecret(api, "db/restic/password", "a test")
    stale = api.get(SECRETS, "db", "restic")
    api.replace(SECRETS, "db", "restic", {**stale, "data": {**stale["data"], "user": "eW91"}})
    monkeypatch.setattr(place, "_get_secret", lambda: stale)

    with pytest.raises(ApiConflict):
        place.following()


def test_where_nothing_can_be_written_nothing_is_begun(
    read_only: Path, repository: ResticRepository, saved_files: Callable[[Path], int]
) -> None:
    place = PasswordInFile(str(read_only / "password"))

    with pytest.raises(RunFailed, match="Read-only file system"):
        place.following()


def test_a_pipe_is_refused_as_password_file(location: Path) -> None:
    with pytest.raises(InvalidInput, match="is not a regular file"):
        PasswordInFile("/dev/null")
    with pytest.raises(InvalidInput, match="where it cannot be replaced"):
        run(KeyRotateRequest(RepositoryRequest(str(location), PasswordText(PASSWORD)))).result()


@pytest.mark.long
@pytest.mark.sweep(1)
@pytest.mark.timeout(900)
@pytest.mark.parametrize("accident", ["killed", "answers 500", "does not answer"])
@pytest.mark.parametrize(
    "step", [("POST", "keys", 1), ("DELETE", "keys", 1)], ids=["while a key is added", "while one is removed"]
)
def test_after_any_failure_the_stored_password_works_and_the_next_run_finishes(
    step: tuple[str, str, int], accident: str, location: Path, file: Path, processes: Any
) -> None:
    backend = Backend(location)
    asked = RepositoryRequest(backend.url, PasswordFile(str(file)), stall_seconds=12)
    struck = backend.strike(step, code=500 if accident == "answers 500" else 0)
    ended: list[Finished] = []
    thread = threading.Thread(target=lambda: ended.append(run(KeyRotateRequest(asked), confirmation=YES)))
    thread.start()
    while not struck.reached.wait(0.1):
        assert thread.is_alive(), ended
    if accident == "killed":
        for group in processes.groups(backend.url):
            os.killpg(group, signal.SIGKILL)
    thread.join()
    backend.calm()

    assert ended[0].error is not None
    patient = replace(asked, stall_seconds=60)
    assert len(run(KeyListRequest(patient)).result().keys) >= 1
    assert run(KeyRotateRequest(patient), confirmation=YES).error is None
    assert [key.current for key in run(KeyListRequest(patient)).result().keys] == [True]
    with pytest.raises(WrongPassword):
        run(KeyListRequest(replace(patient, password=PasswordText(PASSWORD)))).result()
    backend.stop()


def test_on_a_full_disk_nothing_is_begun(small_file_system: Path) -> None:
    file = small_file_system / "password"
    file.write_text(PASSWORD)
    with contextlib.suppress(OSError), (small_file_system / "ballast").open("wb") as ballast:
        while ballast.write(bytes(4096)):
            ballast.flush()

    with pytest.raises(RunFailed, match="No space left"):
        PasswordInFile(str(file)).following()

    assert file.read_text() == PASSWORD


def test_where_the_repository_has_no_room_for_another_key_the_old_one_stays(
    small_repository: Path, file: Path
) -> None:
    asked = RepositoryRequest(str(small_repository), PasswordFile(str(file)), stall_seconds=60)
    ballast = small_repository.with_name("ballast")
    with contextlib.suppress(OSError), ballast.open("wb", buffering=0) as filling:
        while filling.write(bytes(4096)):
            pass

    failed = run(KeyRotateRequest(asked), confirmation=YES)

    assert failed.error is not None
    assert failed.error.code == "restic.full"
    assert file.read_text(encoding="utf-8").strip() == PASSWORD
    assert len(run(KeyListRequest(asked)).result().keys) == 1
    ballast.unlink()
    assert run(KeyRotateRequest(asked), confirmation=YES).error is None
    assert [key.current for key in run(KeyListRequest(asked)).result().keys] == [True]
