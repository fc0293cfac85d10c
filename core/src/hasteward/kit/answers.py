"""Run several commands in one exec, and split the output. Each command's output follows a line ``@@ NAME
EXIT-STATUS``.

An exec costs a round trip and a process, so one script with five commands is faster than five execs.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

_MARK = re.compile(r"@@ ([a-z]+) (\d+)")


@dataclass(frozen=True, slots=True)
class Answer:
    """The exit status and the output of one command of a script; see `split_answers`."""

    exit_status: int
    text: str


def split_answers(text: str) -> dict[str, Answer]:
    """Split the output of a script of several commands, in which each command's output follows a line ``@@
    NAME EXIT-STATUS``. NAME has only lower-case letters. Text before the first such line is ignored, and so
    are empty lines around an answer.

    Lines are split at newlines only: `str.splitlines` would also split at characters that occur in values.
    """
    found: dict[str, Answer] = {}
    name, status, lines = "", 0, list[str]()
    for line in [*text.split("\n"), "@@ end 0"]:
        mark = _MARK.fullmatch(line)
        if mark is None:
            lines.append(line)
            continue
        if name:
            found[name] = Answer(status, "\n".join(lines).strip("\n"))
        name, status, lines = mark[1], int(mark[2]), []
    return found
