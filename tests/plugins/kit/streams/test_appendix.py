"""A stream with an appendix has the right two digests, however it is cut into pieces."""

from __future__ import annotations

from hashlib import sha256

import pytest

from hasteward.streams.proof import Algorithm, Tail, TailDigest
from hasteward_kit.streams.appendix import AppendixSplitter

TEXT = b"a line\n" * 100


@pytest.mark.parametrize("step", [1, 7, 600, 701, 5000])
@pytest.mark.parametrize("rest", [b"", b"\0", b"\0one\0two" * 99], ids=len)
def test_the_text_ends_at_the_first_zero_byte(step: int, rest: bytes) -> None:
    whole, text, appendix, digest = TEXT + rest, bytearray(), bytearray(), TailDigest(Algorithm.SHA256)
    divided = AppendixSplitter(digest, text.extend, appendix.extend)

    for at in range(0, len(whole), step):
        divided.update(whole[at : at + step])
        divided.write(memoryview(whole)[at : at + step])

    assert (bytes(text), bytes(appendix)) == (TEXT, rest[1:])
    assert (digest.hexdigest(), divided.hexdigest()) == (sha256(TEXT).hexdigest(), sha256(whole).hexdigest())


def test_without_a_digest_the_tail_is_that_of_the_text() -> None:
    tail = Tail()
    divided = AppendixSplitter(tail, bytearray().extend, bytearray().extend)

    divided.write(b"text\0appendix")

    assert (tail.tail, divided.hexdigest()) == (b"text", "")
