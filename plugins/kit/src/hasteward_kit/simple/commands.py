"""Turn the commands of an engine's author into programs, and read how they have ended."""

from __future__ import annotations

import os
import re
import shlex
from dataclasses import dataclass
from typing import NamedTuple

from hasteward.domain.errors import (
    InvalidInput,
    RunFailed,
)
from hasteward.domain.option import Value
from hasteward.domain.text import without_passwords
from hasteward.ports.context import (
    EngineContext,
)
from hasteward_kit.simple.definition import EngineDefinition

# shellcheck disable=SC2209  # $s is the name of a shell, not its output
#: Without pipefail, ``dump | gzip`` would succeed with half a dump. An older dash lacks that option.
_STRICT_SHELL = 's=sh; sh -o pipefail -c : 2>/dev/null || s=bash; exec $s -e -o pipefail -c "$@"'
#: ``report LOG PROGRAM...`` prints the exit status and the last output of a program. Its dots keep a long,
#: silent load from counting as stalled. The output goes through a file, and descriptor 9 with our lock is
#: closed, because the program may start a server that outlives it. Each process waits for its children
#: (see `streams.wrapper`). A new subshell can miss a TERM, so the dots also end when the file has gone.
REPORT = r"""print_dots() {
  trap 'kill "$!"; wait; exit 0' TERM
  while [ -e "$log" ]; do sleep 1 >/dev/null & wait; printf .; done
}
end_dots() { rm -f "$log"; kill "$dots"; wait "$dots"; }
report() {
  log=$1; shift
  : >"$log"
  print_dots 2>/dev/null 9<&- &
  dots=$!
  trap 'end_dots 2>/dev/null; exit 143' TERM
  "$@" >"$log" 2>&1 9<&-
  status=$?
  output=$(tail -c 1000 "$log")
  end_dots 2>/dev/null
  printf '\nhasteward-status %s\n%s' "$status" "$output"
}
"""
#: the same for a short program, without writing a file
REPORT_BRIEFLY = r"""trap 'exit 143' TERM
output=$("$@" 2>&1)
printf 'hasteward-status %s\n' "$?"
printf %s "$output" | tail -c 1000
"""
_STATUS = re.compile(r"hasteward-status (\d+)\n(.*)", re.DOTALL)
#: a plain first word, which is not the name of a variable or a function that is being defined
_FIRST_PROGRAM = re.compile(r"\s*([A-Za-z/][\w./+-]*)(?=\s|$)(?!\s*\()")
#: a program cannot be executed, is not found, or was ended by a signal
_NO_ANSWER = range(126, 160)
#: a check that says this has failed for want of a place to unpack the dump
_NO_ROOM = re.compile(r"no space left on device|disk quota exceeded|read-only file system", re.IGNORECASE)


class Script(NamedTuple):
    """A command of the engine, ready to run. `feed` is its standard input, with the secrets."""

    argv: tuple[str, ...]
    feed: str


def script_for(
    engine: EngineDefinition, context: EngineContext, command: str, *, with_secrets: bool = True
) -> Script:
    """Return the program that runs `command` with the engine's variables. A further argument becomes $1."""
    # With this trap, a stopped script waits for its programs, and runs its own trap for EXIT.
    setup = "trap 'exit 143' TERM PIPE; "
    feed = ""
    for option in engine.variables:
        value = context.options.get(option.name, option.default)
        if value is None:
            continue  # a container's own variable of that name then applies
        assignment = f"{option.name.upper()}={shlex.quote(_as_text(value))}"
        if not option.secret:
            setup += f"export {assignment}; "
        elif with_secrets:
            feed += f"{assignment}\n"
    if feed:
        setup += 'eval "$(cat)"; '
    return Script(("sh", "-c", _STRICT_SHELL, "sh", setup + command, engine.name), feed)


def first_programs(engine: EngineDefinition) -> tuple[str, ...]:
    """Return the programs with which the commands begin. What a script runs later cannot be known."""
    commands = (engine.dump_command, engine.load_command, engine.check_command)
    beginnings = (_FIRST_PROGRAM.match(command) for command in commands)
    return tuple(dict.fromkeys(beginning[1] for beginning in beginnings if beginning))


def server_variables(engine: EngineDefinition, context: EngineContext) -> str:
    """Return the variables that may choose the server, as ``NAME=VALUE ...`` and without secrets.

    Raises InvalidInput if our own environment names another value, which the commands would not inherit.
    """
    assignments = []
    for option in engine.variables:
        if option.secret or option.verbs:
            continue
        variable = option.name.upper()
        value = context.options.get(option.name, option.default)
        text = "" if value is None else _as_text(value)
        is_overlooked = value == option.default and os.environ.get(variable, "") not in {"", text}
        if is_overlooked and context.via is not None:
            raise InvalidInput(
                f"{variable} is set here, but not passed on to the commands, which may use another server",
                hint=f"give --{option.name.replace('_', '-')}, or unset {variable}",
                code="option.variable",
            )
        if text:
            assignments.append(f"{variable}={without_passwords(text)}")
    return " ".join(assignments).replace("\n", ",")


def _as_text(value: Value) -> str:
    """Return a list as lines, and a boolean as "1" or ""."""
    if isinstance(value, bool):
        return "1" if value else ""
    if isinstance(value, float):
        return f"{value:.15g}"  # 30, because the shell cannot calculate with 30.0
    return "\n".join(value) if isinstance(value, tuple) else str(value)


@dataclass(frozen=True, slots=True)
class CommandEnd:
    """The exit status of a command of the engine, and the end of its output."""

    status: int
    output: str

    @classmethod
    def read(cls, report: str) -> CommandEnd:
        """Parse what `REPORT` has printed. Raises RunFailed if that is something else."""
        found = _STATUS.search(report)
        if found is None:
            raise RunFailed(f"the engine's command did not run: {report.strip()}", code="exec.failed")
        return cls(int(found[1]), found[2].strip())

    @property
    def is_answer(self) -> bool:
        """Whether the status is the program's own, and so says something about the server or the dump."""
        return self.status not in _NO_ANSWER

    @property
    def is_verdict(self) -> bool:
        """Whether the status of a `check_command` says something about the dump."""
        return self.is_answer and not (self.status and _NO_ROOM.search(self.output))

    def __str__(self) -> str:
        return f"exited with {self.status}: {self.output}".removesuffix(": ")
