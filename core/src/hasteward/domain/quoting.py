"""Print names from a backup, which may contain any character."""

from __future__ import annotations

import re
import shlex

_PLAIN = re.compile(r"[\w./:-]+")


def shell_word(name: str) -> str:
    """Quote a name for bash. Unprintable characters are escaped, so that they cannot control a terminal."""
    if name.isprintable():
        return name if _PLAIN.fullmatch(name) else shlex.quote(name)
    return "$'" + "".join(map(_escaped, name)) + "'"


def printable(text: str) -> str:
    """Return the text on one line, with its control characters escaped."""
    return "".join(character if character.isprintable() else _escaped(character) for character in text)


def _escaped(character: str) -> str:
    """Escape a character for bash's ``$'...'``: as hex bytes if it is unprintable, a quote or a backslash."""
    if character.isprintable() and character not in "'\\":
        return character
    return "".join(f"\\x{byte:02x}" for byte in character.encode("utf-8", "surrogateescape"))
