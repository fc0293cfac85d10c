r"""Write a command so that any login shell reads it alike: bash, dash, zsh, fish and tcsh.

They differ inside single quotes. fish takes a backslash for an escape, and tcsh expands ``!``, so these two
stand outside the quotes. tcsh also ends a command at a newline, and no spelling of a newline suits all of
them. So a script travels as separate lines, which `sh` joins again.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

#: At the start of a word, zsh expands ``=`` and fish ``%``.
_PLAIN_WORD = re.compile(r"[\w@+:,./-][\w@%+=:,./-]*", re.ASCII)
_ESCAPED = re.compile(r"([\\!])")
#: In a new shell, IFS is a space, a tab and a newline.
_SET_NEWLINE = "_lf=${IFS#??}"


def quoted(word: str) -> str:
    """Quote a word for any login shell. Only POSIX shells and fish accept a word with a newline."""
    if _PLAIN_WORD.fullmatch(word) or not word:
        return shlex.quote(word)
    pieces = []
    for piece in _ESCAPED.split(word):
        if _ESCAPED.fullmatch(piece):
            pieces.append(f"\\{piece}")
        elif piece:
            pieces.append("'" + piece.replace("'", "'\"'\"'") + "'")
    return "".join(pieces)


def as_lines(argv: Sequence[str]) -> list[str]:
    """Return a command that runs `argv`, but has no newline in any argument.

    Plain words such as ``-c`` become part of its script, where a program like su cannot take them for its own
    options.
    """
    lines: list[str] = []
    words = []
    for argument in argv:
        if _PLAIN_WORD.fullmatch(argument):
            words.append(argument)
            continue
        references = []
        for line in argument.split("\n"):
            lines.append(line)
            references.append(f"${{{len(lines)}}}")
        words.append('"' + "$_lf".join(references) + '"')
    return ["sh", "-c", f"{_SET_NEWLINE}; exec {' '.join(words)}", "sh", *lines]
