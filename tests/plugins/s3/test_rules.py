"""Which file versions must be restored to return a store to an earlier state."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hasteward_s3.rules import FileVersion, added_since, time_before_loss, versions_to_restore

NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)


def test_what_was_hidden_or_overwritten_comes_back_and_what_came_later_stays() -> None:
    def one(
        path: str, hour: int, *, latest: bool = False, hidden: bool = False, digest: str = ""
    ) -> FileVersion:
        time = NOON + timedelta(hours=hour)
        return FileVersion(path, f"{path}{hour}", time, latest, hidden=hidden, digest=digest)

    versions = [
        one("same", 0, latest=True),
        one("hidden", 0),
        one("hidden", 2, latest=True, hidden=True),
        one("overwritten", 2, latest=True, digest="bad"),
        one("overwritten", 0, digest="good"),
        one("overwritten", -5, digest="older"),
        one("written again as it was", 0, digest="a"),
        one("written again as it was", 2, latest=True, digest="a"),
        one("pruned before", -2),
        one("pruned before", -1, latest=True, hidden=True),
        one("new", 2, latest=True),
    ]

    found = versions_to_restore(versions, NOON + timedelta(hours=1))

    assert [version.id for version in found] == ["hidden0", "overwritten0"]


_ACTS = st.lists(
    st.tuples(st.sampled_from("abc"), st.sampled_from(["write", "hide"]), st.integers(0, 3)), max_size=12
)


@given(_ACTS, st.integers(0, 12))
def test_whatever_happened_every_file_of_that_time_is_read_again(
    acts: list[tuple[str, str, int]], when: int
) -> None:
    """Simulates a versioned store with one operation per second."""
    history: dict[str, list[tuple[int, str | None]]] = {}
    for second, (path, act, content) in enumerate(acts):
        history.setdefault(path, []).append((second, str(content) if act == "write" else None))

    def read(path: str, at: int) -> str | None:
        return next((content for second, content in reversed(history[path]) if second <= at), None)

    versions = [
        FileVersion(
            path,
            f"{path}{second}",
            NOON + timedelta(seconds=second),
            latest=(second, content) == changes[-1],
            hidden=content is None,
            digest=content or "",
        )
        for path, changes in history.items()
        for second, content in changes
    ]
    now = {path: read(path, len(acts)) for path in history}

    for version in versions_to_restore(versions, NOON + timedelta(seconds=when)):
        now[version.path] = version.digest

    then = {path: read(path, when) for path in history}
    assert {path: now[path] for path in then if then[path] is not None} == {
        path: content for path, content in then.items() if content is not None
    }


def _played(acts: str) -> list[FileVersion]:
    """``config=a@1`` writes a file at second 1, and ``config=@2`` deletes it."""
    done = [re.split("[=@]", act) for act in acts.split()]
    last = {path: number for number, (path, _, _) in enumerate(done)}
    return [
        FileVersion(
            path, str(number), NOON + timedelta(seconds=int(at)), last[path] == number, not text, 0, text
        )
        for number, (path, text, at) in enumerate(done)
    ]


@pytest.mark.parametrize(
    ("acts", "second", "files"),
    [
        ("config=a@0 x=1@5", None, ""),
        ("config=a@0 x=1@5 x=@8 config=@9", 5, "config x"),
        ("config=a@0 x=1@5 x=@5 config=@5", 5, "config x"),
        ("config=a@0 x=1@5 x=bad@7 y=1@8 config=@9", 5, "config x"),
        ("config=a@0 x=1@5 config=bad@9", 5, "config"),
        ("config=a@0 x=1@5 x=@6 config=@6 config=b@8 y=1@9", 5, "config x"),
        ("config=a@0 config=@1 config=b@2 y=1@3 y=@4 config=@4", 3, "config y"),
        ("config=a@0 config=@1 config=a@2", None, ""),
        ("x=1@5", None, ""),
        ("config=a@0 x=1@2 x=1@3 y=1@5 config=@9", 5, "config"),
        ("config=a@0 x=1@1 x=@2 x=2@3 y=1@5 config=@9", 5, "config"),
        ("x=0@0 x=1@0 config=a@0 y=1@5 config=@9", 5, "config"),
        ("config=a@0 config=bad@0", 0, ""),
    ],
)
def test_the_time_before_a_loss_brings_everything_back(acts: str, second: int | None, files: str) -> None:
    when = time_before_loss(_played(acts), "config")

    assert when == (None if second is None else NOON + timedelta(seconds=second))
    assert [one.path for one in versions_to_restore(_played(acts), when or NOON)] == files.split()


def test_a_file_that_was_added_later_is_named_with_its_first_and_its_current_version() -> None:
    acts = "new=1@6 new=2@7 new=3@8 new=@9 back=1@1 back=@2 back=2@6 old=1@5 old=2@6 gone=1@1 gone=@2 mark=@7"

    added = added_since(_played(acts), NOON + timedelta(seconds=5))

    assert [(first.id, current.id) for first, current in added] == [("6", "6"), ("0", "3")]
