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
    sequence = list(frames)
    if channel == "stderr" and not any(frame.channel == "stderr" for frame in sequence):
        sequence.insert(0, Frame("stderr", CHATTER))
    candidates = [index for index, frame in enumerate(sequence) if frame.channel == channel]
    index = {"first": candidates[0], "middle": candidates[len(candidates) // 2], "last": candidates[-1]}[
        place
    ]
    before = sequence[:index]
    target = sequence[index]
    after = sequence[index + 1 :]
    return [*before[:-1], *_apply_damage(before[-1:], target, after, damage, place)]


def _apply_damage(
    before: list[Frame], target: Frame, after: list[Frame], damage: str, place: str
) -> Sequence[Frame]:
    """Return the frames from just before the fault to the end, with `damage` applied to `target`.

    `before` holds only the one preceding frame, if there is any, so `early` moves `target` forward by one
    position.
    """
    channel = target.channel
    frames: Sequence[Frame]
    match damage:
        case "cut" | "abort" | "stall":
            half = [] if place == "first" else [Frame(channel, target.payload, "half")]
            frames = [*before, *half, Frame(channel, b"", damage)]
        case "flip":
            frames = [*before, Frame(channel, _flipped(target.payload, place)), *after]
        case "duplicate":
            frames = [*before, target, target, *after]
        case "missing":
            # A missing close frame means that the connection is cut.
            rest = after or [Frame("close", b"", "cut")]
            frames = [*before, *rest]
        case "early":
            frames = [target, *before, *after]
        case "late":
            overtaking = after[0] if after else Frame("close", b"", "stall")
            frames = [*before, overtaking, target, *after[1:]]
        case "false":
            frames = [*before, *_false_end(target)]
        case _:
            raise ValueError(f"unknown damage: {damage!r}")
    return frames


def _false_end(target: Frame) -> list[Frame]:
    """End the stream as a restarted runtime does: with Success despite lost data, or with a bare close."""
    close = Frame("close", NORMAL_CLOSE)
    if target.channel == "close":
        return [close]
    if target.channel == "status":
        return [Frame("status", SUCCESS), close]
    return [
        Frame(target.channel, target.payload[: len(target.payload) // 2]),
        Frame("status", SUCCESS),
        close,
    ]


def _flipped(payload: bytes, place: str) -> bytes:
    """Return the payload with the lowest bit of its first, middle or last byte inverted."""
    index = {"first": 0, "middle": len(payload) // 2, "last": len(payload) - 1}[place]
    return payload[:index] + bytes((payload[index] ^ 1,)) + payload[index + 1 :]
