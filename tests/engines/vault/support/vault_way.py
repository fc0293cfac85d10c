"""Follows ``next:`` for Vault, where every restarted member also needs a command that unseals it."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass
from unittest.mock import patch

from way_out import Way

from hasteward_lab.walker import Patient, advice_in

#: three members, each read, rebuilt and unsealed
_MOST_COMMANDS = 12


class _Stopped(Exception):
    """The walk has reached a hard stop."""


@dataclass
class VaultWay(Way):
    """A walk that takes every decision. `stop` is the hint of a hard stop, at which no command can go on."""

    decides: bool = True
    stop: str = ""

    def _shell(self, command: str) -> str:
        output = super()._shell(command)
        advice = advice_in(output)
        named = [line for line in output.splitlines() if "hint: " in line and "gives up" in line]
        if named and not advice.commands and not advice.choices:
            self.stop = named[0]
            raise _Stopped
        return output


def follow(patient: Patient) -> VaultWay:
    """Walk to a healthy cluster, or to a hard stop that names what a person can do. Raises DeadEnd."""
    way = VaultWay(patient)
    with patch("hasteward_lab.walker.MOST_COMMANDS", _MOST_COMMANDS), contextlib.suppress(_Stopped):
        way.run()
    return way
