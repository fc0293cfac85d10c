"""Standard output, for the answer, and standard error, for everything else."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum
from itertools import chain
from typing import Protocol, TextIO

from hasteward.adapters.secrets import Secrets
from hasteward.app.output.document import dumps
from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.plain_hints import read_command
from hasteward.cli.render.units import COMMAND_LABEL, Verbatim, readable, wrapped
from hasteward.cli.render.write_errors import converting_write_errors
from hasteward.domain.suggestion import Hint, commands_in, with_commands

_SGR = r"\x1b\[[0-9;]*m"
#: control characters, with which a name or a server's message could manipulate the terminal
_CONTROL = r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]"
_CAPTURED_COLOUR_OR_CONTROL = re.compile(f"({_SGR})|{_CONTROL}")
_COLOUR_OR_CONTROL = re.compile(f"{_SGR}|{_CONTROL}")
_PIECE = 1024 * 1024


class OutputMode(StrEnum):
    """The format of the answer."""

    HUMAN = "human"
    JSON = "json"
    YAML = "yaml"
    JSONL = "jsonl"
    PROMETHEUS = "prometheus"

    @property
    def has_envelope(self) -> bool:
        """Whether the answer is wrapped in the envelope, so that standard output also contains errors."""
        return self in {OutputMode.JSON, OutputMode.YAML, OutputMode.JSONL}


def _uses_colour(stream: TextIO, environ: Mapping[str, str], *, wanted: bool) -> bool:
    return wanted and environ.get("TERM") != "dumb" and stream.isatty()


def _is_terminal_taken(stream: TextIO) -> bool:
    """Return whether echo is off, as for a password, or another process group is in the foreground."""
    if sys.platform == "win32":
        return False
    import termios

    try:
        local_modes = termios.tcgetattr(stream)[3]
        return not local_modes & termios.ECHO or os.tcgetpgrp(stream.fileno()) != os.getpgrp()
    except OSError, termios.error:
        return False  # it is not our controlling terminal


@dataclass(frozen=True, slots=True)
class Log:
    """The fields that all entries of the structured log share, and the clock."""

    head: Mapping[str, str]
    now: Callable[[], datetime]


class Suggest(Protocol):
    """The function that gives a suggested command what its run knows."""

    def __call__(self, command: str, *, about_repository: bool = False) -> str:
        """Return the command as it is shown: with the flags that it needs, and no others."""


class Console:
    """Standard output and standard error of a run. Safe to use from several threads."""

    def __init__(
        self, mode: OutputMode, *, color: bool = True, verbose: bool = False, log: Log | None = None
    ) -> None:
        self.mode = mode
        self.verbose = verbose
        self._log = log
        self._lock = threading.RLock()
        self.secrets = Secrets()
        self.suggest: Suggest = lambda command, **_scope: command
        #: the time to print before each message; None to print none
        self.clock: Callable[[], datetime] | None = None
        #: how many messages were printed as text on standard error
        self.note_count = 0
        self._is_asking = False
        self._out = sys.stdout
        self._err = sys.stderr
        self.paint = Paint(_uses_colour(self._out, os.environ, wanted=color))
        self.paint_notes = Paint(_uses_colour(self._err, os.environ, wanted=color and log is None))

    @property
    def interactive(self) -> bool:
        """Whether there is a user who can answer a question."""
        return (
            self.mode is OutputMode.HUMAN
            and sys.stdin is not None
            and sys.stdin.isatty()
            and self._err.isatty()
        )

    @property
    def live(self) -> bool:
        """Whether standard error is a terminal that can redraw a line."""
        return self._err.isatty() and os.environ.get("TERM") != "dumb" and not self.structured

    @property
    def is_prompting(self) -> bool:
        """Whether we or another program, such as ssh or gpg, may be waiting for the user to type."""
        return self._is_asking or (self._err.isatty() and _is_terminal_taken(self._err))

    @property
    def structured(self) -> bool:
        """Whether standard error receives JSON lines."""
        return self._log is not None

    @property
    def notes_stream(self) -> TextIO:
        """Standard error, for the progress display."""
        return self._err

    def hide(self, secret: str) -> None:
        """Print this value as ``***`` from now on."""
        self.secrets.hide(secret)

    def clean(self, text: str) -> str:
        """Return the text without secrets and control characters, for a file."""
        return self._clean(text, Paint())

    def _clean(self, text: str, paint: Paint) -> str:
        """Hide secrets, and replace control characters with ``?``. Colour codes stay if `paint` is on."""
        text = self.secrets(text)
        if paint.on:
            return _CAPTURED_COLOUR_OR_CONTROL.sub(lambda match: match[1] or "?", text)
        return _COLOUR_OR_CONTROL.sub("?", text)

    def answer(self, lines: Iterable[str]) -> None:
        """Print the answer."""
        if self.mode is OutputMode.HUMAN:
            lines = self._wrap_for_terminal(map(self._for_people, lines), self._out)
        text = "".join(self._clean(line, self.paint) + "\n" for line in lines)
        with self._lock, converting_write_errors(self._out):
            # in pieces, because each is copied when it is encoded
            self._out.writelines(text[start : start + _PIECE] for start in range(0, len(text), _PIECE))
            self._out.flush()

    def _for_people(self, line: str) -> str:
        """Make the times in a line readable and complete its suggested command, unless it is `Verbatim`."""
        return line if isinstance(line, Verbatim) else complete_line(readable(line), self.suggest)

    def _wrap_for_terminal(self, lines: Iterable[str], stream: TextIO) -> Iterable[str]:
        """On a terminal, wrap long lines between words."""
        if not stream.isatty():
            return lines
        columns = shutil.get_terminal_size().columns
        return chain.from_iterable(wrapped(line, columns) for line in lines)

    def note(self, lines: str | Iterable[str]) -> None:
        """Print a message on standard error."""
        lines = [lines] if isinstance(lines, str) else lines
        if self.structured:
            for line in lines:
                self._log_entry("info", message=line)
            return
        if self.clock:
            now = f"{self.clock():%Y-%m-%d %H:%M:%S} UTC"
            lines = (Hint(f"{now} ", line) for line in lines)
        fitted = self._wrap_for_terminal((readable(line) for line in lines), self._err)
        text = "".join(self._clean(line, self.paint_notes) + "\n" for line in fitted)
        # if standard error is closed, there is nowhere to report it
        with self._lock, contextlib.suppress(OSError):
            self.note_count += 1
            self._err.write(text)
            self._err.flush()

    def debug(self, text: str) -> None:
        """Write a debug entry to the structured log."""
        self._log_entry("debug", message=text)

    def log(self, level: str, line: object) -> None:
        """Write an event to the structured log."""
        self._write_log(dumps(line, lead={"level": level}))

    def _log_entry(self, level: str, **more: str) -> None:
        assert self._log is not None  # noqa: S101 (only called with a structured log)
        self._write_log(dumps({"level": level, "ts": self._log.now(), **self._log.head, **more}))

    def _write_log(self, entry: str) -> None:
        with self._lock, contextlib.suppress(OSError):
            self._err.write(self.clean(entry) + "\n")
            self._err.flush()

    def warning(self, text: str) -> None:
        """Print a warning on one line."""
        self.note(f"{self.paint_notes.warn('warning:')} {one_line(with_commands(text, self.suggest))}")

    def error(self, message: str, hint: str = "") -> None:
        """Print the error on one line, and the hints below it."""
        if self.structured:
            hint_field = {"next": hint} if hint else {}
            self._log_entry("error", message=message, **hint_field)
            return
        first = f"{self.paint_notes.bad('error:')} {one_line(message)}"
        self.note([first, *(with_commands(line, self.suggest) for line in indented_hint(hint))])

    def ask(self, question: str) -> str:
        """Ask on standard error, and return the line that was typed."""
        with self.prompting():
            self._err.write(question)
            self._err.flush()
            return sys.stdin.readline().strip()

    @contextlib.contextmanager
    def prompting(self) -> Iterator[None]:
        """Mark the time in which the user may have to type."""
        was_asking, self._is_asking = self._is_asking, True
        try:
            yield
        finally:
            self._is_asking = was_asking

    def relay(self, text: str) -> None:
        """Print a piece of another program's standard error as it is, or as entries of the structured log."""
        if self.structured:
            self.note(text.splitlines())
            return
        with self._lock, contextlib.suppress(OSError):
            self._err.write(self.secrets(text))
            self._err.flush()


def complete_line(line: str, complete: Callable[[str], str]) -> str:
    """Apply `complete` to the commands in a line. In plain text, they need a label such as ``next:``."""
    if commands_in(line):
        return with_commands(line, complete)
    label = COMMAND_LABEL.match(line)
    command = read_command(line[label.end() :]) if label else None
    return label[0] + complete(command) if label and command else line


def one_line(text: str) -> str:
    """Replace line breaks with spaces."""
    return text.replace("\n", " ")
