"""Lay out a hint: each command on a line of its own after ``next:``, and explanations after ``hint:``."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable

from hasteward.cli.render.plain_hints import is_command, read_line
from hasteward.domain.suggestion import CommandHint, Hint, commands_in, with_commands

#: the punctuation that joins an explanation to the command before it, and to the one after it
_LEADING_JOINT = re.compile(r"^[,;.]? *(?:then(?:: *| *$))?")
_TRAILING_JOINT = re.compile(r"(?:[,;] then)?[,;:]? *$")
_REMARK = re.compile(r" {3}(?:\((.*)\)|# (.*))$")


def hint_lines(text: str) -> list[tuple[str, str]]:
    """Split a hint into pairs of label and text: ``next`` for a command, ``hint`` for everything else.

    ``fix it, then: hasteward doctor   (checks all)`` gives a ``hint``, a ``next`` and another ``hint``.
    """
    pairs = []
    for line in Hint(text).splitlines():
        pairs += _labelled(line if commands_in(line) else read_line(line))
    return pairs


def completed_lines(hint: str, complete: Callable[[CommandHint], str]) -> list[str]:
    """Split a hint into lines without labels, and apply `complete` to each command."""
    return [with_commands(text, complete) for _label, text in hint_lines(hint)]


def labelled_lines(hint: str) -> list[str]:
    """Format a hint as lines that begin with ``hint:`` or ``next:``."""
    return [Hint(f"{label}: ", text) for label, text in hint_lines(hint)]


def indented_hint(hint: str) -> list[str]:
    """Format a hint as labelled, indented lines, to stand below a finding."""
    return [Hint("  ", line) for line in labelled_lines(hint)]


def with_label(label: str, lines: Iterable[str]) -> list[str]:
    """Return the lines of a command's output that have this label. A plugin's output may be plain text."""
    return [line for line in lines if line.lstrip().startswith(f"{label}: ")]


def _labelled(line: str) -> list[tuple[str, str]]:
    """Split one line at its commands. One that cannot be pasted stays in its sentence."""
    pairs: list[tuple[str, str]] = []
    explanation = Hint()
    for part in Hint(line).parts:
        if isinstance(part, CommandHint) and is_command(part):
            texts = _introduction(_without_leading_joint(explanation))
            pairs += [*(("hint", text) for text in texts if text), ("next", part)]
            explanation = Hint()
        else:
            explanation = Hint(explanation, part)
    texts = _conclusion(explanation, follows_command=bool(pairs))
    return pairs + [("hint", text) for text in texts if text]


def _without_leading_joint(explanation: Hint) -> Hint:
    """Return an explanation without the punctuation that joins it to a command before it."""
    first, *others = explanation.parts or [""]
    return explanation if isinstance(first, CommandHint) else Hint(_LEADING_JOINT.sub("", first), *others)


def _introduction(explanation: Hint) -> list[str]:
    """Return the lines before a command. The clause that introduces it gets a line of its own."""
    *others, last = explanation.parts or [""]
    if isinstance(last, CommandHint):
        return [explanation]
    earlier, _, clause = _TRAILING_JOINT.sub("", last).rpartition("; ")
    return [Hint(*others, earlier), clause] if earlier else [Hint(*others, clause)]


def _conclusion(explanation: Hint, *, follows_command: bool) -> list[str]:
    """Return the lines for the end of a line. A remark gets one of its own."""
    *others, last = explanation.parts or [""]
    remark = None if isinstance(last, CommandHint) else _REMARK.search(last)
    text = Hint(*others, last[: remark.start()]) if remark else explanation
    if follows_command:
        text = _without_leading_joint(text)
    return [text, remark[1] or remark[2]] if remark else [text]
