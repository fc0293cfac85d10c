"""The temporary file between the server and the repository."""

from __future__ import annotations

import io
from pathlib import Path

import pytest

from hasteward_vault.collect.spool import Spool


@pytest.mark.parametrize("room", [0, 3, 5])
def test_all_bytes_arrive_in_order_whatever_the_room(room: int) -> None:
    assert b"".join(Spool(io.BytesIO(), room).read_ahead(iter([b"ab", b"cd", b"e"]))) == b"abcde"


def test_the_repository_is_read_before_the_first_byte_is_asked_for() -> None:
    chunks = iter([b"ab", b"cd"])
    Spool(io.BytesIO(), 4).read_ahead(chunks)
    assert list(chunks) == []


def test_with_a_full_disk_the_bytes_are_streamed() -> None:
    with Path("/dev/full").open("r+b", buffering=0) as full:
        assert b"".join(Spool(full, 9).read_ahead(iter([b"ab", b"cd"]))) == b"abcd"
