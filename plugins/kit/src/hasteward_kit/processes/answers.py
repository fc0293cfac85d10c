"""Split the output of several commands that ran in one exec.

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
    """Split the output of a script into the exit status and the output of each command, by name.

    Each command's output follows a line ``@@ NAME EXIT-STATUS``, where NAME has only lower-case letters. Text
    before the first such line is ignored, and so are empty lines around an answer.

    Lines are split at newlines only: `str.splitlines` would also split at characters that occur in values.
    """
    answers: dict[str, Answer] = {}
    name = ""
    status = 0
    lines: list[str] = []
    # The extra marker ends the last command's output.
    for line in [*text.split("\n"), "@@ end 0"]:
        mark = _MARK.fullmatch(line)
        if mark is None:
            lines.append(line)
            continue
        if name:
            answers[name] = Answer(status, "\n".join(lines).strip("\n"))
        name = mark[1]
        status = int(mark[2])
        lines = []
    return answers
