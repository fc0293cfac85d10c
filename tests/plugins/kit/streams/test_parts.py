"""The part boundaries of a dump and the digests up to them are independent of its chunking."""

from __future__ import annotations

import hashlib

from hypothesis import given
from hypothesis import strategies as st

from hasteward.streams.proof import Algorithm
from hasteward_kit.streams.parts import PartsDigest

DUMP = (
    b"SET x;\n\n--\n-- table a\n--\n\nCREATE a;\n\n\n--\n-- rows a\n--\n\n1\n2\n"
    b"\n--\n-- only a remark\n3\n\n--\n-- table b\n"
)


def title(line: bytes) -> str:
    return "" if b"remark" in line else line.decode()


def prefix(end: int) -> str:
    return hashlib.sha256(DUMP[:end]).hexdigest()[:16]


def noted(*cuts: int, most: int = 99) -> tuple[PartsDigest, tuple[tuple[str, int, str], ...]]:
    digest = PartsDigest(Algorithm.SHA256, title, most)
    for begin, end in zip((0, *cuts), (*cuts, len(DUMP)), strict=True):
        digest.update(memoryview(DUMP)[begin:end])
    return digest, digest.parts()


@given(st.lists(st.integers(0, len(DUMP))).map(sorted))
def test_parts_are_the_same_however_the_dump_is_cut(cuts: list[int]) -> None:
    digest, parts = noted(*cuts)
    ends = [DUMP.index(b"\n\n--\n-- " + word) for word in (b"rows a", b"only", b"table b")]

    assert parts == (
        ("table a", ends[0], prefix(ends[0])),
        ("rows a", ends[1], prefix(ends[1])),
        ("rows a", ends[2], prefix(ends[2])),
        ("table b", len(DUMP), prefix(len(DUMP))),
    )
    assert digest.hexdigest() == hashlib.sha256(DUMP).hexdigest()


def test_no_more_parts_are_noted_than_a_manifest_can_hold() -> None:
    digest, parts = noted(most=1)

    assert [name for name, _, _ in parts] == ["table a", "rows a"]
    assert digest.hexdigest() == hashlib.sha256(DUMP).hexdigest()


def test_a_dump_without_headings_has_no_parts() -> None:
    digest = PartsDigest(Algorithm.SHA256, title, 9)
    digest.update(b"nothing to see")

    assert digest.parts() == ()
