"""Checks that a broken cluster has a way out: to health, or to a decision that is put to a person.

This is `hasteward_lab.walker` with stricter rules. No advised command may be refused, and a command that may
lose data must stand below a hint that says what it "gives up". The `Patient` is a lab
(`hasteward_lab.scenarios.patient`) or a cluster in memory (`in_this_process`); its environment names the
repository. What a person does outside of hasteward goes into `Patient.by_hand`.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from worst_moment import Case, DisturbedCli, Point, in_memory

from hasteward import testing
from hasteward_lab.walker import Advice, Patient, Walk

_MAY_LOSE_DATA = re.compile(r"hasteward .* --(force|discard-branch)\b")


class _Undecided(Exception):
    """The walk has reached a decision, and is not to take it."""


@dataclass
class Way(Walk):
    """A walk that stops at its first decision unless it `decides`. Without a `decision` it ended healthy."""

    allows_refusals: bool = False
    decides: bool = False
    #: the first decision: the command of each choice, and the hint that says what it gives up
    decision: dict[str, str] = field(default_factory=dict)

    def commands_for(self, advice: Advice) -> list[str]:
        # A single choice is printed without "either".
        choices = advice.choices or tuple(filter(_MAY_LOSE_DATA.match, advice.commands[:1]))
        if not choices:
            return list(advice.commands)
        for command in choices:
            if "gives up" not in advice.hints[command]:
                raise self.dead_end(f"nothing says what this choice gives up: {command}")
        self.decision = self.decision or {command: advice.hints[command] for command in choices}
        if not self.decides:
            raise _Undecided
        return super().commands_for(replace(advice, choices=choices))


def way_out(patient: Patient, *, choice: int | None = None) -> Way:
    """Follow ``next:`` from `triage` to a healthy cluster or to the first decision. Raises DeadEnd.

    With `choice`, take that option (from 0) and go on until the cluster is healthy.
    """
    way = Way(patient, choice=choice or 0, decides=choice is not None)
    with contextlib.suppress(_Undecided):
        way.run()
    return way


def every_way_out(broken: Callable[[], contextlib.AbstractContextManager[Patient]]) -> list[Way]:
    """Walk to a healthy cluster from the state that `broken` creates, once for each choice."""
    ways: list[Way] = []
    while not ways or len(ways) < len(ways[0].decision):
        with broken() as patient:
            ways.append(way_out(patient, choice=len(ways)))
    return ways


def in_this_process(engine: Any, world: testing.World, where: tuple[str, ...], **rest: Any) -> Patient:
    """Return a cluster in memory as a patient. `rest` are the other fields of `Patient`."""
    tool, adapters = in_memory(engine, world)
    patient = Patient(tool, where, clock=world.clock, **rest)
    case = Case(patient, flags=(), moves={}, serving=set, world=adapters)
    return replace(patient, hasteward=DisturbedCli(case, Point("", "")))
