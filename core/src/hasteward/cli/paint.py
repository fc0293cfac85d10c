"""The colours that a command may use in its text."""

from __future__ import annotations

import re
from dataclasses import dataclass

_COLOUR_CODE = re.compile(r"\x1b\[[0-9;]*m")


@dataclass(frozen=True, slots=True)
class Paint:
    """Colours the text of a result; unless it is `on`, its methods return the text unchanged."""

    on: bool = False

    def _wrap(self, code: str, text: str) -> str:
        """Put the text in the ANSI style `code`, if colours are on."""
        return f"\x1b[{code}m{text}\x1b[0m" if self.on and text else text

    def bold(self, text: str) -> str:
        """Make important text bold."""
        return self._wrap("1", text)

    def dim(self, text: str) -> str:
        """Dim unimportant text."""
        return self._wrap("2", text)

    def good(self, text: str) -> str:
        """Colour a good state green."""
        return self._wrap("32", text)

    def warn(self, text: str) -> str:
        """Colour something to check yellow."""
        return self._wrap("33", text)

    def bad(self, text: str) -> str:
        """Colour an error or a bad state red."""
        return self._wrap("1;31", text)


def without_colours(text: str) -> str:
    """Return the text without the codes that `Paint` adds."""
    return _COLOUR_CODE.sub("", text) if "\x1b" in text else text


def width(text: str) -> int:
    """Return the width of a text on a terminal: colour codes take no room, and a Chinese character two."""
    visible = without_colours(text)
    if visible.isascii():
        return len(visible)
    from rich.cells import cell_len  # late, because most output is ASCII

    return cell_len(visible)


def padded(text: str, columns: int) -> str:
    """Append spaces to a text until it is `columns` wide on a terminal."""
    return text + " " * (columns - width(text))
