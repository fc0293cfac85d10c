"""The requests and answers of a resident shell, as bytes."""

from __future__ import annotations

import pytest

from hasteward.ports.shells import ShortCommand
from hasteward.streams.proof import Algorithm
from hasteward_kit.streams.resident import (
    ParsedAnswer,
    encode_request,
    ending_algorithm,
    parse_answer,
    resident_argv,
)

NONCE = "ab" * 16
STATUS = f"{NONCE} status 3\n".encode()
END = f"{NONCE} end sha256\n".encode()
DIGEST = "0" * 64


@pytest.mark.parametrize("is_local", [True, False])
def test_only_a_shell_that_is_not_local_copies_to_a_digest(is_local: bool) -> None:
    argv = resident_argv(mark="mark", run="run", name="name", is_local=is_local)

    assert argv[3] == "mark:run:name"
    assert ("| $d" in argv[2]) != is_local


@pytest.mark.parametrize("data", [None, b"\xff\x01\n\n"])
def test_a_request_is_one_line_of_ascii_after_its_length(data: bytes | None) -> None:
    request = encode_request(ShortCommand(["a\nb", "é"], b"it's\n", data), NONCE, is_local=False)

    assert request is not None
    empty, length, line, rest = request.decode("ascii").split("\n")
    assert (empty, int(length), rest) == ("", len(line), "")


@pytest.mark.parametrize("data", [b"a\0b", b"x" * 2_000_000], ids=["nul", "large"])
def test_what_a_shell_cannot_hold_makes_no_request(data: bytes) -> None:
    assert encode_request(ShortCommand(["cat"], data=data), NONCE, is_local=False) is None


@pytest.mark.parametrize("is_local", [True, False])
def test_a_long_script_is_worth_a_process_of_its_own_only_behind_local_pipes(is_local: bool) -> None:
    request = encode_request(ShortCommand(["cat"], data=b"x" * 500_000), NONCE, is_local=is_local)

    assert (request is None) == is_local


def test_only_the_whole_last_line_with_our_nonce_ends_an_answer() -> None:
    assert ending_algorithm(b"x" + END, NONCE) is Algorithm.SHA256
    assert ending_algorithm(END[:-1], NONCE) is None
    assert ending_algorithm(END, "cd" * 16) is None


@pytest.mark.parametrize("name", [" -", "*stdin"])
def test_the_digest_covers_the_status_and_late_output(name: str) -> None:
    digested = b"early" + STATUS + b"late"

    parsed = parse_answer(digested + f"{DIGEST} {name}\n".encode() + END, NONCE, is_local=False)

    assert parsed == ParsedAnswer(b"earlylate", 3, digested, DIGEST)


def test_local_output_that_looks_like_a_digest_is_kept() -> None:
    late = f"{DIGEST}  -\n".encode()

    assert parse_answer(STATUS + late + END, NONCE, is_local=True) == ParsedAnswer(late, 3, STATUS + late, "")


@pytest.mark.parametrize("output", [b"0\n", STATUS.replace(b"3\n", b"x\n")])
def test_an_answer_without_its_status_is_none(output: bytes) -> None:
    assert parse_answer(output + END, NONCE, is_local=True) is None
