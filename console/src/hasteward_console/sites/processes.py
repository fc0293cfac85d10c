"""Run commands that change nothing, each in a process of its own, and keep their answers for a while."""

from __future__ import annotations

import asyncio
import contextlib
import json
import sys
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import hasteward as hw
from hasteward_console.model.problem import Problem, busy

AT_ONCE = 4
WAITING = 64
COMMAND_TIMEOUT = 180.0
#: how long an answer is shown again, in seconds
_CACHE_SECONDS = 60.0
_CACHE_SIZE = 64
_CLEANUP_SECONDS = 10.0

Words = tuple[str, ...]


def flag(name: str, *values: object) -> Words:
    """Return the arguments ``--name value``, once for each value.

    A value that starts with a dash is attached with ``=``, so that it cannot be taken for another flag.
    """
    option = "--" + name.replace("_", "-")
    words = []
    for value in values:
        if str(value).startswith("-"):
            words.append(f"{option}={value}")
        else:
            words += [option, str(value)]
    return tuple(words)


@dataclass(frozen=True, slots=True)
class Answer:
    """The `data` of a command's JSON, or the `problem` if it has none. `command` can be pasted."""

    command: str
    time: datetime
    data: Any = None
    problem: Problem | None = None
    warnings: tuple[Problem, ...] = ()


class Processes:
    """Runs `AT_ONCE` commands at a time, and lets `WAITING` wait. `common` are flags for all of them."""

    def __init__(self, common: Words) -> None:
        self.common = common
        self._slots = asyncio.Semaphore(AT_ONCE)
        self._active: set[asyncio.Task[Answer]] = set()
        self._cache: dict[Words, asyncio.Task[Answer]] = {}

    def line(self, words: Iterable[str]) -> str:
        """Return the command line that a person would type. It is what the console runs, word for word."""
        return hw.ShellCommand("hasteward", *_with_flags(words, *self.common))

    def start(self, words: Words) -> asyncio.Task[Answer]:
        """Queue a command, and return the task with its answer. Raise Denied if too many commands wait."""
        if len(self._active) >= AT_ONCE + WAITING:
            raise busy(f"{WAITING} commands are waiting already")

        async def in_turn() -> Answer:
            async with self._slots:
                return await self.ask(words, COMMAND_TIMEOUT)

        task = asyncio.create_task(in_turn())
        self._active.add(task)
        task.add_done_callback(self._active.discard)
        return task

    def recent(self, words: Words) -> asyncio.Task[Answer]:
        """Return the command's task, reusing one that still runs or has answered within the last minute."""
        task = self._cache.pop(words, None)
        if task is None or (task.done() and _age_seconds(task.result()) > _CACHE_SECONDS):
            task = self.start(words)
        self._cache[words] = task
        if len(self._cache) > _CACHE_SIZE:
            least_recently_used = next(iter(self._cache))
            del self._cache[least_recently_used]
        return task

    def forget(self) -> None:
        """Drop all cached answers, because something has changed."""
        self._cache.clear()

    async def ask(self, words: Words, patience: float) -> Answer:
        """Run a command now, for at most `patience` seconds. A failure becomes the answer's `problem`."""
        line = self.line(words)
        try:
            async with asyncio.timeout(patience):
                output = await _run_hasteward(_with_flags(words, *self.common, "--output", "jsonl"))
            last_line = output.rstrip().rpartition(b"\n")[2]
            envelope = json.loads(last_line)
            data = envelope["data"]
            errors = envelope["errors"]
            warnings = envelope["warnings"]
        except TimeoutError:
            problem = Problem("console.timeout", f"no answer within {patience:.0f} s", line)
        except OSError, ValueError, KeyError:
            problem = Problem("console.no_answer", "the command exited without a result", line)
        else:
            first_error = None
            if data is None:
                first_error = Problem(errors[0]["code"], errors[0]["message"], errors[0]["hint"])
            warnings = tuple(Problem(warning["code"], warning["message"]) for warning in warnings)
            return Answer(line, datetime.now(UTC), data, first_error, warnings)
        return Answer(line, datetime.now(UTC), problem=problem)


def _with_flags(words: Iterable[str], *flags: str) -> Words:
    """Add flags to a command, before any ``--``: behind it they would be positional arguments."""
    words = tuple(words)
    end = words.index("--") if "--" in words else len(words)
    return (*words[:end], *flags, *words[end:])


def _age_seconds(answer: Answer) -> float:
    return (datetime.now(UTC) - answer.time).total_seconds()


async def _run_hasteward(arguments: Sequence[str]) -> bytes:
    """Run hasteward in a child process and return its stdout. If we are cancelled, stop the child."""
    # -P: a file in the working directory must not replace one of our modules
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-P", "-m", "hasteward.cli.main", *arguments),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,
        start_new_session=True,
    )
    try:
        return (await process.communicate())[0]
    finally:
        # it removes its helper pods on the first signal, and ends at once on the second
        while process.returncode is None:
            with contextlib.suppress(ProcessLookupError, TimeoutError):
                process.terminate()
                await asyncio.wait_for(process.communicate(), _CLEANUP_SECONDS)
            await asyncio.sleep(0)
