"""The one writer of atomic files."""

from __future__ import annotations

import contextlib
from pathlib import Path

import hasteward
from hasteward.adapters.files import atomic_file


def files(folder: Path) -> dict[str, tuple[bytes, int]]:
    return {path.name: (path.read_bytes(), path.stat().st_mode & 0o777) for path in folder.iterdir()}


def test_a_file_is_private_or_like_another_and_an_interrupt_changes_nothing(tmp_path: Path) -> None:
    path = tmp_path / "state"
    with atomic_file(path) as file:
        file.write(b"first")
    with contextlib.suppress(KeyboardInterrupt), atomic_file(path) as file:
        file.write(b"half")
        raise KeyboardInterrupt
    assert files(tmp_path) == {"state": (b"first", 0o600)}

    path.chmod(0o640)
    with atomic_file(path, like=path) as file:
        file.write(b"second")
    assert files(tmp_path) == {"state": (b"second", 0o640)}


def test_core_has_no_second_writer() -> None:
    core, marks = Path(hasteward.__file__).parent, ("mkstemp", "O_TMPFILE", '.part"')
    sources = [*core.rglob("*.py"), *core.parents[2].glob("plugins/*/src/**/*.py")]
    writers = [path for path in sources if any(mark in path.read_text() for mark in marks)]

    assert writers == [core / "adapters" / "files.py"]
