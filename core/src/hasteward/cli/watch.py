"""``--watch``: repeat a request, and print what has changed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from hasteward.app.output.document import dumps
from hasteward.cli.command import Answer, Work
from hasteward.cli.paint import Paint
from hasteward.cli.render.envelope import print_envelope
from hasteward.domain.errors import HastewardError

if TYPE_CHECKING:
    from hasteward.cli.session import Session


def watch_request(session: Session, work: Work) -> Answer:
    """Repeat the request until the run is interrupted.

    Of text output, only new lines are printed. JSON and YAML are printed whole if anything has changed.
    """
    run = session.execution
    request = work.request
    printer = _ChangePrinter(session, work)
    data = run.perform(request)
    outage_warnings: set[tuple[str, str]] = set()
    while True:
        try:
            printer.update(data)
        except BrokenPipeError:
            # the reader has closed the pipe; printing the answer fails too, and ends the run
            return Answer(data, work.text)
        run.release()  # no repository stays open during the pause
        run.clock.sleep(work.every)
        try:
            data = run.perform(request)
        except HastewardError as error:
            if not error.retryable:
                raise
            run.warn(error.code, error.message)
            outage_warnings.add((error.code, error.message))
        else:
            # The outage is over. A run prints each warning once, but the next outage must be reported too.
            while outage_warnings:
                run.may_warn_again(*outage_warnings.pop())


class _ChangePrinter:
    """Prints the changes between successive results."""

    def __init__(self, session: Session, work: Work) -> None:
        self._session = session
        self._text = work.text
        self._timeless = work.timeless
        self._before: frozenset[str] = frozenset()

    def update(self, data: Any) -> None:
        """Print what differs from the previous result, ignoring the fields that change with time alone."""
        console = self._session.console
        comparable = self._timeless(data)
        if console.mode.has_envelope:
            document = frozenset({dumps(comparable)})
            if document != self._before:
                print_envelope(console, self._session.execution.interim(data))
            self._before = document
            return
        # ignore spaces, because the width of the columns may have changed
        keys = [" ".join(line.split()) for line in self._text(comparable, Paint())]
        lines = zip(keys, self._text(data, console.paint), strict=True)
        if new := [line for key, line in lines if key not in self._before]:
            console.answer(new)
        self._before = frozenset(keys)
