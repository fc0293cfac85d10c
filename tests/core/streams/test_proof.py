"""The trailer is recognized only where it really is, and data cannot imitate it."""

from __future__ import annotations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from hasteward.streams.proof import (
    TAIL_BYTES,
    TRAILER_LENGTH,
    Algorithm,
    Tail,
    TailDigest,
    TrailerHold,
    has_ended,
    new_digest,
    parse_trailer,
)

NONCE = "0123456789abcdef" * 2


def trailer(algorithm: str = "blake2b-256", status: int = 0, digest: str = "a" * 64) -> bytes:
    return f"{NONCE} {algorithm:<11} {status:>3} {digest:>64}\n".encode()


@example(bytes(1000), [300, 300], 4)
@given(st.binary(max_size=2000), st.lists(st.integers(1, 700), max_size=12), st.integers(4, 900))
def test_any_fragmentation_releases_all_but_the_trailer(data: bytes, cuts: list[int], size: int) -> None:
    whole = data + trailer()
    hold = TrailerHold(size)
    released = []
    position, longest = 0, size
    for cut in [*cuts, len(whole)]:
        piece = whole[position : position + cut]
        position += len(piece)
        longest = max(longest, len(piece))
        released += [bytes(part) for part in hold.feed(memoryview(piece))]

    last, tail = hold.end()
    assert b"".join(released) + last == data
    assert tail == trailer()
    assert all(0 < len(part) <= longest + size for part in released)


@pytest.mark.parametrize(("more_than_a_trailer", "pieces"), [(3, []), (4, [b"held\0\0\0\0"])])
def test_a_chunk_of_a_quarter_piece_and_a_trailer_is_passed_on_in_one_piece_with_what_was_held(
    more_than_a_trailer: int, pieces: list[bytes]
) -> None:
    hold = TrailerHold(19)
    assert list(hold.feed(memoryview(b"held"))) == []

    assert list(hold.feed(memoryview(bytes(more_than_a_trailer + TRAILER_LENGTH)))) == pieces


@pytest.mark.parametrize("algorithm", list(Algorithm))
def test_a_trailer_is_read_back(algorithm: Algorithm) -> None:
    found = parse_trailer(trailer(algorithm, 137), NONCE)

    assert found is not None
    assert (found.algorithm, found.exit_status, found.digest) == (algorithm, 137, "a" * 64)


@pytest.mark.parametrize(
    "tail",
    [
        b"",
        trailer()[1:],
        trailer()[:-1],
        trailer().replace(b"0", b"1", 1),
        trailer("md5"),
        trailer().replace(b"\n", b" "),
    ],
)
def test_anything_else_is_no_trailer(tail: bytes) -> None:
    assert parse_trailer(tail, NONCE) is None


@given(st.binary(min_size=TRAILER_LENGTH, max_size=TRAILER_LENGTH))
def test_random_bytes_are_no_trailer(tail: bytes) -> None:
    assert parse_trailer(tail, NONCE) is None


def test_digests_are_those_of_the_tools_in_the_pod() -> None:
    blake, sha = new_digest(Algorithm.BLAKE2B_256), new_digest(Algorithm.SHA256)
    blake.update(b"abc")
    sha.update(b"abc")

    assert blake.hexdigest() == "bddd813c634239723171ef3fee98579b94964e3bb1cb3e427262c8c068d52319"
    assert sha.hexdigest() == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"


@given(st.lists(st.integers(0, 1500)), st.integers(0, TAIL_BYTES), st.sampled_from(Algorithm))
def test_a_digest_of_all_but_the_last_bytes(sizes: list[int], without: int, algorithm: Algorithm) -> None:
    whole = (bytes(range(251)) * (sum(sizes) // 251 + 1))[: sum(sizes)]
    without = min(without, len(whole))
    digest, position = TailDigest(algorithm), 0
    for size in sizes:
        digest.update(memoryview(whole)[position : position + size])
        position += size

    expected = new_digest(algorithm)
    expected.update(whole[: len(whole) - without])

    assert digest.tail == whole[-TAIL_BYTES:]
    assert digest.hexdigest(without=without) == expected.hexdigest()
    expected.update(whole[len(whole) - without :])
    assert digest.hexdigest() == expected.hexdigest()


@given(st.lists(st.integers(1, 2 * TAIL_BYTES), min_size=1, max_size=6))
def test_the_last_bytes_alone(sizes: list[int]) -> None:
    whole = (bytes(range(251)) * (sum(sizes) // 251 + 1))[: sum(sizes)]
    tail, position = Tail(), 0
    for size in sizes:
        tail.update(memoryview(whole)[position : position + size])
        position += size

    assert (tail.tail, tail.hexdigest(), tail.hexdigest(without=3)) == (whole[-TAIL_BYTES:], "", "")


@pytest.mark.parametrize("place", range(TRAILER_LENGTH))
def test_a_damaged_trailer_proves_nothing_and_is_not_waited_for(place: int) -> None:
    """Otherwise one flipped bit would make a backup hang until the stall timeout."""
    whole = trailer()
    damaged = whole[:place] + bytes((whole[place] ^ 1,)) + whole[place + 1 :]

    assert has_ended(whole, NONCE)
    assert has_ended(damaged, NONCE)
    assert parse_trailer(damaged, NONCE) != parse_trailer(whole, NONCE)


@given(st.binary(max_size=TRAILER_LENGTH))
def test_no_data_is_taken_for_the_end(tail: bytes) -> None:
    assert not has_ended(tail, NONCE)
    assert not has_ended((b"x" + trailer())[:TRAILER_LENGTH], NONCE)


def test_four_bytes_of_the_nonce_may_be_wrong_or_missing_and_no_more() -> None:
    assert [has_ended(b"?" * wrong + trailer()[wrong:], NONCE) for wrong in (4, 5)] == [True, False]
    assert [has_ended(NONCE[:-missing].encode(), NONCE) for missing in (4, 5)] == [True, False]


@pytest.mark.parametrize("size", [0, 1, TRAILER_LENGTH, TRAILER_LENGTH + 1, 250])
def test_what_is_held_back_can_be_looked_at_before_the_end(size: int) -> None:
    hold, data = TrailerHold(), bytes(range(size))

    assert list(hold.feed(memoryview(data))) == []
    assert hold.tail() == data[-TRAILER_LENGTH:]


def test_only_the_prompt_beginning_is_passed_on_at_once() -> None:
    hold, data = TrailerHold(prompt=3), bytes(range(TRAILER_LENGTH + 9))

    assert [bytes(piece) for piece in hold.feed(memoryview(data[:-5]))] == [data[:4]]
    assert list(hold.feed(memoryview(data[-5:]))) == []
    assert b"".join(hold.end()) == data[4:]


def test_a_prompt_byte_is_passed_on_as_soon_as_it_cannot_be_part_of_the_trailer() -> None:
    hold = TrailerHold(prompt=1)

    assert list(hold.feed(memoryview(b"a" * TRAILER_LENGTH))) == []
    assert [bytes(piece) for piece in hold.feed(memoryview(b"b"))] == [b"a"]
