"""A program that answers line by line, as a real process of this machine."""

from __future__ import annotations

import os
from contextlib import AbstractContextManager
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward import FED_DESCRIPTOR, Coprocess, HostRef, RunFailed, coprocess
from hasteward.ports.context import Tuning
from hasteward.testing import ToyWorld
from hasteward_via.processes import HostProcesses


def started(
    folder: Path, script: str, feed: str = "", stall: float = 60
) -> AbstractContextManager[Coprocess]:
    context = replace(ToyWorld().context(), host=HostProcesses(os.environ, folder), tuning=Tuning(stall))
    return coprocess(context, HostRef(), ["sh", "-c", script, str(folder)], what="the lock", feed=feed)


def test_it_reads_its_secret_answers_and_has_ended_afterwards(tmp_path: Path) -> None:
    script = f'read -r s <{FED_DESCRIPTOR}; while read -r w; do echo "$s $w"; done; : >"$0/ended"'

    with started(tmp_path, script, feed="secret") as program:
        assert [program.ask("a"), program.ask("ü")] == ["secret a", "secret ü"]

    assert (tmp_path / "ended").exists()


def test_a_program_that_has_ended_says_why_every_time(tmp_path: Path) -> None:
    with started(tmp_path, "echo server closed the connection >&2") as program:
        for _ in range(2):
            with pytest.raises(RunFailed, match="the lock on this host has ended: server closed"):
                program.ask("a")


def test_silence_is_an_end(tmp_path: Path) -> None:
    with started(tmp_path, "cat >&2", stall=0.1) as program, pytest.raises(RunFailed, match="has ended"):
        program.ask("")
