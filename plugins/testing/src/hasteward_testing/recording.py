"""Give a second run the very answers that the first one got from its commands."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from typing import Any

from hasteward_testing.streams import Result


class RecordedProgram:
    """A program that notes the answers of `program`, so that `replay` can repeat them."""

    def __init__(self, program: Callable[[Any, Sequence[str], bytes], Result]) -> None:
        self._program = program
        self._answers: defaultdict[str, deque[Result]] = defaultdict(deque)

    def __call__(self, place: Any, argv: Sequence[str], stdin: bytes) -> Result:
        """Run the command, and note its answer."""
        answer = self._program(place, argv, stdin)
        self._answers[repr((place, list(argv), stdin))].append(answer)
        return answer

    def replay(self, place: Any, argv: Sequence[str], stdin: bytes) -> Result:
        """Return the next answer that this command has had. A command without one is run."""
        answers = self._answers[repr((place, list(argv), stdin))]
        return answers.popleft() if answers else self._program(place, argv, stdin)
