"""The colours that a command may use in its text."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Paint:
    """Colours the text of a result; unless it is `on`, its methods return the text unchanged."""

    on: bool = False

    def _wrap(self, code: str, text: str) -> str:
        return f"\x1b[{code}m{text}\x1b[0m" if self.on and text else text

    def bold(self, text: str) -> str:
        """For what is important."""
        return self._wrap("1", text)

    def dim(self, text: str) -> str:
        """For what is not important."""
        return self._wrap("2", text)

    def good(self, text: str) -> str:
        """For a good state."""
        return self._wrap("32", text)

    def warn(self, text: str) -> str:
        """For something to check."""
        return self._wrap("33", text)

    def bad(self, text: str) -> str:
        """For an error or a bad state."""
        return self._wrap("1;31", text)
