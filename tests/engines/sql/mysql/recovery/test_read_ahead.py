"""Small log files that are read in order come in one session, and only if they have come whole."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import pytest

from hasteward_sql.mysql.recovery.binlog.log_events import MAGIC
from hasteward_sql.mysql.recovery.binlog.read_ahead import ReadAhead, Write

FILES = {f"log.{number:06}": MAGIC + b"%d" % number * 3 for number in range(999_998, 1_000_003)}
NAMES = list(FILES)


def read_in_order(changed: Mapping[str, bytes]) -> tuple[list[str], int]:
    """Return the files that need no session of their own, and the number of sessions for them."""
    sessions = []

    def fetch_files(files: Sequence[str], write: Write) -> None:
        sessions.append(files)
        for file in files:
            write(changed.get(file, FILES[file]))

    read_ahead = ReadAhead({file: len(content) for file, content in FILES.items()}, fetch_files)
    fetched = []
    for file, content in FILES.items():
        if chunks := read_ahead.chunks_of(file, len(MAGIC), 0):
            assert b"".join(chunks) == content
            fetched.append(file)
    return fetched, len(sessions)


@pytest.mark.parametrize(
    ("changed", "fetched"),
    [
        pytest.param({}, NAMES[1:], id="as listed"),
        pytest.param({NAMES[4]: FILES[NAMES[4]] + b"new"}, NAMES[1:], id="the last has grown"),
        pytest.param({NAMES[4]: FILES[NAMES[4]][:-1]}, NAMES[1:4], id="the last is not synced"),
        pytest.param({NAMES[2]: FILES[NAMES[2]][:-1]}, NAMES[1:2], id="one is truncated"),
        pytest.param({NAMES[2]: FILES[NAMES[2]] + b"?"}, NAMES[1:2], id="one is longer"),
    ],
)
def test_one_session_gives_the_files_after_the_first(
    changed: Mapping[str, bytes], fetched: list[str]
) -> None:
    assert read_in_order(changed) == (fetched, 1)


@pytest.mark.parametrize(
    ("sizes", "sessions"),
    [
        pytest.param([1] * 5, [NAMES], id="small files"),
        pytest.param([1, 1, 0, 1, 1], [NAMES[3:], NAMES[:2]], id="one is removed"),
        pytest.param([1, 1, 5, 1, 1], [NAMES[3:], NAMES[:2]], id="one is large"),
    ],
)
def test_a_reader_that_goes_back_gets_the_small_files_together(
    sizes: list[int], sessions: list[list[str]]
) -> None:
    contents = {file: FILES[file].ljust(mib << 20) for file, mib in zip(NAMES, sizes, strict=True) if mib}
    asked = []

    def fetch_files(files: Sequence[str], write: Write) -> None:
        asked.append(files)
        for file in files:
            write(contents[file])

    read_ahead = ReadAhead({file: len(content) for file, content in contents.items()}, fetch_files)
    beginnings = {}
    for file in reversed(NAMES):
        read_ahead.fetch_back_from(file)
        if chunks := read_ahead.chunks_of(file, len(MAGIC), len(FILES[file])):
            beginnings[file] = b"".join(chunks)
    assert asked == sessions
    assert beginnings == {file: FILES[file] for files in sessions for file in files}
