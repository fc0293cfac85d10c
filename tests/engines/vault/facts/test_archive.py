"""A Raft snapshot with any missing, changed or extra byte is refused."""

from __future__ import annotations

import gzip

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hasteward_vault.facts.archive import Archive, ArchiveError, Meta

from tests.engines.vault.support.vault_kit import archive

WHOLE = archive(state=b"\x07\x08" * 600)
#: The length of the content, without tar's trailing zeros.
SAID = len(WHOLE.rstrip(b"\0"))


def judge(data: bytes, pieces: int = 1000) -> Meta:
    found = Archive()
    for start in range(0, len(data), pieces):
        found.feed(data[start : start + pieces])
    return found.conclude()


@given(st.integers(1, len(WHOLE)))
def test_a_complete_snapshot_is_accepted_in_any_chunking(pieces: int) -> None:
    assert judge(WHOLE, pieces) == Meta(index=50, term=3, size=1200, peers=("bao-0",))


def test_every_truncation_is_refused() -> None:
    for length in range(0, SAID + 1, 7):
        with pytest.raises(ArchiveError):
            judge(WHOLE[:length])


@given(st.integers(0, SAID - 1), st.integers(1, 255))
def test_a_changed_byte_is_refused_or_changes_nothing_that_counts(at: int, by: int) -> None:
    damaged = bytearray(WHOLE)
    damaged[at] ^= by
    try:
        meta = judge(bytes(damaged))
    except ArchiveError:
        return
    # Only the sealed sums are opaque to us: the server checks those with the cluster's key.
    assert meta == judge(WHOLE)
    assert at >= WHOLE.index(b"SHA256SUMS.sealed")


@pytest.mark.parametrize(
    ("data", "words"),
    [
        (b"", "it is empty"),
        (gzip.compress(WHOLE), "not a tar|damaged|too early"),
        (WHOLE[:155] + b"x" + WHOLE[156:], "a header of the tar is damaged"),
        (bytes(2048), "ends too early: meta.json"),
        (WHOLE + b"more", "there is data after"),
        (archive(SHA256SUMS_sealed=b""), "sealed is empty"),
        (archive(state=b""), "has no entries"),
        (archive(index=0), "has no entries"),
        (archive(meta_json=b"{}"), "does not match its SHA256SUMS"),
        (b"<html>504 Gateway Time-out</html>" * 40, "not a tar|damaged"),
    ],
)
def test_what_is_no_snapshot_is_told_apart(data: bytes, words: str) -> None:
    with pytest.raises(ArchiveError, match=words):
        judge(data)
