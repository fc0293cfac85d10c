"""The colours that a command may use in its text."""

from __future__ import annotations

from dataclasses import dataclass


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
