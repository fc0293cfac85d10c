"""Follows hasteward's advice from a broken cluster to a healthy one, as a user would.

It starts with `triage`, then runs only the commands printed after ``next:``, verbatim in a shell. If the
advice offers choices, `every_choice` follows each in a separate cluster.
"""

from __future__ import annotations

import json
import re
import shlex
import time
from collections.abc import Callable, Mapping
from collections.abc import Set as AbstractSet
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Protocol

from hasteward_lab.conformance.commandline import Hasteward

#: the limit on commands after the first triage
MOST_COMMANDS = 5
_LINE = re.compile(r"\s*(next|hint): (.*)")
#: read-only commands that only display information
_LOOKS = re.compile(r"kubectl (get|describe|logs|top|auth|cnpg status)\b")
#: healthy, not healthy, refused; with any other status the command did not run as printed
_RAN = {0, 20, 21}
_REFUSED = 21
_PAUSE_SECONDS = 2.0


class DeadEnd(AssertionError):
    """The advice does not lead to a healthy cluster, or loses rows. The message has the transcript."""


class _Clock(Protocol):
    def monotonic(self) -> float: ...

    def sleep(self, seconds: float, /) -> None: ...


@dataclass(frozen=True, slots=True)
class Patient:
    """A broken cluster. `hasteward` has a repository; `where` selects the cluster on the command line.

    Rows are identified by marks: `acknowledged` were committed by clients, `held` reads those of each member,
    and `captured` those in a member's capture (by ordinal). `by_hand` performs the manual step for a command
    that matches a pattern, such as entering a key. `patience` is the settling time in seconds.
    """

    hasteward: Hasteward
    where: tuple[str, ...]
    acknowledged: AbstractSet[str]
    held: Callable[[], Mapping[str, AbstractSet[str] | None]]
    captured: Callable[[int], AbstractSet[str]]
    by_hand: Mapping[str, Callable[[str], None]] = field(default_factory=dict)
    patience: float = 120.0
    clock: _Clock = time


@dataclass(frozen=True, slots=True)
class Advice:
    """The advice in an output: its `choices`, or else the `commands` of the first actionable finding."""

    commands: tuple[str, ...] = ()
    choices: tuple[str, ...] = ()


def advice_in(text: str) -> Advice:
    """Parse an output. A choice is the command after a hint that begins with "either" or "or"."""
    blocks: list[list[str]] = [[]]
    choices: list[str] = []
    offered = False
    for line in text.splitlines():
        found = _LINE.fullmatch(line)
        if found is None:
            blocks.append([])
        elif found[1] == "hint":
            offered = found[2].startswith("either ") or (bool(choices) and found[2].startswith("or "))
        elif offered:
            choices.append(found[2])
            offered = False
        elif not _LOOKS.match(found[2]):
            blocks[-1].append(found[2])
    return Advice(tuple(next(filter(None, blocks), ())), tuple(choices))


