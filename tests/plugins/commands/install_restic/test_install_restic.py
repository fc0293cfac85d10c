"""`install-restic` from files and loopback. The archives of Debian are tried in tests/downstream."""

from __future__ import annotations

import bz2
import hashlib
import http.server
import os
import threading
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from hasteward.cli.render.hints import hint_lines
from hasteward.domain.errors import DependencyError
from hasteward_restic.program import find_program


def restic(version: str, update: str = "exit 1") -> bytes:
    return f'#!/bin/sh\nif [ "$1" = version ]; then echo restic {version}; else {update}; fi\n'.encode()


def given(file: Path, content: bytes) -> tuple[str, ...]:
    file.write_bytes(content)
    return "--from", str(file), "--sha256", hashlib.sha256(content).hexdigest()


@pytest.fixture
def own(cli: Any, tmp_path: Path) -> Path:
    return tmp_path / "home" / ".local" / "share" / "hasteward" / "restic"


@pytest.fixture
def old(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A restic on PATH that is too old."""
    path = tmp_path / "bin" / "restic"
    path.parent.mkdir()
    path.write_bytes(restic("0.14.0"))
    path.chmod(0o755)
    monkeypatch.setenv("PATH", f"{path.parent}:{os.environ['PATH']}")
    return path


@pytest.fixture
def served(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    class Quiet(http.server.SimpleHTTPRequestHandler):
        def log_message(self, *_: object) -> None:
            pass

    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with http.server.HTTPServer(("127.0.0.1", 0), partial(Quiet, directory=str(tmp_path))) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_an_old_restic_is_refused_with_the_command_that_ends_that(
    cli: Any, old: Path, own: Path, tmp_path: Path
) -> None:
    with pytest.raises(DependencyError) as refused:
        find_program()
    assert ("next", "hasteward install-restic") in hint_lines(refused.value.hint)

    done = cli("install-restic", *given(tmp_path / "new", restic("0.19.1")))

    assert done.out == f"Installed restic 0.19.1 as {own}\n"
    assert (find_program().path, find_program().version) == (str(own), "0.19.1")
    assert hint_lines(f"{own} -r /backups repair index") == [("next", f"{own} -r /backups repair index")]


def test_a_packed_release_is_downloaded(cli: Any, own: Path, served: str, tmp_path: Path) -> None:
    *_, digest = given(tmp_path / "restic.bz2", bz2.compress(restic("0.18.1")))

    missing = cli("install-restic", "--from", f"{served}/other?key=canary", "--sha256", digest)
    done = cli("install-restic", "--from", f"{served}/restic.bz2", "--sha256", digest.upper())

    assert (missing.code, done.code) == (4, 0)
    assert "other cannot be downloaded: File not found" in missing.err
    assert "canary" not in missing.err
    assert own.read_bytes() == restic("0.18.1")


def test_the_old_restic_fetches_a_new_one_and_is_told_no_secret(cli: Any, old: Path, own: Path) -> None:
    failed = cli("install-restic", "--self-update")
    old.write_bytes(restic("0.14.0", 'env >"$0.seen"; [ "$2" = --output ] && sed s/0.14/0.19/ "$0" >"$3"'))

    done = cli("install-restic", "--self-update")

    assert (failed.code, done.code, find_program().version) == (4, 0, "0.19.0")
    assert "self-update exited with status 1 and gave no restic" in failed.err
    assert "sesame" not in old.with_suffix(".seen").read_text()


@pytest.mark.parametrize(
    ("content", "status", "cause"),
    [
        (restic("0.18.0"), 4, "what was fetched is restic 0.18.0"),
        (b"\x7fELF of another machine", 4, "could not be started"),
        (bz2.compress(restic("0.19.1"))[:-9], 3, "cannot be unpacked"),
    ],
    ids=["refused", "foreign", "cut"],
)
def test_what_does_not_work_replaces_nothing(
    content: bytes, status: int, cause: str, cli: Any, own: Path, tmp_path: Path
) -> None:
    cli("install-restic", *given(tmp_path / "good", restic("0.17.3")))

    done = cli("install-restic", *given(tmp_path / "bad", content))

    assert (done.code, find_program().version, list(own.parent.iterdir())) == (status, "0.17.3", [own])
    assert cause in done.err


def test_a_file_with_another_checksum_is_never_run(cli: Any, own: Path, tmp_path: Path) -> None:
    *words, _ = given(tmp_path / "new", f"#!/bin/sh\ntouch {tmp_path}/ran\n".encode())

    assert cli("install-restic", *words, "0" * 64).code == 22
    assert cli("install-restic", *words[:2]).code == 3
    assert not own.exists()
    assert not (tmp_path / "ran").exists()
