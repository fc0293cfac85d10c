"""Print names from a backup, which may contain any character."""

from __future__ import annotations

import os
import re
import shlex


def shell_word(name: str) -> str:
    """A name as bash takes it. What cannot be printed is escaped, so it can do nothing to a terminal."""
    if name.isprintable():
        return name if re.fullmatch(r"[\w./:-]+", name) else shlex.quote(name)
    return "$'" + "".join(map(_escaped, name)) + "'"


def printable(text: str) -> str:
    """The text on one line, with its control characters escaped."""
    return "".join(character if character.isprintable() else _escaped(character) for character in text)


def _escaped(character: str) -> str:
    if character.isprintable() and character not in "'\\":
        return character
    return "".join(f"\\x{byte:02x}" for byte in os.fsencode(character))
