"""Errors name their cause, and hints name the repository as the user did; with real restic."""

from __future__ import annotations

import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from fault_sweep.rest_server import Backend

from hasteward.adapters.passwords import from_file
from hasteward.app.front import Access, InitRequest, PasswordText, RepositoryRequest, run
from hasteward.domain.errors import InvalidInput
from hasteward_commands.keys.request import KeyListRequest
from hasteward_commands.prune.restic import prune
from hasteward_restic.failures import ResticExit
from hasteward_restic.repository import ResticRepository
from hasteward_s3 import strays

PASSWORD = "correct horse battery"
TRACE = "main.run\n\tcmd/restic/main.go:20 +0x1d\nruntime.goexit\n\truntime/asm_amd64.s:1771\n"

Hasteward = Callable[[str], subprocess.CompletedProcess[str]]


@pytest.fixture
def hasteward(tmp_path: Path, location: Path, monkeypatch: pytest.MonkeyPatch) -> Hasteward:
    """Runs a line in a folder with ``repository`` and its ``password``."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    for name, text in {"password": PASSWORD, "other": "another one"}.items():
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(text)

    def pasted(line: str) -> subprocess.CompletedProcess[str]:
        argv = [sys.executable, "-m", "hasteward.cli.main", *shlex.split(line)[1:]]
        environment = {"PATH": os.environ["PATH"], "HOME": str(tmp_path)}
        return subprocess.run(
            argv, env=environment, cwd=tmp_path, capture_output=True, text=True, check=False
        )

    return pasted


@pytest.mark.parametrize(
    ("stderr", "reason"),
    [
        (f"Save(<data/d2>) failed: x\nwrite d2: no space left\n{TRACE}", "write d2: no space left"),
        (f"write d2: input/output error\ncontext canceled\n{TRACE}", "write d2: input/output error"),
        (f"panic: index out of range\n\ngoroutine 1 [running]:\n{TRACE}", "panic: index out of range"),
        (f"fatal error: out of memory\n\nruntime stack:\n{TRACE}", "fatal error: out of memory"),
        (
            "a notice\nFatal: unable to open config file\nIs there a repository?\n/x\n",
            "unable to open config file",
        ),
    ],
)
def test_the_reason_is_never_a_line_of_a_stack_trace(stderr: str, reason: str) -> None:
    assert ResticExit(1, b"", stderr).reason() == reason


def test_an_endless_password_file_is_refused() -> None:
    with pytest.raises(InvalidInput, match="/dev/zero cannot be read: it is larger than 1 MiB"):
        from_file("/dev/zero", "--here")


def test_a_key_that_restic_has_written_is_well_formed(
    open_at: Callable[..., ResticRepository], tmp_path: Path
) -> None:
    open_at(tmp_path / "new").init()
    (key,) = (tmp_path / "new" / "keys").iterdir()
    costly = json.dumps(json.loads(key.read_bytes()) | {"p": 10**6}).encode()

    assert not strays.is_malformed(f"keys/{key.name}", [key.read_bytes()])
    assert strays.is_malformed(f"keys/{hashlib.sha256(costly).hexdigest()}", [costly])


def test_a_prune_that_only_deletes_has_not_stalled(
    open_at: Callable[..., ResticRepository], location: Path
) -> None:
    class Slow(Backend):
        def place(self, kind: str, name: str) -> Path:
            time.sleep(1 if kind == "data" else 0)
            return super().place(kind, name)

    # restic deletes five at a time
    for number in range(60):
        (location / "data" / "00" / f"{number:064x}").write_bytes(b"unused")
    backend = Slow(location)
    try:
        prune(open_at(backend.url, patience=8).launcher)
    finally:
        backend.stop()

    assert list(backend.names("data")) == []


def test_the_hint_for_a_missing_target_creates_it_with_its_own_password(
    hasteward: Hasteward, tmp_path: Path
) -> None:
    (tmp_path / "config.toml").write_text(
        f'[repositories.near]\nbackups_path = "{tmp_path}/repository"\n'
        f'restic_password_file = "{tmp_path}/password"\n'
        f'[repositories.far]\nbackups_path = "{tmp_path}/far away"\n'
        f'restic_password_file = "{tmp_path}/other"\n'
    )
    copy = "hasteward copy --backups-path near --to far --config config.toml"

    (init,) = re.findall("next: (.*)", hasteward(copy).stderr)

    assert init == f"hasteward init --backups-path far --from near --config {tmp_path}/config.toml"
    assert (hasteward(init).returncode, hasteward(copy).returncode) == (0, 0)


@pytest.mark.usefixtures("hasteward")
def test_a_repository_on_a_claim_is_not_created_locally(tmp_path: Path) -> None:
    decoy = tmp_path / "backups"
    # Never the Kubernetes of whoever runs the tests: the keys would be listed by a Job there.
    nowhere = Access(kubeconfig=tmp_path / "no-kubeconfig")
    asked = RepositoryRequest(
        str(decoy), PasswordText(PASSWORD), name="kubernetes:main", claim="local", access=nowhere
    )

    for request, why in (
        (InitRequest(asked, force=True), "kubernetes:main is on the PersistentVolumeClaim local"),
        (KeyListRequest(asked), "no-kubeconfig"),
    ):
        with pytest.raises(InvalidInput, match=why) as told:
            run(request).result()
        assert "hasteward init" not in told.value.hint
    assert not decoy.exists()


@pytest.fixture(scope="module")
def twin(cheap_repository: Callable[[Path, str], Path], scratch: Path) -> Path:
    """Another repository with the same password."""
    return cheap_repository(scratch / "twin", PASSWORD)


@pytest.mark.parametrize(
    ("more", "other"),
    [
        ('[repositories.far]\nbackups_path = "{here}/far"', "far"),
        ('[repositories.far]\nbackups_path = "{here}/far"\nrestic_password_file = "{here}/link"', "far"),
        (
            '[repositories.far]\nbackups_path = "{here}/far"\nrestic_password_command = "cat {here}/link"',
            "far",
        ),
        ('[jobs.copy]\nto = ["{here}/far"]', "{here}/far"),
        ('[repositories.far]\nbackups_path = "{here}/far"\nrestic_password_file = "{here}/other"', ""),
        ('[repositories.again]\nbackups_path = "local:{here}/repository"', ""),
    ],
    ids=["inherited", "linked", "by a command", "target of a job", "its own", "another address"],
)
def test_a_password_that_another_repository_needs_is_not_replaced(
    hasteward: Hasteward, tmp_path: Path, twin: Path, more: str, other: str
) -> None:
    # In the other cases it cannot be opened, as if its volume were not mounted.
    if more.endswith('/far"'):
        (tmp_path / "far").symlink_to(twin)
    (tmp_path / "link").symlink_to("password")
    text = (
        'restic_password_file = "{here}/password"\n[repositories.near]\nbackups_path = "{here}/repository"\n'
    )
    (tmp_path / "config.toml").write_text((text + more).format(here=tmp_path))
    dry = "" if other else "--dry-run"

    done = hasteward(f"hasteward key rotate --backups-path near --yes --config config.toml {dry}")

    assert done.returncode == (21 if other else 0), done.stderr
    assert (f"also holds the password of {other.format(here=tmp_path)}," in done.stderr) == bool(other)
    assert [one.read_text() for one in tmp_path.glob("password*")] == [PASSWORD]