@dataclass(slots=True)
class Walk:
    """One path to a healthy cluster.

    `choice` is the option taken at the first choice, and `choices` the number offered there; later choices
    always take the first option. `commands` are those that were run.
    """

    patient: Patient
    choice: int = 0
    choices: int = 0
    commands: list[str] = field(default_factory=list)
    transcript: list[str] = field(default_factory=list)
    #: the last command was refused until a person decides, so waiting would not help
    _asked_for_force: bool = False
    _met: set[tuple[str, str]] = field(default_factory=set)

    def run(self, *, after: str = "", said: str = "") -> None:
        """Follow the advice until the cluster is healthy; raises DeadEnd otherwise.

        If the command `after` was run before, the walk begins with the advice in what that `said`.
        """
        todo = self._follow(advice_in(said))
        # Follow the first advice even if it only belongs to a warning.
        while not _well(report := self._at_rest(self._recovers)) or not self.commands:
            todo = todo or self._ask_triage()
            if not todo:  # it is healthy
                break
            command, *todo = todo
            if len(self.commands) == MOST_COMMANDS:
                raise self._dead(f"it is not healthy after {MOST_COMMANDS} commands; the next is {command}")
            step = (_state(report), command)
            if step in self._met:
                raise self._dead(f"the same state leads to the same command again: {command}")
            self._met.add(step)
            self.commands.append(command)
            todo = self._follow(advice_in(self._shell(command))) or todo
            if not todo and not command.startswith("hasteward "):
                self._at_rest(lambda now, before=step[0]: _state(now) == before)  # type: ignore[misc]
        self._count_rows([after, *self.commands])

    def _ask_triage(self) -> list[str]:
        """Repeat triage while it gives no command, which means that the user should wait."""
        deadline = self.patient.clock.monotonic() + self.patient.patience
        while not (todo := self._follow(advice_in(self._shell(f"hasteward triage {self._where}")))):
            if self._report()["healthy"]:
                break
            if self.patient.clock.monotonic() > deadline:
                raise self._dead("it is not healthy, and nothing says what to do")
            self.transcript.pop()
            self.patient.clock.sleep(_PAUSE_SECONDS)
        return todo

    def _follow(self, advice: Advice) -> list[str]:
        if not advice.choices:
            return list(advice.commands)
        taken = 0 if self.choices else self.choice
        self.choices = self.choices or len(advice.choices)
        if taken >= len(advice.choices):
            raise self._dead(f"there is no choice number {taken + 1} this time")
        return [advice.choices[taken]]

    @property
    def _where(self) -> str:
        return shlex.join(self.patient.where)

    def _shell(self, command: str) -> str:
        self._asked_for_force = False
        for pattern, act in self.patient.by_hand.items():
            if re.search(pattern, command):
                self.transcript.append(f"$ {command}   (by hand)")
                act(command)
                return ""
        done = self.patient.hasteward.shell(command)
        self.transcript.append(f"$ {command}\n{done.stdout}[exit status {done.returncode}]")
        if done.returncode not in _RAN:
            raise self._dead(f"it does not run as printed: {command}")
        self._asked_for_force = done.returncode == _REFUSED and "only you can decide" in done.stdout
        return done.stdout

    def _report(self) -> dict[str, Any]:
        done = self.patient.hasteward("triage", *self.patient.where, "--output", "json")
        report: dict[str, Any] | None = json.loads(done.stdout)["data"]
        if report is None:
            raise self._dead(f"triage fails: {done.stderr}")
        return report

    def _recovers(self, report: Mapping[str, Any]) -> bool:
        """Whether the last command is still taking effect: every unhealthy member only needs time."""
        if self._asked_for_force:
            return False
        unwell = [one for one in report["members"] if one["health"] != "healthy"]
        waits = bool(unwell) and all(one["remediation"] == "wait" for one in unwell)
        return bool(self.commands) and waits and not re.match("hasteward triage .*--deep", self.commands[-1])

    def _at_rest(self, moving: Callable[[Mapping[str, Any]], bool]) -> dict[str, Any]:
        deadline = self.patient.clock.monotonic() + self.patient.patience
        while moving(report := self._report()) and self.patient.clock.monotonic() < deadline:
            self.patient.clock.sleep(_PAUSE_SECONDS)
        return report

    def _count_rows(self, commands: list[str]) -> None:
        """Check that every member has all rows, except those of a discarded and captured branch."""
        patient = self.patient
        deadline = self.patient.clock.monotonic() + patient.patience
        held = patient.held()
        while len({frozenset(one or ()) for one in held.values()}) > 1:
            if self.patient.clock.monotonic() > deadline:
                raise self._dead(f"it is called healthy, but the members differ: {held}")
            self.patient.clock.sleep(_PAUSE_SECONDS)
            held = patient.held()
        missing = set(patient.acknowledged) - set(next(iter(held.values())) or ())
        if missing and not any(re.search(r" --(force|yes)\b", command) for command in commands):
            raise self._dead(f"rows are lost although nobody gave them up: {sorted(missing)}")
        names = [Path(one["path"]).name for one in patient.hasteward.backups() if one["type"] == "diverged"]
        for ordinal in sorted({int(name.partition("-")[0]) for name in names}):
            if missing:
                missing -= patient.captured(ordinal)
        if missing:
            raise self._dead(f"rows are lost and in no capture: {sorted(missing)}")

    def _dead(self, why: str) -> DeadEnd:
        return DeadEnd("\n\n".join([*self.transcript, why]))


def _well(report: Mapping[str, Any]) -> bool:
    return report["healthy"] and all(one["id"] != "repair-unfinished" for one in report["diagnoses"])


def _state(report: Mapping[str, Any]) -> str:
    """A triage's result without figures and times."""
    members = [(one["member"], one["role"], one["health"], one["remediation"]) for one in report["members"]]
    findings = sorted((one["id"], one["member"]) for one in report["diagnoses"])
    return json.dumps([report["authority"], members, findings])


def every_choice(broken: Callable[[], AbstractContextManager[Patient]]) -> list[Walk]:
    """Walk from the state that `broken` creates, once for each choice. Raises DeadEnd."""
    walks: list[Walk] = []
    while len(walks) < (walks[0].choices if walks else 1):
        with broken() as patient:
            walks.append(Walk(patient, choice=len(walks)))
            walks[-1].run()
    return walks
