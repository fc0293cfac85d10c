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
_READ_ONLY = re.compile(r"kubectl (get|describe|logs|top|auth|cnpg status)\b")
_FORCED_REPAIR = re.compile(r"hasteward repair .*--force\b")
#: healthy, not healthy, refused; with any other status the command did not run as printed
_EXPECTED_STATUSES = {0, 20, 21}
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
    that matches a pattern, such as entering a key. `patience` is the settling time in seconds. A command may
    fail only if the first command that it advises matches `fails_until`, if that is set.
    """

    hasteward: Hasteward
    where: tuple[str, ...]
    acknowledged: AbstractSet[str]
    held: Callable[[], Mapping[str, AbstractSet[str] | None]]
    captured: Callable[[int], AbstractSet[str]]
    by_hand: Mapping[str, Callable[[str], None]] = field(default_factory=dict)
    patience: float = 120.0
    clock: _Clock = time
    fails_until: str = ""


@dataclass(frozen=True, slots=True)
class Advice:
    """The advice in an output: its `choices`, or else the `commands` of the first actionable finding."""

    commands: tuple[str, ...] = ()
    choices: tuple[str, ...] = ()
    #: the hint on the line above each command, or ""
    hints: Mapping[str, str] = field(default_factory=dict, compare=False)


def advice_in(text: str) -> Advice:
    """Parse the `hint:` and `next:` lines of an output.

    A choice is the command after a hint that begins with "either" or "or"::

        hint: either keep pg-1
        next: hasteward repair ...

    Other commands are grouped into blocks of adjacent lines, and only the first block with a command counts.
    Read-only kubectl commands are ignored.
    """
    blocks: list[list[str]] = [[]]
    choices: list[str] = []
    hints: dict[str, str] = {}
    hint_above = ""
    next_is_choice = False
    for line in text.splitlines():
        match = _LINE.fullmatch(line)
        if match is None:
            blocks.append([])
            hint_above = ""
            continue
        label, content = match.groups()
        if label == "next":
            hints[content] = hint_above or hints.get(content, "")
        hint_above = content if label == "hint" else ""
        if label == "hint":
            is_alternative = bool(choices) and content.startswith("or ")
            next_is_choice = content.startswith("either ") or is_alternative
        elif next_is_choice:
            choices.append(content)
            next_is_choice = False
        elif not _READ_ONLY.match(content):
            blocks[-1].append(content)
    first_block = next((block for block in blocks if block), [])
    return Advice(commands=tuple(first_block), choices=tuple(choices), hints=hints)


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
    #: whether an advised command may be refused, provided that the refusal has advice of its own
    allows_refusals: bool = True
    #: the last command was refused until a person decides, so waiting would not help
    _asked_for_force: bool = False
    #: the (cluster state, command) pairs so far, to detect advice that goes in a circle
    _visited: set[tuple[str, str]] = field(default_factory=set)

    def run(self, *, after: str = "", said: str = "") -> None:
        """Follow the advice until the cluster is healthy; raise DeadEnd if it never is or rows are lost.

        To continue from a command that was already run, pass it as `after` and its output as `said`.
        """
        todo = self.commands_for(advice_in(said))
        while True:
            report = self._triage_while(self._is_recovering)
            # Follow the first advice even if it only belongs to a warning.
            if _is_healthy(report) and self.commands:
                break
            todo = todo or self._ask_triage()
            if not todo:  # the cluster is healthy
                break
            command, *todo = todo
            if len(self.commands) == MOST_COMMANDS:
                raise self.dead_end(
                    f"it is not healthy after {MOST_COMMANDS} commands; the next is {command}"
                )
            state = _state_key(report)
            if (state, command) in self._visited:
                raise self.dead_end(f"the same state leads to the same command again: {command}")
            self._visited.add((state, command))
            self.commands.append(command)
            output = self._shell(command)
            todo = self.commands_for(advice_in(output)) or todo
            if not todo and not command.startswith("hasteward "):
                self._wait_for_change(state)
        self._check_no_rows_lost([after, *self.commands])

    def _wait_for_change(self, state: str) -> None:
        """Wait until triage shows a state other than `state`, or the settling time is over."""
        self._triage_while(lambda report: _state_key(report) == state)

    def _ask_triage(self) -> list[str]:
        """Return the commands that triage advises, or [] if it has none and the cluster is healthy.

        No advice for an unhealthy cluster means that the user should wait, so triage is repeated.
        """
        deadline = self.patient.clock.monotonic() + self.patient.patience
        while True:
            output = self._shell(f"hasteward triage {self._where}")
            todo = self.commands_for(advice_in(output))
            if todo or self._report()["healthy"]:
                return todo
            if self.patient.clock.monotonic() > deadline:
                raise self.dead_end("it is not healthy, and nothing says what to do")
            self.transcript.pop()  # keep only the last of the repeated triages
            self.patient.clock.sleep(_PAUSE_SECONDS)

    def commands_for(self, advice: Advice) -> list[str]:
        """Return the commands to run for this advice.

        At the walk's first choice, take option `choice` and record the number of options. At later choices,
        take the first option.
        """
        if not advice.choices:
            return list(advice.commands)
        taken = 0 if self.choices else self.choice
        self.choices = self.choices or len(advice.choices)
        if taken >= len(advice.choices):
            raise self.dead_end(f"there is no choice number {taken + 1} this time")
        return [advice.choices[taken]]

    @property
    def _where(self) -> str:
        return shlex.join(self.patient.where)

    def _shell(self, command: str) -> str:
        """Run an advised command, or its `by_hand` substitute, add it to the transcript and return its
        output.
        """
        self._asked_for_force = False
        for pattern, act in self.patient.by_hand.items():
            if re.search(pattern, command):
                self.transcript.append(f"$ {command}   (by hand)")
                act(command)
                return ""
        # There is no terminal on which to type "yes" to the plan of a forced repair.
        answer = " --yes" if _FORCED_REPAIR.match(command) and " --yes" not in command else ""
        done = self.patient.hasteward.shell(command + answer)
        self.transcript.append(f"$ {command}\n{done.stdout}[exit status {done.returncode}]")
        if done.returncode not in _EXPECTED_STATUSES and not self._is_expected_failure(done.stdout):
            raise self.dead_end(f"it does not run as printed: {command}")
        only_asks = "confirmation required" in done.stdout
        if done.returncode == _REFUSED and not self.allows_refusals and not only_asks:
            raise self.dead_end(f"it is advised, but refused: {command}")
        self._asked_for_force = done.returncode == _REFUSED and "only you can decide" in done.stdout
        return done.stdout

    def _is_expected_failure(self, output: str) -> bool:
        """Return whether a command that has failed advises the step that `Patient.fails_until` names."""
        pattern, advised = self.patient.fails_until, advice_in(output).commands
        return bool(pattern and advised and re.search(pattern, advised[0]))

    def _report(self) -> dict[str, Any]:
        """Run triage and return its JSON report, without adding to the transcript."""
        done = self.patient.hasteward("triage", *self.patient.where, "--output", "json")
        report: dict[str, Any] | None = json.loads(done.stdout)["data"]
        if report is None:
            raise self.dead_end(f"triage fails: {done.stderr}")
        return report

    def _is_recovering(self, report: Mapping[str, Any]) -> bool:
        """Return whether the last command is still taking effect: every unhealthy member only needs time."""
        if self._asked_for_force:
            return False
        unhealthy = [member for member in report["members"] if member["health"] != "healthy"]
        only_needs_time = bool(unhealthy) and all(member["remediation"] == "wait" for member in unhealthy)
        if not self.commands or not only_needs_time:
            return False
        return not re.match("hasteward triage .*--deep", self.commands[-1])

    def _triage_while(self, should_wait: Callable[[Mapping[str, Any]], bool]) -> dict[str, Any]:
        """Repeat triage while `should_wait(report)`, up to the settling time; return the last report."""
        deadline = self.patient.clock.monotonic() + self.patient.patience
        report = self._report()
        while should_wait(report) and self.patient.clock.monotonic() < deadline:
            self.patient.clock.sleep(_PAUSE_SECONDS)
            report = self._report()
        return report

    def _check_no_rows_lost(self, commands: list[str]) -> None:
        """Raise DeadEnd unless the members agree and have every acknowledged row.

        A row may be missing only if one of the `commands` had `--force` or `--yes`, and the row is in the
        capture of a diverged member.
        """
        patient = self.patient
        deadline = self.patient.clock.monotonic() + patient.patience
        held = patient.held()
        while len({frozenset(marks or ()) for marks in held.values()}) > 1:
            if self.patient.clock.monotonic() > deadline:
                raise self.dead_end(f"it is called healthy, but the members differ: {held}")
            self.patient.clock.sleep(_PAUSE_SECONDS)
            held = patient.held()
        common_marks = next(iter(held.values())) or ()
        missing = set(patient.acknowledged) - set(common_marks)
        if missing and not any(re.search(r" --(force|yes)\b", command) for command in commands):
            raise self.dead_end(f"rows are lost although nobody gave them up: {sorted(missing)}")
        capture_names = [
            Path(backup["path"]).name
            for backup in patient.hasteward.backups()
            if backup["type"] == "diverged"
        ]
        for ordinal in sorted({int(name.partition("-")[0]) for name in capture_names}):
            if missing:
                missing -= patient.captured(ordinal)
        if missing:
            raise self.dead_end(f"rows are lost and in no capture: {sorted(missing)}")

    def dead_end(self, why: str) -> DeadEnd:
        """Return the error to raise, with the transcript."""
        return DeadEnd("\n\n".join([*self.transcript, why]))


def _is_healthy(report: Mapping[str, Any]) -> bool:
    """Return whether triage reports a healthy cluster with no unfinished repair."""
    return report["healthy"] and all(
        diagnosis["id"] != "repair-unfinished" for diagnosis in report["diagnoses"]
    )


def _state_key(report: Mapping[str, Any]) -> str:
    """Summarize a triage report without figures and times, so that equal states compare equal."""
    members = [
        (member["member"], member["role"], member["health"], member["remediation"])
        for member in report["members"]
    ]
    findings = sorted((diagnosis["id"], diagnosis["member"]) for diagnosis in report["diagnoses"])
    return json.dumps([report["authority"], members, findings])


def every_choice(broken: Callable[[], AbstractContextManager[Patient]]) -> list[Walk]:
    """Walk from the state that `broken` creates, once for each choice. Raises DeadEnd."""
    walks: list[Walk] = []
    # The first walk finds out how many choices there are.
    while not walks or len(walks) < walks[0].choices:
        with broken() as patient:
            walks.append(Walk(patient, choice=len(walks)))
            walks[-1].run()
    return walks
