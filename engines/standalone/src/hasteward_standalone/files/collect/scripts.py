"""Start scripts so that an interruption leaves process 1 no orphan; see `hasteward_kit.streams.wrapper`."""

from __future__ import annotations


def changing_argv(script: str, *arguments: str) -> list[str]:
    """Return the command for a script that changes files, and so has to stop at once.

    With the trap, a terminated shell reaps its children before it ends. A subshell needs its own.
    """
    return ["sh", "-c", "trap 'exit 143' TERM PIPE\n" + script, "sh", *arguments]


def reading_argv(script: str, *arguments: str) -> list[str]:
    """Return the command for a script that only reads.

    A terminated find or xargs would not wait for its children. So all programs ignore the TERM, and have a
    few seconds to end by themselves.
    """
    return ["sh", "-c", "trap '' TERM\n" + script, "sh", *arguments]


def as_fed(text: str) -> str:
    """Return text for a `feed`: it has the same bytes, but no Unicode separator that would end a line."""
    return text.encode("utf-8", "surrogateescape").decode("ascii", "surrogateescape")
