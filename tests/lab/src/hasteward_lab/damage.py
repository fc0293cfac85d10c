"""Damage to the frames of an exec, as a pure function shared by the lab and the tests that use fakes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

Channel = Literal["stdout", "stderr", "status", "close"]
Act = Literal["send", "half", "cut", "abort", "stall"]
DAMAGES = ("cut", "abort", "stall", "flip", "duplicate", "missing", "early", "late", "false")
PLACES = ("first", "middle", "last")
SUCCESS = b'{"metadata": {}, "status": "Success"}'
NORMAL_CLOSE = b"\x03\xe8"
CHATTER = b"NOTICE:  the program says something on stderr\n"


@dataclass(frozen=True, slots=True)
class Frame:
    """One message of the server; a `close` carries its code, and `act` says what is done with it.

    `half` sends the first half of its bytes; `cut`, `abort` and `stall` are what then happens to the
    connection: closed without a close frame, reset, or silent for ever.
    """

    channel: Channel
    payload: bytes
    act: Act = "send"


def damaged(frames: Sequence[Frame], channel: Channel, damage: str, place: str = "middle") -> list[Frame]:
    """Return the frames with one fault applied.

    `frames` is a complete exec: output, one status, one close. The fault hits the frame of `channel` at
    `place`. If that channel is stderr and has no frame, one is added first.
    """
    whole = list(frames)
    if channel == "stderr" and not any(frame.channel == "stderr" for frame in whole):
        whole.insert(0, Frame("stderr", CHATTER))
    mine = [index for index, frame in enumerate(whole) if frame.channel == channel]
    index = {"first": mine[0], "middle": mine[len(mine) // 2], "last": mine[-1]}[place]
    before, struck, after = whole[:index], whole[index], whole[index + 1 :]
    return [*before[:-1], *_accident(before[-1:], struck, after, damage, place)]


def _accident(
    before: list[Frame], struck: Frame, after: list[Frame], damage: str, place: str
) -> Sequence[Frame]:
    """Assemble the damaged sequence from the frames before, at and after the fault."""
    channel = struck.channel
    told: Sequence[Frame]
    match damage:
        case "cut" | "abort" | "stall":
            half = [] if place == "first" else [Frame(channel, struck.payload, "half")]
            told = [*before, *half, Frame(channel, b"", damage)]
        case "flip":
            told = [*before, Frame(channel, _flipped(struck.payload, place)), *after]
        case "duplicate":
            told = [*before, struck, struck, *after]
        case "missing":
            # A missing close frame means that the connection is cut.
            told = [*before, *(after or [Frame("close", b"", "cut")])]
        case "early":
            told = [struck, *before, *after]
        case "late":
            told = [*before, *(after[:1] or [Frame("close", b"", "stall")]), struck, *after[1:]]
        case "false":
            told = [*before, *_false_end(struck)]
        case _:
            raise ValueError(f"unknown damage: {damage!r}")
    return told


def _false_end(struck: Frame) -> list[Frame]:
    """End the stream as a restarted runtime does: with Success despite lost data, or with a bare close."""
    close = Frame("close", NORMAL_CLOSE)
    if struck.channel == "close":
        return [close]
    if struck.channel == "status":
        return [Frame("status", SUCCESS), close]
    return [
        Frame(struck.channel, struck.payload[: len(struck.payload) // 2]),
        Frame("status", SUCCESS),
        close,
    ]


def _flipped(payload: bytes, place: str) -> bytes:
    at = {"first": 0, "middle": len(payload) // 2, "last": len(payload) - 1}[place]
    return payload[:at] + bytes((payload[at] ^ 1,)) + payload[at + 1 :]
